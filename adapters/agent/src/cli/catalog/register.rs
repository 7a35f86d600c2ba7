//! `register`: registers instances at the agent, from a file or from flags; or a command, for as long as it runs.

use std::ffi::OsString;

use clap::Parser;
use serde_json::{Map, Value, json};
use tidings_client::discovery::Registration;
use tidings_core::Config;

use super::discovery::StoreFlag;
use super::keep;
use crate::catalog::{Allowed, SCRIPTS_OFF};
use crate::cli::connection::web::{HttpClient, HttpFlags};
use crate::cli::flags::{self, FlagStyle, Order, Switch as _, port};
use crate::cli::tag;
use crate::cli::terminal::{Context as _, Failure, Terminal};
use crate::config::{Defined, Definition, DefinitionKind, parse_as};
use crate::store::announce::RESERVED;
use crate::util::listen::NOWHERE;
use crate::util::quote::EscapedText;
use crate::util::{duration, text};

#[derive(Debug, Parser)]
#[command(
    about = "Registers service instances with the agent, from flags or from a JSON or HCL file. The file\n  \
             contains either one service definition or an object with a \"service\" or \"services\" key.\n  \
             `tidings register -keep -name=NAME [options] COMMAND...` runs a command and registers it as a\n  \
             service instance, with the agent or with the discovery backend given by -store. The instance\n  \
             stays registered until the command exits or tidings receives a termination signal. tidings\n  \
             forwards signals to the command, and exits with the command's exit status.",
    override_usage = "tidings register [options] [FILE]"
)]
pub(crate) struct Flags {
    /// Run the given command, and keep the instance registered until the command exits
    #[arg(long, switch = false)]
    keep: bool,
    #[command(flatten)]
    store: StoreFlag,
    /// Name of the service
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    name: String,
    /// ID of the instance; defaults to the service name, or to a random ID with -keep
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    id: String,
    /// Address of the instance; defaults to the node's address. If the discovery backend is not an agent, the default
    /// is $EXTERNAL_IP, $HOST or this host's address
    #[arg(long, value_name = "ADDR", default_value = "", hide_default_value = true)]
    address: String,
    /// Port of the instance
    #[arg(long, value_name = "PORT", default_value = "0", value_parser = port, hide_default_value = true)]
    port: u16,
    /// Tag of the instance; repeatable
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,
    /// Metadata of the instance; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    meta: Vec<String>,
    /// Add a TTL check that turns critical unless it is updated within this time. With -keep, this flag instead sets
    /// how long the instance stays registered without a heartbeat (15s by default)
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    ttl: String,
    /// Add an HTTP check that requests this URL
    #[arg(long, value_name = "URL", default_value = "", hide_default_value = true)]
    http: String,
    /// Add a TCP check that connects to this address
    #[arg(long, value_name = "ADDR", default_value = "", hide_default_value = true)]
    tcp: String,
    /// Initial status of the checks: passing, warning or critical (default)
    #[arg(long, value_name = "STATUS", default_value = "", hide_default_value = true)]
    status: String,
    /// Interval between HTTP or TCP checks
    #[arg(long, value_name = "TIME", default_value = "10s")]
    interval: String,
    #[command(flatten)]
    web: HttpFlags,
    #[arg(hide = true)]
    words: Vec<OsString>,
}

/// With `-keep`, flags precede the command, which may have flags of the same names.
pub(crate) fn flag_style(words: &[OsString]) -> FlagStyle {
    let is_keeping = flags::parse::<Flags>(words, Order::First).is_ok_and(|flags| flags.keep);
    if is_keeping { FlagStyle::Verbatim } else { FlagStyle::Own }
}

