//! Log files and their rotation (`adapters/agent/docs/process.md#log-files`).
//!
//! During a migration, Consul runs with the same `log_file`. Depending on its version, it writes to that path or to one
//! with a timestamp. So this writes only to files that it has just created, and deletes only those that begin with
//! [`FIRST_MESSAGE`] and that no other agent has locked.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use nix::fcntl::{Flock, FlockArg};
use nix::unistd::{AccessFlags, access};

use crate::files;
use crate::util::errors::FileError;
use crate::util::mutex::lock;
use crate::util::unix_time;

/// Marks a file as ours, also for later versions.
const FIRST_MESSAGE: &str = "Tidings started this log file";
/// Bytes that hold the first line, in either format.
const FIRST_LINE_MAX: u64 = 256;

/// Where log files are written, and when they are rotated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFileConfig {
    /// Each file has a timestamp before the extension of this path.
    pub path: PathBuf,
    pub bytes_max: Option<u64>,
    pub age_max: Duration,
    /// The number of earlier files to keep; `None` keeps all.
    pub kept_max: Option<usize>,
}

impl LogFileConfig {
    /// Checks that files can be created, without creating one.
    pub fn check(&self) -> Result<(), FileError> {
        let dir = files::parent(&self.path);
        // The dot makes the check fail for anything but a directory.
        access(&dir.join("."), AccessFlags::W_OK).map_err(|error| FileError::new("write", dir, error.into()))
    }

    /// The parts of a file's name before and after its timestamp.
    fn affixes(&self) -> (String, String) {
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        let (stem, extension) = name.rsplit_once('.').unwrap_or((&name, "log"));
        (format!("{stem}-"), format!(".{extension}"))
    }
}

/// Why the log is not being written to its file. Clones share it.
#[derive(Clone, Default)]
pub struct LogFileProblem(Arc<Mutex<Option<String>>>);

impl LogFileProblem {
    pub fn get(&self) -> Option<String> {
        lock(&self.0).clone()
    }
}

/// The agent's standard output.
pub(super) trait Output: Send {
    /// A line with this message, in the format of the log.
    fn render(&self, message: &str) -> String;

    fn warn(&self, message: &str);
}

/// The sink of a [`Console`](super::Console), whose thread absorbs the delays of the disk. Lines that cannot be written are counted.
pub(super) struct LogFile<O> {
    config: LogFileConfig,
    output: O,
    problem: LogFileProblem,
    current: Option<Current>,
    lost_lines: usize,
}

struct Current {
    file: Flock<File>,
    path: PathBuf,
    created: Instant,
    bytes: u64,
    /// A file is never rotated before it has a line of the log.
    has_lines: bool,
}

impl<O: Output> LogFile<O> {
    pub(super) const fn new(config: LogFileConfig, output: O, problem: LogFileProblem) -> Self {
        LogFile { config, output, problem, current: None, lost_lines: 0 }
    }

    fn write_line(&mut self, line: &[u8]) -> Result<(), FileError> {
        let LogFileConfig { bytes_max, age_max, .. } = self.config;
        let is_due =
            |it: &Current| bytes_max.is_some_and(|max| it.bytes >= max) || it.created.elapsed() >= age_max;
        let current = match self.current.take().filter(|it| !(it.has_lines && is_due(it))) {
            Some(current) => current,
            None => {
                // First, because it may make room on a full disk.
                self.delete_old_files();
                self.create()?
            }
        };
        self.current.insert(current).append(line)
    }

    fn create(&self) -> Result<Current, FileError> {
        let (prefix, suffix) = self.config.affixes();
        let path =
            self.config.path.with_file_name(format!("{prefix}{}{suffix}", unix_time::now().as_nanos()));
        let file = OpenOptions::new().append(true).create_new(true).mode(0o640).open(&path);
        // Without the timestamp, so that the error is the same at each attempt.
        let file = file.map_err(|error| FileError::new("create a file in", files::parent(&path), error))?;
        let started = Flock::lock(file, FlockArg::LockShared)
            .map_err(|(_, error)| FileError::new("lock", &path, error.into()))
            .and_then(|file| {
                let mut current =
                    Current { file, path: path.clone(), created: Instant::now(), bytes: 0, has_lines: false };
                current.append((self.output.render(FIRST_MESSAGE) + "\n").as_bytes())?;
                Ok(Current { has_lines: false, ..current })
            });
        // Nothing would ever delete a file without the mark.
        started.inspect_err(|_| drop(fs::remove_file(&path)))
    }

    fn delete_old_files(&self) {
        let Some(kept_max) = self.config.kept_max else { return };
        let (prefix, suffix) = self.config.affixes();
        let timestamp = |path: &Path| {
            path.file_name()?.to_str()?.strip_prefix(&prefix)?.strip_suffix(&suffix)?.parse().ok()
        };
        let entries = fs::read_dir(files::parent(&self.config.path)).into_iter().flatten().flatten();
        let mut old: Vec<(u128, PathBuf)> = entries
            .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()))
            .filter_map(|entry| Some((timestamp(&entry.path())?, entry.path())))
            .filter(|(_, path)| is_finished_file_of_ours(path))
            .collect();
        // A file from the future was written before the clock was set back.
        let now = unix_time::now().as_nanos();
        old.sort_unstable_by_key(|(time, _)| (*time <= now, *time));
        for (_, path) in old.iter().rev().skip(kept_max) {
            // The next rotation tries again.
            let _ = fs::remove_file(path);
        }
    }

    /// Logs when writing begins to fail, and when it works again.
    fn report(&mut self, error: Option<FileError>) {
        let problem = error.map(|error| format!("Cannot write to 'log_file': {error}"));
        let before = std::mem::replace(&mut *lock(&self.problem.0), problem.clone());
        match (before, problem) {
            (None, Some(problem)) => self.output.warn(&format!("Warning: {problem}; retrying")),
            (Some(_), None) => {
                let lost = std::mem::take(&mut self.lost_lines);
                self.output.warn(&format!("Warning: {lost} lines could not be written to 'log_file'"));
            }
            _ => {}
        }
    }
}

impl Current {
    fn append(&mut self, line: &[u8]) -> Result<(), FileError> {
        if let Err(error) = self.file.write_all(line) {
            // A partial line would spoil the next one.
            let _ = self.file.metadata().map(|it| self.file.set_len(it.len().min(self.bytes)));
            return Err(FileError::new("write", &self.path, error));
        }
        self.bytes += line.len() as u64;
        self.has_lines = true;
        Ok(())
    }
}

fn is_finished_file_of_ours(path: &Path) -> bool {
    let Ok(file) = File::open(path) else { return false };
    let mut start = Vec::new();
    let _ = (&file).take(FIRST_LINE_MAX).read_to_end(&mut start);
    String::from_utf8_lossy(&start).lines().next().is_some_and(|line| line.contains(FIRST_MESSAGE))
        && Flock::lock(file, FlockArg::LockExclusiveNonblock).is_ok()
}

impl<O: Output> Write for LogFile<O> {
    /// Takes whole lines.
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        // Consul's rotation deletes our files too, and other tools may delete or truncate them.
        if let Some(current) = &mut self.current {
            match current.file.metadata() {
                Ok(metadata) if metadata.nlink() > 0 && metadata.len() >= current.bytes => {
                    current.bytes = metadata.len()
                }
                _ => self.current = None,
            }
        }
        let mut lines = text.split_inclusive(|byte| *byte == b'\n');
        let error = lines.find_map(|line| self.write_line(line).err());
        self.lost_lines += usize::from(error.is_some()) + lines.count();
        self.report(error);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
