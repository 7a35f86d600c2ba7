//! What a node makes of claims about others: the complete table of
//! `core/docs/gossip.md#precedence`, and the laws behind it.

use std::net::SocketAddr;
use std::time::Duration;

use quickcheck::{Arbitrary, Gen};
use quickcheck_macros::quickcheck;
use tidings_core::wire::compound::Compound;
use tidings_core::wire::message::{Alive, Dead, Message, Suspect};
use tidings_core::wire::packet::Opener;
use tidings_core::{Config, Event, Incarnation, Input, MemberEventKind, Node, Output, State, Time, Versions};

const NAME: &str = "x";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Claim {
    Alive(Incarnation),
    /// As `Alive`, with other tags.
    Changed(Incarnation),
    Suspect(Incarnation),
    Dead(Incarnation),
    /// Dead, by its own claim.
    Left(Incarnation),
    /// As `Alive`, at another address.
    Elsewhere(Incarnation),
}

use Claim::{Alive as A, Changed as C, Dead as D, Elsewhere as E, Left as L, Suspect as S};

impl Claim {
    fn encode(self, accuser: &str) -> Vec<u8> {
        let mut out = Vec::new();
        let host = if matches!(self, E(_)) { 10 } else { 9 };
        let alive = |incarnation, meta: &'static [u8]| Alive {
            node: NAME,
            addr: [10, 0, 0, host].into(),
            port: 7946,
            meta,
            incarnation,
            versions: Some(Versions::ours(5)),
        };
        match self {
            A(incarnation) | E(incarnation) => alive(incarnation, b"\xff\x80").encode(&mut out),
            C(incarnation) => alive(incarnation, b"\xff\x81\xa1k\xa1v").encode(&mut out),
            S(incarnation) => Suspect { node: NAME, from: accuser, incarnation }.encode(&mut out),
            D(incarnation) => Dead { node: NAME, from: accuser, incarnation }.encode(&mut out),
            L(incarnation) => Dead { node: NAME, from: NAME, incarnation }.encode(&mut out),
        }
        out
    }
}

impl Arbitrary for Claim {
    fn arbitrary(g: &mut Gen) -> Self {
        let incarnation = u32::arbitrary(g) % 6;
        let kinds = [A, C, S, D, L];
        g.choose(&kinds).expect("there are some")(incarnation)
    }
}

/// A node that receives claims, and time that stands still unless it sleeps.
struct Listener {
    node: Node,
    now: Time,
    events: Vec<MemberEventKind>,
}

impl Listener {
    fn new() -> Self {
        let addr = "10.0.0.1:7946".parse().unwrap();
        let mut listener = Listener {
            node: Node::new(Config::lan("me", addr), [7; 32], Time::ZERO).unwrap(),
            now: Time::ZERO,
            events: vec![],
        };
        listener.drain();
        listener.events.clear();
        listener
    }

    fn after(claims: &[Claim]) -> Self {
        let mut listener = Listener::new();
        claims.iter().for_each(|claim| listener.receive(*claim, "accuser"));
        listener.events.clear();
        listener
    }

    fn receive(&mut self, claim: Claim, accuser: &str) {
        let from: SocketAddr = "10.0.0.2:7946".parse().unwrap();
        let payload = &claim.encode(accuser)[..];
        self.node.handle_input(self.now, Input::Datagram { from, payload }).unwrap();
        self.drain();
    }

    fn sleep(&mut self, time: Duration) {
        self.now += time;
        while let Some(at) = self.node.poll_timeout().filter(|at| *at <= self.now) {
            self.node.handle_input(at, Input::Timeout).unwrap();
            self.drain();
        }
    }

    fn drain(&mut self) {
        while let Some(output) = self.node.poll_output() {
            if let Output::Event(Event::Members(event)) = output {
                self.events.push(event.kind);
            }
        }
    }

    fn held(&self) -> Option<(State, Incarnation)> {
        self.node.view().all().iter().find(|m| m.name() == NAME).map(|m| (m.state(), m.incarnation()))
    }
}

