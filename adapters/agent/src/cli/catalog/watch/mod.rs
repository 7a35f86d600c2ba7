//! `watch`: prints each change to a service, a KV key or a key prefix, or runs a command on each change.

mod instances;
mod keys;
mod source;

use std::ffi::OsString;
use std::io;
use std::process::Stdio;
use std::time::Duration;

use clap::Parser;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use self::keys::Keys;
use self::source::{Source, State};
use super::discovery::{StoreFlag, all_instances};
use crate::cli::connection::web::{DatacenterFlag, HttpFlags};
use crate::cli::flags::{self, FlagStyle, Order};
use crate::cli::format::Format;
use crate::cli::interrupt::Interrupt;
use crate::cli::locks::child;
use crate::cli::signals::Signals;
use crate::cli::terminal::{Failure, Terminal};
use crate::util::errors::not_started;
use crate::util::quote::EscapedText;
use crate::util::task;

/// Time between SIGTERM and SIGKILL for the command.
const GRACE: Duration = Duration::from_secs(5);

#[derive(Debug, Parser)]
#[command(
    about = "Prints the instances of a service, a KV key or the keys with a prefix, then prints each change\n  \
             until interrupted (+ added, - removed, ~ changed). With -format=json, each line is the complete\n  \
             state. If the agent or discovery backend is unavailable, the watch keeps retrying.\n\n  \
             If you give a COMMAND, the watch runs it instead of printing changes: once at startup, and again\n  \
             after each change. COMMAND receives the complete state as JSON on standard input. Only one\n  \
             invocation of COMMAND runs at a time.",
    override_usage = "tidings watch [options] (NAME | -key=KEY | -prefix=PREFIX) [COMMAND...]"
)]
pub(crate) struct Flags {
    /// Watch this KV key instead of a service
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Watch all KV keys with this prefix instead of a service
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,
    #[command(flatten)]
    store: StoreFlag,
    #[command(flatten)]
    web: HttpFlags,
    #[command(flatten)]
    datacenter: DatacenterFlag,
    #[arg(hide = true)]
    words: Vec<OsString>,
}

/// Splits the words into the service's name and the command, which may be empty.
fn name_and_command(words: &[OsString]) -> Option<(&str, &[OsString])> {
    let (name, command) = words.strip_prefix(&[OsString::from("service")]).unwrap_or(words).split_first()?;
    Some((name.to_str()?, command))
}

/// Flags may follow the name, unless a command does: that may have flags of the same names.
pub(crate) fn flag_style(words: &[OsString]) -> FlagStyle {
    let Ok(Flags { key, prefix, words, .. }) = flags::parse(words, Order::First) else {
        return FlagStyle::Own;
    };
    if key.is_some() || prefix.is_some() {
        return FlagStyle::Verbatim;
    }
    let is_flag = |word: &str| word.starts_with(|c| c == '-' || crate::util::text::meant(c).is_some());
    match name_and_command(&words) {
        Some((name, [program, ..])) if !is_flag(name) && !is_flag(&program.to_string_lossy()) => {
            FlagStyle::Verbatim
        }
        _ => FlagStyle::Own,
    }
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    let (source, variable, command) = match Keys::of(flags.key.as_deref(), flags.prefix.as_deref())? {
        Some(_) if flags.store.is_given() => {
            return Err(Failure::Usage(Some(
                "-store cannot be combined with -key or -prefix; use -http-addr.",
            )));
        }
        Some(keys) => {
            let (client, variable) = (flags.web.client(terminal)?, keys.variable());
            (Source::keys(client.in_datacenter(&flags.datacenter), keys), variable, flags.words.as_slice())
        }
        None => {
            let usage = Failure::Usage(Some("Specify the name of the service to watch, or -key or -prefix."));
            let (name, command) = name_and_command(&flags.words).ok_or(usage)?;
            (service_source(&flags, name, terminal)?, ("TIDINGS_SERVICE", name.to_owned()), command)
        }
    };
    if command.is_empty() {
        print_changes(source, format, terminal).await
    } else {
        run_on_changes(source, variable, command, terminal).await
    }
}

