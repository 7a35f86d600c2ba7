//! Queries.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::{Command, CommandError, Event, LamportTime, QueryId, QueryParams, Reply};
use tidings_sim::{Answers, Cluster, HostId};

use crate::protocol::{cut_datagrams, ms, node, outsider, secs, wire};

fn named(name: &str) -> QueryParams {
    QueryParams { name: name.into(), ..QueryParams::default() }
}

/// Sends a query; returns its number and how long it is open.
fn send_query(cluster: &mut Cluster, host: HostId, params: QueryParams) -> (QueryId, Duration) {
    match cluster.ask(host, Command::Query(Box::new(params))) {
        Ok(Reply::QueryStarted { id, timeout }) => (id, timeout),
        other => panic!("the query was not started: {other:?}"),
    }
}

fn sorted(mut answers: Answers) -> Answers {
    answers.acks.sort();
    answers.responses.sort();
    answers
}

fn names(hosts: &[usize]) -> Vec<String> {
    let mut names: Vec<String> = hosts.iter().map(|h| format!("n{h}")).collect();
    names.sort();
    names
}

#[test]
fn every_member_acknowledges_and_answers_once() {
    for n in [1, 3, 12] {
        let mut cluster = Cluster::lan(n).start();
        let (id, timeout) = send_query(&mut cluster, 0, QueryParams { ack: true, ..named("load") });
        // `core/docs/serf.md#queries`: 200 ms x 16 x ceil(log10(n + 1)).
        assert_eq!(timeout, if n == 12 { ms(6400) } else { ms(3200) });
        cluster.run(secs(11));
        let answers = sorted(cluster.answers(0, id));
        let all_members = names(&(0..n).collect::<Vec<_>>());
        assert_eq!(answers.acks, all_members);
        let who: Vec<String> = answers.responses.iter().map(|(from, _)| from.clone()).collect();
        assert_eq!(who, all_members);
        assert!(answers.responses.iter().all(|(from, payload)| from.as_bytes() == payload));
        assert!(answers.done.is_some_and(|done| done < secs(1)), "no other member could answer: {answers:?}");
    }
}

/// What a query waits for, by what is requested, which members are dead, and how long it is to last.
#[test]
fn a_query_is_done_when_all_who_live_have_answered() {
    let ping = || QueryParams { ack: true, ..named("_serf_ping") };
    for (params, applications_answer, dead, done) in [
        (named("load"), true, false, secs(0)..secs(1)),
        (named("load"), true, true, secs(0)..secs(1)),
        (named("load"), false, false, ms(3200)..ms(3201)),
        (ping(), false, true, secs(0)..secs(1)),
        (QueryParams { timeout: secs(2), ..ping() }, false, false, secs(2)..ms(2001)),
        (QueryParams { nodes: vec!["n1".into()], ..named("load") }, true, false, secs(0)..secs(1)),
        (QueryParams { nodes: vec!["nobody".into()], ..named("load") }, true, false, ms(3200)..ms(3201)),
    ] {
        let shown = format!("{params:?}, dead: {dead}, answered: {applications_answer}");
        let mut cluster = Cluster::lan(5).start();
        cluster.answer_queries(applications_answer);
        if dead {
            cluster.crash(4);
            cluster.eventually(secs(45), |c| c.all_hold(4, Some(tidings_core::Status::Failed)));
        }
        let (id, _) = send_query(&mut cluster, 0, params);
        cluster.run(secs(5));
        let answers = cluster.answers(0, id);
        assert!(answers.done.is_some_and(|after| done.contains(&after)), "{shown}: {answers:?}");
    }
}

/// One that dies during the query is not waited for.
#[test]
fn a_query_does_not_wait_for_the_dead() {
    let mut cluster = Cluster::lan(5).configure(|_, config| config.queries.timeout_mult = 1000).start();
    cluster.crash(4);
    let (id, timeout) = send_query(&mut cluster, 0, named("load"));
    let took = cluster.eventually(timeout, |c| c.answers(0, id).done.is_some());
    assert!((secs(1)..secs(3)).contains(&took), "it took {took:?}");
    assert_eq!(cluster.answers(0, id).responses.len(), 4);
}

#[test]
fn a_query_carries_its_parameters() {
    let mut cluster = Cluster::lan(2).start();
    send_query(
        &mut cluster,
        0,
        QueryParams { payload: Bytes::from_static(b"now?"), timeout: secs(7), ..named("load") },
    );
    let requested = cluster.now();
    cluster.run(secs(1));
    let events = cluster.host(1).events();
    let [(at, Event::Query(got))] = events else { panic!("{events:?}") };
    assert_eq!((&*got.name, &got.payload[..], &*got.source), ("load", &b"now?"[..], "n0"));
    assert_eq!(got.deadline, *at + secs(7));
    assert!(at.since(requested) <= ms(500));
}

