//! Queries upstream servers for names outside the zone (`adapters/agent/docs/dns.md#recursors`).

pub mod probe;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tidings_agent_member::dns_status::recursor_health::{RecursorError, RecursorHealth};
use tidings_agent_runtime::log::Log;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::decode::{Content, Decoder, HEAD, Received};
use super::encode::query;
use super::loops::{LoopDetector, Looped};
use super::name::Name;
use super::record::{Edns, IN, Rcode, Record, kind};
use super::request::{Request, bit};
use super::truncate::{SizeLimit, Transport};

/// Records taken from one answer; further ones are left out.
const RECORDS_MAX: usize = 1000;
/// Maximum bytes of an answer.
const ANSWER_MAX: usize = 65_535;
/// A UDP payload size that is never fragmented; larger answers are fetched over TCP.
const PAYLOAD: u16 = 1232;
/// UDP attempts per server. On a local network the retry comes soon enough.
const ATTEMPTS: u32 = 2;

/// The servers, in the order in which they are tried.
pub(super) struct Recursors {
    addrs: Vec<SocketAddr>,
    /// Time-out per server.
    timeout: Duration,
    pub(super) loops: LoopDetector,
    /// `None` for the system's name servers, whose failures the caller reports.
    health: Option<Arc<RecursorHealth>>,
    log: Log,
}

/// Why no recursor has answered.
pub(super) enum Failure {
    /// Every recursor sends the query back to this agent.
    Looped,
    Unavailable,
}

/// An upstream question. Each message for it gets a new ID.
struct Question<'a> {
    bits: u16,
    name: &'a Name,
    kind: u16,
    class: u16,
    edns: Option<Edns>,
}

impl Question<'_> {
    /// Its message; `None`: the system has no random bytes.
    fn message(&self) -> Option<Vec<u8>> {
        Some(query(random()?, self.bits, (self.name, self.kind, self.class), self.edns.as_ref()))
    }
}

impl Recursors {
    pub(super) fn new(addrs: Vec<SocketAddr>, timeout: Duration, log: Log) -> Recursors {
        Recursors { addrs, timeout, loops: LoopDetector::new(timeout / 4, log.clone()), health: None, log }
    }

    pub(super) fn reporting_to(self, health: Arc<RecursorHealth>) -> Recursors {
        health.retain(&self.addrs);
        Recursors { health: Some(health), ..self }
    }

