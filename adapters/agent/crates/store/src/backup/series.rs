//! The files that scheduled backups leave in `backup_dir`. Every function here blocks.
//!
//! Each store has its own series of files, so the backups of a new store never displace those of a lost one.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, NaiveDateTime, SubsecRound as _, Utc};
use thiserror::Error;
use tidings_agent_access::sha256;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::moment::Moment;
use tidings_agent_runtime::util::text::hex;
use tidings_agent_runtime::{env, files};
use tidings_replica::Size;

use super::archive::{self, ArchiveError, Packer};

/// The start of a file's name. This is a stored format.
const NAME_FORMAT: &str = "tidings-%Y%m%dT%H%M%SZ";
/// A store may use three eighths of its disk, so four times its size keeps it below the alert at 70% of that limit. The
/// fifth part is for the backup. Volumes can share their free space, so this applies to any disk.
const FREE_FACTOR: u64 = 5;
/// Room for the log of a small store.
const FREE_MIN: u64 = 64 << 20;

#[derive(Debug, Error)]
pub(super) enum SaveError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The disk seemed to have room, but a quota or the number of inodes was exhausted.
    #[error(transparent)]
    Full(FileError),
    #[error("{} has {} free, but a backup and the store's reserve need {}", dir.display(), Size(*free), Size(*needed))]
    Space { dir: PathBuf, free: u64, needed: u64 },
    #[error("the new file failed verification: {0}")]
    Unverified(#[from] ArchiveError),
}

const fn free_needed(size: usize) -> u64 {
    FREE_FACTOR * size as u64 + FREE_MIN
}

/// Creates the directory if it is missing, and checks that the agent can write to it.
pub(super) fn prepare(dir: &Path) -> Result<(), FileError> {
    files::create_private_dir(dir)?;
    files::writable(dir)
}

/// When a backup was taken. File names cannot tell that after the wall clock has been stepped.
#[derive(Clone, Copy)]
struct Taken {
    at: Moment,
    /// Otherwise the file was found with a name from the future, and `at` is only the latest possible time.
    is_known: bool,
}

#[derive(Clone)]
pub(super) struct Series {
    dir: PathBuf,
    /// The end of each file's name.
    suffix: String,
    /// Differs between agents, because they may share the directory.
    temporary: PathBuf,
    /// The backups, by the time in their names.
    files: BTreeMap<DateTime<Utc>, Taken>,
    /// The backup that was added since the last scan, which needs no second verification.
    added: Option<DateTime<Utc>>,
}

impl Series {
    pub(super) fn new(dir: &Path, store_id: &str, node: &str) -> Series {
        let id: String = store_id.chars().filter(char::is_ascii_alphanumeric).take(8).collect();
        let temporary = dir.join(format!(".tidings-{}.tmp", hex(&sha256(&[node.as_bytes()])[..8])));
        let (dir, suffix) = (dir.to_owned(), format!("-{id}.snap"));
        Series { dir, suffix, temporary, files: BTreeMap::new(), added: None }
    }

    /// Whether both describe the same files. Does not block.
    pub(super) fn is_same(&self, other: &Series) -> bool {
        (&self.dir, &self.suffix) == (&other.dir, &other.suffix)
    }

    /// The number of backups. Does not block.
    pub(super) fn count(&self) -> usize {
        self.files.len()
    }

    /// The age of the newest backup whose age is known. Does not block.
    pub(super) fn age(&self) -> Option<Duration> {
        self.files.values().filter(|it| it.is_known).map(|it| it.at).max().map(Moment::elapsed)
    }

    fn path(&self, time: DateTime<Utc>) -> PathBuf {
        self.dir.join(format!("{}{}", time.format(NAME_FORMAT), self.suffix))
    }

    /// Finds the files that others have added or removed.
    pub(super) fn scan(&mut self) -> Result<(), FileError> {
        // A crash may have left it behind.
        let _ = fs::remove_file(&self.temporary);
        let time_of = |entry: fs::DirEntry| {
            let name = entry.file_name();
            let time = NaiveDateTime::parse_from_str(name.to_str()?.strip_suffix(&self.suffix)?, NAME_FORMAT);
            let time = time.ok()?.and_utc();
            (self.path(time) == entry.path() && entry.file_type().ok()?.is_file()).then_some(time)
        };
        let entries = fs::read_dir(&self.dir).map_err(|error| FileError::new("open", &self.dir, error))?;
        let mut times: Vec<_> = entries.flatten().filter_map(time_of).collect();
        times.sort();
        let (known, mut latest) = (std::mem::take(&mut self.files), None);
        for time in times {
            let taken = known.get(&time).copied().unwrap_or_else(|| {
                let named = Moment::from_wall_clock(time);
                // Another agent's new backup must not seem older than its earlier ones because our clock has jumped.
                let at = named.unwrap_or_else(Moment::now);
                Taken { at: latest.map_or(at, |latest| at.max(latest)), is_known: named.is_some() }
            });
            latest = latest.max(taken.is_known.then_some(taken.at));
            self.files.insert(time, taken);
        }
        self.added = None;
        Ok(())
    }

