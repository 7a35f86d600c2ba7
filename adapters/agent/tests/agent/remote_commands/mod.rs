//! Client commands work over RPC, HTTP and HTTPS with the same options.

mod selection;
mod watch;

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::support::wait::{poll, until};
use crate::support::{Agent, Http as _, assert_contains, tidings};

/// The operator's token in `access::config`.
const TOKEN: &str = "the-secret-of-operator-for-tests";
/// The commands that call no Tidings agent, or find it through their files.
const LOCAL: [&str; 11] = [
    "init",
    "setup",
    "agent",
    "keygen",
    "migrate acls",
    "migrate config",
    "store recover",
    "tls ca create",
    "tls cert create",
    "token create",
    "version",
];

/// A configuration whose ACLs allow nothing without `TOKEN`.
fn with_acls() -> Value {
    let mut config = crate::support::access::config::<&str>(&[]);
    config["encrypt_key"] = "MDEyMzQ1Njc4OWFiY2RlZg==".into();
    config
}

/// All commands that call an agent, from the program's own list.
fn client_commands() -> BTreeSet<String> {
    let help = tidings("help").succeeds().stdout;
    let rows = help.lines().filter_map(|line| line.strip_prefix("    ")).filter(|row| !row.starts_with(' '));
    let names = rows.filter_map(|row| row.split("  ").next()).filter(|name| !LOCAL.contains(name));
    let names: BTreeSet<String> =
        names.map(|name| if name == "acl" { "acl token list" } else { name }.to_owned()).collect();
    assert!(names.len() > 40, "{help}");
    names
}

#[test]
fn every_client_command_has_the_common_options() {
    for command in client_commands() {
        let help = tidings("help").line(&command).succeeds().stdout;
        for flag in ["-http-addr", "-http-ca-file", "-token", "-token-file"] {
            let defines = |line: &str| {
                line.split_whitespace().next().is_some_and(|word| {
                    word.trim_start_matches('-').split('=').next() == Some(&flag[1..])
                        && word.starts_with('-')
                })
            };
            assert!(help.lines().any(defines), "{command} lacks {flag}");
        }
    }
}

/// Commands in the order in which they run, each with a part of its output.
const SCRIPT: &str = "\
members | alpha  127.0.0.1:
tags -set=role=web | Successfully updated
members -tag=role=w.* -detailed | role=web
info | name = alpha
rtt alpha | Estimated alpha <-> alpha
datacenters | dc1  local
doctor |
reachability | Successfully contacted all live nodes
top -interval=100ms | alpha
reload | Configuration reloaded
keys -list | MDEyMzQ1Njc4OWFiY2RlZg==  [1/1]
keys -rotate -key=ZmVkY2JhOTg3NjU0MzIxMA== |
keys -list | ZmVkY2JhOTg3NjU0MzIxMA==  [1/1]
handlers add query:echo=cat |
handlers | query:echo
query echo hello | Response from 'alpha': hello
handlers remove query:echo=cat |
event -wait deploy v1 | Event 'deploy' dispatched
event deploy v2 | Event 'deploy' dispatched
apps | []
routers | tidings-store
register -name=web -port=80 -ttl=1m |
warn service:web |
fail service:web |
pass service:web |
services | web
service web | :80  passing
health | service:web
nodes | alpha
maint |
kv put app/a 1 |
kv get app/a | 1
kv list | app/
kv export | app/a
kv import keys.json |
backup store.snap |
restore -force store.snap |
kv delete app/b |
session list |
store status | is available on alpha
lock job echo locked | locked
elect job echo elected | elected
token self | operator
token may key:write app/a | yes
token list | operator";

