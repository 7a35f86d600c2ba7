//! Ten agents as processes: services are registered while agents are killed and started again. What was
//! confirmed is there in the end, and a dead node is not served as passing for ever.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidings_test_support::server::{Host, Server};

use crate::support::web::{get, put};

const AGENTS: usize = 10;
/// Rounds in which two agents are killed.
const ROUNDS: usize = 3;
/// Services registered at each agent in each round.
const PER_ROUND: usize = 3;
/// The longest anything is awaited. How soon failures are known is tried in virtual time.
const TIMEOUT: Duration = Duration::from_secs(60);

/// An agent that comes back under its name, at its address, with its data.
struct Receiver {
    name: String,
    gossip: String,
    server: Server,
    http: SocketAddr,
}

impl Receiver {
    fn start(dir: &Path, name: String, seeds: &[String]) -> Receiver {
        let host = Host::own();
        let (gossip, http) = (host.addr(7946).to_string(), host.addr(8500));
        let words = vec![
            "agent".to_owned(),
            format!("-node={name}"),
            format!("-bind={gossip}"),
            format!("-data-dir={name}"),
            "-rpc-addr=127.0.0.1:0".to_owned(),
            format!("-http-addr={http}"),
            "-profile=local".to_owned(),
            "-retry-interval=1s".to_owned(),
        ];
        let server = Server::new(host, dir, env!("CARGO_BIN_EXE_tidings"), words);
        let mut agent = Receiver { name, gossip, server, http };
        agent.revive(seeds);
        agent
    }

    fn kill(&mut self) {
        self.server.kill();
    }

    fn revive(&mut self, seeds: &[String]) {
        self.server.words.retain(|word| !word.starts_with("-retry-join="));
        self.server.words.extend(seeds.iter().map(|seed| format!("-retry-join={seed}")));
        self.server.start_agent();
    }

    fn is_up(&self) -> bool {
        self.server.is_started()
    }
}

/// Instances that an agent serves as passing, as `node/id`.
async fn passing(addr: SocketAddr) -> BTreeSet<String> {
    let found = get(addr, "/v1/health/service/web?passing").await.json();
    let name = |it: &Value| {
        format!("{}/{}", it["Node"]["Node"].as_str().unwrap(), it["Service"]["ID"].as_str().unwrap())
    };
    found.as_array().unwrap().iter().map(name).collect()
}

/// Waits, woken by each change at this agent, until what it serves meets the condition.
async fn until(addr: SocketAddr, what: &str, condition: impl Fn(&BTreeSet<String>) -> bool) {
    let start = Instant::now();
    let mut index = "1".to_owned();
    loop {
        let now = passing(addr).await;
        if condition(&now) {
            return;
        }
        assert!(start.elapsed() < TIMEOUT, "{what} not within {TIMEOUT:?}: {} at {addr}", now.len());
        let path = format!("/v1/health/service/web?passing&index={index}&wait=500ms");
        index = get(addr, &path).await.headers["x-consul-index"].clone();
    }
}

/// Registers instances at all live agents; returns those that were confirmed.
async fn register(agents: &[Receiver], round: usize) -> BTreeSet<String> {
    let mut confirmed = BTreeSet::new();
    for agent in agents.iter().filter(|agent| agent.is_up()) {
        for n in 0..PER_ROUND {
            let id = format!("web-{round}-{n}");
            let body =
                json!({"ID": id, "Name": "web", "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}});
            let answer = put(agent.http, "/v1/agent/service/register", &body.to_string()).await;
            if answer.status == 200 {
                confirmed.insert(format!("{}/{id}", agent.name));
            }
        }
    }
    confirmed
}

#[tokio::test]
async fn nothing_confirmed_is_lost_and_no_dead_instance_is_passing_for_ever() {
    let dir = tempfile::tempdir().unwrap();
    let mut agents: Vec<Receiver> = Vec::new();
    for n in 0..AGENTS {
        let seeds: Vec<String> = agents.first().map(|first| first.gossip.clone()).into_iter().collect();
        agents.push(Receiver::start(dir.path(), format!("n{n}"), &seeds));
    }
    let seeds: Vec<String> = agents.iter().take(3).map(|agent| agent.gossip.clone()).collect();
    let mut confirmed = BTreeSet::new();
    for round in 0..ROUNDS {
        let victims = [(2 * round) % AGENTS, (2 * round + 5) % AGENTS];
        confirmed.append(&mut register(&agents, round).await);
        for victim in victims {
            // In the middle of a write, as like as not.
            let http = agents[victim].http;
            let body = json!({"ID": format!("torn-{round}"), "Name": "torn"}).to_string();
            let torn = std::thread::spawn(move || send_once(http, &body));
            agents[victim].kill();
            // Either outcome is valid: the write was never confirmed.
            let _ = torn.join().unwrap();
        }
        let dead: Vec<String> = victims.iter().map(|victim| format!("{}/", agents[*victim].name)).collect();
        let witness = agents.iter().find(|agent| agent.is_up()).unwrap().http;
        until(witness, "the dead are not passing", |now| {
            !now.iter().any(|it| dead.iter().any(|name| it.starts_with(name)))
        })
        .await;
        confirmed.append(&mut register(&agents, round + ROUNDS).await);
        for victim in victims {
            agents[victim].revive(&seeds);
        }
    }
    for agent in &agents {
        until(agent.http, "all that was confirmed is passing", |now| now.is_superset(&confirmed)).await;
    }
    assert!(confirmed.len() >= AGENTS * ROUNDS * PER_ROUND, "{}", confirmed.len());
}

/// Sends a request that may fail: the other side may be killed at any moment.
fn send_once(addr: SocketAddr, body: &str) -> std::io::Result<usize> {
    let mut stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    write!(
        stream,
        "PUT /v1/agent/service/register HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )?;
    stream.read(&mut [0; 1024])
}