    fn record(&self, addr: SocketAddr, result: Result<(), RecursorError>) {
        if let Some(health) = &self.health {
            health.record(addr, result, &self.log);
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.addrs.is_empty()
    }

    /// Forwards a client's question, and returns the first answer within the client's size limit.
    pub(super) async fn forward(
        &self,
        request: &Request,
        transport: Transport,
        room: SizeLimit,
    ) -> Result<Vec<u8>, Failure> {
        let payload = u16::try_from(room.bytes).unwrap_or(u16::MAX);
        let edns = request.edns.clone().map(|edns| Edns { payload: edns.payload.min(payload), ..edns });
        let bits = request.bits | bit::RECURSION_DESIRED;
        let question = Question { bits, name: &request.name, kind: request.kind, class: request.class, edns };
        let mut answer = self.query_servers(question, transport == Transport::Tcp).await?;
        answer[..2].copy_from_slice(&request.id.to_be_bytes());
        Ok(answer)
    }

    /// Resolves an external name to its addresses and CNAME chain; `None` if no server answers.
    pub(super) async fn resolve(&self, name: &Name, kind: u16) -> Option<Vec<Record>> {
        Some(records(&self.query(name, kind).await?))
    }

    /// Returns the response to a query, which is repeated over TCP if it was truncated; `None` if no server answers.
    pub(super) async fn query(&self, name: &Name, kind: u16) -> Option<Vec<u8>> {
        let edns = Some(Edns { payload: PAYLOAD, version: 0, dnssec: false, subnet: None });
        let question = |edns| Question { bits: bit::RECURSION_DESIRED, name, kind, class: IN, edns };
        let mut answer = self.query_servers(question(edns), false).await.ok()?;
        if is_truncated(&answer) {
            answer = self.query_servers(question(None), true).await.unwrap_or(answer);
        }
        Some(answer)
    }

    /// Tries the servers in order until one answers, over TCP if the answer must be complete.
    async fn query_servers(&self, question: Question<'_>, complete: bool) -> Result<Vec<u8>, Failure> {
        let mut failure = Failure::Looped;
        for &addr in &self.addrs {
            let query = self.query_server(addr, &question, complete);
            match self.loops.guard((addr, question.name), query, |probe| self.send_probe(addr, probe)).await {
                Ok(Some(answer)) if is_final(&answer) => {
                    self.record(addr, Ok(()));
                    return Ok(answer);
                }
                Ok(answer) => {
                    self.record(
                        addr,
                        Err(answer.map_or(RecursorError::NoResponse, |_| RecursorError::ErrorResponse)),
                    );
                    failure = Failure::Unavailable;
                }
                Err(Looped) => {}
            }
        }
        Err(failure)
    }

    async fn query_server(
        &self,
        addr: SocketAddr,
        question: &Question<'_>,
        complete: bool,
    ) -> Option<Vec<u8>> {
        let answer = self.exchange(addr, question, complete).await?;
        // A server that does not know EDNS, which may not even repeat the question (RFC 6891, section 7).
        if question.edns.is_some() && is_not_understood(&answer) {
            return self.exchange(addr, &Question { edns: None, ..*question }, complete).await;
        }
        Some(answer)
    }

    /// Sends a loop probe. Its response does not matter.
    async fn send_probe(&self, addr: SocketAddr, name: Name) {
        let question =
            Question { bits: bit::RECURSION_DESIRED, name: &name, kind: kind::TXT, class: IN, edns: None };
        self.exchange(addr, &question, false).await;
    }

    async fn exchange(&self, addr: SocketAddr, question: &Question<'_>, complete: bool) -> Option<Vec<u8>> {
        let query = question.message()?;
        if complete {
            let answer = timeout(self.timeout, by_stream(addr, &query)).await.ok()??;
            return is_reply(&query, &answer).then_some(answer);
        }
        self.by_datagram(addr, &query).await
    }

    /// Every question has a socket, and with it a port, of its own.
    async fn by_datagram(&self, addr: SocketAddr, query: &[u8]) -> Option<Vec<u8>> {
        let any: IpAddr =
            if addr.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind((any, 0)).await.ok()?;
        socket.connect(addr).await.ok()?;
        for _ in 0..ATTEMPTS {
            socket.send(query).await.ok()?;
            match timeout(self.timeout / ATTEMPTS, receive_answer(&socket, query)).await {
                Ok(Ok(answer)) => return Some(answer),
                // The server cannot be reached.
                Ok(Err(_)) => return None,
                Err(_) => {}
            }
        }
        None
    }
}

/// Waits for the answer to a query, and ignores other datagrams.
async fn receive_answer(socket: &UdpSocket, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut answer = vec![0; ANSWER_MAX];
    loop {
        let len = socket.recv(&mut answer).await?;
        if is_reply(query, &answer[..len]) {
            answer.truncate(len);
            return Ok(answer);
        }
    }
}

async fn by_stream(addr: SocketAddr, query: &[u8]) -> Option<Vec<u8>> {
    let mut stream = TcpStream::connect(addr).await.ok()?;
    let mut framed = u16::try_from(query.len()).ok()?.to_be_bytes().to_vec();
    framed.extend_from_slice(query);
    stream.write_all(&framed).await.ok()?;
    let len = stream.read_u16().await.ok()?;
    let mut answer = vec![0; usize::from(len)];
    stream.read_exact(&mut answer).await.ok()?;
    Some(answer)
}

/// Whether a message answers a query, or rejects it with a bare header.
fn is_reply(query: &[u8], answer: &[u8]) -> bool {
    let bare = || {
        answer.len() >= HEAD && answer[..2] == query[..2] && answer[2] & 0x80 != 0 && answer[4..6] == [0, 0]
    };
    is_answer(query, answer) || bare() && is_not_understood(answer)
}

/// Whether a message answers a query: the same ID, and the same question.
pub(super) fn is_answer(query: &[u8], answer: &[u8]) -> bool {
    let Some((head, question)) = query.split_first_chunk::<HEAD>() else { return false };
    // After the question of a query there is nothing, or an OPT record, which begins with a zero.
    let end = question.iter().position(|byte| *byte == 0).map_or(question.len(), |zero| zero + 5);
    let question = &question[..end.min(question.len())];
    let Some((other, rest)) = answer.split_first_chunk::<HEAD>() else { return false };
    let Some(repeated) = rest.get(..question.len()) else { return false };
    head[..2] == other[..2]
        && other[2] & 0x80 != 0
        && other[4..6] == [0, 1]
        && repeated.eq_ignore_ascii_case(question)
}

/// Whether this answer makes trying further servers unnecessary.
pub(super) fn is_final(answer: &[u8]) -> bool {
    let rcode = answer[3] & 0xf;
    rcode == Rcode::NoError as u8 || rcode == Rcode::NxDomain as u8
}

/// Whether an answer reports that the query was not understood.
fn is_not_understood(answer: &[u8]) -> bool {
    let rcode = answer[3] & 0xf;
    rcode == Rcode::FormErr as u8 || rcode == Rcode::NotImp as u8
}

fn is_truncated(answer: &[u8]) -> bool {
    u16::from_be_bytes([answer[2], answer[3]]) & bit::TRUNCATED != 0
}

/// The addresses and CNAMEs in an answer; empty if it is malformed.
pub(super) fn records(answer: &[u8]) -> Vec<Record> {
    answers(answer)
        .unwrap_or_default()
        .into_iter()
        .filter_map(|Received { owner, ttl, content }| match content {
            Content::Data(data) => Some(Record { owner, ttl, data }),
            _ => None,
        })
        .take(RECORDS_MAX)
        .collect()
}

pub(super) fn answers(message: &[u8]) -> Option<Vec<Received>> {
    let count = u16::from_be_bytes(*message.get(6..)?.first_chunk()?);
    let mut decoder = Decoder::new(message);
    decoder.question()?;
    (0..count).map(|_| decoder.record()).collect()
}

/// An unpredictable number; `None`: the system has no random bytes.
fn random() -> Option<u16> {
    let mut bytes = [0; 2];
    getrandom::fill(&mut bytes).ok()?;
    Some(u16::from_be_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_known_by_its_number_and_question() {
        let name = Name::parse("www.example.com").unwrap();
        let query = query(7, 0, (&name, 1, 1), None);
        let mut answer = query.clone();
        assert!(!is_answer(&query, &answer), "it is the query itself");
        answer[2] |= 0x80;
        assert!(is_answer(&query, &answer) && is_answer(&query, &[&answer[..], b"more"].concat()));
        answer[13] = b'W';
        assert!(is_answer(&query, &answer), "spelt in another way");
        for at in [0, 1, 5, 14, answer.len() - 3] {
            let mut other = answer.clone();
            other[at] ^= 1;
            assert!(!is_answer(&query, &other), "byte {at}");
        }
        for len in 0..answer.len() {
            assert!(!is_answer(&query, &answer[..len]));
        }
    }
}
