//! The clients on one host. Each looks up a service at the local agent, and connects to every instance that it is offered.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use serde::Deserialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::ledger::{Client, Ledger, Sample};
use super::machine::HTTP;
use crate::drill::expectations::{Lookup, Port};
use crate::support::Http as _;

const TIMEOUT: Duration = Duration::from_secs(5);
const BLOCKING_WAIT: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The offered instances, each with its address if the agent has one for it.
type Offers = Vec<(Port, Option<IpAddr>)>;

/// How much work the clients do.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    /// Time between a client's samples. The measured delays include it.
    pub(super) pause: Duration,
    /// How long the clients on a host share a successful connection attempt, or the address of an SRV target.
    pub(super) reuse: Duration,
}

pub(super) struct Clients {
    pace: Pace,
    start: Instant,
    ledger: Arc<Mutex<Ledger>>,
    reached: Mutex<BTreeMap<SocketAddr, Instant>>,
    targets: Mutex<BTreeMap<Name, (IpAddr, Instant)>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    node: Endpoint,
    service: Endpoint,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Endpoint {
    address: String,
    #[serde(default)]
    port: Port,
}

impl Clients {
    pub(super) fn new(pace: Pace, start: Instant, ledger: Arc<Mutex<Ledger>>) -> Arc<Clients> {
        Arc::new(Clients { pace, start, ledger, reached: Mutex::default(), targets: Mutex::default() })
    }

    /// Runs until it is aborted. The calling thread must be in the host's network.
    pub(super) async fn run(self: Arc<Self>, client: Client) {
        if client.lookup == Lookup::BlockingQuery {
            return self.watch(client).await;
        }
        // The clients take their samples at different moments.
        sleep(self.pace.pause.mul_f64(fastrand::f64())).await;
        loop {
            let sent = self.start.elapsed();
            let offers = if client.lookup == Lookup::Dns {
                timeout(TIMEOUT, self.resolve(client.service)).await.ok().flatten()
            } else {
                passing(client.service, "", TIMEOUT).await.map(|(offers, _)| offers)
            };
            self.record(client, sent, offers);
            sleep(self.pace.pause).await;
        }
    }

    /// The client of a blocking query keeps using its latest answer, so that answer is sampled until the next one comes.
    async fn watch(self: Arc<Self>, client: Client) {
        let (mut parameters, mut latest) = (String::new(), None::<Offers>);
        loop {
            let (sent, current) = (self.start.elapsed(), parameters.clone());
            let mut request = pin!(passing(client.service, &current, BLOCKING_WAIT + TIMEOUT));
            let response = loop {
                match timeout(self.pace.pause, &mut request).await {
                    Ok(response) => break response,
                    Err(_) if latest.is_some() => self.record(client, self.start.elapsed(), latest.clone()),
                    Err(_) => {}
                }
            };
            if let Some((offers, index)) = response {
                parameters = format!("&wait={}s&index={index}", BLOCKING_WAIT.as_secs());
                latest = Some(offers);
                self.record(client, self.start.elapsed(), latest.clone());
            } else {
                (parameters, latest) = (String::new(), None);
                self.record(client, sent, None);
                sleep(self.pace.pause).await;
            }
        }
    }

    /// Connects in the background, so that a dead address does not delay the next lookup.
    fn record(self: &Arc<Self>, client: Client, sent: Duration, offers: Option<Offers>) {
        let (clients, received) = (Arc::clone(self), self.start.elapsed());
        tokio::spawn(async move {
            let offered = match offers {
                Some(offers) => Some(clients.connect_to_all(offers).await),
                None => None,
            };
            let sample = Sample { sent, received, checked: clients.start.elapsed(), offered };
            clients.ledger.lock().unwrap().add(client, sample);
        });
    }

    async fn connect_to_all(&self, offers: Offers) -> BTreeMap<Port, bool> {
        let (mut results, mut attempts) = (BTreeMap::new(), Vec::new());
        for (port, ip) in offers {
            *results.entry(port).or_insert(true) &= ip.is_some();
            let Some(addr) = ip.map(|ip| SocketAddr::new(ip, port)) else { continue };
            if self.reached.lock().unwrap().get(&addr).is_none_or(|at| at.elapsed() > self.pace.reuse) {
                attempts.push((addr, tokio::spawn(leads_to_instance(addr))));
            }
        }
        for (addr, attempt) in attempts {
            if let Ok(Some(at)) = attempt.await {
                self.reached.lock().unwrap().insert(addr, at);
            } else {
                results.insert(addr.port(), false);
            }
        }
        results
    }

