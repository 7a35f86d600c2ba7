//! `watch`: prints each change of a service's instances, or runs a command on it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::process::Stdio;
use std::time::Duration;

use clap::Parser;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde_json::{Value, json};
use tidings_client::consul::HealthEntry;
use tidings_client::discovery::{self, Event, Health, Instance, Query};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::changes::changes;
use super::discovery::StoreFlag;
use super::service::row;
use crate::cli::connection::web::{HttpClient, HttpFlags, RequestError, part, typed};
use crate::cli::flags::{self, FlagStyle, Order};
use crate::cli::format::Format;
use crate::cli::interrupt::Interrupt;
use crate::cli::locks::child;
use crate::cli::signals::Signals;
use crate::cli::terminal::{Failure, Terminal};
use crate::util::errors::not_started;
use crate::util::quote::EscapedText;

/// Pause before retrying an unavailable agent.
const RETRY: Duration = Duration::from_secs(1);
/// Time between SIGTERM and SIGKILL for the command.
const GRACE: Duration = Duration::from_secs(5);

#[derive(Debug, Parser)]
#[command(
    about = "Prints the instances of a service, then prints each change until interrupted (+ added, - removed,\n  \
             ~ changed). With -format=json, each line lists all instances. If the agent or discovery backend\n  \
             is unavailable, the watch keeps retrying.\n  \
             If you give a COMMAND, the watch runs it instead of printing changes: once at startup, and again\n  \
             after each change. COMMAND receives all instances as JSON on standard input. Only one invocation\n  \
             of COMMAND runs at a time.",
    override_usage = "tidings watch [options] [service] NAME [COMMAND...]"
)]
pub(crate) struct Flags {
    #[command(flatten)]
    store: StoreFlag,
    #[command(flatten)]
    web: HttpFlags,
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
    let words = flags::parse::<Flags>(words, Order::First).map(|flags| flags.words).unwrap_or_default();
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
    let Some((name, command)) = name_and_command(&flags.words) else {
        return Err(Failure::Usage(Some("Specify the name of the service to watch.")));
    };
    let source = Source::of(&flags, name, terminal)?;
    if command.is_empty() {
        print_changes(source, format, terminal).await
    } else {
        run_on_changes(source, name, command, terminal).await
    }
}

