//! What the services share. They are all one actor type, so that the simulator is compiled only once for them.

use std::time::Duration;

use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestError, RequestId, Timer, Token};
use tidings_sim::history::{CallOutcome, Model};

pub(crate) type Cx<'a> = Context<'a, Hosted>;

pub(crate) const MEMBERS: [&str; 3] = ["n0", "n1", "n2"];
pub(crate) const TIMEOUT: Duration = Duration::from_millis(500);

/// An operation on one shared number. The reply is the number afterward, or `None` if the outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Call {
    Read,
    Write(u64),
    Increment,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Number(pub(crate) u64);

impl Model for Number {
    type Call = Call;
    type Reply = Option<u64>;

    fn step(&self, call: &Call, reply: Option<&Option<u64>>) -> Option<Number> {
        let after = match call {
            Call::Read => self.0,
            Call::Write(value) => *value,
            Call::Increment => self.0 + 1,
        };
        reply.is_none_or(|reply| *reply == Some(after)).then_some(Number(after))
    }

    fn outcome(reply: &Option<u64>) -> CallOutcome {
        if reply.is_some() { CallOutcome::Known } else { CallOutcome::Unknown }
    }
}

/// An actor whose messages and stored values are lists of numbers.
pub(crate) trait Service: Send {
    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, call: Call);
    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, body: &[u64]);
    /// `body` is `None` if the request has failed.
    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, body: Option<&[u64]>);
    fn on_timer(&mut self, _: &mut Cx<'_>) {}
}

pub(crate) struct Hosted(pub(crate) Box<dyn Service>);

impl Actor for Hosted {
    type Call = Call;
    type CallReply = Option<u64>;

    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, call: Call) {
        self.0.on_call(cx, id, call);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, _: &str, body: &Bytes) {
        self.0.on_request(cx, id, &decode(body));
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, result: Result<Bytes, RequestError>) {
        self.0.on_response(cx, request, result.ok().as_ref().map(decode).as_deref());
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, _: Timer) {
        self.0.on_timer(cx);
    }
}

pub(crate) fn encode(numbers: &[u64]) -> String {
    Vec::from_iter(numbers.iter().map(u64::to_string)).join(" ")
}

fn decode(text: &Bytes) -> Vec<u64> {
    str::from_utf8(text).unwrap().split_whitespace().map(|word| word.parse().unwrap()).collect()
}

/// Reads a stored value. A missing one is all zeros.
pub(crate) fn load<const N: usize>(cx: &Cx<'_>, key: &str) -> [u64; N] {
    cx.storage().get(key.as_bytes()).map_or([0; N], |value| decode(value).try_into().unwrap())
}

pub(crate) fn save(cx: &mut Cx<'_>, key: &str, numbers: &[u64]) {
    cx.persist(key.as_bytes(), encode(numbers)).unwrap();
}