    fn newest_first(&self) -> Vec<DateTime<Utc>> {
        let mut times = Vec::from_iter(self.files.keys().copied());
        times.sort_by_key(|time| Reverse((self.files[time].at, *time)));
        times
    }

    /// Checks that a backup of `size` bytes leaves the store its reserve.
    fn check_space(&self, size: usize) -> Result<(), SaveError> {
        let needed = free_needed(size);
        match env::disk_capacity(&self.dir, &[]) {
            Some(free) if free < needed => Err(SaveError::Space { dir: self.dir.clone(), free, needed }),
            _ => Ok(()),
        }
    }

    /// Whether the series can grow to `keep` backups like the newest one, which has `size` bytes before compression.
    pub(super) fn has_room_for(&self, keep: usize, size: usize) -> bool {
        let each = self.newest_first().first().map_or(0, |time| self.freed_by(*time));
        let more = keep.saturating_sub(self.count() + 1) as u64 * each;
        env::disk_capacity(&self.dir, &[]).is_none_or(|free| free >= free_needed(size) + more)
    }

    /// Writes a backup whose `parts` have `size` bytes. The file gets its name only after it has been verified.
    pub(super) fn add(
        &mut self,
        now: DateTime<Utc>,
        packer: Packer,
        size: usize,
        parts: impl Iterator<Item = Vec<u8>>,
    ) -> Result<PathBuf, SaveError> {
        let (time, path, at) = (now.trunc_subsecs(0), self.path(now), Moment::now());
        self.check_space(size)?;
        let save = || -> Result<(), SaveError> {
            let file = self.write(packer, parts).map_err(|error| match error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                    SaveError::Full(FileError::new("write", &self.dir, error))
                }
                _ => FileError::new("write", &self.dir, error).into(),
            })?;
            archive::verify(BufReader::new(file))?;
            Ok(fs::rename(&self.temporary, &path).map_err(|error| FileError::new("rename", &path, error))?)
        };
        if let Err(error) = save() {
            let _ = fs::remove_file(&self.temporary);
            // Another program may have filled the disk meanwhile.
            return self.check_space(size).and(Err(error));
        }
        // An older backup is deleted next, so the new name must be durable.
        tidings_tokio::files::sync_directory(&path)
            .map_err(|error| FileError::new("sync", &self.dir, error))?;
        self.files.insert(time, Taken { at, is_known: true });
        self.added = Some(time);
        Ok(path)
    }

    /// Writes the temporary file, and opens it for reading.
    fn write(&self, mut packer: Packer, parts: impl Iterator<Item = Vec<u8>>) -> io::Result<File> {
        /// One sync of a whole backup could stall the store's log on the same disk.
        const PARTS_PER_SYNC: usize = 16;
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&self.temporary)?;
        for (number, part) in (1_usize..).zip(parts) {
            file.write_all(&packer.add(&part))?;
            if number.is_multiple_of(PARTS_PER_SYNC) {
                file.sync_data()?;
            }
        }
        file.write_all(&packer.finish())?;
        file.sync_all()?;
        File::open(&self.temporary)
    }

    /// The backups that must stay: the newest one that passes verification, and newer ones that cannot be opened. If
    /// none passes, the newest one stays. A file from the future may be the newest or not, so one of each kind stays.
    fn protected(&self) -> Vec<DateTime<Utc>> {
        let (times, mut protected) = (self.newest_first(), Vec::new());
        let mut has_future = false;
        for &time in &times {
            let is_known = self.files[&time].is_known;
            if has_future && !is_known {
                continue;
            }
            let is_intact = |file| self.added == Some(time) || archive::verify(BufReader::new(file)).is_ok();
            match File::open(self.path(time)).map(is_intact) {
                Ok(true) if is_known => return [protected, vec![time]].concat(),
                Ok(true) => {
                    has_future = true;
                    protected.push(time);
                }
                Ok(false) => {}
                Err(_) => protected.push(time),
            }
        }
        protected.extend(times.first());
        protected
    }

    /// The disk space that deleting a backup frees, which is none if the file has another link.
    fn freed_by(&self, time: DateTime<Utc>) -> u64 {
        let metadata = self.path(time).metadata().ok().filter(|it| it.nlink() == 1);
        // Some file systems report no blocks until they have written the file.
        metadata.map_or(0, |it| it.len().max(it.blocks() * 512))
    }

    fn remove(&mut self, time: DateTime<Utc>) -> Result<(), FileError> {
        let path = self.path(time);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(FileError::new("remove", path, error))
            }
            _ => {
                self.files.remove(&time);
                Ok(())
            }
        }
    }

    /// Deletes all but the newest backups. A file that cannot be deleted does not keep the others.
    pub(super) fn prune(&mut self, keep: usize) -> Result<(), FileError> {
        if self.count() <= keep {
            return Ok(());
        }
        let (protected, mut result) = (self.protected(), Ok(()));
        for time in self.newest_first().into_iter().skip(keep).filter(|it| !protected.contains(it)) {
            result = result.and(self.remove(time));
        }
        result
    }

    /// Deletes the oldest backups to free `missing` bytes, and returns their number. Deletes none if they are too small
    /// for that. If the amount is unknown, frees about the size of the newest backup.
    pub(super) fn make_room(&mut self, missing: Option<u64>) -> Result<usize, FileError> {
        let times = self.newest_first();
        let mut sizes = Vec::from_iter(times.into_iter().map(|time| (time, self.freed_by(time))));
        // Less than the whole size, because backups of the same data differ by a few bytes.
        let wanted = missing.or(sizes.first().map(|(_, bytes)| bytes - bytes / 8)).unwrap_or(0).max(1);
        let suffice = |sizes: &[(_, u64)]| sizes.iter().map(|it| it.1).sum::<u64>() >= missing.unwrap_or(1);
        // Saves the verification, which a full disk would otherwise cause every minute.
        if !suffice(&sizes) {
            return Ok(0);
        }
        let protected = self.protected();
        sizes.retain(|(time, bytes)| *bytes > 0 && !protected.contains(time));
        if !suffice(&sizes) {
            return Ok(0);
        }
        let (before, mut freed, mut failure) = (self.count(), 0, None);
        while freed < wanted
            && let Some((time, bytes)) = sizes.pop()
        {
            match self.remove(time) {
                Ok(()) => freed += bytes,
                Err(error) => failure = Some(error),
            }
        }
        failure.filter(|_| freed == 0).map_or(Ok(before - self.count()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> DateTime<Utc> {
        DateTime::from_timestamp(seconds, 0).unwrap()
    }

    /// Adds a backup of an empty store, of which `lost` bytes do not reach the file.
    fn add(series: &mut Series, time: i64, lost: usize) -> Result<PathBuf, SaveError> {
        let state = archive::state_head(1);
        let packer = Packer::new(state.len(), 1, 0, "dc1", at(time));
        series.add(at(time), packer, state.len(), [state[lost..].to_vec()].into_iter())
    }

    #[test]
    fn a_damaged_backup_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        assert!(matches!(add(&mut Series::new(dir.path(), "a", "n"), 1, 1), Err(SaveError::Unverified(_))));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn pruning_deletes_only_older_backups_of_the_same_store() {
        let dir = tempfile::tempdir().unwrap();
        let [mut series, mut lost] = ["a", "b"].map(|id| Series::new(dir.path(), id, "n"));
        let [old, new] = [5, 6].map(|time| add(&mut series, time, 0).unwrap());
        let mut kept = vec![new, add(&mut lost, 1, 0).unwrap(), series.path(at(2))];
        std::os::unix::fs::symlink(&kept[0], &kept[2]).unwrap();
        for name in
            ["store-19700101T000001Z.snap", "tidings-19700101T000001Z-a.snap.gpg", "tidings-old-a.snap"]
        {
            fs::write(dir.path().join(name), "").unwrap();
            kept.push(dir.path().join(name));
        }
        series.scan().unwrap();
        series.prune(1).unwrap();
        assert!(!old.exists() && kept.iter().all(|path| path.exists()));
    }

    #[test]
    fn a_file_from_the_future_displaces_only_older_backups_until_a_new_one_is_taken() {
        let dir = tempfile::tempdir().unwrap();
        let [mut earlier, mut series] = [(); 2].map(|()| Series::new(dir.path(), "a", "n"));
        let paths = [1, 2, 1 << 36, 1 << 37].map(|time| add(&mut earlier, time, 0).unwrap());
        series.scan().unwrap();
        series.prune(1).unwrap();
        assert_eq!(paths.each_ref().map(|it| it.exists()), [false, true, false, true]);
        let new = add(&mut series, 3, 0).unwrap();
        series.prune(1).unwrap();
        assert!(new.exists() && paths.iter().all(|it| !it.exists()));
    }

    #[test]
    fn making_room_spares_the_newest_intact_backup_and_deletes_nothing_in_vain() {
        // Each letter is a file, oldest first: intact, damaged or linked.
        for (files, missing_files, expected) in [
            ("iiii", Some(2), "--ii"),
            ("iiii", Some(4), "iiii"),
            ("iiii", None, "-iii"),
            ("i", None, "i"),
            ("iidd", Some(3), "-i--"),
            ("ddd", Some(2), "--d"),
            ("liii", Some(1), "l-ii"),
            ("liii", Some(3), "liii"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let (mut series, mut paths) = (Series::new(dir.path(), "a", "n"), Vec::new());
            for (time, kind) in (1..).zip(files.chars()) {
                let path = add(&mut series, time, 0).unwrap();
                match kind {
                    'd' => fs::write(&path, vec![1; path.metadata().unwrap().len() as usize]).unwrap(),
                    'l' => fs::hard_link(&path, path.with_extension("link")).unwrap(),
                    _ => {}
                }
                paths.push((path, kind));
            }
            series.scan().unwrap();
            let size = series.freed_by(at(files.len() as i64));
            series.make_room(missing_files.map(|count| count * size - size / 2)).unwrap();
            let left = paths.iter().map(|(path, kind)| if path.exists() { *kind } else { '-' });
            assert_eq!(String::from_iter(left), expected, "{files} {missing_files:?}");
        }
    }
}
