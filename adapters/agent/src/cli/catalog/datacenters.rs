//! `datacenters`: lists the datacenters that the agent knows.

use clap::Parser;
use tidings_agent_api::control_api::datacenters::{Datacenter, DatacenterList};
use tidings_agent_command::connection::rpc::{self, RpcFlags};
use tidings_agent_command::format::Format;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Failure, Terminal, no_words};

#[derive(Debug, Parser)]
#[command(
    about = "Lists the known datacenters: the local one first, then the others by round-trip time. Each row\n  \
             shows the name, the state (local, up, down or disputed), the estimated round-trip time (shown as\n  \
             200 ms until it has been measured), and the live gateways that this agent uses. The state is\n  \
             disputed if several clusters use the same datacenter name and none of them has a majority of the\n  \
             gateways. The command sends a test request to each datacenter, so it takes a few seconds if a\n  \
             datacenter is down.",
    override_usage = "tidings datacenters [options]"
)]
pub(crate) struct Flags {
    /// Output format: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    format: String,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = Format::parse(&flags.format)?;
    let client = flags.rpc.connect(terminal).await?;
    let answer: DatacenterList = rpc::operate(&client, "datacenters", &serde_json::json!({}))
        .await
        .map_err(|error| Failure::because("Error listing datacenters", error))?;
    let row = |it: &Datacenter| {
        let distance = if it.state == "up" { format!("{} ms", it.round_trip) } else { "-".to_owned() };
        vec![it.name.clone(), it.state.clone(), distance, it.gateways.join(",")]
    };
    format.print(terminal, &answer, || {
        table::with_headings(
            "DATACENTER STATUS RTT GATEWAYS",
            &answer.datacenters.iter().map(row).collect::<Vec<_>>(),
        )
    })
}
