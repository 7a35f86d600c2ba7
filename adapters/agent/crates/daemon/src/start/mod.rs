//! Starts an agent: [`Agent::start`] inside a program, [`run`] as the command `tidings agent`.

mod address;
mod banner;
pub mod check;
mod second;
mod supervisor;

use std::ffi::OsString;
use std::fmt::Display;
use std::time::Duration;

use tidings_agent_catalog::join_state::JoinMethod;
use tidings_agent_config::{
    FlagError, Flags, Invocation, LogFormatArguments, RejectedFlags, SeedList, Settings, resolve_with_levels,
};
pub use tidings_agent_member::persist::DataError;
use tidings_agent_runtime::log::{Console, Format, Level, Log, Syslog};
use tidings_agent_runtime::task;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::child_process;
use tidings_agent_runtime::util::flag_syntax::{is_consul_command, is_named_consul};
use tidings_core::CommandError;
use tidings_tokio::Error;

pub use self::address::{default_address, is_in_snapshot};
use self::check::Scope;
use self::supervisor::PidFile;
pub use crate::agent::Agent;
pub use crate::agent::error::{Interface, Refused, ReloadError, ServicesError, StartError};
use crate::agent::main_loop::{MainLoop, Outputs, leave_during_join};
use crate::agent::signals::{self, AgentSignal, Signals};

/// Time for the last output to be read.
const LAST_OUTPUT: Duration = Duration::from_secs(1);
/// Time for the remaining tasks to be dropped, which removes socket files and ends script checks. A pending DNS lookup
/// must not delay the exit for longer.
const LAST_TASKS: Duration = Duration::from_secs(1);
/// The largest snapshot that the node loads.
const SNAPSHOT_MIB_MAX: u64 = 256;
const FLAGS_HINT: &str = "Run `tidings agent -help` to list the flags";

/// Runs `tidings agent` with these arguments, and returns the exit status.
#[must_use]
pub fn run(words: &[OsString]) -> u8 {
    run_scoped(words, Scope::Start)
}

/// Runs `consul validate`, whose arguments have been translated to those of `-check-config`.
pub fn validate(words: &[OsString]) -> u8 {
    run_scoped(words, Scope::Configuration)
}

fn run_scoped(words: &[OsString], scope: Scope) -> u8 {
    // Consul's `validate` prints only its success on stdout.
    let uses_stderr = scope == Scope::Configuration && is_consul_command();
    let out = if uses_stderr { Console::start(std::io::stderr()) } else { Console::start(std::io::stdout()) };
    let outputs = out.and_then(|out| Ok(Outputs { out, errors: Console::start(std::io::stderr())? }));
    let outputs = match outputs {
        Ok(outputs) => outputs,
        Err(error) => {
            eprintln!("cannot start: {error}");
            return 1;
        }
    };
    let status = run_with(words, scope, &outputs);
    outputs.errors.finish(LAST_OUTPUT);
    outputs.out.finish(LAST_OUTPUT);
    status
}

fn run_with(words: &[OsString], scope: Scope, outputs: &Outputs) -> u8 {
    let lossy = || words.iter().map(|word| word.to_string_lossy());
    let log_format = LogFormatArguments::scan(lossy());
    if log_format.has_json_flag() {
        outputs.use_json();
    }
    // An error that prevents reading the settings must still be printed in the format that the files ask for.
    let use_format_of_files = || {
        if log_format.files_ask_for_json() {
            outputs.use_json();
        }
    };
    if let Some(at) = words.iter().position(|word| word.to_str().is_none()) {
        use_format_of_files();
        outputs.out.error(&format!("Argument {} is not valid UTF-8", at + 1));
        return 1;
    }
    let invocation = Invocation {
        is_named_consul: is_named_consul(),
        is_validation: scope == Scope::Configuration,
        variable: &|name| std::env::var(name).ok(),
    };
    let flags = match Flags::parse_with_hint(lossy(), invocation) {
        Ok(flags) => flags,
        Err(error) => {
            use_format_of_files();
            return refuse(outputs, &error);
        }
    };
    if flags.is_check() {
        return check::run(&flags, scope, outputs);
    }
    let settings = match flags.read() {
        Ok(settings) => settings,
        Err(error) => {
            use_format_of_files();
            report(outputs, &error, error.hint());
            return 1;
        }
    };
    if settings.log_json {
        outputs.use_json();
    }
    outputs.use_log_file(&settings);
    // These threads serve clients. The agent starts another one for its node.
    let mut pool = tokio::runtime::Builder::new_multi_thread();
    let runtime = match pool.worker_threads(bulk::THREADS).thread_name("clients").enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            outputs.out.error(&format!("Failed to start the Serf agent: {error}"));
            return 1;
        }
    };
    let status = match runtime.block_on(start_and_run(&flags, settings, outputs)) {
        Ok(status) => status,
        Err(error) => {
            report(outputs, &error, error.hint());
            1
        }
    };
    runtime.shutdown_timeout(LAST_TASKS);
    status
}

/// Prints an error on stdout, as Serf does, and below it a hint on stderr. It blocks, so no node may be running.
fn report(outputs: &Outputs, error: &dyn Display, hint: Option<String>) {
    if let Some(hint) = outputs.error(error, hint) {
        outputs.out.flush(LAST_OUTPUT);
        outputs.errors.plain(&hint);
        outputs.errors.flush(LAST_OUTPUT);
    }
}

