# Completions of tidings for fish. Made from the program's own flags; put it into
# /usr/share/fish/vendor_completions.d.

function __tidings_is
    set -l words (commandline -opc)
    set -l last (math (count $argv) + 1)
    test (count $words) -ge $last; and test "$words[2..$last]" = "$argv"
end

# What follows is the second word of a command.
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
complete -c tidings -n __tidings_first -a help -d 'Explains a command'
complete -c tidings -n '__tidings_second help' -a '(complete -C "tidings ")'
complete -c tidings -n __tidings_first -a agent -d 'Runs a Tidings agent'
complete -c tidings -n __tidings_first -a apps -d 'Lists the apps registered at the agent'
complete -c tidings -n __tidings_first -a backup -d 'Saves the store to a file'
complete -c tidings -n __tidings_first -a datacenters -d 'Lists the datacenters, and the way to each'
complete -c tidings -n __tidings_first -a deregister -d 'Removes service instances from the agent'
complete -c tidings -n __tidings_first -a doctor -d 'Diagnoses cluster problems, and names the members at fault'
complete -c tidings -n __tidings_first -a elect -d 'Runs a command on one host at a time, by leader election'
complete -c tidings -n __tidings_first -a event -d 'Send a custom event through the cluster'
complete -c tidings -n __tidings_first -a fail -d 'Marks TTL checks as critical'
complete -c tidings -n __tidings_first -a force-leave -d 'Forces a member of the cluster to enter the "left" state'
complete -c tidings -n __tidings_first -a handlers -d 'Lists event handlers'
complete -c tidings -n __tidings_first -a health -d 'Lists health checks and their status'
complete -c tidings -n __tidings_first -a info -d 'Provides debugging information for operators'
complete -c tidings -n __tidings_first -a join -d 'Joins the agent to a cluster'
complete -c tidings -n __tidings_first -a keygen -d 'Generates a new encryption key'
complete -c tidings -n __tidings_first -a keys -d 'Manipulate the encryption keys of the cluster'
complete -c tidings -n __tidings_first -a leave -d 'Gracefully leaves the cluster and shuts the agent down'
complete -c tidings -n __tidings_first -a lock -d 'Runs a command under a distributed lock'
complete -c tidings -n __tidings_first -a members -d 'Lists the members of a cluster'
complete -c tidings -n __tidings_first -a monitor -d 'Stream logs and events from an agent'
complete -c tidings -n __tidings_first -a nodes -d 'Lists the nodes of the catalog'
complete -c tidings -n __tidings_first -a pass -d 'Marks TTL checks as passing'
complete -c tidings -n __tidings_first -a query -d 'Send a query to the cluster'
complete -c tidings -n __tidings_first -a reachability -d 'Test network reachability'
complete -c tidings -n __tidings_first -a register -d 'Registers service instances at the agent'
complete -c tidings -n __tidings_first -a reload -d 'Reloads the agent\'s configuration'
complete -c tidings -n __tidings_first -a restore -d 'Restores the store from a backup'
complete -c tidings -n __tidings_first -a routers -d 'Lists the addresses of services'
complete -c tidings -n __tidings_first -a rtt -d 'Estimates network round trip time between nodes'
complete -c tidings -n __tidings_first -a service -d 'Shows the instances of a service'
complete -c tidings -n __tidings_first -a services -d 'Lists the services of the cluster'
complete -c tidings -n __tidings_first -a sync -d 'Copies the service addresses that another agent knows'
complete -c tidings -n __tidings_first -a tags -d 'Modify tags of a running agent'
complete -c tidings -n __tidings_first -a top -d 'Shows members, health and traffic live'
complete -c tidings -n __tidings_first -a version -d 'Prints the version of Tidings'
complete -c tidings -n __tidings_first -a warn -d 'Marks TTL checks as warning'
complete -c tidings -n __tidings_first -a watch -d 'Prints each change of a service, or runs a command on it'
complete -c tidings -n __tidings_first -a handlers
complete -c tidings -n '__tidings_second handlers' -a add -d 'Adds an event handler'
complete -c tidings -n '__tidings_second handlers' -a remove -d 'Removes event handlers'
complete -c tidings -n __tidings_first -a kv
complete -c tidings -n '__tidings_second kv' -a delete -d 'Deletes keys of the store'
complete -c tidings -n '__tidings_second kv' -a export -d 'Exports keys and values as JSON'
complete -c tidings -n '__tidings_second kv' -a get -d 'Shows values of the store'
complete -c tidings -n '__tidings_second kv' -a import -d 'Imports keys and values from a file'
complete -c tidings -n '__tidings_second kv' -a list -d 'Lists keys of the store'
complete -c tidings -n '__tidings_second kv' -a put -d 'Writes a value to the store'
complete -c tidings -n __tidings_first -a session
complete -c tidings -n '__tidings_second session' -a create -d 'Creates a session, which can hold locks'
complete -c tidings -n '__tidings_second session' -a destroy -d 'Destroys sessions'
complete -c tidings -n '__tidings_second session' -a info -d 'Shows a session'
complete -c tidings -n '__tidings_second session' -a list -d 'Lists the sessions of the store'
complete -c tidings -n '__tidings_second session' -a renew -d 'Renews sessions'
complete -c tidings -n __tidings_first -a token
complete -c tidings -n '__tidings_second token' -a create -d 'Makes a token for the configuration'
complete -c tidings -n '__tidings_second token' -a list -d 'Lists the tokens in force'
complete -c tidings -n '__tidings_second token' -a may -d 'Shows whether a token has a right, and why'
complete -c tidings -n '__tidings_second token' -a self -d 'Shows the token in use, and its rules'