fn service_source(flags: &Flags, name: &str, terminal: &Terminal<'_>) -> Result<Source, Failure> {
    if !flags.store.is_named(&flags.web, terminal) {
        return Ok(Source::service(flags.web.client(terminal)?.in_datacenter(&flags.datacenter), name));
    }
    let query = match flags.datacenter.name() {
        Some(datacenter) => all_instances(name).datacenter(datacenter),
        None => all_instances(name),
    };
    Ok(Source::Store(flags.store.open(&flags.web, terminal)?.watch(query)))
}

async fn print_changes(
    mut source: Source,
    format: Format,
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let mut interrupt = Interrupt::catch()?;
    let mut known: Option<State> = None;
    loop {
        let (json, found) = tokio::select! {
            () = interrupt.wait() => return Ok(0),
            found = source.next_change(known.as_ref(), terminal) => found?,
        };
        match format {
            Format::Json => terminal.line(&json)?,
            Format::Text => {
                for line in found.changes_since(known.as_ref()) {
                    terminal.line(EscapedText(&line))?;
                }
            }
        }
        known = Some(found);
    }
}

/// Runs a command now and after each change. Changes during a run lead to one more run.
async fn run_on_changes(
    mut source: Source,
    (variable, name): (&str, String),
    command: &[OsString],
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let mut signals = Signals::of_end()?;
    let program = command[0].to_string_lossy();
    // Unlike a command under a lock it has no guard: what it leaves running, such as a reloaded server, is to stay.
    let mut launcher = Command::new(&command[0]);
    launcher.args(&command[1..]).env(variable, name).stdin(Stdio::piped()).process_group(0);
    let mut known: Option<State> = None;
    loop {
        let (json, found) = tokio::select! {
            _ = signals.wait() => return Ok(0),
            found = source.next_change(known.as_ref(), terminal) => found?,
        };
        let mut process = match launcher.spawn() {
            Ok(process) => process,
            Err(error) => {
                let why = not_started(command[0].as_ref(), &error);
                writeln!(terminal.stderr, "Error: cannot run '{}': {why}", EscapedText(&program))?;
                return Ok(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 });
            }
        };
        // A separate task, since the command need not read its input.
        let (input, line) = (process.stdin.take(), format!("{json}\n"));
        let writer = task::spawn(async move { input?.write_all(line.as_bytes()).await.ok() });
        let status = tokio::select! {
            ended = process.wait() => child::status(&ended),
            _ = signals.wait() => {
                stop(process).await;
                return Ok(0);
            }
        };
        writer.abort();
        if status != 0 {
            let program = EscapedText(&program);
            terminal.warn(format_args!(
                "'{program}' exited with status {status}; it will run again on the next change"
            ));
        }
        known = Some(found);
    }
}

/// Ends a command with its process group.
async fn stop(mut process: Child) {
    let Some(group) = process.id().and_then(|id| i32::try_from(id).ok()).map(Pid::from_raw) else { return };
    let _ = killpg(group, Signal::SIGTERM);
    if timeout(GRACE, process.wait()).await.is_err() {
        let _ = killpg(group, Signal::SIGKILL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_behind_a_command_are_its_own() {
        for (line, expected) in [
            ("web -format=json", FlagStyle::Own),
            ("service -format=json web", FlagStyle::Own),
            ("web -token t -- ls -l", FlagStyle::Own),
            ("-token t web ls -format=json", FlagStyle::Verbatim),
            ("service web ls -l", FlagStyle::Verbatim),
            ("-key=a ls -format=json", FlagStyle::Verbatim),
        ] {
            assert_eq!(
                flag_style(&line.split(' ').map(OsString::from).collect::<Vec<_>>()),
                expected,
                "{line}"
            );
        }
    }
}
