#!/usr/bin/env bash
# Wrote the files next to this one: write.sh TIDINGS DIR. They are frozen: two of three replicas, in `store.log` format 2
# and `replica.log` format 1. The key `converted` is in the snapshot, and the others are in the log.
set -euo pipefail
tidings=$(realpath "$1")
mkdir -p "$2"
cd "$2"
trap 'jobs -pr | xargs -r kill -KILL; wait; rm -r c; find a b -type f ! -name store.log ! -name replica.log -delete' EXIT
export TIDINGS_HTTP_ADDR=127.0.0.1:18521

agent() {
  exec "$tidings" agent -node="$1" -data-dir="$1" -bind="127.0.0.1:1851$2" -http-addr="127.0.0.1:1852$2" \
    -rpc-addr=127.0.0.1:0 "${@:3}" >/dev/null
}

agent a 1 -store &
until "$tidings" kv put -flags=7 converted before 2>/dev/null; do sleep 0.1; done
"$tidings" leave
wait
agent a 1 -store=3 &
agent b 2 -store=3 -retry-join=127.0.0.1:18511 -retry-interval=1s &
agent c 3 -store=3 -retry-join=127.0.0.1:18511 -retry-interval=1s &
until "$tidings" store status >/dev/null 2>&1; do sleep 0.1; done
"$tidings" kv put replicated after
session=$(curl -sf -X PUT -d '{"TTL": "24h", "NodeChecks": [], "Node": "a"}' "http://$TIDINGS_HTTP_ADDR/v1/session/create" | cut -d'"' -f4)
"$tidings" kv put -acquire -session="$session" locked held
curl -sf "http://$TIDINGS_HTTP_ADDR/v1/kv/?recurse" >keys.json
sleep 1
