#!/usr/bin/env bash
# Wrote the files beside this one: write.sh TIDINGS DIR, with the agent of commit 915e74c. All of them are frozen.
# `answers` has what that agent served from them; `etcd.json` is a dump of the etcd of a second agent.
set -euo pipefail
tidings=$(realpath "$1")
mkdir -p "$2/answers"
cd "$2"
scratch=$(mktemp -d)
trap 'kill -KILL $(jobs -p); wait; rm -r "$scratch" data/lock' EXIT

# Starts an agent with HTTP at port $2, fills its store, and records its answers under the name $1.
fill() {
  local name=$1 http=http://127.0.0.1:$2/v1 held ended
  export TIDINGS_HTTP_ADDR=127.0.0.1:$2
  "$tidings" agent -node=alpha -bind=127.0.0.1:0 -http-addr="$TIDINGS_HTTP_ADDR" "${@:3}" > /dev/null &
  until curl -sf "$http/session/list" > /dev/null; do sleep 0.1; done
  "$tidings" kv put app/name old
  "$tidings" kv put -flags=7 app/name shop
  "$tidings" kv put -base64 app/ключ /wANCg==
  "$tidings" kv put empty
  "$tidings" kv put deleted x
  "$tidings" kv delete deleted
  ended=$("$tidings" session create -lock-delay=0s)
  "$tidings" kv put -acquire -session="$ended" lock first
  "$tidings" session destroy "$ended"
  held=$("$tidings" session create -name=holder -behavior=delete -lock-delay=3s -ttl=24h)
  "$tidings" kv put -acquire -session="$held" lock second
  curl -sf "$http/kv/?recurse" > "answers/$name-keys.json"
  curl -sf "$http/session/list" > "answers/$name-sessions.json"
}

echo '{"service": {"name": "from-file", "port": 81}}' > "$scratch/service.json"
fill disk 18511 -store -data-dir=data -snapshot=snapshot -rest-addr=127.0.0.1:18512 -rpc-addr=127.0.0.1:18513 \
  -config-file="$scratch/service.json"
"$tidings" kv export > export.json
curl -sf -X PUT http://127.0.0.1:18512/msd/register \
  -d '{"addr": "http://10.0.0.1:80", "providers": ["shop"], "consumers": ["shop"]}'
for version in v1 v2; do "$tidings" event -rpc-addr=127.0.0.1:18513 -coalesce=false deploy $version; done
# Event 1 announced the app.
until grep -q '^# told: 3 ' snapshot; do sleep 0.1; done

etcd=http://127.0.0.1:18514
etcd --data-dir="$scratch/etcd" --listen-client-urls=$etcd --advertise-client-urls=$etcd \
  --listen-peer-urls=http://127.0.0.1:18515 2> /dev/null &
fill etcd 18516 -store=etcd://127.0.0.1:18514 -rpc-addr=127.0.0.1:0
etcdctl --endpoints=$etcd get --prefix '' -w json > etcd.json
