//! Members do the same with and without what applications send, so a script repeats the run of a test.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{Command, Node, StreamAction, StreamEvent, Time, Token};
use tidings_sim::run::run_with;
use tidings_sim::{
    Cluster, FaultKind, Pick, RestartMode, Rider, RiderInput, RiderOutput, RiderStream, Script,
};

use super::example::{holders, with_lease};
use super::{secs, with_hits};

/// The events of all hosts, each with its nanosecond.
fn events<R: Rider>(cluster: &Cluster<R>) -> Vec<String> {
    let of_hosts =
        cluster.hosts().iter().flat_map(|host| host.events().iter().map(move |event| (host.name(), event)));
    of_hosts.map(|(host, (at, event))| format!("{host} {} {event:?}", at.as_nanos())).collect()
}

#[track_caller]
fn assert_same(one: &[String], other: &[String]) {
    assert!(one.len() > 10, "too little has happened: {one:?}");
    assert_eq!(one.iter().zip(other).find(|(one, other)| one != other), None);
    assert_eq!(one.len(), other.len());
}

#[test]
fn requests_change_no_event_of_the_members() {
    for (seed, keys) in [(0, 0), (1, 0), (2, 1), (3, 1)] {
        let run = |is_busy: bool| {
            let plan = Cluster::lan(12).seed(seed);
            let plan =
                plan.configure(|_, config| config.security.keys = vec![Bytes::from(vec![7; 32]); keys]);
            let mut cluster = with_hits(plan, 12).start();
            cluster.loss(0.2).run(secs(2)).partition(&[0, 1, 2]);
            let mut calls = Vec::new();
            for n in 0..60 {
                calls.extend(is_busy.then(|| cluster.call(n % 12, format!("/{n}"))));
                cluster.run(secs(1));
            }
            cluster.heal().run(secs(60));
            (events(&cluster), calls.iter().filter(|id| matches!(cluster.reply(**id), Some(Some(_)))).count())
        };
        let ((idle, _), (busy, counted)) = (run(false), run(true));
        assert!((10..60).contains(&counted), "some requests succeed and some fail: {counted}");
        assert_same(&idle, &busy);
    }
}

/// Sends a message and a stream to another member three times a second, or else a user event.
#[derive(Default)]
struct Chatter {
    gossips: bool,
    sent: u64,
    received: [u64; 2],
    due: Time,
    outputs: Vec<RiderOutput>,
}

impl Rider for Chatter {
    fn handle_input(&mut self, now: Time, node: &Node, input: RiderInput<'_>) {
        match input {
            RiderInput::Timeout if self.gossips => {
                self.due = now + secs(1) / 3;
                let command =
                    Command::UserEvent { name: "chat".into(), payload: Bytes::new(), coalesce: false };
                self.outputs.push(RiderOutput::Command { token: Token(0), command });
            }
            RiderInput::Timeout => {
                (self.sent, self.due) = (self.sent + 1, now + secs(1) / 3);
                let to = node.members().iter().take(1 + self.sent as usize % 6).last().unwrap().addr();
                let (id, payload) = (RiderStream::Dialled(self.sent), Bytes::from_static(b"chat"));
                let actions =
                    [StreamAction::Close, StreamAction::Send(payload.clone()), StreamAction::Connect { to }];
                self.outputs.extend(actions.map(|action| RiderOutput::Stream { id, action }));
                self.outputs.push(RiderOutput::Send { to, payload });
            }
            RiderInput::Message { .. } => self.received[0] += 1,
            RiderInput::Stream { id, event: StreamEvent::Closed } => {
                self.received[1] += 1;
                self.outputs.push(RiderOutput::Stream { id, action: StreamAction::Close });
            }
            _ => {}
        }
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        self.outputs.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        Some(self.due)
    }
}

#[test]
fn messages_and_streams_of_riders_change_no_byte_of_the_members() {
    let script = Script::parse(
        "members = 6
         time = '60s'
         shuffle_ties = true
         random = { faults = 6, work = 3, groups = ['packets', 'partitions', 'process', 'clocks', 'damage'] }
         [[fault]]
         at = '1s'
         do.burst = { enter = 0.05, leave = 0.3, rate = 0.9 }
         [[fault]]
         at = '1s'
         do.drop-nth = { nth = 100 }",
    )
    .unwrap();
    for seed in 0..8 {
        let mut plain = script.start_with(seed, |plan| plan);
        let mut ridden = script.start_with(seed, |plan| plan.riding(|_| Chatter::default()));
        assert_eq!(plain.run(script.time).digest(), ridden.run(script.time).digest(), "seed {seed}");
        assert!(ridden.hosts().iter().any(|host| host.rider().received.iter().all(|count| *count > 20)));
    }
}

#[test]
fn riders_that_never_rest_violate_nothing() {
    let script = Script::parse("members = 3\ntime = '5s'").unwrap();
    let outcome =
        run_with(&script, 1, |plan| plan.riding(|host| Chatter { gossips: host == 0, ..Chatter::default() }));
    assert_eq!(outcome.violation, None);
}

/// The script that a failure of this cluster prints.
fn printed<R: Rider>(cluster: &mut Cluster<R>) -> (Script, String) {
    let panic = catch_unwind(AssertUnwindSafe(|| _ = cluster.assert(|_| false))).unwrap_err();
    let (_, rest) = panic.downcast_ref::<String>().unwrap().split_once("as a script").unwrap();
    let (_, text) = rest.split_once(":\n").unwrap();
    (Script::parse(text).unwrap(), text.to_owned())
}

#[test]
fn the_script_of_a_failure_is_its_run_without_the_calls() {
    for seed in 0..4 {
        let mut test = with_hits(Cluster::lan(5).seed(seed), 5).start();
        test.run(secs(1)).loss(0.1);
        // Each power loss begins when the last one ends, and some strike the host that has just restarted.
        for n in 0..12 {
            let (members, comes_back) = (Pick::Random(1), RestartMode::WithState);
            test.trouble(secs(10), FaultKind::PowerLoss { members, comes_back });
            test.call(n % 5, "/index".into());
            test.run(secs(10));
        }
        let (script, text) = printed(&mut test);
        assert!(text.contains(&format!("start_with({seed}, ")) && !text.contains("commands"), "{text}");
        let mut again = script.start_with(seed, |plan| with_hits(plan, 5));
        assert_same(&events(&test), &events(again.run(script.time)));
    }
}

#[test]
fn the_script_of_a_failure_repeats_what_actors_did_and_runs_without_them() {
    for seed in 0..3 {
        let mut test = with_lease(Cluster::lan(9).seed(seed), false).start();
        // The holder renews at each even second, just before the test acts.
        let holder = holders(test.run(secs(20)))[0];
        test.partition(&[holder]).run(secs(30)).heal().loss(0.1).run(Duration::from_millis(4500));
        test.crash((holder + 1) % 9).run(secs(8)).restart((holder + 1) % 9).run(secs(20));
        let (script, _) = printed(&mut test);

        let mut again = script.start_with(seed, |plan| with_lease(plan, false));
        assert_eq!(again.run(script.time).digest(), test.digest(), "seed {seed}");

        // As the command line runs it. Members announce that they take no requests, so their metas differ.
        let kinds = |events: Vec<String>| -> Vec<String> {
            // The partition cuts the holder's requests, and members report those streams.
            let of_members = events.iter().filter(|event| !event.contains("StreamTimedOut"));
            of_members.map(|event| event.split(" Identity ").next().unwrap().to_owned()).collect()
        };
        assert_same(&kinds(events(&test)), &kinds(events(script.start(seed).run(script.time))));
    }
}
