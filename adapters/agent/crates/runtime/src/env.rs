//! What the agent takes from its machine, besides tokio's timers: clocks, randomness, threads and the network.
//!
//! The simulation in `tests/simulation` replaces all of these, so code that bypasses this module keeps a seed from
//! replaying. The hooks exist only with the `simulation` feature.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, Utc};
use tidings_core::Config;
use tidings_tokio::{Events, Handle, Options, SpawnError};
use tokio::task::JoinHandle;

/// In a simulated process, returns this expression from the enclosing function.
macro_rules! simulated {
    ($process:pat => $result:expr) => {
        #[cfg(feature = "simulation")]
        if let Some($process) = crate::simulation::machine() {
            return $result;
        }
    };
}
pub(crate) use simulated;

/// A simulated agent opens no ports for clients.
pub fn is_simulated() -> bool {
    simulated!(_ => true);
    false
}

/// The wall clock, which may be stepped. Measure ages with a [`Moment`](crate::util::moment::Moment) instead.
pub fn now() -> DateTime<Utc> {
    simulated!(process => process.wall_clock());
    std::time::SystemTime::now().into()
}

/// A monotonic clock that keeps running while the host is suspended.
pub(crate) fn time_since_boot() -> Duration {
    simulated!(process => process.time_since_boot());
    crate::os::time_since_boot().expect("every supported system has this clock")
}

/// Cryptographically secure random bytes.
pub fn random<const N: usize>() -> Result<[u8; N], getrandom::Error> {
    simulated!(process => Ok(std::array::from_fn(|_| process.random() as u8)));
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map(|()| bytes)
}

/// Runs file I/O or a long computation on another thread.
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    simulated!(process => crate::task::spawn(crate::simulation::run_blocking(process, Box::new(work))));
    tokio::task::spawn_blocking(work)
}

/// Precedes each change to the data directory, so that a simulated disk can fail, delay or tear it.
#[cfg_attr(not(feature = "simulation"), expect(unused_variables))]
pub fn before_write(bytes: usize, appended_to: Option<&File>) -> io::Result<()> {
    simulated!(process => process.before_write(bytes, appended_to));
    Ok(())
}

/// The free bytes on the disk of a directory plus those of these files in it, if the disk can be measured. Blocks.
pub fn disk_capacity(dir: &Path, files: &[PathBuf]) -> Option<u64> {
    simulated!(process => process.disk_capacity());
    let used = || files.iter().filter_map(|file| file.metadata().ok()).map(|it| it.len()).sum::<u64>();
    // A file may grow or be removed meanwhile.
    let (before, disk) = (used(), crate::os::disk_usage(dir).filter(|disk| disk.total > 0)?);
    Some(disk.available + before.max(used()))
}

pub fn spawn_node(config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
    simulated!(process => process.spawn_node(config, options));
    tidings_tokio::spawn_with_events(config, options)
}
