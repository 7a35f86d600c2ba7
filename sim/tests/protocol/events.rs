//! User events.

use bytes::Bytes;
use tidings_core::{Command, CommandError, LamportTime, Reply};
use tidings_sim::{Cluster, address};

use crate::protocol::{ms, node, outsider, secs, wire};

fn send(name: &str, payload: Vec<u8>) -> Command {
    Command::UserEvent { name: name.into(), payload: Bytes::from(payload), coalesce: false }
}

#[test]
fn an_event_reaches_every_member_once() {
    for n in [1, 2, 5, 30] {
        let mut cluster = Cluster::lan(n).start();
        cluster.event(n / 2, "deploy", b"v2");
        cluster.run(secs(60));
        for host in 0..n {
            let received = cluster.user_events(host, "deploy");
            assert_eq!(received.len(), 1, "n{host} of {n}: {received:?}");
            assert_eq!(&received[0].payload[..], b"v2");
            assert_eq!(received[0].ltime, LamportTime(1));
        }
    }
}

#[test]
fn events_keep_their_clock_and_flags() {
    let mut cluster = Cluster::lan(3).start();
    for (host, coalesce) in [(0, true), (1, false), (2, true)] {
        let payload = Bytes::from_static(b"x");
        let reply = cluster.ask(host, Command::UserEvent { name: "tick".into(), payload, coalesce });
        assert_eq!(reply, Ok(Reply::Done));
        cluster.run(secs(2));
    }
    for host in 0..3 {
        let received: Vec<_> = cluster
            .user_events(host, "tick")
            .into_iter()
            .map(|event| (event.ltime.0, event.coalesce))
            .collect();
        assert_eq!(received, [(1, true), (2, false), (3, true)]);
        assert_eq!(node(&cluster, host).stats().event_time, 4);
    }
}

#[test]
fn an_event_without_payload_arrives_without() {
    let mut cluster = Cluster::lan(2).start();
    cluster.event(0, "empty", b"");
    cluster.run(secs(1));
    assert!(cluster.user_events(1, "empty")[0].payload.is_empty());
}

#[test]
fn loss_delays_an_event_but_does_not_stop_it() {
    let mut cluster = Cluster::lan(10).start();
    cluster.loss(0.3);
    for i in 0..10 {
        cluster.event(i, &format!("e{i}"), b"lossy");
        cluster.run(ms(100));
    }
    cluster.run(secs(60));
    for host in 0..10 {
        for i in 0..10 {
            assert_eq!(cluster.user_events(host, &format!("e{i}")).len(), 1, "e{i} at n{host}");
        }
    }
}

#[test]
fn copies_of_an_event_are_dropped() {
    // (name, time, payload, whether it is new): `core/docs/serf.md#user-events`.
    let mut cluster = Cluster::lan(1).alone().start();
    let from = outsider();
    for (name, ltime, payload, is_new) in [
        ("a", 9, "1", true),
        ("a", 9, "1", false),
        ("a", 9, "2", true),
        ("b", 9, "1", true),
        ("a", 9, "2", false),
        ("a", 10, "1", true),
        ("zero", 0, "1", true),
        ("zero", 0, "1", false),
        ("far", 2000, "1", true),
        ("old", 1488, "1", false),
        ("old", 1489, "1", true),
        ("a", 9, "3", false),
    ] {
        let before = cluster.user_events(0, name).len();
        cluster.inject(from, 0, &wire::user_event(name, ltime, payload.as_bytes()));
        let received = cluster.user_events(0, name).len() - before;
        assert_eq!(received, usize::from(is_new), "{name} at {ltime} with {payload}");
    }
    assert_eq!(node(&cluster, 0).stats().event_time, 2001);
    assert_eq!(node(&cluster, 0).metrics().too_old, 2);
}

