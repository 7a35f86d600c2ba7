//! Defending oneself: suspicion, refutation, and how the suspect learns of it.

use tidings_core::{Command, MemberEventKind, State, Status};
use tidings_sim::{Cluster, HostId, Packet, Start, address};

use crate::protocol::wire::{self, Read};
use crate::protocol::{assert_never_reported, assert_reported_once, node, secs};

fn is_suspected(cluster: &Cluster, of: HostId) -> bool {
    cluster.living().iter().any(|at| cluster.state(*at, of) == Some(State::Suspect))
}

#[test]
fn a_short_pause_is_suspected_and_refuted() {
    let mut cluster = Cluster::lan(5).start();
    cluster.freeze(4);
    cluster.eventually(secs(10), |c| is_suspected(c, 4));
    cluster.thaw(4);
    cluster.eventually(secs(3), |c| (0..4).all(|at| c.state(at, 4) == Some(State::Alive)));
    cluster.run(secs(30));
    assert_never_reported(&cluster, MemberEventKind::Failed);
    for host in 0..5 {
        let member = cluster.member(host, 4).unwrap();
        assert_eq!((member.state(), member.incarnation()), (State::Alive, 2), "at n{host}");
    }
}

#[test]
fn suspicion_is_no_event_for_the_application() {
    let mut cluster = Cluster::lan(5).start();
    cluster.freeze(4);
    cluster.eventually(secs(10), |c| is_suspected(c, 4));
    cluster.assert(|c| c.all_hold(4, Some(Status::Alive)));
    cluster.thaw(4);
    cluster.run(secs(10));
    for host in 0..5 {
        assert!(cluster.host(host).events().is_empty(), "n{host}: {:?}", cluster.host(host).events());
    }
}

#[test]
fn a_long_pause_fails_and_returns() {
    let mut cluster = Cluster::lan(5).start();
    cluster.freeze(4);
    cluster.eventually(secs(45), |c| c.all_hold(4, Some(Status::Failed)));
    cluster.thaw(4);
    cluster.eventually(secs(120), |c| c.converged());
    assert_reported_once(&cluster, &[0, 1, 2, 3], MemberEventKind::Join, 4);
}

#[test]
fn accusations_are_outbid() {
    // (claim, incarnation after it): `core/docs/gossip.md#refuting`.
    let mut cluster = Cluster::lan(3).start();
    let from = address(1);
    for (claim, expected) in [
        (wire::suspect("n0", 1, "n1"), 2),
        (wire::suspect("n0", 1, "n1"), 2),
        (wire::dead("n0", 40, "n1"), 41),
        (wire::dead("n0", 2, "n1"), 41),
        (wire::suspect("n0", 41, "n2"), 42),
    ] {
        cluster.inject(from, 0, &claim);
        cluster.run(secs(2));
        for host in 0..3 {
            assert_eq!(cluster.member(host, 0).unwrap().incarnation(), expected, "n{host} of {claim:02x?}");
        }
    }
    assert_never_reported(&cluster, MemberEventKind::Failed);
}

#[test]
fn an_accusation_at_the_last_incarnation_does_no_harm() {
    let mut cluster = Cluster::lan(3).start();
    let from = address(1);
    for claim in [wire::suspect("n0", u32::MAX.into(), "n1"), wire::dead("n0", u32::MAX.into(), "n1")] {
        cluster.inject(from, 0, &claim);
        cluster.run(secs(10));
        assert_eq!(cluster.state(0, 0), Some(State::Alive));
    }
    cluster.assert(|c| c.converged());
}

#[test]
fn no_member_accepts_an_impossible_incarnation() {
    let mut cluster = Cluster::lan(3).start();
    let n0 = address(0);
    for claim in [
        wire::alive("n0", n0, u32::MAX.into()),
        wire::suspect("n0", u32::MAX.into(), "n1"),
        wire::dead("n0", u32::MAX.into(), "n0"),
        wire::alive("n0", n0, (3 << 30) + 1),
    ] {
        let before = node(&cluster, 1).metrics().refused;
        cluster.inject(address(2), 1, &claim);
        assert_eq!(node(&cluster, 1).metrics().refused, before + 1);
        cluster.assert(|c| c.converged());
    }
}

