//! Helpers of the `datacenters` tests that both programs use.

pub(crate) mod border;

use std::net::SocketAddr;

use serde_json::{Value, json};
use tidings::start::Agent;
use tidings_test_support::wait::poll_async;

use crate::support::web::{Response, get, put};
use crate::support::{Spec, cluster, own_addr};

pub(crate) const WAN_KEY: &str = "-wan-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==";

/// A cluster whose first agent is a gateway.
pub(crate) struct Datacenter {
    pub(crate) agents: Vec<Agent>,
    pub(crate) wan: SocketAddr,
}

impl Datacenter {
    /// Each agent is a name and its flags. The gateway joins `other`.
    pub(crate) async fn start(
        name: &str,
        other: Option<&Datacenter>,
        agents: &[(&'static str, &[&str])],
    ) -> Self {
        let wan = own_addr();
        let mut specs: Vec<Spec> = agents.iter().map(|(node, flags)| spec(node, name, flags)).collect();
        let gateway = &mut specs[0].flags;
        gateway.push(format!("-wan-bind={wan}"));
        if !gateway.iter().any(|flag| flag.starts_with("-wan-encrypt")) {
            gateway.push(WAN_KEY.to_owned());
        }
        gateway.extend(other.map(|other| format!("-wan-join={}", other.wan)));
        Datacenter { agents: cluster(&specs).await.agents, wan }
    }

    /// The HTTP address of the last agent, which is no gateway if there are several.
    pub(crate) fn http(&self) -> SocketAddr {
        http(self.agents.last().unwrap())
    }

    /// Waits until the last agent reaches these datacenters.
    pub(crate) async fn wait_for(&self, others: &[&str]) {
        for other in others {
            until(self.http(), &format!("/v1/status/leader?dc={other}"), |answer| answer.status == 200).await;
        }
    }
}

pub(crate) fn spec(node: &'static str, datacenter: &str, flags: &[&str]) -> Spec {
    let name = format!("-datacenter={datacenter}");
    Spec::new(node, &[&["-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0", &name], flags].concat())
}

pub(crate) fn http(agent: &Agent) -> SocketAddr {
    agent.http().unwrap().addr()
}

/// Repeats a request until its answer is as expected.
pub(crate) async fn until(addr: SocketAddr, path: &str, holds: impl Fn(&Response) -> bool) -> Response {
    poll_async(async || {
        let answer = get(addr, path).await;
        if holds(&answer) {
            return Ok(answer);
        }
        Err(format!("{path}: still {} {}", answer.status, answer.text()))
    })
    .await
}

pub(crate) async fn register(addr: SocketAddr, id: &str, address: &str) {
    let wan = json!({"wan": {"Address": "192.0.2.9", "Port": 443}});
    let body = json!({"Name": "web", "ID": id, "Address": address, "Port": 80, "Tags": ["v1.a"], "TaggedAddresses": wan});
    assert_eq!(put(addr, "/v1/agent/service/register", &body.to_string()).await.status, 200);
}

/// The IDs in a list of instances with their health.
pub(crate) fn ids(list: &Value) -> Vec<&str> {
    list.as_array().into_iter().flatten().filter_map(|it| it["Service"]["ID"].as_str()).collect()
}