#[test]
fn every_claim_about_every_state_has_its_outcome() {
    use MemberEventKind::{Failed, Join, Update};
    let unknown: &[Claim] = &[];
    let (alive, suspect, dead, left) = (&[A(3)][..], &[A(3), S(3)][..], &[A(3), D(3)][..], &[A(3), L(3)][..]);
    // (held, received, held afterwards, event for the application)
    type Row<'a> = (&'a [Claim], Claim, Option<(State, Incarnation)>, &'a [MemberEventKind]);
    let table: &[Row<'_>] = &[
        (unknown, A(1), Some((State::Alive, 1)), &[Join]),
        (unknown, A(0), None, &[]),
        (unknown, S(1), None, &[]),
        (unknown, D(1), None, &[]),
        (unknown, L(1), None, &[]),
        (alive, A(4), Some((State::Alive, 4)), &[]),
        (alive, C(4), Some((State::Alive, 4)), &[Update]),
        (alive, C(3), Some((State::Alive, 3)), &[]),
        (alive, A(2), Some((State::Alive, 3)), &[]),
        (alive, S(3), Some((State::Suspect, 3)), &[]),
        (alive, S(5), Some((State::Suspect, 5)), &[]),
        (alive, S(2), Some((State::Alive, 3)), &[]),
        (alive, D(3), Some((State::Dead, 3)), &[Failed]),
        (alive, D(5), Some((State::Dead, 5)), &[Failed]),
        (alive, D(2), Some((State::Alive, 3)), &[]),
        // Without an intent before it, the Serf layer takes a good-bye for a failure
        // (`core/docs/serf.md#status`).
        (alive, L(3), Some((State::Left, 3)), &[Failed]),
        (alive, L(2), Some((State::Alive, 3)), &[]),
        (suspect, A(4), Some((State::Alive, 4)), &[]),
        (suspect, C(4), Some((State::Alive, 4)), &[Update]),
        (suspect, A(3), Some((State::Suspect, 3)), &[]),
        (suspect, S(3), Some((State::Suspect, 3)), &[]),
        (suspect, S(2), Some((State::Suspect, 3)), &[]),
        (suspect, D(3), Some((State::Dead, 3)), &[Failed]),
        (suspect, D(2), Some((State::Suspect, 3)), &[]),
        (suspect, L(3), Some((State::Left, 3)), &[Failed]),
        (dead, A(4), Some((State::Alive, 4)), &[Join]),
        (dead, A(3), Some((State::Dead, 3)), &[]),
        (dead, S(9), Some((State::Dead, 3)), &[]),
        (dead, D(9), Some((State::Dead, 3)), &[]),
        (dead, L(9), Some((State::Dead, 3)), &[]),
        (left, A(4), Some((State::Alive, 4)), &[Join]),
        (left, A(3), Some((State::Left, 3)), &[]),
        (left, S(9), Some((State::Left, 3)), &[]),
        (left, D(9), Some((State::Left, 3)), &[]),
        (left, L(9), Some((State::Left, 3)), &[]),
    ];
    for (held, received, then, emitted) in table {
        let mut listener = Listener::after(held);
        listener.receive(*received, "another");
        assert_eq!((listener.held(), &listener.events[..]), (*then, *emitted), "{held:?}, then {received:?}");
    }
}

/// A member that left may return at another address and restart its incarnation; earlier claims no longer count.
#[test]
fn a_name_is_taken_over_once_by_a_low_incarnation() {
    let table: &[(&[Claim], (State, Incarnation))] = &[
        (&[A(3), E(9)], (State::Alive, 3)),
        (&[A(3), D(3), E(9)], (State::Dead, 3)),
        (&[A(3), L(3), E(1)], (State::Alive, 1)),
        (&[A(3), L(3), E(3)], (State::Alive, 3)),
        (&[A(3), L(3), E(1), A(3)], (State::Alive, 1)),
        (&[A(3), L(3), E(1), L(3), A(2)], (State::Left, 3)),
        (&[A(3), L(3), E(1), L(3), A(3)], (State::Left, 3)),
        (&[A(3), L(3), E(1), L(3), E(1)], (State::Left, 3)),
        (&[A(3), L(3), E(1), L(3), E(4)], (State::Alive, 4)),
        (&[A(3), L(3), E(1), L(3), A(4)], (State::Alive, 4)),
        (&[A(3), L(3), E(4), L(4), A(1)], (State::Alive, 1)),
    ];
    for (claims, then) in table {
        assert_eq!(Listener::after(claims).held(), Some(*then), "{claims:?}");
    }
    let mut listener = Listener::after(&[A(3), L(3), E(1), L(3)]);
    listener.sleep(Duration::from_secs(29));
    listener.receive(A(3), "");
    assert_eq!(listener.held(), Some((State::Left, 3)), "earlier updates may still be in flight");
    listener.sleep(Duration::from_secs(2));
    listener.receive(A(2), "");
    assert_eq!(listener.held(), Some((State::Alive, 2)));
}

