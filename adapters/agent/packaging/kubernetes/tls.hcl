# Goes into the Secret "tidings", together with the CA. A cluster whose Secret lacks both runs without TLS.
# In such a cluster, start with "accept" and then "prefer", and restart all pods after each step.
store_tls         = "require"
store_tls_ca_file = "/etc/tidings/secrets/ca.pem"