#[test]
fn queries_that_last_for_ever_keep_no_other_out() {
    let mut cluster = Cluster::lan(3).start();
    cluster.answer_queries(false);
    for i in 0..1_100 {
        let mut forged = wire::QueryMessage::new("for ever", outsider(), 1 + i / 32, i);
        forged.timeout = i64::MAX;
        cluster.inject(outsider(), 0, &forged.bytes());
    }
    cluster.run(secs(30));
    assert!((0..3).all(|host| cluster.queries(host, "for ever").len() >= 1_024));
    cluster.answer_queries(true);
    for round in 0..3 {
        let (id, _) = send_query(&mut cluster, 0, named("load"));
        cluster.run(secs(11));
        assert_eq!(cluster.answers(0, id).responses.len(), 3, "round {round}");
        cluster.forget_events();
    }
}

#[test]
fn without_ack_there_is_none() {
    let mut cluster = Cluster::lan(3).start();
    cluster.answer_queries(false);
    let (id, _) = send_query(&mut cluster, 0, named("quiet"));
    cluster.run(secs(5));
    let answers = cluster.answers(0, id);
    assert!(answers.acks.is_empty() && answers.responses.is_empty(), "{answers:?}");
    assert!(answers.done.is_some());
}

#[test]
fn filters_choose_who_answers() {
    let mut cluster = Cluster::lan(6)
        .configure(|i, config| {
            config.tags.insert("role", if i % 2 == 0 { "web" } else { "db" });
            if i == 4 {
                config.tags.insert("dc", "east");
            }
        })
        .start();
    let by_nodes = |nodes: &[&str]| QueryParams {
        nodes: nodes.iter().map(ToString::to_string).collect(),
        ..named("who")
    };
    let by_tags = |tags: &[(&str, &str)]| QueryParams {
        tags: tags.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect(),
        ..named("who")
    };
    for (params, expected) in [
        (by_nodes(&["n1", "n2"]), vec![1, 2]),
        (by_nodes(&["nobody"]), vec![]),
        (by_tags(&[("role", "web")]), vec![0, 2, 4]),
        (by_tags(&[("role", "w.*")]), vec![0, 2, 4]),
        (by_tags(&[("role", "e")]), vec![0, 2, 4]),
        (by_tags(&[("role", "^e")]), vec![]),
        (by_tags(&[("role", "web|db")]), vec![0, 1, 2, 3, 4, 5]),
        (by_tags(&[("dc", "^$")]), vec![0, 1, 2, 3, 5]),
        (by_tags(&[("role", "web"), ("dc", "east")]), vec![4]),
        (QueryParams { nodes: vec!["n0".into(), "n1".into()], ..by_tags(&[("role", "db")]) }, vec![1]),
    ] {
        let shown = format!("{params:?}");
        let (id, _) = send_query(&mut cluster, 0, QueryParams { ack: true, timeout: secs(2), ..params });
        cluster.run(secs(3));
        assert_eq!(sorted(cluster.answers(0, id)).acks, names(&expected), "{shown}");
        cluster.forget_events();
    }
}

#[test]
fn a_filter_that_is_no_expression_is_refused_or_matches_no_member() {
    let mut cluster = Cluster::lan(3).start();
    let params = QueryParams { tags: vec![("role".into(), "(".into())], ack: true, ..named("who") };
    if let Ok(Reply::QueryStarted { id, .. }) = cluster.ask(0, Command::Query(Box::new(params))) {
        cluster.run(secs(5));
        assert!(cluster.answers(0, id).acks.is_empty());
    }
}

#[test]
fn relays_carry_answers_around_a_broken_link() {
    let mut cluster = Cluster::lan(6).start();
    // Answers of n5 do not get to n0 directly; its probes do, by the others.
    cut_datagrams(&mut cluster, 5, 0);
    let params = |relay_factor| QueryParams { ack: true, relay_factor, timeout: secs(3), ..named("far") };
    let (direct, _) = send_query(&mut cluster, 0, params(0));
    cluster.run(secs(5));
    assert_eq!(sorted(cluster.answers(0, direct)).acks, names(&[0, 1, 2, 3, 4]));
    cluster.forget_events();

    let (relayed, _) = send_query(&mut cluster, 0, params(3));
    cluster.run(secs(5));
    let answers = sorted(cluster.answers(0, relayed));
    assert_eq!(answers.acks, names(&[0, 1, 2, 3, 4, 5]));
    assert_eq!(answers.responses.len(), 6, "copies are dropped");
    let metrics = node(&cluster, 0).metrics();
    assert!(metrics.query_duplicate_acks > 0 && metrics.query_duplicate_responses > 0);
}

