//! What the commands say right after a datacenter has stopped responding, long before gossip declares its gateways failed.

use std::process::Command;

use crate::support::datacenters::{Datacenter, WAN_KEY, register, until};
use crate::support::web::send;
use crate::support::{own_addr, start_alpha};

const EXECUTE: &str = "/v1/query/q/execute?dc=dc2&cached";

/// Runs a command against the last agent of the cluster, and returns stdout and stderr.
async fn run(cluster: &Datacenter, words: &[&str]) -> (String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    let rpc = cluster.agents.last().unwrap().server().local_addr();
    command.args(words).env_clear().env("TIDINGS_RPC_ADDR", rpc.to_string());
    command.env("TIDINGS_HTTP_ADDR", cluster.http().to_string());
    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{stderr}");
    (stdout, stderr)
}

async fn state_of_dc2(cluster: &Datacenter) -> String {
    let (table, _) = run(cluster, &["datacenters"]).await;
    table.lines().find_map(|line| line.strip_prefix("dc2")?.split_whitespace().next()).unwrap().to_owned()
}

/// A client that limits the age of a cached response gets an error instead of an older one.
async fn assert_age_limits_apply(cluster: &Datacenter, list: &str) {
    until(cluster.http(), EXECUTE, |it| it.headers.contains_key("age")).await;
    let status = async |path: &str, cache_control: &str| {
        send(cluster.http(), "GET", path, &[("Cache-Control", cache_control)], "").await.status
    };
    let [strict, lenient, cached] =
        ["max_stale=1ms", "max_stale=1h", "cached"].map(|it| format!("{list}&{it}"));
    let statuses = tokio::join!(
        status(&strict, ""),
        status(&lenient, ""),
        status(&cached, "max-age=0"),
        status(EXECUTE, "max-age=0"),
        status(EXECUTE, "max-age=0, stale-if-error=3600"),
    );
    assert_eq!(statuses, (500, 200, 200, 500, 200));
}

#[tokio::test]
async fn a_datacenter_that_does_not_respond_is_down_and_its_cached_data_has_a_warning() {
    let one = Datacenter::start("dc1", None, &[("g1", &[]), ("a1", &[])]).await;
    let dir = tempfile::tempdir().unwrap();
    let (bind, join) = (format!("-wan-bind={}", own_addr()), format!("-wan-join={}", one.wan));
    let two = start_alpha(dir.path(), &["-datacenter=dc2", "-http-addr=127.0.0.1:0", WAN_KEY, &bind, &join]);
    register(two.shown("HTTP addr"), "web-1", "10.2.0.1").await;
    let path = "/v1/catalog/services?dc=dc2";
    until(one.http(), path, |it| it.text().contains("web")).await;
    let query = r#"{"Name": "q", "Service": {"Service": "web"}}"#;
    assert_eq!(send(two.shown("HTTP addr"), "POST", "/v1/query", &[], query).await.status, 200);
    until(one.http(), EXECUTE, |it| it.text().contains("web-1")).await;
    assert_eq!(state_of_dc2(&one).await, "up");
    assert_eq!(run(&one, &["services", "-datacenter=dc2"]).await.1, "");

    two.signal("STOP");
    let (state, (_, warning)) = tokio::join!(state_of_dc2(&one), run(&one, &["services", "-datacenter=dc2"]));
    assert_eq!(state, "down");
    assert!(warning.starts_with("Warning: datacenter dc2 is not responding; this is a cached"), "{warning}");
    until(one.http(), path, |it| it.headers.contains_key("age")).await;
    let (services, warning) = run(&one, &["services", "-datacenter=dc2"]).await;
    assert!(services.starts_with("web"), "{services}");
    assert!(warning.contains("cached response, last confirmed"), "{warning}");
    assert_age_limits_apply(&one, path).await;

    two.signal("CONT");
    until(one.http(), path, |it| !it.headers.contains_key("age")).await;
    assert_eq!(state_of_dc2(&one).await, "up");
}
