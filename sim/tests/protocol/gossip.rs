//! How updates spread: promptly, cheaply, and by push/pull where gossip was lost; coordinates.

use std::time::Duration;

use rmpv::Value;
use tidings_core::{Command, Event, MemberEventKind, Output, Persist, Status};
use tidings_sim::{Cluster, Latency, Packet};

use crate::protocol::wire::{self, Read};
use crate::protocol::{cut_datagrams, draw, ms, node, secs};

/// Sends one event in a quiet cluster of `n`; how long until all had it, and how many datagrams
/// carried it that would not have been sent anyway.
fn spread(n: usize, eager: bool) -> (Duration, usize) {
    let mut cluster = Cluster::lan(n)
        .configure(|_, config| (config.gossip.eager, config.gossip.rings) = (eager, false))
        .start();
    cluster.run(secs(10));
    let (packets, sent) = (cluster.capture(), cluster.now());
    let received = cluster.collect(|at, host, output| match output {
        Output::Event(Event::User(_)) => Some((at, host)),
        _ => None,
    });
    cluster.event(n / 3, "spread", b"");
    cluster.run(secs(15));
    let mut received = received.take();
    let took = received.last().expect("somebody heard it").0.since(sent);
    received.sort_by_key(|(_, host)| *host);
    assert!(received.iter().map(|(_, host)| *host).eq(0..n), "each once: {received:?}");
    let carries = |all: &[Read]| {
        let anyway = all.iter().any(|m| matches!(m.kind, 0 | 1 | 2 | 11));
        !anyway && all.iter().any(|m| m.serf == Some(3))
    };
    let packets = packets.take();
    (took, packets.iter().filter(|p| carries(&wire::read_packet(&p.payload))).count())
}

#[test]
fn prompt_gossip_is_fast_and_costs_no_more() {
    let n = if cfg!(debug_assertions) { 50 } else { 100 };
    let (prompt, prompt_packets) = spread(n, true);
    let (deferred, deferred_packets) = spread(n, false);
    assert!(prompt < ms(150), "it took {prompt:?}");
    assert!(deferred > prompt, "waiting for rounds took {deferred:?}");
    // Both send as many copies; deferred ones piggyback on a few more pings that leave anyway.
    let limit = if n < 100 { 8 } else { 12 };
    assert!(
        prompt_packets <= n * limit && prompt_packets <= deferred_packets + deferred_packets / 50,
        "{prompt_packets} datagrams promptly, {deferred_packets} patiently"
    );
}

#[test]
fn gossip_alone_reaches_nearly_all_members_nearly_always() {
    // Below ten members each node sends four copies: chance leaves a member out of up to one event in fifteen until the
    // next push/pull, about as among real agents. From ten on it is eight.
    for (n, missed_max) in [(4, 0), (6, 4), (9, 16), (12, 0), (30, 4)] {
        let mut cluster = Cluster::lan(n)
            .seed(3)
            .configure(|_, config| config.push_pull.interval = Some(secs(100_000)))
            .start();
        let mut missed = 0;
        for i in 0..400 {
            let name = format!("e{i}");
            cluster.event(i % n, &name, b"");
            // The last copies ride on the pings of the next second.
            cluster.run(ms(1500));
            missed += usize::from((0..n).any(|host| cluster.user_events(host, &name).is_empty()));
            cluster.forget_events();
        }
        assert!(missed <= missed_max, "{missed} of 400 events did not reach all of {n}");
    }
}

/// In these sizes nearly all others are among the recent gossip targets.
#[test]
fn rounds_of_gossip_go_on_until_all_is_sent() {
    for n in [13, 14, 16, 17, 20] {
        let mut cluster = Cluster::lan(n)
            .configure(|_, config| {
                config.push_pull.interval = None;
                config.gossip.piggyback = false;
            })
            .start();
        for i in 0..100 {
            cluster.event(i % n, &format!("e{i}"), b"");
            cluster.run(ms(200));
        }
        cluster.run(secs(5));
        for host in 0..n {
            assert_eq!(node(&cluster, host).stats().event_queue, 0, "n{host} of {n}");
        }
    }
}

