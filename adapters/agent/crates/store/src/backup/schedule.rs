//! Takes backups at an interval (`adapters/agent/docs/backup.md#schedule-backups`).
//!
//! Only the agent that serves the store takes them, because a follower's copy may be outdated. The others check that
//! they could take over, and that backups keep appearing.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use thiserror::Error;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::moment::Moment;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::{duration, uuid};
use tidings_agent_runtime::{env, task};
use tidings_tokio::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::encode::{measure, state_parts};
use super::last;
use super::series::{self, SaveError, Series};
use crate::reads::Entries;
use crate::tracker::{StoreState, StoreTracker};
use crate::types::offload;
use crate::{StoreBackend, StoreError};

/// The longest pause between two checks of the directory, or before a retry.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// A backup that takes longer is reported. No second one starts, because the disk probably hangs.
const TIME_MAX: Duration = Duration::from_secs(10 * 60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupConfig {
    pub dir: PathBuf,
    pub interval: Duration,
    /// Number of backups to keep of each store.
    pub keep: usize,
}

#[derive(Debug, Error)]
enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Save(#[from] SaveError),
    #[error("{0}, and deleting older backups would not make enough room")]
    NoRoom(SaveError),
    #[error("{0}")]
    Restoring(String),
    #[error("the store was replaced during the backup")]
    Replaced,
    #[error("the backup has not finished after {}", duration::format(TIME_MAX))]
    Stuck,
    #[error(
        "no agent has taken a backup in the last two intervals. The store may be unavailable, or its leader may lack 'backup_dir'"
    )]
    Overdue,
}

/// Backups work, but older ones are deleted early to make room.
#[derive(Clone, Debug, Error)]
#[error("{} has room for only {kept} backups, but backup_keep is {keep}", dir.display())]
struct Shortage {
    dir: PathBuf,
    kept: usize,
    keep: usize,
}

/// The settings and the state of this agent's scheduled backups.
#[derive(Default)]
pub struct Backups {
    config: watch::Sender<Option<BackupConfig>>,
    problem: Mutex<Option<String>>,
    shortage: Mutex<Option<Shortage>>,
}

impl Backups {
    /// Also retries a failed backup at once.
    pub fn configure(&self, config: Option<BackupConfig>) {
        self.config.send_replace(config);
    }

    /// Why backups are failing, if they are.
    pub fn problem(&self) -> Option<String> {
        lock(&self.problem).clone()
    }

    /// Why fewer backups are kept than configured, if they are.
    pub fn shortage(&self) -> Option<String> {
        lock(&self.shortage).as_ref().map(ToString::to_string)
    }
}

pub struct Scheduler {
    backend: Arc<StoreBackend>,
    tracker: StoreTracker,
    node: Handle,
    datacenter: String,
    log: Log,
}

/// What the scheduler remembers between two checks.
struct Memory {
    /// The times of the members' last backups, and when this agent last saw a new one. Other clocks may be wrong.
    last: (Vec<u64>, Instant),
    /// The ID of a store in memory, which is a new store after each start.
    memory_id: Option<String>,
    series: Option<Series>,
    /// When backups were deleted to make room, if no backup has succeeded since.
    made_room_at: Option<Moment>,
    /// The disk is too small for the configured number of backups.
    is_short: bool,
}

impl Scheduler {
    pub fn new(
        backend: Arc<StoreBackend>,
        tracker: StoreTracker,
        node: Handle,
        datacenter: String,
        log: Log,
    ) -> Scheduler {
        Scheduler { backend, tracker, node, datacenter, log }
    }

    /// Runs until it is dropped.
    pub async fn run(self) {
        let (mut configs, mut locations) =
            (self.tracker.backups().config.subscribe(), self.tracker.changes());
        let mut memory = Memory {
            last: (Vec::new(), Instant::now()),
            memory_id: None,
            series: None,
            made_room_at: None,
            is_short: false,
        };
        loop {
            let Some(config) = configs.borrow_and_update().clone() else {
                self.report(None);
                self.report_shortage(None);
                // Cannot fail: the tracker holds the sender.
                let _ = configs.changed().await;
                memory.last.1 = Instant::now();
                continue;
            };
            let mut check = pin!(self.check(&config, &mut memory));
            let was_serving = self.is_serving();
            let result = match timeout(TIME_MAX, &mut check).await {
                Ok(result) => result,
                Err(_) => {
                    self.report(Some(&BackupError::Stuck));
                    check.await
                }
            };
            self.report(result.as_ref().err());
            let role_changed =
                async { while self.is_serving() == was_serving && locations.changed().await.is_ok() {} };
            task::select! {
                () = sleep(result.unwrap_or(config.interval).min(CHECK_INTERVAL)) => {}
                _ = configs.changed() => {}
                () = role_changed => {}
            }
        }
    }

    fn report(&self, error: Option<&BackupError>) {
        let problem = error.map(ToString::to_string);
        let before = std::mem::replace(&mut *lock(&self.tracker.backups().problem), problem.clone());
        if let Some(problem) = problem.filter(|it| Some(it) != before.as_ref()) {
            self.log.error("store", format_args!("Scheduled backups are failing: {problem}"));
        }
    }

    fn report_shortage(&self, shortage: Option<Shortage>) {
        let before = std::mem::replace(&mut *lock(&self.tracker.backups().shortage), shortage.clone());
        if let (None, Some(shortage)) = (before, shortage) {
            self.log.warn("store", format_args!("Keeping fewer backups than configured: {shortage}"));
        }
    }

    fn is_serving(&self) -> bool {
        matches!(self.tracker.state(), StoreState::Here { .. } | StoreState::Private)
    }

