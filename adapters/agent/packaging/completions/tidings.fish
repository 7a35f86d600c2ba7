# Fish completions for tidings, generated from its flag definitions. Install this file in
# /usr/share/fish/vendor_completions.d.

function __tidings_is
    set -l words (commandline -opc)
    set -l last (math (count $argv) + 1)
    test (count $words) -ge $last; and test "$words[2..$last]" = "$argv"
end

# True if the next word is a subcommand of the given command.
function __tidings_second
    test (count (commandline -opc)) -eq 2; and __tidings_is $argv
end

function __tidings_first
    test (count (commandline -opc)) -eq 1
end

# The members, services or keys that the agent knows.
function __tidings_names
    set -l words (commandline -opc)
    set -l typed (commandline -ct | string unescape)
    command -q $words[1]; and command $words[1] __complete $words[2..-1] "$typed" 2>/dev/null
end

complete -c tidings -f
complete -c tidings -n __tidings_first -a help -d 'Shows help for a command'
complete -c tidings -n '__tidings_second help' -a '(complete -C "tidings ")'
complete -c tidings -n __tidings_first -a agent -d 'Runs a Tidings agent'
complete -c tidings -n __tidings_first -a apps -d 'Lists the apps registered with the agent'
complete -c tidings -n __tidings_first -a backup -d 'Saves a backup of the KV store to a file'
complete -c tidings -n __tidings_first -a datacenters -d 'Lists datacenters with their status and gateways'
complete -c tidings -n __tidings_first -a deregister -d 'Removes service instances from the agent'
complete -c tidings -n __tidings_first -a doctor -d 'Diagnoses cluster problems and their causes'
complete -c tidings -n __tidings_first -a elect -d 'Runs a command only on the host that is elected leader'
complete -c tidings -n __tidings_first -a event -d 'Send a custom event through the cluster'
complete -c tidings -n __tidings_first -a fail -d 'Marks TTL checks as critical'
complete -c tidings -n __tidings_first -a force-leave -d 'Forces a member into the "left" state'
complete -c tidings -n __tidings_first -a handlers -d 'Lists event handlers'
complete -c tidings -n __tidings_first -a health -d 'Lists health checks and their status'
complete -c tidings -n __tidings_first -a info -d 'Provides debugging information for operators'
complete -c tidings -n __tidings_first -a join -d 'Joins the agent to a cluster'
complete -c tidings -n __tidings_first -a keygen -d 'Generates a new encryption key'
complete -c tidings -n __tidings_first -a keys -d 'Manages the cluster\'s gossip encryption keys'
complete -c tidings -n __tidings_first -a leave -d 'Gracefully leaves the cluster and shuts the agent down'
complete -c tidings -n __tidings_first -a lock -d 'Runs a command under a distributed lock'
complete -c tidings -n __tidings_first -a maint -d 'Controls maintenance mode for a node or service'
complete -c tidings -n __tidings_first -a members -d 'Lists the members of a cluster'
complete -c tidings -n __tidings_first -a monitor -d 'Stream logs and events from an agent'
complete -c tidings -n __tidings_first -a nodes -d 'Lists the nodes in the catalog'
complete -c tidings -n __tidings_first -a pass -d 'Marks TTL checks as passing'
complete -c tidings -n __tidings_first -a query -d 'Send a query to the cluster'
complete -c tidings -n __tidings_first -a reachability -d 'Test network reachability'
complete -c tidings -n __tidings_first -a register -d 'Registers service instances with the agent'
complete -c tidings -n __tidings_first -a reload -d 'Reloads the agent\'s configuration'
complete -c tidings -n __tidings_first -a restore -d 'Restores the KV store from a backup'
complete -c tidings -n __tidings_first -a routers -d 'Lists the addresses of services'
complete -c tidings -n __tidings_first -a rtt -d 'Estimates network round trip time between nodes'
complete -c tidings -n __tidings_first -a service -d 'Shows the instances of a service'
complete -c tidings -n __tidings_first -a services -d 'Lists the services in the cluster'
complete -c tidings -n __tidings_first -a sync -d 'Copies service addresses from another agent'
complete -c tidings -n __tidings_first -a tags -d 'Modify tags of a running agent'
complete -c tidings -n __tidings_first -a top -d 'Shows a live view of members, health and traffic'
complete -c tidings -n __tidings_first -a version -d 'Prints the version of Tidings'
complete -c tidings -n __tidings_first -a warn -d 'Sets the status of TTL checks to warning'
complete -c tidings -n __tidings_first -a watch -d 'Watches a service or keys for changes'
complete -c tidings -n __tidings_first -a handlers
complete -c tidings -n '__tidings_second handlers' -a add -d 'Adds an event handler'
complete -c tidings -n '__tidings_second handlers' -a remove -d 'Removes event handlers'
complete -c tidings -n __tidings_first -a kv
complete -c tidings -n '__tidings_second kv' -a delete -d 'Deletes keys from the KV store'
complete -c tidings -n '__tidings_second kv' -a export -d 'Exports keys and values as JSON'
complete -c tidings -n '__tidings_second kv' -a get -d 'Reads values from the KV store'
complete -c tidings -n '__tidings_second kv' -a import -d 'Imports keys and values from a file'
complete -c tidings -n '__tidings_second kv' -a list -d 'Lists keys in the KV store'
complete -c tidings -n '__tidings_second kv' -a put -d 'Writes a value to the KV store'
complete -c tidings -n __tidings_first -a session
complete -c tidings -n '__tidings_second session' -a create -d 'Creates a session, which can hold locks'
complete -c tidings -n '__tidings_second session' -a destroy -d 'Destroys sessions'
complete -c tidings -n '__tidings_second session' -a info -d 'Shows the details of a session'
complete -c tidings -n '__tidings_second session' -a list -d 'Lists active sessions'
complete -c tidings -n '__tidings_second session' -a renew -d 'Renews sessions'
complete -c tidings -n __tidings_first -a store
complete -c tidings -n '__tidings_second store' -a recover -d 'Turns a surviving replica into a single store'
complete -c tidings -n '__tidings_second store' -a status -d 'Shows the state of the store and its replicas'
complete -c tidings -n __tidings_first -a token
complete -c tidings -n '__tidings_second token' -a create -d 'Generates an ACL token to add to the configuration'
complete -c tidings -n '__tidings_second token' -a list -d 'Lists the agent\'s ACL tokens'
complete -c tidings -n '__tidings_second token' -a may -d 'Checks whether the current token has a permission'
complete -c tidings -n '__tidings_second token' -a self -d 'Shows the current token and its rules'

