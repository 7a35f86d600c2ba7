//! Several datacenters within the test's process. Links that are slow or cut are in `peers/datacenters.rs`.

mod border;
mod cut;
mod queries;
mod wrong;

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::dns::client::Question;
use crate::support::{Agent, AgentBuilder, Cluster, Http, InProcessAgent, own_addr};

const WAN_KEY: &str = "-wan-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==";

/// A cluster whose first agent is a gateway. All agents serve DNS, and requests go to the [last](Self::last) one.
pub(crate) struct Datacenter {
    pub(crate) agents: Vec<InProcessAgent>,
    pub(crate) wan: SocketAddr,
}

impl Datacenter {
    /// Starts agents with these names and the default settings. The gateway joins `other`.
    pub(crate) async fn named<const N: usize>(
        name: &str,
        other: Option<&Datacenter>,
        nodes: [&str; N],
    ) -> Self {
        Datacenter::of(name, other, nodes.map(Agent::named)).await
    }

    /// Starts these agents. The gateway joins `other`.
    pub(crate) async fn of(
        name: &str,
        other: Option<&Datacenter>,
        agents: impl IntoIterator<Item = AgentBuilder>,
    ) -> Self {
        Datacenter::with_keys(name, other, &[WAN_KEY], agents).await
    }

    /// Like [`of`](Self::of), but the gateway gets these `-wan-encrypt` flags instead of the usual one.
    async fn with_keys(
        name: &str,
        other: Option<&Datacenter>,
        keys: &[&str],
        agents: impl IntoIterator<Item = AgentBuilder>,
    ) -> Self {
        let wan = own_addr();
        let mut agents = agents.into_iter().map(AgentBuilder::dns);
        let join = other.map(|other| format!("-wan-join={}", other.wan));
        let gateway = agents.next().unwrap().arg(format!("-wan-bind={wan}")).args(keys).args(join);
        let cluster = Cluster::of([gateway].into_iter().chain(agents)).args([format!("-datacenter={name}")]);
        Datacenter { agents: cluster.start_in_process().await.agents, wan }
    }

    /// The last agent, which is not a gateway if there are several.
    pub(crate) fn last(&self) -> &InProcessAgent {
        self.agents.last().unwrap()
    }

    /// Waits until the last agent reaches these datacenters.
    pub(crate) async fn wait_for(&self, others: &[&str]) {
        for other in others {
            self.get(&format!("/v1/status/leader?dc={other}")).until_async(|it| it.status == 200).await;
        }
    }
}

impl Http for Datacenter {
    fn endpoint(&self) -> (SocketAddr, Option<&str>) {
        self.last().endpoint()
    }
}

/// The code and the answers of a DNS question, in the words of `dig`.
pub(crate) async fn dig(agent: &InProcessAgent, words: &str) -> (&'static str, Vec<String>) {
    let words: Vec<&str> = words.split(' ').collect();
    let answer = Question::of(&words).send(agent.dns()).await;
    (answer.rcode(), answer.answers())
}

/// Registers an instance of `web` that also has a WAN address.
pub(crate) async fn register_web(agent: &impl Http, id: &str, address: &str) {
    let wan = json!({"wan": {"Address": "192.0.2.9", "Port": 443}});
    let body = json!({"Name": "web", "ID": id, "Address": address, "Port": 80, "Tags": ["v1.a"], "TaggedAddresses": wan});
    agent.put("/v1/agent/service/register", body).await.ok();
}

/// The IDs in a list of instances with their health.
fn ids(list: &Value) -> Vec<&str> {
    list.as_array().into_iter().flatten().filter_map(|it| it["Service"]["ID"].as_str()).collect()
}
