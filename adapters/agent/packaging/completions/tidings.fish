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

complete -c tidings -f
complete -c tidings -n __tidings_first -a agent -d 'Runs a Tidings agent'
complete -c tidings -n __tidings_first -a apps -d 'Lists the apps registered at the agent'
complete -c tidings -n __tidings_first -a deregister -d 'Removes service instances from the agent'
complete -c tidings -n __tidings_first -a doctor -d 'Finds out what is wrong with a cluster, and with whom'
complete -c tidings -n __tidings_first -a elect -d 'Runs a command while it leads'
complete -c tidings -n __tidings_first -a event -d 'Send a custom event through the cluster'
complete -c tidings -n __tidings_first -a fail -d 'Reports that checks fail'
complete -c tidings -n __tidings_first -a force-leave -d 'Forces a member of the cluster to enter the "left" state'
complete -c tidings -n __tidings_first -a handlers -d 'Lists what the agent runs on events'
complete -c tidings -n __tidings_first -a health -d 'Lists checks and how they fare'
complete -c tidings -n __tidings_first -a info -d 'Provides debugging information for operators'
complete -c tidings -n __tidings_first -a join -d 'Tell the agent to join a cluster'
complete -c tidings -n __tidings_first -a keygen -d 'Generates a new encryption key'
complete -c tidings -n __tidings_first -a keys -d 'Manipulate the encryption keys of the cluster'
complete -c tidings -n __tidings_first -a leave -d 'Gracefully leaves the cluster and shuts the agent down'
complete -c tidings -n __tidings_first -a lock -d 'Runs a command while it holds a lock'
complete -c tidings -n __tidings_first -a members -d 'Lists the members of a cluster'
complete -c tidings -n __tidings_first -a monitor -d 'Stream logs and events from an agent'
complete -c tidings -n __tidings_first -a nodes -d 'Lists the nodes of the catalog'
complete -c tidings -n __tidings_first -a pass -d 'Reports that checks pass'
complete -c tidings -n __tidings_first -a query -d 'Send a query to the cluster'
complete -c tidings -n __tidings_first -a reachability -d 'Test network reachability'
complete -c tidings -n __tidings_first -a register -d 'Registers service instances at the agent'
complete -c tidings -n __tidings_first -a reload -d 'Has the agent read its configuration again'
complete -c tidings -n __tidings_first -a routers -d 'Lists where services are'
complete -c tidings -n __tidings_first -a rtt -d 'Estimates network round trip time between nodes'
complete -c tidings -n __tidings_first -a service -d 'Shows the instances of a service'
complete -c tidings -n __tidings_first -a services -d 'Lists the services of the cluster'
complete -c tidings -n __tidings_first -a sync -d 'Takes over the routers of another agent'
complete -c tidings -n __tidings_first -a tags -d 'Modify tags of a running agent'
complete -c tidings -n __tidings_first -a top -d 'Shows the cluster as it lives, on the whole terminal'
complete -c tidings -n __tidings_first -a version -d 'Prints the version of Tidings'
complete -c tidings -n __tidings_first -a warn -d 'Reports that checks warn'
complete -c tidings -n __tidings_first -a watch -d 'Prints each change of a service, or runs a command on it'
complete -c tidings -n __tidings_first -a handlers
complete -c tidings -n '__tidings_second handlers' -a add -d 'Has the agent run something on events'
complete -c tidings -n '__tidings_second handlers' -a remove -d 'Ends what runs on events'
complete -c tidings -n __tidings_first -a kv
complete -c tidings -n '__tidings_second kv' -a delete -d 'Deletes keys of the store'
complete -c tidings -n '__tidings_second kv' -a export -d 'Writes keys and values as a file'
complete -c tidings -n '__tidings_second kv' -a get -d 'Shows values of the store'
complete -c tidings -n '__tidings_second kv' -a import -d 'Takes keys and values from a file'
complete -c tidings -n '__tidings_second kv' -a list -d 'Lists keys of the store'
complete -c tidings -n '__tidings_second kv' -a put -d 'Writes a value to the store'
complete -c tidings -n __tidings_first -a session
complete -c tidings -n '__tidings_second session' -a create -d 'Makes a session, which can hold locks'
complete -c tidings -n '__tidings_second session' -a destroy -d 'Ends sessions'
complete -c tidings -n '__tidings_second session' -a info -d 'Shows a session'
complete -c tidings -n '__tidings_second session' -a list -d 'Lists the sessions of the store'
complete -c tidings -n '__tidings_second session' -a renew -d 'Renews sessions'

