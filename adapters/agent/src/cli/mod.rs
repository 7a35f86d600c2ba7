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
use std::pin::{Pin, pin};

use clap::Parser;
use tidings_agent_command::flags;
use tidings_agent_command::flags::{FlagError, FlagStyle, Order};
use tidings_agent_command::style::{self, Style};
use tidings_agent_command::terminal::{Failure, Terminal, without_control_characters};
use tidings_agent_runtime::util::flag_syntax::{is_consul_command, is_named_consul, with_plain_dash};
use tidings_client::protocol::error_text;

use self::commands::COMMANDS;
use self::help::Stream;
use self::locks::guard;

/// A command as the dispatcher sees it.
struct Command {
    /// One word, or more where several commands are about one thing.
    name: &'static str,
    /// One line for the list of commands.
    synopsis: &'static str,
    usage: fn() -> String,
    /// The flag style, which may depend on the arguments.
    flag_style: fn(&[OsString]) -> FlagStyle,
    /// The flags, for manual pages and completions.
    #[cfg(test)]
    flags: fn() -> Vec<flag_help::FlagHelp>,
    /// Runs the command with the arguments after its name, and returns the exit status.
    run: fn(&[OsString], &mut Terminal<'_>) -> u8,
}

/// Exit status when the agent has nothing of the given name.
const NOTHING_FOUND: u8 = 2;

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

impl Command {
    fn words(&self) -> usize {
        self.name.split(' ').count()
    }

    /// How many leading arguments may request help or the version. Verbatim arguments may not.
    fn own_args(&self, args: &[OsString], position: usize) -> usize {
        let behind = position + self.words();
        match (self.flag_style)(&args[behind..]) {
            FlagStyle::Verbatim | FlagStyle::NameThenVerbatim => {
                behind + args[behind..].iter().take_while(|arg| starts_with_dash(arg) && *arg != "--").count()
            }
            FlagStyle::Serf | FlagStyle::Own => args.len(),
        }
    }
}

/// The command with the longest name that matches the first arguments.
fn find(words: &[OsString]) -> Option<&'static Command> {
    COMMANDS
        .iter()
        .filter(|command| starts_with_name(words, command.name))
        .max_by_key(|command| command.words())
}

/// Whether the first arguments are the words of a command's name.
fn starts_with_name(words: &[OsString], name: &str) -> bool {
    name.split(' ').enumerate().all(|(at, part)| words.get(at).is_some_and(|word| word == part))
}

/// The error for `-h` or `--version` with a typographic dash, which must not run the command as if it were an argument.
fn pasted_help_flag(args: &[OsString]) -> Option<String> {
    args.iter().take_while(|arg| *arg != "--").filter_map(|arg| arg.to_str()).find_map(|word| {
        let meant = with_plain_dash(word).filter(|meant| flags::is_help_or_version(meant))?;
        Some(flags::typographic_dash_error(word, &meant))
    })
}

fn starts_with_dash(arg: &OsString) -> bool {
    arg.as_encoded_bytes().first() == Some(&b'-')
}

fn is_help(arg: &OsString) -> bool {
    ["-h", "-help", "--help"].iter().any(|help| arg == help)
}

/// Writes to stderr. If that fails, the status stays the same.
fn print_stderr(terminal: &mut Terminal<'_>, text: &str, status: u8) -> u8 {
    let _ = writeln!(terminal.stderr, "{text}");
    status
}

