//! Requests between the applications of members: answered whole, or with a clear word of what is known.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::federation::wan_config;
use tidings_core::requests::{
    REQUEST_MAX, RequestCommand, RequestError, RequestEvent, RequestId, SILENCE_MAX,
};
use tidings_core::{Command, CommandError, Node, Reply, Time, Token};
use tidings_sim::{Cluster, HostId, Rider, RiderInput, RiderOutput};

use crate::protocol::{ms, secs};

/// Answers requests by their body, and notes what becomes of its own requests.
#[derive(Clone, Debug, Default)]
struct Talker {
    /// Requests of others that wait for an answer, and the moment at which they get it.
    waiting: BTreeMap<RequestId, Option<Time>>,
    withdrawn: usize,
    callers: Vec<String>,
    /// What came for own requests.
    got: BTreeMap<RequestId, Vec<u8>>,
    ended: BTreeMap<RequestId, Result<(), RequestError>>,
    /// It reads no part of any answer.
    is_slow: bool,
    out: VecDeque<RequestCommand>,
}

/// An answer of this length.
fn long(len: usize) -> Bytes {
    (0..len).map(|i| (i ^ i >> 8 ^ i >> 16) as u8).collect()
}

impl Rider for Talker {
    fn handle_input(&mut self, now: Time, _: &Node, input: RiderInput<'_>) {
        match input {
            RiderInput::Request { id, news } => self.on_request_event(now, id, news),
            RiderInput::Timeout => {
                for (id, until) in &mut self.waiting {
                    if until.take_if(|until| *until <= now).is_some() {
                        self.out.push_back(RequestCommand::Answer { id: *id, body: "at last".into() });
                    }
                }
            }
            _ => {}
        }
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        let command = Command::Request(self.out.pop_front()?);
        Some(RiderOutput::Command { token: Token(0), command })
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.waiting.values().flatten().min().copied()
    }
}

impl Talker {
    fn on_request_event(&mut self, now: Time, id: RequestId, news: &RequestEvent) {
        match news {
            RequestEvent::Asked { from, body } => {
                self.callers.push(from.to_string());
                let words = String::from_utf8_lossy(&body[..body.len().min(20)]).into_owned();
                match words.split_once(' ') {
                    Some(("give", len)) => {
                        self.out.push_back(RequestCommand::Answer { id, body: long(len.parse().unwrap()) });
                    }
                    Some(("wait", time)) => {
                        self.waiting.insert(id, Some(now + secs(time.parse().unwrap())));
                    }
                    Some(("refuse", _)) => {
                        self.out.push_back(RequestCommand::Refuse { id, reason: "not today".into() });
                    }
                    _ => self.out.push_back(RequestCommand::Answer { id, body: body.clone() }),
                }
            }
            RequestEvent::Withdrawn => {
                self.withdrawn += 1;
                self.waiting.remove(&id);
            }
            RequestEvent::Part(part) => {
                self.got.entry(id).or_default().extend_from_slice(part);
                if !self.is_slow {
                    self.out.push_back(RequestCommand::Read(id));
                }
            }
            RequestEvent::Answered => drop(self.ended.insert(id, Ok(()))),
            RequestEvent::Failed(error) => drop(self.ended.insert(id, Err(error.clone()))),
            other => panic!("{other:?}"),
        }
    }
}

fn cluster(n: usize, slow: Option<HostId>) -> Cluster<Talker> {
    let cluster = Cluster::lan(n).configure(|_, config| {
        config.registry.enabled = true;
        config.requests.enabled = true;
        config.security.keys = vec![vec![7; 16].into()];
        config.security.label = "here".into();
    });
    cluster.riding(move |host| Talker { is_slow: slow == Some(host), ..Talker::default() }).start()
}

/// Two members that treat requests as gateways do.
fn reusing() -> Cluster<Talker> {
    let cluster = Cluster::lan(2).configure(|_, config| {
        config.registry.enabled = true;
        config.requests = wan_config("any", "dc1", ([10, 0, 0, 1], 8302).into()).requests;
        config.security.keys = vec![vec![7; 16].into()];
        config.security.label = "here".into();
    });
    cluster.riding(|_| Talker::default()).start()
}

