# The configuration that all agents share. Keys, certificates and token hashes are in Secrets.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tidings
  namespace: tidings
data:
  tidings.hcl: |
    datacenter         = "dc1"
    # The headless service of the store resolves to the address of every replica.
    retry_join         = ["tidings-store"]
    retry_interval     = "10s"
    leave_on_terminate = true
    keyring_file       = "/etc/tidings/secrets/keyring"
    http_addr          = "0.0.0.0:8500"
    dns_addr           = "0.0.0.0:8600"
    ui                 = true

    # Clients without a token can look up nodes and services, and nothing else.
    access {
      policy "lookup" {
        node_prefix ""    { policy = "read" }
        service_prefix "" { policy = "read" }
      }
      token "anonymous" { policies = ["lookup"] }
    }