fn refuse(outputs: &Outputs, rejected: &RejectedFlags) -> u8 {
    match &rejected.error {
        FlagError::Help => {
            outputs.errors.set_format(Format::Text);
            outputs.errors.plain(Flags::usage().trim_end());
            0
        }
        FlagError::Usage(problem) if outputs.out.format() == Format::Json => {
            report(outputs, problem, Some(FLAGS_HINT.to_owned()));
            1
        }
        FlagError::Usage(problem) => {
            report(
                outputs,
                &format_args!("Usage: tidings agent [options]\n{FLAGS_HINT}"),
                Some(problem.clone()),
            );
            1
        }
        FlagError::Value(problem) => {
            report(outputs, problem, rejected.hint.map(str::to_owned));
            1
        }
    }
}

/// Runs an agent until it stops, and returns the exit status.
async fn start_and_run(flags: &Flags, settings: Settings, outputs: &Outputs) -> Result<u8, StartError> {
    if std::process::id() == 1 {
        task::spawn(child_process::reap_orphans());
    }
    let console = &outputs.out;
    if settings.consul.is_on {
        console.headline(
            "Running Consul's configuration in Tidings; `tidings migrate config` prints the translation",
        );
    }
    let mut config =
        resolve_with_levels(&settings, &mut |level, notice| console.headline_with(level, notice, &[]))?;
    check_start_join(&settings)?;
    PidFile::check(&settings)?;
    if flags.has_secret() && config.registry.access.tokens.is_some() {
        console.warning(
            "Warning: other users on this host can see -http-token in the process list; set \
                       'http_token' in a configuration file instead",
        );
    }
    let log = Log::new(config.live.log_level.clone().unwrap_or(Level::Info), Some(console.clone()));
    if let Some(facility) = config.syslog {
        task::spawn(Syslog::new(facility).follow(log.clone()));
    }
    banner::starting(console);
    if console.format() == Format::Json {
        // There is no multi-line banner to keep together, and records should be in the order of their timestamps.
        log.release();
    }
    let mut write_log = |level, line: String| log.write(level, "agent", format_args!("{line}"));
    config.load_files_at(&mut write_log).map_err(StartError::Files)?;
    let mut signals = Signals::listen().map_err(StartError::Signals)?;
    tokio::select! {
        biased;
        () = address::prepare_network(&mut config, console) => {}
        _ = termination(&mut signals) => return Ok(signals::exit_status()),
    }
    banner::log_start(console, &log, &config);
    let agent = match Agent::start_on(false, &config, log.clone()).await {
        Ok(agent) => agent,
        Err(error) => {
            report(outputs, &error, second::hint(&error, flags, &config).or_else(|| error.hint()));
            return Ok(1);
        }
    };
    banner::running(console, &config, &agent);
    address::explain(&config, agent.control().node().advertised(), &log);

    if !config.start_join.is_empty() {
        let replay = config.replay_on_join;
        console.headline(&format!("Joining cluster...(replay: {replay})"));
        let seeds = SeedList::validated(config.start_join.clone());
        let joined = tokio::select! {
            joined = agent.control().join_by(JoinMethod::StartJoin, seeds, replay) => joined,
            signal = termination(&mut signals) => {
                let has_left = leave_during_join(signal, &agent, &config, &mut signals).await;
                agent.shutdown(has_left).await;
                return Ok(signals::exit_status());
            }
        };
        match joined {
            Ok(joined) => {
                console.detail(&format!("Join completed. Synced with {} initial agents", joined.contacted))
            }
            // Lets all members, including the first, use the same seed list.
            Err(Error::Command(CommandError::OnlyItself(_))) => {
                console.detail("No other agents found yet; this agent is the first member of the cluster");
            }
            Err(error) => {
                // The log is still being held back, and has the commands' error output.
                if !config.seed_commands.is_empty() {
                    log.release();
                }
                agent.shutdown(false).await;
                return Err(StartError::Join(error));
            }
        }
    }
    // Last, so that an agent that fails to start leaves the file of a running one alone.
    let _pid_file = match PidFile::write(&settings) {
        Ok(file) => file,
        Err(error) => {
            agent.shutdown(false).await;
            return Err(error);
        }
    };
    task::spawn(supervisor::notify_when_ready(agent.control().clone()));
    banner::suggest_commands(console, &settings, &config, &agent);
    console.plain("");
    console.headline("Log data will now stream in as it occurs:");
    console.plain("");
    log.release();
    let main_loop = MainLoop { flags, outputs, log, live: config.live.clone(), config: &config, settings };
    Ok(main_loop.run_until_exit(agent, &mut signals).await)
}

/// An agent must not run alone if it was told to join at start.
///
/// # Errors
/// `start_join` has only invalid addresses.
fn check_start_join(settings: &Settings) -> Result<(), StartError> {
    let seeds = SeedList::of_setting("start_join", &settings.start_join);
    if seeds.valid.is_empty() && !seeds.invalid.is_empty() {
        return Err(StartError::Join(CommandError::Join(seeds.invalid).into()));
    }
    Ok(())
}

/// Waits for a signal that ends the agent.
async fn termination(signals: &mut Signals) -> AgentSignal {
    loop {
        if let signal @ (AgentSignal::Interrupt | AgentSignal::Terminate) = signals.next().await {
            return signal;
        }
    }
}