#[test]
fn answers_have_a_deadline() {
    let mut cluster = Cluster::lan(2).start();
    cluster.answer_queries(false);
    let (id, _) = send_query(&mut cluster, 0, QueryParams { timeout: secs(2), ..named("slow") });
    cluster.run(secs(3));
    let payload = Bytes::from_static(b"late");
    let reply = cluster.ask(1, Command::Respond { id, payload });
    assert_eq!(reply, Err(CommandError::PastDeadline));
    assert!(cluster.answers(0, id).responses.is_empty());
}

/// It was asleep when the answer came, and when its timer was to close the query: it reads the answer first.
#[test]
fn an_answer_that_is_read_after_the_deadline_counts_for_nothing() {
    for (asleep, received) in [(ms(500), 1), (secs(3), 0)] {
        let mut cluster = Cluster::lan(2).start();
        cluster.answer_queries(false);
        let (id, _) = send_query(&mut cluster, 0, QueryParams { timeout: secs(2), ..named("asleep") });
        cluster.run(secs(1));
        cluster.freeze(0);
        let payload = Bytes::from_static(b"in time");
        assert_eq!(cluster.ask(1, Command::Respond { id, payload }), Ok(Reply::Done));
        cluster.run(asleep);
        cluster.thaw(0);
        cluster.run(secs(2));
        let answers = cluster.answers(0, id);
        assert_eq!(answers.responses.len(), received, "asleep for {asleep:?}");
        assert!(answers.done.is_some());
    }
}

#[test]
fn an_answer_is_given_once() {
    let mut cluster = Cluster::lan(2).start();
    cluster.answer_queries(false);
    let (id, _) = send_query(&mut cluster, 0, named("once"));
    cluster.run(secs(1));
    let respond = |payload| Command::Respond { id, payload: Bytes::from_static(payload) };
    assert_eq!(cluster.ask(1, respond(b"first")), Ok(Reply::Done));
    assert_eq!(cluster.ask(1, respond(b"second")), Err(CommandError::AlreadyResponded));
    cluster.run(secs(5));
    assert_eq!(cluster.answers(0, id).responses, [("n1".to_string(), Bytes::from_static(b"first"))]);
}

#[test]
fn a_query_is_done_when_the_last_member_declines() {
    for (ack, timeout, serf_agent, is_early) in [
        (true, secs(0), None, true),
        (false, secs(0), None, true),
        (true, secs(3), None, false),
        (true, secs(0), Some(0), false),
        (true, secs(0), Some(2), false),
    ] {
        let mut cluster =
            Cluster::lan(3).configure(move |host, config| config.stranger = Some(host) == serf_agent).start();
        cluster.answer_queries(false);
        let (id, _) = send_query(&mut cluster, 0, QueryParams { ack, timeout, ..named("load") });
        cluster.run(secs(1));
        let respond = || Command::Respond { id, payload: Bytes::from_static(b"one") };
        assert_eq!(cluster.ask(0, Command::Decline { id }), Ok(Reply::Done));
        assert_eq!(cluster.ask(0, respond()), Err(CommandError::AlreadyResponded));
        assert_eq!(cluster.ask(1, respond()), Ok(Reply::Done));
        assert_eq!(cluster.ask(1, Command::Decline { id }), Err(CommandError::AlreadyResponded));
        cluster.run(ms(500));
        assert_eq!(cluster.answers(0, id).done, None, "one member may still respond");
        assert_eq!(cluster.ask(2, Command::Decline { id }), Ok(Reply::Done));
        cluster.run(secs(5));
        let answers = sorted(cluster.answers(0, id));
        assert_eq!(answers.done.unwrap() < secs(2), is_early, "{ack} {timeout:?} {serf_agent:?}");
        assert_eq!(answers.acks, names(if ack { &[0, 1, 2] } else { &[] }));
        assert_eq!(answers.responses, [("n1".to_string(), Bytes::from_static(b"one"))]);
    }
}

