//! The command line: finds the command, parses its flags, runs it.
//!
//! Output goes to the writers given, so that everything but signals can be tried in a process.

mod blued;
mod changes;
mod check;
mod child;
mod deregister;
mod discovery;
mod doctor;
mod elect;
mod event;
pub(crate) mod flags;
mod force_leave;
mod format;
mod gate;
mod go_value;
mod guard;
mod handlers;
mod health;
mod info;
mod interrupt;
mod join;
mod json;
mod keep;
mod keygen;
mod keys;
mod kv;
mod leading;
mod leave;
mod lock;
mod members;
mod monitor;
mod nodes;
#[cfg(test)]
mod packaging;
mod query;
mod reachability;
mod register;
mod reload;
mod rotate;
mod rpc;
mod rtt;
mod service;
mod services;
mod session;
mod signals;
mod store;
mod sync;
mod table;
mod tag;
mod tags;
pub(crate) mod terminal;
mod top;
mod version;
mod watch;
mod web;

use std::ffi::OsString;
use std::io::Write;
use std::pin::{Pin, pin};

use clap::Parser;

use self::flags::{FlagError, Order};
use self::terminal::{Failure, Terminal};
use crate::quote::Quoted;

/// A command as the dispatcher sees it.
struct Command {
    /// One word, or two where several commands are about one thing.
    name: &'static str,
    /// One line for the list of commands.
    synopsis: &'static str,
    usage: fn() -> String,
    /// Whose manners it has with these words.
    manners: fn(&[OsString]) -> FlagStyle,
    /// What the pages and completions of a package say about its flags.
    #[cfg(test)]
    flags: fn() -> Vec<flags::FlagHelp>,
    /// Runs it with the words behind its name and returns the exit status.
    run: fn(&[OsString], &mut Terminal<'_>) -> u8,
}

/// Whose manners a client command has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FlagStyle {
    /// As Serf has it: its flags stand first, and its errors go to stdout.
    Serf,
    /// Ours: its flags stand anywhere, and its errors go to stderr.
    Own,
    /// The same, but its flags stand first: the other words are a value or another program's, whatever they look like.
    Verbatim,
}

/// A client command: `module` has its `Flags` and its `run`, or both are named.
macro_rules! client {
    ($manners:ident, $module:ident, $name:literal, $synopsis:literal) => {
        client!($manners, $module::Flags, $module::run, $name, $synopsis)
    };
    ($manners:ident, $flags:path, $run:path, $name:literal, $synopsis:literal) => {
        client!(|_| FlagStyle::$manners, $flags, $run, $name, $synopsis)
    };
    ($manners:expr, $flags:path, $run:path, $name:literal, $synopsis:literal) => {
        Command {
            name: $name,
            synopsis: $synopsis,
            usage: flags::usage::<$flags>,
            manners: $manners,
            #[cfg(test)]
            flags: flags::shown::<$flags>,
            run: |words, terminal| run_client(($manners)(words), words, terminal, $run),
        }
    };
}

