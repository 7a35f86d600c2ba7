//! `backup` and `restore`: the complete store as one file.

mod tokens;

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Read as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use clap::Parser;
use http::Method;
use serde::{Deserialize, Serialize};
use tidings_agent_access::Denied;
use tidings_agent_command::connection::web::{DatacenterFlag, HttpFlags, RequestError};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_member::persist::offline_restore;
use tidings_agent_runtime::files;
use tidings_agent_runtime::util::errors::reason;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_store::backup::archive::{self, Origin};
use tidings_agent_store::backup::{ACLS_RESTORED, Backup, FILE_BYTES_MAX, RestoreReport};

use self::tokens::TokenChanges;
use super::Store;

const NOT_SAVED: &str = "Error saving the backup";
const NEW_STORE: &str = "A new store does not know the backup's tokens yet. In that case, restore with the initial \
                         management token, or with one from `tidings acl bootstrap`.";
/// The advice after a restore whose outcome is unknown.
const RUN_AGAIN: &str = "Run the restore again. If the store is on an agent's disk, it was restored either \
                         completely or not at all. If it is in etcd, it may have been partially restored.";

#[derive(Debug, Parser)]
#[command(
    about = "Saves a point-in-time backup of the whole KV store to FILE. If FILE is a dash (-), the backup is\n  \
             written to standard output. If FILE already exists, it is overwritten only after the new backup\n  \
             has been verified. Sessions and locks are not included.",
    override_usage = "tidings backup [options] FILE"
)]
pub(crate) struct BackupFlags {
    /// If a replicated store has no leader, take the backup from any replica; it may lack the latest writes
    #[arg(long, switch = false)]
    stale: bool,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<PathBuf>,
}

#[derive(Debug, Parser)]
#[command(
    about = "Replaces the contents of the KV store with the backup in FILE. If FILE is a dash (-), the backup\n  \
             is read from standard input. Keys that are not in the backup are deleted. Existing sessions and\n  \
             the locks they hold are kept. If the file is damaged, nothing changes.\n\n  \
             With -data-dir, the backup is restored into the data directory of a stopped agent, instead of\n  \
             through a running agent. A restore into a data directory either succeeds completely or changes\n  \
             nothing.",
    override_usage = "tidings restore [options] FILE"
)]
pub(crate) struct RestoreFlags {
    /// Verify the file and print a summary without restoring it; no agent is needed
    #[arg(long, switch = false)]
    check: bool,
    /// Restore directly into this data directory; the agent that uses the directory must be stopped
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Restore into etcd even if etcd's revision is lower than the backup's index, in which case fencing tokens go
    /// backward
    #[arg(long, switch = false)]
    force: bool,
    /// Keep the store's current tokens and policies; otherwise tokens that were revoked since the backup work again
    #[arg(long, switch = false)]
    skip_acls: bool,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<PathBuf>,
}

/// What a file holds, and what its restore has done.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Summary {
    /// Number of KV keys, without the records that agents keep in the store.
    keys: usize,
    pub(crate) index: u64,
    created: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    datacenter: Option<String>,
    #[serde(flatten)]
    report: Option<RestoreReport>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tokens: Option<TokenChanges>,
}

/// An agent's response to a restore.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Restored {
    #[serde(flatten)]
    report: RestoreReport,
    /// The store's datacenter. An agent names it only if the backup is from another one.
    restored_into: Option<String>,
}

impl Summary {
    fn of(backup: &Backup, origin: &Origin) -> Summary {
        let Origin { created, datacenter, .. } = origin.clone();
        Summary {
            keys: backup.key_count(),
            index: backup.index,
            created,
            datacenter,
            report: None,
            tokens: None,
        }
    }

    fn contents(&self) -> String {
        format!("{} {} at index {}", self.keys, if self.keys == 1 { "key" } else { "keys" }, self.index)
    }
}

pub(crate) async fn backup(flags: BackupFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let (format, path) = (flags.web.format()?, only_file(&flags.words)?);
    let Some(summary) = save(&flags, &DatacenterFlag::default(), terminal).await? else { return Ok(0) };
    format.print(terminal, &summary, || format!("Saved {} to {}", summary.contents(), shown(path)))
}

/// Returns `None` if the backup may have gone to standard output.
pub(crate) async fn save(
    flags: &BackupFlags,
    datacenter: &DatacenterFlag,
    terminal: &mut Terminal<'_>,
) -> Result<Option<Summary>, Failure> {
    let path = only_file(&flags.words)?;
    if path == Path::new("-") && io::stdout().is_terminal() {
        return Err(Failure::Line(
            "Error: cannot write a binary backup to a terminal; specify a file or redirect the output"
                .to_owned(),
        ));
    }
    let store = Store::new(flags.web.client_with_limit(terminal, FILE_BYTES_MAX)?.in_datacenter(datacenter));
    let query = if flags.stale { "?stale" } else { "" };
    let reply = store.wait(terminal, store.snapshot(Method::GET, query, Bytes::new())).await;
    let file = reply.map_err(|error| failed("Error taking the backup", error))?.body;
    let summary = archive::read(&file).map(|(backup, origin)| Summary::of(&backup, &origin));
    let summary = summary.context("Error: the agent returned an invalid backup, so nothing was saved")?;
    if path == Path::new("-") {
        let written = terminal.stdout.write_all(&file).and_then(|()| terminal.stdout.flush());
        return written.map(|()| None).map_err(|error| reason(&error)).context(NOT_SAVED);
    }
    let failed = |error: io::Error| format!("write {}: {}", shown(path), reason(&error));
    // A device or a pipe is not replaced. It may be the standard output, so nothing else is printed.
    if fs::metadata(path).is_ok_and(|found| !found.is_file()) {
        return fs::write(path, file).map(|()| None).map_err(failed).context(NOT_SAVED);
    }
    // A bare name has no directory to sync.
    let absolute = std::path::absolute(path).map_err(failed).context(NOT_SAVED)?;
    files::replace_now(&absolute, &file).map_err(escaped).context(NOT_SAVED)?;
    Ok(Some(summary))
}

