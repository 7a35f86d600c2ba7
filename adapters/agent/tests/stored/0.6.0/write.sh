#!/usr/bin/env bash
# Wrote the files next to this one: write.sh TIDINGS CONSUL DIR, with the agent of commit e1c94e04 and Consul 1.8.7. All
# of them are frozen, and their secrets belong to no real cluster. `embedded.rs` wrote the directory `embedded`.
#
# These are data directories of agents that were killed:
#   a, b, c, other      Three replicas, and a fourth agent.
#   renaming/*          The same replicas later, while only `a` has accepted that `c` is now called `d`.
#   translated          A server that ran Consul's configuration with ACLs. `backups` has its scheduled backup.
#   cached, unguarded   Its clients, with and without ACLs.
#   migrated            A store host in the middle of a migration.
#
# `default-allow.log` has the registrations of a server with the default policy "allow". `range-record` is the end of its
# `replica.log` after a very large delete.
set -euo pipefail
tidings=$(realpath "$1") consul=$(realpath "$2")
mkdir -p "$3"/{answers,scratch}
cd "$3"
# With the snapshots, tests would contact ports that they do not own.
trap 'jobs -pr | xargs -r kill -KILL; wait
  rm -rf ./*/lock ./*/*/lock {.,renaming}/{a,b,c}/shared-queries.* {translated,cached,unguarded}/snapshot scratch consul' EXIT
export TIDINGS_HTTP_ADDR CONSUL_HTTP_ADDR=127.0.0.1:18547 DOCKER_HOST=unix:///nonexistent
api() { curl -sf "http://$TIDINGS_HTTP_ADDR/v1/$1" "${@:2}"; }
consul_api() { curl -sf "http://$CONSUL_HTTP_ADDR/v1/$1" "${@:2}"; }
agent() {
  exec "$tidings" agent -data-dir="$1" -bind="127.0.0.1:1853$2" -http-addr="127.0.0.1:1854$2" -rpc-addr=127.0.0.1:0 \
    "${@:3}" >/dev/null
}
consul_mode() {
  mkdir -p "consul/$1/serf"
  echo '["EBESExQVFhcYGRobHB0eHw=="]' >"consul/$1/serf/local.keyring"
  echo "data_dir = \"$1\"" >"scratch/$1.hcl"
  exec "$tidings" agent -consul -node="$1" -data-dir="consul/$1" -consul-overlay="scratch/$1.hcl" -bind=127.0.0.1 \
    -serf-lan-port="18$2"5 -serf-wan-port=-1 -server-port="18$2"9 -http-port="18$(($2 + 1))"5 -dns-port=-1 "${@:3}" >/dev/null
}
member() { agent "$@" -node="$1" -retry-join=127.0.0.1:18534 -retry-interval=1s; }

# The default token comes from Consul's data directory, and the recovery token from the API.
TIDINGS_HTTP_ADDR=127.0.0.1:18545
admin() { api "$@" -H 'X-Consul-Token: 00000000-0000-4000-8000-00000000000a'; }
create() { admin "acl/$1" -X PUT -d "$2"; }
base64url() { basenc --base64url -w0 | tr -d =; }
mkdir -p consul/translated logs
echo '{"default": "00000000-0000-4000-8000-00000000000b"}' >consul/translated/acl-tokens.json
acls='acl { enabled = true default_policy = "deny" enable_token_persistence = true }'
consul_mode translated 53 -server -bootstrap -log-file=logs/agent.log -hcl="$acls" &
until api acl/bootstrap -X PUT -d '{"BootstrapSecret": "00000000-0000-4000-8000-00000000000a"}'; do sleep 0.1; done
create policy '{"Name": "read-app", "Description": "A policy", "Datacenters": ["dc1"],
  "Rules": "key_prefix \"app/\" { policy = \"read\" }"}'
create role '{"Name": "reader", "Description": "A role", "Policies": [{"Name": "read-app"}],
  "ServiceIdentities": [{"ServiceName": "web", "Datacenters": ["dc1"]}]}'
create token '{"SecretID": "00000000-0000-4000-8000-00000000000b", "Description": "A token", "Local": true,
  "Roles": [{"Name": "reader"}], "NodeIdentities": [{"NodeName": "db", "Datacenter": "dc1"}]}'
create policy '{"Name": "lenient", "Rules": "key_prefix \"app/\" { policy = \"READ\" }"}'
create token '{"SecretID": "00000000-0000-4000-8000-00000000000e", "Policies": [{"Name": "lenient"}],
  "TemplatedPolicies": [{"TemplateName": "builtin/service", "TemplateVariables": {"Name": "api"}, "Datacenters": ["dc1"]}]}'
create token '{"SecretID": "00000000-0000-4000-8000-00000000000f", "Policies": [{"Name": "builtin/global-read-only"}]}'
openssl genrsa -out scratch/jwt.key 2048
key=$(openssl rsa -in scratch/jwt.key -pubout | sed -z 's/\n/\\n/g')
create auth-method '{"Name": "jobs", "Type": "jwt",
  "Config": {"JWTValidationPubKeys": ["'"$key"'"], "ClaimMappings": {"sub": "job"}}}'
