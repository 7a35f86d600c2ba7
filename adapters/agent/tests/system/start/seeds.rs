//! The `start::seeds` tests that need other programs, root or long timers.

use std::process::Command;

use serde_json::json;

use super::host;
use crate::support::is_here;
use crate::support::start::host::assert_has;

/// `az` evaluates `--query` with Python's JMESPath library.
#[test]
fn the_azure_queries_accept_both_spellings_of_the_address() {
    const SEARCH: &str =
        "import jmespath, json, sys; print(*jmespath.search(sys.argv[1], json.loads(sys.argv[2])))";
    let python = || Command::new("/usr/bin/python3");
    if !python().args(["-c", "import jmespath"]).output().is_ok_and(|it| it.status.success()) {
        return crate::support::skipped("python3-jmespath", "Python's JMESPath library is not installed");
    }
    let recipes = include_str!("../../../docs/cloud.md").lines().filter(|line| line.contains("exec=az "));
    let queries =
        recipes.map(|line| line.split_once("--query ").unwrap().1.split_once(" --output").unwrap().0);
    let queries: Vec<&str> = queries.map(|query| query.trim_matches(['\\', '"', '\''])).collect();
    assert_eq!(queries.len(), 2);
    for (query, field) in
        queries.into_iter().flat_map(|it| [(it, "privateIPAddress"), (it, "privateIpAddress")])
    {
        let nic = |ip| json!({"tags": {"tidings": "prod"}, "ipConfigurations": [{field: ip}]});
        let nics = json!([nic("10.0.0.2"), nic("10.0.0.1")]).to_string();
        let output = python().args(["-c", SEARCH, query, &nics]).output().unwrap();
        assert_eq!(output.stdout, b"10.0.0.1 10.0.0.2\n", "{query} with {field}: {output:?}");
    }
}

/// The first name server in the list is down. Forty more records make the response too large for UDP.
const SRV: &str = r#"
printf 'nameserver 127.0.0.9\nnameserver 127.0.0.1\nsearch other.test corp.test\noptions ndots:2\n' > /etc/resolv.conf
agent() { name=$1 ip=$2; shift 2; tidings agent -node=$name -bind=$ip -rpc-addr=$ip:7373 -retry-interval=1s "$@"; }
serve() { dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --listen-address=127.0.0.1 --bind-interfaces \
  --local=/test/_tcp/ --host-record=seed.corp.test,127.0.0.2 "$@" 2> dnsmasq.log & server=$!; await started dnsmasq.log; }
agent seed 127.0.0.2 -bind=127.0.0.2:7000 > seed.log &
agent a 127.0.0.3 -retry-join=srv=_tidings._tcp > a.log &
await 'the name servers in /etc/resolv.conf did not respond' a.log
serve --srv-host=_tidings._tcp.corp.test
await 'the name has no SRV records' a.log
kill $server; wait $server; rm dnsmasq.log
for n in $(seq 40); do set -- "$@" --srv-host=_tidings._tcp.corp.test,a-host-that-has-no-address-$n.corp.test,7000; done
serve "$@" --srv-host=_tidings._tcp.corp.test,seed.corp.test,7000,20
await 'Join completed' a.log
agent b 127.0.0.4 > b.log &
await 'Log data' b.log
tidings join -rpc-addr=127.0.0.4:7373 srv=_tidings._tcp.corp.test.
tidings members -rpc-addr=127.0.0.4:7373
cat a.log
"#;

/// The first name server drops every query, and the local profile gives a DNS lookup less time than that server gets.
const SILENT_SERVER: &str = r#"
printf 'nameserver 127.0.0.9\nnameserver 127.0.0.1\n' > /etc/resolv.conf
nft 'add table ip t; add chain ip t input { type filter hook input priority 0; }; add rule ip t input ip daddr 127.0.0.9 drop'
dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --listen-address=127.0.0.1 --bind-interfaces --local=/test/ \
  --host-record=seed.test,127.0.0.2 --srv-host=_tidings._tcp.test,seed.test,7946 2> dnsmasq.log &
await started dnsmasq.log
tidings agent -node=seed -bind=127.0.0.2 -rpc-addr=127.0.0.2:7373 > seed.log &
tidings agent -node=a -bind=127.0.0.3 -rpc-addr=127.0.0.3:7373 -profile=local > a.log &
await 'Log data' seed.log
await 'Log data' a.log
tidings join -rpc-addr=127.0.0.3:7373 srv=_tidings._tcp.test.
"#;

#[test]
fn a_silent_name_server_does_not_hide_the_next_one() {
    if !is_here("dnsmasq", "-v", "dnsmasq-base") || !is_here("nft", "-v", "nftables") {
        return;
    }
    let Some(output) = host::run(SILENT_SERVER) else { return };
    assert_has(&output, &["Successfully joined cluster by contacting 1 nodes"]);
}

#[test]
fn srv_records_are_looked_up_again_on_each_retry() {
    if !is_here("dnsmasq", "-v", "dnsmasq-base") {
        return;
    }
    let Some(output) = host::run(SRV) else { return };
    assert_has(
        &output,
        &[
            "Successfully joined cluster by contacting 1 nodes",
            "seed  127.0.0.2:7000  alive",
            "a     127.0.0.3:7946  alive",
            "srv=_tidings._tcp: cannot resolve a-host-that-has-no-address-1.corp.test. and 39 more",
        ],
    );
}
