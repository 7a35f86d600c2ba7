//! The mDNS messages (RFC 6762) by which members discover each other, compatible with Serf's
//! (`adapters/agent/docs/process.md#auto-discovery-on-the-local-network-mdns`).
//!
//! A question is multicast and the answer unicast, so the querier needs no fixed port. Parsing is bounded, and an
//! answer is only a hint: the join shows whether there is a member.

use std::net::{IpAddr, SocketAddr};

use super::decode::{Content, Decoder, HEAD};
use super::encode::{Part, Style, encode, query};
use super::name::Name;
use super::record::{Data, IN, Record, Reply, kind};
use super::request::{Request, bit};

/// The port of multicast DNS.
pub const PORT: u16 = 5353;

/// Questions of one message that are parsed.
const QUESTIONS_MAX: u16 = 32;
/// Records of one message that are parsed.
const RECORDS_MAX: u16 = 64;
/// Maximum bytes of a DNS label.
const LABEL_MAX: usize = 63;
/// TTL in seconds for queriers that would miss an update (RFC 6762, section 6.7).
const TTL: u32 = 10;
/// The bit in a question's class that requests a unicast response.
const UNICAST_RESPONSE: u16 = 1 << 15;
/// Any class.
const ANY_CLASS: u16 = 255;

/// A cluster, by its discovery name.
#[derive(Clone, Debug)]
pub struct Cluster {
    name: String,
    /// `_serf_NAME._tcp.local`
    service: Name,
    /// The name under which all services of a network are listed.
    services: Name,
}

/// The records that an agent announces.
#[derive(Clone, Debug)]
pub struct Announced {
    instance: Name,
    reply: Reply,
    /// The reply to a service type enumeration (RFC 6763, 9).
    listing: Reply,
}

/// An answer, and whether to multicast it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MdnsResponse {
    pub message: Vec<u8>,
    pub is_for_all: bool,
}

impl Cluster {
    /// Returns `None` if the name does not fit into a DNS name.
    pub fn new(name: &str) -> Option<Cluster> {
        let service = Name::parse(&format!("_serf_{name}._tcp.local"))?;
        let services = Name::parse("_services._dns-sd._udp.local")?;
        Some(Cluster { name: name.to_owned(), service, services })
    }

    /// The query for the cluster's members.
    pub fn question(&self) -> Vec<u8> {
        query(0, 0, (&self.service, kind::PTR, IN), None)
    }

    /// The records for a member with this name and address.
    pub fn announce(&self, member: &str, addr: SocketAddr) -> Option<Announced> {
        // Most names are one label. If the cluster's name is long too, a long name must be shortened.
        let mut labels = member.as_bytes().chunks(LABEL_MAX);
        let full_name = Name::of_labels(labels.clone().chain(self.service.labels()));
        let instance =
            full_name.or_else(|| Name::of_labels(labels.next().into_iter().chain(self.service.labels())))?;
        let record = |owner: &Name, data| Record { owner: owner.clone(), ttl: TTL, data };
        let reply = Reply::of(vec![
            record(&self.service, Data::Ptr(instance.clone())),
            // The host name belongs to the system's mDNS responder.
            record(&instance, Data::Srv { weight: 1, port: addr.port(), target: instance.clone() }),
            record(&instance, Data::of(addr.ip())),
            // Serf ignores answers without a TXT record.
            record(&instance, Data::Txt(format!("Serf '{}' cluster", self.name))),
        ]);
        let listing = Reply::of(vec![record(&self.services, Data::Ptr(self.service.clone()))]);
        Some(Announced { instance, reply, listing })
    }

    /// The answer to a message from this port; `None`: it has no matching question.
    pub fn answer(&self, member: &Announced, message: &[u8], port: u16) -> Option<MdnsResponse> {
        let head = Head::of(message)?;
        if head.bits & (bit::RESPONSE | bit::OPCODE) != 0 {
            return None;
        }
        let mut decoder = Decoder::new(message);
        for _ in 0..head.questions.min(QUESTIONS_MAX) {
            let (name, kind, class) = decoder.question()?;
            let is_pointer = matches!(kind, kind::PTR | kind::ANY);
            let reply = if same(&name, &self.service) && is_pointer || same(&name, &member.instance) {
                &member.reply
            } else if same(&name, &self.services) && is_pointer {
                &member.listing
            } else {
                continue;
            };
            if !matches!(class & !UNICAST_RESPONSE, IN | ANY_CLASS) {
                continue;
            }
            // A querier on the mDNS port listens to multicast, as other interested hosts may.
            let is_for_all = port == PORT && class & UNICAST_RESPONSE == 0;
            let id = if is_for_all { 0 } else { head.id };
            let request = Request { id, bits: 0, name, kind, class: IN, edns: None };
            let part = Part { reply, answers: &reply.answers, additionals: Vec::new() };
            // A querier on another port is a legacy resolver, which expects its question echoed (RFC 6762, 6).
            let style = Style { compress: true, recursion: false, question: port != PORT };
            let message = encode(&request, &part, style);
            return Some(MdnsResponse { message, is_for_all });
        }
        None
    }

