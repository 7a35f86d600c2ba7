//! The command line: finds the command, parses its flags, runs it.
//!
//! Output goes to the given writers, so that everything but signals can be tested in-process.

mod catalog;
mod commands;
mod complete;
mod consul;
mod consul_commands;
mod doctor;
#[cfg(test)]
mod flag_help;
mod handlers;
mod help;
mod kv;
mod locks;
mod migrate;
#[cfg(test)]
mod packaging;
mod reload;
mod runner;
mod serf;
mod store;
mod tag;
mod tls;
mod token;
mod top;
mod translation;
mod version;

use std::ffi::OsString;
use std::io::{self, Write};

use tidings_agent_command::flags::{self, FlagStyle};
use tidings_agent_command::style;
use tidings_agent_command::terminal::Terminal;
use tidings_agent_runtime::util::flag_syntax::{is_named_consul, with_plain_dash};

use self::commands::find;
use self::help::Stream;
use self::locks::guard;
use self::runner::{brief_usage, is_help, print_stderr, starts_with_dash};

/// Runs the program with the arguments, environment and streams of this process, and returns the exit status.
#[must_use]
pub fn run_process() -> u8 {
    let args: Vec<OsString> = std::env::args_os().skip(1).collect();
    let env = |name: &str| std::env::var(name).ok();
    style::detect();
    let serf_help = if help::is_stderr_captured() { Stream::Stderr } else { Stream::Stdout };
    dispatch(
        &args,
        serf_help,
        &mut Terminal { stdout: &mut io::stdout(), stderr: &mut io::stderr(), env: &env },
    )
}

/// Runs the program with the arguments after its name, and returns the exit status.
///
/// `env` looks up variables of the environment.
pub fn run(
    args: &[OsString],
    env: &dyn Fn(&str) -> Option<String>,
    stdout: &mut dyn Write,
    stderr: &mut dyn Write,
) -> u8 {
    dispatch(args, Stream::Stderr, &mut Terminal { stdout, stderr, env })
}

/// `serf_help` is the stream for `-h` where Serf has it too: of the program, and of Serf's commands.
fn dispatch(args: &[OsString], serf_help: Stream, terminal: &mut Terminal<'_>) -> u8 {
    tidings_agent_runtime::version::set_commit(tidings_agent_daemon::agent::COMMIT);
    if let Some(outcome) = guard::dispatch(args) {
        return u8::from(outcome.is_err());
    }
    let consul_args = args.strip_prefix(&[OsString::from("consul")]);
    let args = consul_args.unwrap_or(args);
    if (consul_args.is_some() || is_named_consul())
        && let Some(status) = consul::run(args, consul_args.is_none(), terminal)
    {
        return status;
    }
    match args.split_first() {
        Some((first, [second])) if first == "help" && second == "consul" => {
            return help::print(terminal, Stream::Stdout, &consul::usage());
        }
        Some((first, words)) if first == "help" => return help::run(words, terminal),
        Some((first, words)) if first == complete::NAME => return complete::run(words, terminal),
        _ => {}
    }
    let position = args.iter().position(|arg| arg == "--" || !arg.is_empty() && !starts_with_dash(arg));
    let found = position.and_then(|position| Some((position, find(&args[position..])?)));
    let own_args = &args[..found.map_or(args.len(), |(position, command)| command.own_args(args, position))];
    if own_args.iter().any(|arg| arg == "-v" || arg == "--version") {
        return version::run(&[], terminal);
    }
    if let Some(error) = pasted_help_flag(own_args) {
        return print_stderr(terminal, &error, 1);
    }
    if let Some(advice) = position.and_then(|position| consul_commands::advice(&args[position..])) {
        return print_stderr(terminal, &advice, help::NO_COMMAND);
    }
    let needs_help = own_args.iter().take_while(|arg| *arg != "--").any(is_help);
    let Some((position, command)) = found else {
        let words = position.map(|position| &args[position..]).unwrap_or_default();
        let stream = if words.is_empty() { serf_help } else { Stream::Stdout };
        return help::without_command(words, needs_help.then_some(stream), terminal);
    };
    if needs_help {
        let stream = if (command.flag_style)(&[]) == FlagStyle::Serf { serf_help } else { Stream::Stdout };
        return help::print(terminal, stream, &(command.usage)());
    }
    if args[..position].iter().any(starts_with_dash) {
        if style::is_interactive() {
            return brief_usage("flags must come after the command", &(command.usage)(), terminal);
        }
        let text = format!(
            "{}\nInvalid flags before the subcommand. If these flags are for\n\
             the subcommand, please put them after the subcommand.",
            (command.usage)()
        );
        return print_stderr(terminal, &text, 1);
    }
    (command.run)(&args[position + command.words()..], terminal)
}

/// The error for `-h` or `--version` with a typographic dash, which must not run the command as if it were an argument.
fn pasted_help_flag(args: &[OsString]) -> Option<String> {
    args.iter().take_while(|arg| *arg != "--").filter_map(|arg| arg.to_str()).find_map(|word| {
        let meant = with_plain_dash(word).filter(|meant| flags::is_help_or_version(meant))?;
        Some(flags::typographic_dash_error(word, &meant))
    })
}
