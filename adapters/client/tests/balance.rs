//! Load balancing and outlier ejection, in virtual time.
#![cfg(feature = "discovery")]

use std::time::Duration;

use tidings_client::discovery::store::memory::Memory;
use tidings_client::discovery::{Discovery, Picker, Registration, ServiceHandle};
use tokio::time::sleep;

fn secs(secs: f64) -> Duration {
    Duration::from_secs_f64(secs)
}

/// A store with instances of `web`, the first one the oldest.
async fn instances(ids: &[&str]) -> (Discovery, Vec<ServiceHandle>) {
    let discovery = Discovery::with_store(Memory::new());
    let mut registered = Vec::new();
    for id in ids {
        let one = discovery.register(Registration::new("web", 80).host(*id).id(*id)).unwrap();
        one.accepted().await.unwrap();
        registered.push(one);
    }
    (discovery, registered)
}

/// The IDs of the next picks, sorted.
fn next(picker: &Picker, picks: usize) -> String {
    let mut ids: Vec<String> = (0..picks).map(|_| picker.pick().unwrap().0.id.clone()).collect();
    ids.sort();
    ids.concat()
}

/// Reports that an instance has failed, as soon as it is picked.
fn fail(picker: &Picker, id: &str) {
    let (_, report) = (0..10).filter_map(|_| picker.pick()).find(|(it, _)| it.id == id).unwrap();
    report.failed();
}

#[tokio::test(start_paused = true)]
async fn instances_rotate_and_are_ejected_after_failures() {
    let (discovery, _registered) = instances(&["a", "b", "c"]).await;
    let mut watch = discovery.watch("web");
    let picker = watch.picker();
    assert!(picker.pick().is_none(), "nothing is known yet");
    watch.wait_for_instances(3, secs(1.0)).await.unwrap();
    assert_eq!(next(&picker, 6), "aabbcc");
    // Each time twice as long, until 30 s.
    for rest in [1.0, 2.0, 4.0, 8.0, 16.0, 30.0, 30.0] {
        fail(&picker, "b");
        sleep(secs(rest - 0.01)).await;
        assert_eq!(next(&picker, 4), "aacc", "after {rest} s");
        sleep(secs(0.02)).await;
        assert_eq!(next(&picker, 3), "abc", "after {rest} s");
    }
    let (_, report) = (0..3).filter_map(|_| picker.pick()).find(|(it, _)| it.id == "b").unwrap();
    report.succeeded();
    report.failed();
    sleep(secs(1.01)).await;
    assert_eq!(next(&picker, 3), "abc", "a success resets the ejection time");
}

#[tokio::test(start_paused = true)]
async fn half_of_all_are_used_whatever_is_reported() {
    let (discovery, _registered) = instances(&["a", "b", "c", "d"]).await;
    let mut watch = discovery.watch("web");
    watch.wait_for_instances(4, secs(1.0)).await.unwrap();
    let picker = watch.picker();
    let all: Vec<_> = (0..4).filter_map(|_| picker.pick()).collect();
    for (_, report) in &all {
        report.failed();
        sleep(secs(0.1)).await;
    }
    // Those that were ejected longest are tried first.
    assert_eq!(next(&picker, 4), "aabb");
    let (discovery, _registered) = instances(&["a"]).await;
    let mut watch = discovery.watch("web");
    watch.wait_for_instances(1, secs(1.0)).await.unwrap();
    fail(&watch.picker(), "a");
    assert_eq!(next(&watch.picker(), 1), "a", "the only one is better than none");
}

#[cfg(feature = "tower")]
mod tower {
    use std::pin::Pin;

    use ::tower::discover::Change;
    use futures_core::Stream;
    use tidings_client::discovery::{Endpoints, Instance, Report};

    use super::*;

    /// The changes that a balancer gets within a tenth of a second.
    async fn drain<F>(endpoints: &mut Endpoints<F>) -> (String, Vec<Report>)
    where
        F: FnMut(&std::sync::Arc<Instance>, Report) -> Report + Unpin,
    {
        let (mut words, mut reports) = (Vec::new(), Vec::new());
        loop {
            let next = std::future::poll_fn(|cx| Pin::new(&mut *endpoints).poll_next(cx));
            let Ok(change) = tokio::time::timeout(secs(0.1), next).await else { break };
            match change.expect("it never ends").unwrap() {
                Change::Insert(key, report) => {
                    words.push(format!("+{key}"));
                    reports.push(report);
                }
                Change::Remove(key) => words.push(format!("-{key}")),
            }
        }
        (words.join(" "), reports)
    }

    #[tokio::test(start_paused = true)]
    async fn a_balancer_gets_the_usable_instances() {
        let store = Memory::new();
        let discovery = Discovery::with_store(store.clone());
        let web = |host: &str| Registration::new("web", 80).host(host).id("a");
        let mut endpoints = discovery.watch("web").endpoints(|_, report| report);
        assert_eq!(drain(&mut endpoints).await.0, "");
        let a = discovery.register(web("h1")).unwrap();
        let _b = discovery.register(web("h2").id("b")).unwrap();
        let (words, reports) = drain(&mut endpoints).await;
        assert_eq!(words, "+a@h1:80 +b@h2:80");
        a.replace(web("h1").attribute("version", "2")).unwrap();
        assert_eq!(drain(&mut endpoints).await.0, "", "it has the same address");
        a.replace(web("h3")).unwrap();
        assert_eq!(drain(&mut endpoints).await.0, "+a@h3:80 -a@h1:80");
        reports[1].failed();
        assert_eq!(drain(&mut endpoints).await.0, "-b@h2:80");
        sleep(secs(1.0)).await;
        assert_eq!(drain(&mut endpoints).await.0, "+b@h2:80");
        // Whatever happens to the store, the balancer goes on with what it has.
        for trouble in [Memory::cut, Memory::hang, |store: &Memory| store.refuse("no")] {
            trouble(&store);
            sleep(secs(600.0)).await;
            assert_eq!(drain(&mut endpoints).await.0, "");
            store.heal();
            sleep(secs(60.0)).await;
            assert_eq!(drain(&mut endpoints).await.0, "");
        }
        drop(a);
        assert_eq!(drain(&mut endpoints).await.0, "-a@h3:80");
    }
}
