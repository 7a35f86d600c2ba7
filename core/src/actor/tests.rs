//! The rules of an actor on a single node, with a disk that confirms writes when the test chooses.

use std::boxed::Box;
use std::collections::BTreeMap;
use std::string::{String, ToString};
use std::time::Duration;
use std::vec::Vec;
use std::{fmt, format, vec};

use quickcheck_macros::quickcheck;

use super::*;
use crate::log::{self, Entry};
use crate::{Config, Input, Node};

const SECOND: Duration = Duration::from_secs(1);
/// This timer sets itself again without delay.
const BUSY: Timer = Timer(99);

/// Runs the closures that it is called with, and logs everything else.
#[derive(Default)]
struct Puppet {
    log: Vec<String>,
}

type Action = dyn FnOnce(&mut Context<'_, Puppet>) + Send;

struct Step(Box<Action>);

impl Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Step")
    }
}

impl Actor for Puppet {
    type Call = Step;
    type CallReply = ();

    fn on_call(&mut self, cx: &mut Context<'_, Self>, _: CallId, step: Step) {
        step.0(cx);
    }

    fn on_event(&mut self, _: &mut Context<'_, Self>, event: &Event) {
        if let Event::User(event) = event {
            self.log.push(format!("event {}", event.name));
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        self.log.push(format!("timer {}", timer.0));
        if timer == BUSY {
            cx.set_timer(BUSY, Duration::ZERO);
        }
    }

    fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, from: &str, body: &Bytes) {
        self.log.push(format!("request of {from}"));
        match &body[..] {
            b"ignore" => {}
            b"reject" => cx.reject(id, "no"),
            b"persist" => cx.persist(b"k", "v").map(|()| cx.respond(id, "stored")).unwrap(),
            _ => cx.respond(id, body.clone()),
        }
    }

    fn on_response(&mut self, cx: &mut Context<'_, Self>, _: Token, result: Result<Bytes, RequestError>) {
        if result.as_deref() == Ok(b"again") {
            cx.request("a", "again", SECOND);
        }
        self.log.push(result.map_or_else(|error| error.to_string(), |body| format!("{body:?}")));
    }

    fn on_reply(&mut self, _: &mut Context<'_, Self>, _: Token, result: &Result<Reply, CommandError>) {
        self.log.push(format!("{result:?}"));
    }
}

struct Driver {
    now: Time,
    node: Node,
    runner: ActorRunner<Puppet>,
    file: Vec<u8>,
    /// The write under way, and whether it replaces the file.
    write: Option<(Bytes, bool)>,
    replies: Vec<CallId>,
}

impl Driver {
    fn start(file: Option<&[u8]>) -> Result<Driver, StorageError> {
        let mut config = Config::lan("a", "10.0.0.1:7946".parse().unwrap());
        (config.registry.enabled, config.requests.enabled) = (true, true);
        let node = Node::new(config, [1; 32], Time::ZERO).unwrap();
        let mut runner = ActorRunner::new(Puppet::default());
        file.map(|file| runner.open_storage(file)).transpose()?;
        runner.start(Time::ZERO, &node);
        let file = file.unwrap_or_default().to_vec();
        Ok(Driver { now: Time::ZERO, node, runner, file, write: None, replies: Vec::new() })
    }

    fn new() -> Driver {
        Driver::start(Some(&[])).unwrap()
    }

    fn drain(&mut self) {
        loop {
            while let Some(output) = self.node.poll_output() {
                self.runner.handle_output(self.now, &self.node, &output);
            }
            match self.runner.poll_output() {
                Some(ActorOutput::Command { token, command }) => {
                    self.node.handle_input(self.now, Input::Command { token, command }).unwrap();
                }
                Some(ActorOutput::Persist { bytes, replace }) => {
                    assert!(self.write.replace((bytes, replace)).is_none(), "two writes at once");
                }
                Some(ActorOutput::Reply { id, reply: () }) => self.replies.push(id),
                None => return,
            }
        }
    }

    fn call<T: Send + 'static>(
        &mut self,
        step: impl FnOnce(&mut Context<'_, Puppet>) -> T + Send + 'static,
    ) -> T {
        let (sender, result) = std::sync::mpsc::channel();
        let step = Step(Box::new(move |cx| sender.send(step(cx)).unwrap()));
        self.runner.handle_call(self.now, &self.node, CallId(0), step);
        self.drain();
        result.try_recv().unwrap()
    }

