# Bash completions for tidings, generated from its flag definitions. Install this file as
# /usr/share/bash-completion/completions/tidings, or source it.

# Flags of a command; those that take a value end in "=".
_tidings_flags() {
    case $1 in
    'agent') echo '-advertise= -bind= -broadcast-timeout= -check-config -cluster-name= -config-dir= -config-file= -consul -consul-overlay= -data-dir= -datacenter= -dev -dev-share-store -disable-compression -discover= -dns-addr= -domain= -enable-local-script-checks -enable-script-checks -encrypt= -event-handler= -http-addr= -http-cert-file= -http-client-ca-file= -http-key-file= -http-open -http-require-client-cert -http-token= -https-addr= -iface= -join= -keyring-file= -log-file= -log-json -log-level= -log-rotate-bytes= -log-rotate-duration= -log-rotate-max-files= -mdns-disable-ipv4 -mdns-disable-ipv6 -mdns-iface= -node= -node-meta= -pid-file= -profile= -protocol= -recursor= -rejoin -replay -rest-addr= -retry-interval= -retry-join= -retry-max= -role= -rpc-addr= -serve-before-join -service-ttl= -snapshot= -store -syslog -tag= -tags-file= -ui -wan-advertise= -wan-bind= -wan-encrypt= -wan-join= -help' ;;
    'apps') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'backup') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -stale -tls-server-name= -token= -token-file= -help' ;;
    'datacenters') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'deregister') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -meta= -port= -tls-server-name= -token= -token-file= -help' ;;
    'doctor') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'elect') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -observe -once -proposal= -store= -tls-server-name= -token= -token-file= -ttl= -verbose -help' ;;
    'event') echo '-ca-file= -client-cert= -client-key= -coalesce -datacenter= -format= -http-addr= -http-ca-file= -name= -node= -rpc-addr= -rpc-auth= -service= -tag= -tls-server-name= -token= -token-file= -wait= -help' ;;
    'fail') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -note= -tls-server-name= -token= -token-file= -help' ;;
    'force-leave') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -prune -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'handlers') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'handlers add') echo '-ca-file= -client-cert= -client-key= -concurrency= -http-addr= -http-ca-file= -queue= -retry= -rpc-addr= -rpc-auth= -timeout= -tls-server-name= -token= -token-file= -help' ;;
    'handlers remove') echo '-ca-file= -client-cert= -client-key= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'health') echo '-ca-file= -client-cert= -client-key= -datacenter= -format= -http-addr= -http-ca-file= -state= -tls-server-name= -token= -token-file= -help' ;;
    'info') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'join') echo '-ca-file= -client-cert= -client-key= -http-addr= -http-ca-file= -replay -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -wan -help' ;;
    'keygen') echo '-help' ;;
    'keys') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -install= -key= -list -remove= -rotate -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -use= -help' ;;
    'kv delete') echo '-ca-file= -cas -client-cert= -client-key= -datacenter= -format= -http-addr= -http-ca-file= -modify-index= -recurse -tls-server-name= -token= -token-file= -help' ;;
    'kv export') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'kv get') echo '-base64 -ca-file= -client-cert= -client-key= -datacenter= -detailed -format= -http-addr= -http-ca-file= -keys -raw -recurse -separator= -stale -tls-server-name= -token= -token-file= -help' ;;
    'kv import') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -prefix= -tls-server-name= -token= -token-file= -help' ;;
    'kv list') echo '-ca-file= -client-cert= -client-key= -datacenter= -format= -http-addr= -http-ca-file= -recurse -separator= -tls-server-name= -token= -token-file= -help' ;;
    'kv put') echo '-acquire -base64 -ca-file= -cas -client-cert= -client-key= -datacenter= -flags= -format= -http-addr= -http-ca-file= -modify-index= -release -session= -tls-server-name= -token= -token-file= -help' ;;
    'leave') echo '-ca-file= -client-cert= -client-key= -force -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'lock') echo '-ca-file= -child-exit-code -client-cert= -client-key= -format= -http-addr= -http-ca-file= -n= -name= -pass-stdin -shell -timeout= -tls-server-name= -token= -token-file= -try= -verbose -help' ;;
    'maint') echo '-ca-file= -client-cert= -client-key= -disable -enable -format= -http-addr= -http-ca-file= -reason= -service= -tls-server-name= -token= -token-file= -help' ;;
    'members') echo '-ca-file= -client-cert= -client-key= -detailed -format= -http-addr= -http-ca-file= -name= -role= -rpc-addr= -rpc-auth= -status= -tag= -tls-server-name= -token= -token-file= -wan -watch -help' ;;
    'migrate acls') echo '-allow-key-listing -consul-addr= -consul-ca-file= -consul-client-cert= -consul-client-key= -consul-tls-server-name= -consul-token-file= -dry-run -format= -help' ;;
    'migrate catalog') echo '-allow-no-acls -ca-file= -client-cert= -client-key= -consul-addr= -consul-ca-file= -consul-client-cert= -consul-client-key= -consul-tls-server-name= -consul-token-file= -dry-run -force -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'migrate config') echo '-help' ;;
    'migrate keys') echo '-allow-no-acls -ca-file= -client-cert= -client-key= -consul-addr= -consul-ca-file= -consul-client-cert= -consul-client-key= -consul-tls-server-name= -consul-token-file= -delete -dry-run -force -format= -http-addr= -http-ca-file= -remaining -tls-server-name= -token= -token-file= -wait= -help' ;;
    'migrate mirror') echo '-allow-no-acls -ca-file= -client-cert= -client-key= -consul-addr= -consul-ca-file= -consul-client-cert= -consul-client-key= -consul-tls-server-name= -consul-token-file= -dry-run -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -ttl= -help' ;;
    'migrate services') echo '-allow-no-acls -ca-file= -client-cert= -client-key= -consul-addr= -consul-ca-file= -consul-client-cert= -consul-client-key= -consul-tls-server-name= -consul-token-file= -dry-run -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'migrate verify') echo '-acls -allow-no-acls -ca-file= -client-cert= -client-key= -consul-addr= -consul-ca-file= -consul-client-cert= -consul-client-key= -consul-tls-server-name= -consul-token-file= -final -format= -http-addr= -http-ca-file= -keys -prefix= -skip= -skip-host= -tls-server-name= -token= -token-file= -wait= -help' ;;
    'monitor') echo '-ca-file= -client-cert= -client-key= -http-addr= -http-ca-file= -log-level= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'nodes') echo '-ca-file= -client-cert= -client-key= -datacenter= -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'pass') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -note= -tls-server-name= -token= -token-file= -help' ;;
    'query') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -no-ack -node= -relay-factor= -rpc-addr= -rpc-auth= -tag= -timeout= -tls-server-name= -token= -token-file= -help' ;;
    'reachability') echo '-ca-file= -client-cert= -client-key= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -verbose -help' ;;
    'register') echo '-address= -ca-file= -client-cert= -client-key= -format= -http= -http-addr= -http-ca-file= -id= -interval= -keep -meta= -name= -port= -status= -store= -tag= -tcp= -tls-server-name= -token= -token-file= -ttl= -help' ;;
    'reload') echo '-ca-file= -client-cert= -client-key= -config-dir= -config-file= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'restore') echo '-ca-file= -check -client-cert= -client-key= -data-dir= -force -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'routers') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'rtt') echo '-ca-file= -client-cert= -client-key= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'service') echo '-ca-file= -client-cert= -client-key= -datacenter= -format= -http-addr= -http-ca-file= -passing -tag= -tls-server-name= -token= -token-file= -wait= -help' ;;
    'services') echo '-ca-file= -client-cert= -client-key= -datacenter= -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'session create') echo '-behavior= -ca-file= -check= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -lock-delay= -name= -node= -tls-server-name= -token= -token-file= -ttl= -help' ;;
    'session destroy') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'session info') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'session list') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -node= -tls-server-name= -token= -token-file= -help' ;;
    'session renew') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'store recover') echo '-data-dir= -from= -yes -help' ;;
    'store status') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'sync') echo '-ca-file= -client-cert= -client-key= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'tags') echo '-ca-file= -client-cert= -client-key= -delete= -http-addr= -http-ca-file= -rpc-addr= -rpc-auth= -set= -tls-server-name= -token= -token-file= -help' ;;
    'token create') echo '-node= -policy= -secret-file= -service= -stdin -ttl= -help' ;;
    'token list') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'token may') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'token self') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -tls-server-name= -token= -token-file= -help' ;;
    'top') echo '-ca-file= -client-cert= -client-key= -http-addr= -http-ca-file= -interval= -rpc-addr= -rpc-auth= -tls-server-name= -token= -token-file= -help' ;;
    'version') echo '-help' ;;
    'warn') echo '-ca-file= -client-cert= -client-key= -format= -http-addr= -http-ca-file= -note= -tls-server-name= -token= -token-file= -help' ;;
    'watch') echo '-ca-file= -client-cert= -client-key= -datacenter= -filter= -format= -http-addr= -http-ca-file= -key= -name= -passingonly -prefix= -service= -shell -stale -state= -store= -tag= -tls-server-name= -token= -token-file= -type= -help' ;;
    esac
}

