//! Following a service: the age of its instances, waiting for one, and scripts that run when they change.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tidings_client::discovery::Discovery;

use crate::support::wait::{TIMEOUT, poll_async};
use crate::support::{Agent, Http as _, own_addr, tidings};

async fn register(agent: &Agent, service: Value) {
    agent.put("/v1/agent/service/register", service).await.ok();
}

/// The IDs of `web`, the oldest first, once an agent has so many.
async fn by_age(agent: &Agent, count: usize) -> String {
    let discovery = Discovery::open(&format!("tidings://{}", agent.http())).unwrap();
    let view = discovery.watch("web").wait_for_instances(count, TIMEOUT).await.unwrap();
    view.available().iter().map(|instance| &*instance.id).collect()
}

#[tokio::test]
async fn all_agents_agree_on_the_oldest_instance_across_restarts() {
    let a = Agent::named("alpha").start();
    let join = format!("-join={}", a.gossip());
    let mut b = Agent::named("b").data_dir().fixed_addresses().arg(&join).start();
    for (before, (agent, id)) in [(&b, "z"), (&a, "m"), (&b, "x"), (&b, "a")].into_iter().enumerate() {
        by_age(agent, before).await;
        register(agent, json!({ "Name": "web", "ID": id })).await;
    }
    b.restart("KILL");
    register(&b, json!({ "Name": "web", "ID": "z", "Tags": ["changed"] })).await;
    let late = Agent::named("c").arg(&join).start();
    for agent in [&a, &b, &late] {
        assert_eq!(by_age(agent, 4).await, "zmxa", "at {}", agent.name);
    }
    b.put("/v1/agent/service/deregister/z", "").await;
    register(&b, json!({ "Name": "web", "ID": "z" })).await;
    assert_eq!(by_age(&b, 4).await, "mxaz");
}

#[tokio::test]
async fn an_instance_that_warns_is_picked_by_its_weight_for_that() {
    let agent = Agent::named("alpha").start();
    for (id, status, warning) in [("a", "passing", 1), ("b", "warning", 1), ("c", "warning", 0)] {
        let check = json!({ "TTL": "1h", "Status": status });
        let weights = json!({ "Passing": 4, "Warning": warning });
        register(&agent, json!({ "Name": "web", "ID": id, "Weights": weights, "Check": check })).await;
    }
    for (expected, leaving) in [("aaaab", "a"), ("bbbbb", "b"), ("ccccc", "c")] {
        let mut watch = Discovery::open(&format!("tidings://{}", agent.http())).unwrap().watch("web");
        watch.wait_for_instances(1, TIMEOUT).await.unwrap();
        let picker = watch.picker();
        let mut picked: Vec<String> = (0..5).map(|_| picker.pick().unwrap().0.id.clone()).collect();
        picked.sort();
        assert_eq!(picked.concat(), expected);
        agent.put(&format!("/v1/agent/service/deregister/{leaving}"), "").await;
    }
}

#[tokio::test]
async fn a_script_waits_for_the_agent_and_a_usable_instance() {
    let http = format!("-http-addr={}", own_addr());
    let service = |wait| tidings(&format!("service {http} -wait={wait} -tag=blue web"));
    let mut waiting = service("2m").spawn();
    assert_eq!(service("200ms").run().status, Some(1), "there is no agent");
    let agent = Agent::named("alpha").arg(&http).start();
    register(&agent, json!({ "Name": "web", "ID": "untagged" })).await;
    register(&agent, json!({ "Name": "web", "Port": 80, "Tags": ["blue"], "Check": { "TTL": "1h" } })).await;
    assert_eq!(service("300ms").run().status, Some(2), "the instance is critical");
    assert!(waiting.is_running());
    agent.put("/v1/agent/check/pass/service:web", "").await;
    assert_eq!(waiting.end().succeeds().stdout, "alpha  web  127.0.0.1:80  passing  blue\n");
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
    // Each run fails. The one for the version "busy" lasts as long as the file `busy` exists.
    let script =
        |file: &str| format!("tee -a {file} | grep busy && while [ -e busy ]; do sleep 0.02; done; exit 1");
    let handler = format!("-event-handler=service:Web={}", script("$SERF_EVENT.$SERF_SERVICE_NAME"));
    let agent = Agent::named("alpha")
        .file("busy", "")
        .args([&handler, "-event-handler=service=cat >> all.$SERF_SERVICE_NAME"])
        .start();
    let watch = agent.command("watch web sh -c").arg(script("watch.$TIDINGS_SERVICE")).spawn();
    let expect = async |run: usize, pointer: &str, value: Value| {
        for file in ["service.web", "watch.web"] {
            assert_eq!(
                line(&agent.path(file), run).await.pointer(pointer),
                Some(&value),
                "run {run} in {file}"
            );
        }
    };
    let web = |version: &str| json!({ "Name": "web", "Meta": { "v": version }, "Check": { "TTL": "1h" } });
    expect(1, "", json!([])).await;
    register(&agent, web("1")).await;
    expect(2, "/0/Checks/1/Status", json!("critical")).await;

    // Neither the output of a check nor another service is a change.
    agent.put("/v1/agent/check/fail/service:web?note=other", "").await;
    register(&agent, json!({ "Name": "db" })).await;
    assert_eq!(line(&agent.path("all.db"), 1).await[0]["Service"]["ID"], "db");
    agent.put("/v1/agent/check/pass/service:web", "").await;
    expect(3, "/0/Checks/1/Status", json!("passing")).await;

    register(&agent, web("busy")).await;
    expect(4, "/0/Service/Meta/v", json!("busy")).await;
    for (run, version) in [(4, "2"), (5, "3")] {
        register(&agent, web(version)).await;
        assert_eq!(line(&agent.path("all.web"), run).await[0]["Service"]["Meta"]["v"], version);
    }
    fs::remove_file(agent.path("busy")).unwrap();
    expect(5, "/0/Service/Meta/v", json!("3")).await;

    agent.put("/v1/agent/service/deregister/web", "").await;
    expect(6, "", json!([])).await;
    watch.signal("TERM");
    watch.end().succeeds();
    agent.command("watch web ./missing").fails_with(127);
}
