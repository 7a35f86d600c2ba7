//! `nodes`: lists the nodes of the catalog.

use std::collections::BTreeMap;

use clap::Parser;
use tidings_agent_command::connection::web::{DatacenterFlag, HttpFlags, typed};
use tidings_agent_command::format::Format;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Failure, Terminal, no_words};
use tidings_client::consul::{Check, Node, worst};

#[derive(Debug, Parser)]
#[command(
    about = "Lists the nodes in the catalog, including external nodes that were registered through an agent.",
    override_usage = "tidings nodes [options]"
)]
pub(crate) struct Flags {
    #[command(flatten)]
    web: HttpFlags,
    #[command(flatten)]
    datacenter: DatacenterFlag,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = flags.web.format()?;
    let client = flags.web.client(terminal)?.in_datacenter(&flags.datacenter);
    let nodes = client.get("/v1/catalog/nodes").await?;
    if format == Format::Json {
        return format.print(terminal, &nodes, String::new);
    }
    // Node checks only, without service checks.
    let checks: Vec<Check> = client.get_as("/v1/health/state/any?filter=ServiceID%3D%3D%22%22").await?;
    let mut by_node: BTreeMap<String, Vec<Check>> = BTreeMap::new();
    for check in checks {
        by_node.entry(check.node.clone()).or_default().push(check);
    }
    let row = |node: Node| {
        let status = by_node.get(&node.name).map_or("external", |checks| worst(checks).as_str());
        vec![node.name, node.address, node.datacenter, status.to_owned()]
    };
    let rows: Vec<_> = typed::<Vec<Node>>(&nodes)?.into_iter().map(row).collect();
    terminal.line(table::sorted("NODE ADDRESS DATACENTER STATUS", &rows))?;
    Ok(0)
}
