//! What a leave, a restart and a shutdown promise, on real sockets.

use std::time::{Duration, Instant};

use futures_lite::future::{poll_once, zip};
use tidings_core::{CommandError, Config, Event, Seeds, Status};
use tidings_tokio::{Handle, MemberRequest, Notice, Options, mpsc};

use super::Host;
use crate::loopback::own_port;
use crate::wait::{TIMEOUT, until};

fn config(name: &str) -> Config {
    let mut config = Config::lan(name, own_port([127, 0, 0, 1]));
    config.requests.enabled = true;
    config
}

fn start<H: Host>(config: Config) -> Handle {
    H::start(config, Options::default()).0
}

fn join<H: Host>(node: Handle, seed: &Handle) -> Handle {
    H::wait(node.join(vec![seed.local_addr().to_string()], false)).unwrap();
    H::wait(node.synced()).unwrap();
    node
}

pub fn a_peer_has_every_write_when_a_leave_returns<H: Host>() {
    let a = start::<H>(config("a"));
    let b = join::<H>(start::<H>(config("b")), &a);
    H::wait(async {
        for index in 0..1000 {
            b.set_property(index.to_string(), "x".repeat(1000)).await.unwrap();
        }
        b.set_property("done", "yes").await.unwrap();
        b.leave_and_shutdown().await.unwrap();
    });
    assert_eq!(a.list_properties("b", "").len(), 1001);
    until("b has left", || a.view().get("b").unwrap().status() == Status::Left);
}

pub fn a_leave_fails_if_no_peer_takes_its_writes<H: Host>() {
    let a = start::<H>(config("a"));
    let b = join::<H>(start::<H>(config("b")), &a);
    H::wait(a.shutdown()).unwrap();
    H::wait(b.set_property("done", "yes")).unwrap();
    assert_eq!(H::wait(b.leave_and_shutdown()), Err(CommandError::LeaveUnconfirmed.into()));
}

pub fn a_member_that_leaves_during_its_join_has_not_failed<H: Host>() {
    let a = start::<H>(config("a"));
    std::thread::scope(|scope| {
        for step in 0..10 {
            let (b, seeds) =
                (start::<H>(config(&format!("b{step}"))), Seeds::new([a.local_addr().to_string()], TIMEOUT));
            H::wait(b.seek(seeds)).unwrap();
            std::thread::sleep(Duration::from_micros(100) * step);
            scope.spawn(move || H::wait(b.leave_and_shutdown()).unwrap());
        }
    });
    until("all have left", || a.view().iter().all(|it| it.name() == "a" || it.status() == Status::Left));
}

pub fn each_restart_is_reported_whatever_its_generation<H: Host>() {
    const HOUR: u64 = 3_600_000;
    let (a, mut events) = H::start(config("a"), Options::default());
    let (mut config, mut generations) = (config("b"), Vec::new());
    let now = a.config().registry.generation;
    // `None` keeps what the last run had.
    let runs = [Some(7), None, None, Some(0), None, Some(now - HOUR), Some(now + 24 * HOUR), Some(0), None];
    for (run, generation) in runs.into_iter().enumerate() {
        config.registry.generation = generation.unwrap_or(config.registry.generation);
        let b = join::<H>(start::<H>(config), &a);
        H::wait(b.set_property(run.to_string(), "")).unwrap();
        until("a has only this run's records", || {
            a.registry().records().digest() == b.registry().records().digest()
        });
        assert_eq!(a.list_properties("b", ""), [(run.to_string(), String::new())]);
        generations.extend(b.generation("b"));
        H::wait(b.shutdown()).unwrap();
        config = Config::clone(b.config());
    }
    H::wait(a.shutdown()).unwrap();
    let mut reported = Vec::new();
    while let Some(Notice::Event(event)) = H::wait(events.next()) {
        if let Event::Restarted { generation, .. } = *event {
            reported.push(generation);
        }
    }
    assert_eq!(reported, generations[1..]);
}

pub fn a_newcomer_counts_only_the_rest_of_a_ttl<H: Host>() {
    let ttl = Duration::from_secs(10);
    let (a, begun) = (start::<H>(config("a")), Instant::now());
    H::wait(a.set_property_with_ttl("lease", "", ttl)).unwrap();
    std::thread::sleep(ttl / 2);
    let b = join::<H>(start::<H>(config("b")), &a);
    H::wait(a.shutdown()).unwrap();
    until("the property expires", || b.property("a", "lease").is_none());
    assert!((ttl * 9 / 10..ttl * 3 / 2).contains(&begun.elapsed()), "{:?}", begun.elapsed());
}

fn with_handler<H: Host>(config: Config) -> (Handle, mpsc::Receiver<MemberRequest>) {
    let (mut options, (sender, requests)) = (Options::default(), mpsc::channel(256));
    options.requests = Some(sender);
    (H::start(config, options).0, requests)
}

pub fn a_response_is_sent_before_a_shutdown<H: Host>() {
    for size in [0, 10, 500_000] {
        let (a, mut requests) = with_handler::<H>(config("a"));
        let b = join::<H>(start::<H>(config("b")), &a);
        let respond = async {
            requests.recv().await.unwrap().reply.answer(vec![7; size]);
            a.shutdown().await.unwrap();
        };
        let (response, ()) = H::wait(zip(b.request("a", "", TIMEOUT), respond));
        assert_eq!(response.map(|body| body.len()), Ok(size));
    }
}

pub fn a_burst_of_requests_waits_for_its_turn<H: Host>() {
    let mut limited = config("b");
    // Few enough sockets for any limit on open files.
    limited.requests.per_member_max = 70;
    let (a, mut requests) = with_handler::<H>(config("a"));
    let b = join::<H>(start::<H>(limited), &a);
    H::wait(async {
        let mut calls: Vec<_> =
            (0..200).map(|index| Box::pin(b.request("a", vec![index], TIMEOUT))).collect();
        for call in &mut calls {
            assert_eq!(poll_once(call).await, None);
            futures_lite::future::yield_now().await;
        }
        for _ in 0..calls.len() {
            let request = requests.recv().await.unwrap();
            request.reply.answer(request.body);
        }
        for (call, index) in calls.into_iter().zip(0..) {
            assert_eq!(call.await.unwrap(), vec![index]);
        }
    });
}

/// Defines these tests for a [`Host`].
#[macro_export]
macro_rules! promises {
    ($host:ty) => {
        $crate::promises!(
            $host:
            a_peer_has_every_write_when_a_leave_returns,
            a_leave_fails_if_no_peer_takes_its_writes,
            a_member_that_leaves_during_its_join_has_not_failed,
            each_restart_is_reported_whatever_its_generation,
            a_newcomer_counts_only_the_rest_of_a_ttl,
            a_response_is_sent_before_a_shutdown,
            a_burst_of_requests_waits_for_its_turn
        );
    };
    ($host:ty: $($test:ident),*) => {
        $(
            #[test]
            fn $test() {
                $crate::driver::promises::$test::<$host>();
            }
        )*
    };
}