# agent
complete -c tidings -n '__tidings_is agent' -o advertise -x -d 'Address told to the other members, if not the bound one'
complete -c tidings -n '__tidings_is agent' -o bind -x -d 'Address to listen on for gossip, default 0.0.0.0:7946'
complete -c tidings -n '__tidings_is agent' -o broadcast-timeout -x -d 'How long a broadcast may take, default 5s'
complete -c tidings -n '__tidings_is agent' -o check-config -d 'Say what is wrong with the configuration, and start nothing'
complete -c tidings -n '__tidings_is agent' -o config-dir -x -a '(__fish_complete_directories)' -d 'Directory with *.json and *.hcl files to read in the order of their names; repeatable'
complete -c tidings -n '__tidings_is agent' -o config-file -r -F -d 'File in JSON or HCL to read; repeatable, later ones win'
complete -c tidings -n '__tidings_is agent' -o data-dir -x -a '(__fish_complete_directories)' -d 'Directory in which registrations outlive the process'
complete -c tidings -n '__tidings_is agent' -o datacenter -x -d 'Name of the data centre, default dc1'
complete -c tidings -n '__tidings_is agent' -o dev -d 'To try things: on the loopback, HTTP and DNS on, nothing on disk'
complete -c tidings -n '__tidings_is agent' -o disable-compression -d 'Do not compress gossip'
complete -c tidings -n '__tidings_is agent' -o discover -x -d 'Find the members of the same name on the local network, by multicast DNS'
complete -c tidings -n '__tidings_is agent' -o dns-addr -x -d 'Serve names by DNS at this address; port 8600 if none'
complete -c tidings -n '__tidings_is agent' -o domain -x -d 'Domain of the names of services and nodes, default consul'
complete -c tidings -n '__tidings_is agent' -o enable-local-script-checks -d 'Checks in configuration files may run programs on this host'
complete -c tidings -n '__tidings_is agent' -o enable-script-checks -d 'Checks, and handlers that clients add, may run programs on this host'
complete -c tidings -n '__tidings_is agent' -o encrypt -x -d 'Base64 of the 16, 24 or 32 bytes that encrypt gossip'
complete -c tidings -n '__tidings_is agent' -o event-handler -x -d 'Script to run on events, or URL to send them to, [FILTER=]SCRIPT; repeatable'
complete -c tidings -n '__tidings_is agent' -o http-addr -x -d 'Serve the registry over HTTP at this address; port 8500 if none'
complete -c tidings -n '__tidings_is agent' -o http-cert-file -r -F -d 'Serve HTTP over TLS with the certificate in this PEM file'
complete -c tidings -n '__tidings_is agent' -o http-client-ca-file -r -F -d 'PEM file of authorities whose certificates clients may show instead of the token'
complete -c tidings -n '__tidings_is agent' -o http-key-file -r -F -d 'PEM file with the key of that certificate'
complete -c tidings -n '__tidings_is agent' -o http-open -d 'Let other hosts change things over HTTP without a token'
complete -c tidings -n '__tidings_is agent' -o http-token -x -d 'Token that clients of HTTP have to show'
complete -c tidings -n '__tidings_is agent' -o iface -x -d 'Network interface to take the address from'
complete -c tidings -n '__tidings_is agent' -o join -x -d 'Member to join at start, or exit; repeatable'
complete -c tidings -n '__tidings_is agent' -o keyring-file -r -F -d 'JSON list of gossip keys, rewritten when they change'
complete -c tidings -n '__tidings_is agent' -o log-level -x -a 'trace debug info warn err' -d 'Lowest level of the log: trace, debug, info (default), warn, err'
complete -c tidings -n '__tidings_is agent' -o mdns-disable-ipv4 -d 'Do not look for them by IPv4'
complete -c tidings -n '__tidings_is agent' -o mdns-disable-ipv6 -d 'Do not look for them by IPv6'
complete -c tidings -n '__tidings_is agent' -o mdns-iface -x -d 'Network interface to look for them on'
complete -c tidings -n '__tidings_is agent' -o node -x -d 'Unique name of this member, default the host\'s name'
complete -c tidings -n '__tidings_is agent' -o node-meta -x -d 'What this node says of itself in the catalog; repeatable'
complete -c tidings -n '__tidings_is agent' -o profile -x -a 'lan wan local' -d 'Timing: lan (default), wan or local'
complete -c tidings -n '__tidings_is agent' -o protocol -x -a '2 3 4 5' -d 'Serf protocol to speak, 2 to 5 (default)'
complete -c tidings -n '__tidings_is agent' -o recursor -x -d 'Name server to ask for names of others; repeatable'
complete -c tidings -n '__tidings_is agent' -o rejoin -d 'Join the members of the snapshot even after a leave'
complete -c tidings -n '__tidings_is agent' -o replay -d 'Deliver user events from before the join'
complete -c tidings -n '__tidings_is agent' -o rest-addr -x -d 'Let apps register by REST at this address; port 8341 if none'
complete -c tidings -n '__tidings_is agent' -o retry-interval -x -d 'Time between retried joins, default 30s'
complete -c tidings -n '__tidings_is agent' -o retry-join -x -d 'Member to join in the background until it works; repeatable'
complete -c tidings -n '__tidings_is agent' -o retry-max -x -d 'Retries before giving up, default 0: no limit'
complete -c tidings -n '__tidings_is agent' -o role -x -d 'Old form of -tag role=NAME'
complete -c tidings -n '__tidings_is agent' -o rpc-addr -x -d 'Serve RPC there: host:port, unix:///PATH or off; default 127.0.0.1:7373'
complete -c tidings -n '__tidings_is agent' -o service-ttl -x -d 'Seconds such an app lives without a word, default 60'
complete -c tidings -n '__tidings_is agent' -o snapshot -r -F -d 'Keep known members and clocks here, and find them again'
complete -c tidings -n '__tidings_is agent' -o store -d 'Keep keys, sessions and locks in the data directory, or in an etcd'
complete -c tidings -n '__tidings_is agent' -o syslog -d 'Write the log to the system\'s, too'
complete -c tidings -n '__tidings_is agent' -o tag -x -d 'Tag of this member; repeatable'
complete -c tidings -n '__tidings_is agent' -o tags-file -r -F -d 'JSON object the tags are kept in; not together with -tag'
complete -c tidings -n '__tidings_is agent' -o ui -d 'Show services and nodes on a web page, too: /ui/ where HTTP is served'
complete -c tidings -n '__tidings_is agent' -o help -d 'Show what the command does'