#[test]
fn every_client_command_works_over_https_with_a_token() {
    let made = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
    let agent = Agent::named("alpha")
        .config(&with_acls())
        .file("tls.crt", made.cert.pem())
        .file("tls.key", made.signing_key.serialize_pem())
        .flags("-http-cert-file=tls.crt -http-key-file=tls.key -rest-addr=127.0.0.1:0 -enable-script-checks")
        .store()
        .start();
    let (url, dir) = (format!("https://{}", agent.http()), tempfile::tempdir().unwrap());
    let anonymous = |line: &str| {
        tidings(line).env("CONSUL_HTTP_ADDR", &url).env("CONSUL_CACERT", agent.path("tls.crt")).dir(&dir)
    };
    for line in ["members", "monitor", "query echo", "leave", "apps"] {
        assert_contains(&anonymous(line).fails_with(1).text(), &["Permission denied"]);
    }

    let operator = |line: &str| anonymous(line).env("TIDINGS_HTTP_TOKEN", TOKEN);
    fs::write(dir.path().join("keys.json"), r#"[{"key": "app/b", "flags": 0, "value": "Mg=="}]"#).unwrap();
    let mut lines = ["monitor", "watch", "sync"].map(str::to_owned).to_vec();
    let [monitor, watch] = ["monitor", "watch -prefix=app/"].map(|line| operator(line).merged().spawn());
    monitor.wait_for("[INFO]", 1);
    // The source's RPC gets a credential only if the user provides one for RPC.
    let sync = operator(&format!("sync -http-addr={url} alpha"));
    assert_eq!(sync.succeeds().stdout, "No router table is sync\n");
    let synced = sync.env("TIDINGS_RPC_AUTH", TOKEN).run();
    assert!(synced.stdout.starts_with("Successfully sync"), "{synced}");
    let mut cover = |line: &str, expected: &str| {
        lines.push(line.to_owned());
        operator(line).succeeds().stdout_has(expected).stdout
    };
    for (line, expected) in SCRIPT.lines().map(|row| row.split_once(" |").unwrap()) {
        cover(line, expected.trim_start());
    }
    let session = cover("session create", "");
    for verb in ["info", "renew", "destroy"] {
        cover(&format!("session {verb} {}", session.trim()), "");
    }
    cover("deregister web", "");
    cover("acl token list", "global-management");
    watch.wait_for("+ app/a 1", 1);
    // "v2", as Serf prints it.
    monitor.wait_for("Payload: []byte{0x76, 0x32}", 1);

    let other = Agent::named("beta").config(&json!({"encrypt_key": "ZmVkY2JhOTg3NjU0MzIxMA=="})).start();
    cover(&format!("join {}", other.gossip()), "contacting 1 nodes");
    tidings(&format!("leave -rpc-addr={}", other.rpc())).succeeds();
    until("beta has left", || {
        let left = operator("members -status=left").run();
        left.is_success() && left.stdout.contains("beta")
    });
    cover("force-leave -prune beta", "");
    cover("leave", "Graceful leave complete");
    monitor.end().fails_with(1).stdout_has("Remote side ended the monitor!");

    // `migrate` also needs Consul. The test in `migration/` runs it over HTTPS with a token.
    // `login` and `logout` need an auth method, and connect in the same way as `acl`.
    for command in client_commands()
        .iter()
        .filter(|name| !["migrate ", "login", "logout"].iter().any(|it| name.starts_with(it)))
    {
        let was_run = lines.iter().any(|line| format!("{line} ").starts_with(&format!("{command} ")));
        assert!(was_run, "add `{command}` to this test");
    }
}

#[test]
fn commands_over_http_follow_the_rules_for_http() {
    // RPC would allow everything, since it listens on loopback without a key.
    let config = json!({"http_config": {"allow_write_http_from": ["192.0.2.0/24"]}});
    let agent = Agent::named("alpha").config(&config).start();
    let over_http = |line| agent.command(line).env_remove("TIDINGS_RPC_ADDR");
    for line in ["members -status=alive", "info", "rtt alpha", "handlers"] {
        over_http(line).succeeds();
    }
    for line in ["leave", "event deploy", "query load", "tags -set=a=b"] {
        assert_contains(&over_http(line).fails_with(1).text(), &["Access is restricted"]);
    }
}

#[test]
fn apps_and_routers_are_the_same_over_rpc_and_http() {
    let agent = Agent::named("alpha").flags("-rest-addr=127.0.0.1:0").start();
    let rest: SocketAddr = agent.process().shown("Rest addr");
    let app = r#"{"addr": "http://app.example", "providers": ["a"], "consumers": ["b"]}"#;
    rest.put("/msd/register", app).send().has_status(201);
    let synced = format!("Successfully sync router table from {}", agent.rpc());
    for (line, expected) in [("apps", "app.example"), ("routers", "app.example"), ("sync alpha", &synced)] {
        let over_http = poll(|| match agent.command(line).env_remove("TIDINGS_RPC_ADDR").run() {
            output if output.is_success() && output.stdout.contains(expected) => Ok(output),
            output => Err(output.to_string()),
        });
        let over_rpc = tidings(line).env("SERF_RPC_ADDR", agent.rpc().to_string()).succeeds();
        assert_eq!(over_http.stdout, over_rpc.stdout);
    }
}