# agent
complete -c tidings -n '__tidings_is agent' -o advertise -x -d 'Address advertised to other members, if not the bind address'
complete -c tidings -n '__tidings_is agent' -o bind -x -d 'Address to listen on for gossip [default: 0.0.0.0:7946]'
complete -c tidings -n '__tidings_is agent' -o broadcast-timeout -x -d 'Time-out of a broadcast, at least 1s [default: 5s]'
complete -c tidings -n '__tidings_is agent' -o check-config -d 'Validate the configuration and exit'
complete -c tidings -n '__tidings_is agent' -o cluster-name -x -d 'Gossip only with agents that have the same cluster name'
complete -c tidings -n '__tidings_is agent' -o config-dir -x -a '(__fish_complete_directories)' -d 'Directory of *.json and *.hcl files to read in name order; repeatable'
complete -c tidings -n '__tidings_is agent' -o config-file -r -F -d 'JSON or HCL file to read; repeatable, later ones win'
complete -c tidings -n '__tidings_is agent' -o data-dir -x -a '(__fish_complete_directories)' -d 'Directory for persistent data'
complete -c tidings -n '__tidings_is agent' -o datacenter -x -d 'Name of the datacenter [default: dc1]'
complete -c tidings -n '__tidings_is agent' -o dev -d 'Development mode: loopback only, HTTP and DNS on, nothing on disk'
complete -c tidings -n '__tidings_is agent' -o disable-compression -d 'Do not compress gossip'
complete -c tidings -n '__tidings_is agent' -o discover -x -d 'Cluster name for auto-discovery on the local network (mDNS)'
complete -c tidings -n '__tidings_is agent' -o dns-addr -x -d 'Serve DNS at this address; port 8600 if omitted'
complete -c tidings -n '__tidings_is agent' -o domain -x -d 'DNS domain of services and nodes [default: consul]'
complete -c tidings -n '__tidings_is agent' -o enable-local-script-checks -d 'Checks in configuration files may run programs on this host'
complete -c tidings -n '__tidings_is agent' -o enable-script-checks -d 'Checks, and handlers that clients add, may run programs on this host'
complete -c tidings -n '__tidings_is agent' -o encrypt -x -d 'Gossip encryption key: 16, 24 or 32 bytes in base64'
complete -c tidings -n '__tidings_is agent' -o event-handler -x -d 'Scripts or webhook URLs for events, as [FILTER=]SCRIPT; repeatable'
complete -c tidings -n '__tidings_is agent' -o http-addr -x -d 'Serve the HTTP API at this address; port 8500 if omitted'
complete -c tidings -n '__tidings_is agent' -o http-cert-file -r -F -d 'Serve HTTP over TLS with the certificate in this PEM file'
complete -c tidings -n '__tidings_is agent' -o http-client-ca-file -r -F -d 'PEM file of CAs whose client certificates replace the token'
complete -c tidings -n '__tidings_is agent' -o http-key-file -r -F -d 'PEM file with the private key for TLS'
complete -c tidings -n '__tidings_is agent' -o http-open -d 'Accept writes over HTTP from other hosts without a token (insecure)'
complete -c tidings -n '__tidings_is agent' -o http-token -x -d 'Token that HTTP and REST clients must send'
complete -c tidings -n '__tidings_is agent' -o iface -x -d 'Network interface to take the bind address from'
complete -c tidings -n '__tidings_is agent' -o join -x -d 'Members to join at start; exit if all fail; repeatable'
complete -c tidings -n '__tidings_is agent' -o keyring-file -r -F -d 'JSON list of gossip keys, rewritten when they change'
complete -c tidings -n '__tidings_is agent' -o log-level -x -a 'trace debug info warn err' -d 'Log level: trace, debug, info, warn or err [default: info]'
complete -c tidings -n '__tidings_is agent' -o mdns-disable-ipv4 -d 'Do not use IPv4 for mDNS'
complete -c tidings -n '__tidings_is agent' -o mdns-disable-ipv6 -d 'Do not use IPv6 for mDNS'
complete -c tidings -n '__tidings_is agent' -o mdns-iface -x -d 'Network interface for mDNS'
complete -c tidings -n '__tidings_is agent' -o node -x -d 'Unique name of this member; the host name by default'
complete -c tidings -n '__tidings_is agent' -o node-meta -x -d 'Metadata of this node in the catalog; repeatable'
complete -c tidings -n '__tidings_is agent' -o profile -x -a 'lan wan local' -d 'Timing profile: lan, wan or local [default: lan]'
complete -c tidings -n '__tidings_is agent' -o protocol -x -a '2 3 4 5' -d 'Serf protocol version, 2 to 5 [default: 5]'
complete -c tidings -n '__tidings_is agent' -o recursor -x -d 'Upstream DNS servers for names outside the domain; repeatable'
complete -c tidings -n '__tidings_is agent' -o rejoin -d 'Join the members of the snapshot even after a leave'
complete -c tidings -n '__tidings_is agent' -o replay -d 'Deliver user events from before the join'
complete -c tidings -n '__tidings_is agent' -o rest-addr -x -d 'Serve Blued\'s REST API for apps at this address; port 8341 if omitted'
complete -c tidings -n '__tidings_is agent' -o retry-interval -x -d 'Time between join attempts, at least 1s [default: 30s]'
complete -c tidings -n '__tidings_is agent' -o retry-join -x -d 'Members to join in the background, with retries; repeatable'
complete -c tidings -n '__tidings_is agent' -o retry-max -x -d 'Join retries before the agent exits; unlimited by default'
complete -c tidings -n '__tidings_is agent' -o role -x -d 'Deprecated form of -tag role=NAME'
complete -c tidings -n '__tidings_is agent' -o rpc-addr -x -d 'RPC address: host:port, unix:///PATH or off [default: 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is agent' -o service-ttl -x -d 'Seconds without a heartbeat after which an app is removed [default: 60]'
complete -c tidings -n '__tidings_is agent' -o snapshot -r -F -d 'Snapshot file, to rejoin the cluster after a restart'
complete -c tidings -n '__tidings_is agent' -o store -d 'Store keys, sessions and locks in the data directory, or at etcd://HOST:2379'
complete -c tidings -n '__tidings_is agent' -o syslog -d 'Also log to syslog'
complete -c tidings -n '__tidings_is agent' -o tag -x -d 'Tags of this member; repeatable'
complete -c tidings -n '__tidings_is agent' -o tags-file -r -F -d 'JSON file that persists the tags; excludes -tag'
complete -c tidings -n '__tidings_is agent' -o ui -d 'Serve the web UI at /ui/ on the HTTP address'
complete -c tidings -n '__tidings_is agent' -o wan-advertise -x -d 'Address at which other datacenters reach this host'
complete -c tidings -n '__tidings_is agent' -o wan-bind -x -d 'Be a gateway: listen here for those of other datacenters; port 8302 if omitted'
complete -c tidings -n '__tidings_is agent' -o wan-encrypt -x -d 'Keys that all gateways share, in base64; the first encrypts; repeatable'
complete -c tidings -n '__tidings_is agent' -o wan-join -x -d 'Gateways of other datacenters to join, with retries; repeatable'
complete -c tidings -n '__tidings_is agent' -o help -d 'Show what the command does'