#[test]
fn an_answer_to_nothing_is_refused() {
    let mut cluster = Cluster::lan(1).alone().start();
    let id = QueryId { ltime: LamportTime(4), id: 4 };
    let reply = cluster.ask(0, Command::Respond { id, payload: Bytes::new() });
    assert_eq!(reply, Err(CommandError::PastDeadline));
}

#[test]
fn sizes_are_limited() {
    let mut cluster = Cluster::lan(2).start();
    cluster.answer_queries(false);
    let params = QueryParams { payload: vec![0; 1024].into(), ..named("large") };
    assert_eq!(cluster.ask(0, Command::Query(Box::new(params))), Err(CommandError::QueryTooLarge(1024)));
    let (id, _) = send_query(&mut cluster, 0, named("small"));
    cluster.run(secs(1));
    let respond = |n: usize| Command::Respond { id, payload: vec![0; n].into() };
    assert_eq!(cluster.ask(1, respond(1024)), Err(CommandError::ResponseTooLarge(1024)));
    assert_eq!(cluster.ask(1, respond(900)), Ok(Reply::Done), "a refusal does not use the answer up");
}

#[test]
fn internal_names_are_reserved_except_for_the_ping() {
    let mut cluster = Cluster::lan(3).start();
    for name in ["_serf_conflict", "_serf_install-key", "_serf_", "_serf_nonesuch"] {
        let reply = cluster.ask(0, Command::Query(Box::new(named(name))));
        assert_eq!(reply, Err(CommandError::ReservedQuery), "{name}");
    }
    let (id, _) = send_query(&mut cluster, 0, QueryParams { ack: true, ..named("_serf_ping") });
    cluster.run(secs(5));
    assert_eq!(sorted(cluster.answers(0, id)).acks, names(&[0, 1, 2]));
    for host in 0..3 {
        assert!(cluster.queries(host, "_serf_ping").is_empty(), "it is never delivered");
    }
}

#[test]
fn old_protocols_send_no_queries() {
    let mut cluster = Cluster::lan(2).configure(|_, config| config.protocol = 3).start();
    let reply = cluster.ask(0, Command::Query(Box::new(named("load"))));
    assert_eq!(reply, Err(CommandError::NotSupported));
}

#[test]
fn a_repeated_query_gets_no_second_ack() {
    let mut cluster = Cluster::lan(1).alone().start();
    let packets = cluster.capture();
    let send_query = wire::QueryMessage { flags: 1, ..wire::QueryMessage::new("hello", outsider(), 7, 77) };
    let other = wire::QueryMessage { id: 78, ..send_query.clone() };
    for (message, acks) in [(&send_query, 1), (&send_query, 1), (&other, 2), (&send_query, 2), (&other, 2)] {
        cluster.inject(outsider(), 0, &message.bytes());
        cluster.run(ms(10));
        let sent = packets.borrow();
        let sent = sent.iter().flat_map(|p| wire::read_packet(&p.payload));
        let count = sent.filter(|m| m.serf == Some(5) && m.number("Flags") == 1).count();
        assert_eq!(count, acks);
    }
    assert_eq!(cluster.queries(0, "hello").len(), 2);
}

#[test]
fn a_filtered_query_is_still_passed_on() {
    let mut cluster = Cluster::lan(2).start();
    let packets = cluster.capture();
    for (id, flags, passed) in [(1, 0, true), (2, 2, false)] {
        let mut send_query = wire::QueryMessage::new("elsewhere", outsider(), 7, id);
        send_query.flags = flags;
        let mut filter = vec![0];
        wire::V::Array(vec![wire::raw("nobody")]).encode(&mut filter);
        send_query.filters = vec![wire::raw(filter)];
        packets.take();
        cluster.inject(outsider(), 0, &send_query.bytes());
        cluster.run(secs(2));
        let sent = packets.take();
        let sent = sent.iter().filter(|p| p.from == 0);
        let mut sent = sent.flat_map(|p| wire::read_packet(&p.payload));
        let found = sent.any(|m| m.serf == Some(4) && m.number("ID") == id);
        assert_eq!(found, passed, "flags {flags}");
    }
    assert!(cluster.queries(0, "elsewhere").is_empty());
}

#[test]
fn queries_are_remembered_against_a_newcomer_s_repetition() {
    let mut cluster = Cluster::lan(5).start();
    let (id, _) = send_query(&mut cluster, 1, QueryParams { ack: true, ..named("load") });
    cluster.run(secs(30));
    for host in 0..5 {
        assert_eq!(cluster.queries(host, "load"), [id], "n{host}");
        assert_eq!(node(&cluster, host).stats().query_queue, 0);
    }
}
