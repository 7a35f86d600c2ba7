//! Ten agents as processes: services are registered while agents are killed and started again. What was
//! confirmed is there in the end, and a dead node is not served as passing forever.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::cluster::member;
use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Cluster, Http as _, Response, needs};

const AGENTS: usize = 10;
/// Rounds in which two agents are killed.
const ROUNDS: usize = 3;
/// Services registered at each agent in each round.
const PER_ROUND: usize = 3;

const PASSING: &str = "/v1/health/service/web?passing";

/// The instances in a response, as `node/id`.
fn instances(response: &Response) -> BTreeSet<String> {
    let name = |it: &Value| {
        format!("{}/{}", it["Node"]["Node"].as_str().unwrap(), it["Service"]["ID"].as_str().unwrap())
    };
    response.json().as_array().unwrap().iter().map(name).collect()
}

/// Registers instances at all live agents; returns those that were confirmed.
fn register(agents: &[Agent], round: usize) -> BTreeSet<String> {
    let mut confirmed = BTreeSet::new();
    for agent in agents.iter().filter(|agent| agent.is_started()) {
        for n in 0..PER_ROUND {
            let id = format!("web-{round}-{n}");
            let body =
                json!({"ID": id, "Name": "web", "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}});
            if agent.put("/v1/agent/service/register", body).send().status == 200 {
                confirmed.insert(format!("{}/{id}", agent.name));
            }
        }
    }
    confirmed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn nothing_confirmed_is_lost_and_no_dead_instance_is_passing_for_ever() {
    needs!(FULL_RUN);
    let mut cluster = Cluster::of((0..AGENTS).map(|n| member(&format!("n{n}")))).start_joining();
    let agents = &mut cluster.agents;
    let seeds: Vec<String> =
        agents[..3].iter().map(|agent| format!("-retry-join={}", agent.gossip())).collect();
    let mut confirmed = BTreeSet::new();
    for round in 0..ROUNDS {
        let victims = [(2 * round) % AGENTS, (2 * round + 5) % AGENTS];
        confirmed.append(&mut register(agents, round));
        for victim in victims {
            // In the middle of a write, as like as not.
            let body = json!({"ID": format!("torn-{round}"), "Name": "torn"});
            let torn = tokio::spawn(agents[victim].put("/v1/agent/service/register", body).attempt(TIMEOUT));
            agents[victim].kill();
            // Either outcome is valid: the write was never confirmed.
            let _ = torn.await.unwrap();
        }
        let dead: Vec<String> = victims.iter().map(|victim| format!("{}/", agents[*victim].name)).collect();
        let witness = agents.iter().find(|agent| agent.is_started()).unwrap();
        witness.get(PASSING).watch(|response| {
            !instances(response).iter().any(|it| dead.iter().any(|name| it.starts_with(name)))
        });
        confirmed.append(&mut register(agents, round + ROUNDS));
        for victim in victims {
            agents[victim].set_flags(&seeds);
            agents[victim].start();
        }
    }
    for agent in agents {
        agent.get(PASSING).watch(|response| instances(response).is_superset(&confirmed));
    }
    assert!(confirmed.len() >= AGENTS * ROUNDS * PER_ROUND, "{}", confirmed.len());
}
