//! Truncates an answer to its size limit (`adapters/agent/docs/dns.md#response-size`): which records are dropped first, and when
//! `TC` is set.

use tidings_agent_config::{DnsConfig, Truncation};

use super::encode::{Part, Style, encode, mark_truncated};
use super::maps::Set;
use super::name::Name;
use super::record::{Data, Record, Reply};
use super::request::Request;

/// The default UDP payload size.
pub(super) const DATAGRAM: usize = 512;
/// The largest UDP payload over IPv4, whatever the client advertises.
const DATAGRAM_MAX: usize = 65_507;
/// The default payload limit towards other hosts. Larger datagrams risk fragment loss and amplification attacks.
const DATAGRAM_REMOTE: usize = 1232;
/// Maximum bytes of a message over TCP.
const STREAM_MAX: usize = 65_535;
/// Bytes of the smallest record.
pub(super) const RECORD_MIN: usize = 14;
/// Minimum bytes before a record's data: name pointer, type, class, TTL and length.
const RECORD_HEAD: usize = 12;

/// Interpolation steps in the search for the number of answers that fit.
const GUESSES: u32 = 4;

/// How a query arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    Udp,
    /// By UDP on this host, where nothing is lost or forged.
    Local,
    Tcp,
}

/// The limits on one answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SizeLimit {
    pub(super) bytes: usize,
    /// Maximum answer records, for replies to which that limit applies.
    pub(super) answers: Option<usize>,
}

impl SizeLimit {
    /// The limits for a request.
    pub(super) fn of(request: &Request, transport: Transport, config: &DnsConfig) -> SizeLimit {
        let most = match transport {
            Transport::Tcp => return SizeLimit { bytes: STREAM_MAX, answers: None },
            Transport::Udp => config.max_udp_size.unwrap_or(DATAGRAM_REMOTE),
            Transport::Local => config.max_udp_size.unwrap_or(DATAGRAM_MAX),
        };
        let payload = request.edns.as_ref().map_or(DATAGRAM, |edns| usize::from(edns.payload));
        if payload <= DATAGRAM {
            SizeLimit { bytes: DATAGRAM, answers: Some(config.udp_answer_limit) }
        } else {
            SizeLimit { bytes: payload.min(most), answers: None }
        }
    }

    /// As many records as could ever fit.
    pub(super) const fn records(self) -> usize {
        self.bytes / RECORD_MIN
    }
}

/// Encodes as much of a reply as fits.
pub(super) fn fitted(
    request: &Request,
    reply: &Reply,
    room: SizeLimit,
    style: Style,
    truncation: Truncation,
) -> Vec<u8> {
    let limit = room.answers.filter(|_| reply.counted).unwrap_or(usize::MAX);
    let counted = reply.answers.len().min(limit);
    let possible = counted.min(room.records());
    if possible == reply.answers.len() && reply.additionals.len() <= room.records() {
        let all = Part { reply, answers: &reply.answers, additionals: reply.additionals.iter().collect() };
        let answer = encode(request, &all, style);
        if answer.len() <= room.bytes {
            return marked(answer, reply.shortened && truncation != Truncation::Unsaid);
        }
    }
    let (answers, answer) = most(request, reply, &reply.answers[..possible], room, style);
    let by_limit = counted < reply.answers.len();
    let by_size = answers < counted || reply.shortened && !by_limit;
    let sets_tc = match truncation {
        Truncation::Unsaid => false,
        Truncation::BySize => by_size,
        Truncation::Said => by_size || by_limit,
    };
    marked(answer, sets_tc)
}

/// The most answers that fit, and the message with them. Of the additional records only addresses of names in
/// these answers are kept.
fn most(
    request: &Request,
    reply: &Reply,
    answers: &[Record],
    room: SizeLimit,
    style: Style,
) -> (usize, Vec<u8>) {
    let with = |count: usize| {
        let answers = &answers[..count];
        encode(request, &Part { reply, answers, additionals: addresses(reply, answers) }, style)
    };
    // The bounds of the search.
    let (mut fits, mut fails) = (0, possible(answers, room.bytes) + 1);
    let (mut best, mut tries) = (None, 0);
    let mut next = fails - 1;
    while fits + 1 < fails {
        let message = with(next);
        let len = message.len();
        if len <= room.bytes {
            (fits, best) = (next, Some(message));
        } else {
            fails = next;
        }
        tries += 1;
        // Records are usually of similar size; if not, fall back to bisection.
        let guess = if tries <= GUESSES { next * room.bytes / len.max(1) } else { fits.midpoint(fails) };
        next = guess.clamp(fits + 1, (fails - 1).max(fits + 1));
    }
    (fits, best.unwrap_or_else(|| with(0)))
}

/// Bytes that a record takes at least, with the best name compression.
pub(super) fn least(record: &Record) -> usize {
    match &record.data {
        // Only these names are never compressed.
        Data::Srv { target, .. } => RECORD_HEAD + 6 + target.wire().len(),
        _ => RECORD_HEAD,
    }
}

/// How many of these answers could fit, with the best name compression.
fn possible(answers: &[Record], bytes: usize) -> usize {
    let mut taken = 0;
    let fits = |record: &&Record| {
        taken += least(record);
        taken <= bytes
    };
    answers.iter().take_while(fits).count()
}