# apps
complete -c tidings -n '__tidings_is apps' -o format -x -a 'text json' -d 'How to write them: json or text [default: json]'
complete -c tidings -n '__tidings_is apps' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is apps' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is apps' -o help -d 'Show what the command does'

# deregister
complete -c tidings -n '__tidings_is deregister' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is deregister' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is deregister' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is deregister' -o meta -x -d 'Remove an instance only if it has this meta data; may be given several times'
complete -c tidings -n '__tidings_is deregister' -o port -x -d 'Remove an instance only if it has this port'
complete -c tidings -n '__tidings_is deregister' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is deregister' -o help -d 'Show what the command does'

# doctor
complete -c tidings -n '__tidings_is doctor' -o format -x -a 'text json' -d 'How to write it: text or json [default: text]'
complete -c tidings -n '__tidings_is doctor' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is doctor' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is doctor' -o help -d 'Show what the command does'

# elect
complete -c tidings -n '__tidings_is elect' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is elect' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is elect' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is elect' -o observe -d 'Print who leads, and each change, until it is interrupted [default: false]'
complete -c tidings -n '__tidings_is elect' -o once -d 'End with status 4 when the lead is lost, instead of standing again [default: false]'
complete -c tidings -n '__tidings_is elect' -o proposal -x -d 'What others are told of the leader, such as its address; by default its host\'s name'
complete -c tidings -n '__tidings_is elect' -o store -x -d 'URL of the store, such as etcd://127.0.0.1:2379; a password in it is better off in the variable [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent\'s HTTP interface]'
complete -c tidings -n '__tidings_is elect' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is elect' -o ttl -x -d 'Time without a sign of life after which another one leads; the command ends within it [default: 15s]'
complete -c tidings -n '__tidings_is elect' -o verbose -d 'Tell what happens on stderr [default: false]'
complete -c tidings -n '__tidings_is elect' -o help -d 'Show what the command does'