/// All commands, sorted by name.
const COMMANDS: &[Command] = &[
    Command {
        name: "agent",
        synopsis: "Runs a Tidings agent",
        usage: crate::config::Flags::usage,
        manners: |_| FlagStyle::Serf,
        #[cfg(test)]
        flags: flags::of_agent,
        run: |words, _| crate::start::run(words),
    },
    client!(Own, blued::AppsFlags, blued::apps, "apps", "Lists the apps registered at the agent"),
    client!(Own, deregister, "deregister", "Removes service instances from the agent"),
    client!(Own, doctor, "doctor", "Finds out what is wrong with a cluster, and with whom"),
    client!(Verbatim, elect, "elect", "Runs a command while it leads"),
    client!(Serf, event, "event", "Send a custom event through the cluster"),
    client!(Own, check::FailFlags, check::fail, "fail", "Reports that checks fail"),
    client!(Serf, force_leave, "force-leave", "Forces a member of the cluster to enter the \"left\" state"),
    client!(Own, handlers::ListFlags, handlers::list, "handlers", "Lists what the agent runs on events"),
    client!(
        Verbatim,
        handlers::AddFlags,
        handlers::add,
        "handlers add",
        "Has the agent run something on events"
    ),
    client!(Verbatim, handlers::RemoveFlags, handlers::remove, "handlers remove", "Ends what runs on events"),
    client!(Own, health, "health", "Lists checks and how they fare"),
    client!(Serf, info, "info", "Provides debugging information for operators"),
    client!(Serf, join, "join", "Tell the agent to join a cluster"),
    Command {
        name: "keygen",
        synopsis: "Generates a new encryption key",
        usage: keygen::usage,
        manners: |_| FlagStyle::Serf,
        #[cfg(test)]
        flags: Vec::new,
        run: keygen::run,
    },
    client!(Serf, keys, "keys", "Manipulate the encryption keys of the cluster"),
    client!(Own, kv::delete::Flags, kv::delete::run, "kv delete", "Deletes keys of the store"),
    client!(Own, kv::export::Flags, kv::export::run, "kv export", "Writes keys and values as a file"),
    client!(Own, kv::get::Flags, kv::get::run, "kv get", "Shows values of the store"),
    client!(Own, kv::import::Flags, kv::import::run, "kv import", "Takes keys and values from a file"),
    client!(Own, kv::list::Flags, kv::list::run, "kv list", "Lists keys of the store"),
    client!(Verbatim, kv::put::Flags, kv::put::run, "kv put", "Writes a value to the store"),
    client!(Serf, leave, "leave", "Gracefully leaves the cluster and shuts the agent down"),
    client!(Verbatim, lock, "lock", "Runs a command while it holds a lock"),
    client!(Serf, members, "members", "Lists the members of a cluster"),
    client!(Serf, monitor, "monitor", "Stream logs and events from an agent"),
    client!(Own, nodes, "nodes", "Lists the nodes of the catalog"),
    client!(Own, check::PassFlags, check::pass, "pass", "Reports that checks pass"),
    client!(Serf, query, "query", "Send a query to the cluster"),
    client!(Serf, reachability, "reachability", "Test network reachability"),
    client!(
        register::manners,
        register::Flags,
        register::run,
        "register",
        "Registers service instances at the agent"
    ),
    client!(Own, reload, "reload", "Has the agent read its configuration again"),
    client!(Own, blued::RoutersFlags, blued::routers, "routers", "Lists where services are"),
    client!(Serf, rtt, "rtt", "Estimates network round trip time between nodes"),
    client!(Own, service, "service", "Shows the instances of a service"),
    client!(Own, services, "services", "Lists the services of the cluster"),
    client!(
        Own,
        session::CreateFlags,
        session::create,
        "session create",
        "Makes a session, which can hold locks"
    ),
    client!(Own, session::DestroyFlags, session::destroy, "session destroy", "Ends sessions"),
    client!(Own, session::InfoFlags, session::info, "session info", "Shows a session"),
    client!(Own, session::ListFlags, session::list, "session list", "Lists the sessions of the store"),
    client!(Own, session::RenewFlags, session::renew, "session renew", "Renews sessions"),
    client!(Own, sync, "sync", "Takes over the routers of another agent"),
    client!(Serf, tags, "tags", "Modify tags of a running agent"),
    client!(Own, top, "top", "Shows the cluster as it lives, on the whole terminal"),
    Command {
        name: "version",
        synopsis: "Prints the version of Tidings",
        usage: version::usage,
        manners: |_| FlagStyle::Serf,
        #[cfg(test)]
        flags: Vec::new,
        run: version::run,
    },
    client!(Own, check::WarnFlags, check::warn, "warn", "Reports that checks warn"),
    client!(
        watch::manners,
        watch::Flags,
        watch::run,
        "watch",
        "Prints each change of a service, or runs a command on it"
    ),
];

/// Exit status when there is no such command, or none was given.
const NO_COMMAND: u8 = 127;
/// Exit status when the agent was asked, and there is nothing of that name.
const NOTHING_FOUND: u8 = 2;

