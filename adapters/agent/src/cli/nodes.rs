//! `nodes`: lists the nodes of the catalog.

use std::collections::BTreeMap;

use clap::Parser;
use serde_json::Value;

use super::format::Format;
use super::table;
use super::terminal::{Failure, Terminal, no_words};
use super::web::{DatacenterFlag, HttpFlags, items, text, worst};

#[derive(Debug, Parser)]
#[command(
    about = "Lists the nodes of the catalog: agents, and those that agents registered.",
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
    let checks = client.get("/v1/health/state/any?filter=ServiceID%3D%3D%22%22").await?;
    let mut by_node: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for check in items(&checks) {
        by_node.entry(text(&check["Node"])).or_default().push(check.clone());
    }
    let rows: Vec<Vec<String>> = items(&nodes)
        .map(|node| {
            let name = text(&node["Node"]);
            let status = by_node.get(&name).map_or("external", |checks| worst(&Value::from(checks.clone())));
            vec![name, text(&node["Address"]), text(&node["Datacenter"]), status.to_owned()]
        })
        .collect();
    terminal.line(table::render(&rows))?;
    Ok(0)
}
