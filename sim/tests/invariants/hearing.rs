//! How hosts handle what they receive: accusations, requests for help, queries, and claims about others.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tidings_core::wire::Keyring;
use tidings_core::wire::frame::{self, Side};
use tidings_core::wire::message::{Ack, Alive, Dead, IndirectPing, Nack, PushNode, Source, Suspect};
use tidings_core::{
    Command, Event, Input, LamportTime, Output, Query, QueryId, QueryParams, Reply, State, StreamEvent,
    StreamId, Time,
};
use tidings_sim::{Cluster, Observation, address};

use crate::invariants::history::{History, assert_finds, name};

fn encoded(encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut payload = Vec::new();
    encode(&mut payload);
    payload
}

/// Host 0's next input: its last step is over.
fn look(history: &mut History) -> Option<String> {
    history.feed(&Observation::Input(&Input::Timeout))
}

/// Host 1 sends this to host 0, which is about to handle it.
fn arrives(history: &mut History, payload: &[u8]) -> Option<String> {
    let sent = Output::Datagram { to: address(0), payload: Bytes::copy_from_slice(payload) };
    assert_eq!(history.feed_at(1, &Observation::Output(&sent)), None);
    history.feed(&Observation::Input(&Input::Datagram { from: address(1), payload }))
}

fn suspect(node: &str, incarnation: u32) -> Vec<u8> {
    encoded(|out| Suspect { incarnation, node, from: "n1" }.encode(out))
}

fn dead(node: &str, incarnation: u32) -> Vec<u8> {
    encoded(|out| Dead { incarnation, node, from: "n1" }.encode(out))
}

#[test]
fn an_accused_member_refutes_in_the_same_step() {
    for (accusation, of_itself) in
        [(suspect("n0", 1), true), (dead("n0", 1), true), (suspect("n0", 0), false)]
    {
        let mut history = History::new();
        assert_eq!(arrives(&mut history, &accusation), None);
        let found = look(&mut history);
        if of_itself {
            assert_finds(
                found,
                &[
                    "M6 self is alive",
                    "about itself at incarnation 1, but did not refute",
                    "own incarnation is still 1",
                ],
            );
        } else {
            assert_eq!(found, None);
        }
        // Reported unchanged, and handled.
        let mut history = History::new();
        assert_eq!(arrives(&mut history, &accusation), None);
        history.cluster.inject(address(1), 0, &accusation);
        let own = history.cluster.member(0, 0).map(|own| own.incarnation());
        assert_eq!(own, Some(if of_itself { 2 } else { 1 }));
        assert!(look(&mut history).is_none_or(|found| !found.contains("M6")));
    }
}

#[test]
fn received_claims_about_others_count() {
    let versions = Cluster::lan(4).start().member(0, 1).map(|member| member.identity().versions);
    let alive = |node, at, incarnation| {
        let (addr, port) = (address(at).ip(), address(at).port());
        encoded(|out| Alive { incarnation, node, addr, port, meta: b"", versions }.encode(out))
    };
    for (payload, wrong) in [
        (
            suspect("n2", 1),
            Some(
                "received `suspect` about n2 at incarnation 1, but did not apply the message: its member list \
                 still has the state Alive at incarnation 1",
            ),
        ),
        (suspect("n2", 0), None),
        (
            dead("n2", 1),
            Some(
                "received `dead` about n2 at incarnation 1, but did not apply the message: its member list \
                 still has the state Alive at incarnation 1",
            ),
        ),
        (dead("n9", 1), None),
        (alive("n2", 2, 1), None),
        (
            alive("n9", 9, 1),
            Some(
                "received `alive` about n9 at incarnation 1, but did not apply the message: its member list \
                 still has no entry",
            ),
        ),
    ] {
        let mut history = History::new();
        // That no host has issued the incarnations of n9 is another matter.
        let sent = Output::Datagram { to: address(0), payload: payload.clone().into() };
        history.feed_at(1, &Observation::Output(&sent));
        assert_eq!(
            history.feed(&Observation::Input(&Input::Datagram { from: address(1), payload: &payload })),
            None
        );
        match wrong {
            Some(wrong) => assert_finds(look(&mut history), &["M3 precedence", wrong]),
            None => assert_eq!(look(&mut history), None),
        }
        // Handled, it counts.
        let mut history = History::new();
        history.feed_at(1, &Observation::Output(&sent));
        assert_eq!(
            history.feed(&Observation::Input(&Input::Datagram { from: address(1), payload: &payload })),
            None
        );
        history.cluster.inject(address(1), 0, &payload);
        assert!(look(&mut history).is_none_or(|found| !found.contains("received")));
    }
}