# agent
complete -c tidings -n '__tidings_is agent' -o advertise -x -d 'Address to advertise to other members, if it differs from the bind address'
complete -c tidings -n '__tidings_is agent' -o bind -x -d 'Address to listen on for gossip [default: 0.0.0.0:7946]'
complete -c tidings -n '__tidings_is agent' -o broadcast-timeout -x -d 'How long a command such as leave waits for its message to be gossiped; must be at least 1s [default: 5s]'
complete -c tidings -n '__tidings_is agent' -o check-config -d 'Validate the configuration and exit'
complete -c tidings -n '__tidings_is agent' -o cluster-name -x -d 'Name of the cluster; the agent gossips only with agents that have the same cluster name'
complete -c tidings -n '__tidings_is agent' -o config-dir -x -a '(__fish_complete_directories)' -d 'Load the *.json and *.hcl files in this directory, in alphabetical order; repeatable'
complete -c tidings -n '__tidings_is agent' -o config-file -r -F -d 'JSON or HCL configuration file; later files override earlier ones; repeatable'
complete -c tidings -n '__tidings_is agent' -o data-dir -x -a '(__fish_complete_directories)' -d 'Directory for persistent data'
complete -c tidings -n '__tidings_is agent' -o datacenter -x -d 'Name of the datacenter that this agent belongs to [default: dc1]'
complete -c tidings -n '__tidings_is agent' -o dev -d 'Run in development mode, which listens on loopback, enables HTTP and DNS, and writes nothing to disk'
complete -c tidings -n '__tidings_is agent' -o disable-compression -d 'Do not compress gossip'
complete -c tidings -n '__tidings_is agent' -o discover -x -d 'Use mDNS to find and join agents on the local network that were started with the same -discover name'
complete -c tidings -n '__tidings_is agent' -o dns-addr -x -d 'Serve DNS on this address; the port defaults to 8600'
complete -c tidings -n '__tidings_is agent' -o domain -x -d 'DNS domain for service and node lookups [default: consul]'
complete -c tidings -n '__tidings_is agent' -o enable-local-script-checks -d 'Allow script checks, but only those defined in configuration files'
complete -c tidings -n '__tidings_is agent' -o enable-script-checks -d 'Allow script checks from both configuration files and API clients, and let clients add event handlers that run scripts'
complete -c tidings -n '__tidings_is agent' -o encrypt -x -d 'Gossip encryption key: 16, 24 or 32 bytes, base64-encoded'
complete -c tidings -n '__tidings_is agent' -o event-handler -x -d 'Script or webhook URL to invoke when an event occurs, in the form [FILTER=]SCRIPT; repeatable'
complete -c tidings -n '__tidings_is agent' -o http-addr -x -d 'Serve the HTTP API on this address; the port defaults to 8500'
complete -c tidings -n '__tidings_is agent' -o http-cert-file -r -F -d 'PEM file with the TLS certificate for -https-addr. Without -https-addr, -http-addr serves TLS instead of plain HTTP'
complete -c tidings -n '__tidings_is agent' -o http-client-ca-file -r -F -d 'PEM file of trusted CAs; an HTTP client with a certificate signed by one of these CAs does not need a token'
complete -c tidings -n '__tidings_is agent' -o http-key-file -r -F -d 'PEM file with the private key for the certificate in -http-cert-file'
complete -c tidings -n '__tidings_is agent' -o http-open -d 'Accept HTTP write requests from other hosts without a token (insecure)'
complete -c tidings -n '__tidings_is agent' -o http-token -x -d 'Token that clients of the HTTP API and the Blued REST API must send'
complete -c tidings -n '__tidings_is agent' -o https-addr -x -d 'Serve the HTTP API over TLS on this address; the port defaults to 8501. Requires -http-cert-file and -http-key-file'
complete -c tidings -n '__tidings_is agent' -o iface -x -d 'Bind gossip to the address of this network interface'
complete -c tidings -n '__tidings_is agent' -o join -x -d 'Address of a member to join at startup, or srv=NAME or exec=COMMAND; the agent exits if it cannot join any of the addresses; repeatable'
complete -c tidings -n '__tidings_is agent' -o keyring-file -r -F -d 'JSON file with the gossip keys; the agent updates it when the keys change'
complete -c tidings -n '__tidings_is agent' -o log-json -d 'Write the log and all other output as JSON, one record per line'
complete -c tidings -n '__tidings_is agent' -o log-level -x -a 'trace debug info warn err' -d 'Log level: trace, debug, info, warn or err [default: info]'
complete -c tidings -n '__tidings_is agent' -o mdns-disable-ipv4 -d 'Do not use IPv4 for mDNS'
complete -c tidings -n '__tidings_is agent' -o mdns-disable-ipv6 -d 'Do not use IPv6 for mDNS'
complete -c tidings -n '__tidings_is agent' -o mdns-iface -x -d 'Network interface for mDNS'
complete -c tidings -n '__tidings_is agent' -o node -x -d 'Name of this node, which must be unique in the cluster; defaults to the hostname'
complete -c tidings -n '__tidings_is agent' -o node-meta -x -d 'Metadata to attach to this node in the catalog; repeatable'
complete -c tidings -n '__tidings_is agent' -o profile -x -a 'lan wan local' -d 'Preset of gossip intervals and timeouts for the type of network: lan, wan or local [default: lan]'
complete -c tidings -n '__tidings_is agent' -o protocol -x -a '2 3 4 5' -d 'Serf protocol version, 2 to 5 [default: 5]'
complete -c tidings -n '__tidings_is agent' -o recursor -x -d 'Upstream DNS server that resolves names outside the agent\'s domain; repeatable'
complete -c tidings -n '__tidings_is agent' -o rejoin -d 'At startup, rejoin the members listed in the -snapshot file, even if the agent left the cluster gracefully'
complete -c tidings -n '__tidings_is agent' -o replay -d 'Replay user events that were sent before this agent joined'
complete -c tidings -n '__tidings_is agent' -o rest-addr -x -d 'Serve the Blued-compatible REST API on this address; the port defaults to 8341'
complete -c tidings -n '__tidings_is agent' -o retry-interval -x -d 'Time to wait between -retry-join attempts; must be at least 1s [default: 30s]'
complete -c tidings -n '__tidings_is agent' -o retry-join -x -d 'Address of a member to join in the background, or srv=NAME or exec=COMMAND; the agent keeps retrying each address that it has not yet joined; repeatable'
complete -c tidings -n '__tidings_is agent' -o retry-max -x -d 'Maximum number of -retry-join retries before the agent gives up and exits; unlimited by default'
complete -c tidings -n '__tidings_is agent' -o role -x -d 'Deprecated; use -tag role=NAME instead'
complete -c tidings -n '__tidings_is agent' -o rpc-addr -x -d 'Address to listen on for RPC: host:port, unix:///PATH or off [default: 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is agent' -o service-ttl -x -d 'Remove an app that was registered through the Blued REST API if it sends no heartbeat for this many seconds [default: 60]'
complete -c tidings -n '__tidings_is agent' -o snapshot -r -F -d 'File that records known members, so the agent can rejoin after a restart'
complete -c tidings -n '__tidings_is agent' -o store -d 'Host the store for keys, sessions and locks on this agent, in -data-dir. To replicate it (preview), pass -store=3 to three or more agents, or -store=5 to five or more. To use etcd instead, pass -store=etcd://HOST:2379'
complete -c tidings -n '__tidings_is agent' -o syslog -d 'Also log to syslog'
complete -c tidings -n '__tidings_is agent' -o tag -x -d 'Tags to set on this node; repeatable'
complete -c tidings -n '__tidings_is agent' -o tags-file -r -F -d 'JSON file in which the agent saves its tags so that they survive a restart; cannot be combined with -tag'
complete -c tidings -n '__tidings_is agent' -o ui -d 'Serve the web UI at /ui/ on the HTTP and HTTPS addresses'
complete -c tidings -n '__tidings_is agent' -o wan-advertise -x -d 'Address that other datacenters use to reach this host'
complete -c tidings -n '__tidings_is agent' -o wan-bind -x -d 'Make this agent a gateway to other datacenters, listening on this address; the port defaults to 8302'
complete -c tidings -n '__tidings_is agent' -o wan-encrypt -x -d 'Base64-encoded key that all gateways share for WAN traffic; if you give several keys, the first is used to encrypt; repeatable'
complete -c tidings -n '__tidings_is agent' -o wan-join -x -d 'Address of a gateway in another datacenter to join, or srv=NAME or exec=COMMAND; the agent retries if the join fails; repeatable'
complete -c tidings -n '__tidings_is agent' -o help -d 'Show help for this command'