# event
complete -c tidings -n '__tidings_is event' -o coalesce -d 'Let receivers fold events of this name that arrive shortly after one another into the newest [default: true]'
complete -c tidings -n '__tidings_is event' -o format -x -a 'text json' -d 'How to write what -wait has found: text or json [default: text]'
complete -c tidings -n '__tidings_is event' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is event' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is event' -o wait -x -d 'Wait until every live member has the event, for so long at most (10s if no time is given), and say how many have it; the exit status is 1 if some do not'
complete -c tidings -n '__tidings_is event' -o help -d 'Show what the command does'

# fail
complete -c tidings -n '__tidings_is fail' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is fail' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is fail' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is fail' -o note -x -d 'What the check says of it'
complete -c tidings -n '__tidings_is fail' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is fail' -o help -d 'Show what the command does'

# force-leave
complete -c tidings -n '__tidings_is force-leave' -o format -x -a 'text json' -d 'How to tell what has happened: text or json [default: text]'
complete -c tidings -n '__tidings_is force-leave' -o prune -d 'Forget the member at once, instead of after the tombstone time-out [default: false]'
complete -c tidings -n '__tidings_is force-leave' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is force-leave' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is force-leave' -o help -d 'Show what the command does'

# handlers
complete -c tidings -n '__tidings_is handlers' -o format -x -a 'text json' -d 'How to write it: text or json [default: text]'
complete -c tidings -n '__tidings_is handlers' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is handlers' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is handlers' -o help -d 'Show what the command does'

# handlers add
complete -c tidings -n '__tidings_is handlers add' -o concurrency -x -d 'Events that are taken at the same time; with one they are taken in their order [default: 1]'
complete -c tidings -n '__tidings_is handlers add' -o queue -x -d 'Events that may wait; beyond that the oldest are dropped [default: 4096]'
complete -c tidings -n '__tidings_is handlers add' -o retry -x -d 'Further attempts after one that failed, 1s later, then 2s, 4s and so on [default: 0]'
complete -c tidings -n '__tidings_is handlers add' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is handlers add' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is handlers add' -o timeout -x -d 'Time after which a run is ended and has failed; none for scripts, 30s for others'
complete -c tidings -n '__tidings_is handlers add' -o help -d 'Show what the command does'

# handlers remove
complete -c tidings -n '__tidings_is handlers remove' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is handlers remove' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is handlers remove' -o help -d 'Show what the command does'

# health
complete -c tidings -n '__tidings_is health' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is health' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is health' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is health' -o state -x -a 'any passing warning critical' -d 'Only checks in this state: any, passing, warning or critical [default: any]'
complete -c tidings -n '__tidings_is health' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is health' -o help -d 'Show what the command does'

# info
complete -c tidings -n '__tidings_is info' -o format -x -a 'text json' -d 'How to write it: text or json [default: text]'
complete -c tidings -n '__tidings_is info' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is info' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is info' -o help -d 'Show what the command does'

# join
complete -c tidings -n '__tidings_is join' -o replay -d 'Deliver the user events of the time before the join as well [default: false]'
complete -c tidings -n '__tidings_is join' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is join' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is join' -o help -d 'Show what the command does'