fn addresses<'a>(reply: &'a Reply, answers: &[Record]) -> Vec<&'a Record> {
    let named = |record: &Record| match &record.data {
        Data::Srv { target, .. } | Data::Ns(target) => Some(target.clone()),
        _ => None,
    };
    let named: Set<Name> = answers.iter().chain(&reply.authorities).filter_map(named).collect();
    let is_needed = |record: &&Record| !matches!(record.data, Data::Txt(_)) && named.contains(&record.owner);
    reply.additionals.iter().filter(is_needed).collect()
}

fn marked(mut answer: Vec<u8>, truncated: bool) -> Vec<u8> {
    if truncated {
        mark_truncated(&mut answer);
    }
    answer
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::Message;

    use super::super::record::{Edns, kind};
    use super::*;

    fn config() -> DnsConfig {
        let settings =
            tidings_agent_config::Settings { dev: true, ..tidings_agent_config::Settings::default() };
        tidings_agent_config::resolve(&settings, &mut |_| {}).unwrap().registry.dns.unwrap()
    }

    fn request(payload: Option<u16>) -> Request {
        let edns = payload.map(|payload| Edns { payload, version: 0, dnssec: false, subnet: None });
        let name = Name::parse("many.service.consul").unwrap();
        Request { id: 1, bits: 0, name, kind: kind::SRV, class: 1, edns }
    }

    /// Forty instances as in the recording: 2,448 bytes without TXT records, and 5,539 with them.
    fn forty() -> Reply {
        let (zone, owner) = (Name::parse("consul").unwrap(), Name::parse("many.service.consul").unwrap());
        let node = zone.with("alpha.node.dc1").unwrap();
        let mut reply = Reply { counted: true, ..Reply::of(Vec::new()) };
        for n in 1..=40_u8 {
            let target = zone.with(&format!("0a0200{n:02x}.addr.dc1")).unwrap();
            let data = Data::Srv { weight: 1, port: 9000, target: target.clone() };
            reply.answers.push(Record { owner: owner.clone(), ttl: 0, data });
            reply.additionals.push(Record { owner: target, ttl: 0, data: Data::A([10, 2, 0, n].into()) });
            for text in ["rack=r1", "os=linux", "consul-network-segment="] {
                let data = Data::Txt(text.into());
                reply.additionals.push(Record { owner: node.clone(), ttl: 0, data });
            }
        }
        reply
    }

    const STYLE: Style = Style { compress: true, recursion: false, question: true };

    #[test]
    fn as_many_answers_are_kept_as_the_recording_has() {
        use Transport::{Local, Tcp, Udp};
        use Truncation::{BySize, Said, Unsaid};
        let reply = forty();
        let cases = [
            // Payload size, transport, truncation mode; then answers, additionals, bytes and TC.
            (None, Udp, BySize, (3, 3, 217, false)),
            (None, Udp, Said, (3, 3, 217, true)),
            (Some(512), Udp, BySize, (3, 4, 228, false)),
            (Some(1232), Udp, Unsaid, (19, 20, 1188, false)),
            (Some(1232), Udp, BySize, (19, 20, 1188, true)),
            (Some(4096), Local, Said, (40, 41, 2448, false)),
            (Some(4096), Udp, BySize, (19, 20, 1188, true)),
            (Some(1232), Tcp, Said, (40, 161, 5539, false)),
        ];
        for (payload, transport, truncation, expected) in cases {
            let request = request(payload);
            let bytes =
                fitted(&request, &reply, SizeLimit::of(&request, transport, &config()), STYLE, truncation);
            let message = Message::from_vec(&bytes).unwrap();
            let additionals = message.additionals.len() + usize::from(message.edns.is_some());
            let found = (message.answers.len(), additionals, bytes.len(), message.metadata.truncation);
            assert_eq!(found, expected, "{payload:?} {transport:?} {truncation:?}");
        }
    }

    #[test]
    fn an_answer_that_alone_is_too_large_is_left_to_a_stream() {
        let (owner, data) = (Name::parse("a.node.consul").unwrap(), Data::Txt("x".repeat(640)));
        let record = Record { owner, ttl: 0, data };
        let reply = Reply { additionals: vec![record.clone(); 100], ..Reply::of(vec![record]) };
        let request = request(None);
        let fitted = |transport| {
            let room = SizeLimit::of(&request, transport, &config());
            let bytes = fitted(&request, &reply, room, STYLE, Truncation::BySize);
            let message = Message::from_vec(&bytes).unwrap();
            (message.answers.len(), message.additionals.len(), message.metadata.truncation)
        };
        assert_eq!(fitted(Transport::Udp), (0, 0, true));
        assert_eq!(fitted(Transport::Tcp), (1, 0, false), "65 KB of texts do not fit; the answer does");
    }

    #[test]
    fn what_a_client_takes_is_believed_within_reason() {
        let mut config = config();
        let small = SizeLimit { bytes: 512, answers: Some(3) };
        for (payload, transport, expected) in [
            (None, Transport::Udp, small),
            (Some(0), Transport::Local, small),
            (Some(1000), Transport::Udp, SizeLimit { bytes: 1000, answers: None }),
            (Some(65_535), Transport::Udp, SizeLimit { bytes: 1232, answers: None }),
            (Some(65_535), Transport::Local, SizeLimit { bytes: 65_507, answers: None }),
            (None, Transport::Tcp, SizeLimit { bytes: 65_535, answers: None }),
        ] {
            assert_eq!(
                SizeLimit::of(&request(payload), transport, &config),
                expected,
                "{payload:?} {transport:?}"
            );
        }
        config.max_udp_size = Some(4096);
        for transport in [Transport::Udp, Transport::Local] {
            assert_eq!(SizeLimit::of(&request(Some(8192)), transport, &config).bytes, 4096);
        }
    }
}
