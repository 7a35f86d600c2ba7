//! Following a service: the age of its instances, waiting for one, and scripts that run when they change.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tidings_client::discovery::Discovery;
use tidings_test_support::wait::poll_async;

use crate::support::web::put;
use crate::support::{Process, own_addr, start_alpha, start_tidings};

const TIMEOUT: Duration = Duration::from_secs(60);

fn agent(dir: &Path, http: SocketAddr, flags: &[&str]) -> Process {
    let agent = start_alpha(dir, &[&[&*format!("-http-addr={http}")], flags].concat());
    agent.wait_for("Log data will now stream", 1);
    agent
}

async fn register(http: SocketAddr, service: Value) {
    let answer = put(http, "/v1/agent/service/register", &service.to_string()).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
}

/// The IDs of `web`, the oldest first, once an agent has so many.
async fn by_age(http: SocketAddr, count: usize) -> String {
    let discovery = Discovery::open(&format!("tidings://{http}")).unwrap();
    let view = discovery.watch("web").wait_for_instances(count, TIMEOUT).await.unwrap();
    view.available().iter().map(|instance| &*instance.id).collect()
}

#[tokio::test]
async fn all_agents_agree_on_the_oldest_instance_across_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let (a, b, c) = (own_addr(), own_addr(), own_addr());
    let first = agent(dir.path(), a, &[]);
    let join = format!("-join={}", first.shown::<String>("Bind addr"));
    let flags = ["-node=b", "-data-dir=b", &format!("-bind={}", own_addr()), &join];
    let second = agent(dir.path(), b, &flags);
    for (before, (http, id)) in [(b, "z"), (a, "m"), (b, "x"), (b, "a")].into_iter().enumerate() {
        by_age(http, before).await;
        register(http, json!({ "Name": "web", "ID": id })).await;
    }
    drop(second);
    let _second = agent(dir.path(), b, &flags);
    register(b, json!({ "Name": "web", "ID": "z", "Tags": ["changed"] })).await;
    let _late = agent(dir.path(), c, &["-node=c", &join]);
    for http in [a, b, c] {
        assert_eq!(by_age(http, 4).await, "zmxa", "at {http}");
    }
    put(b, "/v1/agent/service/deregister/z", "").await;
    register(b, json!({ "Name": "web", "ID": "z" })).await;
    assert_eq!(by_age(b, 4).await, "mxaz");
}

#[tokio::test]
async fn an_instance_that_warns_is_picked_by_its_weight_for_that() {
    let (dir, http) = (tempfile::tempdir().unwrap(), own_addr());
    let _agent = agent(dir.path(), http, &[]);
    for (id, status, warning) in [("a", "passing", 1), ("b", "warning", 1), ("c", "warning", 0)] {
        let check = json!({ "TTL": "1h", "Status": status });
        let weights = json!({ "Passing": 4, "Warning": warning });
        register(http, json!({ "Name": "web", "ID": id, "Weights": weights, "Check": check })).await;
    }
    for (expected, leaving) in [("aaaab", "a"), ("bbbbb", "b"), ("ccccc", "c")] {
        let mut watch = Discovery::open(&format!("tidings://{http}")).unwrap().watch("web");
        watch.wait_for_instances(1, TIMEOUT).await.unwrap();
        let picker = watch.picker();
        let mut picked: Vec<String> = (0..5).map(|_| picker.pick().unwrap().0.id.clone()).collect();
        picked.sort();
        assert_eq!(picked.concat(), expected);
        put(http, &format!("/v1/agent/service/deregister/{leaving}"), "").await;
    }
}

fn command(dir: &Path, http: SocketAddr, words: &[&str]) -> Process {
    let mut words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
    words.insert(1, format!("-http-addr={http}"));
    start_tidings(dir, &words)
}