#[test]
fn an_event_that_fits_no_packet_costs_no_rounds() {
    let mut cluster = Cluster::lan(3).configure(|_, config| config.events.size_limit = 9_216).start();
    cluster.event(0, "large", &[0; 4_000]);
    cluster.run(secs(2));
    let mut busy = 0;
    for _ in 0..100 {
        let due = node(&cluster, 0).poll_timeout();
        busy += usize::from(due.is_some_and(|at| at <= cluster.now() + ms(10)));
        cluster.run(ms(10));
    }
    assert!(busy < 20, "it has something to do in {busy} of 100 moments");
}

#[test]
fn push_pull_heals_what_gossip_lost() {
    let mut cluster =
        Cluster::lan(5).configure(|_, config| config.push_pull.interval = Some(secs(10))).start();
    for other in 1..5 {
        cut_datagrams(&mut cluster, 0, other);
        cut_datagrams(&mut cluster, other, 0);
    }
    cluster.event(0, "lost", b"");
    let token = cluster.set_tags(0, &[("role", "lost")]);
    let took = cluster.eventually(secs(60), |c| (0..5).all(|h| c.user_events(h, "lost").len() == 1));
    assert!(took >= ms(100), "no datagram can have brought it");
    cluster.eventually(secs(60), |c| (1..5).all(|h| c.heard(h, MemberEventKind::Update, 0).len() == 1));
    let _ = cluster.answer(0, token);
}

#[test]
fn a_quiet_cluster_sends_little() {
    let mut cluster = Cluster::lan(10).start();
    cluster.run(secs(30));
    let before = cluster.net().datagrams;
    cluster.run(secs(60));
    let packets = cluster.net().datagrams - before;
    // Two pings and two acks a second and node, and nothing else.
    assert!((2300..=2410).contains(&packets), "{packets} datagrams in a quiet minute");
}

#[test]
fn packets_keep_to_their_size() {
    let mut cluster =
        Cluster::lan(20).configure(|_, config| config.packet.compression = false).alone().start();
    let mut draw = draw(4);
    let packets = cluster.capture();
    cluster.join_all(0);
    for host in 0..20 {
        for i in 0..20 {
            // Random letters, so that packing them saves little.
            let text: Vec<u8> = (0..200).map(|_| b' ' + draw.below(94) as u8).collect();
            cluster.event(host, &format!("e{i}"), &text);
        }
    }
    cluster.run(secs(20));
    let largest = packets.borrow().iter().map(|p| p.payload.len()).max().unwrap();
    // The budget leaves out the checksum's five bytes: `core/docs/gossip.md#dissemination`.
    assert!((1000..=1405).contains(&largest), "the largest had {largest} bytes");
}

#[test]
fn gossip_alone_spreads_a_failure() {
    // Only n0 can find out: no other member probes often enough to notice.
    let mut cluster = Cluster::lan(6)
        .configure(|i, config| {
            config.suspicion.fixed = Some(secs(3));
            if i != 0 {
                config.probe.interval = secs(3600);
            }
        })
        .start();
    cluster.crash(5);
    cluster.eventually(secs(30), |c| (0..5).all(|h| c.status(h, 5) == Some(Status::Failed)));
    let first = cluster.heard(0, MemberEventKind::Failed, 5)[0];
    for host in 1..5 {
        let received = cluster.heard(host, MemberEventKind::Failed, 5);
        assert!(received[0].since(first) < secs(1) || received[0] < first, "n{host} got it at {received:?}");
    }
}

/// A coordinate as it travels on acks.
#[derive(Debug)]
struct Coordinate {
    vec: Vec<f64>,
    height: f64,
    adjustment: f64,
}