# apps
complete -c tidings -n '__tidings_is apps' -o format -x -a 'text json' -d 'Output format: json or text [default: json]'
complete -c tidings -n '__tidings_is apps' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is apps' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is apps' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is apps' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is apps' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is apps' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is apps' -o help -d 'Show help for this command'

# backup
complete -c tidings -n '__tidings_is backup' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is backup' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is backup' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is backup' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is backup' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is backup' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is backup' -F

# datacenters
complete -c tidings -n '__tidings_is datacenters' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is datacenters' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is datacenters' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is datacenters' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is datacenters' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is datacenters' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is datacenters' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is datacenters' -o help -d 'Show help for this command'

# deregister
complete -c tidings -n '__tidings_is deregister' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is deregister' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is deregister' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is deregister' -o meta -x -d 'Remove an instance only if it has this metadata; repeatable'
complete -c tidings -n '__tidings_is deregister' -o port -x -d 'Remove an instance only if it has this port'
complete -c tidings -n '__tidings_is deregister' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is deregister' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is deregister' -o help -d 'Show help for this command'

# doctor
complete -c tidings -n '__tidings_is doctor' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is doctor' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is doctor' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is doctor' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is doctor' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is doctor' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is doctor' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is doctor' -o help -d 'Show help for this command'

# elect
complete -c tidings -n '__tidings_is elect' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is elect' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is elect' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is elect' -o observe -d 'Print the current leader and each change of leader until interrupted [default: false]'
complete -c tidings -n '__tidings_is elect' -o once -d 'Exit with status 4 if leadership is lost, instead of becoming a candidate again [default: false]'
complete -c tidings -n '__tidings_is elect' -o proposal -x -d 'Value to publish while this candidate is the leader, such as its address; defaults to the hostname'
complete -c tidings -n '__tidings_is elect' -o store -x -d 'URL of the discovery backend (a Tidings agent, Consul, etcd or ZooKeeper), such as etcd://127.0.0.1:2379. If the URL contains a password, set $TIDINGS_DISCOVERY instead, to keep the password out of the process list [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent\'s HTTP API]'
complete -c tidings -n '__tidings_is elect' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is elect' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is elect' -o ttl -x -d 'How long leadership lasts without a heartbeat; if heartbeats fail, the command is stopped before this time runs out [default: 15s]'
complete -c tidings -n '__tidings_is elect' -o verbose -d 'Print progress on stderr [default: false]'
complete -c tidings -n '__tidings_is elect' -o help -d 'Show help for this command'

