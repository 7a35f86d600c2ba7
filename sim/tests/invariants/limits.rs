//! Invariants that compare a message with earlier ones, and with the clock.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::wire::message::{Alive, IndirectPing, MessageType, Nack, Ping, Source, Suspect};
use tidings_core::{
    Answer, AnswerKind, Cause, Command, Decision, Event, Input, LamportTime, Output, ProbeResult, Query,
    QueryId, QueryParams, Reply, State, Time, Token, UserEvent,
};
use tidings_sim::{Cluster, Observation, address};

use crate::invariants::history::{History, assert_finds, name};

const fn millis(n: u64) -> Duration {
    Duration::from_millis(n)
}

fn encoded(encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut payload = Vec::new();
    encode(&mut payload);
    payload
}

/// Four members; n0 suspects n2.
fn doubting() -> Cluster {
    let mut cluster = Cluster::lan(4).seed(3).start();
    let suspect = encoded(|out| Suspect { incarnation: 1, node: "n2", from: "n1" }.encode(out));
    cluster.inject(address(1), 0, &suspect);
    assert_eq!(cluster.state(0, 2), Some(State::Suspect));
    cluster
}

/// A time-out of host 0 has it look at what it holds now.
fn look(history: &mut History) -> Option<String> {
    history.feed(&Observation::Input(&Input::Timeout))
}

fn sent(history: &mut History, to: usize, payload: Vec<u8>) -> Option<String> {
    history.output(&Output::Datagram { to: address(to), payload: Bytes::from(payload) })
}

#[test]
fn no_member_holds_an_incarnation_that_was_never_issued_however_it_came() {
    let mut history = History::new();
    let versions = history.cluster.member(0, 1).map(|member| member.identity().versions);
    let alive = |incarnation| {
        encoded(|out| {
            Alive {
                incarnation,
                node: "n1",
                addr: address(1).ip(),
                port: address(1).port(),
                meta: b"",
                versions,
            }
            .encode(out);
        })
    };
    history.cluster.inject(address(2), 0, &alive(1));
    assert_eq!(look(&mut history), None);
    history.cluster.inject(address(2), 0, &alive(5));
    assert_finds(look(&mut history), &["M2 owner-only incarnation", "n0, n1", "shows n1 with incarnation 5"]);
}

#[test]
fn a_suspect_is_cleared_by_a_higher_incarnation_only() {
    let mut history = History::of(doubting());
    history.cluster = Cluster::lan(4).seed(3).start();
    assert_finds(look(&mut history), &["M3 precedence", "n0, n2", "the incarnation is still 1"]);
    let mut history = History::of(doubting());
    history.cluster.run(Duration::from_secs(3));
    assert_eq!(history.cluster.state(0, 2), Some(State::Alive));
    assert_eq!(look(&mut history), None, "it has refuted");
}

#[test]
fn tags_change_with_the_incarnation_and_the_application_is_notified() {
    let tagged = |host, config: &mut tidings_core::Config| {
        if host == 2 {
            config.tags.insert("rack", "b");
        }
    };
    let mut history = History::new();
    history.cluster = Cluster::lan(4).seed(3).configure(tagged).start();
    assert_finds(look(&mut history), &["M3 precedence", "n0, n2", "rack"]);
    let mut history = History::new();
    let set = vec![("rack".into(), "b".into())];
    history.cluster.command(2, Command::UpdateTags { delete: Vec::new(), set, replace: false });
    history.cluster.run(Duration::from_secs(2));
    assert_finds(
        look(&mut history),
        &["M16 events match state", "n0, n2", "no member event for this change"],
    );
}

#[test]
fn gossip_and_direct_messages_keep_to_the_packet_size() {
    let small = || {
        let plan = Cluster::lan(4).seed(3).configure(|_, config| config.packet.size = 576);
        History::of(plan.start())
    };
    assert_eq!(sent(&mut small(), 1, vec![0; 576]), None);
    assert_finds(sent(&mut small(), 1, vec![0; 577]), &["M11 packet bound", "577 bytes; the limit is 576"]);
    let direct = |bytes| {
        let mut payload = vec![7; bytes];
        payload[0] = MessageType::User as u8;
        sent(&mut small(), 1, payload)
    };
    assert_eq!(direct(576), None);
    assert_finds(direct(577), &["M11 packet bound", "577 bytes; the limit is 576"]);
}

#[test]
fn probe_timeouts_follow_local_health() {
    let late = |passed: u64| {
        let mut history = History::new();
        history.probe("n1", 1);
        history.cluster.run(millis(passed));
        history.decide(Cause::Timer, Decision::ProbeLate { target: name("n1"), seq: 1 })
    };
    assert_finds(late(499), &["M12 LHM bounds", "started the indirect probes 499ms after", "500ms and 4s"]);
    assert_eq!((late(500), late(4000)), (None, None));
    assert_finds(late(4002), &["M12 LHM bounds"]);
    let ends = |passed: u64, result| {
        let mut history = History::new();
        history.probe("n1", 1);
        history.cluster.run(millis(passed));
        history.decide(Cause::Timer, Decision::ProbeEnded { target: name("n1"), seq: 1, result })
    };
    let failed = ProbeResult::Failed { nacks: 0, expected: 3 };
    assert_finds(ends(999, failed), &["M12 LHM bounds", "ended the probe 999ms after", "1s and 8s"]);
    assert_eq!((ends(1000, failed), ends(8000, failed), ends(3, ProbeResult::Acked)), (None, None, None));
    assert_finds(ends(8002, failed), &["M12 LHM bounds"]);
}