impl Flags {
    /// Whether none of the flags is about an instance.
    fn describe_nothing(&self) -> bool {
        let Flags { id, address, port, tag, meta, ttl, http, tcp, status, .. } = self;
        let texts = [id, address, ttl, http, tcp, status];
        texts.into_iter().all(String::is_empty) && *port == 0 && tag.is_empty() && meta.is_empty()
    }
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    if flags.keep {
        let service = registration(&flags)?;
        let discovery = flags.store.open(&flags.web, terminal)?;
        return keep::run(&discovery, service, &flags.name, &flags.words, terminal).await;
    }
    if flags.store.is_given() {
        return Err(Failure::Usage(Some(
            "-store requires -keep and a command, because the discovery backend removes an instance that sends no \
             heartbeats.",
        )));
    }
    let client = flags.web.client(terminal)?;
    let services = match (flags.words.as_slice(), flags.name.is_empty()) {
        ([file], true) if flags.describe_nothing() => read(&file.to_string_lossy(), &client).await?,
        ([_], true) => {
            return Err(Failure::Usage(Some("Define the service either in a file or with flags, not both.")));
        }
        ([], false) => vec![(String::new(), described(&flags)?)],
        _ => return Err(Failure::Usage(Some("Specify either a file or -name."))),
    };
    for (place, service) in services {
        let name =
            service.as_object().into_iter().flatten().find(|(key, _)| key.eq_ignore_ascii_case("name"));
        let name = name.map(|(_, name)| name.as_str().unwrap_or_default().to_owned()).unwrap_or_default();
        let registered = client.put("/v1/agent/service/register", service.to_string()).await;
        registered.map_err(|failure| match failure {
            Failure::Line(why) if !place.is_empty() => {
                Failure::Line(format!("Error in {place}: service '{}': {why}", EscapedText(&name)))
            }
            other => other,
        })?;
        terminal.line(format_args!("Registered service: {}", EscapedText(&name)))?;
    }
    Ok(0)
}

/// The instances of a file with their locations, if all of them can be registered.
async fn read(file: &str, client: &HttpClient) -> Result<Vec<(String, Value)>, Failure> {
    let services: Vec<Definition> = stanzas(file)?
        .into_iter()
        .map(|(key, value)| Definition { kind: DefinitionKind::Service, file: file.into(), key, value })
        .collect();
    let defined = Defined::read(&services, Allowed::ALL).map_err(|error| Failure::Line(error.to_string()))?;
    // A single registration is atomic anyway.
    if services.len() > 1
        && let Some(why) = find_refusal(&defined, client).await
    {
        return Err(Failure::Line(format!(
            "Error in '{file}': {}; nothing was registered",
            EscapedText(&why)
        )));
    }
    Ok(services.into_iter().map(|it| (it.place(), it.value)).collect())
}

/// Why the agent would refuse some of the instances, as far as it shows its limits. Consul shows none.
async fn find_refusal(defined: &Defined, client: &HttpClient) -> Option<String> {
    let agent = client.get("/v1/agent/self").await.ok()?;
    let count = |name: &str| agent["Stats"]["registry"][name].as_str()?.parse::<usize>().ok();
    let (held, max) = (count("own_records")?, count("own_records_max")?);
    let script = defined.checks.values().find(|check| check.probe.kind() == "script");
    if let Some(check) = script.filter(|_| agent["DebugConfig"]["EnableRemoteScriptChecks"] == false) {
        return Some(format!("check \"{}\": {SCRIPTS_OFF}", check.id));
    }
    let mut config = Config::lan(agent["Config"]["NodeName"].as_str()?, NOWHERE);
    config.registry.reserved = RESERVED.map(Into::into).into();
    for (what, command) in defined.commands() {
        if let Err(error) = command.validate(&config) {
            return Some(format!("{what}: {error}"));
        }
    }
    let services = client.get("/v1/agent/services").await.ok()?;
    let checks = client.get("/v1/agent/checks").await.ok()?;
    let new = defined.services.keys().filter(|id| services.get(&***id).is_none()).count()
        + defined.checks.keys().filter(|id| checks.get(&***id).is_none()).count();
    (new > max.saturating_sub(held)).then(|| {
        format!(
            "the agent has {held} registrations, and adding {new} more would exceed the limit of {max} \
             (timings.registry.own_records_max)"
        )
    })
}