# apps
complete -c tidings -n '__tidings_is apps' -o format -x -a 'text json' -d 'Output format: json or text [default: json]'
complete -c tidings -n '__tidings_is apps' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is apps' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is apps' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is apps' -o help -d 'Show what the command does'

# backup
complete -c tidings -n '__tidings_is backup' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is backup' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is backup' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is backup' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is backup' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is backup' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is backup' -F

# datacenters
complete -c tidings -n '__tidings_is datacenters' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is datacenters' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is datacenters' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is datacenters' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is datacenters' -o help -d 'Show what the command does'

# deregister
complete -c tidings -n '__tidings_is deregister' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is deregister' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is deregister' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is deregister' -o meta -x -d 'Remove an instance only if it has this metadata; repeatable'
complete -c tidings -n '__tidings_is deregister' -o port -x -d 'Remove an instance only if it has this port'
complete -c tidings -n '__tidings_is deregister' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is deregister' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is deregister' -o help -d 'Show what the command does'

# doctor
complete -c tidings -n '__tidings_is doctor' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is doctor' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is doctor' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is doctor' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is doctor' -o help -d 'Show what the command does'

# elect
complete -c tidings -n '__tidings_is elect' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is elect' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is elect' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is elect' -o observe -d 'Print the leader and each change, until interrupted [default: false]'
complete -c tidings -n '__tidings_is elect' -o once -d 'Exit with status 4 if leadership is lost, instead of campaigning again [default: false]'
complete -c tidings -n '__tidings_is elect' -o proposal -x -d 'Value that the leader publishes, such as its address; the host name by default'
complete -c tidings -n '__tidings_is elect' -o store -x -d 'URL of the store, such as etcd://127.0.0.1:2379; use the variable if it contains a password [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent\'s HTTP interface]'
complete -c tidings -n '__tidings_is elect' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is elect' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is elect' -o ttl -x -d 'Time without a heartbeat after which another candidate leads; the command is stopped before [default: 15s]'
complete -c tidings -n '__tidings_is elect' -o verbose -d 'Print progress on stderr [default: false]'
complete -c tidings -n '__tidings_is elect' -o help -d 'Show what the command does'