/// Runs the program with the words behind its name, and returns the exit status.
///
/// `env` looks up variables of the environment.
pub fn run(
    args: &[OsString],
    env: &dyn Fn(&str) -> Option<String>,
    stdout: &mut dyn Write,
    stderr: &mut dyn Write,
) -> u8 {
    if let Some(outcome) = guard::dispatch(args) {
        return u8::from(outcome.is_err());
    }
    let terminal = &mut Terminal { stdout, stderr, env };
    let place = args.iter().position(|arg| arg == "--" || !arg.is_empty() && !starts_with_dash(arg));
    let found = place.and_then(|place| Some((place, find(&args[place..])?)));
    let asked = &args[..found.map_or(args.len(), |(place, command)| command.asked(args, place))];
    if asked.iter().any(|arg| arg == "-v" || arg == "--version") {
        return version::run(&[], terminal);
    }
    let wants_help = asked.iter().take_while(|arg| *arg != "--").any(is_help);
    let Some((place, command)) = found else {
        let words = place.map(|place| &args[place..]).unwrap_or_default();
        return without_command(words, wants_help, terminal);
    };
    if wants_help {
        return tell(terminal, &(command.usage)(), 0);
    }
    if args[..place].iter().any(starts_with_dash) {
        let text = format!(
            "Invalid flags before the subcommand. If these flags are for\n\
             the subcommand, please put them after the subcommand.\n\n{}",
            (command.usage)()
        );
        return tell(terminal, &text, 1);
    }
    (command.run)(&args[place + command.words()..], terminal)
}

impl Command {
    /// The words that its name has.
    fn words(&self) -> usize {
        self.name.split(' ').count()
    }

    /// How many of all words may ask for help or the version: none behind those that are not for us.
    fn asked(&self, args: &[OsString], place: usize) -> usize {
        let behind = place + self.words();
        match (self.manners)(&args[behind..]) {
            FlagStyle::Verbatim => {
                behind + args[behind..].iter().take_while(|arg| starts_with_dash(arg) && *arg != "--").count()
            }
            FlagStyle::Serf | FlagStyle::Own => args.len(),
        }
    }
}

/// The command whose name stands at the beginning: the longest, where one has commands of its own.
fn find(words: &[OsString]) -> Option<&'static Command> {
    let is_named = |command: &&Command| {
        words.len() >= command.words() && command.name.split(' ').zip(words).all(|(name, word)| word == name)
    };
    COMMANDS.iter().filter(is_named).max_by_key(|command| command.words())
}

/// Tells what commands there are, to who names none: all, or those that begin with the word given.
fn without_command(words: &[OsString], wants_help: bool, terminal: &mut Terminal<'_>) -> u8 {
    let word = |place: usize| words.get(place).map(|word| word.to_string_lossy());
    let Some(first) = word(0).filter(|word| word != "--") else {
        return tell(terminal, &usage(""), if wants_help { 0 } else { NO_COMMAND });
    };
    let group = format!("{first} ");
    if !COMMANDS.iter().any(|command| command.name.starts_with(&group)) {
        return tell(terminal, &(unknown_command(&first) + &usage("")), NO_COMMAND);
    }
    match word(1).filter(|word| !word.starts_with('-')) {
        Some(second) => {
            tell(terminal, &(unknown_command(&(group.clone() + &second)) + &usage(&group)), NO_COMMAND)
        }
        None => tell(terminal, &usage(&group), if wants_help { 0 } else { NO_COMMAND }),
    }
}

fn starts_with_dash(arg: &OsString) -> bool {
    arg.as_encoded_bytes().first() == Some(&b'-')
}

fn is_help(arg: &OsString) -> bool {
    ["-h", "-help", "--help"].iter().any(|help| arg == help)
}

/// What is said of a word that is no command, with the command that was most likely meant.
fn unknown_command(word: &str) -> String {
    let near = COMMANDS.iter().map(|command| (distance(word, command.name), command.name)).min();
    let meant = match near {
        Some((distance, name)) if distance <= 2 && distance < word.len() => format!("; did you mean {name}?"),
        _ => String::new(),
    };
    format!("Unknown command {}{meant}\n\n", Quoted(word))
}

/// How many letters have to be put in, taken out or replaced to make one word of another.
fn distance(from: &str, to: &str) -> usize {
    let mut row: Vec<usize> = (0..=to.chars().count()).collect();
    for (line, a) in from.chars().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], line + 1);
        for (column, b) in to.chars().enumerate() {
            let replaced = diagonal + usize::from(a != b);
            diagonal = row[column + 1];
            row[column + 1] = replaced.min(diagonal + 1).min(row[column] + 1);
        }
    }
    row.pop().unwrap_or(0)
}

/// The usage of the whole program, or of the commands whose names begin so.
fn usage(group: &str) -> String {
    let commands = || COMMANDS.iter().filter(|command| command.name.starts_with(group));
    let width = commands().map(|command| command.name.len()).max().unwrap_or(0);
    let flags = if group.is_empty() { "[--version] [--help] " } else { "" };
    let mut text = format!("Usage: tidings {group}{flags}<command> [<args>]\n\nAvailable commands are:\n");
    for Command { name, synopsis, .. } in commands() {
        text.push_str(&format!("    {name:<width$}    {synopsis}\n"));
    }
    text + "\n"
}

