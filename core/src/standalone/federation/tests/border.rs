use core::time::Duration;
use std::string::{String, ToString as _};
use std::vec::Vec;

use bytes::Bytes;
use quickcheck_macros::quickcheck;

use super::ms;
use crate::interface::time::Time;
use crate::registry::service::Text;
use crate::requests::RequestError;
use crate::standalone::federation::{
    Border, BorderError, BorderOutput, Fetch, Fetched, Limits, Mode, Outcome, Read, ReaderId, Reading,
    SendId, digest,
};

const MINUTE: Duration = Duration::from_secs(60);

/// A border with three gateways to `dc2`, 100 ms away.
struct Bench {
    border: Border,
    now: Time,
    readers: u64,
    /// The open requests, oldest first.
    open: Vec<(SendId, Text, Fetch)>,
    replies: Vec<Result<Reading, BorderError>>,
    responses: Vec<Outcome>,
}

impl Bench {
    fn new(limits: Limits) -> Bench {
        let (open, replies, responses) = Default::default();
        let mut bench =
            Bench { border: Border::new(limits, 10), now: Time::ZERO, readers: 0, open, replies, responses };
        bench.route(&["a", "b", "c"]);
        bench
    }

    /// A bench that has cached the response `one` to the query `q`.
    fn with_copy() -> Bench {
        let mut bench = Bench::new(Limits::AGENT);
        bench.read("q", Read::Last).answer("one").replies.clear();
        bench
    }

    fn drain(&mut self) -> &mut Self {
        while let Some(output) = self.border.poll_output() {
            match output {
                BorderOutput::Send { id, gateway, body } => {
                    self.open.push((id, gateway, Fetch::decode(&body).unwrap().unwrap()));
                }
                BorderOutput::Cancel(id) => self.open.retain(|(open, ..)| *open != id),
                BorderOutput::Reply(_, result) => self.replies.push(result),
                BorderOutput::Respond(_, fetched) => self.responses.push(fetched.outcome),
            }
        }
        self
    }

    fn route(&mut self, gateways: &[&str]) -> &mut Self {
        let route = ("dc2".into(), gateways.iter().map(|name| Text::from(*name)).collect(), ms(100));
        self.border.handle_routes(self.now, [route].into_iter().collect());
        self.drain()
    }

    fn read(&mut self, question: &'static str, read: Read) -> &mut Self {
        self.readers += 1;
        self.border.handle_read(self.now, ReaderId(self.readers), "dc2", question.into(), read);
        self.drain()
    }

    /// Sends a member's request if `mode` is cached, and a client's forwarded query otherwise.
    fn fetch(&mut self, mode: Mode, is_urgent: bool) -> &mut Self {
        self.readers += 1;
        let fetch = Fetch { datacenter: "dc2".into(), question: "q".into(), mode, is_urgent };
        let handle = if mode.is_copied() { Border::handle_fetch } else { Border::handle_pass };
        handle(&mut self.border, self.now, ReaderId(self.readers), fetch);
        self.drain()
    }

    /// Completes the latest request with `result`.
    fn end(&mut self, result: Result<Bytes, RequestError>) -> &mut Self {
        let (id, ..) = self.open.pop().expect("a request is open");
        self.border.handle_response(self.now, id, result);
        self.drain()
    }

    fn answer(&mut self, body: &str) -> &mut Self {
        self.end(response("dc2", Outcome::Answer(body.to_string().into())))
    }

    fn pass(&mut self, time: Duration) -> &mut Self {
        let until = self.now + time;
        while let Some(due) = self.border.poll_timeout().filter(|due| *due <= until) {
            self.now = due;
            self.border.handle_timeout(due);
            self.drain();
        }
        self.now = until;
        self
    }

    /// The replies since the last call: body, index and age, or the error.
    fn replies(&mut self) -> Vec<String> {
        let text = |result: Result<Reading, BorderError>| match result {
            Ok(Reading { body, index, age }) => {
                std::format!("{} {} {age:?}", String::from_utf8_lossy(&body), index.unwrap_or(0))
            }
            Err(error) => error.to_string(),
        };
        self.replies.drain(..).map(text).collect()
    }

    fn modes(&self) -> Vec<Mode> {
        self.open.iter().map(|(.., fetch)| fetch.mode).collect()
    }
}

fn response(datacenter: &str, outcome: Outcome) -> Result<Bytes, RequestError> {
    Ok(Fetched { datacenter: datacenter.into(), outcome }.encode())
}

fn not_reached() -> Result<Bytes, RequestError> {
    Err(RequestError::NotReached { member: "g".into(), reason: "cut".into() })
}

