//! `backup` and `restore`: the complete store as one file.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Read as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use clap::Parser;
use http::Method;
use serde::Serialize;

use super::flags::Switch as _;
use super::store::Store;
use super::terminal::{Context as _, Failure, Terminal};
use super::web::{HttpFlags, RequestError};
use crate::errors::reason;
use crate::files;
use crate::quote::EscapedText;
use crate::store::backup::{FILE_BYTES_MAX, RestoreReport, archive};

const NOT_SAVED: &str = "Error saving the backup";

#[derive(Debug, Parser)]
#[command(
    about = "Saves the complete store, as it is at one moment, to a file or the standard output (-). The backup\n  \
             is checked before it replaces the file. Sessions and locks are not part of it.",
    override_usage = "tidings backup [options] FILE"
)]
pub(crate) struct BackupFlags {
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<PathBuf>,
}

#[derive(Debug, Parser)]
#[command(
    about = "Replaces the contents of the store with a backup, from a file or the standard input (-). Keys that\n  \
             the backup lacks are deleted; sessions, and locks that are held, stay. Nothing changes if the file\n  \
             is damaged.",
    override_usage = "tidings restore [options] FILE"
)]
pub(crate) struct RestoreFlags {
    /// Only check the file and describe it; needs no agent
    #[arg(long, switch = false)]
    check: bool,
    /// Restore into an etcd whose revision is below the backup's index, so that fencing tokens get smaller
    #[arg(long, switch = false)]
    force: bool,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<PathBuf>,
}

/// What a file holds, and what its restore has done.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Summary {
    keys: usize,
    index: u64,
    created: String,
    #[serde(flatten)]
    report: Option<RestoreReport>,
}

impl Summary {
    fn of(file: &[u8]) -> Result<Summary, archive::ArchiveError> {
        let (backup, created) = archive::read(file)?;
        Ok(Summary { keys: backup.entries.len(), index: backup.index, created, report: None })
    }

    fn contents(&self) -> String {
        format!("{} {} at index {}", self.keys, if self.keys == 1 { "key" } else { "keys" }, self.index)
    }
}

pub(crate) async fn backup(flags: BackupFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let (format, path) = (flags.web.format()?, only_file(&flags.words)?);
    if path == Path::new("-") && io::stdout().is_terminal() {
        return Err(Failure::Line(
            "Error: a backup is no text: name a file, or redirect the output".to_owned(),
        ));
    }
    let store = Store::new(flags.web.client_with_limit(terminal, FILE_BYTES_MAX)?);
    let reply = store.wait(terminal, store.snapshot(Method::GET, "", Bytes::new())).await;
    let file = reply.map_err(|error| failed("Error taking the backup", error))?.body;
    let summary = Summary::of(&file).context("Error: the agent's response is not saved")?;
    if path == Path::new("-") {
        let written = terminal.stdout.write_all(&file).and_then(|()| terminal.stdout.flush());
        return written.map(|()| 0).map_err(|error| reason(&error)).context(NOT_SAVED);
    }
    let failed = |error: io::Error| format!("write {}: {}", shown(path), reason(&error));
    // A device or a pipe is not replaced. It may be the standard output, so nothing else is printed.
    if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
        return fs::write(path, file).map(|()| 0).map_err(failed).context(NOT_SAVED);
    }
    // A bare name has no directory to sync.
    let absolute = std::path::absolute(path).map_err(failed).context(NOT_SAVED)?;
    files::replace_now(&absolute, &file).context(NOT_SAVED)?;
    format.print(terminal, &summary, || format!("Saved {} to {}", summary.contents(), shown(path)))
}

pub(crate) async fn restore(flags: RestoreFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let (format, path) = (flags.web.format()?, only_file(&flags.words)?);
    let file =
        load(path).map_err(|error| reason(&error)).context(&format!("Error reading '{}'", shown(path)))?;
    let mut summary = Summary::of(&file).context(&format!("Error: cannot restore '{}'", shown(path)))?;
    let contents = format!("{}, from {}", summary.contents(), EscapedText(&summary.created));
    if flags.check {
        return format.print(terminal, &summary, || format!("The backup is intact: {contents}"));
    }
    let store = Store::new(flags.web.client(terminal)?);
    let query = if flags.force { "?force" } else { "" };
    let reply = store.wait(terminal, store.snapshot(Method::PUT, query, file.into())).await;
    let report = reply.and_then(|reply| reply.json()).map_err(|error| failed("Error restoring", error))?;
    let RestoreReport { written, deleted, locked } = report;
    if locked > 0 {
        terminal.warn(format_args!(
            "keys of locks that are held were left as they are ({locked}): to restore them too, stop the holders and run \
             this again"
        ));
    }
    summary.report = Some(report);
    format.print(terminal, &summary, || format!("Restored {contents}: {written} written, {deleted} deleted"))
}

fn only_file(words: &[PathBuf]) -> Result<&Path, Failure> {
    let [path] = words else { return Err(Failure::Usage(Some("One file must be given."))) };
    Ok(path)
}

fn failed(
    what: &str,
    (RequestError::Unavailable(why) | RequestError::Refused(why)): RequestError,
) -> Failure {
    Failure::because(what, why)
}

fn shown(path: &Path) -> String {
    EscapedText(&path.to_string_lossy()).to_string()
}

fn load(path: &Path) -> io::Result<Vec<u8>> {
    let too_large = || io::Error::other(format!("a backup has at most {} MiB", FILE_BYTES_MAX >> 20));
    let (mut file, max) = (Vec::new(), FILE_BYTES_MAX as u64);
    if path == Path::new("-") {
        io::stdin().take(max + 1).read_to_end(&mut file)?;
    } else if fs::metadata(path)?.len() > max {
        return Err(too_large());
    } else {
        File::open(path)?.take(max + 1).read_to_end(&mut file)?;
    }
    if file.len() > FILE_BYTES_MAX { Err(too_large()) } else { Ok(file) }
}