    /// `None` if this agent does not serve the cluster's store.
    async fn store_id(&self, memory: &mut Memory) -> Result<Option<String>, BackupError> {
        if let StoreBackend::Etcd(etcd) = &*self.backend {
            // Half of a restore must not displace a good backup.
            return match etcd.unfinished_restore().await? {
                Some(text) => Err(BackupError::Restoring(text)),
                None => Ok(Some(etcd.id().await?)),
            };
        }
        if self.tracker.state() != StoreState::Private {
            return Ok(self.tracker.hosted().filter(|_| self.is_serving()).map(|store| store.id));
        }
        if memory.memory_id.is_none() {
            memory.memory_id = Some(uuid::random().map_err(|error| StoreError::NotTaken(error.to_string()))?);
        }
        Ok(memory.memory_id.clone())
    }

    /// Applies the retention, takes a backup if one is due, and returns the time until the next.
    async fn check(&self, config: &BackupConfig, memory: &mut Memory) -> Result<Duration, BackupError> {
        let BackupConfig { dir, interval, keep } = config.clone();
        offload(move || series::prepare(&dir)).await??;
        let last = last::times(&self.node);
        if last.iter().any(|time| !memory.last.0.contains(time)) {
            memory.last = (last, Instant::now());
        }
        let served = self.store_id(memory).await?;
        // A follower still has the backups from its time as the leader.
        let Some(id) = served.clone().or_else(|| Some(self.tracker.hosted()?.id)) else {
            self.report_shortage(None);
            return memory.check_others(interval);
        };
        let mut series = Series::new(&config.dir, &id, &self.node.config().name);
        match memory.series.take().filter(|it| it.is_same(&series)) {
            Some(known) => series = known,
            None => (memory.made_room_at, memory.is_short) = (None, false),
        }
        let series = &mut series;
        let result = async {
            with(series, Series::scan).await??;
            // A file that cannot be deleted is reported, but must not stop new backups.
            let pruned = with(series, move |it| it.prune(keep)).await?;
            let age = series.age().unwrap_or(interval);
            if served.is_none() {
                pruned?;
                memory.check_others(interval)
            } else if age < interval {
                Ok(pruned.map(|()| interval - age)?)
            } else {
                self.back_up(config, &id, series, memory).await.map(|()| interval)
            }
        };
        let result = result.await;
        let kept = series.count();
        memory.series = Some(series.clone());
        memory.is_short &= served.is_some() && kept < keep;
        let shortage = Shortage { dir: config.dir.clone(), kept, keep };
        self.report_shortage(memory.is_short.then_some(shortage));
        result
    }

    async fn back_up(
        &self,
        config: &BackupConfig,
        id: &str,
        series: &mut Series,
        memory: &mut Memory,
    ) -> Result<(), BackupError> {
        let (index, entries) = match self.backend.backup(false).await {
            Err(StoreError::NotLeader) => return Ok(()),
            read => read?,
        };
        if self.store_id(memory).await?.is_some_and(|after| after != id) {
            return Err(BackupError::Replaced);
        }
        let entries = Arc::new(entries);
        let (path, size) = match self.save(series, index, &entries).await {
            // Deleting may free nothing, as on a file system with snapshots. Retries must not use up all backups then.
            Err(BackupError::Save(error @ (SaveError::Space { .. } | SaveError::Full(_))))
                if memory.made_room_at.is_none_or(|it| it.elapsed() >= config.interval) =>
            {
                self.make_room(series, error).await?;
                memory.made_room_at = Some(Moment::now());
                self.save(series, index, &entries).await?
            }
            saved => saved?,
        };
        self.log.info("store", format_args!("Saved a backup at index {index} to {}", path.display()));
        last::record(&self.node, &self.log).await;
        let keep = config.keep;
        memory.is_short = memory.made_room_at.take().is_some()
            || memory.is_short && !with(series, move |it| it.has_room_for(keep, size)).await?;
        Ok(with(series, move |it| it.prune(keep)).await??)
    }

    /// Returns the new file, and its size before compression.
    async fn save(
        &self,
        series: &mut Series,
        index: u64,
        entries: &Arc<Entries>,
    ) -> Result<(PathBuf, usize), BackupError> {
        let (packer, size) = measure(index, entries, true, &self.datacenter).await?;
        let (now, entries) = (env::now(), Arc::clone(entries));
        let add = move |it: &mut Series| {
            it.add(now, packer, size, state_parts(index, &entries, true).map(|(part, _)| part))
        };
        Ok((with(series, add).await??, size))
    }

    async fn make_room(&self, series: &mut Series, error: SaveError) -> Result<(), BackupError> {
        let missing = match error {
            SaveError::Space { free, needed, .. } => Some(needed - free),
            _ => None,
        };
        let count = with(series, move |it| it.make_room(missing)).await??;
        if count == 0 {
            return Err(BackupError::NoRoom(error));
        }
        self.log
            .info("store", format_args!("Deleted {count} of the oldest backups to make room for a new one"));
        Ok(())
    }
}

impl Memory {
    /// Checks that another agent is taking backups, and returns the time until the next check.
    fn check_others(&self, interval: Duration) -> Result<Duration, BackupError> {
        let is_overdue = self.last.1.elapsed() > 2 * interval + CHECK_INTERVAL;
        if is_overdue { Err(BackupError::Overdue) } else { Ok(interval) }
    }
}

/// Runs an operation on the files on another thread.
async fn with<T: Send + 'static>(
    series: &mut Series,
    work: impl FnOnce(&mut Series) -> T + Send + 'static,
) -> Result<T, StoreError> {
    let mut copy = series.clone();
    let (result, changed) = offload(move || (work(&mut copy), copy)).await?;
    *series = changed;
    Ok(result)
}