#[test]
fn whatever_incarnation_was_believed_can_be_contradicted() {
    for forged in [1 << 31, (1 << 31) + 1, 3 << 30] {
        let mut cluster = Cluster::lan(3).start();
        cluster.inject(address(2), 1, &wire::suspect("n0", forged, "n2"));
        assert_eq!(cluster.state(1, 0), Some(State::Suspect));
        cluster.run(secs(5));
        cluster.assert(|c| c.converged());
        assert_eq!(cluster.member(1, 0).unwrap().incarnation(), (1 << 31) + 1, "forged: {forged}");
        assert_never_reported(&cluster, MemberEventKind::Failed);
    }
}

#[test]
fn a_newcomer_learns_of_a_member_whose_incarnation_was_forged() {
    let mut cluster = Cluster::lan(4).alone().start();
    cluster.join(1, &[0]);
    cluster.run(secs(5));
    cluster.inject(address(1), 0, &wire::suspect("n0", 1 << 31, "n1"));
    cluster.run(secs(5));
    for newcomer in [2, 3] {
        cluster.join(newcomer, &[1]);
        cluster.run(secs(60));
    }
    cluster.assert(|c| c.converged());
    assert_never_reported(&cluster, MemberEventKind::Failed);
}

/// Pings from `host` to `target`, with what travelled in the same packet.
fn pings(packets: &[Packet], host: HostId, target: &str) -> Vec<Vec<Read>> {
    let from_host = packets.iter().filter(|p| p.from == host);
    let packets = from_host.map(|p| wire::read_packet(&p.payload));
    packets.filter(|all| all.iter().any(|m| m.kind == 0 && m.text("Node") == target)).collect()
}

#[test]
fn a_ping_to_a_suspect_carries_the_suspicion() {
    for buddy in [true, false] {
        let mut cluster = Cluster::lan(3)
            .configure(|_, config| {
                config.suspicion.buddy = buddy;
                // Whatever else could notify it is off, and the suspicion lasts.
                config.gossip.piggyback = false;
                config.probe.indirect_checks = 0;
                config.suspicion.fixed = Some(secs(60));
            })
            .start();
        cluster.freeze(2);
        cluster.eventually(secs(10), |c| c.state(0, 2) == Some(State::Suspect));
        cluster.run(secs(1));
        let packets = cluster.capture();
        cluster.run(secs(10));
        let pings = pings(&packets.borrow(), 0, "n2");
        assert!(!pings.is_empty(), "a suspect is still probed");
        for ping in pings {
            let reported =
                ping.iter().any(|m| m.kind == 3 && m.text("Node") == "n2" && m.text("From") == "n0");
            assert_eq!(reported, buddy, "{ping:?}");
        }
    }
}

/// On the rings they get no events, because another cluster may have their address by now.
#[test]
fn the_dead_get_random_gossip_for_a_while() {
    for (rings, reported, receives) in
        [(false, secs(30), true), (false, secs(1), false), (true, secs(30), false)]
    {
        let plan = Cluster::lan(4).configure(move |_, config| {
            (config.gossip.rings, config.gossip.to_the_dead) = (rings, reported);
        });
        let mut cluster = plan.start();
        cluster.crash(3);
        cluster.eventually(secs(60), |c| c.all_hold(3, Some(Status::Failed)));
        cluster.run(secs(2));
        let packets = cluster.capture();
        cluster.event(0, "news", b"");
        cluster.run(secs(2));
        let packets = packets.take();
        let to_it = packets.iter().filter(|p| p.to == address(3));
        let mut changes = to_it.flat_map(|p| wire::read_packet(&p.payload)).filter(|m| m.serf == Some(3));
        assert_eq!(changes.next().is_some(), receives, "sent for {reported:?}");
    }
}

