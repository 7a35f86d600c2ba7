# The configuration of the Tidings agent. All *.hcl and *.json files in this directory are read, in the order of their
# names; `man tidings-agent` has the flags. Let only root and the group tidings read a file with a key or a token.
#
#   tidings agent -check-config -config-dir=/etc/tidings -data-dir=/var/lib/tidings    lists what is wrong
#   systemctl reload tidings     applies tags, services, handlers and the log level
#   systemctl restart tidings    applies all else

# The name of this member, unique in the cluster. By default the host's name.
#node_name = "web-1"

# The same on all hosts of the cluster. Set it in only one file.
#datacenter = "dc1"

# Keeps unencrypted clusters on one network from merging. It excludes all agents without the same name, including Serf's.
#cluster_name = "shop-prod"

# The address for gossip, by TCP and UDP. By default all addresses, of which a private one is advertised.
#bind = "10.0.0.1:7946"

# Any members of the cluster. All hosts can have the same list, including themselves.
#retry_join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]

# The same on all hosts, from `tidings keygen`. Without it, any host that reaches the gossip port can join, and can read
# and write all keys.
#encrypt_key = "KEY"

# Remembers the other members, to find them again after a restart, and after `systemctl stop` or a reboot.
snapshot_path = "/var/lib/tidings/snapshot"
rejoin_after_leave = true

# The HTTP API with /metrics, and DNS, for the programs on this host.
http_addr = "127.0.0.1:8500"
dns_addr = "127.0.0.1:8600"

# Who may do what; `tidings token create` prints further tokens. To serve other hosts, such as Prometheus, set this and
# change http_addr. rpc_auth is the key with which `systemctl reload` then calls the agent.
#access {
#  policy "lookup" {
#    node_prefix "" { policy = "read" }
#    service_prefix "" { policy = "read" }
#  }
#  token "anonymous" { policies = ["lookup"] }
#}
#rpc_auth = "SECRET"

# The web UI, at /ui/ of the HTTP address.
#ui = true

# On exactly one host: keeps the keys, sessions and locks of the cluster in /var/lib/tidings.
#store = true

# On three hosts of each datacenter, to find the services of the others. All gateways share a separate key. They also
# need `datacenter`, above.
#wan_bind = "0.0.0.0:8302"
#wan_encrypt = ["WAN KEY"]
#wan_join = ["192.0.2.1", "192.0.2.2", "192.0.2.3"]

# For `tidings members` and `tidings query` to select by.
#tags = { role = "web" }

# A service of this host, with its health check.
#service {
#  name = "web"
#  port = 80
#  check {
#    http = "http://127.0.0.1/health"
#    interval = "10s"
#  }
#}
