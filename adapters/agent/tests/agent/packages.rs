//! The sample configuration, and completions with a running agent. `.ci/deb` tests the package that holds them.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use crate::support::wait::until;
use crate::support::{Agent, Command, Http as _, PROGRAM, tidings};

#[test]
fn the_sample_configuration_is_valid_with_all_its_examples() {
    let dir = tempfile::tempdir().unwrap();
    // A space follows the sign in comments; in examples none, or the indentation of a block.
    let is_example =
        |rest: &&str| !rest.starts_with(' ') || rest.starts_with("  ") && !rest.contains("tidings");
    let sample = include_str!("../../packaging/tidings.hcl").lines();
    let lines = sample.map(|line| line.strip_prefix('#').filter(is_example).unwrap_or(line));
    let text = lines.collect::<Vec<_>>().join("\n").replace("/var/lib/tidings/", "");
    assert!(text.contains("\nencrypt_key = ") && text.contains("\n    interval = "), "{text}");
    crate::tls::certificates::make(dir.path(), "server");
    let text = text.replace("/etc/tidings/tls/server.pem", "server.crt").replace("/etc/tidings/tls/", "");
    let text = text.replace("WAN KEY", "MDEyMzQ1Njc4OWFiY2RlZg==");
    fs::write(dir.path().join("a.hcl"), text.replace("\"KEY\"", "\"ZWlnaHQgYW5kIGVpZ2h0IQ==\"")).unwrap();
    // The sample's addresses are not those of this host.
    let check = tidings(
        "agent -check-config -config-file=a.hcl -data-dir=data -bind=127.0.0.1 -wan-advertise=127.0.0.1",
    );
    assert_eq!(check.dir(&dir).succeeds().stdout, "==> The configuration is valid\n");
}

/// What bash offers at the end of a line.
fn offers(agent: &Agent, line: &str, http: SocketAddr) -> Vec<String> {
    let script = r#"source "$1"; COMP_LINE=$2 COMP_POINT=${#2}; shift 2; COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
        _tidings; printf '%s\n' "${COMPREPLY[@]}""#;
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/completions/tidings.bash");
    let line = format!("./tidings {line}");
    let words = line.replace('=', " = ").replace(':', " : ");
    let bash = Command::new("bash").args(["-c", script, "bash"]).arg(file).arg(&line).args(words.split(' '));
    let addrs = [("TIDINGS_RPC_ADDR", agent.rpc().to_string()), ("TIDINGS_HTTP_ADDR", http.to_string())];
    let output = bash.envs(addrs).dir(agent.dir()).run().without_stderr();
    output.stdout.lines().filter(|it| !it.is_empty()).map(str::to_owned).collect()
}

#[test]
fn bash_completes_the_members_services_and_keys_of_an_agent() {
    let agent = Agent::named("alpha").arg("-dev").dns().start();
    std::os::unix::fs::symlink(PROGRAM, agent.path("tidings")).unwrap();
    let http = agent.http();
    agent.put("/v1/agent/service/register", r#"{"Name": "web"}"#).send().ok();
    for key in ["app/db/host", "app/a%20b", "app/x:y", "app/$(id)", "other"] {
        agent.put(&format!("/v1/kv/{key}"), "1").send().ok();
    }
    // It accepts connections and never answers.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = listener.local_addr().unwrap();
    let cases: [(&str, SocketAddr, &[&str]); 12] = [
        ("force-leave a", http, &["alpha"]),
        ("rtt alpha ", http, &["alpha"]),
        ("query -node=al", http, &["alpha"]),
        ("members -name al", http, &["alpha"]),
        ("service ", http, &["web"]),
        ("watch service w", http, &["web"]),
        ("kv get ", http, &["app/", "other"]),
        ("kv get app/", http, &[r"app/\$\(id\)", r"app/a\ b", "app/db/", "app/x:y"]),
        ("kv get app/x:y", http, &["y"]),
        ("kv put other o", http, &[]),
        (&format!("kv get -http-addr={http} o"), silent, &["other"]),
        ("kv get o", silent, &[]),
    ];
    for (line, addr, expected) in cases {
        // On a busy machine the agent may answer later than completions wait.
        until(line, || {
            let offered = offers(&agent, line, addr);
            assert!(offered == expected || offered.is_empty(), "{line}: {offered:?}");
            offered == expected
        });
    }
}
