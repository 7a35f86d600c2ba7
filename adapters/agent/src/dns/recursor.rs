//! Other name servers, asked for names that are not ours (`adapters/agent/docs/dns.md#recursors`).

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::decode::{Content, Decoder, HEAD, Received};
use super::encode::query;
use super::name::Name;
use super::record::{Edns, IN, Rcode, Record};
use super::request::{Request, bit};
use super::truncate::{SizeLimit, Transport};

/// Records taken from one answer; further ones are left out.
const RECORDS_MAX: usize = 1000;
/// Bytes of an answer.
const ANSWER_MAX: usize = 65_535;
/// Bytes of a datagram that arrives in one piece everywhere; what does not fit is asked for by TCP.
const PAYLOAD: u16 = 1232;
/// A question that got lost is asked again; on a host's own network that is soon enough.
const ATTEMPTS: u32 = 2;

/// The servers, in the order in which they are asked.
pub(super) struct Recursors {
    addrs: Vec<SocketAddr>,
    /// Time for each of them before the next is asked.
    timeout: Duration,
}

/// What is asked. Each time it has another number.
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
    pub(super) const fn new(addrs: Vec<SocketAddr>, timeout: Duration) -> Recursors {
        Recursors { addrs, timeout }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.addrs.is_empty()
    }

    /// What the first of them that answers says to a client's question, as a message for the client, which has this
    /// room; `None`: all fail.
    pub(super) async fn forward(
        &self,
        request: &Request,
        transport: Transport,
        room: SizeLimit,
    ) -> Option<Vec<u8>> {
        let payload = u16::try_from(room.bytes).unwrap_or(u16::MAX);
        let edns = request.edns.clone().map(|edns| Edns { payload: edns.payload.min(payload), ..edns });
        let bits = request.bits | bit::RECURSION_DESIRED;
        let question = Question { bits, name: &request.name, kind: request.kind, class: request.class, edns };
        let mut answer = self.ask(question, transport == Transport::Tcp).await?;
        answer[..2].copy_from_slice(&request.id.to_be_bytes());
        Some(answer)
    }

    /// The addresses that a name of others has, and the names between; `None`: nobody says.
    pub(super) async fn resolve(&self, name: &Name, kind: u16) -> Option<Vec<Record>> {
        let edns = Some(Edns { payload: PAYLOAD, version: 0, dnssec: false, subnet: None });
        let question = |edns| Question { bits: bit::RECURSION_DESIRED, name, kind, class: IN, edns };
        let mut answer = self.ask(question(edns), false).await?;
        if is_truncated(&answer) {
            answer = self.ask(question(None), true).await.unwrap_or(answer);
        }
        Some(records(&answer))
    }

    /// Asks one server after another until one answers, by TCP if the answer has to be whole.
    async fn ask(&self, mut question: Question<'_>, whole: bool) -> Option<Vec<u8>> {
        for addr in &self.addrs {
            let mut answer = self.exchange(*addr, &question, whole).await;
            // A server that does not know EDNS, which may not even repeat the question (RFC 6891, section 7).
            if question.edns.is_some() && answer.as_ref().is_some_and(|answer| is_puzzled(answer)) {
                let edns = question.edns.take();
                answer = self.exchange(*addr, &question, whole).await;
                question.edns = edns;
            }
            if let Some(answer) = answer.filter(|answer| is_final(answer)) {
                return Some(answer);
            }
        }
        None
    }

    async fn exchange(&self, addr: SocketAddr, question: &Question<'_>, whole: bool) -> Option<Vec<u8>> {
        let query = question.message()?;
        if whole {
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
            match timeout(self.timeout / ATTEMPTS, hear(&socket, query)).await {
                Ok(Ok(answer)) => return Some(answer),
                // The server cannot be reached.
                Ok(Err(_)) => return None,
                Err(_) => {}
            }
        }
        None
    }
}

/// Waits for the answer to a query; what else comes is passed over.
async fn hear(socket: &UdpSocket, query: &[u8]) -> io::Result<Vec<u8>> {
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

/// Whether a message answers a query, or says with its head alone that the query was not understood.
fn is_reply(query: &[u8], answer: &[u8]) -> bool {
    let bare = || {
        answer.len() >= HEAD && answer[..2] == query[..2] && answer[2] & 0x80 != 0 && answer[4..6] == [0, 0]
    };
    is_answer(query, answer) || bare() && is_puzzled(answer)
}

/// Whether a message answers a query: the same number, and the same question.
pub(super) fn is_answer(query: &[u8], answer: &[u8]) -> bool {
    let Some((head, question)) = query.split_first_chunk::<HEAD>() else { return false };
    // Behind the question of a query there is nothing, or an OPT record, which begins with a zero.
    let end = question.iter().position(|byte| *byte == 0).map_or(question.len(), |zero| zero + 5);
    let question = &question[..end.min(question.len())];
    let Some((other, rest)) = answer.split_first_chunk::<HEAD>() else { return false };
    let Some(repeated) = rest.get(..question.len()) else { return false };
    head[..2] == other[..2]
        && other[2] & 0x80 != 0
        && other[4..6] == [0, 1]
        && repeated.eq_ignore_ascii_case(question)
}

/// Whether others need not be asked any more.
pub(super) fn is_final(answer: &[u8]) -> bool {
    let rcode = answer[3] & 0xf;
    rcode == Rcode::NoError as u8 || rcode == Rcode::NxDomain as u8
}

/// Whether an answer says that the query was not understood.
fn is_puzzled(answer: &[u8]) -> bool {
    let rcode = answer[3] & 0xf;
    rcode == Rcode::FormErr as u8 || rcode == Rcode::NotImp as u8
}

fn is_truncated(answer: &[u8]) -> bool {
    u16::from_be_bytes([answer[2], answer[3]]) & bit::TRUNCATED != 0
}

/// The addresses and further names in an answer; none of one that is malformed.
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

fn answers(message: &[u8]) -> Option<Vec<Received>> {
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