# keygen
complete -c tidings -n '__tidings_is keygen' -o help -d 'Show what the command does'

# keys
complete -c tidings -n '__tidings_is keys' -o format -x -a 'text json' -d 'How to write what -list and -rotate find: text or json [default: text]'
complete -c tidings -n '__tidings_is keys' -o install -x -d 'Give every member a further key'
complete -c tidings -n '__tidings_is keys' -o key -x -d 'The new key for -rotate [default: a fresh one]'
complete -c tidings -n '__tidings_is keys' -o list -d 'List the keys, with how many members have each [default: false]'
complete -c tidings -n '__tidings_is keys' -o remove -x -d 'Take a key from every member; the one in use cannot be removed'
complete -c tidings -n '__tidings_is keys' -o rotate -d 'Give all members a new key, and take all others from them [default: false]'
complete -c tidings -n '__tidings_is keys' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is keys' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is keys' -o use -x -d 'Make every member encrypt with a key it has'
complete -c tidings -n '__tidings_is keys' -o help -d 'Show what the command does'

# kv delete
complete -c tidings -n '__tidings_is kv delete' -o cas -d 'Delete only if the key has not changed since -modify-index [default: false]'
complete -c tidings -n '__tidings_is kv delete' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is kv delete' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv delete' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv delete' -o modify-index -x -d 'Index of the last change that -cas expects'
complete -c tidings -n '__tidings_is kv delete' -o recurse -d 'Delete all keys that begin with the prefix; `/` stands for all there are [default: false]'
complete -c tidings -n '__tidings_is kv delete' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv delete' -o help -d 'Show what the command does'

# kv export
complete -c tidings -n '__tidings_is kv export' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is kv export' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv export' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv export' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv export' -o help -d 'Show what the command does'

# kv get
complete -c tidings -n '__tidings_is kv get' -o base64 -d 'Values in base64 [default: false]'
complete -c tidings -n '__tidings_is kv get' -o detailed -d 'All that is known of an entry: indexes, flags, the session that holds it [default: false]'
complete -c tidings -n '__tidings_is kv get' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is kv get' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv get' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv get' -o keys -d 'The keys that begin with the prefix, without values, each cut behind the next separator [default: false]'
complete -c tidings -n '__tidings_is kv get' -o raw -d 'The value alone, without a line\'s end behind it [default: false]'
complete -c tidings -n '__tidings_is kv get' -o recurse -d 'All keys that begin with the prefix, with their values [default: false]'
complete -c tidings -n '__tidings_is kv get' -o separator -x -d 'Where -keys cuts; empty: nowhere [default: /]'
complete -c tidings -n '__tidings_is kv get' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv get' -o help -d 'Show what the command does'

# kv import
complete -c tidings -n '__tidings_is kv import' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is kv import' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv import' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv import' -o prefix -x -d 'What to put before each key'
complete -c tidings -n '__tidings_is kv import' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv import' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is kv import' -F

# kv list
complete -c tidings -n '__tidings_is kv list' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is kv list' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv list' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv list' -o recurse -d 'Those in folders below it, too [default: false]'
complete -c tidings -n '__tidings_is kv list' -o separator -x -d 'What ends the name of a folder [default: /]'
complete -c tidings -n '__tidings_is kv list' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv list' -o help -d 'Show what the command does'

# kv put
complete -c tidings -n '__tidings_is kv put' -o acquire -d 'Lock the key for the session [default: false]'
complete -c tidings -n '__tidings_is kv put' -o base64 -d 'The value is given in base64 [default: false]'
complete -c tidings -n '__tidings_is kv put' -o cas -d 'Write only if the key has not changed since -modify-index, or if it is not there [default: false]'
complete -c tidings -n '__tidings_is kv put' -o flags -x -d 'A number to keep with the value, of which the store makes nothing [default: 0]'
complete -c tidings -n '__tidings_is kv put' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is kv put' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is kv put' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is kv put' -o modify-index -x -d 'Index of the last change that -cas expects; 0: there is no such key'
complete -c tidings -n '__tidings_is kv put' -o release -d 'Free the key, which the session must hold [default: false]'
complete -c tidings -n '__tidings_is kv put' -o session -x -d 'Session for -acquire and -release'
complete -c tidings -n '__tidings_is kv put' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is kv put' -o help -d 'Show what the command does'

