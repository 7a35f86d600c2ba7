# A script against `kv`, `session` and `lock` of commit 915e74c. Frozen: it has to pass with every later version.
# Usage: TIDINGS_HTTP_ADDR=ADDRESS sh store.sh TIDINGS, with an empty store.
set -eux
tidings=$1

# expect STATUS OUTPUT ARGUMENTS...: OUTPUT is a pattern for stdout.
expect() {
  expected="$1 $2" status=0
  shift 2
  output=$("$tidings" "$@") || status=$?
  case "$status $output" in $expected) ;; *) exit 1 ;; esac
}

expect 0 '*' kv put -flags=7 app/db/host db-1
expect 0 db-1 kv get app/db/host
expect 0 app/db/host:ZGItMQ== kv get -recurse -base64 app/
expect 0 '*"Flags":*7,*' kv get -format=json app/db/host
expect 0 app/db/ kv list app/
expect 2 '' kv put -cas app/db/host db-2
expect 0 'Imported 1 key*' kv import -prefix=copy/ "$("$tidings" kv export)"
expect 0 '*' kv delete -recurse app/
expect 2 '' kv get app/db/host
expect 0 db-1 kv get copy/app/db/host

first=$("$tidings" session create -name=first -ttl=1h -lock-delay=0s)
second=$("$tidings" session create)
expect 0 "*$first*" session list
expect 0 '*first*' session info "$first"
expect 0 '*' session renew "$first"
expect 0 '*' kv put -acquire -session="$first" leader a
expect 2 '' kv put -acquire -session="$second" leader b
expect 0 '*' session destroy "$first"
expect 2 '' session destroy "$first"
expect 0 '*' kv put -acquire -session="$second" leader b
expect 0 '*' kv put -release -session="$second" leader b

expect 0 true lock jobs 'echo $CONSUL_LOCK_HELD'
expect 0 shared lock -n=2 pool 'echo shared'
expect 0 '' lock jobs 'exit 7'
expect 2 '' lock -child-exit-code jobs 'exit 7'
