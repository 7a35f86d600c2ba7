//! `rtt`: estimates the round-trip time between two members.

use clap::Parser;
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_runtime::util::quote::Quoted;
use tidings_client::protocol::Coordinate;

#[derive(Debug, Parser)]
#[command(
    about = "Estimates the round trip time between two members from their network coordinates. The second\n  \
             member defaults to the agent itself.",
    override_usage = "tidings rtt [options] node1 [node2]"
)]
pub(crate) struct Flags {
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let client = flags.rpc.connect(terminal).await?;
    let (first, second) = match flags.words.as_slice() {
        [first] => (first.clone(), own_name(&client).await?),
        [first, second] => (first.clone(), second.clone()),
        _ => return Err(Failure::Usage(Some("One or two node names must be specified"))),
    };
    let from = coordinate(&client, &first).await?;
    let to = coordinate(&client, &second).await?;
    let Some(rtt) = from.distance(&to) else {
        return Err(Failure::Line("The two nodes have incompatible network coordinates".to_owned()));
    };
    let millis = rtt.as_secs_f64() * 1e3;
    terminal.line(format_args!("Estimated {first} <-> {second} rtt: {millis:.3} ms"))?;
    Ok(0)
}

async fn own_name(client: &Client) -> Result<String, Failure> {
    let stats = client.stats().await.context("Error querying agent")?;
    let name = stats.get("agent").and_then(|agent| agent.get("name"));
    name.cloned().ok_or_else(|| Failure::Line("Error querying agent: no node name in response".to_owned()))
}

async fn coordinate(client: &Client, node: &str) -> Result<Coordinate, Failure> {
    let found = client.coordinate(node).await.context("Error querying agent")?;
    found.ok_or_else(|| Failure::Line(format!("Could not find a coordinate for node {}", Quoted(node))))
}