# leave
complete -c tidings -n '__tidings_is leave' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is leave' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is leave' -o help -d 'Show what the command does'

# lock
complete -c tidings -n '__tidings_is lock' -o child-exit-code -d 'End with status 2 if the command fails [default: false]'
complete -c tidings -n '__tidings_is lock' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is lock' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is lock' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is lock' -o n -x -d 'How many may have the lock at a time; all must name the same number [default: 1]'
complete -c tidings -n '__tidings_is lock' -o name -x -d 'Name of the session; by default it names the command'
complete -c tidings -n '__tidings_is lock' -o pass-stdin -d 'Let the command read the standard input [default: false]'
complete -c tidings -n '__tidings_is lock' -o shell -d 'Run the command by $SHELL or /bin/sh, which splits it into words; otherwise as it is given [default: true]'
complete -c tidings -n '__tidings_is lock' -o timeout -x -d 'How long to wait for the lock, such as 30s; 0s: for ever [default: 0s]'
complete -c tidings -n '__tidings_is lock' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is lock' -o try -x -d 'The same as -timeout, as older scripts have it'
complete -c tidings -n '__tidings_is lock' -o verbose -d 'Tell what happens on stderr [default: false]'
complete -c tidings -n '__tidings_is lock' -o help -d 'Show what the command does'

# members
complete -c tidings -n '__tidings_is members' -o detailed -d 'Show protocol versions as well (text only) [default: false]'
complete -c tidings -n '__tidings_is members' -o format -x -a 'text json' -d 'How to write them: text or json [default: text]'
complete -c tidings -n '__tidings_is members' -o name -x -d 'Only members whose name matches'
complete -c tidings -n '__tidings_is members' -o role -x -d 'Old form of -tag role=REGEX'
complete -c tidings -n '__tidings_is members' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is members' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is members' -o status -x -d 'Only members whose status matches: alive, leaving, left, failed or none'
complete -c tidings -n '__tidings_is members' -o tag -x -d 'Only members whose tag matches; may be given several times'
complete -c tidings -n '__tidings_is members' -o watch -d 'Print each change as well, until it is interrupted; as JSON, each line holds all members [default: false]'
complete -c tidings -n '__tidings_is members' -o help -d 'Show what the command does'

# monitor
complete -c tidings -n '__tidings_is monitor' -o log-level -x -a 'trace debug info warn err' -d 'Show lines of this level and above: trace, debug, info, warn or err [default: INFO]'
complete -c tidings -n '__tidings_is monitor' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is monitor' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is monitor' -o help -d 'Show what the command does'

# nodes
complete -c tidings -n '__tidings_is nodes' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is nodes' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is nodes' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is nodes' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is nodes' -o help -d 'Show what the command does'

# pass
complete -c tidings -n '__tidings_is pass' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is pass' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is pass' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is pass' -o note -x -d 'What the check says of it'
complete -c tidings -n '__tidings_is pass' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is pass' -o help -d 'Show what the command does'

# query
complete -c tidings -n '__tidings_is query' -o format -x -a 'text json' -d 'How to write the answers: text, as they come, or json, at the end [default: text]'
complete -c tidings -n '__tidings_is query' -o no-ack -d 'Do not ask for acknowledgements [default: false]'
complete -c tidings -n '__tidings_is query' -o node -x -d 'Ask only this node; may be given several times'
complete -c tidings -n '__tidings_is query' -o relay-factor -x -d 'Pass each answer on through so many other members as well, 0 to 255 [default: 0]'
complete -c tidings -n '__tidings_is query' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is query' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is query' -o tag -x -d 'Ask only nodes whose tag matches (anywhere in its value); may be given several times'
complete -c tidings -n '__tidings_is query' -o timeout -x -d 'How long to wait for answers, such as 15s; 0: until all that live have answered [default: 0s]'
complete -c tidings -n '__tidings_is query' -o help -d 'Show what the command does'