#[test]
fn the_end_of_the_clock_is_survived() {
    let mut cluster = Cluster::lan(2).start();
    let from = address(1);
    cluster.inject(from, 0, &wire::user_event("last", u64::MAX, b""));
    cluster.run(secs(1));
    let _ = cluster.ask(0, send("after", vec![]));
    cluster.run(secs(5));
    cluster.assert(|c| c.converged());
}

#[test]
fn no_forged_time_parts_those_who_received_it_from_those_who_did_not() {
    for forged in [(1 << 63) - 1, 1 << 63, (1 << 63) + 1, 3 << 62, u64::MAX] {
        let mut cluster = Cluster::lan(4).alone().start();
        for host in [1, 2] {
            cluster.join(host, &[0]);
        }
        cluster.run(secs(5));
        // The receiver has no chance to forward it.
        cluster.partition(&[0]);
        for message in [
            wire::user_event("forged", forged, b""),
            wire::join_intent("n1", forged),
            wire::leave_intent("n0", forged, false),
            wire::leave_intent("stranger", forged, false),
        ] {
            cluster.inject(address(1), 0, &message);
        }
        cluster.run(secs(4));
        cluster.heal();
        cluster.run(secs(90));
        cluster.join(3, &[1]);
        cluster.run(secs(90));
        cluster.assert(|c| c.converged());
        for host in 0..4 {
            let name = format!("of n{host}");
            cluster.event(host, &name, b"");
            cluster.run(secs(5));
            let received: Vec<usize> = (0..4).map(|at| cluster.user_events(at, &name).len()).collect();
            assert_eq!(received, [1; 4], "{name}, with a forged time of {forged}");
        }
    }
}

/// A member whose clock followed a rejected time would drop all later events as too old.
#[test]
fn a_forged_time_that_is_refused_makes_no_member_deaf() {
    for forged in [(1 << 63) + 1, 3 << 62] {
        let mut cluster = Cluster::lan(3).start();
        cluster.inject(address(1), 0, &wire::user_event("forged", forged, b""));
        cluster.event(2, "honest", b"");
        cluster.run(secs(2));
        for (name, times) in [("forged", 0), ("honest", 1)] {
            let received: Vec<usize> = (0..3).map(|at| cluster.user_events(at, name).len()).collect();
            assert_eq!(received, [times; 3], "{name}, with a forged time of {forged}");
        }
    }
}

#[test]
fn old_events_that_overtake_the_answer_to_a_join_are_not_delivered() {
    let mut cluster = Cluster::lan(2).alone().start();
    // There was no member to send it to: the event is still to be gossiped.
    cluster.event(0, "old", b"news");
    let gossip = wire::user_event("old", 1, b"news");
    let addresses = vec![address(0).to_string()];
    let token = cluster.command(1, Command::Join { addresses, replay: false });
    cluster.inject(address(0), 1, &gossip);
    cluster.run(secs(30));
    cluster.answer(1, token).unwrap();
    assert!(cluster.user_events(1, "old").is_empty());
    cluster.event(0, "new", b"");
    cluster.run(secs(5));
    assert_eq!(cluster.user_events(1, "new").len(), 1);
}

#[test]
fn a_newcomer_gets_old_events_only_on_request() {
    for replay in [false, true] {
        let mut cluster = Cluster::lan(3).alone().start();
        cluster.join(1, &[0]);
        cluster.run(secs(2));
        cluster.event(0, "old", b"news");
        cluster.run(secs(5));
        let addresses = vec![address(0).to_string()];
        cluster.ask(2, Command::Join { addresses, replay }).unwrap();
        cluster.run(secs(60));
        assert_eq!(cluster.user_events(2, "old").len(), usize::from(replay));
        cluster.event(0, "new", b"");
        cluster.run(secs(5));
        assert_eq!(cluster.user_events(2, "new").len(), 1);
    }
}

