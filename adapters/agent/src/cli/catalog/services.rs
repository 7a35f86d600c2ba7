//! `services`: lists the services of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use clap::Parser;
use serde_json::Value;
use tidings_agent_command::connection::web::{DatacenterFlag, HttpFlags, typed};
use tidings_agent_command::terminal::{Failure, Terminal, no_words};
use tidings_client::discovery::Discovery;

use super::discovery::{Backend, all_instances};

#[derive(Debug, Parser)]
#[command(
    about = "Lists the services that are registered anywhere in the cluster, with their tags. If no HTTP\n  \
             address is set, the command queries the agent or discovery backend in $TIDINGS_DISCOVERY or\n  \
             $DISCOVERD, or else the local agent.",
    override_usage = "tidings services [options]"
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
    let services = match Backend::of(&flags.web, &flags.datacenter, terminal)? {
        Backend::Agent(client) => client.get("/v1/catalog/services").await?,
        Backend::Store(store) => with_tags(&store).await?,
    };
    let all: BTreeMap<String, Option<Vec<String>>> = typed(&services)?;
    let rows: Vec<_> =
        all.into_iter().map(|(name, tags)| vec![name, tags.unwrap_or_default().join(",")]).collect();
    format.list(terminal, &services, "SERVICE TAGS", &rows)
}

/// A backend's services as an agent would list them.
async fn with_tags(store: &Discovery) -> Result<Value, Failure> {
    let mut services = serde_json::Map::new();
    for name in store.services().await? {
        let view = store.list(all_instances(&name)).await?;
        let tags: BTreeSet<&str> =
            view.available().iter().flat_map(|it| &it.tags).map(String::as_str).collect();
        services.insert(name, tags.into_iter().collect());
    }
    Ok(services.into())
}
