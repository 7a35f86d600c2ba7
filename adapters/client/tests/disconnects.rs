//! The `on_disconnect` callbacks and the heartbeat interval, in virtual time.
#![cfg(feature = "discovery")]

use std::time::Duration;

use tidings_client::discovery::store::Store as _;
use tidings_client::discovery::store::memory::Memory;
use tidings_client::discovery::{Discovery, Error, Registration, RegistrationStatus};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{Instant, advance, sleep};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

struct Calls(UnboundedReceiver<Error>);

impl Calls {
    /// The errors that the callback has received a minute from now. Virtual time waits for running callbacks.
    async fn after_a_minute(&mut self) -> Vec<Error> {
        sleep(MINUTE).await;
        std::iter::from_fn(|| self.0.try_recv().ok()).collect()
    }
}

fn recorder() -> (impl FnMut(&Error) + Send + 'static, Calls) {
    let (sender, receiver) = unbounded_channel();
    (move |error: &Error| drop(sender.send(error.clone())), Calls(receiver))
}

fn setup() -> (Memory, Discovery) {
    let store = Memory::new();
    (store.clone(), Discovery::with_store(store))
}

fn web() -> Registration {
    Registration::new("web", 80).host("h").id("a")
}

fn cut() -> Error {
    Error::unreachable("memory://", "the connection was cut")
}

#[tokio::test(start_paused = true)]
async fn a_registration_reports_each_outage_once() {
    let ((store, discovery), (callback, mut calls)) = (setup(), recorder());
    store.cut();
    let registered = discovery.register(web().on_disconnect(callback)).unwrap();
    assert_eq!(calls.after_a_minute().await, [], "it was never connected");
    for _ in 0..2 {
        store.heal();
        assert_eq!(calls.after_a_minute().await, []);
        store.cut();
        assert_eq!(calls.after_a_minute().await, [cut()]);
    }
    store.heal();
    registered.replace(web().tag("blue")).unwrap();
    assert_eq!(calls.after_a_minute().await, []);
    store.forget();
    assert_eq!(calls.after_a_minute().await, [Error::Gone]);

    let (callback, mut new_calls) = recorder();
    registered.replace(web().on_disconnect(callback)).unwrap();
    sleep(SECOND).await;
    let newer = discovery.register(web()).unwrap();
    assert_eq!(new_calls.after_a_minute().await, [Error::Replaced]);
    drop(newer);
    assert_eq!(calls.after_a_minute().await, []);
    store.cut();
    drop(registered);
    assert_eq!(new_calls.after_a_minute().await, [], "it has deregistered");
}

#[tokio::test(start_paused = true)]
async fn a_callback_that_panics_does_not_end_the_registration() {
    let ((store, discovery), (mut record, mut calls)) = (setup(), recorder());
    let service = web().on_disconnect(move |error| {
        record(error);
        panic!("a bug in the program");
    });
    let registered = discovery.register(service).unwrap();
    registered.accepted().await.unwrap();
    for _ in 0..2 {
        store.forget();
        assert_eq!(calls.after_a_minute().await, [Error::Gone]);
        assert_eq!(discovery.list("web").await.unwrap().available().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn leaders_and_waiting_candidates_report_each_outage_once() {
    let (store, discovery) = setup();
    let ((first, mut leader), (second, mut waiting)) = (recorder(), recorder());
    let leadership = discovery.election("db").on_disconnect(first).lead().await.unwrap();
    let election = discovery.election("db").on_disconnect(second);
    let next = tokio::spawn(async move { election.lead().await.unwrap() });
    assert_eq!(leader.after_a_minute().await, []);

    // One renewal fails, and the leader continues.
    store.cut();
    sleep(4 * SECOND).await;
    store.heal();
    assert_eq!((leader.after_a_minute().await, waiting.after_a_minute().await), (vec![cut()], vec![cut()]));
    assert_eq!(leadership.run(async {}).await, Ok(()));

    store.expire();
    assert_eq!(leader.after_a_minute().await, [Error::Gone]);
    assert_eq!(waiting.after_a_minute().await, [Error::Gone]);
    drop(leadership);
    let next = next.await.unwrap();
    store.cut();
    drop(next);
    assert_eq!((leader.after_a_minute().await, waiting.after_a_minute().await), (vec![], vec![]));
}

#[tokio::test(start_paused = true)]
async fn a_paused_leader_reports_that_its_lease_has_expired() {
    let ((_, discovery), (callback, mut calls)) = (setup(), recorder());
    let _leadership = discovery.election("db").on_disconnect(callback).lead().await.unwrap();
    advance(MINUTE).await;
    let expired = Error::unreachable("the store", "the lease was not renewed in time");
    assert_eq!(calls.after_a_minute().await, [expired]);
}

#[tokio::test(start_paused = true)]
async fn the_check_interval_and_the_ttl_decide_when_an_outage_is_noticed() {
    for (service, doubtful, gone) in [
        (web(), 5, 15),
        (web().ttl(30 * SECOND), 10, 30),
        (web().check_interval(20 * SECOND), 20, 60),
        (web().check_interval(5 * SECOND).ttl(30 * SECOND), 5, 30),
    ] {
        let ((store, discovery), start) = (setup(), Instant::now());
        let registered = discovery.register(service).unwrap();
        registered.accepted().await.unwrap();
        store.cut();
        let mut link = registered.link();
        link.wait_for(|status| matches!(status, RegistrationStatus::Doubtful(_))).await.unwrap();
        assert_eq!(start.elapsed().as_secs(), doubtful);
        link.wait_for(|status| matches!(status, RegistrationStatus::Gone(_))).await.unwrap();
        assert_eq!(start.elapsed().as_secs(), gone);
    }
}

#[tokio::test(start_paused = true)]
async fn frequent_heartbeats_leave_the_record_and_its_ttl_alone() {
    let ((store, discovery), (callback, mut calls)) = (setup(), recorder());
    let service = web().check_interval(SECOND).ttl(10 * MINUTE).on_disconnect(callback);
    let registered = discovery.register(service).unwrap();
    registered.accepted().await.unwrap();
    let (_, version) = store.read("web", None).await.unwrap();
    assert_eq!(calls.after_a_minute().await, []);
    assert_eq!(store.read("web", None).await.unwrap().1, version, "nothing was written");

    store.forget();
    assert_eq!(calls.after_a_minute().await, [Error::Gone]);
    registered.replace(web().tag("blue")).unwrap();
    sleep(SECOND).await;
    assert_eq!(discovery.list("web").await.unwrap().available()[0].tags, ["blue"]);

    // The record outlives many missed heartbeats, so it still has to be removed.
    store.cut();
    assert_eq!(calls.after_a_minute().await, [cut()]);
    store.heal();
    registered.leave().await.unwrap();
    assert_eq!(discovery.list("web").await.unwrap().available(), []);
}