# Values of a command's flag: words, "<file>", "<dir>", "<name>", "<any>" or, for a switch, nothing.
_tidings_values() {
    case $1:$2 in
    'agent:advertise') echo '<any>' ;;
    'agent:bind') echo '<any>' ;;
    'agent:broadcast-timeout') echo '<any>' ;;
    'agent:cluster-name') echo '<any>' ;;
    'agent:config-dir') echo '<dir>' ;;
    'agent:config-file') echo '<file>' ;;
    'agent:consul-overlay') echo '<any>' ;;
    'agent:data-dir') echo '<dir>' ;;
    'agent:datacenter') echo '<any>' ;;
    'agent:discover') echo '<any>' ;;
    'agent:dns-addr') echo '<any>' ;;
    'agent:domain') echo '<any>' ;;
    'agent:encrypt') echo '<any>' ;;
    'agent:event-handler') echo '<any>' ;;
    'agent:http-addr') echo '<any>' ;;
    'agent:http-cert-file') echo '<file>' ;;
    'agent:http-client-ca-file') echo '<file>' ;;
    'agent:http-key-file') echo '<file>' ;;
    'agent:http-token') echo '<any>' ;;
    'agent:https-addr') echo '<any>' ;;
    'agent:iface') echo '<any>' ;;
    'agent:join') echo '<any>' ;;
    'agent:keyring-file') echo '<file>' ;;
    'agent:log-file') echo '<any>' ;;
    'agent:log-level') echo 'trace debug info warn err' ;;
    'agent:log-rotate-bytes') echo '<any>' ;;
    'agent:log-rotate-duration') echo '<any>' ;;
    'agent:log-rotate-max-files') echo '<any>' ;;
    'agent:mdns-iface') echo '<any>' ;;
    'agent:node') echo '<any>' ;;
    'agent:node-meta') echo '<any>' ;;
    'agent:pid-file') echo '<file>' ;;
    'agent:profile') echo 'lan wan local' ;;
    'agent:protocol') echo '2 3 4 5' ;;
    'agent:recursor') echo '<any>' ;;
    'agent:rest-addr') echo '<any>' ;;
    'agent:retry-interval') echo '<any>' ;;
    'agent:retry-join') echo '<any>' ;;
    'agent:retry-max') echo '<any>' ;;
    'agent:role') echo '<any>' ;;
    'agent:rpc-addr') echo '<any>' ;;
    'agent:service-ttl') echo '<any>' ;;
    'agent:snapshot') echo '<file>' ;;
    'agent:tag') echo '<any>' ;;
    'agent:tags-file') echo '<file>' ;;
    'agent:wan-advertise') echo '<any>' ;;
    'agent:wan-bind') echo '<any>' ;;
    'agent:wan-encrypt') echo '<any>' ;;
    'agent:wan-join') echo '<any>' ;;
    'apps:ca-file') echo '<file>' ;;
    'apps:client-cert') echo '<file>' ;;
    'apps:client-key') echo '<file>' ;;
    'apps:format') echo 'text json' ;;
    'apps:http-addr') echo '<any>' ;;
    'apps:http-ca-file') echo '<file>' ;;
    'apps:rpc-addr') echo '<any>' ;;
    'apps:rpc-auth') echo '<any>' ;;
    'apps:tls-server-name') echo '<any>' ;;
    'apps:token') echo '<any>' ;;
    'apps:token-file') echo '<file>' ;;
    'backup:ca-file') echo '<file>' ;;
    'backup:client-cert') echo '<file>' ;;
    'backup:client-key') echo '<file>' ;;
    'backup:format') echo 'text json' ;;
    'backup:http-addr') echo '<any>' ;;
    'backup:http-ca-file') echo '<file>' ;;
    'backup:tls-server-name') echo '<any>' ;;
    'backup:token') echo '<any>' ;;
    'backup:token-file') echo '<file>' ;;
    'datacenters:ca-file') echo '<file>' ;;
    'datacenters:client-cert') echo '<file>' ;;
    'datacenters:client-key') echo '<file>' ;;
    'datacenters:format') echo 'text json' ;;
    'datacenters:http-addr') echo '<any>' ;;
    'datacenters:http-ca-file') echo '<file>' ;;
    'datacenters:rpc-addr') echo '<any>' ;;
    'datacenters:rpc-auth') echo '<any>' ;;
    'datacenters:tls-server-name') echo '<any>' ;;
    'datacenters:token') echo '<any>' ;;
    'datacenters:token-file') echo '<file>' ;;
    'deregister:ca-file') echo '<file>' ;;
    'deregister:client-cert') echo '<file>' ;;
    'deregister:client-key') echo '<file>' ;;
    'deregister:format') echo 'text json' ;;
    'deregister:http-addr') echo '<any>' ;;
    'deregister:http-ca-file') echo '<file>' ;;
    'deregister:meta') echo '<any>' ;;
    'deregister:port') echo '<any>' ;;
    'deregister:tls-server-name') echo '<any>' ;;
    'deregister:token') echo '<any>' ;;
    'deregister:token-file') echo '<file>' ;;
    'doctor:ca-file') echo '<file>' ;;
    'doctor:client-cert') echo '<file>' ;;
    'doctor:client-key') echo '<file>' ;;
    'doctor:format') echo 'text json' ;;
    'doctor:http-addr') echo '<any>' ;;
    'doctor:http-ca-file') echo '<file>' ;;
    'doctor:rpc-addr') echo '<any>' ;;
    'doctor:rpc-auth') echo '<any>' ;;
    'doctor:tls-server-name') echo '<any>' ;;
    'doctor:token') echo '<any>' ;;
    'doctor:token-file') echo '<file>' ;;
    'elect:ca-file') echo '<file>' ;;
    'elect:client-cert') echo '<file>' ;;
    'elect:client-key') echo '<file>' ;;
    'elect:format') echo 'text json' ;;
    'elect:http-addr') echo '<any>' ;;
    'elect:http-ca-file') echo '<file>' ;;
    'elect:proposal') echo '<any>' ;;
    'elect:store') echo '<any>' ;;
    'elect:tls-server-name') echo '<any>' ;;
    'elect:token') echo '<any>' ;;
    'elect:token-file') echo '<file>' ;;
    'elect:ttl') echo '<any>' ;;
    'event:ca-file') echo '<file>' ;;
    'event:client-cert') echo '<file>' ;;
    'event:client-key') echo '<file>' ;;
    'event:datacenter') echo '<any>' ;;
    'event:format') echo 'text json' ;;
    'event:http-addr') echo '<any>' ;;
    'event:http-ca-file') echo '<file>' ;;
    'event:name') echo '<any>' ;;
    'event:node') echo '<any>' ;;
    'event:rpc-addr') echo '<any>' ;;
    'event:rpc-auth') echo '<any>' ;;
    'event:service') echo '<any>' ;;
    'event:tag') echo '<any>' ;;
    'event:tls-server-name') echo '<any>' ;;
    'event:token') echo '<any>' ;;
    'event:token-file') echo '<file>' ;;
    'event:wait') echo '<any>' ;;
    'fail:ca-file') echo '<file>' ;;
    'fail:client-cert') echo '<file>' ;;
    'fail:client-key') echo '<file>' ;;
    'fail:format') echo 'text json' ;;
    'fail:http-addr') echo '<any>' ;;
    'fail:http-ca-file') echo '<file>' ;;
    'fail:note') echo '<any>' ;;
    'fail:tls-server-name') echo '<any>' ;;
    'fail:token') echo '<any>' ;;
    'fail:token-file') echo '<file>' ;;
    'force-leave:ca-file') echo '<file>' ;;
    'force-leave:client-cert') echo '<file>' ;;
    'force-leave:client-key') echo '<file>' ;;
    'force-leave:format') echo 'text json' ;;
    'force-leave:http-addr') echo '<any>' ;;
    'force-leave:http-ca-file') echo '<file>' ;;
    'force-leave:rpc-addr') echo '<any>' ;;
    'force-leave:rpc-auth') echo '<any>' ;;
    'force-leave:tls-server-name') echo '<any>' ;;
    'force-leave:token') echo '<any>' ;;
    'force-leave:token-file') echo '<file>' ;;
    'handlers:ca-file') echo '<file>' ;;
    'handlers:client-cert') echo '<file>' ;;
    'handlers:client-key') echo '<file>' ;;
    'handlers:format') echo 'text json' ;;
    'handlers:http-addr') echo '<any>' ;;
    'handlers:http-ca-file') echo '<file>' ;;
    'handlers:rpc-addr') echo '<any>' ;;
    'handlers:rpc-auth') echo '<any>' ;;
    'handlers:tls-server-name') echo '<any>' ;;
    'handlers:token') echo '<any>' ;;
    'handlers:token-file') echo '<file>' ;;
    'handlers add:ca-file') echo '<file>' ;;
    'handlers add:client-cert') echo '<file>' ;;
    'handlers add:client-key') echo '<file>' ;;
    'handlers add:concurrency') echo '<any>' ;;
    'handlers add:http-addr') echo '<any>' ;;
    'handlers add:http-ca-file') echo '<file>' ;;
    'handlers add:queue') echo '<any>' ;;
    'handlers add:retry') echo '<any>' ;;
    'handlers add:rpc-addr') echo '<any>' ;;
    'handlers add:rpc-auth') echo '<any>' ;;
    'handlers add:timeout') echo '<any>' ;;
    'handlers add:tls-server-name') echo '<any>' ;;
    'handlers add:token') echo '<any>' ;;
    'handlers add:token-file') echo '<file>' ;;
    'handlers remove:ca-file') echo '<file>' ;;
    'handlers remove:client-cert') echo '<file>' ;;
    'handlers remove:client-key') echo '<file>' ;;
    'handlers remove:http-addr') echo '<any>' ;;
    'handlers remove:http-ca-file') echo '<file>' ;;
    'handlers remove:rpc-addr') echo '<any>' ;;
    'handlers remove:rpc-auth') echo '<any>' ;;
    'handlers remove:tls-server-name') echo '<any>' ;;
    'handlers remove:token') echo '<any>' ;;
    'handlers remove:token-file') echo '<file>' ;;
    'health:ca-file') echo '<file>' ;;
    'health:client-cert') echo '<file>' ;;
    'health:client-key') echo '<file>' ;;
    'health:datacenter') echo '<any>' ;;
    'health:format') echo 'text json' ;;
    'health:http-addr') echo '<any>' ;;
    'health:http-ca-file') echo '<file>' ;;
    'health:state') echo 'any passing warning critical' ;;
    'health:tls-server-name') echo '<any>' ;;
    'health:token') echo '<any>' ;;
    'health:token-file') echo '<file>' ;;
    'info:ca-file') echo '<file>' ;;
    'info:client-cert') echo '<file>' ;;
    'info:client-key') echo '<file>' ;;
    'info:format') echo 'text json' ;;
    'info:http-addr') echo '<any>' ;;
    'info:http-ca-file') echo '<file>' ;;
    'info:rpc-addr') echo '<any>' ;;
    'info:rpc-auth') echo '<any>' ;;
    'info:tls-server-name') echo '<any>' ;;
    'info:token') echo '<any>' ;;
    'info:token-file') echo '<file>' ;;
    'join:ca-file') echo '<file>' ;;
    'join:client-cert') echo '<file>' ;;
    'join:client-key') echo '<file>' ;;
    'join:http-addr') echo '<any>' ;;
    'join:http-ca-file') echo '<file>' ;;
    'join:rpc-addr') echo '<any>' ;;
    'join:rpc-auth') echo '<any>' ;;
    'join:tls-server-name') echo '<any>' ;;
    'join:token') echo '<any>' ;;
    'join:token-file') echo '<file>' ;;
    'keys:ca-file') echo '<file>' ;;
    'keys:client-cert') echo '<file>' ;;
    'keys:client-key') echo '<file>' ;;
    'keys:format') echo 'text json' ;;
    'keys:http-addr') echo '<any>' ;;
    'keys:http-ca-file') echo '<file>' ;;
    'keys:install') echo '<any>' ;;
    'keys:key') echo '<any>' ;;
    'keys:remove') echo '<any>' ;;
    'keys:rpc-addr') echo '<any>' ;;
    'keys:rpc-auth') echo '<any>' ;;
    'keys:tls-server-name') echo '<any>' ;;
    'keys:token') echo '<any>' ;;
    'keys:token-file') echo '<file>' ;;
    'keys:use') echo '<any>' ;;
    'kv delete:ca-file') echo '<file>' ;;
    'kv delete:client-cert') echo '<file>' ;;
    'kv delete:client-key') echo '<file>' ;;
    'kv delete:datacenter') echo '<any>' ;;
    'kv delete:format') echo 'text json' ;;
    'kv delete:http-addr') echo '<any>' ;;
    'kv delete:http-ca-file') echo '<file>' ;;
    'kv delete:modify-index') echo '<any>' ;;
    'kv delete:tls-server-name') echo '<any>' ;;
    'kv delete:token') echo '<any>' ;;
    'kv delete:token-file') echo '<file>' ;;
    'kv export:ca-file') echo '<file>' ;;
    'kv export:client-cert') echo '<file>' ;;
    'kv export:client-key') echo '<file>' ;;
    'kv export:format') echo 'text json' ;;
    'kv export:http-addr') echo '<any>' ;;
    'kv export:http-ca-file') echo '<file>' ;;
    'kv export:tls-server-name') echo '<any>' ;;
    'kv export:token') echo '<any>' ;;
    'kv export:token-file') echo '<file>' ;;
    'kv get:ca-file') echo '<file>' ;;
    'kv get:client-cert') echo '<file>' ;;
    'kv get:client-key') echo '<file>' ;;
    'kv get:datacenter') echo '<any>' ;;
    'kv get:format') echo 'text json' ;;
    'kv get:http-addr') echo '<any>' ;;
    'kv get:http-ca-file') echo '<file>' ;;
    'kv get:separator') echo '<any>' ;;
    'kv get:tls-server-name') echo '<any>' ;;
    'kv get:token') echo '<any>' ;;
    'kv get:token-file') echo '<file>' ;;
    'kv import:ca-file') echo '<file>' ;;
    'kv import:client-cert') echo '<file>' ;;
    'kv import:client-key') echo '<file>' ;;
    'kv import:format') echo 'text json' ;;
    'kv import:http-addr') echo '<any>' ;;
    'kv import:http-ca-file') echo '<file>' ;;
    'kv import:prefix') echo '<any>' ;;
    'kv import:tls-server-name') echo '<any>' ;;
    'kv import:token') echo '<any>' ;;
    'kv import:token-file') echo '<file>' ;;
    'kv list:ca-file') echo '<file>' ;;
    'kv list:client-cert') echo '<file>' ;;
    'kv list:client-key') echo '<file>' ;;
    'kv list:datacenter') echo '<any>' ;;
    'kv list:format') echo 'text json' ;;
    'kv list:http-addr') echo '<any>' ;;
    'kv list:http-ca-file') echo '<file>' ;;
    'kv list:separator') echo '<any>' ;;
    'kv list:tls-server-name') echo '<any>' ;;
    'kv list:token') echo '<any>' ;;
    'kv list:token-file') echo '<file>' ;;
    'kv put:ca-file') echo '<file>' ;;
    'kv put:client-cert') echo '<file>' ;;
    'kv put:client-key') echo '<file>' ;;
    'kv put:datacenter') echo '<any>' ;;
    'kv put:flags') echo '<any>' ;;
    'kv put:format') echo 'text json' ;;
    'kv put:http-addr') echo '<any>' ;;
    'kv put:http-ca-file') echo '<file>' ;;
    'kv put:modify-index') echo '<any>' ;;
    'kv put:session') echo '<any>' ;;
    'kv put:tls-server-name') echo '<any>' ;;
    'kv put:token') echo '<any>' ;;
    'kv put:token-file') echo '<file>' ;;
    'leave:ca-file') echo '<file>' ;;
    'leave:client-cert') echo '<file>' ;;
    'leave:client-key') echo '<file>' ;;
    'leave:http-addr') echo '<any>' ;;
    'leave:http-ca-file') echo '<file>' ;;
    'leave:rpc-addr') echo '<any>' ;;
    'leave:rpc-auth') echo '<any>' ;;
    'leave:tls-server-name') echo '<any>' ;;
    'leave:token') echo '<any>' ;;
    'leave:token-file') echo '<file>' ;;
    'lock:ca-file') echo '<file>' ;;
    'lock:client-cert') echo '<file>' ;;
    'lock:client-key') echo '<file>' ;;
    'lock:format') echo 'text json' ;;
    'lock:http-addr') echo '<any>' ;;
    'lock:http-ca-file') echo '<file>' ;;
    'lock:n') echo '<any>' ;;
    'lock:name') echo '<any>' ;;
    'lock:timeout') echo '<any>' ;;
    'lock:tls-server-name') echo '<any>' ;;
    'lock:token') echo '<any>' ;;
    'lock:token-file') echo '<file>' ;;
    'lock:try') echo '<any>' ;;
    'maint:ca-file') echo '<file>' ;;
    'maint:client-cert') echo '<file>' ;;
    'maint:client-key') echo '<file>' ;;
    'maint:format') echo 'text json' ;;
    'maint:http-addr') echo '<any>' ;;
    'maint:http-ca-file') echo '<file>' ;;
    'maint:reason') echo '<any>' ;;
    'maint:service') echo '<any>' ;;
    'maint:tls-server-name') echo '<any>' ;;
    'maint:token') echo '<any>' ;;
    'maint:token-file') echo '<file>' ;;
    'members:ca-file') echo '<file>' ;;
    'members:client-cert') echo '<file>' ;;
    'members:client-key') echo '<file>' ;;
    'members:format') echo 'text json' ;;
    'members:http-addr') echo '<any>' ;;
    'members:http-ca-file') echo '<file>' ;;
    'members:name') echo '<name>' ;;
    'members:role') echo '<any>' ;;
    'members:rpc-addr') echo '<any>' ;;
    'members:rpc-auth') echo '<any>' ;;
    'members:status') echo '<any>' ;;
    'members:tag') echo '<any>' ;;
    'members:tls-server-name') echo '<any>' ;;
    'members:token') echo '<any>' ;;
    'members:token-file') echo '<file>' ;;
    'migrate acls:consul-addr') echo '<any>' ;;
    'migrate acls:consul-ca-file') echo '<file>' ;;
    'migrate acls:consul-client-cert') echo '<file>' ;;
    'migrate acls:consul-client-key') echo '<file>' ;;
    'migrate acls:consul-tls-server-name') echo '<any>' ;;
    'migrate acls:consul-token-file') echo '<file>' ;;
    'migrate acls:format') echo 'text json' ;;
    'migrate catalog:ca-file') echo '<file>' ;;
    'migrate catalog:client-cert') echo '<file>' ;;
    'migrate catalog:client-key') echo '<file>' ;;
    'migrate catalog:consul-addr') echo '<any>' ;;
    'migrate catalog:consul-ca-file') echo '<file>' ;;
    'migrate catalog:consul-client-cert') echo '<file>' ;;
    'migrate catalog:consul-client-key') echo '<file>' ;;
    'migrate catalog:consul-tls-server-name') echo '<any>' ;;
    'migrate catalog:consul-token-file') echo '<file>' ;;
    'migrate catalog:format') echo 'text json' ;;
    'migrate catalog:http-addr') echo '<any>' ;;
    'migrate catalog:http-ca-file') echo '<file>' ;;
    'migrate catalog:tls-server-name') echo '<any>' ;;
    'migrate catalog:token') echo '<any>' ;;
    'migrate catalog:token-file') echo '<file>' ;;
    'migrate keys:ca-file') echo '<file>' ;;
    'migrate keys:client-cert') echo '<file>' ;;
    'migrate keys:client-key') echo '<file>' ;;
    'migrate keys:consul-addr') echo '<any>' ;;
    'migrate keys:consul-ca-file') echo '<file>' ;;
    'migrate keys:consul-client-cert') echo '<file>' ;;
    'migrate keys:consul-client-key') echo '<file>' ;;
    'migrate keys:consul-tls-server-name') echo '<any>' ;;
    'migrate keys:consul-token-file') echo '<file>' ;;
    'migrate keys:format') echo 'text json' ;;
    'migrate keys:http-addr') echo '<any>' ;;
    'migrate keys:http-ca-file') echo '<file>' ;;
    'migrate keys:tls-server-name') echo '<any>' ;;
    'migrate keys:token') echo '<any>' ;;
    'migrate keys:token-file') echo '<file>' ;;
    'migrate keys:wait') echo '<any>' ;;
    'migrate mirror:ca-file') echo '<file>' ;;
    'migrate mirror:client-cert') echo '<file>' ;;
    'migrate mirror:client-key') echo '<file>' ;;
    'migrate mirror:consul-addr') echo '<any>' ;;
    'migrate mirror:consul-ca-file') echo '<file>' ;;
    'migrate mirror:consul-client-cert') echo '<file>' ;;
    'migrate mirror:consul-client-key') echo '<file>' ;;
    'migrate mirror:consul-tls-server-name') echo '<any>' ;;
    'migrate mirror:consul-token-file') echo '<file>' ;;
    'migrate mirror:format') echo 'text json' ;;
    'migrate mirror:http-addr') echo '<any>' ;;
    'migrate mirror:http-ca-file') echo '<file>' ;;
    'migrate mirror:tls-server-name') echo '<any>' ;;
    'migrate mirror:token') echo '<any>' ;;
    'migrate mirror:token-file') echo '<file>' ;;
    'migrate mirror:ttl') echo '<any>' ;;
    'migrate services:ca-file') echo '<file>' ;;
    'migrate services:client-cert') echo '<file>' ;;
    'migrate services:client-key') echo '<file>' ;;
    'migrate services:consul-addr') echo '<any>' ;;
    'migrate services:consul-ca-file') echo '<file>' ;;
    'migrate services:consul-client-cert') echo '<file>' ;;
    'migrate services:consul-client-key') echo '<file>' ;;
    'migrate services:consul-tls-server-name') echo '<any>' ;;
    'migrate services:consul-token-file') echo '<file>' ;;
    'migrate services:format') echo 'text json' ;;
    'migrate services:http-addr') echo '<any>' ;;
    'migrate services:http-ca-file') echo '<file>' ;;
    'migrate services:tls-server-name') echo '<any>' ;;
    'migrate services:token') echo '<any>' ;;
    'migrate services:token-file') echo '<file>' ;;
    'migrate verify:ca-file') echo '<file>' ;;
    'migrate verify:client-cert') echo '<file>' ;;
    'migrate verify:client-key') echo '<file>' ;;
    'migrate verify:consul-addr') echo '<any>' ;;
    'migrate verify:consul-ca-file') echo '<file>' ;;
    'migrate verify:consul-client-cert') echo '<file>' ;;
    'migrate verify:consul-client-key') echo '<file>' ;;
    'migrate verify:consul-tls-server-name') echo '<any>' ;;
    'migrate verify:consul-token-file') echo '<file>' ;;
    'migrate verify:format') echo 'text json' ;;
    'migrate verify:http-addr') echo '<any>' ;;
    'migrate verify:http-ca-file') echo '<file>' ;;
    'migrate verify:prefix') echo '<any>' ;;
    'migrate verify:skip') echo '<any>' ;;
    'migrate verify:skip-host') echo '<any>' ;;
    'migrate verify:tls-server-name') echo '<any>' ;;
    'migrate verify:token') echo '<any>' ;;
    'migrate verify:token-file') echo '<file>' ;;
    'migrate verify:wait') echo '<any>' ;;
    'monitor:ca-file') echo '<file>' ;;
    'monitor:client-cert') echo '<file>' ;;
    'monitor:client-key') echo '<file>' ;;
    'monitor:http-addr') echo '<any>' ;;
    'monitor:http-ca-file') echo '<file>' ;;
    'monitor:log-level') echo 'trace debug info warn err' ;;
    'monitor:rpc-addr') echo '<any>' ;;
    'monitor:rpc-auth') echo '<any>' ;;
    'monitor:tls-server-name') echo '<any>' ;;
    'monitor:token') echo '<any>' ;;
    'monitor:token-file') echo '<file>' ;;
    'nodes:ca-file') echo '<file>' ;;
    'nodes:client-cert') echo '<file>' ;;
    'nodes:client-key') echo '<file>' ;;
    'nodes:datacenter') echo '<any>' ;;
    'nodes:format') echo 'text json' ;;
    'nodes:http-addr') echo '<any>' ;;
    'nodes:http-ca-file') echo '<file>' ;;
    'nodes:tls-server-name') echo '<any>' ;;
    'nodes:token') echo '<any>' ;;
    'nodes:token-file') echo '<file>' ;;
    'pass:ca-file') echo '<file>' ;;
    'pass:client-cert') echo '<file>' ;;
    'pass:client-key') echo '<file>' ;;
    'pass:format') echo 'text json' ;;
    'pass:http-addr') echo '<any>' ;;
    'pass:http-ca-file') echo '<file>' ;;
    'pass:note') echo '<any>' ;;
    'pass:tls-server-name') echo '<any>' ;;
    'pass:token') echo '<any>' ;;
    'pass:token-file') echo '<file>' ;;
    'query:ca-file') echo '<file>' ;;
    'query:client-cert') echo '<file>' ;;
    'query:client-key') echo '<file>' ;;
    'query:format') echo 'text json' ;;
    'query:http-addr') echo '<any>' ;;
    'query:http-ca-file') echo '<file>' ;;
    'query:node') echo '<name>' ;;
    'query:relay-factor') echo '<any>' ;;
    'query:rpc-addr') echo '<any>' ;;
    'query:rpc-auth') echo '<any>' ;;
    'query:tag') echo '<any>' ;;
    'query:timeout') echo '<any>' ;;
    'query:tls-server-name') echo '<any>' ;;
    'query:token') echo '<any>' ;;
    'query:token-file') echo '<file>' ;;
    'reachability:ca-file') echo '<file>' ;;
    'reachability:client-cert') echo '<file>' ;;
    'reachability:client-key') echo '<file>' ;;
    'reachability:http-addr') echo '<any>' ;;
    'reachability:http-ca-file') echo '<file>' ;;
    'reachability:rpc-addr') echo '<any>' ;;
    'reachability:rpc-auth') echo '<any>' ;;
    'reachability:tls-server-name') echo '<any>' ;;
    'reachability:token') echo '<any>' ;;
    'reachability:token-file') echo '<file>' ;;
    'register:address') echo '<any>' ;;
    'register:ca-file') echo '<file>' ;;
    'register:client-cert') echo '<file>' ;;
    'register:client-key') echo '<file>' ;;
    'register:format') echo 'text json' ;;
    'register:http') echo '<any>' ;;
    'register:http-addr') echo '<any>' ;;
    'register:http-ca-file') echo '<file>' ;;
    'register:id') echo '<any>' ;;
    'register:interval') echo '<any>' ;;
    'register:meta') echo '<any>' ;;
    'register:name') echo '<any>' ;;
    'register:port') echo '<any>' ;;
    'register:status') echo 'passing warning critical' ;;
    'register:store') echo '<any>' ;;
    'register:tag') echo '<any>' ;;
    'register:tcp') echo '<any>' ;;
    'register:tls-server-name') echo '<any>' ;;
    'register:token') echo '<any>' ;;
    'register:token-file') echo '<file>' ;;
    'register:ttl') echo '<any>' ;;
    'reload:ca-file') echo '<file>' ;;
    'reload:client-cert') echo '<file>' ;;
    'reload:client-key') echo '<file>' ;;
    'reload:config-dir') echo '<dir>' ;;
    'reload:config-file') echo '<file>' ;;
    'reload:http-addr') echo '<any>' ;;
    'reload:http-ca-file') echo '<file>' ;;
    'reload:rpc-addr') echo '<any>' ;;
    'reload:rpc-auth') echo '<any>' ;;
    'reload:tls-server-name') echo '<any>' ;;
    'reload:token') echo '<any>' ;;
    'reload:token-file') echo '<file>' ;;
    'restore:ca-file') echo '<file>' ;;
    'restore:client-cert') echo '<file>' ;;
    'restore:client-key') echo '<file>' ;;
    'restore:data-dir') echo '<dir>' ;;
    'restore:format') echo 'text json' ;;
    'restore:http-addr') echo '<any>' ;;
    'restore:http-ca-file') echo '<file>' ;;
    'restore:tls-server-name') echo '<any>' ;;
    'restore:token') echo '<any>' ;;
    'restore:token-file') echo '<file>' ;;
    'routers:ca-file') echo '<file>' ;;
    'routers:client-cert') echo '<file>' ;;
    'routers:client-key') echo '<file>' ;;
    'routers:format') echo 'text json' ;;
    'routers:http-addr') echo '<any>' ;;
    'routers:http-ca-file') echo '<file>' ;;
    'routers:rpc-addr') echo '<any>' ;;
    'routers:rpc-auth') echo '<any>' ;;
    'routers:tls-server-name') echo '<any>' ;;
    'routers:token') echo '<any>' ;;
    'routers:token-file') echo '<file>' ;;
    'rtt:ca-file') echo '<file>' ;;
    'rtt:client-cert') echo '<file>' ;;
    'rtt:client-key') echo '<file>' ;;
    'rtt:http-addr') echo '<any>' ;;
    'rtt:http-ca-file') echo '<file>' ;;
    'rtt:rpc-addr') echo '<any>' ;;
    'rtt:rpc-auth') echo '<any>' ;;
    'rtt:tls-server-name') echo '<any>' ;;
    'rtt:token') echo '<any>' ;;
    'rtt:token-file') echo '<file>' ;;
    'service:ca-file') echo '<file>' ;;
    'service:client-cert') echo '<file>' ;;
    'service:client-key') echo '<file>' ;;
    'service:datacenter') echo '<any>' ;;
    'service:format') echo 'text json' ;;
    'service:http-addr') echo '<any>' ;;
    'service:http-ca-file') echo '<file>' ;;
    'service:tag') echo '<any>' ;;
    'service:tls-server-name') echo '<any>' ;;
    'service:token') echo '<any>' ;;
    'service:token-file') echo '<file>' ;;
    'service:wait') echo '<any>' ;;
    'services:ca-file') echo '<file>' ;;
    'services:client-cert') echo '<file>' ;;
    'services:client-key') echo '<file>' ;;
    'services:datacenter') echo '<any>' ;;
    'services:format') echo 'text json' ;;
    'services:http-addr') echo '<any>' ;;
    'services:http-ca-file') echo '<file>' ;;
    'services:tls-server-name') echo '<any>' ;;
    'services:token') echo '<any>' ;;
    'services:token-file') echo '<file>' ;;
    'session create:behavior') echo 'release delete' ;;
    'session create:ca-file') echo '<file>' ;;
    'session create:check') echo '<any>' ;;
    'session create:client-cert') echo '<file>' ;;
    'session create:client-key') echo '<file>' ;;
    'session create:format') echo 'text json' ;;
    'session create:http-addr') echo '<any>' ;;
    'session create:http-ca-file') echo '<file>' ;;
    'session create:lock-delay') echo '<any>' ;;
    'session create:name') echo '<any>' ;;
    'session create:node') echo '<any>' ;;
    'session create:tls-server-name') echo '<any>' ;;
    'session create:token') echo '<any>' ;;
    'session create:token-file') echo '<file>' ;;
    'session create:ttl') echo '<any>' ;;
    'session destroy:ca-file') echo '<file>' ;;
    'session destroy:client-cert') echo '<file>' ;;
    'session destroy:client-key') echo '<file>' ;;
    'session destroy:format') echo 'text json' ;;
    'session destroy:http-addr') echo '<any>' ;;
    'session destroy:http-ca-file') echo '<file>' ;;
    'session destroy:tls-server-name') echo '<any>' ;;
    'session destroy:token') echo '<any>' ;;
    'session destroy:token-file') echo '<file>' ;;
    'session info:ca-file') echo '<file>' ;;
    'session info:client-cert') echo '<file>' ;;
    'session info:client-key') echo '<file>' ;;
    'session info:format') echo 'text json' ;;
    'session info:http-addr') echo '<any>' ;;
    'session info:http-ca-file') echo '<file>' ;;
    'session info:tls-server-name') echo '<any>' ;;
    'session info:token') echo '<any>' ;;
    'session info:token-file') echo '<file>' ;;
    'session list:ca-file') echo '<file>' ;;
    'session list:client-cert') echo '<file>' ;;
    'session list:client-key') echo '<file>' ;;
    'session list:format') echo 'text json' ;;
    'session list:http-addr') echo '<any>' ;;
    'session list:http-ca-file') echo '<file>' ;;
    'session list:node') echo '<any>' ;;
    'session list:tls-server-name') echo '<any>' ;;
    'session list:token') echo '<any>' ;;
    'session list:token-file') echo '<file>' ;;
    'session renew:ca-file') echo '<file>' ;;
    'session renew:client-cert') echo '<file>' ;;
    'session renew:client-key') echo '<file>' ;;
    'session renew:format') echo 'text json' ;;
    'session renew:http-addr') echo '<any>' ;;
    'session renew:http-ca-file') echo '<file>' ;;
    'session renew:tls-server-name') echo '<any>' ;;
    'session renew:token') echo '<any>' ;;
    'session renew:token-file') echo '<file>' ;;
    'store recover:data-dir') echo '<dir>' ;;
    'store recover:from') echo '<dir>' ;;
    'store status:ca-file') echo '<file>' ;;
    'store status:client-cert') echo '<file>' ;;
    'store status:client-key') echo '<file>' ;;
    'store status:format') echo 'text json' ;;
    'store status:http-addr') echo '<any>' ;;
    'store status:http-ca-file') echo '<file>' ;;
    'store status:rpc-addr') echo '<any>' ;;
    'store status:rpc-auth') echo '<any>' ;;
    'store status:tls-server-name') echo '<any>' ;;
    'store status:token') echo '<any>' ;;
    'store status:token-file') echo '<file>' ;;
    'sync:ca-file') echo '<file>' ;;
    'sync:client-cert') echo '<file>' ;;
    'sync:client-key') echo '<file>' ;;
    'sync:http-addr') echo '<any>' ;;
    'sync:http-ca-file') echo '<file>' ;;
    'sync:rpc-addr') echo '<any>' ;;
    'sync:rpc-auth') echo '<any>' ;;
    'sync:tls-server-name') echo '<any>' ;;
    'sync:token') echo '<any>' ;;
    'sync:token-file') echo '<file>' ;;
    'tags:ca-file') echo '<file>' ;;
    'tags:client-cert') echo '<file>' ;;
    'tags:client-key') echo '<file>' ;;
    'tags:delete') echo '<any>' ;;
    'tags:http-addr') echo '<any>' ;;
    'tags:http-ca-file') echo '<file>' ;;
    'tags:rpc-addr') echo '<any>' ;;
    'tags:rpc-auth') echo '<any>' ;;
    'tags:set') echo '<any>' ;;
    'tags:tls-server-name') echo '<any>' ;;
    'tags:token') echo '<any>' ;;
    'tags:token-file') echo '<file>' ;;
    'token create:node') echo '<any>' ;;
    'token create:policy') echo '<any>' ;;
    'token create:secret-file') echo '<file>' ;;
    'token create:service') echo '<any>' ;;
    'token create:ttl') echo '<any>' ;;
    'token list:ca-file') echo '<file>' ;;
    'token list:client-cert') echo '<file>' ;;
    'token list:client-key') echo '<file>' ;;
    'token list:format') echo 'text json' ;;
    'token list:http-addr') echo '<any>' ;;
    'token list:http-ca-file') echo '<file>' ;;
    'token list:tls-server-name') echo '<any>' ;;
    'token list:token') echo '<any>' ;;
    'token list:token-file') echo '<file>' ;;
    'token may:ca-file') echo '<file>' ;;
    'token may:client-cert') echo '<file>' ;;
    'token may:client-key') echo '<file>' ;;
    'token may:format') echo 'text json' ;;
    'token may:http-addr') echo '<any>' ;;
    'token may:http-ca-file') echo '<file>' ;;
    'token may:tls-server-name') echo '<any>' ;;
    'token may:token') echo '<any>' ;;
    'token may:token-file') echo '<file>' ;;
    'token self:ca-file') echo '<file>' ;;
    'token self:client-cert') echo '<file>' ;;
    'token self:client-key') echo '<file>' ;;
    'token self:format') echo 'text json' ;;
    'token self:http-addr') echo '<any>' ;;
    'token self:http-ca-file') echo '<file>' ;;
    'token self:tls-server-name') echo '<any>' ;;
    'token self:token') echo '<any>' ;;
    'token self:token-file') echo '<file>' ;;
    'top:ca-file') echo '<file>' ;;
    'top:client-cert') echo '<file>' ;;
    'top:client-key') echo '<file>' ;;
    'top:http-addr') echo '<any>' ;;
    'top:http-ca-file') echo '<file>' ;;
    'top:interval') echo '<any>' ;;
    'top:rpc-addr') echo '<any>' ;;
    'top:rpc-auth') echo '<any>' ;;
    'top:tls-server-name') echo '<any>' ;;
    'top:token') echo '<any>' ;;
    'top:token-file') echo '<file>' ;;
    'warn:ca-file') echo '<file>' ;;
    'warn:client-cert') echo '<file>' ;;
    'warn:client-key') echo '<file>' ;;
    'warn:format') echo 'text json' ;;
    'warn:http-addr') echo '<any>' ;;
    'warn:http-ca-file') echo '<file>' ;;
    'warn:note') echo '<any>' ;;
    'warn:tls-server-name') echo '<any>' ;;
    'warn:token') echo '<any>' ;;
    'warn:token-file') echo '<file>' ;;
    'watch:ca-file') echo '<file>' ;;
    'watch:client-cert') echo '<file>' ;;
    'watch:client-key') echo '<file>' ;;
    'watch:datacenter') echo '<any>' ;;
    'watch:filter') echo '<any>' ;;
    'watch:format') echo 'text json' ;;
    'watch:http-addr') echo '<any>' ;;
    'watch:http-ca-file') echo '<file>' ;;
    'watch:key') echo '<any>' ;;
    'watch:name') echo '<any>' ;;
    'watch:prefix') echo '<any>' ;;
    'watch:service') echo '<any>' ;;
    'watch:state') echo 'any passing warning critical' ;;
    'watch:store') echo '<any>' ;;
    'watch:tag') echo '<any>' ;;
    'watch:tls-server-name') echo '<any>' ;;
    'watch:token') echo '<any>' ;;
    'watch:token-file') echo '<file>' ;;
    'watch:type') echo '<any>' ;;
    esac
}