#[test]
fn one_declared_dead_in_error_comes_back_by_itself() {
    let mut cluster =
        Cluster::lan(4).configure(|_, config| config.members.reconnect_interval = secs(100_000)).start();
    // Its packets are lost, but it still receives: also its own dead message.
    for other in 0..3 {
        cluster.cut(3, other);
    }
    cluster.eventually(secs(60), |c| c.all_hold(3, Some(Status::Failed)));
    cluster.heal();
    cluster.eventually(secs(60), |c| c.converged());
}

/// Members that hold its earlier run as left ignore its messages, and the member it joined through does not know that
/// run. It learns of it from the acks of its pings; push/pull is off.
#[test]
fn one_that_returns_with_nothing_learns_at_what_incarnation_it_left() {
    let returned = |buddy| {
        let mut cluster = Cluster::lan(5)
            .configure(|_, config| {
                config.push_pull.interval = None;
                config.gossip.rings = false;
                config.suspicion.buddy = buddy;
            })
            .start();
        cluster.ask(3, Command::Leave).unwrap();
        cluster.crash(3);
        cluster.crash(4);
        cluster.run(secs(5));
        cluster.start(4, Start::Fresh);
        cluster.join(4, &[0]);
        assert!((0..3).all(|at| cluster.status(at, 3) == Some(Status::Left)));
        cluster.start(3, Start::Fresh);
        cluster.join(3, &[4]);
        cluster.run(secs(5));
        [0, 1, 2, 4].into_iter().filter(|at| cluster.status(*at, 3) == Some(Status::Alive)).count()
    };
    assert_eq!((returned(true), returned(false)), (4, 0));
}

/// Two hosts that have received different claims about n2, of which n2 knows nothing, and that now meet. There is neither
/// gossip nor a push/pull with it. Returns n2's incarnation afterwards.
fn after_they_compare(reported: [&[Vec<u8>]; 2]) -> u32 {
    let mut cluster = Cluster::lan(3)
        .configure(|_, config| {
            config.gossip.interval = secs(3600);
            config.gossip.piggyback = false;
            config.gossip.eager = false;
            config.push_pull.interval = None;
            config.suspicion.buddy = false;
        })
        .alone()
        .start();
    for (host, messages) in reported.iter().enumerate() {
        messages.iter().for_each(|message| cluster.inject(address(2), host, message));
    }
    cluster.run(secs(1));
    assert_eq!(cluster.member(2, 2).unwrap().incarnation(), 1);
    cluster.join(1, &[0]);
    cluster.run(secs(1));
    cluster.member(2, 2).unwrap().incarnation()
}

/// An alive message of n2 at an incarnation.
fn alive_at(incarnation: u64, meta: &[u8]) -> Vec<u8> {
    wire::alive_with("n2", address(2), incarnation, meta)
}

const ONE: &[u8] = b"\xff\x81\xa1k\xa1v";
const OTHER: &[u8] = b"\xff\x81\xa1k\xa1w";

/// Two runs made different claims at one incarnation: neither is known to be newer. A node that sees both notifies the
/// member, which raises its incarnation.
#[test]
fn two_claims_at_one_incarnation_are_brought_before_their_member() {
    assert_eq!(after_they_compare([&[alive_at(5, ONE)], &[alive_at(5, OTHER)]]), 6);
    assert_eq!(after_they_compare([&[alive_at(5, ONE)], &[alive_at(5, ONE)]]), 1, "they agree");
}

/// A suspicion raises the incarnation above that of the tags held. What the member sent at the higher one is no second
/// claim: sending it both would present a claim that was never made.
#[test]
fn what_is_held_of_a_suspect_is_no_claim() {
    let suspect = [alive_at(5, ONE), wire::suspect("n2", 6, "n1")];
    assert_eq!(after_they_compare([&suspect, &[alive_at(6, OTHER)]]), 1);
}