# event
complete -c tidings -n '__tidings_is event' -o coalesce -d 'Let receivers coalesce events of this name that arrive close together into the newest [default: true]'
complete -c tidings -n '__tidings_is event' -o format -x -a 'text json' -d 'Output format for -wait: text or json [default: text]'
complete -c tidings -n '__tidings_is event' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is event' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is event' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is event' -o wait -x -d 'Wait up to this time (10s if omitted) until every live member has received the event, and print how many have; the exit status is 1 if some have not'
complete -c tidings -n '__tidings_is event' -o help -d 'Show what the command does'

# fail
complete -c tidings -n '__tidings_is fail' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is fail' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is fail' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is fail' -o note -x -d 'Output to record for the check'
complete -c tidings -n '__tidings_is fail' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is fail' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is fail' -o help -d 'Show what the command does'

# force-leave
complete -c tidings -n '__tidings_is force-leave' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is force-leave' -o prune -d 'Forget the member at once, instead of after the tombstone time-out [default: false]'
complete -c tidings -n '__tidings_is force-leave' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is force-leave' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is force-leave' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is force-leave' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is force-leave' -a '(__tidings_names)'

# handlers
complete -c tidings -n '__tidings_is handlers' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is handlers' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is handlers' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is handlers' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is handlers' -o help -d 'Show what the command does'

# handlers add
complete -c tidings -n '__tidings_is handlers add' -o concurrency -x -d 'Events handled concurrently; 1 preserves their order [default: 1]'
complete -c tidings -n '__tidings_is handlers add' -o queue -x -d 'Queue size in events; on overflow the oldest are dropped [default: 4096]'
complete -c tidings -n '__tidings_is handlers add' -o retry -x -d 'Retries after a failure, with a back-off of 1s, 2s, 4s and so on [default: 0]'
complete -c tidings -n '__tidings_is handlers add' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is handlers add' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is handlers add' -o timeout -x -d 'Time-out of a run; by default none for scripts, 30s for others'
complete -c tidings -n '__tidings_is handlers add' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is handlers add' -o help -d 'Show what the command does'

# handlers remove
complete -c tidings -n '__tidings_is handlers remove' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is handlers remove' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is handlers remove' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is handlers remove' -o help -d 'Show what the command does'

# health
complete -c tidings -n '__tidings_is health' -o datacenter -x -d 'Ask this datacenter instead of the agent\'s own'
complete -c tidings -n '__tidings_is health' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is health' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is health' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is health' -o state -x -a 'any passing warning critical' -d 'Only checks in this state: any, passing, warning or critical [default: any]'
complete -c tidings -n '__tidings_is health' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is health' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is health' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is health' -a '(__tidings_names)'

# info
complete -c tidings -n '__tidings_is info' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is info' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is info' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is info' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is info' -o help -d 'Show what the command does'

# join
complete -c tidings -n '__tidings_is join' -o replay -d 'Deliver the user events of the time before the join as well [default: false]'
complete -c tidings -n '__tidings_is join' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is join' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is join' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is join' -o wan -d 'Join the pool of all datacenters\' gateways; the agent must be one (-wan-bind) [default: false]'
complete -c tidings -n '__tidings_is join' -o help -d 'Show what the command does'

# keygen
complete -c tidings -n '__tidings_is keygen' -o help -d 'Show what the command does'