# event
complete -c tidings -n '__tidings_is event' -o coalesce -d 'Allow coalescing: if several events with this name arrive close together, a member may deliver only the newest one [default: true]'
complete -c tidings -n '__tidings_is event' -o format -x -a 'text json' -d 'Output format for -wait: text or json [default: text]'
complete -c tidings -n '__tidings_is event' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is event' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is event' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is event' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is event' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is event' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is event' -o wait -x -d 'Wait up to TIME (10s if omitted) for every live member to receive the event, and print how many members received it. Exit with status 1 if any member did not'
complete -c tidings -n '__tidings_is event' -o help -d 'Show help for this command'

# fail
complete -c tidings -n '__tidings_is fail' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is fail' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is fail' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is fail' -o note -x -d 'Text to store as the check\'s output'
complete -c tidings -n '__tidings_is fail' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is fail' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is fail' -o help -d 'Show help for this command'

# force-leave
complete -c tidings -n '__tidings_is force-leave' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is force-leave' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is force-leave' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is force-leave' -o prune -d 'Remove the member from the member list immediately, instead of listing it as left until tombstone_timeout has passed [default: false]'
complete -c tidings -n '__tidings_is force-leave' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is force-leave' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is force-leave' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is force-leave' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is force-leave' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is force-leave' -a '(__tidings_names)'

# handlers
complete -c tidings -n '__tidings_is handlers' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is handlers' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is handlers' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is handlers' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is handlers' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is handlers' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is handlers' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is handlers' -o help -d 'Show help for this command'

# handlers add
complete -c tidings -n '__tidings_is handlers add' -o concurrency -x -d 'Number of events to handle concurrently; use 1 to handle them in order [default: 1]'
complete -c tidings -n '__tidings_is handlers add' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is handlers add' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is handlers add' -o queue -x -d 'Maximum number of queued events; when the queue is full, the oldest events are dropped [default: 4096]'
complete -c tidings -n '__tidings_is handlers add' -o retry -x -d 'Number of times to retry after a failure, with exponential backoff (1s, 2s, 4s, ...) [default: 0]'
complete -c tidings -n '__tidings_is handlers add' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is handlers add' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is handlers add' -o timeout -x -d 'Timeout for each invocation [default: none for scripts, 30s for webhooks and sockets]'
complete -c tidings -n '__tidings_is handlers add' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is handlers add' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is handlers add' -o help -d 'Show help for this command'

# handlers remove
complete -c tidings -n '__tidings_is handlers remove' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is handlers remove' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is handlers remove' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is handlers remove' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is handlers remove' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is handlers remove' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is handlers remove' -o help -d 'Show help for this command'

# health
complete -c tidings -n '__tidings_is health' -o datacenter -x -d 'Datacenter to query [default: the agent\'s datacenter]'
complete -c tidings -n '__tidings_is health' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is health' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is health' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is health' -o state -x -a 'any passing warning critical' -d 'Show only checks in this state: any, passing, warning or critical [default: any]'
complete -c tidings -n '__tidings_is health' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is health' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is health' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is health' -a '(__tidings_names)'

# info
complete -c tidings -n '__tidings_is info' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is info' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is info' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is info' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is info' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is info' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is info' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is info' -o help -d 'Show help for this command'

# join
complete -c tidings -n '__tidings_is join' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is join' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is join' -o replay -d 'Replay user events that were sent before the join [default: false]'
complete -c tidings -n '__tidings_is join' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is join' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is join' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is join' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is join' -o wan -d 'Join the WAN pool, which connects datacenters; the agent must be a gateway (started with -wan-bind) [default: false]'
complete -c tidings -n '__tidings_is join' -o help -d 'Show help for this command'

# keygen
complete -c tidings -n '__tidings_is keygen' -o help -d 'Show help for this command'

