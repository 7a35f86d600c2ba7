//! How often a watch reads a service that keeps changing, in virtual time.
#![cfg(feature = "discovery")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tidings_client::discovery::store::{Boxed, Lease, Store, Version};
use tidings_client::discovery::{Discovery, Instance};
use tokio::time::{advance, sleep};

/// A store whose reads first wait for a change, and then keep the thread busy.
struct Changing {
    wait: Duration,
    busy: Duration,
    reads: Arc<AtomicU64>,
}

impl Store for Changing {
    fn read<'a>(&'a self, _: &'a str, _: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        Box::pin(async {
            let version = Version(self.reads.fetch_add(1, Ordering::Relaxed));
            sleep(self.wait).await;
            // This moves the clock within one poll, as decoding a response does.
            advance(self.busy).await;
            Ok((Vec::new(), version))
        })
    }

    fn put<'a>(&'a self, _: &'a Instance, _: Duration) -> Boxed<'a, Lease> {
        unreachable!("a watch only reads")
    }

    fn keep<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> {
        unreachable!("a watch only reads")
    }

    fn remove<'a>(&'a self, _: &'a Lease) -> Boxed<'a, ()> {
        unreachable!("a watch only reads")
    }

    fn services(&self) -> Boxed<'_, Vec<String>> {
        unreachable!("a watch only reads")
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_rests_after_decoding_but_not_after_waiting() {
    for (wait_ms, busy_ms, expected_reads) in [(1000, 0, 60), (0, 200, 60), (1000, 200, 30), (0, 2000, 12)] {
        let [wait, busy] = [wait_ms, busy_ms].map(Duration::from_millis);
        let reads = Arc::<AtomicU64>::default();
        let _watch = Discovery::with_store(Changing { wait, busy, reads: reads.clone() }).watch("web");
        sleep(Duration::from_millis(59_900)).await;
        assert_eq!(reads.load(Ordering::Relaxed), expected_reads, "waiting {wait:?}, busy {busy:?}");
    }
}