# keys
complete -c tidings -n '__tidings_is keys' -o format -x -a 'text json' -d 'Output format for -list and -rotate: text or json [default: text]'
complete -c tidings -n '__tidings_is keys' -o install -x -d 'Install a key on every member'
complete -c tidings -n '__tidings_is keys' -o key -x -d 'The new key for -rotate [default: a random one]'
complete -c tidings -n '__tidings_is keys' -o list -d 'List the keys, with how many members have each [default: false]'
complete -c tidings -n '__tidings_is keys' -o remove -x -d 'Remove a key from every member; the primary key cannot be removed'
complete -c tidings -n '__tidings_is keys' -o rotate -d 'Install a new primary key on all members, and remove all others [default: false]'
complete -c tidings -n '__tidings_is keys' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is keys' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is keys' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is keys' -o use -x -d 'Make an installed key the primary key on every member'
complete -c tidings -n '__tidings_is keys' -o help -d 'Show what the command does'

# kv delete
complete -c tidings -n '__tidings_is kv delete' -o cas -d 'Delete only if the key has not changed since -modify-index [default: false]'
complete -c tidings -n '__tidings_is kv delete' -o datacenter -x -d 'Ask this datacenter instead of the agent\'s own'
complete -c tidings -n '__tidings_is kv delete' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv delete' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv delete' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv delete' -o modify-index -x -d 'Index of the last change that -cas expects'
complete -c tidings -n '__tidings_is kv delete' -o recurse -d 'Delete all keys with the prefix; `/` deletes every key [default: false]'
complete -c tidings -n '__tidings_is kv delete' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv delete' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv delete' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is kv delete' -a '(__tidings_names)'

# kv export
complete -c tidings -n '__tidings_is kv export' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv export' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv export' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv export' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv export' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv export' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is kv export' -a '(__tidings_names)'

# kv get
complete -c tidings -n '__tidings_is kv get' -o base64 -d 'Values in base64 [default: false]'
complete -c tidings -n '__tidings_is kv get' -o datacenter -x -d 'Ask this datacenter instead of the agent\'s own'
complete -c tidings -n '__tidings_is kv get' -o detailed -d 'Also show indexes, flags and the session that holds the key [default: false]'
complete -c tidings -n '__tidings_is kv get' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv get' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv get' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv get' -o keys -d 'Only the keys with the prefix, each truncated after the next separator [default: false]'
complete -c tidings -n '__tidings_is kv get' -o raw -d 'Only the value, without a trailing newline [default: false]'
complete -c tidings -n '__tidings_is kv get' -o recurse -d 'All keys that begin with the prefix, with their values [default: false]'
complete -c tidings -n '__tidings_is kv get' -o separator -x -d 'Separator for -keys; empty: no truncation [default: /]'
complete -c tidings -n '__tidings_is kv get' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv get' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv get' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is kv get' -a '(__tidings_names)'

# kv import
complete -c tidings -n '__tidings_is kv import' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv import' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv import' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv import' -o prefix -x -d 'Prefix to add to each key'
complete -c tidings -n '__tidings_is kv import' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv import' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv import' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is kv import' -F

# kv list
complete -c tidings -n '__tidings_is kv list' -o datacenter -x -d 'Ask this datacenter instead of the agent\'s own'
complete -c tidings -n '__tidings_is kv list' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv list' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv list' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv list' -o recurse -d 'Include keys in subfolders [default: false]'
complete -c tidings -n '__tidings_is kv list' -o separator -x -d 'Folder separator [default: /]'
complete -c tidings -n '__tidings_is kv list' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv list' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv list' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is kv list' -a '(__tidings_names)'

# kv put
complete -c tidings -n '__tidings_is kv put' -o acquire -d 'Lock the key for the session [default: false]'
complete -c tidings -n '__tidings_is kv put' -o base64 -d 'The value is given in base64 [default: false]'
complete -c tidings -n '__tidings_is kv put' -o cas -d 'Write only if the key has not changed since -modify-index, or does not exist [default: false]'
complete -c tidings -n '__tidings_is kv put' -o datacenter -x -d 'Ask this datacenter instead of the agent\'s own'
complete -c tidings -n '__tidings_is kv put' -o flags -x -d 'An opaque number to store with the value [default: 0]'
complete -c tidings -n '__tidings_is kv put' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is kv put' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv put' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv put' -o modify-index -x -d 'Index of the last change that -cas expects; 0: there is no such key'
complete -c tidings -n '__tidings_is kv put' -o release -d 'Unlock the key, which the session must hold [default: false]'
complete -c tidings -n '__tidings_is kv put' -o session -x -d 'Session for -acquire and -release'
complete -c tidings -n '__tidings_is kv put' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv put' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is kv put' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is kv put' -a '(__tidings_names)'

