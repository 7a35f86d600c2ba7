#!/usr/bin/env bash
# Wrote the files next to this one: write.sh TIDINGS DIR, with the agent of commit 442c6c57. All of them are frozen.
# `a`, `b` and `c` are the data directories of three replicas, and `other` is that of a fourth agent. All four were killed.
set -euo pipefail
tidings=$(realpath "$1")
mkdir -p "$2/answers"
cd "$2"
trap 'jobs -pr | xargs -r kill -KILL; wait; rm -f ./*/lock {a,b,c}/shared-queries.* service.json' EXIT
export TIDINGS_HTTP_ADDR=127.0.0.1:18544
api() { curl -sf "http://$TIDINGS_HTTP_ADDR/v1/$1" "${@:2}"; }
agent() {
  exec "$tidings" agent -node="$1" -data-dir="$1" -bind="127.0.0.1:1853$2" -http-addr="127.0.0.1:1854$2" \
    -rpc-addr=127.0.0.1:0 -retry-join=127.0.0.1:18531 -retry-interval=1s "${@:3}" >/dev/null
}

echo '{"service": {"name": "from-file", "port": 80}}' >service.json
agent a 1 -store=3 &
agent b 2 -store=3 &
agent c 3 -store=3 &
agent other 4 -config-file=service.json &
until "$tidings" store status >/dev/null 2>&1; do sleep 0.1; done

"$tidings" kv put -flags=7 app/name shop
"$tidings" kv put app/deleted soon
"$tidings" kv delete app/deleted
session=$(api session/create -X PUT -d '{"Name": "holder", "TTL": "24h", "NodeChecks": []}' | cut -d'"' -f4)
"$tidings" kv put -acquire -session="$session" app/lock held
# Changes go to `shared-queries.log` once the queries exceed 64 KiB.
for number in $(seq 12); do
  api query -d "{\"Name\": \"q$number\", \"Service\": {\"Service\": \"web\", \"Tags\": [\"$(printf '%06000d' 0)\"]}}"
  until grep -qs "q$number" other/shared-queries.*; do sleep 0.1; done
done
test -s other/shared-queries.log
api agent/service/register -X PUT -d '{"Name": "web", "Port": 443, "Checks": [
  {"CheckID": "udp", "UDP": "127.0.0.1:1", "Interval": "1h", "FailuresBeforeWarning": 2, "FailuresBeforeCritical": 3},
  {"CheckID": "tls", "TCP": "127.0.0.1:1", "TCPUseTLS": true, "TLSServerName": "web.test", "Interval": "1h"}]}'
api snapshot >backup.snap
api query >answers/queries.json
api 'kv/?recurse' >answers/keys.json
api session/list >answers/sessions.json
sleep 2
