//! `apps` and `routers`: list the apps of Blued's REST API, and their addresses.

use clap::{Args, Parser};
use tidings_agent_api::control_api::apps::AppJson;
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::format::Format;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, no_words};

#[derive(Debug, Args)]
struct ListFlags {
    /// Output format: json or text
    #[arg(long, value_name = "FORMAT", default_value = "json")]
    format: String,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

impl ListFlags {
    async fn open(&self, terminal: &Terminal<'_>) -> Result<(Format, Client), Failure> {
        no_words(&self.words)?;
        Ok((Format::parse(&self.format)?, self.rpc.connect(terminal).await?))
    }
}

#[derive(Debug, Parser)]
#[command(
    about = "Lists the apps that are registered with the agent through its Blued-compatible REST API. For each\n  \
             app, shows the services that it provides and the services that it consumes.",
    override_usage = "tidings apps [options]"
)]
pub(crate) struct AppsFlags {
    #[command(flatten)]
    list: ListFlags,
}

pub(crate) async fn apps(flags: AppsFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let (format, client) = flags.list.open(terminal).await?;
    let apps = client.apps().await.context("Error retrieving apps")?;
    let row = |app: &AppJson| {
        let provides = format!("provides: {}", app.providers.join(","));
        vec![app.addr.clone(), provides, format!("consumes: {}", app.consumers.join(","))]
    };
    format.print(terminal, &apps, || {
        table::sorted("APP PROVIDES CONSUMES", &apps.iter().map(row).collect::<Vec<_>>())
    })
}

#[derive(Debug, Parser)]
#[command(
    about = "Lists the active addresses of each service, and the node that each address belongs to. Blued\n  \
             calls this list the router table.",
    override_usage = "tidings routers [options]"
)]
pub(crate) struct RoutersFlags {
    #[command(flatten)]
    list: ListFlags,
}

pub(crate) async fn routers(flags: RoutersFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let (format, client) = flags.list.open(terminal).await?;
    let routers = client.routers().await.context("Error retrieving routers")?;
    let rows = routers.iter().flat_map(|router| {
        router.addrs.iter().map(|it| vec![router.service.clone(), it.node.clone(), it.addr.clone()])
    });
    format.print(terminal, &routers, || table::sorted("SERVICE NODE ADDRESS", &rows.collect::<Vec<_>>()))
}
