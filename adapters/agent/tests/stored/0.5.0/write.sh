#!/usr/bin/env bash
# Wrote the files next to this one: write.sh TIDINGS CONSUL DIR, with the agent of commit 1d352a54 and Consul 1.8.7. All
# of them are frozen.
# `a`, `b` and `c` are the data directories of three replicas, and `other` is that of a fourth agent. `translated` ran
# Consul's configuration with ACLs, and `migrated` is a store host in the middle of a migration. All six were killed.
set -euo pipefail
tidings=$(realpath "$1") consul=$(realpath "$2")
mkdir -p "$3/answers"
cd "$3"
trap 'jobs -pr | xargs -r kill -KILL; wait; rm -rf ./*/lock {a,b,c}/shared-queries.* services.json consul jwt.key' EXIT
export TIDINGS_HTTP_ADDR CONSUL_HTTP_ADDR=127.0.0.1:18547 DOCKER_HOST=unix:///nonexistent
api() { curl -sf "http://$TIDINGS_HTTP_ADDR/v1/$1" "${@:2}"; }
consul_api() { curl -sf "http://$CONSUL_HTTP_ADDR/v1/$1" "${@:2}"; }
agent() {
  exec "$tidings" agent -data-dir="$1" -bind="127.0.0.1:1853$2" -http-addr="127.0.0.1:1854$2" -rpc-addr=127.0.0.1:0 \
    "${@:3}" >/dev/null
}
member() { agent "$@" -node="$1" -retry-join=127.0.0.1:18534 -retry-interval=1s; }

# The default token comes from Consul's data directory, and the recovery token from the API.
TIDINGS_HTTP_ADDR=127.0.0.1:18545
admin() { api "$@" -H 'X-Consul-Token: 00000000-0000-4000-8000-00000000000a'; }
create() { admin "acl/$1" -X PUT -d "$2"; }
base64url() { basenc --base64url -w0 | tr -d =; }
mkdir -p consul/serf logs
echo '["EBESExQVFhcYGRobHB0eHw=="]' >consul/serf/local.keyring
echo '{"default": "00000000-0000-4000-8000-00000000000b"}' >consul/acl-tokens.json
echo 'data_dir = "translated"' >consul/overlay.hcl
"$tidings" agent -consul -node=translated -server -bootstrap -data-dir=consul -consul-overlay=consul/overlay.hcl \
  -bind=127.0.0.1 -serf-lan-port=18535 -serf-wan-port=-1 -server-port=18539 -http-port=18545 -dns-port=-1 \
  -log-file=logs/agent.log -hcl='acl { enabled = true default_policy = "deny" enable_token_persistence = true }' >/dev/null &
until api acl/bootstrap -X PUT -d '{"BootstrapSecret": "00000000-0000-4000-8000-00000000000a"}'; do sleep 0.1; done
create policy '{"Name": "read-app", "Description": "A policy", "Datacenters": ["dc1"],
  "Rules": "key_prefix \"app/\" { policy = \"read\" }"}'
create role '{"Name": "reader", "Description": "A role", "Policies": [{"Name": "read-app"}],
  "ServiceIdentities": [{"ServiceName": "web", "Datacenters": ["dc1"]}]}'
create token '{"SecretID": "00000000-0000-4000-8000-00000000000b", "Description": "A token", "Local": true,
  "Roles": [{"Name": "reader"}], "NodeIdentities": [{"NodeName": "db", "Datacenter": "dc1"}]}'
openssl genrsa -out jwt.key 2048
key=$(openssl rsa -in jwt.key -pubout | sed -z 's/\n/\\n/g')
create auth-method '{"Name": "jobs", "Type": "jwt",
  "Config": {"JWTValidationPubKeys": ["'"$key"'"], "ClaimMappings": {"sub": "job"}}}'