# Subcommands of a command such as "kv", if it has any.
_tidings_second() {
    case $1 in
    handlers) echo 'add remove' ;;
    kv) echo 'delete export get import list put' ;;
    migrate) echo 'acls catalog config keys mirror services verify' ;;
    session) echo 'create destroy info list renew' ;;
    store) echo 'recover status' ;;
    token) echo 'create list may self' ;;
    esac
}

# Adds the members, services or keys that the agent knows. They come from the network, so they are quoted, and never
# passed to compgen, which would expand them.
_tidings_names() {
    local line=${COMP_LINE:0:COMP_POINT} words typed name
    # Unlike COMP_WORDS, this leaves -flag=host:port in one piece. The dot makes an empty last word count.
    read -a words <<<"$line."
    typed=${words[-1]%.}
    unset 'words[-1]'
    # Bash replaces only what follows the last equals sign or colon.
    local value=${typed/#-*=/}
    local head=${value%"${value##*[:=]}"}
    while IFS= read -r name; do
        [[ $name == */ ]] && compopt -o nospace 2>/dev/null
        printf -v name %q "${name#"$head"}"
        COMPREPLY+=("$name")
    done < <("${words[0]}" __complete "${words[@]:1}" "$typed" 2>/dev/null)
}

_tidings_fill() {
    case $1 in
    '<file>') mapfile -t COMPREPLY < <(compgen -f -- "$2"); compopt -o filenames 2>/dev/null ;;
    '<dir>') mapfile -t COMPREPLY < <(compgen -d -- "$2"); compopt -o filenames 2>/dev/null ;;
    '<name>') _tidings_names ;;
    '<any>') ;;
    *) mapfile -t COMPREPLY < <(compgen -W "$1" -- "$2") ;;
    esac
}

