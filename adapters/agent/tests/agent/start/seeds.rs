//! Seeds from SRV records and from commands, including the cloud recipes in `docs/cloud.md`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;

use super::host::{self, VETH};
use crate::support::needs::Need;
use crate::support::wait::until;
use crate::support::{Agent, AgentBuilder, Command, Http as _, assert_contains, needs, own_addr, tidings};

const JOINED: &str = "Join completed. Synced with 1 initial agents";

/// An agent that retries a failed join every second.
fn retrying(name: &str) -> AgentBuilder {
    Agent::named(name).flags("-retry-interval=1s")
}

#[test]
fn a_command_runs_again_on_each_retry_and_is_never_shown() {
    let joiner = retrying("a").arg("-retry-join=exec=KEY=S3CRET cat seeds").start();
    joiner.wait_for("Failed to resolve exec=retry_join#1: the command failed (exit status: 1)", 1);
    joiner.wait_for("Error output of exec=retry_join#1: cat: seeds", 1);
    joiner.get("/v1/status/ready").send().has_status(503);
    joiner.write("seeds", "");
    joiner.wait_for("the command printed no addresses", 1);
    let doctor = joiner.command("doctor").env_remove("TIDINGS_HTTP_ADDR").merged();
    let findings = doctor.run().stdout_has("exec=retry_join#1").stdout;

    let seed = Agent::named("seed").start();
    joiner.write("seeds", format!("{}\t{}\r\n", own_addr(), seed.gossip()));
    joiner.wait_for(JOINED, 1);
    for text in [joiner.printed(), findings, joiner.get("/v1/agent/self").send().text()] {
        assert!(!text.contains("S3CRET"), "{text}");
    }
}

#[test]
fn the_error_of_a_command_in_a_pipeline_is_logged() {
    let mut agent = Agent::named("a").arg("-join=exec=cat seeds | sort").spawn();
    agent.end().fails_with(1).stdout_has("[WARN] agent: Error output of exec=start_join#1");
}

#[test]
fn a_command_may_take_longer_than_a_dns_lookup() {
    let seed = Agent::named("seed").start();
    // The local profile gives a DNS lookup one second.
    Agent::named("a").arg(format!("-join=exec=sleep 2; echo {}", seed.gossip())).spawn().wait_for(JOINED, 1);
}

#[test]
fn a_failing_command_ends_an_agent_that_must_join() {
    for flags in ["-join=exec=yes", "-retry-join=exec=yes -retry-max=1"] {
        retrying("a").flags(flags).spawn().end().fails_with(1).stdout_has("printed more than 64 KiB");
    }
}

#[test]
fn gateways_find_each_other_with_a_command() {
    let wan = own_addr();
    let _paris = retrying("p").flags(&format!("-datacenter=paris -wan-bind={wan}")).spawn();
    let tokyo = retrying("t")
        .flags(&format!("-datacenter=tokyo -wan-bind={}", own_addr()))
        .arg(format!("-wan-join=exec=sleep 2; echo {wan}"))
        .start();
    let members = tidings(&format!("members -wan -rpc-addr={}", tokyo.rpc()));
    until("the gateways have joined", || members.run().text().contains("p.paris"));
}

#[tokio::test]
async fn clients_cannot_run_commands() {
    let seed = Agent::named("seed").start();
    let joiner = Agent::named("a")
        .file("seeds", seed.gossip().to_string())
        .args(["-enable-script-checks", "-join=exec=echo >> runs; cat seeds"])
        .start();
    let client = tidings_client::Client::connect(&joiner.rpc().to_string(), None).await.unwrap();
    for address in ["exec=>ran", "exec=start_join#1"] {
        let encoded = address.replace('>', "%3E").replace('#', "%23");
        for error in [
            client.join(vec![address.to_owned()], false).await.unwrap_err().to_string(),
            joiner.put(&format!("/v1/agent/join/{encoded}"), "").await.text(),
            joiner.command("join").arg(address).env_remove("TIDINGS_HTTP_ADDR").run().text(),
        ] {
            assert!(
                error.contains("allowed only in the agent's configuration and flags"),
                "{address}: {error}"
            );
        }
    }
    Agent::named("b").dir(joiner.dir()).flags("-check-config -join=exec=>ran").spawn().end().succeeds();
    assert!(!joiner.path("ran").exists());
    assert_eq!(joiner.read("runs"), "\n");
}

/// Each recipe is valid HCL, and its shell command reaches the cloud's CLI. Stand-ins print what each CLI would.
#[test]
fn the_cloud_recipes_join_a_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let seed = Agent::named("seed").start();
    let (addr, closed) = (seed.gossip(), own_addr());
    for (program, separator) in [("aws", "\\t"), ("gcloud", "\\n"), ("az", "\\n")] {
        let path = dir.path().join(program);
        fs::write(&path, format!("#!/bin/sh\nprintf '{closed}{separator}{addr}\\n'\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let blocks = include_str!("../../../docs/cloud.md").split("```hcl\n").skip(1);
    let recipes: Vec<_> = blocks
        .map(|rest| rest.split_once("```").unwrap().0)
        .filter(|block| block.contains("exec="))
        .collect();
    assert_eq!(recipes.len(), 6);
    let path = format!("{}:/usr/bin:/bin", dir.path().display());
    for (number, recipe) in recipes.into_iter().enumerate() {
        let agent = retrying(&format!("n{number}")).env("PATH", &path).file("recipe.hcl", recipe);
        agent.flags("-config-file=recipe.hcl").spawn().wait_for(JOINED, 1);
    }
    let agent =
        retrying("b").env("PATH", &path).config(&json!({"retry_join": ["provider=aws tag_key=a"]})).spawn();
    agent.wait_for("docs/cloud.md has recipes", 1);
}

const PYTHON: &str = "/usr/bin/python3";
const JMESPATH: Need =
    Need::Capability("python3-jmespath", "Python's JMESPath library is not installed", || {
        Command::new(PYTHON).args(["-c", "import jmespath"]).works()
    });

/// `az` evaluates `--query` with Python's JMESPath library.
#[test]
fn the_azure_queries_accept_both_spellings_of_the_address() {
    needs!(JMESPATH);
    const SEARCH: &str =
        "import jmespath, json, sys; print(*jmespath.search(sys.argv[1], json.loads(sys.argv[2])))";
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
        let output = Command::new(PYTHON).args(["-c", SEARCH, query, &nics]).run();
        assert_eq!(output.stdout, "10.0.0.1 10.0.0.2\n", "{query} with {field}: {output:?}");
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
    needs!(IP, VETH, DNSMASQ, NFT, FULL_RUN);
    let output = host::run(SILENT_SERVER);
    assert_contains(&output, &["Successfully joined cluster by contacting 1 nodes"]);
}

#[test]
fn srv_records_are_looked_up_again_on_each_retry() {
    needs!(IP, VETH, DNSMASQ);
    let output = host::run(SRV);
    assert_contains(
        &output,
        &[
            "Successfully joined cluster by contacting 1 nodes",
            "seed  127.0.0.2:7000  alive",
            "a     127.0.0.3:7946  alive",
            "srv=_tidings._tcp: cannot resolve a-host-that-has-no-address-1.corp.test. and 39 more",
        ],
    );
}
