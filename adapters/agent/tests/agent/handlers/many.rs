//! Many events, many handlers, and handlers that fail: queues by themselves, with a node behind them.

use std::sync::Arc;

use tidings::handlers::{EventScript, Handlers, Job};
use tidings::log::{Level, Log};
use tidings_core::{Config, Event, LamportTime, UserEvent};
use tidings_tokio::{Handle, Options, spawn};

use super::file_that;
use crate::support::wait::until_async;

/// Handlers without an agent.
struct Queues {
    handlers: Handlers,
    node: Handle,
    log: Log,
    sent: u64,
}

fn scripts(specs: &[&str]) -> Arc<[EventScript]> {
    specs.iter().flat_map(|spec| EventScript::parse(spec).unwrap()).collect()
}

impl Queues {
    fn new(specs: &[&str]) -> Queues {
        let node = spawn(Config::local("alpha", "127.0.0.1:0".parse().unwrap()), Options::default()).unwrap();
        let log = Log::new(Level::Info, None);
        let handlers = Handlers::start(scripts(specs), node.clone(), log.clone());
        Queues { handlers, node, log, sent: 0 }
    }

    /// An event whose payload is its number, from 1.
    fn send(&mut self) {
        self.sent += 1;
        let payload = self.sent.to_string().into();
        let event = UserEvent { ltime: LamportTime(self.sent), name: "e".into(), payload, coalesce: false };
        let own = self.node.view().get("alpha").unwrap().clone();
        self.handlers.offer(Job { event: Arc::new(Event::User(event)), own });
    }

    fn warnings(&self) -> Vec<String> {
        let lines = self.log.subscribe(Level::Warn, "test".into()).backlog;
        lines.iter().map(|line| line.text.split_once("agent: ").unwrap().1.to_owned()).collect()
    }
}

#[tokio::test]
async fn of_ten_thousand_events_at_once_the_newest_are_taken_in_their_order() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let script = format!("cat >> {}", log.display());
    let spec = serde_json::json!({ "script": script, "queue": 20 }).to_string();
    let mut queues = Queues::new(&[&spec]);
    (0..10_000).for_each(|_| queues.send());
    let text = file_that(&log, |text| text.ends_with("10000\n")).await;
    let expected: Vec<String> = std::iter::once(1).chain(9_981..=10_000).map(|n| n.to_string()).collect();
    assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    assert_eq!(
        queues.warnings()[0],
        format!("Queue for handler '{script}' is full (20 events), dropping the oldest event")
    );
    until_async("the handler has caught up", async || queues.warnings().len() >= 2).await;
    assert_eq!(queues.warnings()[1], format!("Handler '{script}' caught up; events dropped: 9979"));
}

#[tokio::test]
async fn a_hundred_handlers_wait_for_none_that_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let hang = format!("while [ -e {} ]; do sleep 0.2; done", dir.path().display());
    let mut specs = vec![hang];
    specs.extend((1..100).map(|n| format!("user=echo {n} >> {}", log.display())));
    let mut queues = Queues::new(&specs.iter().map(String::as_str).collect::<Vec<_>>());
    queues.send();
    file_that(&log, |text| text.lines().count() == 99).await;
}

#[tokio::test]
async fn what_fails_is_tried_again_before_the_next_event() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let script = format!("cat >> {0}; [ $(wc -l < {0}) -gt 1 ]", log.display());
    let spec = serde_json::json!({ "filter": "user", "script": script, "retry": 5 }).to_string();
    let mut queues = Queues::new(&[&spec]);
    queues.send();
    queues.send();
    assert_eq!(file_that(&log, |text| text.lines().count() == 3).await, "1\n1\n2\n");
    assert_eq!(queues.warnings()[0], format!("Error invoking script '{script}': exit status 1"));
    assert_eq!(queues.warnings()[1], format!("Retrying '{script}' in 1s; attempts left: 5"));
}

#[tokio::test]
async fn what_stays_in_a_changed_configuration_keeps_its_events() {
    let dir = tempfile::tempdir().unwrap();
    let [go, log, added] = ["go", "log", "fresh"].map(|name| dir.path().join(name));
    let wait = |word: &str| {
        let (go, log) = (go.display(), log.display());
        format!("user=while [ ! -e {go} ]; do sleep 0.02; done; echo {word} $(cat) >> {log}")
    };
    let (stays, goes) = (wait("stays"), wait("goes"));
    let mut queues = Queues::new(&[&goes, &stays]);
    (0..3).for_each(|_| queues.send());
    let added_one = format!("user=cat >> {}", added.display());
    queues.handlers.replace(scripts(&[&stays, &added_one]));
    queues.send();
    file_that(&added, |text| text == "4\n").await;
    std::fs::write(&go, "").unwrap();
    let text = file_that(&log, |text| text.contains("stays 4") && text.contains("goes")).await;
    let of = |word: &str| text.lines().filter(|line| line.starts_with(word)).collect::<Vec<_>>();
    assert_eq!(of("stays"), ["stays 1", "stays 2", "stays 3", "stays 4"]);
    assert_eq!(of("goes"), ["goes 1"], "what runs goes on, what waits is dropped");
    let (_, goes) = goes.split_once('=').unwrap();
    let dropped = format!("Handler '{goes}' was removed, dropping its queued events (2)");
    assert!(queues.warnings().contains(&dropped), "{:?}", queues.warnings());
}
