//! The tracker on a single node, with a mock replica.

use std::sync::atomic::{AtomicBool, Ordering};

use tidings_agent_runtime::log::Level;
use tidings_core::Config;
use tidings_replica::{Advert, BoxFuture, StoreName};

use super::*;

#[derive(Default)]
struct Leader {
    /// The next read takes a second, as if the process were suspended in the middle of it.
    will_stall: AtomicBool,
    is_deposed: AtomicBool,
}

impl OwnBackend for Leader {
    fn write_error(&self) -> Option<String> {
        None
    }

    fn advert(&self) -> Option<Advert> {
        if self.will_stall.swap(false, Ordering::Relaxed) {
            std::thread::sleep(Duration::from_secs(1));
        }
        let store = Some(StoreName { id: "1".into(), predecessors: Vec::new() });
        let leads = (!self.is_deposed.load(Ordering::Relaxed)).then_some(1);
        Some(Advert { store, leads, voters: 3, ..Advert::default() })
    }

    fn key_count(&self) -> Option<u64> {
        None
    }

    fn has_data(&self) -> bool {
        false
    }

    fn stop_replica(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

#[tokio::test]
async fn a_change_of_leader_is_noticed_soon_after_a_stalled_update() {
    let config = Config::local("a", "127.0.0.1:0".parse().unwrap());
    let catalog = LiveCatalog::new(tidings_tokio::spawn(config, Default::default()).unwrap());
    let (tracker, leader) = (StoreTracker::default(), Arc::new(Leader::default()));
    let log = Log::new(Level::Info, None);
    tokio::spawn(tracker.start((catalog, Arc::default()), Some(leader.clone()), None, None, None, log));
    leader.will_stall.store(true, Ordering::Relaxed);
    tracker.synced().await;
    assert!(!leader.will_stall.load(Ordering::Relaxed));
    assert_eq!(tracker.state(), StoreState::Here { write_error: None });

    leader.is_deposed.store(true, Ordering::Relaxed);
    tracker.on_own_advert();
    let is_leaderless =
        tracker.wait_for_lasting(Duration::ZERO, |it| matches!(it, StoreState::Leaderless(_)));
    assert!(timeout(Duration::from_secs(10), is_leaderless).await.is_ok(), "{:?}", tracker.state());
}
