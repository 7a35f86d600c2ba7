//! Events, queries and answers that fit no datagram.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::{Command, CommandError, Event, QueryId, QueryParams, Reply};
use tidings_sim::{Cluster, FaultKind, HostId, LinkPick, Pick};

use crate::protocol::wire::{QueryMessage, V, raw};
use crate::protocol::{ms, node, outsider, secs};

const SIZE: usize = 64 << 10;
/// What an application may put in one message.
const FULL: usize = SIZE - 500;

/// All members allow 64 KiB; the given ones emulate Serf, and ignore messages that only Tidings members exchange.
fn cluster(n: usize, emulates_serf: fn(HostId) -> bool) -> Cluster {
    let mut cluster = Cluster::lan(n)
        .configure(move |host, config| {
            config.stranger = emulates_serf(host);
            config.events.size_limit = SIZE;
            config.queries.size_limit = SIZE;
            config.queries.response_size_limit = SIZE;
            // Nothing that arrives was brought by the periodic exchange of states.
            config.push_pull.interval = None;
        })
        .start();
    cluster.answer_queries(false);
    cluster
}

/// Bytes that do not compress, different ones for each seed.
fn noise(seed: usize, len: usize) -> Bytes {
    let mut state = seed as u64 + 1;
    let next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state as u8
    };
    std::iter::repeat_with(next).take(len).collect()
}

fn send_query(cluster: &mut Cluster, by: HostId, payload: Bytes, timeout: Duration) -> QueryId {
    let params = QueryParams { name: "large".into(), payload, ack: true, timeout, ..QueryParams::default() };
    match cluster.ask(by, Command::Query(Box::new(params))) {
        Ok(Reply::QueryStarted { id, .. }) => id,
        other => panic!("{other:?}"),
    }
}

/// All members in `hosts` get an event of each sender, whole and once.
#[track_caller]
fn events_arrive(cluster: &mut Cluster, senders: &[HostId], hosts: &[HostId], within: Duration) {
    for by in senders {
        cluster.event(*by, &format!("large-{by}"), &noise(*by, FULL));
    }
    let all = |c: &Cluster| {
        senders.iter().all(|by| hosts.iter().all(|at| !c.user_events(*at, &format!("large-{by}")).is_empty()))
    };
    cluster.eventually(within, all);
    cluster.run(secs(5));
    for (by, at) in senders.iter().flat_map(|by| hosts.iter().map(move |at| (*by, *at))) {
        let events = cluster.user_events(at, &format!("large-{by}"));
        assert_eq!(events.len(), 1, "of n{by} at n{at}");
        assert!(events[0].payload == noise(by, FULL), "of n{by} at n{at}");
    }
}

/// A large query reaches all members in `hosts`, and a large answer of each comes back.
#[track_caller]
fn queries_are_answered(cluster: &mut Cluster, by: HostId, hosts: &[HostId], large: bool) {
    let question = if large { noise(99, FULL) } else { Bytes::new() };
    let id = send_query(cluster, by, question.clone(), secs(30));
    cluster.eventually(secs(20), |c| hosts.iter().all(|at| c.queries(*at, "large").contains(&id)));
    for at in hosts {
        let got = cluster.host(*at).events().iter().filter_map(|(_, event)| match event {
            Event::Query(query) if query.id == id => Some(query.payload.clone()),
            _ => None,
        });
        assert!(got.collect::<Vec<_>>() == [question.clone()], "n{at} got it once, and whole");
        assert_eq!(cluster.ask(*at, Command::Respond { id, payload: noise(*at, FULL) }), Ok(Reply::Done));
    }
    cluster.eventually(secs(10), |c| c.answers(by, id).responses.len() == hosts.len());
    for (from, payload) in cluster.answers(by, id).responses {
        assert!(payload == noise(from[1..].parse().unwrap(), FULL), "of {from}");
    }
}

/// Nothing is left over that would have to be kept for long.
#[track_caller]
fn assert_at_rest(cluster: &Cluster) {
    for host in cluster.living() {
        let large = |what: &str| what.contains("large") || what.contains("for streams");
        let held: Vec<_> =
            node(cluster, host).holdings().filter(|it| large(it.what) && it.held > 0).collect();
        assert!(held.is_empty(), "n{host} holds {held:?}");
    }
}

#[test]
fn events_queries_and_answers_of_64_kib_arrive_though_packets_are_lost() {
    let mut cluster = cluster(30, |_| false);
    cluster.loss(0.1);
    let all: Vec<HostId> = (0..30).collect();
    events_arrive(&mut cluster, &[0, 7, 13], &all, secs(20));
    queries_are_answered(&mut cluster, 3, &all, true);
    cluster.heal().run(secs(120));
    assert_at_rest(&cluster);
}

