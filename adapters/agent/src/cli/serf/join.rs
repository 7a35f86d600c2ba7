//! `join`: enters a cluster.

use clap::Parser;
use serde_json::{Value, json};
use tidings_agent_command::connection::rpc::{self, RpcFlags};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, require_words};
use tidings_agent_config::SeedList;
use tidings_core::CommandError;

#[derive(Debug, Parser)]
#[command(
    about = "Tells a running agent to join a cluster by contacting one or more existing members. An address\n  \
             is HOST, HOST:PORT, NODE-NAME/HOST:PORT or srv=NAME. The port defaults to the agent's own\n  \
             gossip port.",
    override_usage = "tidings join [options] address ..."
)]
pub(crate) struct Flags {
    /// Replay user events that were sent before the join
    #[arg(long, switch = false)]
    replay: bool,
    /// Join the WAN pool, which connects datacenters; the agent must be a gateway (started with -wan-bind)
    #[arg(long, switch = false)]
    wan: bool,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    require_words(&flags.words, "At least one address to join must be specified.")?;
    // The agent checks this too, but older versions and Serf would log the address and look it up.
    let seeds = SeedList::of_command(&flags.words);
    if seeds.valid.is_empty() {
        return Err(Failure::because("Error joining the cluster", CommandError::Join(seeds.invalid)));
    }
    seeds.invalid.iter().for_each(|failure| terminal.warn(failure));
    let client = flags.rpc.connect(terminal).await?;
    let joined = if flags.wan {
        let request = json!({ "existing": seeds.valid, "wan": true });
        let answer: Value =
            rpc::operate(&client, "join", &request).await.context("Error joining the WAN pool")?;
        answer["num"].as_u64().unwrap_or(0)
    } else {
        client.join(seeds.valid, flags.replay).await.context("Error joining the cluster")? as u64
    };
    if joined == 0 {
        let why = "the agent reached only itself; specify the address of another cluster member";
        return Err(Failure::because("Error joining the cluster", why));
    }
    terminal.line(format_args!("Successfully joined cluster by contacting {joined} nodes."))?;
    Ok(0)
}