fn lost() -> Result<Bytes, RequestError> {
    Err(RequestError::AnswerLost { member: "g".into(), reason: "cut".into() })
}

const NOT_REACHED: &str = "No path to datacenter: node \"g\" is unavailable: cut";

/// Checks the fuzz target's assertions: each reader gets one reply, the limits hold, only gateways on the route are
/// used, no write is repeated, and no state is left at the end.
#[quickcheck]
fn a_border_keeps_its_promises_in_any_script(scripts: Vec<Vec<u32>>) {
    for steps in scripts.iter().take(20) {
        let steps = steps.iter().flat_map(|step| step.to_le_bytes().into_iter().take(3));
        crate::testing::fuzz::border(&[2].into_iter().chain(steps).collect::<Vec<u8>>());
    }
}

#[test]
fn equal_questions_share_a_request_and_then_a_copy() {
    let mut bench = Bench::new(Limits::AGENT);
    assert_eq!(bench.read("q", Read::Last).read("q", Read::Current).modes(), [Mode::Current]);
    assert_eq!(bench.answer("one").read("q", Read::Current).replies(), ["one 11 0ns"; 3]);
    assert_eq!(bench.modes(), [Mode::Change(digest(b"one"))]);
    assert!(bench.read("q", Read::Change(11)).replies().is_empty());
    assert_eq!(bench.answer("two").replies(), ["two 12 0ns"]);
}

#[test]
fn an_unknown_datacenter_has_no_path() {
    let mut bench = Bench::new(Limits::AGENT);
    bench.border.handle_read(Time::ZERO, ReaderId(99), "dc9", "q".into(), Read::Last);
    assert_eq!(bench.drain().route(&[]).read("q", Read::Last).replies(), ["No path to datacenter"; 2]);
    assert!(bench.open.is_empty());
}

#[test]
fn only_questions_that_may_be_open_twice_go_to_further_gateways() {
    // Expected open requests: at the start, just before the hedging delay (three round trips plus 500 ms), and at it.
    for (mode, is_urgent, expected) in [
        (Mode::Current, false, [1, 1, 3]),
        (Mode::Read, false, [1, 1, 3]),
        (Mode::Current, true, [3, 3, 3]),
        (Mode::Wait, true, [1, 1, 1]),
        (Mode::Write, true, [1, 1, 1]),
    ] {
        let mut bench = Bench::new(Limits::AGENT);
        bench.fetch(mode, is_urgent);
        assert_eq!([0, 799, 1].map(|millis| bench.pass(ms(millis)).open.len()), expected, "{mode:?}");
        assert_eq!(bench.answer("one").open.len(), usize::from(mode.is_copied()), "the others are cancelled");
    }
}

#[test]
fn a_write_is_repeated_only_if_it_was_certainly_not_carried_out() {
    let unavailable = || Outcome::Unavailable { reason: "no".into(), age: ms(0) };
    for (result, is_repeated) in [
        (not_reached(), true),
        (response("dc2", unavailable()), true),
        (response("dc9", unavailable()), true),
        (lost(), false),
        (response("dc2", Outcome::Unknown("no".into())), false),
        (response("dc9", Outcome::Answer("done".into())), false),
        (Ok("garbage".into()), false),
    ] {
        let mut bench = Bench::new(Limits::AGENT);
        bench.fetch(Mode::Write, false).end(result.clone());
        let is_unknown = matches!(bench.replies[..], [Err(BorderError::Unknown(_))]);
        assert_eq!((bench.open.len() == 1, is_unknown), (is_repeated, !is_repeated), "{result:?}");
    }
}

#[test]
fn a_gateway_that_answers_for_another_datacenter_is_named() {
    let mut bench = Bench::new(Limits::AGENT);
    bench.route(&["a"]).read("q", Read::Last).end(response("dc9", Outcome::Answer("wrong".into())));
    assert_eq!(
        bench.replies(),
        ["No path to datacenter: gateway \"a\" answers for datacenter \"dc9\", not \"dc2\""]
    );
    assert_eq!((bench.border.stats().misdirected, bench.border.stats().copies), (1, 0));
}

#[test]
fn a_cut_leaves_the_last_answer_with_its_age() {
    let mut bench = Bench::with_copy();
    bench.read("q", Read::Change(11)).fetch(Mode::Change(digest(b"one")), false).pass(MINUTE).end(lost());
    bench.end(not_reached()).end(not_reached()).end(not_reached());
    assert!(matches!(bench.responses[..], [Outcome::Unavailable { age, .. }] if age == ms(6000)));
    assert_eq!(bench.read("q", Read::Last).read("q", Read::Current).replies(), ["one 11 6s", NOT_REACHED]);
    // The blocking query keeps waiting through the partition, and through an unchanged response after it.
    assert_eq!(bench.pass(ms(750)).answer("one").read("q", Read::Current).replies(), ["one 11 0ns"]);
    assert_eq!(bench.answer("two").replies(), ["two 12 0ns"]);
}

