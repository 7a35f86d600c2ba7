//! Tests of our storage and our runtime, mostly the library's own suites.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use openraft::StorageError;
use openraft::storage::RaftLogStorage as _;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft_rt::AsyncRuntime as _;
use tidings_core::store::{Change, Store};

use super::formats::identity;
use crate::host::{BoxFuture, File, Host, Keep, Lane, Level, lock};
use crate::journal::Journal;
use crate::log_store::LogStore;
use crate::machine::Machine;
use crate::runtime::Runtime;
use crate::snapshot::{Progress, Snapshot};
use crate::status::{Advert, Cluster};
use crate::types::{LogId, Types, Vote};

/// A host that has only a disk, in memory.
#[derive(Default)]
struct Files {
    contents: Mutex<BTreeMap<File, Vec<u8>>>,
    replace_time: Option<Duration>,
}

impl Host for Files {
    fn call<'a>(&'a self, _: &'a str, _: Lane, _: Bytes) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async { Err(io::ErrorKind::NetworkDown.into()) })
    }

    fn read(&self, file: File) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        Box::pin(async move { Ok(lock(&self.contents).get(&file).cloned().map(Bytes::from)) })
    }

    fn append(&self, bytes: Bytes) -> BoxFuture<'_, io::Result<()>> {
        lock(&self.contents).entry(File::Log).or_default().extend(bytes);
        Box::pin(async { Ok(()) })
    }

    fn replace(&self, file: File, parts: Vec<Bytes>) -> BoxFuture<'_, io::Result<()>> {
        lock(&self.contents).insert(file, parts.concat());
        Box::pin(async {
            if let Some(time) = self.replace_time {
                tokio::time::sleep(time).await;
            }
            Ok(())
        })
    }

    fn reuse_log(&self, _: u64) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }

    fn capacity(&self) -> BoxFuture<'_, Option<u64>> {
        Box::pin(async { None })
    }

    fn clear(&self, _: Keep) -> BoxFuture<'_, io::Result<()>> {
        lock(&self.contents).clear();
        Box::pin(async { Ok(()) })
    }

    fn has_set_aside(&self) -> bool {
        false
    }

    fn diverged_copies(&self) -> BoxFuture<'_, Option<usize>> {
        Box::pin(async { Some(0) })
    }

    fn has_joined(&self) -> bool {
        false
    }

    fn has_left(&self, _: &str) -> bool {
        false
    }

    fn cluster(&self) -> Cluster {
        Cluster::default()
    }

    fn advertise(&self, _: &Advert) {}

    fn on_loaded(&self, _: &Store) {}

    fn on_changes(&self, _: &[Change], _: bool) {}

    fn on_emptied(&self, _: &std::ops::RangeInclusive<Bytes>) {}

    fn offload(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn random(&self) -> u64 {
        1
    }

    fn first_index(&self) -> u64 {
        1
    }

    fn log(&self, _: Level, _: &str) {}
}

struct Builder;

impl StoreBuilder<Types, LogStore, Machine> for Builder {
    async fn build(&self) -> Result<((), LogStore, Machine), StorageError<Types>> {
        let host: Arc<dyn Host> = Arc::new(Files::default());
        let (log, writer) = LogStore::new(Arc::clone(&host), 1, Journal::default(), None);
        tokio::spawn(writer.run());
        let snapshot = Snapshot { identity: identity(), progress: Progress::default(), store: Store::new() };
        Ok(((), log, Machine::new(host, snapshot, 0)))
    }
}

#[test]
fn the_storage_passes_the_suite_of_the_library() {
    Runtime::run(Suite::test_all(Builder)).unwrap();
}

#[test]
fn the_runtime_passes_the_suite_of_the_library() {
    openraft_rt::testing::Suite::<Runtime>::test_all();
}

#[tokio::test(start_paused = true)]
async fn a_suspension_while_saving_a_vote_delays_elections_by_at_most_40_s() {
    let ((), mut log, _) = Builder.build().await.unwrap();
    let vote = Vote::new(1, 1);
    let (saved, ()) = tokio::join!(log.save_vote(&vote), tokio::time::advance(Duration::from_secs(3600)));
    saved.unwrap();
    assert!(log.is_election_running());
    tokio::time::advance(Duration::from_secs(40)).await;
    assert!(!log.is_election_running());
}

/// Starts a log, and optionally compacts it. Returns the error that stopped its writer, if any.
async fn rewrite_slowly(seconds: u64, compacts: bool) -> Option<String> {
    let host = Files { replace_time: Some(Duration::from_secs(seconds)), ..Files::default() };
    let (mut log, writer) = LogStore::new(Arc::new(host), 1, Journal::default(), None);
    if compacts {
        log.purge(LogId::new_term_index(1, 1)).await.unwrap();
    }
    tokio::select! {
        biased;
        error = writer.run() => Some(error.to_string()),
        synced = log.sync() => synced.map(|()| None).unwrap(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_compaction_of_the_log_that_hangs_stops_the_writer() {
    assert_eq!(rewrite_slowly(19, true).await, None);
    assert_eq!(rewrite_slowly(21, true).await.as_deref(), Some("syncing replica.log took more than 20 s"));
}

#[tokio::test(start_paused = true)]
async fn a_replica_starts_however_slow_its_disk_is() {
    assert_eq!(rewrite_slowly(3600, false).await, None);
}
