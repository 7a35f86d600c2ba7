//! An actor that runs the closures of a test.

use std::collections::BTreeMap;
use std::fmt;

use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestError, RequestId, Timer, Token};
use tidings_core::{Command, CommandError, Reply};

/// Its timers reply to the call with their number. It responds to a request `N` with `N` bytes, and never to `wait`.
#[derive(Debug, Default)]
pub struct Scripted {
    /// Calls that get the outcome of a request.
    pub requests: BTreeMap<Token, CallId>,
    /// It gives this command again after each reply.
    pub repeats: Option<Command>,
    pub replies: usize,
}

type Script = dyn FnOnce(&mut Scripted, &mut Context<'_, Scripted>, CallId) + Send;

pub struct Step(Box<Script>);

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Step")
    }
}

/// A call that replies later, or never.
pub fn step(run: impl FnOnce(&mut Scripted, &mut Context<'_, Scripted>, CallId) + Send + 'static) -> Step {
    Step(Box::new(run))
}

/// A call that replies with the closure's result, as `Debug` prints it.
pub fn eval<T: fmt::Debug>(run: impl FnOnce(&mut Context<'_, Scripted>) -> T + Send + 'static) -> Step {
    step(|_, cx, id| {
        let result = run(cx);
        cx.reply(id, format!("{result:?}"));
    })
}

impl Actor for Scripted {
    type Call = Step;
    type CallReply = String;

    fn on_call(&mut self, cx: &mut Context<'_, Self>, id: CallId, call: Step) {
        (call.0)(self, cx, id);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        cx.reply(CallId(timer.0), "timer".into());
    }

    fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, _: &str, body: &Bytes) {
        match String::from_utf8_lossy(body).parse() {
            Ok(size) => cx.respond(id, vec![b'x'; size]),
            Err(_) if body == "wait" => {}
            Err(_) => cx.reject(id, "no number"),
        }
    }

    fn on_response(
        &mut self,
        cx: &mut Context<'_, Self>,
        request: Token,
        result: Result<Bytes, RequestError>,
    ) {
        cx.reply(self.requests[&request], format!("{:?}", result.map(|body| body.len())));
    }

    fn on_reply(&mut self, cx: &mut Context<'_, Self>, _: Token, _: &Result<Reply, CommandError>) {
        self.replies += 1;
        if let Some(command) = self.repeats.clone() {
            cx.command(command);
        }
    }
}
