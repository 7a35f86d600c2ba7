#!/usr/bin/env bash
# Wrote the files next to this one: write.sh TIDINGS CONSUL DIR, with the agent of commit 94df75ba and Consul 1.7.3. All
# of them are frozen. `properties.log` comes from `properties.rs`.
# `a`, `b` and `c` are the data directories of three replicas, and `other` is that of a fourth agent. `translated` ran
# Consul's configuration, and `migrated` is a store host in the middle of a migration. All six were killed.
set -euo pipefail
tidings=$(realpath "$1") consul=$(realpath "$2")
mkdir -p "$3/answers"
cd "$3"
trap 'jobs -pr | xargs -r kill -KILL; wait; rm -f ./*/lock {a,b,c}/shared-queries.* services.json' EXIT
export TIDINGS_HTTP_ADDR CONSUL_HTTP_ADDR=127.0.0.1:18547
api() { curl -sf "http://$TIDINGS_HTTP_ADDR/v1/$1" "${@:2}"; }
consul_api() { curl -sf "http://$CONSUL_HTTP_ADDR/v1/$1" "${@:2}"; }
agent() {
  exec "$tidings" agent -data-dir="$1" -bind="127.0.0.1:1853$2" -http-addr="127.0.0.1:1854$2" -rpc-addr=127.0.0.1:0 \
    "${@:3}" >/dev/null
}
member() { agent "$@" -node="$1" -retry-join=127.0.0.1:18531 -retry-interval=1s; }

# The keyring ends up with both keys, and the second one is the primary.
TIDINGS_HTTP_ADDR=127.0.0.1:18545
"$tidings" agent -consul -node=translated -data-dir=translated -bind=127.0.0.1 -serf-lan-port=18535 -http-port=18545 \
  -dns-port=-1 -encrypt=AAECAwQFBgcICQoLDA0ODw== >/dev/null &
until api operator/keyring -d '{"Key": "EBESExQVFhcYGRobHB0eHw=="}'; do sleep 0.1; done
api operator/keyring -X PUT -d '{"Key": "EBESExQVFhcYGRobHB0eHw=="}'
api agent/service/register -X PUT -d '{"Name": "web", "Port": 80}'

TIDINGS_HTTP_ADDR=127.0.0.1:18546
"$consul" agent -dev -node=alpha -bind=127.0.0.1 -http-port=18547 -serf-lan-port=18537 -serf-wan-port=-1 \
  -server-port=18538 -dns-port=-1 -grpc-port=-1 -hcl='disable_update_check = true' >/dev/null &
agent migrated 6 -node=alpha -store &
until consul_api 'kv/app/name?flags=7' -X PUT -d shop && "$tidings" store status >/dev/null 2>&1; do sleep 0.1; done
consul_api kv/app/size -X PUT -d 3
"$tidings" migrate keys app/
consul_api agent/service/register -X PUT -d '{"Name": "db", "Port": 5432}'
consul_api 'agent/maintenance?enable=true&reason=kernel' -X PUT
api agent/service/register -X PUT -d '{"Name": "web", "Port": 80}'
api 'agent/service/maintenance/web?enable=true&reason=deploy' -X PUT
"$tidings" migrate mirror -ttl=1h &
until "$tidings" migrate mirror -dry-run | grep 'Changes due: 0'; do sleep 0.1; done
api 'kv/?recurse' >answers/migrated-keys.json
consul_api 'kv/app/?recurse' >answers/consul-keys.json
consul_api agent/services >answers/consul-services.json
consul_api agent/checks >answers/consul-checks.json

TIDINGS_HTTP_ADDR=127.0.0.1:18544
echo '{"services": [{"name": "from-file", "port": 80}, {"name": "from-both", "port": 81}]}' >services.json
member a 1 -store=3 &
member b 2 -store=3 &
member c 3 -store=3 &
member other 4 -config-file=services.json &
until "$tidings" store status >/dev/null 2>&1; do sleep 0.1; done

"$tidings" kv put -flags=7 app/name shop
"$tidings" kv put app/deleted soon
"$tidings" kv delete app/deleted
session=$(api session/create -X PUT -d '{"Name": "holder", "TTL": "24h", "NodeChecks": []}' | cut -d'"' -f4)
"$tidings" kv put -acquire -session="$session" app/lock held
api query -d '{"Name": "any-web", "Service": {"Service": "web", "Tags": ["v1"]}}'
until grep -qs any-web other/shared-queries.json; do sleep 0.1; done
api agent/service/register -X PUT -d '{"Name": "from-both", "Port": 81}'
api agent/service/register -X PUT -d '{"Name": "web", "Port": 443, "Checks": [
  {"CheckID": "udp", "UDP": "127.0.0.1:1", "Interval": "1h", "FailuresBeforeWarning": 2, "FailuresBeforeCritical": 3},
  {"CheckID": "tls", "TCP": "127.0.0.1:1", "TCPUseTLS": true, "TLSServerName": "web.test", "Interval": "1h"},
  {"CheckID": "probed", "TCP": "127.0.0.1:18544", "Interval": "1s"}]}'
api snapshot >backup.snap
api query >answers/queries.json
api 'kv/?recurse' >answers/keys.json
api session/list >answers/sessions.json
# The passing probe makes `other` write heartbeats. Only the later ones are recent enough to be trusted at `killed-at`.
sleep 15
date +%s >answers/killed-at.json
