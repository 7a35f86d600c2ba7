//! Recorded look-ups, repeated.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde_json::Value;

use super::agent_at;
use super::client::{DnsResponse, Question};
use crate::support::recordings::differences;
use crate::support::wait::until_async;
use crate::support::{Cluster, Http as _, InProcessAgent, needs};

const SETUP: &str = include_str!("../../vectors/consul/dns_setup.jsonl");
const LOOKUPS: &str = include_str!("../../vectors/consul/dns.jsonl");
const CONFIGURED: &str = include_str!("../../vectors/consul/dns_config.jsonl");

fn lines(text: &'static str) -> impl Iterator<Item = Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap())
}

fn texts(value: &Value) -> Vec<&str> {
    value.as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

/// Records without what differs from run to run, each once: Consul repeats some.
fn settled<'a>(records: impl IntoIterator<Item = &'a str>) -> BTreeSet<String> {
    let settled = |record: &str| {
        let mut words: Vec<&str> = record.split(' ').collect();
        if words.get(3) == Some(&"SOA") {
            words[6] = "(serial)";
        }
        words.join(" ")
    };
    records.into_iter().map(settled).collect()
}

/// What differs from a recording, if something does.
fn difference(case: &Value, answer: &DnsResponse) -> Option<String> {
    let id = case["id"].as_str().unwrap();
    if answer.rcode() != case["rcode"] {
        return Some(format!("{} for {}", answer.rcode(), case["rcode"]));
    }
    if answer.flags() != texts(&case["flags"]) {
        return Some(format!("{:?} for {}", answer.flags(), case["flags"]));
    }
    if answer.payload().map(u64::from) != case["edns_udp"].as_u64() {
        return Some(format!("payload {:?} for {}", answer.payload(), case["edns_udp"]));
    }
    // Which of many are shown differs from time to time.
    let sample = id.contains("noedns") || id.starts_with("many-") || id.starts_with("a_record_limit/");
    let mut all_as_many = true;
    for (name, found) in [
        ("answer", answer.answers()),
        ("authority", answer.authorities()),
        ("additional", answer.additionals()),
    ] {
        let expected = texts(&case[name]);
        all_as_many &= found.len() == expected.len();
        let (found, expected) = (settled(found.iter().map(String::as_str)), settled(expected));
        let same = if sample { found.len() == expected.len() } else { found == expected };
        if !same {
            return Some(format!("{name} {found:#?}\n  for {expected:#?}"));
        }
    }
    let size = answer.size as u64;
    (all_as_many && Some(size) != case["size"].as_u64()).then(|| format!("{size} bytes for {}", case["size"]))
}

/// Repeats a look-up. Whether it differs must be known.
async fn repeat(case: &Value, server: SocketAddr, wrong: &mut Vec<String>) {
    let id = case["id"].as_str().unwrap();
    let answer = Question::of(&texts(&case["query"])).send(server).await;
    let recording = if case["config"].is_null() { "dns" } else { "dns_config" };
    let known = differences::reason(recording, id);
    match (difference(case, &answer), known) {
        (Some(difference), None) => wrong.push(format!("{id} {}\n  {difference}", case["query"])),
        (None, Some(reason)) => wrong.push(format!("{id} does not differ any more: {reason}")),
        _ => {}
    }
}

/// Waits until an agent lists the same services as another.
async fn agree(one: &InProcessAgent, other: &InProcessAgent) {
    let sizes = async |agent: &InProcessAgent| {
        let checks = agent.get("/v1/health/state/any").await.json().as_array().unwrap().len();
        (checks, agent.get("/v1/catalog/services").await.body.len())
    };
    until_async("the agents list the same services", async || sizes(one).await == sizes(other).await).await;
}