    /// The address of the member that a message announces; `None` if there is no joinable one.
    pub fn member(&self, message: &[u8]) -> Option<SocketAddr> {
        let head = Head::of(message)?;
        let failed = head.bits & 0xf != 0;
        if head.bits & (bit::RESPONSE | bit::OPCODE) != bit::RESPONSE
            || failed
            || head.questions > QUESTIONS_MAX
        {
            return None;
        }
        let mut decoder = Decoder::new(message);
        for _ in 0..head.questions {
            decoder.question()?;
        }
        let (mut instances, mut servers, mut addrs) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..head.records.min(RECORDS_MAX) {
            let record = decoder.record()?;
            match record.content {
                Content::Pointer(instance) if same(&record.owner, &self.service) => instances.push(instance),
                Content::Server { port, target } => servers.push((record.owner, port, target)),
                Content::Data(Data::A(addr)) => addrs.push((record.owner, IpAddr::V4(addr))),
                Content::Data(Data::Aaaa(addr)) => {
                    addrs.push((record.owner, IpAddr::V6(addr).to_canonical()))
                }
                _ => {}
            }
        }
        instances.iter().find_map(|instance| {
            let (_, port, target) = servers.iter().find(|(owner, ..)| same(owner, instance))?;
            let (_, ip) = addrs.iter().find(|(owner, ip)| same(owner, target) && is_a_host(*ip))?;
            (*port != 0).then_some(SocketAddr::new(*ip, *port))
        })
    }
}

/// Whether this is a plausible member address.
fn is_a_host(ip: IpAddr) -> bool {
    let is_more = match ip {
        IpAddr::V4(ip) => ip.is_broadcast(),
        // Unusable without an interface, which no record names.
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    };
    !(ip.is_unspecified() || ip.is_multicast() || is_more)
}

/// Names are case-insensitive.
fn same(one: &Name, other: &Name) -> bool {
    one.labels_before(other) == Some(0)
}

/// The message header.
struct Head {
    id: u16,
    bits: u16,
    questions: u16,
    /// The number of records in all sections.
    records: u16,
}

impl Head {
    fn of(message: &[u8]) -> Option<Head> {
        let head = message.first_chunk::<HEAD>()?;
        let word = |at: usize| u16::from_be_bytes([head[at], head[at + 1]]);
        let records = word(6).saturating_add(word(8)).saturating_add(word(10));
        Some(Head { id: word(0), bits: word(2), questions: word(4), records })
    }
}