/// Claims about a member that is claimed at two addresses.
#[derive(Clone, Debug)]
struct Restless(Vec<Claim>);

impl Arbitrary for Restless {
    fn arbitrary(g: &mut Gen) -> Self {
        let claim = |g: &mut Gen| {
            let incarnation = 1 + u32::arbitrary(g) % 3;
            let claims: [fn(u32) -> Claim; 6] = [A, S, D, L, L, E];
            g.choose(&claims).expect("there are some")(incarnation)
        };
        Restless((0..g.size().min(12)).map(|_| claim(g)).collect())
    }

    fn shrink(&self) -> Box<dyn Iterator<Item = Self>> {
        let without = |left_out: usize| {
            let kept = self.0.iter().enumerate().filter(move |(at, _)| *at != left_out);
            Restless(kept.map(|(_, claim)| *claim).collect())
        };
        Box::new((0..self.0.len()).map(without).collect::<Vec<_>>().into_iter())
    }
}

/// Repeated updates stop being forwarded: else a cluster would gossip them for ever. Three incarnations, each alive,
/// suspect and dead, before an address change and after it.
#[quickcheck]
fn repeated_updates_stop_being_forwarded(Restless(claims): Restless) -> bool {
    let mut listener = Listener::new();
    for _ in 0..2 * 3 * 3 {
        claims.iter().for_each(|claim| listener.receive(*claim, "accuser"));
    }
    listener.events.clear();
    let held = listener.held();
    claims.iter().for_each(|claim| listener.receive(*claim, "accuser"));
    listener.events.is_empty() && listener.held() == held
}

#[quickcheck]
fn a_claim_received_twice_counts_once(before: Vec<Claim>, claim: Claim) -> bool {
    let mut listener = Listener::after(&before);
    listener.receive(claim, "accuser");
    let (held, emitted) = (listener.held(), listener.events.len());
    listener.receive(claim, "accuser");
    (listener.held(), listener.events.len()) == (held, emitted)
}

#[quickcheck]
fn no_claim_lowers_an_incarnation(claims: Vec<Claim>) -> bool {
    let mut listener = Listener::new();
    let mut highest = 0;
    claims.into_iter().all(|claim| {
        listener.receive(claim, "accuser");
        let held = listener.held().map_or(0, |(_, incarnation)| incarnation);
        let kept = held >= highest;
        highest = held;
        kept
    })
}

/// Alive messages commute, and a suspicion among them: the highest incarnation wins, and at one incarnation the
/// suspicion.
#[quickcheck]
fn assertions_and_a_suspicion_may_come_in_any_order(alive: Vec<u32>, suspect: u32, at: usize) -> bool {
    let alive: Vec<u32> = alive.into_iter().map(|incarnation| 1 + incarnation % 5).collect();
    let suspect = 1 + suspect % 5;
    let mut listener = Listener::after(&[A(1)]);
    let at = at % (alive.len() + 1);
    for (i, incarnation) in alive.iter().enumerate() {
        if i == at {
            listener.receive(S(suspect), "accuser");
        }
        listener.receive(A(*incarnation), "");
    }
    if at == alive.len() {
        listener.receive(S(suspect), "accuser");
    }
    let highest = alive.iter().copied().max().unwrap_or(1).max(1);
    let expected = if suspect >= highest { (State::Suspect, suspect) } else { (State::Alive, highest) };
    listener.held() == Some(expected)
}