/// The service objects of a file, with their keys.
fn stanzas(file: &str) -> Result<Vec<(String, Value)>, Failure> {
    let bytes = std::fs::read(file).map_err(|error| {
        Failure::Line(format!("Error reading '{file}': open {file}: {}", crate::util::errors::reason(&error)))
    })?;
    let failed = |error: &dyn std::fmt::Display| Failure::Line(format!("Error decoding '{file}': {error}"));
    let text = text::decode(&bytes).map_err(|error| failed(&error))?;
    if text.trim().is_empty() {
        return Err(failed(&"the file is empty"));
    }
    let value = parse_as(file.as_ref(), &text).map_err(|error| failed(&error))?;
    let Value::Object(mut object) = value else { return Err(failed(&"expected an object")) };
    let named = ["service", "services"].map(|key| (key, object.remove(key)));
    if named.iter().all(|(_, value)| value.is_none()) {
        return Ok(vec![("service".to_owned(), object.into())]);
    }
    if let Some(other) = object.keys().next() {
        let why = format!(
            "unexpected key '{other}'; remove it, because a file with a 'service' or 'services' key \
                           cannot have other top-level keys"
        );
        return Err(failed(&why));
    }
    let mut found = Vec::new();
    for (key, value) in named {
        match value {
            Some(Value::Array(list)) => {
                found.extend(list.into_iter().enumerate().map(|(index, it)| (format!("{key}[{index}]"), it)));
            }
            one => found.extend(one.map(|one| (key.to_owned(), one))),
        }
    }
    Ok(found)
}

fn described(flags: &Flags) -> Result<Value, Failure> {
    let Flags { name, id, address, port, tag, ttl, http, tcp, status, interval, .. } = flags;
    let mut service = Map::new();
    for (key, value) in [("Name", name), ("ID", id), ("Address", address)] {
        if !value.is_empty() {
            service.insert(key.to_owned(), json!(value));
        }
    }
    service.insert("Port".to_owned(), json!(port));
    service.insert("Tags".to_owned(), json!(tag));
    service.insert("Meta".to_owned(), json!(tag::pairs("metadata", &flags.meta)?));
    let probes = [("HTTP", http), ("TCP", tcp)].into_iter().filter(|(_, target)| !target.is_empty());
    let mut checks: Vec<Value> =
        probes.map(|(kind, target)| json!({ kind: target, "Interval": interval })).collect();
    if !ttl.is_empty() {
        checks.push(json!({ "TTL": ttl }));
    }
    if !status.is_empty() {
        if !["passing", "warning", "critical"].contains(&status.as_str()) {
            return Err(Failure::Usage(Some("The status must be passing, warning or critical.")));
        }
        if checks.is_empty() {
            return Err(Failure::Usage(Some("-status requires a check. Add one with -ttl, -http or -tcp.")));
        }
        checks.iter_mut().for_each(|check| check["Status"] = json!(status));
    }
    service.insert("Checks".to_owned(), checks.into());
    Ok(service.into())
}

/// The registration for `-keep`.
fn registration(flags: &Flags) -> Result<Registration, Failure> {
    let Flags { name, id, address, port, tag, ttl, http, tcp, status, .. } = flags;
    if name.is_empty() || flags.words.is_empty() {
        return Err(Failure::Usage(Some("-keep requires -name and a command.")));
    }
    if ![http, tcp, status].into_iter().all(String::is_empty) {
        return Err(Failure::Usage(Some(
            "-http, -tcp and -status cannot be used with -keep, which uses heartbeats instead of checks.",
        )));
    }
    let mut service = Registration::new(name, *port).id(id).host(address);
    if !ttl.is_empty() {
        service = service.ttl(duration::parse(ttl).context("Error: Invalid -ttl")?);
    }
    for (key, value) in tag::pairs("metadata", &flags.meta)? {
        service = service.attribute(key, value);
    }
    Ok(tag.iter().fold(service, Registration::tag))
}
