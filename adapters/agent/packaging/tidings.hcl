# Tidings agent configuration. The agent loads every *.hcl and *.json file in this directory, in alphabetical order.
# See `man tidings-agent` for the flags. Files that contain a key or a token should be readable only by root and the
# tidings group.
#
#   tidings agent -check-config -config-dir=/etc/tidings -data-dir=/var/lib/tidings    validates the configuration
#   systemctl reload tidings     applies changes to tags, services, event handlers and the log level
#   systemctl restart tidings    applies all other changes

# The name of this node, which must be unique in the cluster. Defaults to the hostname.
#node_name = "web-1"

# The datacenter name. Use the same value on every host in the cluster, and set it in only one file.
#datacenter = "dc1"

# A name that keeps unencrypted clusters on the same network from merging by accident. Only agents with the same cluster
# name can join. Serf agents do not have this setting, so they cannot join a cluster that uses it.
#cluster_name = "shop-prod"

# The address to listen on for gossip (TCP and UDP). By default the agent listens on all addresses and tells other
# members to use one of the host's private addresses. To use the same file on every host, write a template such as
# "{{ GetInterfaceIP `eth0` }}" in place of the IP address.
#bind = "10.0.0.1:7946"

# Cluster members to join. You can use the same list on every host, even if it includes the host itself.
#retry_join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]

# The gossip encryption key. Generate it with `tidings keygen`, and use the same key on every host. Without it, any host
# that can reach the gossip port can join the cluster and read and write all KV data.
#
# The agent does not update this setting when you rotate the key. In production, use a keyring file instead, which the
# agent does update. Write ["KEY"] to /var/lib/tidings/keyring, make the tidings user its owner and only reader, and set
# keyring_file = "/var/lib/tidings/keyring" in place of encrypt_key.
#encrypt_key = "KEY"

# Record the known members, so that the agent can rejoin the cluster after a restart, `systemctl stop` or a reboot.
snapshot_path = "/var/lib/tidings/snapshot"
rejoin_after_leave = true

# Serve the HTTP API (including /metrics) and DNS to programs on this host.
http_addr = "127.0.0.1:8500"
dns_addr = "127.0.0.1:8600"

# Serve the same API over TLS to other hosts, such as a Prometheus server. Enable the access block below as well,
# because without it, any host that can connect can read everything.
#https_addr = "0.0.0.0:8501"
#http_cert_file = "/etc/tidings/tls/server.pem"
#http_key_file = "/etc/tidings/tls/server.key"

# Write the log as JSON, one record per line.
#log_json = true

# Access control (ACLs). This example lets clients without a token look up nodes and services. Create tokens with
# `tidings token create`. If you enable this block, also set rpc_auth, which `systemctl reload` uses to authenticate to
# the agent.
#access {
#  policy "lookup" {
#    node_prefix "" { policy = "read" }
#    service_prefix "" { policy = "read" }
#  }
#  token "anonymous" { policies = ["lookup"] }
#}
#rpc_auth = "SECRET"

# Serve the web UI at /ui/ on the HTTP and HTTPS addresses.
#ui = true

# Host the cluster's KV store, sessions and locks in /var/lib/tidings. Enable this on exactly one host.
#store = true

# Act as a WAN gateway, so that this datacenter can discover services in other datacenters. Enable this on three hosts
# per datacenter, and set `datacenter` above. All gateways share one WAN key, which must differ from the gossip key.
#wan_bind = "0.0.0.0:8302"
#wan_encrypt = ["WAN KEY"]
#wan_join = ["192.0.2.1", "192.0.2.2", "192.0.2.3"]

# Tags for this node. `tidings members` and `tidings query` can filter by them.
#tags = { role = "web" }

# Register a service that runs on this host, with a health check.
#service {
#  name = "web"
#  port = 80
#  check {
#    http = "http://127.0.0.1/health"
#    interval = "10s"
#  }
#}