/// The fuzz target: runs all code that an untrusted message can reach.
pub(super) fn fuzz(message: &[u8]) {
    let cluster = Cluster::new("c").expect("a name");
    let addr = SocketAddr::from(([10, 0, 0, 1], 7946));
    let member = cluster.announce("a", addr).expect("a name");
    if let Some(answer) = cluster.answer(&member, message, PORT) {
        assert_eq!(cluster.member(&answer.message), Some(addr), "it cannot be read");
    }
    let _ = cluster.member(message);
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::Message;

    use super::*;

    /// A question of Serf 0.9.4, and the answer of another of its agents.
    const SERF_QUERY: &[u8] = b"\xc1\x39\0\0\0\x01\0\0\0\0\0\0\x0a_serf_demo\x04_tcp\x05local\0\0\x0c\0\x01";
    const ANSWERED: &[u8] = b"\0\0\x84\0\0\0\0\x04\0\0\0\0\x0a_serf_demo\x04_tcp\x05local\0\0\x0c\0\x01\0\0\0\x78\0\x05\
        \x02s0\xc0\x0c\xc0\x2d\0\x21\0\x01\0\0\0\x78\0\x0a\0\x0a\0\x01\x1f\x0a\x02vm\0\xc0\x44\0\x01\0\x01\0\0\0\x78\
        \0\x04\x0a\x63\0\x01\xc0\x2d\0\x10\0\x01\0\0\0\x78\0\x14\x13Serf 'demo' cluster";

    fn demo() -> Cluster {
        Cluster::new("demo").unwrap()
    }

    fn addr(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn messages_are_those_of_serf() {
        let question = demo().question();
        assert_eq!(question[2..], SERF_QUERY[2..], "but for the number");
        assert_eq!(demo().member(ANSWERED), Some(addr("10.99.0.1:7946")));
        assert_eq!(Cluster::new("other").unwrap().member(ANSWERED), None);
        assert_eq!(demo().member(SERF_QUERY), None);
    }

    #[test]
    fn a_querier_gets_unicast_or_multicast_as_it_requires() {
        for (name, at) in
            [("web-1", "10.0.0.1:7946"), ("a.b c", "[2001:db8::1]:1"), (&"x".repeat(200), "10.0.0.1:2")]
        {
            let member = demo().announce(name, addr(at)).unwrap();
            let answer = demo().answer(&member, SERF_QUERY, 40_000).unwrap();
            assert!(!answer.is_for_all);
            assert_eq!(demo().member(&answer.message), Some(addr(at)), "{name}");
            let read = Message::from_vec(&answer.message).unwrap();
            assert_eq!((read.metadata.id, read.answers.len()), (0xc139, 4), "{name}");
        }
        let member = demo().announce("a", addr("10.0.0.1:7946")).unwrap();
        let answer_to = |port, class: [u8; 2]| {
            let mut question = SERF_QUERY.to_vec();
            let end = question.len() - 2;
            question[end..].copy_from_slice(&class);
            demo().answer(&member, &question, port).map(|answer| answer.is_for_all)
        };
        assert_eq!(answer_to(PORT, [0, 1]), Some(true));
        assert_eq!(answer_to(PORT, [0x80, 1]), Some(false), "he wants it for himself");
        assert_eq!(answer_to(PORT, [0, 3]), None, "of another class");
        assert_eq!(Cluster::new("other").unwrap().answer(&member, SERF_QUERY, PORT), None);
        assert_eq!(demo().answer(&member, ANSWERED, PORT), None, "answers are not answered");
    }

    #[test]
    fn answers_are_as_other_programs_on_the_network_expect_them() {
        let member = demo().announce("a", addr("10.0.0.1:7946")).unwrap();
        let read = |question: &[u8], port| {
            let answer = demo().answer(&member, question, port).unwrap();
            Message::from_vec(&answer.message).unwrap()
        };
        // RFC 6762, section 6: a multicast answer has no question. Avahi drops others.
        assert_eq!((read(SERF_QUERY, PORT).queries.len(), read(SERF_QUERY, 40_000).queries.len()), (0, 1));
        let services =
            query(7, 0, (&Name::parse("_services._dns-sd._udp.local").unwrap(), kind::PTR, IN), None);
        let answers = read(&services, PORT).answers;
        assert_eq!(answers.len(), 1);
        assert!(answers[0].to_string().contains("_serf_demo._tcp.local"), "{}", answers[0]);
    }

    #[test]
    fn addresses_that_no_member_has_are_passed_over() {
        for at in
            ["0.0.0.0:1", "224.0.0.251:1", "255.255.255.255:1", "10.0.0.1:0", "[fe80::1]:1", "[ff02::fb]:1"]
        {
            let member = demo().announce("a", addr(at)).unwrap();
            let answer = demo().answer(&member, SERF_QUERY, PORT).unwrap();
            assert_eq!(demo().member(&answer.message), None, "{at}");
        }
    }

    #[test]
    fn names_that_do_not_fit_are_none() {
        assert!(Cluster::new(&"x".repeat(57)).is_some());
        for name in ["", ".", "a..b", &"x".repeat(58)] {
            assert_eq!(Cluster::new(name).is_some(), name.is_empty(), "{name}");
        }
    }

    #[test]
    fn damaged_messages_do_no_harm() {
        fn check(damage: Vec<(u8, u8)>, cut: u8) -> bool {
            for message in [SERF_QUERY, ANSWERED] {
                let mut message = message.to_vec();
                for (at, byte) in damage.iter().take(4) {
                    let at = usize::from(*at) % message.len();
                    message[at] = *byte;
                }
                fuzz(&message);
                fuzz(&message[..message.len().saturating_sub(cut.into())]);
            }
            true
        }
        quickcheck::quickcheck(check as fn(Vec<(u8, u8)>, u8) -> bool);
    }
}
