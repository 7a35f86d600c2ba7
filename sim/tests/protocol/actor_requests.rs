//! Requests between actors: each has one outcome, within its time-out and its limits.

use std::convert::Infallible;
use std::time::Duration;

use tidings_core::actor::{
    Actor, Bytes, CallId, Context, RESPONSE_MAX, RequestError, RequestId, Time, Token,
};
use tidings_core::requests::REQUEST_MAX;
use tidings_sim::{ActorRider, Cluster, Latency};

use crate::protocol::{ms, secs};

type Outcome = Result<Bytes, RequestError>;

/// Responds with as many bytes as a request's number, and never to other requests.
#[derive(Debug, Default)]
struct Peer {
    senders: Vec<String>,
    outcomes: Vec<(Time, Outcome)>,
}

impl Actor for Peer {
    type Call = (&'static str, Bytes, Duration);
    type CallReply = Infallible;

    fn on_call(&mut self, cx: &mut Context<'_, Self>, _: CallId, (member, body, timeout): Self::Call) {
        cx.request(member, body, timeout);
    }

    fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, from: &str, body: &Bytes) {
        self.senders.push(from.into());
        if let Some(bytes) = str::from_utf8(body).ok().and_then(|text| text.parse().ok()) {
            cx.respond(id, vec![7; bytes]);
        }
    }

    fn on_response(&mut self, cx: &mut Context<'_, Self>, _: Token, outcome: Outcome) {
        self.outcomes.push((cx.now(), outcome));
    }
}

fn peers() -> Cluster<ActorRider<Peer>> {
    let plan = Cluster::lan(3).configure(|_, config| {
        (config.requests.open_max, config.requests.per_member_max) = (3, 2);
    });
    let mut cluster = plan.actors(|_| Peer::default()).start();
    cluster.run(secs(5));
    cluster
}

fn kind(outcome: &Outcome) -> String {
    match outcome {
        Ok(body) => format!("{} bytes", body.len()),
        Err(error) => format!("{error:?}").split(' ').next().unwrap().into(),
    }
}

#[test]
fn a_request_has_one_time_out() {
    for (member, is_cut_off, timeout, after, expected) in [
        ("n1", false, 2, 2, "AnswerLost"),
        ("n1", false, 30, 30, "AnswerLost"),
        ("n0", false, 30, 30, "AnswerLost"),
        ("n1", true, 2, 2, "NotReached"),
        ("n1", true, 30, 6, "NotReached"),
        ("unknown", false, 2, 0, "NotReached"),
    ] {
        let mut cluster = peers();
        if is_cut_off {
            cluster.partition(&[1]).run(ms(0));
        }
        let sent = cluster.now();
        cluster.call(0, (member, "silence".into(), secs(timeout)));
        cluster.run(secs(40));
        let [(at, outcome)] = &cluster.actor(0).outcomes[..] else { panic!("{:?}", cluster.actor(0)) };
        assert_eq!((at.since(sent).as_millis(), &*kind(outcome)), (after * 1000, expected), "{member}");
        let senders: Vec<_> = (0..3).flat_map(|host| &cluster.actor(host).senders).collect();
        assert_eq!(senders, if expected == "AnswerLost" { &["n0"][..] } else { &[] });
    }
}

#[test]
fn requests_and_responses_have_size_limits() {
    let padded = |number: usize, len: usize| {
        let number = number.to_string();
        Bytes::from("0".repeat(len - number.len()) + &number)
    };
    // The limit of responses is the runner's, whichever member answers, and takes long to reach.
    for (member, count) in [("n0", 2), ("n1", 4)] {
        let cases = [
            (padded(0, REQUEST_MAX), "0 bytes"),
            (padded(0, REQUEST_MAX + 1), "TooLarge"),
            (padded(RESPONSE_MAX, 10), "16777216 bytes"),
            (padded(RESPONSE_MAX + 1, 10), "AnswerLost"),
        ];
        for (body, expected) in cases.into_iter().take(count) {
            let mut cluster = peers();
            cluster.call(0, (member, body, secs(20)));
            cluster.run(secs(30));
            let outcomes: Vec<_> = cluster.actor(0).outcomes.iter().map(|(_, it)| kind(it)).collect();
            assert_eq!(outcomes, [expected], "{member}");
        }
    }
}

#[test]
fn open_requests_are_limited_and_free_their_slots() {
    let mut cluster = peers();
    for round in 0..2 {
        // The third exceeds the limit for one member, the fifth that for all. Both wait until they time out.
        for member in ["n0", "n0", "n0", "n1", "n2"] {
            cluster.call(0, (member, "silence".into(), secs(1)));
        }
        cluster.run(secs(2));
        let outcomes: Vec<_> =
            cluster.actor(0).outcomes[5 * round..].iter().map(|(_, it)| kind(it)).collect();
        assert_eq!(outcomes, ["AnswerLost", "AnswerLost", "Refused", "Refused", "AnswerLost"]);
    }
    assert!(cluster.actor(2).senders.is_empty());
}

/// Has the default `on_request`.
#[derive(Debug, Default)]
struct Client(Vec<Outcome>);

impl Actor for Client {
    type Call = ();
    type CallReply = Infallible;

    fn on_call(&mut self, cx: &mut Context<'_, Self>, _: CallId, (): ()) {
        cx.request("n1", "hello", secs(5));
    }

    fn on_response(&mut self, _: &mut Context<'_, Self>, _: Token, outcome: Outcome) {
        self.0.push(outcome);
    }
}

#[test]
fn by_default_an_actor_rejects_requests() {
    let mut cluster = Cluster::lan(2).actors(|_| Client::default()).start();
    cluster.call(0, ());
    cluster.run(secs(1));
    assert_eq!(cluster.actor(0).0.iter().map(kind).collect::<Vec<_>>(), ["Refused"]);
}

#[test]
fn a_request_on_a_reused_connection_takes_one_round_trip() {
    let mut cluster = Cluster::lan(2).latency(Latency::Constant(ms(50))).actors(|_| Peer::default()).start();
    let millis = [5, 0, 1, 5].map(|pause| {
        let sent = cluster.run(secs(pause)).now();
        cluster.call(0, ("n1", "1000".into(), secs(1)));
        let (at, outcome) = cluster.run(secs(1)).actor(0).outcomes.last().unwrap();
        assert_eq!(kind(outcome), "1000 bytes");
        at.since(sent).as_millis()
    });
    assert_eq!(millis, [300, 100, 100, 300]);
}