#[tokio::test]
async fn a_script_waits_for_the_agent_and_a_usable_instance() {
    let (dir, http) = (tempfile::tempdir().unwrap(), own_addr());
    let service = |wait| command(dir.path(), http, &["service", wait, "-tag=blue", "web"]);
    let mut waiting = service("-wait=2m");
    assert_eq!(service("-wait=200ms").end().0, Some(1), "there is no agent");
    let _agent = agent(dir.path(), http, &[]);
    register(http, json!({ "Name": "web", "ID": "untagged" })).await;
    register(http, json!({ "Name": "web", "Port": 80, "Tags": ["blue"], "Check": { "TTL": "1h" } })).await;
    assert_eq!(service("-wait=300ms").end().0, Some(2), "the instance is critical");
    assert!(waiting.is_running());
    put(http, "/v1/agent/check/pass/service:web", "").await;
    assert_eq!(waiting.end(), (Some(0), "alpha  web  127.0.0.1:80  passing  blue\n".to_owned()));
}

/// Waits for the line with this number, from 1, which a script appends to a file.
async fn line(file: &Path, number: usize) -> Value {
    poll_async(async || {
        let text = fs::read_to_string(file).unwrap_or_default();
        if let Some(line) = text.split_inclusive('\n').nth(number - 1).filter(|line| line.ends_with('\n')) {
            return Ok(serde_json::from_str(line).unwrap());
        }
        Err(format!("no line {number} in {}: {text}", file.display()))
    })
    .await
}

#[tokio::test]
async fn commands_and_handlers_run_once_for_each_change_of_a_service() {
    let (dir, http) = (tempfile::tempdir().unwrap(), own_addr());
    let at = |name: &str| dir.path().join(name);
    // Each run fails. The one for the version "busy" lasts as long as the file `busy` exists.
    fs::write(at("busy"), "").unwrap();
    let script =
        |file: &str| format!("tee -a {file} | grep busy && while [ -e busy ]; do sleep 0.02; done; exit 1");
    let handler = format!("-event-handler=service:Web={}", script("$SERF_EVENT.$SERF_SERVICE_NAME"));
    let _agent = agent(dir.path(), http, &[&handler, "-event-handler=service=cat >> all.$SERF_SERVICE_NAME"]);
    let watch = command(dir.path(), http, &["watch", "web", "sh", "-c", &script("watch.$TIDINGS_SERVICE")]);
    let expect = async |run: usize, pointer: &str, value: Value| {
        for file in ["service.web", "watch.web"] {
            assert_eq!(line(&at(file), run).await.pointer(pointer), Some(&value), "run {run} in {file}");
        }
    };
    let web = |version: &str| json!({ "Name": "web", "Meta": { "v": version }, "Check": { "TTL": "1h" } });
    expect(1, "", json!([])).await;
    register(http, web("1")).await;
    expect(2, "/0/Checks/1/Status", json!("critical")).await;

    // Neither the output of a check nor another service is a change.
    put(http, "/v1/agent/check/fail/service:web?note=other", "").await;
    register(http, json!({ "Name": "db" })).await;
    assert_eq!(line(&at("all.db"), 1).await[0]["Service"]["ID"], "db");
    put(http, "/v1/agent/check/pass/service:web", "").await;
    expect(3, "/0/Checks/1/Status", json!("passing")).await;

    register(http, web("busy")).await;
    expect(4, "/0/Service/Meta/v", json!("busy")).await;
    for (run, version) in [(4, "2"), (5, "3")] {
        register(http, web(version)).await;
        assert_eq!(line(&at("all.web"), run).await[0]["Service"]["Meta"]["v"], version);
    }
    fs::remove_file(at("busy")).unwrap();
    expect(5, "/0/Service/Meta/v", json!("3")).await;

    put(http, "/v1/agent/service/deregister/web", "").await;
    expect(6, "", json!([])).await;
    watch.signal("TERM");
    assert_eq!(watch.end().0, Some(0));
    assert_eq!(command(dir.path(), http, &["watch", "web", "./missing"]).end().0, Some(127));
}