_tidings() {
    local cur=${COMP_WORDS[COMP_CWORD]} at=$((COMP_CWORD - 1)) flag='' values dashes='' offer
    COMPREPLY=()
    if ((COMP_CWORD == 1)); then
        mapfile -t COMPREPLY < <(compgen -W "$_tidings_commands" -- "$cur")
        return
    fi
    local command=${COMP_WORDS[1]} second
    second=$(_tidings_second "$command")
    if [[ -n $second ]]; then
        if ((COMP_CWORD == 2)); then
            mapfile -t COMPREPLY < <(compgen -W "$second" -- "$cur")
            return
        fi
        command+=" ${COMP_WORDS[2]}"
    fi
    # Bash treats an equals sign as a separate word.
    if [[ $cur == '=' ]]; then
        flag=${COMP_WORDS[at]} cur=''
    elif [[ ${COMP_WORDS[at]} == '=' ]]; then
        flag=${COMP_WORDS[at - 1]}
    elif [[ ${COMP_WORDS[at]} == -* && ${COMP_WORDS[at - 1]} != '=' ]]; then
        flag=${COMP_WORDS[at]}
    fi
    if [[ $flag == -* ]]; then
        flag=${flag#-}
        values=$(_tidings_values "$command" "${flag#-}")
        if [[ -n $values ]]; then
            _tidings_fill "$values" "$cur"
            return
        fi
    fi
    if [[ $cur == -* ]]; then
        [[ $cur == --* ]] && dashes=-
        offer=$(_tidings_flags "$command")
        mapfile -t COMPREPLY < <(compgen -P "$dashes" -W "$offer" -- "${cur#"$dashes"}")
        [[ ${#COMPREPLY[@]} == 1 && ${COMPREPLY[0]} == *= ]] && compopt -o nospace 2>/dev/null
        return 0
    fi
    case $command in
    'backup'|'kv import'|'register'|'restore') _tidings_fill '<file>' "$cur" ;;
    watch) _tidings_fill 'service' "$cur" ;;&
    'force-leave'|'health'|'kv delete'|'kv export'|'kv get'|'kv list'|'kv put'|'lock'|'rtt'|'service'|'sync'|'watch') _tidings_names ;;
    help) _tidings_fill "$_tidings_commands" "$cur" ;;
    esac
}

_tidings_commands='agent apps backup datacenters deregister doctor elect event fail force-leave handlers handlers health help info join keygen keys kv leave lock maint members migrate monitor nodes pass query reachability register reload restore routers rtt service services session store sync tags token top version warn watch'
complete -F _tidings tidings