    /// Looks up the SRV records, and then the address of each target. Uses TCP, because a UDP response may omit instances.
    async fn resolve(&self, service: &str) -> Option<Offers> {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, 8600)).await.ok()?;
        let name = Name::from_ascii(format!("{service}.service.consul.")).unwrap();
        let records = query(&mut stream, &[name], RecordType::SRV).await?.pop()?;
        let srv = |record| if let RData::SRV(srv) = record { Some((srv.port, srv.target)) } else { None };
        let instances: Vec<(Port, Name)> = records.into_iter().filter_map(srv).collect();
        let mut known = self.targets.lock().unwrap().clone();
        known.retain(|_, (_, at)| at.elapsed() <= self.pace.reuse);
        let unknown: BTreeSet<&Name> =
            instances.iter().map(|(_, target)| target).filter(|it| !known.contains_key(*it)).collect();
        let unknown: Vec<Name> = unknown.into_iter().cloned().collect();
        for (target, records) in unknown.iter().zip(query(&mut stream, &unknown, RecordType::A).await?) {
            known.extend(
                records.iter().find_map(RData::ip_addr).map(|ip| (target.clone(), (ip, Instant::now()))),
            );
        }
        let offers =
            instances.iter().map(|(port, target)| (*port, known.get(target).map(|(ip, _)| *ip))).collect();
        *self.targets.lock().unwrap() = known;
        Some(offers)
    }
}

/// The answer records for each name, or `None` if a query failed. Sends all queries at once, because a round trip for each
/// can take seconds in total on a busy machine.
async fn query(stream: &mut TcpStream, names: &[Name], kind: RecordType) -> Option<Vec<Vec<RData>>> {
    let mut queries = Vec::new();
    for (id, name) in (0_u8..).zip(names) {
        let mut bytes = vec![0, id, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        name.iter().for_each(|label| bytes.extend([&[label.len() as u8], label].concat()));
        bytes.extend([0, 0, u16::from(kind) as u8, 0, 1]);
        queries.extend([0, bytes.len() as u8].into_iter().chain(bytes));
    }
    stream.write_all(&queries).await.ok()?;
    let mut answers = vec![Vec::new(); names.len()];
    for _ in names {
        let mut bytes = vec![0; stream.read_u16().await.ok()?.into()];
        stream.read_exact(&mut bytes).await.ok()?;
        let message = Message::from_vec(&bytes).ok()?;
        if !matches!(message.metadata.response_code, ResponseCode::NoError | ResponseCode::NXDomain) {
            return None;
        }
        *answers.get_mut(usize::from(message.metadata.id))? =
            message.answers.iter().map(|it| it.data.clone()).collect();
    }
    Some(answers)
}

/// The passing instances, and the index. With `stale`, Consul answers in more situations.
async fn passing(service: &str, parameters: &str, within: Duration) -> Option<(Offers, String)> {
    let path = format!("/v1/health/service/{service}?passing&stale{parameters}");
    let response = HTTP.get(&path).attempt(within).await.ok().filter(|it| it.status == 200)?;
    let offer = |Entry { node, service }| {
        let address = if service.address.is_empty() { node.address } else { service.address };
        (service.port, address.parse().ok())
    };
    let entries: Vec<Entry> = serde_json::from_slice(&response.body).ok()?;
    Some((entries.into_iter().map(offer).collect(), response.headers.get("x-consul-index")?.clone()))
}

/// When the server at this address responded with the ID of the instance that has this port. Tries twice.
async fn leads_to_instance(addr: SocketAddr) -> Option<Instant> {
    for pause in [Duration::ZERO, RETRY_PAUSE] {
        sleep(pause).await;
        let response = addr.get("/").attempt(CONNECT_TIMEOUT).await;
        if response.is_ok_and(|it| it.text() == addr.port().to_string()) {
            return Some(Instant::now());
        }
    }
    None
}
