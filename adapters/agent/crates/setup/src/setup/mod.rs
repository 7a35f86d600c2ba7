//! `setup`: installs a bundle on this host, and starts or reloads its agent.

mod action;
mod agent;
mod config;
mod exposure;
mod keyring;
mod layout;
mod network;
mod outdated;
mod own_files;
mod plan;
pub(crate) mod record;
mod report;
mod route;
mod systemd;
mod wait;

use std::fs::{self, File};
use std::io;
use std::time::Duration;

use clap::Parser;
use tidings_agent_api::control_api::host_status::HostStatus;
use tidings_agent_api::control_api::reload::ReloadStatus;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_runtime::util::duration;
use tokio::time::timeout;

use self::action::Action;
use self::agent::{Agent, unresponsive};
use self::layout::Layout;
use self::outdated::{OutdatedBundle, warn_of_later_generation};
use self::plan::{Plan, make_config_dir};
use self::report::Patience;
use self::systemd::{Unit, systemctl};
use crate::bundle::Bundle;
use crate::document::{Document as _, DocumentError};
use crate::files::{self, failed};
use crate::{error, shell_word};

/// Time for the reload, and for the report. RPC has no timeout of its own.
const AGENT_TIME: Duration = Duration::from_secs(120);
/// Automation looks for this line.
const UNCHANGED: &str = "Nothing has changed";

#[derive(Debug, Parser)]
#[command(
    about = "Installs a bundle from `tidings init` in /etc/tidings, and starts or reloads the systemd service.\n  \
             The command checks everything first, and keeps your own configuration files. Repeating it changes\n  \
             nothing. Without -wait, it succeeds once the agent runs, even if the agent still waits for other\n  \
             hosts. If BUNDLE is -, the bundle is read from stdin.",
    override_usage = "tidings setup [options] BUNDLE"
)]
pub struct Flags {
    /// Install everything in this directory, without root or systemd, and print the command that starts the agent
    #[arg(long, value_name = "DIR")]
    dir: Option<String>,
    /// Only print what would change
    #[arg(long, switch = false)]
    dry_run: bool,
    /// Fail unless this host has joined, serves lookups and reaches the store within this time (for example, 2m)
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    wait: Option<Duration>,
    #[arg(hide = true)]
    words: Vec<String>,
}

fn read_bundle(path: &str) -> Result<Bundle, DocumentError> {
    if path == "-" { Bundle::read(&mut io::stdin()) } else { Bundle::read(&mut File::open(path)?) }
}

/// # Errors
/// The bundle is invalid or does not fit this host, the agent does not accept it, or the host does not work in time.
pub async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let [path] = &flags.words[..] else { return Err(Failure::Usage(Some("Specify exactly one bundle."))) };
    let bundle = read_bundle(path).context(&format!("Error reading {path}"))?;
    let layout = flags.dir.as_deref().map_or_else(Layout::of_package, Layout::in_dir)?;
    let unit = if flags.dir.is_none() { Some(systemd::unit().await?) } else { None };
    if flags.dry_run {
        if flags.wait.is_some() {
            terminal.warn("-dry-run does not wait");
        }
        return preview(&bundle, &layout, unit, terminal).await.map(|()| 0);
    }
    let action = install(&bundle, &layout, unit, terminal).await?;
    let Some(status) = verify(&bundle, &layout, action, flags.wait, terminal).await? else { return Ok(0) };
    match OutdatedBundle::find(&bundle, &status) {
        // A replaced token could control the whole cluster through this host. The cluster does not depend on an agent
        // that was down or had no peers, but any other may have clients.
        Some(why) if matches!(action, Action::Start | Action::StopAndStart(_)) => {
            systemctl(&["disable", "--now"]).await?;
            return Err(error(format_args!("the agent was stopped and disabled, because {why}")));
        }
        Some(why) if flags.wait.is_some() => return Err(error(why)),
        Some(why) => terminal.warn(why),
        None => warn_of_later_generation(&bundle, &status, terminal),
    }
    Ok(0)
}

/// Waits as far as asked, and prints what works. Returns the agent's status, if it has one.
async fn verify(
    bundle: &Bundle,
    layout: &Layout,
    action: Action,
    wait: Option<Duration>,
    terminal: &mut Terminal<'_>,
) -> Result<Option<HostStatus>, Failure> {
    if let Some(limit) = wait {
        let status = wait::until_working(bundle, layout, limit).await?;
        if OutdatedBundle::find(bundle, &status).is_none() {
            in_time(layout, report::print(bundle, layout, Patience::None, terminal)).await?;
        }
        return Ok(Some(status));
    }
    let patience = match action {
        Action::PrintCommand => return Ok(None),
        Action::Reload | Action::ReloadIfChanged => Patience::RunningAgent,
        _ => Patience::NewAgent,
    };
    let report = async {
        report::print(bundle, layout, patience, terminal).await?;
        let agent = Agent::connect(layout).await?;
        match action {
            Action::Start => agent.call("self-check").await.map(Some),
            // An agent that is still running 0.6.0 lacks this operation.
            _ => Ok(agent.try_call("self-check").await.ok()),
        }
    };
    in_time(layout, report).await
}

async fn in_time<T>(layout: &Layout, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    timeout(AGENT_TIME, work).await.map_err(|_| unresponsive(layout, "timed out"))?
}

fn installation(bundle: &Bundle, layout: &Layout) -> String {
    format!("generation {} of {} in {}", bundle.generation, bundle.file_name(), layout.config.display())
}

