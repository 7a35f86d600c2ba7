//! [`Options::data_dir`]: loads the state of the previous run, and saves that of this run.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use bytes::Bytes;
use tidings_core::log::{self, Entry};
use tidings_core::{Config, Restored, Seeds};
use tokio::sync::{mpsc, oneshot};

use crate::completion::Completion;
use crate::error::SpawnError;
use crate::files::{
    self, Disk, FileError, KeyringFile, LoadError, RegistrationLog, Report, SnapshotFile, Writer,
};
use crate::options::Options;
use crate::os::{self, Lock};
use crate::persist::PersistRequest;
use crate::runtime::{Alarm as _, Runtime};

/// The first this many addresses to rejoin through are spread over the whole list of saved members.
const SPREAD: usize = 16;
const REJOIN_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct DataDir {
    writer: Writer,
    requests: mpsc::Receiver<PersistRequest>,
    warnings: Vec<String>,
    _lock: Lock,
    /// Dropped after the lock.
    _unlocked: Arc<oneshot::Sender<()>>,
}

impl DataDir {
    /// Locks the directory, loads its files into `config` and `options`, and turns on persistence in both.
    pub(crate) fn open(
        path: PathBuf,
        config: &mut Config,
        options: &mut Options,
        unlocked: Arc<oneshot::Sender<()>>,
    ) -> Result<Self, SpawnError> {
        // The program may change its working directory later.
        let opened = std::path::absolute(&path).and_then(|dir| Self::load(&dir, config, options, unlocked));
        opened.map_err(|error| SpawnError::DataDir { path, error })
    }