# reachability
complete -c tidings -n '__tidings_is reachability' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is reachability' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is reachability' -o verbose -d 'Show each acknowledgement and how long it took [default: false]'
complete -c tidings -n '__tidings_is reachability' -o help -d 'Show what the command does'

# register
complete -c tidings -n '__tidings_is register' -o address -x -d 'Address of the instance, if not its node\'s; in a store that is no agent, if not $EXTERNAL_IP, $HOST or this host\'s'
complete -c tidings -n '__tidings_is register' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is register' -o http -x -d 'URL to probe'
complete -c tidings -n '__tidings_is register' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is register' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is register' -o id -x -d 'ID of the instance; if there is none its name, with -keep a random one'
complete -c tidings -n '__tidings_is register' -o interval -x -d 'Time between two probes [default: 10s]'
complete -c tidings -n '__tidings_is register' -o keep -d 'Run the command that follows, and keep it registered until it ends [default: false]'
complete -c tidings -n '__tidings_is register' -o meta -x -d 'What is known of the instance; may be given several times'
complete -c tidings -n '__tidings_is register' -o name -x -d 'Name of the service'
complete -c tidings -n '__tidings_is register' -o port -x -d 'Port of the instance'
complete -c tidings -n '__tidings_is register' -o status -x -a 'passing warning critical' -d 'State in which the checks begin: passing, warning or critical (default)'
complete -c tidings -n '__tidings_is register' -o store -x -d 'URL of the store, such as etcd://127.0.0.1:2379; a password in it is better off in the variable [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent\'s HTTP interface]'
complete -c tidings -n '__tidings_is register' -o tag -x -d 'Tag of the instance; may be given several times'
complete -c tidings -n '__tidings_is register' -o tcp -x -d 'Address to connect to'
complete -c tidings -n '__tidings_is register' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is register' -o ttl -x -d 'Time within which somebody reports, or it is critical; with -keep, time after which it is forgotten if nothing is heard of this command (15s)'
complete -c tidings -n '__tidings_is register' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is register' -F

# reload
complete -c tidings -n '__tidings_is reload' -o config-dir -x -a '(__fish_complete_directories)' -d 'Directory with such files; may be given several times'
complete -c tidings -n '__tidings_is reload' -o config-file -r -F -d 'File of the agent\'s configuration, in which address and key of its RPC may stand; may be given several times'
complete -c tidings -n '__tidings_is reload' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is reload' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is reload' -o help -d 'Show what the command does'

# routers
complete -c tidings -n '__tidings_is routers' -o format -x -a 'text json' -d 'How to write them: json or text [default: json]'
complete -c tidings -n '__tidings_is routers' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is routers' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is routers' -o help -d 'Show what the command does'

# rtt
complete -c tidings -n '__tidings_is rtt' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is rtt' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is rtt' -o help -d 'Show what the command does'

# service
complete -c tidings -n '__tidings_is service' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is service' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is service' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is service' -o passing -d 'Only instances that are passing [default: false]'
complete -c tidings -n '__tidings_is service' -o tag -x -d 'Only instances with this tag; may be given several times'
complete -c tidings -n '__tidings_is service' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is service' -o wait -x -d 'Wait so long, such as 10s, for the agent and an instance that is not critical; the exit status is 2 if no instance comes'
complete -c tidings -n '__tidings_is service' -o help -d 'Show what the command does'

# services
complete -c tidings -n '__tidings_is services' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is services' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is services' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is services' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is services' -o help -d 'Show what the command does'