#[tokio::test]
async fn names_are_looked_up_as_recorded() {
    needs!(MANY_IPS);
    let members = [
        agent_at("alpha", "127.0.1.1").flags("-node-meta=os=linux -node-meta=rack=r1"),
        agent_at("bravo", "127.0.1.2").flags("-node-meta=rack=r2"),
    ];
    let cluster = Cluster::of(members).start_in_process().await;
    let [alpha, bravo] = &cluster.agents[..] else { unreachable!() };
    let at = |case: &Value| if case["at"] == "alpha" { alpha } else { bravo };
    let maintenance = "/v1/agent/service/maintenance";
    for case in lines(SETUP) {
        let path = case["path"].as_str().unwrap();
        let body = case["request_body"].to_string();
        if path == "/v1/query" {
            at(&case).post("/v1/query", &body).await.ok();
        } else if !path.starts_with(maintenance) {
            // Maintenance comes later in the recording.
            at(&case).put(path, &body).await.ok();
        }
    }
    agree(alpha, bravo).await;
    let mut wrong = Vec::new();
    for case in lines(LOOKUPS) {
        match case["id"].as_str().unwrap() {
            "svc-after-maint" => {
                alpha.put(&format!("{maintenance}/web1?enable=true"), "").await.ok();
            }
            "svc-node-maint" => {
                alpha.put("/v1/agent/maintenance?enable=true", "").await.ok();
            }
            _ => {}
        }
        repeat(&case, at(&case).dns(), &mut wrong).await;
    }
    assert!(wrong.is_empty(), "{} cases\n{}", wrong.len(), wrong.join("\n"));
}

/// The services of the recorded agent with other settings.
async fn register_more(agent: &InProcessAgent) {
    for n in 1..=12 {
        let status = ["critical", "passing", "warning"][n % 3];
        let body = format!(
            r#"{{"ID":"web{n}","Name":"web","Port":{},"Address":"10.4.0.{n}","Check":{{"TTL":"60m","Status":"{status}"}}}}"#,
            79 + n
        );
        agent.put("/v1/agent/service/register", &body).await.ok();
    }
    for body in [
        r#"{"Name":"db-primary","Port":1,"Address":"10.4.1.1"}"#,
        r#"{"Name":"cn","Port":1,"Address":"www.example.com"}"#,
    ] {
        agent.put("/v1/agent/service/register", body).await.ok();
    }
    agent.post("/v1/query", r#"{"Name":"pq","Service":{"Service":"web"}}"#).await.ok();
}

#[tokio::test]
async fn settings_change_what_is_answered_as_recorded() {
    let refusing = agent_at("refusing", "127.0.1.4").start_in_process().await;
    let mut wrong = Vec::new();
    let mut started: Option<(Value, InProcessAgent)> = None;
    for case in lines(CONFIGURED) {
        let mut config = case["config"].clone();
        if !config["recursors"].is_null() {
            config["recursors"] = serde_json::json!([refusing.dns().to_string()]);
        }
        if started.as_ref().is_none_or(|(known, _)| *known != config) {
            let agent = agent_at("charlie", "127.0.1.3").config(&config).start_in_process().await;
            register_more(&agent).await;
            started = Some((config, agent));
        }
        let Some((_, agent)) = &started else { unreachable!() };
        repeat(&case, agent.dns(), &mut wrong).await;
    }
    assert!(wrong.is_empty(), "{} cases\n{}", wrong.len(), wrong.join("\n"));
}

#[tokio::test]
async fn names_that_lead_back_to_themselves_come_to_an_end() {
    let agent = agent_at("alpha", "127.0.1.12").start_in_process().await;
    for (name, address) in [
        ("self", "self.service.consul"),
        ("ping", "Pong.service.consul"),
        ("pong", "ping.service.dc1.consul"),
    ] {
        let body = format!(r#"{{"Name":"{name}","Port":1,"Address":"{address}"}}"#);
        agent.put("/v1/agent/service/register", &body).await.ok();
    }
    for name in ["ping.service.consul", "pong.service.consul"] {
        let answer = Question::of(&[name]).send(agent.dns()).await;
        assert_eq!((answer.rcode(), answer.answers().len()), ("NOERROR", 0), "{name}");
    }
    let answer = Question::of(&["+tcp", "ping.service.consul", "SRV"]).send(agent.dns()).await;
    assert_eq!(answer.answers(), ["ping.service.consul. 0 IN SRV 1 1 1 Pong.service.consul."]);
    assert_eq!(Question::of(&["self.service.consul", "SRV"]).send(agent.dns()).await.rcode(), "NOERROR");
}