# leave
complete -c tidings -n '__tidings_is leave' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is leave' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is leave' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is leave' -o help -d 'Show what the command does'

# lock
complete -c tidings -n '__tidings_is lock' -o child-exit-code -d 'Exit with status 2 if the command fails [default: false]'
complete -c tidings -n '__tidings_is lock' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is lock' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is lock' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is lock' -o n -x -d 'Number of concurrent holders; all must give the same number [default: 1]'
complete -c tidings -n '__tidings_is lock' -o name -x -d 'Name of the session; by default it names the command'
complete -c tidings -n '__tidings_is lock' -o pass-stdin -d 'Let the command read the standard input [default: false]'
complete -c tidings -n '__tidings_is lock' -o shell -d 'Run the command through $SHELL or /bin/sh, instead of directly [default: true]'
complete -c tidings -n '__tidings_is lock' -o timeout -x -d 'How long to wait for the lock, such as 30s; 0s: for ever [default: 0s]'
complete -c tidings -n '__tidings_is lock' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is lock' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is lock' -o try -x -d 'Old form of -timeout'
complete -c tidings -n '__tidings_is lock' -o verbose -d 'Print progress on stderr [default: false]'
complete -c tidings -n '__tidings_is lock' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is lock' -a '(__tidings_names)'

# members
complete -c tidings -n '__tidings_is members' -o detailed -d 'Show the version of each agent as well, and in text its protocol versions [default: false]'
complete -c tidings -n '__tidings_is members' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is members' -o name -x -a '(__tidings_names)' -d 'Only members whose name matches'
complete -c tidings -n '__tidings_is members' -o role -x -d 'Old form of -tag role=REGEX'
complete -c tidings -n '__tidings_is members' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is members' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is members' -o status -x -d 'Only members whose status matches: alive, leaving, left, failed or none'
complete -c tidings -n '__tidings_is members' -o tag -x -d 'Only members whose tag matches; repeatable'
complete -c tidings -n '__tidings_is members' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is members' -o wan -d 'List the gateways of all datacenters instead; the agent must be one (-wan-bind) [default: false]'
complete -c tidings -n '__tidings_is members' -o watch -d 'Also print each change, until interrupted; in JSON, each line contains all members [default: false]'
complete -c tidings -n '__tidings_is members' -o help -d 'Show what the command does'

# monitor
complete -c tidings -n '__tidings_is monitor' -o log-level -x -a 'trace debug info warn err' -d 'Show lines of this level and above: trace, debug, info, warn or err [default: INFO]'
complete -c tidings -n '__tidings_is monitor' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is monitor' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is monitor' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is monitor' -o help -d 'Show what the command does'

# nodes
complete -c tidings -n '__tidings_is nodes' -o datacenter -x -d 'Ask this datacenter instead of the agent\'s own'
complete -c tidings -n '__tidings_is nodes' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is nodes' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is nodes' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is nodes' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is nodes' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is nodes' -o help -d 'Show what the command does'

# pass
complete -c tidings -n '__tidings_is pass' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is pass' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is pass' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is pass' -o note -x -d 'Output to record for the check'
complete -c tidings -n '__tidings_is pass' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is pass' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is pass' -o help -d 'Show what the command does'

# query
complete -c tidings -n '__tidings_is query' -o format -x -a 'text json' -d 'Output format: text, as responses arrive, or json, at the end [default: text]'
complete -c tidings -n '__tidings_is query' -o no-ack -d 'Do not request acknowledgements [default: false]'
complete -c tidings -n '__tidings_is query' -o node -x -a '(__tidings_names)' -d 'Query only this node; repeatable'
complete -c tidings -n '__tidings_is query' -o relay-factor -x -d 'Also relay each response through this many other members, 0 to 255 [default: 0]'
complete -c tidings -n '__tidings_is query' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is query' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is query' -o tag -x -d 'Query only nodes whose tag matches (anywhere in its value); repeatable'
complete -c tidings -n '__tidings_is query' -o timeout -x -d 'How long to wait for responses, such as 15s; 0: until all live members have responded or have no handler [default: 0s]'
complete -c tidings -n '__tidings_is query' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is query' -o help -d 'Show what the command does'

# reachability
complete -c tidings -n '__tidings_is reachability' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is reachability' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is reachability' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is reachability' -o verbose -d 'Show each acknowledgement and how long it took [default: false]'
complete -c tidings -n '__tidings_is reachability' -o help -d 'Show what the command does'