create binding-rule '{"AuthMethod": "jobs", "Selector": "value.job == web", "BindType": "role", "BindName": "reader"}'
jwt=$(printf '{"alg":"RS256"}' | base64url).$(printf '{"sub":"web","iat":1,"nbf":1,"exp":4102444800}' | base64url)
jwt+=.$(printf %s "$jwt" | openssl dgst -sha256 -sign jwt.key | base64url)
echo '{"AuthMethod": "jobs", "BearerToken": "'"$jwt"'"}' >answers/login-request.json
api acl/login -d @answers/login-request.json >answers/login.json
for list in policies roles tokens auth-methods binding-rules; do admin "acl/$list" >"answers/$list.json"; done
create token '{"SecretID": "00000000-0000-4000-8000-00000000000c", "Roles": [{"Name": "reader"}], "ExpirationTTL": "1m"}'
admin agent/token/agent_recovery -X PUT -d '{"Token": "00000000-0000-4000-8000-00000000000d"}'
admin kv/app/name -X PUT -d shop
admin agent/reload -X PUT

TIDINGS_HTTP_ADDR=127.0.0.1:18546
"$consul" agent -dev -node=alpha -bind=127.0.0.1 -http-port=18547 -serf-lan-port=18537 -serf-wan-port=-1 \
  -server-port=18538 -dns-port=-1 -grpc-port=-1 -hcl='disable_update_check = true' >/dev/null &
agent migrated 6 -node=alpha -store &
until consul_api 'kv/app/name?flags=7' -X PUT -d shop && "$tidings" store status >/dev/null 2>&1; do sleep 0.1; done
consul_api kv/app/size -X PUT -d 3
"$tidings" migrate keys app/
consul_api kv/rest -X PUT -d 1
"$tidings" migrate keys -remaining /
consul_api agent/service/register -X PUT -d '{"Name": "db", "Port": 5432,
  "Check": {"CheckID": "alive", "TTL": "1h", "Status": "passing"}}'
consul_api 'agent/maintenance?enable=true&reason=kernel' -X PUT
api agent/service/register -X PUT -d '{"Name": "web", "Port": 80}'
api 'agent/service/maintenance/web?enable=true&reason=deploy' -X PUT
"$tidings" migrate mirror -ttl=1h &
until "$tidings" migrate mirror -dry-run | grep 'Changes due: 0'; do sleep 0.1; done
"$tidings" migrate verify || [ $? = 2 ]
consul_api 'kv/?recurse' >answers/all-consul-keys.json
api 'kv/?recurse' >answers/migrated-keys.json
consul_api 'kv/app/?recurse' >answers/consul-keys.json
consul_api agent/services >answers/consul-services.json
consul_api agent/checks >answers/consul-checks.json

TIDINGS_HTTP_ADDR=127.0.0.1:18544
echo '{"services": [{"name": "from-file", "port": 80}, {"name": "from-both", "port": 81}]}' >services.json
names=([1]=a b old-c) pids=()
replica() { member "${names[$1]}" "$1" -store=3 & pids[$1]=$!; }
crash() { kill -KILL "${pids[$1]}"; wait "${pids[$1]}" || true; }
ready() { until curl -sf "127.0.0.1:1854$1/v1/status/replica" && "$tidings" store status >/dev/null 2>&1; do sleep 0.5; done; }
member other 4 -config-file=services.json -enable-script-checks &
for n in 1 2 3; do replica $n; done
ready 3
api operator/autopilot/configuration -X PUT -d '{"CleanupDeadServers": false}'
# Deleting this much data makes the replicas write snapshots.
for n in {1..12}; do printf '%500000s' "$n" | api "kv/large/$n" -X PUT --data-binary @-; done
api 'kv/large/?recurse' -X DELETE
sleep 5
# Each replica starts over from a snapshot, and one is renamed. Both are recorded in `peers.log`.
for n in 1 2 3; do crash $n; rm "${names[n]}"/{store,replica,peers}.log; replica $n; ready $n; done
crash 3
mv old-c c
names[0]=c
replica 0
ready 0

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
  {"CheckID": "docker", "DockerContainerID": "web-1", "Args": ["test", "-e", "/ready"], "Interval": "1h"}]}'
api snapshot >backup.snap
api query >answers/queries.json
api 'kv/?recurse' >answers/keys.json
api session/list >answers/sessions.json