# keys
complete -c tidings -n '__tidings_is keys' -o format -x -a 'text json' -d 'Output format for -list and -rotate: text or json [default: text]'
complete -c tidings -n '__tidings_is keys' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is keys' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is keys' -o install -x -d 'Install a key on every member'
complete -c tidings -n '__tidings_is keys' -o key -x -d 'The new key for -rotate [default: randomly generated]'
complete -c tidings -n '__tidings_is keys' -o list -d 'List the installed keys and the number of members that have each one [default: false]'
complete -c tidings -n '__tidings_is keys' -o remove -x -d 'Remove a key from every member; the primary key cannot be removed'
complete -c tidings -n '__tidings_is keys' -o rotate -d 'Install a new primary key on all members, and remove all other keys [default: false]'
complete -c tidings -n '__tidings_is keys' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is keys' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is keys' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is keys' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is keys' -o use -x -d 'Make an installed key the primary key on every member'
complete -c tidings -n '__tidings_is keys' -o help -d 'Show help for this command'

# kv delete
complete -c tidings -n '__tidings_is kv delete' -o cas -d 'Check-and-set: delete only if the key\'s ModifyIndex matches -modify-index [default: false]'
complete -c tidings -n '__tidings_is kv delete' -o datacenter -x -d 'Datacenter to query [default: the agent\'s datacenter]'
complete -c tidings -n '__tidings_is kv delete' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv delete' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is kv delete' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is kv delete' -o modify-index -x -d 'With -cas, the ModifyIndex that the key must have'
complete -c tidings -n '__tidings_is kv delete' -o recurse -d 'Delete all keys that start with PREFIX; the prefix `/` deletes every key in the store [default: false]'
complete -c tidings -n '__tidings_is kv delete' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv delete' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv delete' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is kv delete' -a '(__tidings_names)'

# kv export
complete -c tidings -n '__tidings_is kv export' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv export' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is kv export' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is kv export' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv export' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv export' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is kv export' -a '(__tidings_names)'

# kv get
complete -c tidings -n '__tidings_is kv get' -o base64 -d 'Print values in base64 [default: false]'
complete -c tidings -n '__tidings_is kv get' -o datacenter -x -d 'Datacenter to query [default: the agent\'s datacenter]'
complete -c tidings -n '__tidings_is kv get' -o detailed -d 'Also show indexes, flags and the session that holds the key [default: false]'
complete -c tidings -n '__tidings_is kv get' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv get' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is kv get' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is kv get' -o keys -d 'List the keys that start with the prefix, without values; each key is cut off after the first separator that follows the prefix [default: false]'
complete -c tidings -n '__tidings_is kv get' -o raw -d 'Print the value without a trailing newline [default: false]'
complete -c tidings -n '__tidings_is kv get' -o recurse -d 'Print all keys that start with the prefix, with their values [default: false]'
complete -c tidings -n '__tidings_is kv get' -o separator -x -d 'Separator for -keys; set it to an empty string to list full keys [default: /]'
complete -c tidings -n '__tidings_is kv get' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv get' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv get' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is kv get' -a '(__tidings_names)'

# kv import
complete -c tidings -n '__tidings_is kv import' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv import' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is kv import' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is kv import' -o prefix -x -d 'Prefix to add to each key'
complete -c tidings -n '__tidings_is kv import' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv import' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv import' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is kv import' -F

# kv list
complete -c tidings -n '__tidings_is kv list' -o datacenter -x -d 'Datacenter to query [default: the agent\'s datacenter]'
complete -c tidings -n '__tidings_is kv list' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv list' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is kv list' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is kv list' -o recurse -d 'Include keys in subfolders [default: false]'
complete -c tidings -n '__tidings_is kv list' -o separator -x -d 'Folder separator [default: /]'
complete -c tidings -n '__tidings_is kv list' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv list' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv list' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is kv list' -a '(__tidings_names)'

# kv put
complete -c tidings -n '__tidings_is kv put' -o acquire -d 'Acquire a lock on the key, using the session given by -session [default: false]'
complete -c tidings -n '__tidings_is kv put' -o base64 -d 'Decode the value from base64 before writing it [default: false]'
complete -c tidings -n '__tidings_is kv put' -o cas -d 'Check-and-set: write only if the key\'s ModifyIndex matches -modify-index [default: false]'
complete -c tidings -n '__tidings_is kv put' -o datacenter -x -d 'Datacenter to query [default: the agent\'s datacenter]'
complete -c tidings -n '__tidings_is kv put' -o flags -x -d 'An opaque number to store with the value [default: 0]'
complete -c tidings -n '__tidings_is kv put' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv put' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is kv put' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is kv put' -o modify-index -x -d 'With -cas, the ModifyIndex that the key must have; if 0 or omitted, the key must not exist yet'
complete -c tidings -n '__tidings_is kv put' -o release -d 'Release the lock on the key; the session given by -session must hold the lock [default: false]'
complete -c tidings -n '__tidings_is kv put' -o session -x -d 'ID of the session to use with -acquire or -release'
complete -c tidings -n '__tidings_is kv put' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv put' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv put' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is kv put' -a '(__tidings_names)'

# leave
complete -c tidings -n '__tidings_is leave' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is leave' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is leave' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is leave' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is leave' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is leave' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is leave' -o help -d 'Show help for this command'

