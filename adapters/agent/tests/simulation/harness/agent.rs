//! The program on a turmoil host: `tidings agent` from its flags to its exit, without the banner.

use std::sync::{Arc, LazyLock};

use tidings_agent_config::{Flags, resolve};
use tidings_agent_daemon::agent::Agent;
use tidings_agent_daemon::agent::main_loop::{MainLoop, Outputs};
use tidings_agent_daemon::agent::signals::{AgentSignal, Signals};
use tidings_agent_runtime::log::{Console, Log};
use tokio::sync::mpsc;

use super::process::Process;

/// Each console has a thread, so all agents share one. Tests read the log instead.
static OUTPUTS: LazyLock<Outputs> = LazyLock::new(|| {
    let console = Console::start(std::io::sink()).unwrap();
    Outputs { out: console.clone(), errors: console }
});

pub(super) struct Launch {
    pub(super) process: Arc<Process>,
    pub(super) flags: Vec<String>,
    pub(super) log: Log,
    pub(super) signals: mpsc::UnboundedReceiver<AgentSignal>,
}

/// Never returns, because a host without an agent must still refuse connections.
pub(super) async fn boot(launch: Option<Launch>) -> turmoil::Result {
    if let Some(launch) = launch {
        Arc::clone(&launch.process).run(Box::pin(main(launch))).await;
    }
    std::future::pending().await
}

async fn main(Launch { flags, log, signals, .. }: Launch) {
    let flags = Flags::parse(flags).unwrap();
    let settings = flags.read().unwrap();
    let mut config = resolve(&settings, &mut |_| {}).unwrap();
    config.load_files(&mut |_| {}).unwrap();
    let agent = match Agent::start_on(false, &config, log.clone()).await {
        Ok(agent) => agent,
        Err(error) => return log.error("agent", format_args!("{error}")),
    };
    let main_loop = MainLoop {
        flags: &flags,
        outputs: &OUTPUTS,
        log,
        live: config.live.clone(),
        config: &config,
        settings,
    };
    main_loop.run_until_exit(agent, &mut Signals::Simulated(signals)).await;
}