    /// Completes the write under way.
    fn sync(&mut self) {
        let (bytes, replace) = self.write.take().expect("a write");
        if replace {
            self.file.clear();
        }
        self.file.extend(bytes);
        self.runner.handle_persisted();
        self.drain();
    }

    fn run(&mut self, time: Duration) {
        let end = self.now + time;
        let next = |it: &Self| it.node.poll_timeout().into_iter().chain(it.runner.poll_timeout()).min();
        while let Some(due) = next(self).filter(|due| *due <= end) {
            self.now = self.now.max(due);
            self.node.handle_input(self.now, Input::Timeout).unwrap();
            self.runner.handle_timeout(self.now, &self.node);
            self.drain();
        }
        self.now = end;
    }

    fn log(&self) -> &[String] {
        &self.runner.actor().log
    }

    fn storage(&mut self) -> BTreeMap<Vec<u8>, Bytes> {
        self.call(|cx| cx.storage().clone())
    }
}

fn user_event(name: &str) -> Command {
    Command::UserEvent { name: name.into(), payload: Bytes::new(), coalesce: false }
}

#[test]
fn outputs_wait_for_the_changes_before_them_and_keep_their_order() {
    let mut driver = Driver::new();
    driver.call(|cx| {
        cx.reply(CallId(1), ());
        cx.persist(b"a", "1").unwrap();
        cx.reply(CallId(2), ());
        cx.command(user_event("e"));
        cx.request("a", "ignore", SECOND);
    });
    driver.call(|cx| cx.persist(b"b", "2")).unwrap();
    driver.call(|cx| (cx.delete(b"a"), cx.reply(CallId(3), ())));
    driver.run(10 * SECOND);
    assert_eq!((&driver.replies[..], driver.log()), (&[CallId(1)][..], &[][..]));

    driver.sync();
    assert_eq!(driver.replies, [CallId(1), CallId(2)]);
    assert_eq!(driver.log(), ["event e", "Ok(Done)", "request of a"]);
    // Both later changes share one write.
    driver.sync();
    assert_eq!((driver.replies.len(), &driver.write), (3, &None));
    // The time-out of the request began when it left.
    driver.run(SECOND - Duration::from_nanos(1));
    assert_eq!(driver.log().len(), 3);
    driver.run(Duration::from_nanos(1));
    assert!(driver.log()[3].ends_with("its response was lost: it took longer than 1s"), "{:?}", driver.log());
}

#[test]
fn a_response_waits_for_the_disk() {
    let mut driver = Driver::new();
    driver.call(|cx| cx.request("a", "persist", SECOND));
    assert_eq!(driver.log(), ["request of a"]);
    driver.sync();
    driver.run(2 * SECOND);
    assert_eq!(driver.log(), ["request of a", "b\"stored\""]);
}

#[test]
fn a_request_to_the_own_member_can_be_empty_or_rejected() {
    for (body, outcome) in [("", "b\"\""), ("reject", "node \"a\" rejected the request: no")] {
        let mut driver = Driver::new();
        driver.call(move |cx| cx.request("a", body, SECOND));
        driver.run(2 * SECOND);
        assert_eq!(driver.log(), ["request of a", outcome]);
    }
}

#[test]
fn timers_expire_once_by_deadline_unless_moved_or_cancelled() {
    let mut driver = Driver::new();
    driver.call(|cx| {
        for (timer, seconds) in [(1, 3), (2, 2), (3, 1), (4, 1), (3, 4)] {
            cx.set_timer(Timer(timer), seconds * SECOND);
        }
        cx.cancel_timer(Timer(4));
    });
    assert_eq!(driver.runner.poll_timeout(), Some(Time::ZERO + 2 * SECOND));
    // As after a freeze: all are due at once.
    driver.runner.handle_timeout(Time::ZERO + 9 * SECOND, &driver.node);
    assert_eq!(driver.log(), ["timer 2", "timer 1", "timer 3"]);
    assert_eq!(driver.runner.poll_timeout(), None);
}

#[test]
fn an_endless_loop_yields_after_256_commands_or_timers() {
    let mut driver = Driver::new();
    driver.call(|cx| (cx.request("a", "again", SECOND), cx.set_timer(BUSY, Duration::ZERO)));
    for rounds in 1..=3 {
        driver.run(if rounds == 1 { Duration::ZERO } else { Duration::from_millis(1) });
        let count = |line| driver.log().iter().filter(|it| *it == line).count();
        // Three commands for each: request, response and flow control.
        assert_eq!(
            (count("request of a"), count("timer 99")),
            ((256 * rounds as usize).div_ceil(3), 256 * rounds as usize)
        );
    }
}