/// Reads and verifies the one file in `words`.
pub(crate) fn open(words: &[PathBuf]) -> Result<(Vec<u8>, Backup, Origin), Failure> {
    let path = only_file(words)?;
    let file =
        load(path).map_err(|error| reason(&error)).context(&format!("Error reading '{}'", shown(path)))?;
    let (backup, origin) =
        archive::read(&file).context(&format!("Error: cannot restore '{}'", shown(path)))?;
    Ok((file, backup, origin))
}

pub(crate) async fn restore(flags: RestoreFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    restore_and_print(flags, &DatacenterFlag::default(), None, terminal).await
}

/// `success` replaces the usual summary.
pub(crate) async fn restore_and_print(
    flags: RestoreFlags,
    datacenter: &DatacenterFlag,
    success: Option<&str>,
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let (format, (file, mut backup, origin)) = (flags.web.format()?, open(&flags.words)?);
    let mut summary = Summary::of(&backup, &origin);
    let contents = format!("{}, from {}", summary.contents(), EscapedText(&summary.created));
    if flags.check {
        if backup.has_acls() && !flags.skip_acls {
            match TokenChanges::find(&backup, &flags.web, terminal).await {
                Ok(changes) => summary.tokens = Some(changes),
                // The file must still be verifiable without a cluster.
                Err(Failure::Line(why) | Failure::Hinted(why, _) | Failure::Nothing(why)) => {
                    terminal.warn(format_args!("cannot list the tokens that a restore would change: {why}"))
                }
                Err(other) => return Err(other),
            }
        }
        let tokens = summary.tokens.as_ref().map(ToString::to_string).unwrap_or_default();
        return format.print(terminal, &summary, || format!("The backup is intact: {contents}{tokens}"));
    }
    if flags.skip_acls {
        backup.remove_acls();
    }
    let has_acls = backup.has_acls();
    let Restored { report, restored_into } = match &flags.data_dir {
        Some(dir) => restore_offline(dir, backup, &origin, terminal)?,
        None => {
            drop(backup);
            restore_online(&flags, datacenter, file, terminal).await?
        }
    };
    if let Some(warning) = restored_into.and_then(|target| origin.datacenter_warning(&target)) {
        terminal.warn(warning);
    }
    if has_acls {
        terminal.warn(ACLS_RESTORED);
    }
    let RestoreReport { written, deleted, locked } = report;
    if locked > 0 {
        terminal.warn(format_args!(
            "keys that belong to currently held locks were not restored ({locked} skipped); to restore them, stop the \
             lock holders and run the restore again"
        ));
    }
    summary.report = Some(report);
    format.print(terminal, &summary, || {
        success.map_or_else(
            || format!("Restored {contents}: {written} written, {deleted} deleted"),
            str::to_owned,
        )
    })
}

async fn restore_online(
    flags: &RestoreFlags,
    datacenter: &DatacenterFlag,
    file: Vec<u8>,
    terminal: &mut Terminal<'_>,
) -> Result<Restored, Failure> {
    let store = Store::new(flags.web.client(terminal)?.in_datacenter(datacenter));
    let query = match (flags.force, flags.skip_acls) {
        (true, true) => "?force&skip-acls",
        (true, false) => "?force",
        (false, true) => "?skip-acls",
        (false, false) => "",
    };
    let reply = store.wait(terminal, store.snapshot(Method::PUT, query, file.into())).await;
    reply.and_then(|reply| reply.json()).map_err(|error| match error {
        // Consul's tools match this text, so the agent adds nothing to it.
        RequestError::Refused(why) if why.contains(&Denied::Unknown.to_string()) => {
            Failure::because("Error restoring", format_args!("{why}\n{NEW_STORE}"))
        }
        RequestError::Refused(why) => Failure::because("Error restoring", why),
        RequestError::Unavailable(why) => {
            Failure::because("Error restoring", format_args!("{why}\n{RUN_AGAIN}"))
        }
    })
}

fn restore_offline(
    dir: &Path,
    backup: Backup,
    origin: &Origin,
    terminal: &mut Terminal<'_>,
) -> Result<Restored, Failure> {
    if dir.as_os_str().is_empty() {
        return Err(Failure::Usage(Some("-data-dir must name a directory.")));
    }
    let done = offline_restore::restore(dir, backup, origin.datacenter.as_deref());
    let done = done.map_err(escaped).context("Error restoring (nothing has changed)")?;
    if let Some(damage) = done.damage {
        terminal.warn(damage);
    }
    Ok(Restored { report: done.report, restored_into: done.datacenter })
}

fn only_file(words: &[PathBuf]) -> Result<&Path, Failure> {
    let [path] = words else { return Err(Failure::Usage(Some("Specify exactly one file."))) };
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

/// Keeps an error on one line, whatever file name it quotes.
fn escaped(error: impl std::fmt::Display) -> String {
    EscapedText(&error.to_string()).to_string()
}

fn load(path: &Path) -> io::Result<Vec<u8>> {
    let too_large = || {
        io::Error::other(format!("the file exceeds the maximum backup size of {} MiB", FILE_BYTES_MAX >> 20))
    };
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
