//! What a call of the handle promises when it returns `Ok`, and what it refuses at once.

use std::time::Duration;

use tidings_core::requests::RequestCommand;
use tidings_core::{Command, CommandError, Config, Event, QueryParams};
use tidings_tokio::{Error, Handle, Notice, Options, spawn};
use tokio::runtime::Runtime;

/// Long enough for any machine; nothing waits for it unless it fails.
const TIMEOUT: Duration = Duration::from_secs(60);

fn node(name: &str) -> Handle {
    let mut config = Config::local(name, "127.0.0.1:0".parse().unwrap());
    config.leave.propagate_delay = Duration::from_millis(10);
    spawn(config, Options::default()).unwrap()
}

/// A program joins, sends an event and ends. That may go well by chance, so it happens more than once.
#[test]
fn an_event_has_left_when_its_program_may_end() {
    let others = Runtime::new().unwrap();
    for round in 0..10 {
        // Members that have just ended would get some of the copies.
        let (first, mut events) = others.block_on(async {
            let first = node("first");
            let events = first.subscribe();
            (first, events)
        });
        let name = format!("event-{round}");
        let program = Runtime::new().unwrap();
        program.block_on(async {
            let node = node(&format!("program-{round}"));
            node.join(vec![first.local_addr().to_string()], false).await.unwrap();
            node.user_event(&*name, "", false).await.unwrap();
        });
        program.shutdown_background();
        let arrived = async {
            while let Some(notice) = events.next().await {
                if matches!(&notice, Notice::Event(event) if matches!(&**event, Event::User(user) if *user.name == *name))
                {
                    return;
                }
            }
        };
        others.block_on(async { tokio::time::timeout(TIMEOUT, arrived).await }).expect(&name);
    }
}

#[tokio::test]
async fn a_join_reports_that_it_reached_only_itself_or_that_the_name_is_taken() {
    let (alone, other, namesake) = (node("a"), node("b"), node("b"));
    let itself = alone.join(vec![alone.local_addr().to_string()], false).await;
    assert_eq!(itself, Err(Error::Command(CommandError::OnlyItself(vec![]))));
    alone.join(vec![other.local_addr().to_string()], false).await.unwrap();
    let taken = namesake.join(vec![alone.local_addr().to_string()], false).await;
    assert_eq!(taken, Err(Error::Command(CommandError::NameTaken { name: "b".into(), contacted: 1 })));
}

#[tokio::test]
async fn what_cannot_have_an_effect_is_refused_at_once() {
    let node = node("a");
    let wrong =
        QueryParams { name: "q".into(), tags: vec![("role".into(), "(".into())], ..QueryParams::default() };
    let error = node.query(wrong).await.unwrap_err().to_string();
    assert!(error.contains("\"role\"") && error.contains("unclosed group"), "{error}");
    let request = RequestCommand::Ask { member: "a".into(), body: "x".into(), within: TIMEOUT };
    let error = node.command(Command::Request(request)).await.unwrap_err().to_string();
    assert!(error.contains("ask_member"), "{error}");
    node.leave().await.unwrap();
    let after = Err(Error::Command(CommandError::SendAfterLeave));
    assert_eq!(node.user_event("e", "", false).await, after);
    assert_eq!(node.query(QueryParams { name: "q".into(), ..QueryParams::default() }).await.map(drop), after);
}

#[test]
fn a_probe_cannot_wait_for_longer_than_until_the_next_one() {
    let mut config = Config::lan("a", "127.0.0.1:0".parse().unwrap());
    config.probe.timeout = Duration::from_secs(9);
    let error = config.validate().unwrap_err().to_string();
    assert!(error.contains("probe.timeout") && error.contains("probe.interval"), "{error}");
}

#[tokio::test]
async fn events_sent_while_alone_are_no_losses() {
    let (alone, other) = (node("a"), node("b"));
    for _ in 0..20 {
        alone.user_event("e", "", false).await.unwrap();
    }
    other.join(vec![alone.local_addr().to_string()], false).await.unwrap();
    alone.user_event("e", "", false).await.unwrap();
    assert_eq!(alone.metrics().await.unwrap().broadcasts_dropped, 0);
}

#[tokio::test]
async fn a_member_that_is_alone_loses_nothing_to_full_queues() {
    let alone = node("a");
    for _ in 0..alone.config().queues.depth_max + 100 {
        alone.user_event("e", "", false).await.unwrap();
    }
    assert_eq!(alone.metrics().await.unwrap().broadcasts_dropped, 0);
}