# register
complete -c tidings -n '__tidings_is register' -o address -x -d 'Address of the instance; by default its node\'s, or in other stores $EXTERNAL_IP, $HOST or this host\'s'
complete -c tidings -n '__tidings_is register' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is register' -o http -x -d 'URL to probe'
complete -c tidings -n '__tidings_is register' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is register' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is register' -o id -x -d 'ID of the instance; by default its name, or a random one with -keep'
complete -c tidings -n '__tidings_is register' -o interval -x -d 'Time between two probes [default: 10s]'
complete -c tidings -n '__tidings_is register' -o keep -d 'Run the command that follows, registered until it exits [default: false]'
complete -c tidings -n '__tidings_is register' -o meta -x -d 'Metadata of the instance; repeatable'
complete -c tidings -n '__tidings_is register' -o name -x -d 'Name of the service'
complete -c tidings -n '__tidings_is register' -o port -x -d 'Port of the instance'
complete -c tidings -n '__tidings_is register' -o status -x -a 'passing warning critical' -d 'Initial status of the checks: passing, warning or critical (default)'
complete -c tidings -n '__tidings_is register' -o store -x -d 'URL of the store, such as etcd://127.0.0.1:2379; use the variable if it contains a password [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent\'s HTTP interface]'
complete -c tidings -n '__tidings_is register' -o tag -x -d 'Tag of the instance; repeatable'
complete -c tidings -n '__tidings_is register' -o tcp -x -d 'Address to connect to'
complete -c tidings -n '__tidings_is register' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is register' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is register' -o ttl -x -d 'TTL of a check that turns critical without an update; with -keep, time without a heartbeat after which the instance is removed (15s)'
complete -c tidings -n '__tidings_is register' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is register' -F

# reload
complete -c tidings -n '__tidings_is reload' -o config-dir -x -a '(__fish_complete_directories)' -d 'Directory with such files; repeatable'
complete -c tidings -n '__tidings_is reload' -o config-file -r -F -d 'Configuration file of the agent, to read the RPC address and key from; repeatable'
complete -c tidings -n '__tidings_is reload' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is reload' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is reload' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is reload' -o help -d 'Show what the command does'

# restore
complete -c tidings -n '__tidings_is restore' -o check -d 'Only check the file and describe it; needs no agent [default: false]'
complete -c tidings -n '__tidings_is restore' -o data-dir -x -a '(__fish_complete_directories)' -d 'Restore into this data directory, without an agent'
complete -c tidings -n '__tidings_is restore' -o force -d 'Restore into an etcd whose revision is below the backup\'s index, so that fencing tokens get smaller [default: false]'
complete -c tidings -n '__tidings_is restore' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is restore' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is restore' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is restore' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is restore' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is restore' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is restore' -F

# routers
complete -c tidings -n '__tidings_is routers' -o format -x -a 'text json' -d 'Output format: json or text [default: json]'
complete -c tidings -n '__tidings_is routers' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is routers' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is routers' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is routers' -o help -d 'Show what the command does'

# rtt
complete -c tidings -n '__tidings_is rtt' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is rtt' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is rtt' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is rtt' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is rtt' -a '(__tidings_names)'

# service
complete -c tidings -n '__tidings_is service' -o datacenter -x -d 'Ask this datacenter instead of the agent\'s own'
complete -c tidings -n '__tidings_is service' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is service' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is service' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is service' -o passing -d 'Only instances that are passing [default: false]'
complete -c tidings -n '__tidings_is service' -o tag -x -d 'Only instances with this tag; repeatable'
complete -c tidings -n '__tidings_is service' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is service' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is service' -o wait -x -d 'Wait up to this time, such as 10s, for the agent and a non-critical instance; the exit status is 2 if none appears'
complete -c tidings -n '__tidings_is service' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is service' -a '(__tidings_names)'

# services
complete -c tidings -n '__tidings_is services' -o datacenter -x -d 'Ask this datacenter instead of the agent\'s own'
complete -c tidings -n '__tidings_is services' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is services' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is services' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is services' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is services' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is services' -o help -d 'Show what the command does'

