# Goes into the Secret "tidings-store", together with the files that it names.
# If that Secret already has a store_key, keep it.
store_tls_cert_file = "/etc/tidings/store/server.pem"
store_tls_key_file  = "/etc/tidings/store/server.key"