#[test]
fn a_gateway_that_does_not_wait_causes_no_busy_loop() {
    for result in [response("dc2", Outcome::Answer("one".into())), not_reached()] {
        let mut bench = Bench::with_copy();
        for _ in 0..600 {
            while let Some(mode) = bench.modes().pop() {
                if mode == Mode::Current {
                    bench.answer("one")
                } else {
                    bench.end(result.clone())
                };
            }
            bench.pass(ms(100));
        }
        assert!((20..40).contains(&bench.border.stats().requests), "{:?}", bench.border.stats());
    }
}

#[test]
fn a_new_watch_that_fails_is_replaced_at_once_but_only_once() {
    let mut bench = Bench::with_copy();
    assert_eq!(bench.end(lost()).modes(), [Mode::Current]);
    assert_eq!(bench.answer("one").end(lost()).modes(), []);
}

#[test]
fn a_gateway_that_leaves_the_route_is_abandoned() {
    for mut bench in [Bench::with_copy(), Bench::new(Limits::AGENT)] {
        bench.read("q", Read::Current).route(&["d"]);
        let asked: Vec<_> = bench.open.iter().map(|(_, gateway, fetch)| (&**gateway, fetch.mode)).collect();
        assert_eq!(asked, [("d", Mode::Current)]);
    }
    let mut bench = Bench::new(Limits::AGENT);
    assert_eq!(bench.fetch(Mode::Write, false).route(&["d"]).answer("done").replies(), ["done 0 0ns"]);
}

#[test]
fn a_gateway_that_joins_the_route_gets_the_reads_that_are_stuck() {
    for (mode, expected) in
        [(Mode::Current, &["a", "b"][..]), (Mode::Read, &["a", "b"]), (Mode::Write, &["a"])]
    {
        let mut bench = Bench::new(Limits::AGENT);
        bench.route(&["a"]).fetch(mode, false).pass(ms(1500)).route(&["a", "b"]).pass(ms(1));
        let asked: Vec<_> = bench.open.iter().map(|(_, gateway, _)| &**gateway).collect();
        assert_eq!(asked, expected, "{mode:?}");
    }
}

#[test]
fn a_copy_ends_ten_minutes_after_its_last_reader() {
    let mut bench = Bench::with_copy();
    bench.pass(9 * MINUTE).read("q", Read::Last).pass(10 * MINUTE - ms(1));
    assert_eq!((bench.border.stats().copies, bench.open.len()), (1, 1));
    bench.pass(ms(1));
    assert_eq!((bench.border.stats().copies, bench.open.len(), bench.border.poll_timeout()), (0, 0, None));

    let mut bench = Bench::with_copy();
    bench.read("q", Read::Change(11)).pass(60 * MINUTE);
    assert_eq!(bench.border.stats().requests, 8, "the watch is replaced every ten minutes");
    assert_eq!(bench.answer("two").replies(), ["two 12 0ns"]);
}

#[test]
fn the_copy_that_was_read_longest_ago_makes_room() {
    for limits in [Limits { copies_max: 2, bytes_max: 100 }, Limits { copies_max: 9, bytes_max: 8 }] {
        let mut bench = Bench::new(limits);
        bench.read("a", Read::Last).answer("one").pass(ms(1)).read("b", Read::Last).answer("two");
        bench.pass(ms(1)).read("a", Read::Last).pass(ms(1)).read("c", Read::Last).answer("six");
        let watched: Vec<_> = bench.open.iter().map(|(.., fetch)| fetch.question.clone()).collect();
        assert_eq!(
            (watched, bench.border.stats().evicted),
            (["a".into(), "c".into()].into(), 1),
            "{limits:?}"
        );
    }
}

#[test]
fn what_cannot_fit_is_refused_and_evicts_no_other_copy() {
    let mut bench = Bench::new(Limits { copies_max: 2, bytes_max: 8 });
    bench.read("a", Read::Last).answer("one").replies.clear();
    bench.read("far too long", Read::Last).read("b", Read::Last).answer("far too long");
    // Both cache entries have readers.
    bench.read("a", Read::Change(11)).read("b", Read::Last).read("c", Read::Last);
    assert_eq!(bench.replies, [const { Err(BorderError::Busy(2, 0)) }; 3]);
    assert_eq!(bench.modes(), [Mode::Change(digest(b"one")), Mode::Current]);
}
