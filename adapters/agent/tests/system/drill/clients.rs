//! The clients of one agent. They retry after errors, and report every successful response.

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::RData;
use serde_json::{Deserializer, Value};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::expectations::{Expectations, Lookup, Port};
use crate::support::{Http as _, Response};

const PAUSE: Duration = Duration::from_millis(150);
const TIMEOUT: Duration = Duration::from_secs(20);
/// Time from a change at the agent until the client of a blocking query or a handler has read it.
const DELIVERY: Duration = Duration::from_secs(1);
const HEALTHY: &str = "/v1/health/service/web?passing";

pub(super) struct Clients {
    pub(super) agent: &'static str,
    pub(super) ip: Ipv4Addr,
    /// The file to which the agent's handler appends its input.
    pub(super) handled: PathBuf,
    pub(super) expected: Expectations,
}

impl Clients {
    /// Runs until it is aborted.
    pub(super) async fn run(self) {
        tokio::join!(
            self.poll_dns(),
            self.poll_http(),
            self.watch(),
            self.follow_handler(),
            self.hold_lock()
        );
    }

    async fn call(&self, method: &str, path: &str, body: &str) -> Option<Response> {
        let response =
            SocketAddr::from((self.ip, 8500)).request(method, path).body(body).attempt(TIMEOUT).await;
        response.ok().filter(|response| response.status == 200)
    }

    async fn poll_dns(&self) {
        loop {
            let sent = Instant::now();
            if let Ok(Some(ports)) = timeout(TIMEOUT, resolve(self.ip, "web")).await {
                self.expected.observe(self.agent, Lookup::Dns, sent, ports);
            }
            sleep(PAUSE).await;
        }
    }

    async fn poll_http(&self) {
        loop {
            let sent = Instant::now();
            if let Some(response) = self.call("GET", HEALTHY, "").await {
                self.expected.observe(self.agent, Lookup::Http, sent, passing(&response.json()));
            }
            sleep(PAUSE).await;
        }
    }

    /// Keeps its index when the agent restarts, as Consul's clients do.
    async fn watch(&self) {
        let mut index = "0".to_owned();
        loop {
            let sent = Instant::now();
            let Some(response) = self.call("GET", &format!("{HEALTHY}&index={index}"), "").await else {
                sleep(PAUSE).await;
                continue;
            };
            index.clone_from(&response.headers["x-consul-index"]);
            let earliest = sent.max(Instant::now() - DELIVERY);
            self.expected.observe(self.agent, Lookup::BlockingQuery, earliest, passing(&response.json()));
        }
    }

    async fn follow_handler(&self) {
        let mut offset = 0;
        loop {
            let bytes = fs::read(&self.handled).unwrap_or_default();
            // The last line may be incomplete. So may any other, if the agent was killed while it ran the handler.
            for line in
                bytes[offset..].split_inclusive(|byte| *byte == b'\n').filter(|it| it.ends_with(b"\n"))
            {
                offset += line.len();
                if let Some(Ok(list)) = Deserializer::from_slice(line).into_iter().next() {
                    self.expected.observe(
                        self.agent,
                        Lookup::Handler,
                        Instant::now() - DELIVERY,
                        passing(&list),
                    );
                }
            }
            sleep(PAUSE).await;
        }
    }

    /// Holds a lock with a session that depends on the agent's node, as Vault does.
    async fn hold_lock(&self) {
        let key = format!("/v1/kv/locks/{}", self.ip);
        let mut session = None;
        loop {
            sleep(PAUSE).await;
            let sent = Instant::now();
            let Some(id) = &session else {
                session = self.acquire(&key).await;
                continue;
            };
            if let Some(response) = self.call("GET", &key, "").await {
                let is_held = response.json()[0]["Session"] == **id;
                self.expected.observe_lock(self.agent, sent, is_held);
                session = session.filter(|_| is_held);
            }
        }
    }

    async fn acquire(&self, key: &str) -> Option<String> {
        // An earlier attempt may have succeeded without a response.
        self.call("DELETE", key, "").await?;
        let created = self.call("PUT", "/v1/session/create", r#"{"LockDelay": "1ms"}"#).await?.json();
        let id = created["ID"].as_str().unwrap();
        (self.call("PUT", &format!("{key}?acquire={id}"), "").await?.json() == true).then(|| id.to_owned())
    }
}

/// The instances that DNS offers. Uses TCP, because a UDP response may omit instances.
async fn resolve(ip: Ipv4Addr, service: &str) -> Option<BTreeSet<Port>> {
    let header: &[u8] = b"\0\x01\0\0\0\x01\0\0\0\0\0\0";
    let query =
        [header, &[service.len() as u8], service.as_bytes(), b"\x07service\x06consul\0\0\x21\0\x01"].concat();
    let mut stream = TcpStream::connect((ip, 8600)).await.ok()?;
    stream.write_all(&[&[0, query.len() as u8], query.as_slice()].concat()).await.ok()?;
    let mut bytes = vec![0; stream.read_u16().await.ok()?.into()];
    stream.read_exact(&mut bytes).await.ok()?;
    let message = Message::from_vec(&bytes).unwrap();
    let ports = message.answers.iter().filter_map(|record| match &record.data {
        RData::SRV(srv) => Some(srv.port),
        _ => None,
    });
    (message.metadata.response_code != ResponseCode::ServFail).then(|| ports.collect())
}

/// The passing instances in a list from `/v1/health/service`.
fn passing(list: &Value) -> BTreeSet<Port> {
    let passes =
        |entry: &&Value| entry["Checks"].as_array().unwrap().iter().all(|it| it["Status"] == "passing");
    let port = |entry: &Value| entry["Service"]["Port"].as_u64().unwrap().try_into().unwrap();
    list.as_array().unwrap().iter().filter(passes).map(port).collect()
}