/// Writes to stderr. If that fails, the status stays the same.
fn tell(terminal: &mut Terminal<'_>, text: &str, status: u8) -> u8 {
    let _ = writeln!(terminal.stderr, "{text}");
    status
}

/// Parses a client command's flags and runs it. This is compiled once per command, so it stays thin.
fn run_client<F: Parser>(
    manners: FlagStyle,
    words: &[OsString],
    terminal: &mut Terminal<'_>,
    run: impl AsyncFnOnce(F, &mut Terminal<'_>) -> Result<u8, Failure>,
) -> u8 {
    let order = if manners == FlagStyle::Own { Order::Any } else { Order::First };
    let outcome = match flags::parse::<F>(words, order) {
        Ok(flags) => {
            if manners == FlagStyle::Serf {
                warn_of_late_flags(F::command(), words, terminal);
            }
            block_on(pin!(run(flags, terminal)))
        }
        Err(FlagError(message)) => {
            if let Some(message) = message {
                tell(terminal, &message, 1);
            }
            Err(Failure::Usage(None))
        }
    };
    outcome.unwrap_or_else(|failure| report(manners, failure, flags::usage::<F>, terminal))
}

fn warn_of_late_flags(command: clap::Command, words: &[OsString], terminal: &mut Terminal<'_>) {
    for flag in flags::late(command, words) {
        terminal.warn(format_args!("{flag} is taken for a word, not a flag: flags stand before all words"));
    }
}

fn block_on(command: Pin<&mut dyn Future<Output = Result<u8, Failure>>>) -> Result<u8, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::because("Cannot start", error))?.block_on(command)
}

/// Prints why a command failed, and returns the exit status.
fn report(manners: FlagStyle, failure: Failure, usage: fn() -> String, terminal: &mut Terminal<'_>) -> u8 {
    let mut status = 1;
    let text = match failure {
        Failure::Line(line) => line,
        Failure::Nothing(line) => {
            status = NOTHING_FOUND;
            line
        }
        Failure::Usage(None) => usage(),
        Failure::Usage(Some(message)) => format!("{message}\n\n{}", usage()),
        Failure::Silent | Failure::Output => return 1,
    };
    match manners {
        // Without a reader there is nothing left to say.
        FlagStyle::Serf => _ = terminal.line(&text),
        FlagStyle::Own | FlagStyle::Verbatim => _ = tell(terminal, &text, status),
    }
    match advice(&text) {
        Some(advice) => tell(terminal, &format!("Hint: {advice}"), status),
        None => status,
    }
}

/// What mends a failure, which Serf's words leave out.
fn advice(failure: &str) -> Option<&'static str> {
    if failure.starts_with("Error connecting to Serf agent: dial unix ") {
        let advice = [
            ("connection refused", "the agent that made this socket is gone: start it again"),
            (
                "no such file or directory",
                "no agent has its RPC there: `tidings agent -rpc-addr=unix:///PATH` does",
            ),
            (
                "permission denied",
                "the socket is its owner's: 'rpc_socket_mode' of the agent lets others use it",
            ),
        ];
        return advice.into_iter().find(|(end, _)| failure.ends_with(end)).map(|(_, advice)| advice);
    }
    if failure.starts_with("Error connecting to Serf agent: ") && failure.ends_with("connection refused") {
        return Some("start an agent there (`tidings agent`), or give the address of another with -rpc-addr");
    }
    let wants_key = ["Authentication required", "Invalid authentication token"];
    let wants_key = wants_key.iter().any(|end| failure.ends_with(end));
    wants_key.then_some("the agent has a key for its RPC ('rpc_auth'): give it with -rpc-auth")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_command_is_told_from_a_foreign_word() {
        for (word, expected) in [
            ("membrs", "Unknown command \"membrs\"; did you mean members?\n\n"),
            ("regsiter", "Unknown command \"regsiter\"; did you mean register?\n\n"),
            ("frobnicate", "Unknown command \"frobnicate\"\n\n"),
            ("x", "Unknown command \"x\"\n\n"),
            ("kv gte", "Unknown command \"kv gte\"; did you mean kv get?\n\n"),
        ] {
            assert_eq!(unknown_command(word), expected);
        }
        assert!(COMMANDS.is_sorted_by_key(|command| command.name));
    }
}