fn try_request(
    cluster: &mut Cluster<Talker>,
    by: HostId,
    of: &str,
    body: impl Into<Bytes>,
) -> Result<RequestId, RequestError> {
    let command = RequestCommand::Ask { member: of.into(), body: body.into(), within: SILENCE_MAX };
    let token = cluster.command(by, Command::Request(command));
    cluster.run(ms(0));
    match cluster.reply(by, token) {
        Some(Ok(Reply::Asked { id })) => Ok(*id),
        Some(Err(CommandError::Request(error))) => Err(error.clone()),
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn send_request(cluster: &mut Cluster<Talker>, by: HostId, of: &str, body: impl Into<Bytes>) -> RequestId {
    try_request(cluster, by, of, body).unwrap()
}

fn end(cluster: &Cluster<Talker>, by: HostId, id: RequestId) -> Option<Result<(), RequestError>> {
    cluster.host(by).rider().ended.get(&id).cloned()
}

#[track_caller]
fn ended(
    cluster: &mut Cluster<Talker>,
    within: Duration,
    by: HostId,
    id: RequestId,
) -> Result<(), RequestError> {
    cluster.eventually(within, |c| end(c, by, id).is_some());
    end(cluster, by, id).unwrap()
}

fn refused(cluster: &Cluster<Talker>) -> u64 {
    cluster.living().iter().map(|host| cluster.host(*host).node().unwrap().metrics().refused).sum()
}

#[track_caller]
fn assert_at_rest(cluster: &Cluster<Talker>) {
    for host in cluster.living() {
        let node = cluster.host(host).node().unwrap();
        let held: Vec<_> = node.holdings().filter(|it| it.what.contains("request") && it.held > 0).collect();
        assert!(held.is_empty(), "n{host} holds {held:?}");
    }
}

#[test]
fn a_request_and_its_answer_arrive_whole_though_packets_are_lost() {
    let mut cluster = cluster(3, None);
    cluster.loss(0.2);
    for len in [0, 1, 60 << 10, (60 << 10) + 1, 3_000_000] {
        let id = send_request(&mut cluster, 0, "n2", format!("give {len}"));
        assert_eq!(ended(&mut cluster, secs(600), 0, id), Ok(()), "{len} bytes");
        let got = cluster.host(0).rider().got.get(&id).cloned().unwrap_or_default();
        assert!(got == long(len), "{} of {len} bytes", got.len());
    }
    // Back comes what was sent.
    let large = long(REQUEST_MAX);
    let id = send_request(&mut cluster, 1, "n2", large.clone());
    assert_eq!(ended(&mut cluster, secs(600), 1, id), Ok(()));
    assert!(cluster.host(1).rider().got[&id] == large);
    assert_eq!(cluster.host(2).rider().callers, ["n0", "n0", "n0", "n0", "n0", "n1"]);
    cluster.heal().run(secs(20));
    assert_eq!(refused(&cluster), 0);
    assert_at_rest(&cluster);
}

#[test]
fn an_answer_may_come_after_ten_minutes() {
    let mut cluster = cluster(3, None);
    let id = send_request(&mut cluster, 0, "n1", "wait 640");
    cluster.run(secs(639));
    assert_eq!(end(&cluster, 0, id), None);
    assert_eq!(ended(&mut cluster, secs(2), 0, id), Ok(()));
    assert_eq!(cluster.host(0).rider().got[&id], b"at last");
    // One that never comes is given up by both sides.
    let id = send_request(&mut cluster, 0, "n1", "wait 100000");
    let error = ended(&mut cluster, secs(15 * 60 + 10), 0, id).unwrap_err();
    assert!(error.to_string().ends_with("it took longer than 15 minutes"), "{error}");
    cluster.run(secs(10));
    assert_eq!(cluster.host(1).rider().withdrawn, 1);
    assert_at_rest(&cluster);
}

#[test]
fn the_caller_learns_soon_that_its_peer_failed_and_what_that_means() {
    let lost = |result: Result<(), RequestError>| matches!(result, Err(RequestError::AnswerLost { .. }));
    let not_reached =
        |result: Result<(), RequestError>| matches!(result, Err(RequestError::NotReached { .. }));
    let soon = SILENCE_MAX + ms(500);
    let mut cluster = cluster(4, None);
    let id = send_request(&mut cluster, 0, "n1", "wait 600");
    cluster.run(secs(30));
    cluster.crash(1);
    assert!(lost(ended(&mut cluster, secs(1), 0, id)), "its host reports the connection as closed");
    let id = send_request(&mut cluster, 0, "n1", "give 1");
    assert!(not_reached(ended(&mut cluster, secs(1), 0, id)), "the port is closed");
    cluster.restart(1).run(secs(1));
    let id = send_request(&mut cluster, 0, "n1", "give 1");
    assert_eq!(ended(&mut cluster, secs(1), 0, id), Ok(()), "it is back, regardless of gossip");

    let waits = send_request(&mut cluster, 0, "n2", "wait 600");
    cluster.run(secs(30));
    cluster.partition(&[2]);
    assert!(lost(ended(&mut cluster, soon, 0, waits)));
    cluster.eventually(secs(1), |c| c.host(2).rider().withdrawn == 1);
    let id = send_request(&mut cluster, 0, "n2", "give 1");
    assert!(not_reached(ended(&mut cluster, soon, 0, id)));
    cluster.heal().run(secs(60));
    assert_at_rest(&cluster);

    // Frozen, it neither closes anything nor sends anything.
    let id = send_request(&mut cluster, 0, "n3", "wait 600");
    cluster.run(secs(5));
    cluster.freeze(3);
    assert!(lost(ended(&mut cluster, soon, 0, id)));
    cluster.thaw(3).run(secs(10));
    assert_eq!(cluster.host(3).rider().withdrawn, 1);
    assert_at_rest(&cluster);
}

#[test]
fn in_the_middle_of_an_answer_a_failure_is_no_end() {
    for kill in [true, false] {
        let mut cluster = cluster(3, Some(0));
        let id = send_request(&mut cluster, 0, "n1", "give 1000000");
        cluster.run(secs(5));
        let part = cluster.host(0).rider().got[&id].len();
        assert_eq!(part, 4 * (60 << 10), "no more is sent than is read");
        if kill {
            cluster.crash(1)
        } else {
            cluster.partition(&[1])
        };
        assert!(matches!(ended(&mut cluster, secs(7), 0, id), Err(RequestError::AnswerLost { .. })));
        cluster.heal().run(secs(30));
        assert_at_rest(&cluster);
    }
}

#[test]
fn the_peer_learns_that_a_request_was_cancelled() {
    let mut cluster = cluster(3, None);
    send_request(&mut cluster, 0, "n2", "wait 600");
    let id = send_request(&mut cluster, 1, "n2", "wait 600");
    cluster.run(secs(3));
    cluster.command(1, Command::Request(RequestCommand::Drop(id)));
    cluster.eventually(ms(100), |c| c.host(2).rider().withdrawn == 1);
    cluster.crash(0);
    cluster.eventually(ms(100), |c| c.host(2).rider().withdrawn == 2);
    assert_eq!(end(&cluster, 1, id), None, "an abandoned request gets no result");
    assert_at_rest(&cluster);
}

#[test]
fn more_requests_than_may_be_under_way_are_refused_and_gossip_goes_on() {
    let mut cluster = Cluster::lan(4)
        .configure(|host, config| {
            config.registry.enabled = true;
            config.requests.enabled = true;
            config.requests.open_max = if host == 3 { 8 } else { 100 };
            config.requests.per_member_max = if host == 0 { 3 } else { 6 };
            config.stream.open_max = 3;
        })
        .riding(|_| Talker::default())
        .start();
    let words = |error: RequestError| error.to_string();
    for _ in 0..3 {
        send_request(&mut cluster, 0, "n3", "wait 60");
        // Until it is known what they are for, they count like others.
        cluster.run(ms(50));
    }
    let error = words(try_request(&mut cluster, 0, "n3", "wait 60").unwrap_err());
    assert_eq!(
        error,
        "node \"n3\" rejected the request: too many requests are in progress between the two members"
    );
    cluster.run(secs(1));
    for _ in 0..5 {
        send_request(&mut cluster, 1, "n3", "wait 60");
        cluster.run(ms(50));
    }
    cluster.run(secs(1));
    let id = send_request(&mut cluster, 2, "n3", "wait 60");
    let error = words(ended(&mut cluster, secs(1), 2, id).unwrap_err());
    assert_eq!(error, "node \"n3\" rejected the request: too many requests are in progress");
    assert_eq!(refused(&cluster), 1, "the node that was asked counts it");
    cluster.run(secs(58));
    assert_eq!(cluster.host(3).rider().withdrawn, 0);
    assert!(cluster.host(0).rider().ended.values().all(Result::is_ok));
}

#[test]
fn a_member_without_support_gets_no_requests() {
    let mut cluster = Cluster::lan(5)
        .configure(|host, config| {
            config.registry.enabled = host != 2;
            config.requests.enabled = host == 0 || host > 2;
        })
        .riding(|_| Talker::default())
        .start();
    cluster.run(secs(5));
    let dialled = cluster.host(0).node().unwrap().metrics().streams_dialled;
    for (name, words) in [
        ("n1", "it does not support requests: set `requests.enabled` on that member"),
        ("n2", "it does not support requests: set `requests.enabled` on that member"),
        ("n0", "it is this node"),
        ("n9", "no such member is known"),
    ] {
        let error = try_request(&mut cluster, 0, name, "x y").unwrap_err();
        assert_eq!(error, RequestError::NotReached { member: name.into(), reason: words.into() });
    }
    assert_eq!(try_request(&mut cluster, 1, "n0", "x").unwrap_err(), RequestError::Off);
    let size = REQUEST_MAX + 1;
    let error = try_request(&mut cluster, 0, "n3", vec![0; size]).unwrap_err();
    assert_eq!(error, RequestError::TooLarge { size, max: REQUEST_MAX });
    assert_eq!(cluster.host(0).node().unwrap().metrics().streams_dialled, dialled);
    let id = send_request(&mut cluster, 0, "n3", "refuse it");
    let error = ended(&mut cluster, secs(1), 0, id).unwrap_err();
    assert_eq!(error, RequestError::Refused { member: "n3".into(), reason: "not today".into() });
    cluster.leave(4);
    cluster.run(secs(10));
    let error = try_request(&mut cluster, 0, "n4", "x").unwrap_err();
    assert_eq!(error, RequestError::NotReached { member: "n4".into(), reason: "it has left".into() });
    assert_eq!(refused(&cluster), 0);
}

/// Sends a request, and returns as soon as its answer is complete.
#[track_caller]
fn answered(cluster: &mut Cluster<Talker>, body: impl Into<Bytes>) -> RequestId {
    let id = send_request(cluster, 0, "n1", body);
    for _ in 0..10_000 {
        if end(cluster, 0, id).is_none() {
            cluster.run(ms(1));
        }
    }
    assert_eq!(end(cluster, 0, id), Some(Ok(())));
    id
}

#[test]
fn gateways_reuse_a_stream_for_a_request_that_follows_at_once() {
    let dialled = |cluster: &Cluster<Talker>| cluster.host(0).node().unwrap().metrics().streams_dialled;
    let mut cluster = reusing();
    cluster.run(secs(5));
    let before = dialled(&cluster);
    for len in [1, 3_000_000, 0, 200_000, 1] {
        let id = answered(&mut cluster, format!("give {len}"));
        assert!(
            cluster.host(0).rider().got.get(&id).cloned().unwrap_or_default() == long(len),
            "{len} bytes"
        );
    }
    let id = answered(&mut cluster, long(REQUEST_MAX));
    assert!(cluster.host(0).rider().got[&id] == long(REQUEST_MAX));
    assert_eq!(dialled(&cluster), before + 1);
    cluster.run(ms(300));
    assert_at_rest(&cluster);
    assert_eq!((refused(&cluster), cluster.host(1).rider().withdrawn), (0, 0));
}

#[test]
fn commands_about_an_answered_request_do_not_reach_the_next_on_its_stream() {
    let mut cluster = reusing();
    let first = send_request(&mut cluster, 0, "n1", "wait 600");
    cluster.run(secs(1));
    let there = *cluster.host(1).rider().waiting.keys().next().unwrap();
    let answer = || Command::Request(RequestCommand::Answer { id: there, body: "first".into() });
    cluster.command(1, answer());
    cluster.run(ms(50));
    assert_eq!(end(&cluster, 0, first), Some(Ok(())));
    // Longer than a stream lasts without keep-alives.
    let second = send_request(&mut cluster, 0, "n1", "wait 20");
    cluster.run(ms(50));
    cluster.command(0, Command::Request(RequestCommand::Drop(first)));
    cluster.command(1, answer());
    cluster.command(1, Command::Request(RequestCommand::Drop(there)));
    assert_eq!(ended(&mut cluster, secs(21), 0, second), Ok(()));
    assert_eq!(cluster.host(0).rider().got[&second], b"at last");
}

#[test]
fn a_request_on_a_reused_stream_fails_like_any_that_was_sent() {
    let mut cluster = reusing();
    answered(&mut cluster, "give 1");
    let id = send_request(&mut cluster, 0, "n1", "refuse it");
    assert!(matches!(ended(&mut cluster, secs(1), 0, id), Err(RequestError::Refused { .. })));

    answered(&mut cluster, "give 1");
    cluster.freeze(1);
    let id = send_request(&mut cluster, 0, "n1", "give 1");
    let result = ended(&mut cluster, SILENCE_MAX + ms(500), 0, id);
    assert!(matches!(result, Err(RequestError::AnswerLost { .. })), "{result:?}");
    cluster.thaw(1).run(secs(30));
    assert_at_rest(&cluster);

    // The server does not wait for ever for a client that cannot close the stream.
    answered(&mut cluster, "give 1");
    cluster.partition(&[1]);
    cluster.run(SILENCE_MAX + ms(500));
    assert_at_rest(&cluster);
}

#[test]
fn a_reused_stream_does_not_get_past_the_limit_of_bytes() {
    let mut cluster = reusing();
    let largest = Bytes::from(format!("wait {:015}", 60) + &" ".repeat(REQUEST_MAX - 20));
    for _ in 0..(64 << 20) / REQUEST_MAX {
        send_request(&mut cluster, 0, "n1", largest.clone());
        cluster.run(ms(50));
    }
    answered(&mut cluster, "give 1");
    let id = send_request(&mut cluster, 0, "n1", largest);
    let error = ended(&mut cluster, secs(1), 0, id).unwrap_err().to_string();
    assert!(error.contains("rejected the request") && error.contains("the memory for requests"), "{error}");
    cluster.run(secs(70));
    assert_at_rest(&cluster);
}