#[test]
fn a_suspicion_ends_in_death_unless_it_is_refuted() {
    for refuted in [false, true] {
        let mut listener = Listener::after(&[A(3), S(3)]);
        if refuted {
            listener.receive(A(4), "");
        }
        // Two members: the suspicion lasts 4 s. A probe of the silent member fails after 1 s at the
        // earliest, and what it starts lasts as long again.
        listener.sleep(Duration::from_millis(4_500));
        let dead = listener.events.contains(&MemberEventKind::Failed);
        assert_eq!(dead, !refuted);
    }
}

/// What a node answers to accusations that another member sends from an address: names and incarnations.
fn corrections(
    node: &mut Node,
    accuser: (&str, &str),
    accused: &[(&str, Incarnation)],
) -> Vec<(String, Incarnation)> {
    let from: SocketAddr = accuser.1.parse().unwrap();
    let mut packet = Compound::new();
    for (node, incarnation) in accused {
        packet.push_with(|out| Suspect { node, from: accuser.0, incarnation: *incarnation }.encode(out));
    }
    let mut payload = Vec::new();
    packet.encode(&mut payload);
    node.handle_input(Time::ZERO, Input::Datagram { from, payload: &payload }).unwrap();
    let mut answers = Vec::new();
    let mut packets = 0;
    while let Some(output) = node.poll_output() {
        let Output::Datagram { to, payload } = output else { continue };
        assert_eq!(to, from);
        packets += 1;
        // Behind a checksum.
        Opener::new().expand(&payload[5..], &node.config().packet, |message| {
            let Ok(Message::Alive(alive)) = message.and_then(Message::decode) else { panic!("{payload:x?}") };
            answers.push((alive.node.to_owned(), alive.incarnation));
        });
    }
    assert!(packets <= 1, "{answers:?}");
    answers
}

#[test]
fn a_missed_refutation_is_resent() {
    let (own, other) = ("10.0.0.9:7946", "10.0.0.2:7946");
    let mut node = Listener::after(&[A(3)]).node;
    let accused = node.members().local().unwrap().incarnation();
    // The first is refuted to all; later only the accuser itself is answered, at its own address.
    for (from, answered) in [(own, false), (other, false), (own, true)] {
        let expected = if answered { vec![("me".to_owned(), accused + 1)] } else { vec![] };
        assert_eq!(corrections(&mut node, (NAME, from), &[("me", accused)]), expected, "from {from}");
        assert_eq!(node.members().local().unwrap().incarnation(), accused + 1);
    }
}

#[test]
fn on_rings_any_member_resends_a_missed_refutation() {
    for rings in [true, false] {
        let mut config = Config::lan("me", "10.0.0.1:7946".parse().unwrap());
        config.gossip.rings = rings;
        let mut node = Node::new(config, [7; 32], Time::ZERO).unwrap();
        let mut receive = |message: &dyn Fn(&mut Vec<u8>)| {
            let mut payload = Vec::new();
            message(&mut payload);
            let input = Input::Datagram { from: "10.0.0.9:7946".parse().unwrap(), payload: &payload };
            node.handle_input(Time::ZERO, input).unwrap();
            while node.poll_output().is_some() {}
        };
        for (name, host, incarnation) in
            [("a", 9, 1), ("b", 8, 5), ("c", 7, 6), ("dead", 6, 6), ("doubted", 5, 4)]
        {
            let (addr, meta, versions) = ([10, 0, 0, host].into(), &b"\xff\x80"[..], Some(Versions::ours(5)));
            receive(&|out| Alive { node: name, addr, port: 7946, meta, incarnation, versions }.encode(out));
        }
        receive(&|out| Dead { node: "dead", from: "a", incarnation: 6 }.encode(out));
        // Whether it ever was at the incarnation that it is accused at, only the member knows.
        receive(&|out| Suspect { node: "doubted", from: "a", incarnation: 6 }.encode(out));
        let accused = [("b", 4), ("dead", 5), ("doubted", 5), ("nobody", 1), ("c", 1)];
        let emitted = corrections(&mut node, ("a", "10.0.0.9:7946"), &accused);
        let expected = if rings { vec![("b".to_owned(), 5), ("c".to_owned(), 6)] } else { vec![] };
        assert_eq!(emitted, expected, "rings {rings}");
        let passed_on = corrections(&mut node, ("a", "10.0.0.8:7946"), &accused);
        assert_eq!(passed_on, [], "the accuser receives it from another member");
    }
}
