//! A disk that can be slow, full or damaged. Its files are real, so the agent's own file code runs.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings_agent_store::replicated::files::set_aside_dirs;
use tidings_sim::SeededRng;

/// The contents of a replica's files.
pub(crate) type Files = BTreeMap<tidings_replica::File, Vec<u8>>;

const REPLICA_FILES: [tidings_replica::File; 2] = [tidings_replica::File::Store, tidings_replica::File::Log];

#[derive(Default)]
pub(crate) struct Disk {
    /// The agent's data directory.
    pub(crate) dir: PathBuf,
    /// Added to the few milliseconds that each write takes.
    pub(crate) sync_time: Duration,
    pub(crate) is_full: bool,
    /// The bytes that the store's files may take. A write of up to one block always fits, because it may be for another file.
    pub(crate) capacity: Option<u64>,
    /// The agent cannot find out the capacity.
    pub(crate) is_unmeasurable: bool,
    /// A torn append has no hole, which a replica could not tell from a damaged record.
    pub(crate) writes_in_order: bool,
    /// Counts the wipes, and the writes that have failed or were slow. After one, a restarted agent may know less.
    pub(super) losses: u64,
    pub(super) writes: u64,
    /// The appends that a crash can still tear, by their number.
    unsynced: BTreeMap<u64, (File, Range<u64>)>,
}

impl Disk {
    pub(super) fn new(dir: PathBuf) -> Disk {
        fs::create_dir(&dir).unwrap();
        Disk { dir, ..Disk::default() }
    }

    pub(super) fn before_write(&mut self, bytes: usize, appended_to: Option<&File>) -> io::Result<()> {
        let overflows = bytes > 4096 && self.capacity.is_some_and(|max| self.used() + bytes as u64 > max);
        self.losses += u64::from(self.is_full || overflows || !self.sync_time.is_zero());
        if self.is_full && bytes > 0 || overflows {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if let Some(file) = appended_to {
            let start = file.metadata()?.len();
            self.unsynced.insert(self.writes, (file.try_clone()?, start..start + bytes as u64));
        }
        self.writes += 1;
        Ok(())
    }

    pub(crate) fn used(&self) -> u64 {
        let files = ["store.log", "store.log.new", "replica.log"].map(|name| self.dir.join(name).metadata());
        files.into_iter().flatten().map(|file| file.len()).sum()
    }

    /// Flips a bit in the last record of a file, if there is one. The agent may be running.
    pub(crate) fn damage_end(&self, file: tidings_replica::File) {
        if let Some(mut bytes) = self.files().remove(&file) {
            *bytes.last_mut().unwrap() ^= 1;
            fs::write(self.dir.join(file.name()), bytes).unwrap();
        }
    }

    pub(super) fn sync(&mut self, writes: &Range<u64>) {
        self.unsynced.retain(|number, _| !writes.contains(number));
    }

    /// The last append to each file is lost, kept, cut short or left with a hole, unless it was synced.
    pub(super) fn lose_power(&mut self, rng: &mut SeededRng) {
        for (mut file, range) in std::mem::take(&mut self.unsynced).into_values() {
            if file.metadata().unwrap().len() != range.end {
                continue;
            }
            let mut torn = vec![0; (range.end - range.start) as usize];
            file.read_exact_at(&mut torn, range.start).unwrap();
            let at = rng.index(torn.len() + 1);
            match rng.below(4) {
                0 => torn.clear(),
                1 => torn.truncate(at),
                2 if !self.writes_in_order => torn[..at].fill(0),
                _ => {}
            }
            file.set_len(range.start).and_then(|()| file.write_all(&torn)).unwrap();
        }
    }

    pub(crate) fn files(&self) -> Files {
        read(&self.dir)
    }

    /// Changes the replica's files while the agent is down.
    pub(crate) fn edit(&self, change: impl FnOnce(&mut Files)) {
        let mut files = self.files();
        files.keys().for_each(|file| fs::remove_file(self.dir.join(file.name())).unwrap());
        change(&mut files);
        files.iter().for_each(|(file, bytes)| fs::write(self.dir.join(file.name()), bytes).unwrap());
    }

    /// The files of earlier replicas, oldest first.
    pub(crate) fn set_aside(&self) -> Vec<Files> {
        set_aside_dirs(&self.dir).iter().map(|dir| read(dir)).collect()
    }
}

fn read(dir: &Path) -> Files {
    REPLICA_FILES.into_iter().filter_map(|file| Some((file, fs::read(dir.join(file.name())).ok()?))).collect()
}