#[test]
fn random_numbers_follow_from_the_seed() {
    let draw = || Driver::new().call(|cx| [cx.random(), cx.random()]);
    assert_eq!(draw(), draw());
    assert_ne!(draw()[0], draw()[1]);
}

#[test]
fn the_replies_to_the_drivers_commands_are_left_to_it() {
    let Driver { node, mut runner, now, .. } = Driver::new();
    let reply = crate::Output::Reply { token: Token(1), result: Ok(Reply::Done) };
    assert!(!runner.handle_output(now, &node, &reply));
    assert!(runner.actor().log.is_empty());
}

#[test]
fn storage_has_limits() {
    assert_eq!(Driver::start(None).unwrap().call(|cx| cx.persist(b"k", "v")), Err(PersistError::NoStorage));
    let Driver { now, node, mut runner, .. } = Driver::new();
    let step = |cx: &mut Context<'_, Puppet>| {
        let large = Bytes::from(vec![0; (1 << 20) + 1]);
        for (key_bytes, value_bytes) in [(4097, 0), (0, large.len())] {
            let result = cx.persist(&large[..key_bytes], large.slice(..value_bytes));
            assert_eq!(result, Err(PersistError::TooLarge { key_bytes, value_bytes }));
        }
        assert!(cx.storage().is_empty());
        cx.persist(&large[..4096], large.slice(1..)).unwrap();
        cx.delete(&large[..4096]);
        (0..64).for_each(|key| cx.persist(&[key], large.slice(2..)).unwrap());
        assert_eq!(cx.persist(b"x", ""), Err(PersistError::Full));
        assert_eq!(cx.persist(&[0], large.slice(1..)), Err(PersistError::Full));
        cx.persist(&[0], large.slice(3..)).unwrap();
        cx.persist(b"x", "").unwrap();
    };
    runner.handle_call(now, &node, CallId(0), Step(Box::new(step)));
}

#[test]
fn neither_the_file_nor_the_next_write_grows_with_the_number_of_changes() {
    let mut driver = Driver::new();
    for round in 0..300 {
        driver.call(|cx| cx.persist(b"k", vec![1; 1000])).unwrap();
        driver.sync();
        assert!(driver.file.len() < 70_000, "{round}: {}", driver.file.len());
    }
    driver.call(|cx| (0..1000).try_for_each(|_| cx.persist(b"k", vec![2; 1000]))).unwrap();
    driver.sync();
    assert!(driver.file.len() < 1100);
    assert_eq!(Driver::start(Some(&driver.file)).unwrap().storage()[&b"k"[..]], vec![2; 1000]);
}

type Entries = BTreeMap<Vec<u8>, Bytes>;

/// Puts and deletes, and after each the length of the file and the storage.
fn history(changes: &[(u8, Option<u8>)]) -> (Vec<u8>, Vec<(usize, Entries)>) {
    let (mut driver, mut model) = (Driver::new(), BTreeMap::new());
    let mut states = vec![(0, model.clone())];
    for &(key, value) in changes {
        // One of the keys is that of the format's marker.
        let key = [&b""[..], b"actor", b"b"][usize::from(key % 3)];
        match value.map(|byte| Bytes::from(vec![byte; usize::from(byte % 4)])) {
            Some(value) => {
                model.insert(key.to_vec(), value.clone());
                driver.call(move |cx| cx.persist(key, value)).unwrap();
            }
            None if model.remove(key).is_some() => driver.call(move |cx| cx.delete(key)),
            None => continue,
        }
        driver.sync();
        states.push((driver.file.len(), model.clone()));
    }
    (driver.file, states)
}

const CHANGES: [(u8, Option<u8>); 5] = [(1, Some(1)), (2, Some(2)), (1, None), (0, Some(3)), (2, Some(4))];

#[quickcheck]
fn a_later_run_reads_what_was_persisted(changes: Vec<(u8, Option<u8>)>) -> bool {
    let (file, states) = history(&changes);
    Driver::start(Some(&file)).unwrap().storage() == states.last().unwrap().1
}