create binding-rule '{"AuthMethod": "jobs", "Selector": "value.job == web", "BindType": "role", "BindName": "reader"}'
jwt=$(printf '{"alg":"RS256"}' | base64url).$(printf '{"sub":"web","iat":1,"nbf":1,"exp":4102444800}' | base64url)
jwt+=.$(printf %s "$jwt" | openssl dgst -sha256 -sign scratch/jwt.key | base64url)
echo '{"AuthMethod": "jobs", "BearerToken": "'"$jwt"'"}' >answers/login-request.json
api acl/login -d @answers/login-request.json >answers/login.json
for list in policies roles tokens auth-methods binding-rules; do admin "acl/$list" >"answers/$list.json"; done
admin acl/policy/name/lenient >answers/lenient-policy.json
create token '{"SecretID": "00000000-0000-4000-8000-00000000000c", "Roles": [{"Name": "reader"}], "ExpirationTTL": "1m"}'
admin agent/token/agent_recovery -X PUT -d '{"Token": "00000000-0000-4000-8000-00000000000d"}'
admin kv/app/name -X PUT -d shop
echo 'backup_dir = "backups"' >>scratch/translated.hcl
admin agent/reload -X PUT
until ls backups/*.snap; do sleep 0.5; done

consul_mode cached 55 -retry-join=127.0.0.1:18535 -hcl="$acls" &
consul_mode unguarded 57 -retry-join=127.0.0.1:18535 &
TIDINGS_HTTP_ADDR=127.0.0.1:18565
until api agent/service/register -X PUT -d '{"Name": "api"}' -H 'X-Consul-Token: 00000000-0000-4000-8000-00000000000e'; do
  sleep 0.5
done
until grep -qs '"api"' cached/token-cache && grep -qs '"is_enforced":true' unguarded/server-acls.json; do sleep 0.1; done

# A directory in the place of the temporary file makes every compaction fail.
TIDINGS_HTTP_ADDR=127.0.0.1:18605
consul_mode ranged 59 -server -bootstrap -hcl='acl { enabled = true default_policy = "allow" }' &
ranged=$!
until api kv/t -X PUT -d kept; do sleep 0.1; done
mkdir ranged/store.log.tmp
for batch in {1000..2024}; do
  operations=$(printf '{"KV": {"Verb": "set", "Key": "t/'"$batch"'/%s"}},' {100..227})
  api txn -X PUT -d "[${operations%,}]" >/dev/null
done
api 'kv/t/?recurse' -X DELETE
kill -KILL $ranged
wait $ranged || true
# The log has 7 MB, so only its last record is kept.
tail -c 151 ranged/replica.log >range-record
grep -qa range range-record
mv ranged/registrations.log default-allow.log
rm -r ranged

etcd=127.0.0.1:18514
etcd --data-dir=scratch/etcd --listen-client-urls=http://$etcd --advertise-client-urls=http://$etcd \
  --listen-peer-urls=http://127.0.0.1:18515 2>/dev/null &
echo 'backup_dir = "scratch/etcd-backups" backup_interval = "1s"' >scratch/etcd.hcl
TIDINGS_HTTP_ADDR=127.0.0.1:18540
agent scratch/alpha 0 -node=alpha -store=etcd://$etcd -config-file=scratch/etcd.hcl &
on_etcd=$!
until api 'kv/app/name?flags=7' -X PUT -d shop; do sleep 0.1; done
session=$(api session/create -X PUT -d '{"Name": "holder", "NodeChecks": []}' | cut -d'"' -f4)
api "kv/app/lock?acquire=$session" -X PUT -d held
until (cd scratch/etcd-backups && ls -- *.snap) >answers/etcd-backups.txt; do sleep 0.5; done
api 'kv/?recurse' >answers/etcd-keys.json
api session/list >answers/etcd-sessions.json
etcdctl --endpoints=$etcd get --prefix '' -w json >etcd.json
kill -KILL $on_etcd
wait $on_etcd || true

mkdir bundles
(
  cd scratch
  "$tidings" init -servers=127.0.0.1 cluster
  cp cluster/127.0.0.1.bundle ../bundles/first.bundle
  echo "[\"$("$tidings" keygen)\"]" >keyring
  "$tidings" init -offline -replace-ca=install -keyring-file=keyring cluster
  "$tidings" setup -dir=host cluster/client.bundle
  cp cluster/{cluster.json,client.bundle} host/data/installed.json host/config/00-cluster.hcl ../bundles
  sed -n '/^access {/,/^}/p' host/config/00-cluster.hcl | grep -v ' hash ' >../bundles/access.txt
)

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
echo '{"services": [{"name": "from-file", "port": 80}, {"name": "from-both", "port": 81}]}' >scratch/services.json
names=([1]=a b old-c) pids=()
replica() { member "${names[$1]}" "$1" -store=3 & pids[$1]=$!; }
crash() { kill -KILL "${pids[$1]}"; wait "${pids[$1]}" || true; }
ready() { until curl -sf "127.0.0.1:1854$1/v1/status/replica" && "$tidings" store status >/dev/null 2>&1; do sleep 0.5; done; }
member other 4 -config-file=scratch/services.json -enable-script-checks &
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
for status in passing warning critical; do
  api agent/service/register -X PUT -d '{"Name": "'$status'", "Check": {"TTL": "876000h", "Status": "'$status'"}}'
done
api snapshot >backup.snap
api query >answers/queries.json
api 'kv/?recurse' >answers/keys.json
api session/list >answers/sessions.json

# `b` cannot save the claim to the new name, so the claim never completes.
for n in 0 1 2; do crash $n; done
mkdir renaming
cp -r a b c renaming
cd renaming
mkdir b/peers.log.tmp
mv c d
names[0]=d
for n in 0 1 2; do replica $n; done
until grep -qa renames a/peers.log && grep -qa renames d/peers.log; do sleep 0.1; done
for n in 0 1 2; do crash $n; done
rmdir b/peers.log.tmp
mv d c
cd ..