    fn load(
        dir: &Path,
        config: &mut Config,
        options: &mut Options,
        unlocked: Arc<oneshot::Sender<()>>,
    ) -> io::Result<Self> {
        if options.persist.is_some() || options.restored != Restored::default() {
            let why = "it replaces `Options::persist` and `Options::restored`, so leave those unset";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
        let (lock, disk, mut warnings) = (lock(dir)?, Disk::REAL, Vec::new());
        let keyring = KeyringFile { disk, path: dir.join("keyring.log"), encode: encode_keys };
        if let Some(saved) = read_keys(&keyring.path)? {
            warnings.extend(key_warning(&config.security.keys, &saved, &keyring.path));
            config.security.keys = saved;
        }
        let (snapshot, restored) = SnapshotFile::open_with(
            disk,
            &dir.join("snapshot"),
            config,
            !options.forget_cluster_on_leave,
            |it| warnings.push(it),
        )
        .map_err(to_io)?;
        options.restored = restored;
        let registrations =
            config.registry.enabled.then(|| RegistrationLog::new(disk, registrations_path(dir)));
        if let Some(file) = &registrations {
            let (bytes, warning) = file.load().map_err(to_io)?;
            options.restored.registrations = bytes;
            warnings.extend(warning);
        }
        config.snapshot = true;
        config.members.remember_failed = true;
        config.security.persist_keyring = true;
        config.registry.durable = config.registry.enabled;
        let (sender, requests) = mpsc::channel(Writer::QUEUE_MAX);
        options.persist = Some(sender);
        let writer = Writer::new(Some(keyring), registrations, Some(snapshot));
        Ok(DataDir { writer, requests, warnings, _lock: lock, _unlocked: unlocked })
    }

    /// Writes until the node has stopped and its last request is done. `saved` gets the result of that write.
    pub(crate) async fn run(
        mut self,
        runtime: impl Runtime,
        node: mpsc::UnboundedSender<Completion>,
        saved: oneshot::Sender<Result<(), String>>,
    ) {
        let warn = move |report| drop(node.send(Completion::DataDir(report)));
        self.warnings.drain(..).map(Report::Repaired).for_each(&warn);
        let (mut alarm, mut has_stopped) = (runtime.alarm(), false);
        while !has_stopped {
            let mut batch = Vec::new();
            alarm.set(runtime.now() + Writer::RECHECK);
            tokio::select! {
                biased;
                count = self.requests.recv_many(&mut batch, Writer::BATCH_MAX) => has_stopped = count == 0,
                () = alarm.rings() => {}
            }
            // Failed writes get a last attempt.
            if has_stopped && self.writer.problem().is_none() {
                break;
            }
            let ((sender, written), warn) = (oneshot::channel(), warn.clone());
            // The lock goes along, so that a write which outlives the runtime still excludes other nodes.
            runtime.spawn_blocking(move || {
                self.writer.write(batch, &warn);
                drop(sender.send(self));
            });
            let Ok(dir) = written.await else { return };
            self = dir;
        }
        let _ = saved.send(self.writer.unsaved().map_or(Ok(()), Err));
    }
}

/// The saved members to rejoin through. Their order skips through the list, because similar names tend to fail together, and
/// starts after this node's name, so that the members of a large cluster begin with different ones.
pub(crate) fn former_members(name: &str, restored: &Restored) -> Seeds {
    let (before, after) = restored.alive.split_at(restored.alive.partition_point(|it| *it.0 < *name));
    let others = Vec::from_iter(after.iter().chain(before).filter(|it| it.0 != name));
    let step = others.len().div_ceil(SPREAD);
    let spread = (0..step).flat_map(|first| others[first..].iter().step_by(step));
    let mut seeds = Seeds::new(spread.map(|(name, addr)| format!("{name}/{addr}")), REJOIN_INTERVAL);
    seeds.former_members = true;
    seeds
}

/// An agent locks the same file.
fn lock(dir: &Path) -> io::Result<Lock> {
    files::create_private_dir(dir).and_then(|()| os::lock(&dir.join("lock"))).map_err(|error| {
        match error.kind() {
            io::ErrorKind::WouldBlock => io::Error::new(
                io::ErrorKind::ResourceBusy,
                "another node is using it; give each node its own directory",
            ),
            io::ErrorKind::AlreadyExists => io::ErrorKind::NotADirectory.into(),
            _ => error,
        }
    })
}

/// Programs that copied the `remember` example of 0.5.0 or earlier have a file without the extension.
fn registrations_path(dir: &Path) -> PathBuf {
    let (path, earlier) = (dir.join(RegistrationLog::FILE), dir.join("registrations"));
    if !path.exists() && earlier.is_file() { earlier } else { path }
}

fn key_warning(configured: &[Bytes], saved: &[Bytes], path: &Path) -> Option<String> {
    let ignored = if !configured.iter().all(|key| saved.contains(key)) {
        "a configured gossip key that is not in"
    } else if configured.first()? != saved.first()? {
        "the configured primary gossip key, because another key is primary in"
    } else {
        return None;
    };
    Some(format!(
        "Ignoring {ignored} {}. Configure the cluster's current keys, or change them with `Handle::keys`",
        path.display()
    ))
}

/// One log entry per gossip key, starting with the primary key.
fn encode_keys(keys: &[Bytes]) -> Vec<u8> {
    let mut bytes = Vec::new();
    log::start(&mut bytes);
    for key in keys {
        log::append(&mut bytes, Entry::Put { key, value: &[] }).expect("a gossip key has at most 32 bytes");
    }
    bytes
}

/// A damaged file is an error, because the configured keys may have been retired.
fn read_keys(path: &Path) -> io::Result<Option<Vec<Bytes>>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|error| to_io(FileError::new("open", path, error).into()))?,
    };
    let keys = Vec::from_iter(log::replay(&bytes).entries().filter_map(|entry| match entry {
        Entry::Put { key, .. } => Some(Bytes::copy_from_slice(key)),
        _ => None,
    }));
    if keys.is_empty() || encode_keys(&keys) != bytes {
        let why = "keyring.log is damaged, or from a later version; delete it, and configure the cluster's current gossip keys";
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    Ok(Some(keys))
}

fn to_io(error: LoadError) -> io::Error {
    let kind =
        if let LoadError::File(file) = &error { file.source.kind() } else { io::ErrorKind::InvalidData };
    io::Error::new(kind, error)
}