async fn preview(
    bundle: &Bundle,
    layout: &Layout,
    unit: Option<Unit>,
    terminal: &mut Terminal<'_>,
) -> Result<(), Failure> {
    let plan = Plan::new(bundle, layout, terminal).await?;
    let action = Action::choose(&plan, layout, unit).await?;
    let mut changes = plan.changes(layout);
    terminal.line(match changes.is_empty() {
        true => format!("Already installed: {}", installation(bundle, layout)),
        false => format!("Would install {}", installation(bundle, layout)),
    })?;
    changes.extend(unit.filter(|it| !it.is_enabled).map(|_| "enable the service".to_owned()));
    changes.extend(match action {
        Action::PrintCommand => None,
        Action::Start => Some("start the agent".to_owned()),
        Action::StopAndStart(reason) | Action::Restart(reason) => {
            Some(format!("restart the agent, because {reason}"))
        }
        Action::Reload => Some("reload the agent".to_owned()),
        Action::ReloadIfChanged => {
            let ask = async { has_changed_files(&Agent::connect(layout).await?, terminal).await };
            in_time(layout, ask).await?.then(|| "reload the agent, because its files have changed".to_owned())
        }
    });
    if changes.is_empty() {
        return terminal.line(UNCHANGED);
    }
    changes.iter().try_for_each(|change| terminal.line(format_args!("Would {change}")))
}

/// Writes the files, and makes the agent use them.
async fn install(
    bundle: &Bundle,
    layout: &Layout,
    unit: Option<Unit>,
    terminal: &mut Terminal<'_>,
) -> Result<Action, Failure> {
    if !layout.config.exists() {
        // The lock needs the directory, but a rejected bundle must leave nothing behind.
        let mut silent = Terminal { stdout: &mut io::sink(), stderr: &mut io::sink(), env: terminal.env };
        Action::choose(&Plan::new(bundle, layout, &mut silent).await?, layout, unit).await?;
        make_config_dir(layout)?;
    }
    let _lock = files::lock(&layout.config)?;
    let plan = Plan::new(bundle, layout, terminal).await?;
    let action = Action::choose(&plan, layout, unit).await?;
    let changes_files = !plan.changes(layout).is_empty();
    let enables = unit.is_some_and(|it| !it.is_enabled);
    match action {
        Action::StopAndStart(reason) => {
            terminal.line(format_args!("Stopping the agent, because {reason}"))?;
            systemctl(&["stop"]).await?;
        }
        Action::Restart(_) => {
            layout.read_only().make_dir(&layout.certificates())?;
            layout
                .read_only()
                .write(&layout.restart_marker(), "The next `tidings setup` restarts the agent.\n")?;
        }
        _ => {}
    }
    plan.install(layout)?;
    let state = if changes_files { "Installed" } else { "Already installed:" };
    terminal.line(format_args!("{state} {}", installation(bundle, layout)))?;
    if enables {
        systemctl(&["enable"]).await?;
    }
    let changes_agent = match action {
        Action::PrintCommand => false,
        Action::Reload | Action::ReloadIfChanged => in_time(layout, reload(action, layout, terminal)).await?,
        Action::Start | Action::StopAndStart(_) | Action::Restart(_) => {
            start(action, layout, terminal).await.map(|()| true)?
        }
    };
    if !(changes_files || enables || changes_agent) {
        terminal.line(UNCHANGED)?;
    }
    if action == Action::PrintCommand {
        print_command(bundle, layout, terminal)?;
    }
    Ok(action)
}

async fn start(action: Action, layout: &Layout, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
    let (verb, done) = match action {
        Action::Restart(reason) => ("restart", format!("Restarted the agent, because {reason}")),
        _ => ("start", "Started the agent".to_owned()),
    };
    systemctl(&[verb]).await?;
    let marker = layout.restart_marker();
    if marker.exists() {
        fs::remove_file(&marker).map_err(failed("remove", &marker))?;
    }
    Agent::connect(layout).await?;
    terminal.line(done)
}

/// Returns whether the agent was reloaded.
async fn reload(action: Action, layout: &Layout, terminal: &mut Terminal<'_>) -> Result<bool, Failure> {
    let agent = Agent::connect(layout).await?;
    if action == Action::ReloadIfChanged && !has_changed_files(&agent, terminal).await? {
        return Ok(false);
    }
    agent.call::<ReloadStatus>("reload").await?.warnings.iter().for_each(|warning| terminal.warn(warning));
    terminal.line("Reloaded the agent").map(|()| true)
}

/// The operator may have changed a file, or an earlier run may have ended before its reload.
async fn has_changed_files(agent: &Agent, terminal: &mut Terminal<'_>) -> Result<bool, Failure> {
    let ReloadStatus { warnings, has_changed_files } = agent.reload_status().await?;
    if has_changed_files == Some(true) {
        return Ok(true);
    }
    // A setting that needs a restart still needs it.
    warnings.iter().for_each(|warning| terminal.warn(warning));
    if has_changed_files.is_none() {
        terminal.warn(
            "the agent does not say whether it has loaded the current files, so it was not reloaded. Unless it has just \
             started, it runs an earlier version of Tidings, and needs a restart",
        );
    }
    Ok(false)
}

fn print_command(bundle: &Bundle, layout: &Layout, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
    if bundle.server.is_some() && !layout.bootstrap_file().exists() {
        terminal.line(match report::clock_note(bundle) {
            Some(note) if !plan::has_store_files(layout) => {
                format!("This server creates no new store. {note} {}", report::how_to_allow_store(layout))
            }
            _ => "This server uses the cluster's existing store, and creates no new one.".to_owned(),
        })?;
    }
    let [config, data] = [&layout.config, &layout.data].map(|dir| shell_word(dir.display()));
    terminal
        .line(format_args!("Start the agent with:\n  tidings agent -config-dir={config} -data-dir={data}"))
}
