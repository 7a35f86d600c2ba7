//! `watch`: prints each change to a service, a KV key or a key prefix, or runs a command on each change.

mod by_type;
mod command;
mod instances;
mod keys;
mod source;

use std::ffi::OsString;

use clap::Parser;
use tidings_agent_command::connection::web::{DatacenterFlag, HttpFlags};
use tidings_agent_command::flags::{self, FlagStyle, Order};
use tidings_agent_command::format::Format;
use tidings_agent_command::interrupt::Interrupt;
use tidings_agent_command::signals::Signals;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;

use self::by_type::TypeFlags;
use self::command::Run;
use self::keys::Keys;
use self::source::{Source, State};
use super::discovery::{StoreFlag, all_instances};

#[derive(Debug, Parser)]
#[command(
    about = "Prints the instances of a service, a KV key or the keys with a prefix, then prints each change\n  \
             until interrupted (+ added, - removed, ~ changed). With -format=json, each line is the complete\n  \
             state. If the agent or discovery backend is unavailable, the watch keeps retrying.\n\n  \
             If you give a COMMAND, the watch runs it instead of printing changes: once at startup, and again\n  \
             after each change. COMMAND receives the complete state as JSON on standard input. Only one\n  \
             invocation of COMMAND runs at a time.\n\n  \
             With -type, the command works like Consul's: it prints the data once and exits, or runs COMMAND\n  \
             in a shell on each change until COMMAND fails.",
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
    by_type: TypeFlags,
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
    let Ok(Flags { key, prefix, by_type, words, .. }) = flags::parse(words, Order::First) else {
        return FlagStyle::Own;
    };
    if key.is_some() || prefix.is_some() || by_type.has_type() {
        return FlagStyle::Verbatim;
    }
    let is_flag =
        |word: &str| word.starts_with(|c| c == '-' || tidings_agent_runtime::util::text::meant(c).is_some());
    match name_and_command(&words) {
        Some((name, [program, ..])) if !is_flag(name) && !is_flag(&program.to_string_lossy()) => {
            FlagStyle::Verbatim
        }
        _ => FlagStyle::Own,
    }
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    if let Some(query) = flags.by_type.query(flags.key.as_deref(), flags.prefix.as_deref())? {
        if flags.store.is_given() {
            return Err(Failure::Usage(Some("-store cannot be combined with -type; use -http-addr.")));
        }
        let client = flags.web.client(terminal)?.in_datacenter(&flags.datacenter);
        return by_type::run(&client, &query, &flags.by_type.command(&flags.words), terminal).await;
    }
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
    let mut known: Option<State> = None;
    loop {
        let (json, found) = tokio::select! {
            _ = signals.wait() => return Ok(0),
            found = source.next_change(known.as_ref(), terminal) => found?,
        };
        let input = format!("{json}\n").into_bytes();
        let status = match command::run(command, (variable, &name), input, &mut signals, terminal).await? {
            Run::Exited(status) => status,
            Run::NotStarted(status) => return Ok(status),
            Run::Interrupted => return Ok(0),
        };
        if status != 0 {
            let program = EscapedText(&program);
            terminal.warn(format_args!(
                "'{program}' exited with status {status}; it will run again on the next change"
            ));
        }
        known = Some(found);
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
