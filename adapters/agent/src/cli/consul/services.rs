//! `consul services`.

use clap::Parser;
use serde_json::{Map, Value, json};
use tidings_agent_catalog::Allowed;
use tidings_agent_command::connection::web::{ApiFlags, part};
use tidings_agent_command::flags::port;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_config::Defined;
use tidings_agent_runtime::util::quote::EscapedText;

use crate::cli::catalog::register::{read, stanzas};
use crate::cli::tag::pairs;

#[derive(Debug, Default, PartialEq, clap::Args)]
struct Service {
    /// Name of the service
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// ID of the instance; defaults to the name
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    /// Address of the instance; defaults to the node's
    #[arg(long, value_name = "ADDR")]
    address: Option<String>,
    /// Port of the instance
    #[arg(long, value_name = "PORT", value_parser = port)]
    port: Option<u16>,
    /// Must be empty, because the other kinds belong to the service mesh
    #[arg(long, value_name = "KIND")]
    kind: Option<String>,
    /// Tag of the instance; repeatable
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,
    /// Metadata of the instance; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    meta: Vec<String>,
    /// Another address, with or without a port; repeatable
    #[arg(long, value_name = "TAG=ADDR")]
    tagged_address: Vec<String>,
}

fn tagged_address((tag, text): (String, String)) -> Result<(String, Value), Failure> {
    let split = text.rsplit_once(':').filter(|(host, _)| !host.contains(':') || host.ends_with(']'));
    let (host, number) = split.unwrap_or((&text, "0"));
    let number = port(number).context("Error: Invalid port in -tagged-address")?;
    Ok((tag, json!({"Address": host.trim_matches(['[', ']']), "Port": number})))
}

#[derive(Debug, Parser)]
#[command(
    about = "Registers services with the agent, from flags or from files.",
    override_usage = "tidings consul services register [options] [FILE...]"
)]
pub(super) struct RegisterFlags {
    #[command(flatten)]
    service: Service,
    #[command(flatten)]
    api: ApiFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(super) async fn register(flags: RegisterFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let (client, service) = (flags.api.client(terminal)?, flags.service);
    if !flags.words.is_empty() && service == Service::default() {
        let mut definitions = Vec::new();
        for file in &flags.words {
            definitions.extend(read(file, &client, terminal).await?);
        }
        for definition in definitions {
            definition.register(&client, terminal).await?;
        }
        return Ok(0);
    }
    let name = service.name.filter(|_| flags.words.is_empty());
    let name = name.ok_or(Failure::Usage(Some("Specify either files, or -name and other flags.")))?;
    let addresses = pairs("tagged address", &service.tagged_address)?.into_iter().map(tagged_address);
    let body = json!({
        "Name": name,
        "ID": service.id,
        "Address": service.address,
        "Port": service.port,
        "Kind": service.kind,
        "Tags": service.tag,
        "Meta": pairs("metadata", &service.meta)?,
        "TaggedAddresses": addresses.collect::<Result<Map<_, _>, _>>()?,
    });
    client.put("/v1/agent/service/register", body.to_string()).await?;
    terminal.line(format_args!("Registered service: {}", EscapedText(&name))).map(|()| 0)
}

#[derive(Debug, Parser)]
#[command(
    about = "Removes an instance from the agent, or all that some files define.",
    override_usage = "tidings consul services deregister [options] [FILE...]"
)]
pub(super) struct DeregisterFlags {
    /// ID of the instance
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    #[command(flatten)]
    api: ApiFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(super) async fn deregister(flags: DeregisterFlags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    if flags.id.is_some() != flags.words.is_empty() {
        return Err(Failure::Usage(Some("Specify either files or -id.")));
    }
    let (client, mut ids) = (flags.api.client(terminal)?, Vec::from_iter(flags.id));
    for file in &flags.words {
        let defined = Defined::read(&stanzas(file)?, Allowed::ALL).context("Error")?;
        ids.extend(defined.services.keys().map(ToString::to_string));
    }
    for id in ids {
        client.put(&format!("/v1/agent/service/deregister/{}", part(&id)), String::new()).await?;
        terminal.line(format_args!("Deregistered service: {}", EscapedText(&id)))?;
    }
    Ok(0)
}