/// n1, which holds n0 suspect, sends it its state.
#[test]
fn a_member_refutes_a_suspicion_in_a_push_pull_too() {
    let mut cluster = Cluster::lan(4).seed(3).start();
    cluster.inject(address(2), 1, &suspect("n0", 1));
    assert_eq!(cluster.state(1, 0), Some(State::Suspect));
    let mut history = History::of(cluster);
    let view = history.cluster.host(1).node().unwrap().view();
    let nodes = view.iter().map(|member| PushNode {
        name: member.name(),
        addr: member.addr().ip(),
        port: member.addr().port(),
        meta: &member.identity().meta,
        incarnation: member.incarnation(),
        state: member.state(),
        versions: Some(member.identity().versions),
    });
    let (mut state, mut bytes) = (Vec::new(), BytesMut::new());
    frame::encode_push_pull(false, nodes, &[], &mut state);
    let keyring = Keyring::new(Vec::<Bytes>::new()).unwrap();
    frame::close(&state, Side::Dialled, history.cluster.host(1).config(), &keyring, || [0; 12], &mut bytes);
    let id = StreamId::accepted(1);
    let (first, second) = bytes.split_at(bytes.len() / 2);
    let accepted = StreamEvent::Accepted { from: address(1) };
    for event in [accepted, StreamEvent::Data(first), StreamEvent::Data(second)] {
        assert_eq!(history.feed(&Observation::Input(&Input::Stream { id, event })), None);
    }
    assert_finds(
        look(&mut history),
        &[
            "M6 self is alive",
            "about itself at incarnation 1, but did not refute",
            "own incarnation is still 1",
        ],
    );
}

#[test]
fn a_leaving_member_need_not_refute() {
    let mut history = History::new();
    assert_eq!(history.command(1, Command::Leave), None);
    let accusation = dead("n0", 1);
    assert_eq!(arrives(&mut history, &accusation), None);
    assert_eq!(look(&mut history), None);
}

#[test]
fn a_helper_sends_one_nack_for_each_failed_request() {
    let target = address(2);
    let request = encoded(|out| {
        let (source, target, port) = (Source::new(address(1), "n1"), target.ip(), target.port());
        IndirectPing { seq: 4, target, port, node: "n2", nack: true, source }.encode(out);
    });
    let nack =
        Output::Datagram { to: address(1), payload: Bytes::from(encoded(|out| Nack { seq: 4 }.encode(out))) };
    for requests in [1, 2] {
        let mut history = History::new();
        for _ in 0..requests {
            assert_eq!(arrives(&mut history, &request), None);
        }
        history.cluster.run(Duration::from_millis(400));
        for _ in 0..requests {
            assert_eq!(history.output(&nack), None);
        }
        let what = format!(
            "{} nacks for probe 4, which is more than the number of indirect ping requests that it received for \
             that probe ({requests})",
            requests + 1
        );
        assert_finds(history.output(&nack), &["M14 nack timing", &what]);
    }
    // The request in a packet that is replayed this late is not observed.
    let mut history = History::new();
    assert_eq!(arrives(&mut history, &request), None);
    history.cluster.run(Duration::from_millis(400));
    assert_eq!(history.output(&nack), None);
    history.cluster.run(Duration::from_secs(100));
    assert_eq!(history.output(&nack), None);
    // A nack that never leaves; or an ack in its place.
    let ack = encoded(|out| Ack { seq: 4, payload: &[] }.encode(out));
    let ack = Output::Datagram { to: address(1), payload: Bytes::from(ack) };
    for (response, wrong) in [(None, true), (Some(&nack), false), (Some(&ack), false)] {
        let mut history = History::new();
        assert_eq!(arrives(&mut history, &request), None);
        history.cluster.run(Duration::from_millis(400));
        assert_eq!(look(&mut history), None, "there is still time");
        assert_eq!(response.and_then(|response| history.output(response)), None);
        history.cluster.run(Duration::from_millis(2));
        match wrong {
            true => assert_finds(
                look(&mut history),
                &["M14 nack timing", "(probe 4)", "neither an ack nor a nack"],
            ),
            false => assert_eq!(look(&mut history), None),
        }
    }
}

