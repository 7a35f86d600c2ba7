//! The interface between the agent and a simulated machine. No release is built with it.

use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use chrono::{DateTime, Utc};
use tidings_core::Config;
use tidings_tokio::{Events, Handle, Options, SpawnError};

use crate::task::BoxFuture;
use crate::util::mutex::lock;

type FindMachine = fn() -> Option<Arc<dyn Machine>>;

/// Finds the machine whose task is running on this thread.
pub static FIND_MACHINE: OnceLock<FindMachine> = OnceLock::new();

/// Replaces the functions of the `env` module.
pub trait Machine: Send + Sync {
    fn wall_clock(&self) -> DateTime<Utc>;
    fn time_since_boot(&self) -> Duration;
    fn random(&self) -> u64;
    fn before_write(&self, bytes: usize, appended_to: Option<&File>) -> io::Result<()>;
    fn disk_capacity(&self) -> Option<u64>;
    fn spawn_node(&self, config: Config, options: Options) -> Result<(Handle, Events), SpawnError>;
    /// Makes a future one of the machine's tasks.
    fn wrap_task(self: Arc<Self>, future: BoxFuture<'_, ()>) -> BoxFuture<'_, ()>;
    /// Does the work, and waits for the disk.
    fn run_blocking<'a>(&'a self, work: Box<dyn FnOnce() + Send + 'a>) -> BoxFuture<'a, ()>;
}

pub(crate) fn machine() -> Option<Arc<dyn Machine>> {
    FIND_MACHINE.get()?()
}

pub(crate) fn wrap_task<'a, T: Send + 'a>(
    machine: Arc<dyn Machine>,
    future: BoxFuture<'a, T>,
) -> BoxFuture<'a, T> {
    let result = Arc::new(Mutex::new(None));
    let slot = Arc::clone(&result);
    let task = machine.wrap_task(Box::pin(async move {
        let output = future.await;
        *lock(&slot) = Some(output);
    }));
    Box::pin(async move {
        task.await;
        lock(&result).take().expect("the task has ended")
    })
}

pub(crate) async fn run_blocking<T: Send>(
    machine: Arc<dyn Machine>,
    work: Box<dyn FnOnce() -> T + Send>,
) -> T {
    let mut result = None;
    machine.run_blocking(Box::new(|| result = Some(work()))).await;
    result.expect("the work is done")
}

/// Calls the rule of `tokio::select!` that takes the first branch to poll. Tokio's own choice can only be seeded with
/// `--cfg tokio_unstable`, which would apply to every build in this workspace.
#[macro_export]
macro_rules! seeded_select {
    ($($branches:tt)*) => {
        tokio::select!(@{ start = { $crate::simulation::select_start() }; () } $($branches)*)
    };
}

pub fn select_start() -> u32 {
    machine().map_or_else(|| fastrand::u16(..), |machine| machine.random() as u16).into()
}