# session create
complete -c tidings -n '__tidings_is session create' -o behavior -x -a 'release delete' -d 'What happens to its keys on invalidation: release or delete [default: release]'
complete -c tidings -n '__tidings_is session create' -o check -x -d 'ID of a check of that node that must not be critical; repeatable'
complete -c tidings -n '__tidings_is session create' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session create' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session create' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session create' -o lock-delay -x -d 'Time after invalidation in which its keys cannot be locked, at most 60s [default: 15s]'
complete -c tidings -n '__tidings_is session create' -o name -x -d 'Name of the session, for display'
complete -c tidings -n '__tidings_is session create' -o node -x -d 'Node whose failure invalidates it; the agent\'s by default'
complete -c tidings -n '__tidings_is session create' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session create' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session create' -o ttl -x -d 'TTL, from 10s to 24h; without renewal the session is invalidated within twice that time. By default it needs no renewal'
complete -c tidings -n '__tidings_is session create' -o help -d 'Show what the command does'

# session destroy
complete -c tidings -n '__tidings_is session destroy' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session destroy' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session destroy' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session destroy' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session destroy' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session destroy' -o help -d 'Show what the command does'

# session info
complete -c tidings -n '__tidings_is session info' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session info' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session info' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session info' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session info' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session info' -o help -d 'Show what the command does'

# session list
complete -c tidings -n '__tidings_is session list' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session list' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session list' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session list' -o node -x -d 'Only sessions of this node'
complete -c tidings -n '__tidings_is session list' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session list' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session list' -o help -d 'Show what the command does'

# session renew
complete -c tidings -n '__tidings_is session renew' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is session renew' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session renew' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session renew' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session renew' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is session renew' -o help -d 'Show what the command does'

# sync
complete -c tidings -n '__tidings_is sync' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is sync' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is sync' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is sync' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is sync' -a '(__tidings_names)'

# tags
complete -c tidings -n '__tidings_is tags' -o delete -x -d 'Remove a tag; repeatable'
complete -c tidings -n '__tidings_is tags' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is tags' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is tags' -o set -x -d 'Set a tag; repeatable'
complete -c tidings -n '__tidings_is tags' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is tags' -o help -d 'Show what the command does'

# token create
complete -c tidings -n '__tidings_is token create' -o node -x -d 'Node that it may change; repeatable'
complete -c tidings -n '__tidings_is token create' -o policy -x -d 'Policy of the token; repeatable. global-management allows everything'
complete -c tidings -n '__tidings_is token create' -o secret-file -r -F -d 'Write the secret to this new file, which only its owner may read, instead of showing it'
complete -c tidings -n '__tidings_is token create' -o service -x -d 'Service that it may register; it may look up all. Repeatable'
complete -c tidings -n '__tidings_is token create' -o stdin -d 'Read an existing secret from stdin, of 20 characters or more [default: false]'
complete -c tidings -n '__tidings_is token create' -o ttl -x -d 'Time until it expires, from 1m to ten years, such as 12h or 90d; by default it never does'
complete -c tidings -n '__tidings_is token create' -o help -d 'Show what the command does'

# token list
complete -c tidings -n '__tidings_is token list' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is token list' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is token list' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is token list' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is token list' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is token list' -o help -d 'Show what the command does'

# token may
complete -c tidings -n '__tidings_is token may' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is token may' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is token may' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is token may' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is token may' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is token may' -o help -d 'Show what the command does'

# token self
complete -c tidings -n '__tidings_is token self' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is token self' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is token self' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is token self' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is token self' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is token self' -o help -d 'Show what the command does'

# top
complete -c tidings -n '__tidings_is top' -o interval -x -d 'Refresh interval, at least 100ms [default: 1s]'
complete -c tidings -n '__tidings_is top' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is top' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is top' -o token-file -r -F -d 'File with a token, in place of that key [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is top' -o help -d 'Show what the command does'

# version
complete -c tidings -n '__tidings_is version' -o help -d 'Show what the command does'

# warn
complete -c tidings -n '__tidings_is warn' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is warn' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is warn' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is warn' -o note -x -d 'Output to record for the check'
complete -c tidings -n '__tidings_is warn' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is warn' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is warn' -o help -d 'Show what the command does'

# watch
complete -c tidings -n '__tidings_is watch' -o format -x -a 'text json' -d 'Output format: text or json [default: text]'
complete -c tidings -n '__tidings_is watch' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is watch' -o http-ca-file -r -F -d 'PEM file of the CAs to trust for TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is watch' -o store -x -d 'URL of the store, such as etcd://127.0.0.1:2379; use the variable if it contains a password [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent\'s HTTP interface]'
complete -c tidings -n '__tidings_is watch' -o token -x -d 'Token for the HTTP API [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is watch' -o token-file -r -F -d 'File with that token, which no process list shows [default: $TIDINGS_HTTP_TOKEN_FILE or $CONSUL_HTTP_TOKEN_FILE]'
complete -c tidings -n '__tidings_is watch' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is watch' -a '(__tidings_names)'
complete -c tidings -n '__tidings_is watch' -a service