#[test]
fn an_event_too_large_to_gossip_travels_by_push_pull() {
    let mut cluster = Cluster::lan(4)
        .configure(|_, config| {
            config.events.size_limit = 9000;
            config.push_pull.interval = Some(secs(15));
        })
        .start();
    let packets = cluster.capture();
    cluster.event(0, "big", &[b'x'; 3000]);
    assert_eq!(cluster.user_events(0, "big").len(), 1, "the sender has it at once");
    cluster.eventually(secs(120), |c| (0..4).all(|host| c.user_events(host, "big").len() == 1));
    cluster.run(secs(60));
    for host in 0..4 {
        assert_eq!(cluster.user_events(host, "big").len(), 1);
    }
    assert!(packets.borrow().iter().all(|p| p.payload.len() < 1500), "no datagram carried it");
}

#[test]
fn an_event_just_within_a_packet_is_gossiped() {
    let mut cluster = Cluster::lan(4)
        .configure(|_, config| {
            config.events.size_limit = 9000;
            config.push_pull.interval = None;
        })
        .start();
    cluster.event(0, "fits", &[b'x'; 1280]);
    cluster.run(secs(5));
    for host in 0..4 {
        assert_eq!(cluster.user_events(host, "fits").len(), 1);
    }
}

#[test]
fn events_too_large_are_refused() {
    let mut cluster = Cluster::lan(1).alone().start();
    let encoded = cluster.ask(0, send("name", vec![0; 508]));
    assert_eq!(encoded, Err(CommandError::EncodedEventTooLarge(512)), "512 bytes before, more after");
    assert_eq!(cluster.ask(0, send("name", vec![0; 509])), Err(CommandError::EventTooLarge(512)));
    assert_eq!(cluster.ask(0, send("name", vec![0; 400])), Ok(Reply::Done));
}

#[test]
fn many_events_at_once_all_arrive() {
    let mut cluster = Cluster::lan(8).start();
    for i in 0..200 {
        cluster.event(i % 8, &format!("burst{i}"), &[b'x'; 60]);
    }
    cluster.run(secs(30));
    for host in 0..8 {
        for i in 0..200 {
            assert_eq!(cluster.user_events(host, &format!("burst{i}")).len(), 1, "burst{i} at n{host}");
        }
        assert_eq!(node(&cluster, host).stats().event_queue, 0, "the queue runs dry");
    }
}

#[test]
fn a_message_is_sent_as_often_as_the_limit_allows() {
    // `core/docs/gossip.md#dissemination`: 4 times in a cluster of 4, 8 times in one of 12.
    for (n, limit) in [(4, 4), (12, 8)] {
        let mut cluster = Cluster::lan(n).configure(|_, config| config.gossip.rings = false).start();
        let packets = cluster.capture();
        cluster.event(0, "spread", b"");
        cluster.run(secs(20));
        for host in 0..n {
            let packets = packets.borrow();
            let messages =
                packets.iter().filter(|p| p.from == host).flat_map(|p| wire::read_packet(&p.payload));
            let sent = messages.filter(|m| m.serf == Some(3) && m.text("Name") == "spread").count();
            assert_eq!(sent, limit, "n{host} of {n}");
        }
    }
}

#[test]
fn events_of_some_names_are_delivered_one_by_one_although_they_allow_coalescing() {
    let coalesce = tidings_core::config::Coalesce { period: secs(3), quiescent: secs(1) };
    let mut cluster = Cluster::lan(2)
        .configure(|i, config| {
            config.events.coalesce = Some(coalesce);
            config.events.told_singly = (i == 1).then(|| "rs".to_owned()).into_iter().collect();
        })
        .start();
    for i in 0..5 {
        let command = Command::UserEvent { name: "rs".into(), payload: vec![i].into(), coalesce: true };
        cluster.ask(0, command).unwrap();
    }
    cluster.run(secs(5));
    let mut received: Vec<u8> = cluster.user_events(1, "rs").iter().map(|event| event.payload[0]).collect();
    // They may overtake each other on their way.
    received.sort_unstable();
    assert_eq!(received, [0, 1, 2, 3, 4]);
    assert_eq!(cluster.user_events(0, "rs").len(), 1, "others fold them");
}