impl Coordinate {
    fn read(payload: &Value) -> Self {
        let bytes = wire::bytes_of(payload);
        assert_eq!(bytes[0], 1, "the version of the payload");
        let (map, rest) = wire::value(&bytes[1..]);
        assert!(rest.is_empty());
        let number = |name| wire::field(&map, name).as_f64().unwrap();
        let vec = wire::field(&map, "Vec").as_array().unwrap().iter();
        Coordinate {
            vec: vec.map(|v| v.as_f64().unwrap()).collect(),
            height: number("Height"),
            adjustment: number("Adjustment"),
        }
    }

    fn distance(&self, other: &Self) -> f64 {
        let square: f64 = self.vec.iter().zip(&other.vec).map(|(a, b)| (a - b) * (a - b)).sum();
        let raw = square.sqrt() + self.height + other.height;
        let adjusted = raw + self.adjustment + other.adjustment;
        if adjusted > 0.0 { adjusted } else { raw }
    }
}

/// The last coordinate each host reported.
fn coordinates(n: usize, packets: &[Packet]) -> Vec<Option<Coordinate>> {
    (0..n)
        .map(|host| {
            let own = packets.iter().rev().filter(|p| p.from == host);
            let mut acks = own.flat_map(|p| wire::read_packet(&p.payload)).filter(|m| m.kind == 2);
            acks.find(|m| !wire::bytes_of(m.field("Payload")).is_empty())
                .map(|m| Coordinate::read(m.field("Payload")))
        })
        .collect()
}

#[test]
fn coordinates_come_to_predict_the_round_trip_times() {
    let (near, far) = (Latency::Constant(ms(5)), Latency::Constant(ms(40)));
    let plan = Cluster::lan(6).zones(|host| host as u32 % 2).between_zones(0, 1, far);
    let mut cluster = plan.between_zones(0, 0, near.clone()).between_zones(1, 1, near).start();
    cluster.run(secs(600));
    let packets = cluster.capture();
    cluster.run(secs(30));
    let reported = coordinates(6, &packets.borrow());
    for a in 0..6 {
        for b in 0..a {
            let real = if a % 2 == b % 2 { 0.010 } else { 0.080 };
            let (Some(one), Some(other)) = (&reported[a], &reported[b]) else { panic!("no coordinates") };
            let distance = one.distance(other);
            assert!((distance - real).abs() < real * 0.25 + 0.005, "n{a} to n{b}: {distance}, really {real}");
        }
    }
    assert_eq!(node(&cluster, 0).stats().coordinate_resets, Some(0));
}

#[test]
fn without_coordinates_acks_carry_none() {
    let mut cluster = Cluster::lan(2).configure(|_, config| config.coordinates = false).start();
    let packets = cluster.capture();
    cluster.run(secs(5));
    assert!(coordinates(2, &packets.borrow()).iter().all(Option::is_none));
    assert_eq!(node(&cluster, 0).stats().coordinate_resets, None);
}

#[test]
fn snapshot_lines_list_the_members() {
    let mut cluster = Cluster::lan(3).configure(|i, config| config.snapshot = i == 0).alone().start();
    let written = cluster.collect(|_, host, output| match output {
        Output::Persist(persist) => Some((host, persist.clone())),
        _ => None,
    });
    cluster.join_all(0).run(secs(5));
    cluster.event(1, "deploy", b"");
    cluster.run(secs(5));
    cluster.crash(2);
    cluster.run(secs(40));
    cluster.ask(0, Command::Leave).unwrap();
    let mut lines = String::new();
    for (host, persist) in written.take() {
        assert_eq!(host, 0, "only where asked for");
        let Persist::Append { lines: more, .. } = persist else { continue };
        assert_eq!(more.last(), Some(&b'\n'), "whole lines only");
        lines.push_str(std::str::from_utf8(&more).unwrap());
    }
    for line in
        ["alive: n1 10.0.0.2:7946", "alive: n2 10.0.0.3:7946", "not-alive: n2", "event-clock: 1", "leave"]
    {
        assert!(lines.lines().any(|l| l == line), "{line} is missing in:\n{lines}");
    }
    assert!(lines.lines().any(|l| l.starts_with("clock: ")));
}