/// Parses a client command's flags and runs it. This is compiled once per command, so it stays thin.
fn run_client<F: Parser>(
    flag_style: FlagStyle,
    words: &[OsString],
    terminal: &mut Terminal<'_>,
    run: impl AsyncFnOnce(F, &mut Terminal<'_>) -> Result<u8, Failure>,
) -> u8 {
    let order = if flag_style == FlagStyle::Own { Order::Any } else { Order::First };
    let outcome = match flags::parse::<F>(words, order) {
        Ok(flags) => {
            warn_of_late_flags(flag_style, F::command, words, terminal);
            block_on(pin!(run(flags, terminal)))
        }
        Err(FlagError(Some(message))) if style::is_interactive() => {
            return brief_usage(&message, &flags::usage::<F>(), terminal);
        }
        Err(FlagError(message)) => {
            let status = report(flag_style, Failure::Usage(None), flags::usage::<F>, terminal);
            // After the usage, so that it has not scrolled out of sight.
            return message.map_or(status, |message| print_stderr(terminal, &message, status));
        }
    };
    outcome.unwrap_or_else(|failure| report(flag_style, failure, flags::usage::<F>, terminal))
}

fn warn_of_late_flags(
    flag_style: FlagStyle,
    command: fn() -> clap::Command,
    words: &[OsString],
    terminal: &mut Terminal<'_>,
) {
    let count = match flag_style {
        FlagStyle::Serf => usize::MAX,
        FlagStyle::NameThenVerbatim => 1,
        FlagStyle::Own | FlagStyle::Verbatim => return,
    };
    for flag in flags::late(command(), words, count) {
        terminal.warn(format_args!(
            "{flag} is treated as an argument, not a flag: flags must come first, before \
                                    all other arguments"
        ));
    }
}

fn block_on(command: Pin<&mut dyn Future<Output = Result<u8, Failure>>>) -> Result<u8, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::because("Cannot start the async runtime", error))?.block_on(command)
}

/// Prints a usage error for a person, to whom the full usage would hide it.
fn brief_usage(message: &str, usage: &str, terminal: &mut Terminal<'_>) -> u8 {
    let (message, synopsis) = (without_control_characters(message), usage.lines().next().unwrap_or_default());
    print_stderr(
        terminal,
        &format!("{}: {message}\n{synopsis}\nAdd -help to see all flags.", Style::Red.paint("Error")),
        1,
    )
}

/// Prints why a command failed, and returns the exit status.
fn report(flag_style: FlagStyle, failure: Failure, usage: fn() -> String, terminal: &mut Terminal<'_>) -> u8 {
    let (mut status, mut hint) = (1, None);
    let text = match failure {
        Failure::Line(line) => line,
        Failure::Hinted(line, given) => {
            hint = Some(given);
            line
        }
        Failure::Nothing(line) => {
            status = if is_consul_command() { 1 } else { NOTHING_FOUND };
            line
        }
        Failure::Usage(Some(message)) if style::is_interactive() => {
            return brief_usage(message, &usage(), terminal);
        }
        Failure::Usage(None) => usage(),
        // Serf prints the message first, where the usage pushes it out of sight.
        Failure::Usage(Some(message)) if flag_style == FlagStyle::Serf => {
            hint = Some(message);
            format!("{message}\n\n{}", usage())
        }
        Failure::Usage(Some(message)) => format!("{}\n{message}", usage()),
        Failure::Silent | Failure::Output => return 1,
    };
    let text = without_control_characters(&text);
    let shown = text.strip_prefix("Error").map_or(text.clone(), |rest| Style::Red.paint("Error") + rest);
    if flag_style == FlagStyle::Serf && !is_consul_command() {
        // A closed output cannot be reported.
        _ = terminal.line(&shown);
    } else {
        print_stderr(terminal, &shown, status);
    }
    match hint.or_else(|| hint_for_rpc_key(&text)) {
        Some(advice) => print_stderr(terminal, &format!("Hint: {advice}"), status),
        None => status,
    }
}

/// A hint for a missing or wrong key. Serf's RPC has no error codes: these two texts are part of the protocol.
fn hint_for_rpc_key(failure: &str) -> Option<&'static str> {
    let needs_key = [error_text::AUTHENTICATION_REQUIRED, error_text::INVALID_AUTHENTICATION_TOKEN];
    let needs_key = needs_key.iter().any(|end| failure.ends_with(end));
    needs_key.then_some(
        "the agent requires authentication; pass its 'rpc_auth' key in $TIDINGS_RPC_AUTH or with -rpc-auth, or an ACL token with \
         -token-file",
    )
}