#[test]
fn direct_and_indirect_pings_notify_a_suspect() {
    let ping = || {
        let source = Source::new(address(0), "n0");
        encoded(|out| Ping { seq: 9, node: "n2", source }.encode(out))
    };
    assert_eq!(sent(&mut History::new(), 2, ping()), None);
    let mut history = History::of(doubting());
    assert_eq!(history.suspicion("n1", 0, 10), None);
    assert_eq!(sent(&mut history, 1, ping()), None, "another member is no suspect");
    assert_finds(sent(&mut history, 2, ping()), &["M13 buddy", "n0, n2", "left out the suspect message"]);
}

#[test]
fn a_nack_leaves_at_its_time() {
    let source = Source::new(address(1), "n1");
    let target = address(2);
    let request = encoded(|out| {
        let (target, port) = (target.ip(), target.port());
        IndirectPing { seq: 4, target, port, node: "n2", nack: true, source }.encode(out);
    });
    for (passed, wrong) in [(399, true), (400, false), (402, true)] {
        let mut history = History::new();
        let ask = Output::Datagram { to: address(0), payload: Bytes::from(request.clone()) };
        assert_eq!(history.feed_at(1, &Observation::Output(&ask)), None);
        let arrival = Input::Datagram { from: address(1), payload: &request };
        assert_eq!(history.feed(&Observation::Input(&arrival)), None);
        history.cluster.run(millis(passed));
        let found = sent(&mut history, 1, encoded(|out| Nack { seq: 4 }.encode(out)));
        assert_eq!(found.is_some(), wrong, "{passed}: {found:?}");
        assert!(found.is_none_or(|found| found.contains("M14 nack timing")));
    }
}

#[test]
fn an_event_older_than_the_window_is_not_delivered() {
    let mut cluster = Cluster::lan(4).seed(3).configure(|_, config| config.events.buffer = 4).start();
    for _ in 0..9 {
        cluster.event(0, "tick", &[]);
    }
    cluster.run(Duration::from_secs(1));
    let mut history = History::of(cluster);
    let name = name("old");
    history.command_at(
        1,
        1,
        Command::UserEvent { name: "old".into(), payload: Bytes::new(), coalesce: false },
    );
    assert_eq!(look(&mut history), None);
    let mut event = |ltime| {
        let (name, payload) = (name.clone(), Bytes::new());
        history.event(Event::User(UserEvent { ltime: LamportTime(ltime), name, payload, coalesce: false }))
    };
    // The clock shows 10.
    assert_eq!(event(6), None);
    assert_finds(event(5), &["S2 at most once", "Lamport time 5 when its event clock was already at 10"]);
}

#[test]
fn queries_have_an_originator_and_their_answers_are_in_time() {
    let id = QueryId { ltime: LamportTime(1), id: 7 };
    let received = |history: &mut History, text: &str| {
        let (deadline, payload) = (Time::ZERO, Bytes::new());
        let query = Query { id, name: name(text), payload, source: name("n1"), deadline };
        history.event_at(2, Event::Query(Box::new(query)))
    };
    let mut history = History::new();
    assert_finds(received(&mut history, "who"), &["S3 no phantom", "query who, which no member sent"]);
    let params = QueryParams { name: "who".into(), ..QueryParams::default() };
    assert_eq!(history.command(3, Command::Query(Box::new(params))), None);
    assert_eq!(received(&mut history, "who"), None);
    assert_eq!(history.reply_at(0, 3, Reply::QueryStarted { id, timeout: millis(800) }), None);
    let ack = |from: &str| Event::Answer(Answer { query: id, kind: AnswerKind::Ack { from: name(from) } });
    history.cluster.run(millis(800));
    assert_eq!(history.event(ack("n1")), None);
    history.cluster.run(millis(1));
    assert_finds(history.event(ack("n2")), &["S4 query", "after the query's deadline"]);
}

#[test]
fn queries_and_answers_that_are_too_large_must_be_refused_too() {
    let query = |bytes: usize| {
        let payload = Bytes::from(vec![7; bytes]);
        Command::Query(Box::new(QueryParams { name: "ask".into(), payload, ..QueryParams::default() }))
    };
    let respond = |bytes: usize| {
        let id = QueryId { ltime: LamportTime(1), id: 7 };
        Command::Respond { id, payload: Bytes::from(vec![7; bytes]) }
    };
    for (command, what) in [
        (query(1021), None),
        (query(1022), Some("a query of 1025 bytes")),
        (respond(1024), None),
        (respond(1025), Some("a query response of 1025 bytes")),
    ] {
        let mut history = History::new();
        assert_eq!(history.command(9, command), None);
        let found =
            history.feed(&Observation::Output(&Output::Reply { token: Token(9), result: Ok(Reply::Done) }));
        match what {
            None => assert_eq!(found, None),
            Some(what) => assert_finds(found, &["S6 size limits", what]),
        }
    }
}