# lock
complete -c tidings -n '__tidings_is lock' -o child-exit-code -d 'Exit with status 2 if the command fails [default: false]'
complete -c tidings -n '__tidings_is lock' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is lock' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is lock' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is lock' -o n -x -d 'Maximum number of processes that can hold the lock at once; all of them must pass the same -n [default: 1]'
complete -c tidings -n '__tidings_is lock' -o name -x -d 'Name of the session that holds the lock; by default, the name is generated from the command'
complete -c tidings -n '__tidings_is lock' -o pass-stdin -d 'Pass standard input to the command [default: false]'
complete -c tidings -n '__tidings_is lock' -o shell -d 'Run the command through $SHELL or /bin/sh, instead of directly [default: true]'
complete -c tidings -n '__tidings_is lock' -o timeout -x -d 'How long to wait for the lock, such as 30s; 0s waits forever [default: 0s]'
complete -c tidings -n '__tidings_is lock' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is lock' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is lock' -o try -x -d 'Legacy alias for -timeout'
complete -c tidings -n '__tidings_is lock' -o verbose -d 'Print progress on stderr [default: false]'
complete -c tidings -n '__tidings_is lock' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is lock' -a '(__tidings_names)'

# maint
complete -c tidings -n '__tidings_is maint' -o disable -d 'Turn maintenance mode off [default: false]'
complete -c tidings -n '__tidings_is maint' -o enable -d 'Turn maintenance mode on [default: false]'
complete -c tidings -n '__tidings_is maint' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is maint' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is maint' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is maint' -o reason -x -d 'With -enable, a note that tells other operators why'
complete -c tidings -n '__tidings_is maint' -o service -x -d 'ID of the service instance to change, instead of the whole node'
complete -c tidings -n '__tidings_is maint' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is maint' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is maint' -o help -d 'Show help for this command'

# members
complete -c tidings -n '__tidings_is members' -o detailed -d 'Also show each agent\'s software version and protocol versions. JSON output includes the protocol versions even without this flag [default: false]'
complete -c tidings -n '__tidings_is members' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is members' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is members' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is members' -o name -x -a '(__tidings_names)' -d 'List only members whose name matches REGEX'
complete -c tidings -n '__tidings_is members' -o role -x -d 'Deprecated: use -tag role=REGEX instead'
complete -c tidings -n '__tidings_is members' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is members' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is members' -o status -x -d 'List only members whose status matches REGEX; the statuses are alive, leaving, left, failed and none'
complete -c tidings -n '__tidings_is members' -o tag -x -d 'List only members whose tag KEY has a value that matches REGEX; repeatable'
complete -c tidings -n '__tidings_is members' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is members' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is members' -o wan -d 'List the WAN pool (the gateways of all datacenters); the agent must be a gateway (started with -wan-bind) [default: false]'
complete -c tidings -n '__tidings_is members' -o watch -d 'Keep printing changes until interrupted; with -format=json, each line is the full member list [default: false]'
complete -c tidings -n '__tidings_is members' -o help -d 'Show help for this command'

# monitor
complete -c tidings -n '__tidings_is monitor' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is monitor' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is monitor' -o log-level -x -a 'trace debug info warn err' -d 'Minimum log level to show: trace, debug, info, warn or err [default: INFO]'
complete -c tidings -n '__tidings_is monitor' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is monitor' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is monitor' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is monitor' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is monitor' -o help -d 'Show help for this command'

# nodes
complete -c tidings -n '__tidings_is nodes' -o datacenter -x -d 'Datacenter to query [default: the agent\'s datacenter]'
complete -c tidings -n '__tidings_is nodes' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is nodes' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is nodes' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is nodes' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is nodes' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is nodes' -o help -d 'Show help for this command'

# pass
complete -c tidings -n '__tidings_is pass' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is pass' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is pass' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is pass' -o note -x -d 'Text to store as the check\'s output'
complete -c tidings -n '__tidings_is pass' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is pass' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is pass' -o help -d 'Show help for this command'

# query
complete -c tidings -n '__tidings_is query' -o format -x -a 'text json' -d 'Output format: text (printed as responses arrive) or json (printed when the query ends) [default: text]'
complete -c tidings -n '__tidings_is query' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is query' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is query' -o no-ack -d 'Do not request acknowledgements [default: false]'
complete -c tidings -n '__tidings_is query' -o node -x -a '(__tidings_names)' -d 'Query only this node; repeatable'
complete -c tidings -n '__tidings_is query' -o relay-factor -x -d 'Send each response both directly and through this many other members (0 to 255), in case the direct response is lost [default: 0]'
complete -c tidings -n '__tidings_is query' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is query' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is query' -o tag -x -d 'Query only nodes whose tag KEY matches REGEX; the pattern may match any part of the tag\'s value; repeatable'
complete -c tidings -n '__tidings_is query' -o timeout -x -d 'How long to wait for responses, such as 15s; 0 waits until every live member with a handler has responded [default: 0s]'
complete -c tidings -n '__tidings_is query' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is query' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is query' -o help -d 'Show help for this command'

# reachability
complete -c tidings -n '__tidings_is reachability' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is reachability' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is reachability' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is reachability' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is reachability' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is reachability' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is reachability' -o verbose -d 'Show each acknowledgement and how long it took [default: false]'
complete -c tidings -n '__tidings_is reachability' -o help -d 'Show help for this command'