#[test]
fn members_that_know_nothing_of_offers_get_large_messages_as_well() {
    let mut cluster = cluster(30, |host| host % 3 == 1);
    let all: Vec<HostId> = (0..30).collect();
    events_arrive(&mut cluster, &[0, 6], &all, secs(20));
    queries_are_answered(&mut cluster, 3, &all, true);
    // A Serf member queries: large answers of all come back to it.
    queries_are_answered(&mut cluster, 4, &all, false);
    cluster.run(secs(120));
    assert_at_rest(&cluster);
}

#[test]
fn members_that_crash_while_they_pass_a_message_on_take_nothing_with_them() {
    for round in 0..5 {
        let mut cluster = cluster(30, |_| false);
        cluster.run(ms(37 * round));
        cluster.event(0, "large", &noise(0, FULL));
        for victim in 1..10 {
            cluster.run(ms(10 + 3 * round));
            cluster.crash(victim);
        }
        cluster.eventually(secs(30), |c| (10..30).all(|at| c.user_events(at, "large").len() == 1));
    }
}

/// The sender gives it to some, and they to others.
#[test]
fn no_member_gives_a_message_to_all() {
    let mut cluster = cluster(300, |_| false);
    cluster.event(0, "large", &noise(0, FULL));
    cluster.eventually(secs(10), |c| (0..300).all(|at| c.user_events(at, "large").len() == 1));
    cluster.run(secs(20));
    let given = |host| node(&cluster, host).metrics().stream_bytes_out / SIZE as u64;
    let most = (0..300).map(given).max().unwrap();
    let total: u64 = (0..300).map(given).sum();
    assert!(most <= 40, "one member gave {most} copies");
    assert!(total <= 450, "{total} copies were sent to 299 members");
}

#[test]
fn the_originator_learns_which_members_a_large_query_missed() {
    let mut cluster = cluster(5, |host| host == 4);
    let links = LinkPick { from: Pick::All, to: Pick::These(vec![4]), both: true };
    cluster.trouble(secs(1000), FaultKind::Block { datagrams: false, streams: true, links }).run(secs(1));
    let id = send_query(&mut cluster, 0, noise(1, FULL), secs(10));
    cluster.run(secs(11));
    let answers = cluster.answers(0, id);
    assert_eq!(answers.acks.len(), 4, "{answers:?}");
    let undelivered = cluster.host(0).events().iter().filter_map(|(_, event)| match event {
        Event::Unasked { query, members } => Some((*query, members.clone())),
        _ => None,
    });
    assert_eq!(undelivered.collect::<Vec<_>>(), [(id, vec!["n4".into()])]);
}

/// A forged query makes no member open a stream to an address of the forger's choice.
#[test]
fn large_answers_go_to_members_alone() {
    let mut cluster = cluster(3, |_| false);
    cluster.inject(outsider(), 0, &QueryMessage::new("forged", outsider(), 5, 5).bytes());
    cluster.run(ms(100));
    let [id] = cluster.queries(0, "forged")[..] else { panic!("it was taken") };
    let dialled = node(&cluster, 0).metrics().streams_dialled;
    let reply = cluster.ask(0, Command::Respond { id, payload: noise(0, FULL) });
    assert!(matches!(reply, Err(CommandError::ResponseTooLarge(most)) if most < 1500), "{reply:?}");
    assert_eq!(cluster.ask(0, Command::Respond { id, payload: noise(0, 900) }), Ok(Reply::Done));
    assert_eq!(node(&cluster, 0).metrics().streams_dialled, dialled);
}

/// An internal query for nodes of our kind, about a message of this hash and size.
fn forged(name: &str, id: u64, hash: u64, size: u32, by: &str) -> Vec<u8> {
    let filter = V::Map(vec![("Expr", raw("^1$")), ("Tag", raw("_tidings"))]).bytes();
    let payload = [&hash.to_be_bytes()[..], &size.to_be_bytes()].concat();
    QueryMessage {
        filters: vec![raw([&[1], &filter[..]].concat())],
        payload: raw(payload),
        source_node: by.into(),
        ..QueryMessage::new(name, outsider(), 1 + id / 32, id)
    }
    .bytes()
}

#[test]
fn offers_of_nothing_cost_little_and_keep_no_event_out() {
    let mut cluster = cluster(5, |_| false);
    let refused = node(&cluster, 1).metrics().refused;
    for id in 0..2_000 {
        let size = if id % 2 == 0 { u32::MAX } else { 60_000 };
        cluster.inject(outsider(), 1, &forged("_serf_tidings-offer", id, id, size, "n0"));
        cluster.inject(outsider(), 1, &forged("_serf_tidings-want", id, id, 60_000, "nobody"));
    }
    let over = |c: &Cluster| (0..5).find_map(|host| node(c, host).holdings().find(|it| it.is_over()));
    assert_eq!(over(&cluster), None);
    assert!(node(&cluster, 1).metrics().refused - refused > 3_000);
    cluster.event(0, "large", &noise(0, FULL));
    cluster.eventually(secs(20), |c| (0..5).all(|at| c.user_events(at, "large").len() == 1));
    cluster.run(secs(200));
    assert_eq!(over(&cluster), None);
    assert_at_rest(&cluster);
}