#[test]
fn queries_are_delivered_by_members_that_match_their_filters() {
    let mut cluster = Cluster::lan(4).seed(3).start();
    cluster.set_tags(1, &[("role", "web")]);
    cluster.set_tags(2, &[("role", "db")]);
    cluster.run(Duration::from_secs(2));
    let queried = |nodes: &[&str], tags: &[(&str, &str)]| QueryParams {
        name: "who".into(),
        nodes: nodes.iter().map(|name| (*name).to_owned()).collect(),
        tags: tags.iter().map(|(tag, expr)| ((*tag).to_owned(), (*expr).to_owned())).collect(),
        ..QueryParams::default()
    };
    for (params, passes) in [
        (queried(&[], &[]), [true, true, true, true]),
        (queried(&["n1", "n3"], &[]), [false, true, false, true]),
        (queried(&[], &[("role", "^w")]), [false, true, false, false]),
        (queried(&[], &[("role", "^$")]), [true, false, false, true]),
        (queried(&["n1", "n2"], &[("role", "b")]), [false, true, true, false]),
        (queried(&[], &[("role", "b"), ("role", "^d")]), [false, false, true, false]),
    ] {
        let mut history = History::of(cluster.fork());
        let id = QueryId { ltime: LamportTime(1), id: 7 };
        assert_eq!(history.command(3, Command::Query(Box::new(params.clone()))), None);
        let started = Reply::QueryStarted { id, timeout: Duration::from_secs(1) };
        assert_eq!(history.reply_at(0, 3, started), None);
        for (host, passes) in passes.into_iter().enumerate() {
            let (payload, source, deadline) = (Bytes::new(), name("n0"), Time::ZERO);
            let query = Query { id, name: name("who"), payload, source, deadline };
            match history.event_at(host, Event::Query(Box::new(query))) {
                None => assert!(passes, "n{host}: {params:?}"),
                found => {
                    assert!(!passes, "n{host}: {params:?}");
                    assert_finds(found, &["S4 query", "filters exclude this node"]);
                }
            }
        }
    }
}

/// A node does not even take such a claim, so the history is of two clusters: in each n2 came to
/// incarnation 2 with tags of its own.
#[test]
fn other_tags_at_the_same_incarnation_are_no_transition() {
    let turned = |turn| {
        let mut cluster = Cluster::lan(4).seed(3).start();
        cluster.set_tags(2, &[("turn", turn)]);
        cluster.run(Duration::from_secs(2));
        cluster
    };
    let [one, two] = ["1", "2"].map(turned);
    assert_eq!([&one, &two].map(|cluster| cluster.member(0, 2).unwrap().incarnation()), [2, 2]);
    let mut history = History::of(one);
    assert_eq!(look(&mut history), None);
    history.cluster = two;
    assert_finds(look(&mut history), &["M3 precedence", "n0, n2", "the incarnation is still 2"]);
}