# register
complete -c tidings -n '__tidings_is register' -o address -x -d 'IP address or hostname of the instance, without a port; defaults to $EXTERNAL_IP, or else to the node\'s address. If the discovery backend is not an agent, the default is $EXTERNAL_IP, $HOST or this host\'s address'
complete -c tidings -n '__tidings_is register' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is register' -o http -x -d 'Add an HTTP check that requests this URL'
complete -c tidings -n '__tidings_is register' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is register' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is register' -o id -x -d 'ID of the instance; defaults to the service name, or to a random ID with -keep'
complete -c tidings -n '__tidings_is register' -o interval -x -d 'Interval between HTTP or TCP checks [default: 10s]'
complete -c tidings -n '__tidings_is register' -o keep -d 'Run the given command, and keep the instance registered until the command exits [default: false]'
complete -c tidings -n '__tidings_is register' -o meta -x -d 'Metadata of the instance; repeatable'
complete -c tidings -n '__tidings_is register' -o name -x -d 'Name of the service'
complete -c tidings -n '__tidings_is register' -o port -x -d 'Port of the instance'
complete -c tidings -n '__tidings_is register' -o status -x -a 'passing warning critical' -d 'Initial status of the checks: passing, warning or critical (default)'
complete -c tidings -n '__tidings_is register' -o store -x -d 'URL of the discovery backend (a Tidings agent, Consul, etcd or ZooKeeper), such as etcd://127.0.0.1:2379. If the URL contains a password, set $TIDINGS_DISCOVERY instead, to keep the password out of the process list [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent\'s HTTP API]'
complete -c tidings -n '__tidings_is register' -o tag -x -d 'Tag of the instance; repeatable'
complete -c tidings -n '__tidings_is register' -o tcp -x -d 'Add a TCP check that connects to this address'
complete -c tidings -n '__tidings_is register' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is register' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is register' -o ttl -x -d 'Add a TTL check that turns critical unless it is updated within this time. With -keep, this flag instead sets how long the instance stays registered without a heartbeat (15s by default)'
complete -c tidings -n '__tidings_is register' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is register' -F

# reload
complete -c tidings -n '__tidings_is reload' -o config-dir -x -a '(__fish_complete_directories)' -d 'Agent configuration directory to read the RPC address and auth key from; repeatable'
complete -c tidings -n '__tidings_is reload' -o config-file -r -F -d 'Agent configuration file to read the RPC address and auth key from; repeatable'
complete -c tidings -n '__tidings_is reload' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is reload' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is reload' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is reload' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is reload' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is reload' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is reload' -o help -d 'Show help for this command'

# restore
complete -c tidings -n '__tidings_is restore' -o check -d 'Verify the file and print a summary without restoring it; no agent is needed [default: false]'
complete -c tidings -n '__tidings_is restore' -o data-dir -x -a '(__fish_complete_directories)' -d 'Restore directly into this data directory; the agent that uses the directory must be stopped'
complete -c tidings -n '__tidings_is restore' -o force -d 'Restore into etcd even if etcd\'s revision is lower than the backup\'s index, in which case fencing tokens go backward [default: false]'
complete -c tidings -n '__tidings_is restore' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is restore' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is restore' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is restore' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is restore' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is restore' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is restore' -F

# routers
complete -c tidings -n '__tidings_is routers' -o format -x -a 'text json' -d 'Output format: json or text [default: json]'
complete -c tidings -n '__tidings_is routers' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is routers' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is routers' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is routers' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is routers' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is routers' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is routers' -o help -d 'Show help for this command'

# rtt
complete -c tidings -n '__tidings_is rtt' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is rtt' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is rtt' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is rtt' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is rtt' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is rtt' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is rtt' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is rtt' -a '(__tidings_names)'

# service
complete -c tidings -n '__tidings_is service' -o datacenter -x -d 'Datacenter to query [default: the agent\'s datacenter]'
complete -c tidings -n '__tidings_is service' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is service' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is service' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is service' -o passing -d 'Show only passing instances [default: false]'
complete -c tidings -n '__tidings_is service' -o tag -x -d 'Show only instances with this tag; repeatable'
complete -c tidings -n '__tidings_is service' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is service' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is service' -o wait -x -d 'Wait up to this long (for example, 10s) for an instance that is not critical, and exit with status 2 if none appears'
complete -c tidings -n '__tidings_is service' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is service' -a '(__tidings_names)'

# services
complete -c tidings -n '__tidings_is services' -o datacenter -x -d 'Datacenter to query [default: the agent\'s datacenter]'
complete -c tidings -n '__tidings_is services' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is services' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is services' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is services' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is services' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is services' -o help -d 'Show help for this command'

# session create
complete -c tidings -n '__tidings_is session create' -o behavior -x -a 'release delete' -d 'What happens to the keys that the session has locked when the session is invalidated: release or delete [default: release]'
complete -c tidings -n '__tidings_is session create' -o check -x -d 'ID of a health check on the session\'s node; the session is invalidated if the check turns critical; repeatable'
complete -c tidings -n '__tidings_is session create' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session create' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is session create' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is session create' -o lock-delay -x -d 'How long other sessions must wait to lock this session\'s keys after it is invalidated; at most 60s [default: 15s]'
complete -c tidings -n '__tidings_is session create' -o name -x -d 'Human-readable name for the session'
complete -c tidings -n '__tidings_is session create' -o node -x -d 'Node whose failure invalidates the session; defaults to the agent\'s node'
complete -c tidings -n '__tidings_is session create' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session create' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session create' -o ttl -x -d 'Session TTL, from 10s to 24h. A session that is not renewed is invalidated between one and two TTLs after its last renewal. By default there is no TTL'
complete -c tidings -n '__tidings_is session create' -o help -d 'Show help for this command'

# session destroy
complete -c tidings -n '__tidings_is session destroy' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session destroy' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is session destroy' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is session destroy' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session destroy' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session destroy' -o help -d 'Show help for this command'

# session info
complete -c tidings -n '__tidings_is session info' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session info' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is session info' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is session info' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session info' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session info' -o help -d 'Show help for this command'

