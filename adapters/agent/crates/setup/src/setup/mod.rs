//! `setup`: installs a bundle on this host, and starts or reloads its agent.

mod config;
mod layout;
mod network;
mod own_files;
mod plan;
mod record;
mod report;
mod route;
mod systemd;

use std::fs::File;
use std::io;
use std::time::Duration;

use clap::Parser;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_member::persist::data_dir::DataDir;
use tokio::time::timeout;

use self::layout::Layout;
use self::plan::{Plan, make_config_dir};
use self::report::{Agent, unresponsive};
use self::systemd::systemctl;
use crate::bundle::Bundle;
use crate::document::{Document as _, DocumentError};
use crate::{error, files, shell_word};

/// Time for the reload and the report. RPC has no timeout of its own.
const AGENT_TIME: Duration = Duration::from_secs(120);

#[derive(Debug, Parser)]
#[command(
    about = "Installs a bundle from `tidings init` in /etc/tidings, and starts or reloads the systemd service.\n  \
             The command checks everything first, keeps your own configuration files, and is safe to repeat.\n  \
             It succeeds once the agent runs, even if the agent still waits for other hosts. If BUNDLE is -,\n  \
             the bundle is read from stdin.",
    override_usage = "tidings setup [options] BUNDLE"
)]
pub struct Flags {
    /// Install everything in this directory, without root or systemd, and print the command that starts the agent
    #[arg(long, value_name = "DIR")]
    dir: Option<String>,
    #[arg(hide = true)]
    words: Vec<String>,
}

fn read_bundle(path: &str) -> Result<Bundle, DocumentError> {
    if path == "-" { Bundle::read(&mut io::stdin()) } else { Bundle::read(&mut File::open(path)?) }
}

/// # Errors
/// The bundle is invalid or does not fit this host, or the agent does not accept it.
pub async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let [path] = &flags.words[..] else { return Err(Failure::Usage(Some("Specify exactly one bundle."))) };
    let bundle = read_bundle(path).context(&format!("Error reading {path}"))?;
    let layout = flags.dir.as_deref().map_or_else(Layout::of_package, Layout::in_dir)?;
    let uses_systemd = flags.dir.is_none();
    let is_active = uses_systemd && systemd::is_active().await?;
    if !layout.config.exists() {
        // The lock needs the directory, but a rejected bundle must leave nothing behind.
        Plan::new(
            &bundle,
            &layout,
            &mut Terminal { stdout: &mut io::sink(), stderr: &mut io::sink(), env: terminal.env },
        )
        .await?;
        make_config_dir(&layout)?;
    }
    let _lock = files::lock(&layout.config)?;
    let plan = Plan::new(&bundle, &layout, terminal).await?;
    let is_running = DataDir::is_locked(&layout.data).map_err(files::failed("open", &layout.data))?;
    if uses_systemd && is_running && !is_active {
        return Err(error(format_args!(
            "an agent that systemd did not start is using {}. Stop it first",
            layout.data.display()
        )));
    }
    match plan.restart_reason {
        Some(reason) if is_active => {
            terminal.line(format_args!("Stopping the agent, because {reason}"))?;
            systemctl(&["stop"]).await?;
        }
        Some(reason) if is_running => {
            return Err(error(format_args!(
                "the agent must be restarted, because {reason}. Stop it, and run this command again"
            )));
        }
        _ => {}
    }
    let state = if plan.install(&layout)? { "Installed" } else { "Already installed:" };
    terminal.line(format_args!(
        "{state} generation {} of {} in {}",
        bundle.generation,
        bundle.file_name(),
        layout.config.display()
    ))?;
    if uses_systemd {
        systemctl(&["enable", "--now"]).await?;
    } else if !is_running {
        let [config, data] = [&layout.config, &layout.data].map(|dir| shell_word(dir.display()));
        if bundle.server.is_some() && !layout.bootstrap_file().exists() {
            terminal.line("This server uses the cluster's existing store, and creates no new one.")?;
        }
        terminal.line(format_args!(
            "Start the agent with:\n  tidings agent -config-dir={config} -data-dir={data}"
        ))?;
        return Ok(0);
    }
    let apply = async {
        let agent = Agent::connect(&layout).await?;
        // Even if no file has changed, because an earlier run may have ended before its reload.
        let reloads = (is_active || is_running) && plan.restart_reason.is_none();
        if reloads {
            agent.reload(terminal).await?;
        }
        terminal.line(if reloads { "Reloaded the agent" } else { "Started the agent" })?;
        agent.report(&bundle, &layout, !reloads, terminal).await
    };
    timeout(AGENT_TIME, apply).await.map_err(|_| unresponsive(&layout, "timed out"))?.map(|()| 0)
}
