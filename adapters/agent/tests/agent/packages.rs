//! The sample configuration, and completions with a running agent. `.ci/deb` tests the package that holds them.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::web::send;
use crate::support::{own_addr, start_alpha, start_tidings};

const PROGRAM: &str = env!("CARGO_BIN_EXE_tidings");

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
    crate::support::tls::make(dir.path(), "server");
    let text = text.replace("/etc/tidings/tls/server.pem", "server.crt").replace("/etc/tidings/tls/", "");
    let text = text.replace("WAN KEY", "MDEyMzQ1Njc4OWFiY2RlZg==");
    fs::write(dir.path().join("a.hcl"), text.replace("\"KEY\"", "\"ZWlnaHQgYW5kIGVpZ2h0IQ==\"")).unwrap();
    // The sample's addresses are not those of this host.
    let own = ["-bind=127.0.0.1", "-wan-advertise=127.0.0.1"];
    let words =
        ["agent", "-check-config", "-config-file=a.hcl", "-data-dir=data", own[0], own[1]].map(str::to_owned);
    let checked = start_tidings(dir.path(), &words).end();
    assert_eq!(checked, (Some(0), "==> The configuration is valid\n".to_owned()));
}

/// What bash offers at the end of a line.
fn offers(dir: &Path, line: &str, rpc: SocketAddr, http: SocketAddr) -> Vec<String> {
    let script = r#"source "$1"; COMP_LINE=$2 COMP_POINT=${#2}; shift 2; COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
        _tidings; printf '%s\n' "${COMPREPLY[@]}""#;
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/completions/tidings.bash");
    let line = format!("./tidings {line}");
    let words = line.replace('=', " = ").replace(':', " : ");
    let mut bash = Command::new("bash");
    bash.args(["-c", script, "bash"]).arg(file).arg(&line).args(words.split(' ')).current_dir(dir);
    let output = bash
        .env("TIDINGS_RPC_ADDR", rpc.to_string())
        .env("TIDINGS_HTTP_ADDR", http.to_string())
        .output()
        .unwrap();
    assert!(output.stderr.is_empty(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().lines().filter(|it| !it.is_empty()).map(str::to_owned).collect()
}

#[tokio::test]
async fn bash_completes_the_members_services_and_keys_of_an_agent() {
    let dir = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(PROGRAM, dir.path().join("tidings")).unwrap();
    let rpc = own_addr();
    let flags = ["-dev", "-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0", &format!("-rpc-addr={rpc}")];
    let agent = start_alpha(dir.path(), &flags);
    let http: SocketAddr = agent.shown("HTTP addr");
    assert_eq!(send(http, "PUT", "/v1/agent/service/register", &[], r#"{"Name": "web"}"#).await.status, 200);
    for key in ["app/db/host", "app/a%20b", "app/x:y", "app/$(id)", "other"] {
        assert_eq!(send(http, "PUT", &format!("/v1/kv/{key}"), &[], "1").await.status, 200);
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
        let start = Instant::now();
        loop {
            let offered = offers(dir.path(), line, rpc, addr);
            if offered == expected {
                break;
            }
            assert!(offered.is_empty() && start.elapsed() < Duration::from_secs(60), "{line}: {offered:?}");
        }
    }
}