# session list
complete -c tidings -n '__tidings_is session list' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session list' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is session list' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is session list' -o node -x -d 'Show only this node\'s sessions'
complete -c tidings -n '__tidings_is session list' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session list' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session list' -o help -d 'Show help for this command'

# session renew
complete -c tidings -n '__tidings_is session renew' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session renew' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is session renew' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is session renew' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session renew' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session renew' -o help -d 'Show help for this command'

# store recover
complete -c tidings -n '__tidings_is store recover' -o data-dir -x -a '(__fish_complete_directories)' -d 'The data directory of the replica'
complete -c tidings -n '__tidings_is store recover' -o from -x -a '(__fish_complete_directories)' -d 'Read the replica from this directory instead, such as one under set-aside in the data directory'
complete -c tidings -n '__tidings_is store recover' -o yes -d 'Confirm that all other replicas are stopped and will stay off, instead of being asked [default: false]'
complete -c tidings -n '__tidings_is store recover' -o help -d 'Show help for this command'

# store status
complete -c tidings -n '__tidings_is store status' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is store status' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is store status' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is store status' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is store status' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is store status' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is store status' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is store status' -o help -d 'Show help for this command'

# sync
complete -c tidings -n '__tidings_is sync' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is sync' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is sync' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is sync' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is sync' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is sync' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is sync' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is sync' -a '(__tidings_names)'

# tags
complete -c tidings -n '__tidings_is tags' -o delete -x -d 'Remove a tag; repeatable'
complete -c tidings -n '__tidings_is tags' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is tags' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is tags' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is tags' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is tags' -o set -x -d 'Set a tag; repeatable'
complete -c tidings -n '__tidings_is tags' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is tags' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is tags' -o help -d 'Show help for this command'

# token create
complete -c tidings -n '__tidings_is token create' -o node -x -d 'Give the token write access to this node; repeatable'
complete -c tidings -n '__tidings_is token create' -o policy -x -d 'Policy to attach to the token (the built-in global-management policy allows everything); repeatable'
complete -c tidings -n '__tidings_is token create' -o secret-file -r -F -d 'Write the secret to a new file, readable only by its owner, instead of printing it'
complete -c tidings -n '__tidings_is token create' -o service -x -d 'Allow the token to register this service and discover all services; repeatable'
complete -c tidings -n '__tidings_is token create' -o stdin -d 'Read an existing secret (at least 20 characters) from stdin instead of generating one [default: false]'
complete -c tidings -n '__tidings_is token create' -o ttl -x -d 'Lifetime of the token, from 1 minute to 10 years, such as 12h or 90d [default: never expires]'
complete -c tidings -n '__tidings_is token create' -o help -d 'Show help for this command'

# token list
complete -c tidings -n '__tidings_is token list' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is token list' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is token list' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is token list' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is token list' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is token list' -o help -d 'Show help for this command'

# token may
complete -c tidings -n '__tidings_is token may' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is token may' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is token may' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is token may' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is token may' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is token may' -o help -d 'Show help for this command'

# token self
complete -c tidings -n '__tidings_is token self' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is token self' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is token self' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is token self' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is token self' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is token self' -o help -d 'Show help for this command'

# top
complete -c tidings -n '__tidings_is top' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is top' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is top' -o interval -x -d 'Refresh interval, at least 100ms [default: 1s]'
complete -c tidings -n '__tidings_is top' -o rpc-addr -x -d 'Use RPC instead of HTTP, at this address: HOST:PORT, or a Unix socket such as unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR, or 127.0.0.1:7373 unless an HTTP address is set]'
complete -c tidings -n '__tidings_is top' -o rpc-auth -x -d 'RPC auth key of the agent [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is top' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is top' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is top' -o help -d 'Show help for this command'

# version
complete -c tidings -n '__tidings_is version' -o help -d 'Show help for this command'

# warn
complete -c tidings -n '__tidings_is warn' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is warn' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is warn' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is warn' -o note -x -d 'Text to store as the check\'s output'
complete -c tidings -n '__tidings_is warn' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is warn' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is warn' -o help -d 'Show help for this command'

# watch
complete -c tidings -n '__tidings_is watch' -o datacenter -x -d 'Datacenter to query [default: the agent\'s datacenter]'
complete -c tidings -n '__tidings_is watch' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is watch' -o http-addr -x -d 'Address of the agent\'s HTTP API; the port defaults to 8500. For TLS, use https://ADDR or set $CONSUL_HTTP_SSL to true [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or the agent on 127.0.0.1]'
complete -c tidings -n '__tidings_is watch' -o http-ca-file -r -F -d 'PEM file of CA certificates to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system CAs]'
complete -c tidings -n '__tidings_is watch' -o key -x -d 'Watch this KV key instead of a service'
complete -c tidings -n '__tidings_is watch' -o prefix -x -d 'Watch all KV keys with this prefix instead of a service'
complete -c tidings -n '__tidings_is watch' -o store -x -d 'URL of the discovery backend (a Tidings agent, Consul, etcd or ZooKeeper), such as etcd://127.0.0.1:2379. If the URL contains a password, set $TIDINGS_DISCOVERY instead, to keep the password out of the process list [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent\'s HTTP API]'
complete -c tidings -n '__tidings_is watch' -o token -x -d 'ACL token [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is watch' -o token-file -r -F -d 'File containing the ACL token; unlike -token, this flag does not expose the token in the process list [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is watch' -o help -d 'Show help for this command'
complete -c tidings -n '__tidings_is watch' -a '(__tidings_names)'
complete -c tidings -n '__tidings_is watch' -a service