async fn print_changes(
    mut source: Source,
    format: Format,
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let mut interrupt = Interrupt::catch()?;
    let mut known: Option<Vec<HealthEntry>> = None;
    loop {
        let (json, found) = tokio::select! {
            () = interrupt.wait() => return Ok(0),
            found = source.next_change(known.as_deref(), terminal) => found?,
        };
        match format {
            Format::Json => terminal.line(&json)?,
            Format::Text => {
                for line in lines(&known.unwrap_or_default(), &found) {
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
    name: &str,
    command: &[OsString],
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let mut signals = Signals::of_end()?;
    let program = command[0].to_string_lossy();
    // Unlike a command under a lock it has no guard: what it leaves running, such as a reloaded server, is to stay.
    let mut launcher = Command::new(&command[0]);
    launcher.args(&command[1..]).env("TIDINGS_SERVICE", name).stdin(Stdio::piped()).process_group(0);
    let mut known: Option<Vec<HealthEntry>> = None;
    loop {
        let (json, found) = tokio::select! {
            _ = signals.wait() => return Ok(0),
            found = source.next_change(known.as_deref(), terminal) => found?,
        };
        let mut process = match launcher.spawn() {
            Ok(process) => process,
            Err(error) => {
                let why = not_started(command[0].as_ref(), &error);
                writeln!(terminal.stderr, "Error: cannot run '{}': {why}", EscapedText(&program))?;
                return Ok(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 });
            }
        };
        // A task of its own, since the command need not read its input.
        let (input, line) = (process.stdin.take(), format!("{json}\n"));
        let writer = tokio::spawn(async move { input?.write_all(line.as_bytes()).await.ok() });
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

/// What counts as a change of instances: neither the output of checks nor indexes do.
fn essentials(found: &[HealthEntry]) -> BTreeMap<Vec<String>, impl PartialEq> {
    found
        .iter()
        .map(|it| (row(it), (&it.service.meta, it.service.weights, &it.service.tagged_addresses)))
        .collect()
}

/// The source of the instances.
enum Source {
    /// An agent's HTTP API, which has more detail than a store.
    Agent {
        client: HttpClient,
        path: String,
        index: u64,
    },
    Store(discovery::Watch),
}

impl Source {
    fn of(flags: &Flags, name: &str, terminal: &Terminal<'_>) -> Result<Source, Failure> {
        if flags.store.is_named(&flags.web, terminal) {
            let query = Query::from(name).health(Health::Critical);
            return Ok(Source::Store(flags.store.open(&flags.web, terminal)?.watch(query)));
        }
        let (client, path) = (flags.web.client(terminal)?, format!("/v1/health/service/{}", part(name)));
        Ok(Source::Agent { client, path, index: 0 })
    }

    fn kind(&self) -> &'static str {
        match self {
            Source::Agent { .. } => "agent",
            Source::Store(_) => "store",
        }
    }

    /// The prefix of error messages.
    fn failed(&self) -> &'static str {
        match self {
            Source::Agent { .. } => "Error querying agent",
            Source::Store(_) => "Error",
        }
    }

    /// Waits until the instances differ from the known ones, and reports outages meanwhile. Returns their JSON too.
    async fn next_change(
        &mut self,
        known: Option<&[HealthEntry]>,
        terminal: &mut Terminal<'_>,
    ) -> Result<(Value, Vec<HealthEntry>), Failure> {
        let mut is_unreachable = false;
        loop {
            match self.next().await?.and_then(|json| Ok((typed::<Vec<HealthEntry>>(&json)?, json))) {
                Ok((found, json)) => {
                    if std::mem::take(&mut is_unreachable) {
                        writeln!(terminal.stderr, "The {} is available again", self.kind())?;
                    }
                    if known.is_none_or(|known| essentials(known) != essentials(&found)) {
                        return Ok((json, found));
                    }
                }
                // After a first success, a refusal may end with the agent's next restart.
                Err(trouble @ RequestError::Refused(_)) if known.is_none() => return Err(trouble.into()),
                Err(RequestError::Unavailable(why) | RequestError::Refused(why)) => {
                    if !std::mem::replace(&mut is_unreachable, true) {
                        let (what, why) = (self.failed(), EscapedText(&why));
                        writeln!(terminal.stderr, "{what}: {why}; retrying until it responds")?;
                    }
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    /// Waits for a possible change. Returns all instances in an agent's format, or the request's error.
    ///
    /// # Errors
    /// The watch has failed permanently.
    async fn next(&mut self) -> Result<Result<Value, RequestError>, Failure> {
        match self {
            Source::Agent { client, path, index } => match client.wait(path, *index).await {
                Ok(answer) => {
                    // An agent that was restarted may count from a lower index.
                    *index = if answer.index < *index { 0 } else { answer.index };
                    Ok(Ok(answer.value))
                }
                Err(trouble) => {
                    *index = 0;
                    Ok(Err(trouble))
                }
            },
            Source::Store(watch) => match watch.next().await {
                Some(Ok(Event::Stale(error))) => Ok(Err(RequestError::Unavailable(error.to_string()))),
                Some(Ok(_)) => {
                    Ok(Ok(watch.view().available().iter().map(|instance| listed(instance)).collect()))
                }
                Some(Err(error)) => Err(error.into()),
                None => Err(Failure::Silent),
            },
        }
    }
}

/// An instance of a store as an agent would list it.
fn listed(instance: &Instance) -> Value {
    let Instance { service, id, node, host, port, attributes, tags, health, weights, .. } = instance;
    json!({
        "Node": { "Node": node.as_deref().unwrap_or_default() },
        "Service": {
            "ID": id, "Service": service, "Address": host, "Port": port, "Tags": tags, "Meta": attributes,
            "Weights": { "Passing": weights.passing, "Warning": weights.warning },
        },
        "Checks": [{ "Status": health.as_str() }],
    })
}

/// The node and ID of an instance. Most stores know no nodes.
fn key(instance: &HealthEntry) -> String {
    let (node, id) = (&instance.node.name, &instance.service.id);
    if node.is_empty() { id.clone() } else { format!("{node}/{id}") }
}

/// Each instance's state, by node and ID.
fn instances(found: &[HealthEntry]) -> BTreeMap<String, String> {
    found.iter().map(|it| (key(it), row(it)[2..].join(" ").trim_end().to_owned())).collect()
}

/// The lines for a change. An instance with the same ID and address on another node has moved to another agent, and
/// counts as changed.
fn lines(known: &[HealthEntry], found: &[HealthEntry]) -> Vec<String> {
    let only_in =
        |list: &[HealthEntry], others: &BTreeMap<String, String>| -> BTreeMap<Vec<String>, String> {
            let all = list.iter().map(|it| (row(it)[1..3].to_vec(), key(it)));
            all.filter(|(_, key)| !others.contains_key(key)).collect()
        };
    let (mut before, now) = (instances(known), instances(found));
    let removed = only_in(known, &now);
    for (id_and_address, new_key) in only_in(found, &before) {
        if let Some(old_key) = removed.get(&id_and_address) {
            before.remove(old_key);
            before.insert(new_key, String::new());
        }
    }
    changes(&before, &now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_that_moves_to_another_agent_stays() {
        let on = |node: &str, port: u16| {
            let service = json!({ "ID": "x", "Service": "web", "Address": "h", "Port": port });
            typed::<Vec<HealthEntry>>(&json!([{ "Node": { "Node": node }, "Service": service }])).unwrap()
        };
        assert_eq!(lines(&on("a", 80), &on("b", 80)), ["~ b/x h:80 passing"]);
        assert_eq!(lines(&on("a", 80), &on("b", 81)), ["- a/x", "+ b/x h:81 passing"]);
    }

    #[test]
    fn flags_behind_a_command_are_its_own() {
        for (line, expected) in [
            ("web -format=json", FlagStyle::Own),
            ("service -format=json web", FlagStyle::Own),
            ("web -token t -- ls -l", FlagStyle::Own),
            ("-token t web ls -format=json", FlagStyle::Verbatim),
            ("service web ls -l", FlagStyle::Verbatim),
        ] {
            assert_eq!(
                flag_style(&line.split(' ').map(OsString::from).collect::<Vec<_>>()),
                expected,
                "{line}"
            );
        }
    }
}
