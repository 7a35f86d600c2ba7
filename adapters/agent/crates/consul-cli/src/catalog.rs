//! `consul catalog`.

use std::collections::BTreeMap;

use serde::Deserialize;
use tidings_agent_command::connection::web::part;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;

use crate::api::{data, pair, print_table, query};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    #[serde(rename = "ID")]
    id: String,
    node: String,
    address: String,
    datacenter: String,
    tagged_addresses: Option<BTreeMap<String, String>>,
    #[serde(alias = "NodeMeta")]
    meta: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NodeServices {
    services: BTreeMap<String, Service>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Service {
    service: String,
    tags: Option<Vec<String>>,
}

fn meta_parameters(pairs: &[(String, String)]) -> impl Iterator<Item = (&str, Option<String>)> {
    pairs.iter().map(|(key, value)| ("node-meta", Some(format!("{key}:{value}"))))
}

flags!(DatacentersFlags, "consul catalog datacenters [options]", "Lists the known datacenters." {});

pub async fn datacenters(flags: DatacentersFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    for name in api.get::<Vec<String>>("catalog/datacenters").await? {
        terminal.line(EscapedText(&name))?;
    }
    Ok(0)
}

flags!(NodesFlags, "consul catalog nodes [options]", "Lists the nodes in the catalog." {
    /// Show full IDs, tagged addresses and metadata
    #[arg(long, switch = false)]
    detailed: bool,
    /// Include only nodes that match; use @FILE for a file
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    /// Sort by round-trip time from this node, or from _agent
    #[arg(long, value_name = "NODE")]
    near: Option<String>,
    /// Include only nodes with this metadata; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    node_meta: Vec<(String, String)>,
    /// Include only nodes with this service
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
});

pub async fn nodes(flags: NodesFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    let path = flags
        .service
        .filter(|it| !it.is_empty())
        .map_or("nodes".to_owned(), |name| format!("service/{}", part(&name)));
    let filter = flags.filter.as_deref().map(data).transpose()?;
    let query = query(meta_parameters(&flags.node_meta).chain([("near", flags.near), ("filter", filter)]));
    let nodes: Vec<Node> = api.get(&format!("catalog/{path}{query}")).await?;
    if nodes.is_empty() {
        terminal.warn("no nodes match");
        return Ok(0);
    }
    let row = |it: Node| {
        if flags.detailed {
            let [addresses, meta] =
                [it.tagged_addresses, it.meta].map(|map| table::pairs(&map.unwrap_or_default(), ", "));
            vec![it.node, it.id, it.address, it.datacenter, addresses, meta]
        } else {
            vec![it.node, it.id.split('-').take(1).collect(), it.address, it.datacenter]
        }
    };
    let headings =
        if flags.detailed { "Node ID Address DC TaggedAddresses Meta" } else { "Node ID Address DC" };
    print_table(headings, nodes.into_iter().map(row), terminal)
}

flags!(ServicesFlags, "consul catalog services [options]", "Lists the services in the catalog." {
    /// Include only services on this node
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Include only nodes with this metadata; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    node_meta: Vec<(String, String)>,
    /// Show each service's tags
    #[arg(long, switch = false)]
    tags: bool,
});

pub async fn services(flags: ServicesFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let api = flags.common.api(terminal)?;
    let query = query(meta_parameters(&flags.node_meta));
    let mut services: BTreeMap<String, Option<Vec<String>>> = BTreeMap::new();
    if let Some(node) = flags.node.filter(|it| !it.is_empty()) {
        let found: Option<NodeServices> = api.get(&format!("catalog/node/{}{query}", part(&node))).await?;
        for Service { service, tags } in found.into_iter().flat_map(|it| it.services.into_values()) {
            services.entry(service).or_default().get_or_insert_default().extend(tags.unwrap_or_default());
        }
    } else {
        services = api.get(&format!("catalog/services{query}")).await?;
    }
    let Some(width) = services.keys().map(|name| name.chars().count() + 6).max() else {
        terminal.warn("no services match");
        return Ok(0);
    };
    let line = |(name, tags): (String, Option<Vec<String>>)| {
        let mut tags = tags.unwrap_or_default();
        tags.sort();
        format!(
            "{}\n",
            EscapedText(&if flags.tags { format!("{name:width$}{}", tags.join(",")) } else { name })
        )
    };
    terminal.line(services.into_iter().map(line).collect::<String>().trim_end()).map(|()| 0)
}
