//! `services`: lists the services of the cluster.

use std::collections::BTreeMap;

use clap::Parser;

use crate::cli::connection::web::{DatacenterFlag, HttpFlags, typed};
use crate::cli::terminal::{Failure, Terminal, no_words};

#[derive(Debug, Parser)]
#[command(
    about = "Lists the services that are registered anywhere in the cluster, with their tags. This command\n  \
             always queries an agent, even if $TIDINGS_DISCOVERY or $DISCOVERD selects another discovery\n  \
             backend. To query that backend, use `tidings watch`.",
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
    let services =
        flags.web.client(terminal)?.in_datacenter(&flags.datacenter).get("/v1/catalog/services").await?;
    let all: BTreeMap<String, Option<Vec<String>>> = typed(&services)?;
    let rows: Vec<_> =
        all.into_iter().map(|(name, tags)| vec![name, tags.unwrap_or_default().join(",")]).collect();
    format.list(terminal, &services, &rows)
}