# session create
complete -c tidings -n '__tidings_is session create' -o behavior -x -a 'release delete' -d 'What becomes of the keys that it holds at its end: release or delete [default: release]'
complete -c tidings -n '__tidings_is session create' -o check -x -d 'ID of a check of that node that must not be critical; may be given several times'
complete -c tidings -n '__tidings_is session create' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is session create' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session create' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session create' -o lock-delay -x -d 'Time for which nobody can lock its keys after it was lost, 60s at most [default: 15s]'
complete -c tidings -n '__tidings_is session create' -o name -x -d 'What people are to know of it'
complete -c tidings -n '__tidings_is session create' -o node -x -d 'Node whose failure ends it, if not that of the agent'
complete -c tidings -n '__tidings_is session create' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session create' -o ttl -x -d 'Time within which it is renewed, from 10s to 24h; it ends after twice that time at the latest. Without one it needs no renewal'
complete -c tidings -n '__tidings_is session create' -o help -d 'Show what the command does'

# session destroy
complete -c tidings -n '__tidings_is session destroy' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is session destroy' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session destroy' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session destroy' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session destroy' -o help -d 'Show what the command does'

# session info
complete -c tidings -n '__tidings_is session info' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is session info' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session info' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session info' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session info' -o help -d 'Show what the command does'

# session list
complete -c tidings -n '__tidings_is session list' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is session list' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session list' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session list' -o node -x -d 'Only those of this node'
complete -c tidings -n '__tidings_is session list' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session list' -o help -d 'Show what the command does'

# session renew
complete -c tidings -n '__tidings_is session renew' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is session renew' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is session renew' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is session renew' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is session renew' -o help -d 'Show what the command does'

# sync
complete -c tidings -n '__tidings_is sync' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is sync' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is sync' -o help -d 'Show what the command does'

# tags
complete -c tidings -n '__tidings_is tags' -o delete -x -d 'Remove a tag; may be given several times'
complete -c tidings -n '__tidings_is tags' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is tags' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is tags' -o set -x -d 'Set a tag; may be given several times'
complete -c tidings -n '__tidings_is tags' -o help -d 'Show what the command does'

# top
complete -c tidings -n '__tidings_is top' -o interval -x -d 'Time between two looks, at least 100ms [default: 1s]'
complete -c tidings -n '__tidings_is top' -o rpc-addr -x -d 'Address of the agent\'s RPC, or its socket file: unix:///run/tidings.sock [default: $TIDINGS_RPC_ADDR, $SERF_RPC_ADDR or 127.0.0.1:7373]'
complete -c tidings -n '__tidings_is top' -o rpc-auth -x -d 'Key of the agent\'s RPC [default: $TIDINGS_RPC_AUTH, $SERF_RPC_AUTH or none]'
complete -c tidings -n '__tidings_is top' -o help -d 'Show what the command does'

# version
complete -c tidings -n '__tidings_is version' -o help -d 'Show what the command does'

# warn
complete -c tidings -n '__tidings_is warn' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is warn' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is warn' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is warn' -o note -x -d 'What the check says of it'
complete -c tidings -n '__tidings_is warn' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is warn' -o help -d 'Show what the command does'

# watch
complete -c tidings -n '__tidings_is watch' -o format -x -a 'text json' -d 'How to write the result: text or json [default: text]'
complete -c tidings -n '__tidings_is watch' -o http-addr -x -d 'Address of the agent\'s HTTP interface, port 8500 if none; https://ADDR if it is served over TLS (or set $CONSUL_HTTP_SSL to true) [default: $TIDINGS_HTTP_ADDR, $CONSUL_HTTP_ADDR or 127.0.0.1:8500]'
complete -c tidings -n '__tidings_is watch' -o http-ca-file -r -F -d 'PEM file of the authorities whose certificates are good, if it is served over TLS [default: $TIDINGS_HTTP_CA_FILE, $CONSUL_CACERT or the system\'s]'
complete -c tidings -n '__tidings_is watch' -o store -x -d 'URL of the store, such as etcd://127.0.0.1:2379; a password in it is better off in the variable [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent\'s HTTP interface]'
complete -c tidings -n '__tidings_is watch' -o token -x -d 'Token to show to it [default: $TIDINGS_HTTP_TOKEN, $CONSUL_HTTP_TOKEN or none]'
complete -c tidings -n '__tidings_is watch' -o help -d 'Show what the command does'
complete -c tidings -n '__tidings_is watch' -a service
