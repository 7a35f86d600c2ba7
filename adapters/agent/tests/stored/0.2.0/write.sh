#!/usr/bin/env bash
# Wrote the files next to this one, except backup.snap: write.sh TIDINGS DIR, with the agent of commit 04f554d.
# All of them are frozen. `host` is the data directory of the store host, and `other` that of a second agent.
set -euo pipefail
tidings=$(realpath "$1")
mkdir -p "$2/answers"
cd "$2"
trap 'kill -KILL $(jobs -p); wait; rm -f host/lock other/lock' EXIT

echo 'the-secret-of-the-operator' | "$tidings" token create -stdin -policy=global-management operator > access.hcl
export TIDINGS_HTTP_TOKEN=the-secret-of-the-operator TIDINGS_HTTP_ADDR=127.0.0.1:18511
api() { curl -sf -H "X-Consul-Token: $TIDINGS_HTTP_TOKEN" "http://$TIDINGS_HTTP_ADDR/v1/$1" "${@:2}"; }
common=(-config-file=access.hcl -rpc-addr=127.0.0.1:0 -encrypt=HvY8ubRZMgafUOWvrOadwOckVa1wN3QWAo46FVKbVN8=)

"$tidings" agent "${common[@]}" -node=alpha -bind=127.0.0.1:18510 -http-addr="$TIDINGS_HTTP_ADDR" -data-dir=host \
  -store > /dev/null &
until api session/list > /dev/null; do sleep 0.1; done
"$tidings" agent "${common[@]}" -node=beta -bind=127.0.0.1:0 -http-addr=127.0.0.1:0 -data-dir=other \
  -join=127.0.0.1:18510 > /dev/null &

"$tidings" kv put -flags=7 app/name shop
api query -d '{"Name": "near-web", "DNS": {"TTL": "10s"}, "Service": {"Service": "web", "OnlyPassing": true,
  "Tags": ["v1", "!old"], "NodeMeta": {"rack": "r1"}, "ServiceMeta": {"tier": "a"}, "IgnoreCheckIDs": ["web-http"],
  "Near": "_agent", "Failover": {"NearestN": 2, "Datacenters": ["dc2"]}}}'
# shellcheck disable=SC2016 # The agent expands the template.
api query -d '{"Name": "geo-", "Template": {"Type": "name_prefix_match", "Regexp": "^geo-(.*)$", "RemoveEmptyTags": true},
  "Service": {"Service": "${match(1)}", "Tags": ["${match(2)}"]}}'
until grep -qs geo- other/shared-queries.json; do sleep 0.1; done
api query > answers/queries.json
api 'kv/?recurse' > answers/keys.json