#[test]
fn a_file_cut_at_any_byte_loses_only_the_torn_write_and_can_be_written() {
    let (file, states) = history(&CHANGES);
    for len in 0..=file.len() {
        let mut expected = states.iter().rfind(|(end, _)| *end <= len).unwrap().1.clone();
        let mut driver = Driver::start(Some(&file[..len])).unwrap();
        assert_eq!(driver.storage(), expected, "cut at {len}");
        driver.call(|cx| cx.persist(b"new", "1")).unwrap();
        driver.sync();
        expected.insert(b"new".to_vec(), "1".into());
        assert_eq!(Driver::start(Some(&driver.file)).unwrap().storage(), expected, "cut at {len}");
    }
    let padded = [&file[..], &[0; 40]].concat();
    assert_eq!(Driver::start(Some(&padded)).unwrap().storage(), states.last().unwrap().1);
}

#[test]
fn a_file_that_is_damaged_or_of_another_kind_is_refused() {
    let (file, _) = history(&CHANGES);
    for at in 0..file.len() {
        let mut damaged = file.clone();
        damaged[at] ^= 4;
        match (at, Driver::start(Some(&damaged)).err()) {
            (..7, Some(StorageError::Foreign)) | (7, Some(StorageError::Version(5))) => {}
            (8.., Some(StorageError::Damaged { at: entry })) if entry <= at => {}
            other => panic!("{other:?}"),
        }
    }
    for (key, value, error) in [("run", 1, StorageError::Foreign), ("actor", 2, StorageError::Version(2))] {
        let mut file = log::HEADER.to_vec();
        log::append(&mut file, Entry::Put { key: key.as_bytes(), value: &[value] }).unwrap();
        assert_eq!(Driver::start(Some(&file)).err(), Some(error));
    }
}

#[test]
fn format_1_is_written_and_read() {
    let stored = b"tdg-log\x01\
        \x00\x00\x00\x09\x58\x98\x67\xb8\x73\xa8\x6e\x1c\x01\x00\x05actor\x01\
        \x00\x00\x00\x09\x58\x98\x67\xb8\x73\xa8\x6e\x1c\x01\x00\x05actor\x01\
        \x00\x00\x00\x06\xc8\x27\x7a\x29\x55\x49\x09\x83\x01\x00\x01b\x02\x02\
        \x00\x00\x00\x08\x2f\x9f\x57\x2e\xf5\x9d\xe8\x43\x02\x00\x05actor";
    let (file, states) = history(&CHANGES[..3]);
    assert_eq!(file, stored);
    assert_eq!(Driver::start(Some(stored)).unwrap().storage(), states[3].1);
}

#[test]
fn an_actor_reads_its_name_and_the_properties() {
    let mut driver = Driver::new();
    for (key, value) in [("zone", Some("b")), ("gone", Some("1")), ("load", Some("0.7")), ("gone", None)] {
        let command = Command::SetProperty { key: key.into(), value: value.map(Into::into) };
        driver.call(|cx| cx.command(command));
    }
    driver.call(|cx| {
        let me = cx.name();
        assert_eq!((me, cx.property(me, "load"), cx.property(me, "gone")), ("a", Some("0.7"), None));
        assert_eq!(cx.properties(me).collect::<Vec<_>>(), [("load", "0.7"), ("zone", "b")]);
        assert_eq!((cx.property("b", "load"), cx.properties("b").count()), (None, 0));
        // The results borrow the node, so the actor can act while it holds them.
        for (key, value) in cx.properties(me) {
            cx.persist(key.as_bytes(), value.to_string()).unwrap();
        }
    });
}

#[test]
fn steps_are_traced_only_on_request_and_do_not_wait_for_the_disk() {
    struct Unprintable;
    impl fmt::Display for Unprintable {
        fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
            panic!("the message was formatted")
        }
    }
    let mut driver = Driver::new();
    driver.call(|cx| cx.log(Unprintable));
    assert_eq!(driver.runner.poll_trace(), None);

    driver.runner.enable_trace();
    let request = driver.call(|cx| cx.request("a", "echo", SECOND));
    driver.call(|cx| {
        cx.persist(b"k", "v").unwrap();
        cx.log(format_args!("{} keys", cx.storage().len()));
        cx.delete(b"k");
        cx.delete(b"missing");
        cx.set_timer(Timer(1), SECOND);
    });
    driver.run(SECOND);
    let expected = [
        ActorTrace::Response { request, result: Ok("echo".into()) },
        ActorTrace::Write { key: "k".into(), value: Some("v".into()) },
        ActorTrace::Log("1 keys".into()),
        ActorTrace::Write { key: "k".into(), value: None },
        ActorTrace::Timer(Timer(1)),
    ];
    assert_eq!(std::iter::from_fn(|| driver.runner.poll_trace()).collect::<Vec<_>>(), expected);
}
