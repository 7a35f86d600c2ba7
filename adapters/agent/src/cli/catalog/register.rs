//! `register`: registers instances at the agent, from a file or from flags; or a command, for as long as it runs.

use std::ffi::OsString;

use clap::Parser;
use serde_json::{Map, Value, json};
use tidings_agent_catalog::{Allowed, SCRIPTS_OFF, warning_of, warnings};
use tidings_agent_command::connection::web::{HttpClient, HttpFlags};
use tidings_agent_command::flags::{self, FlagStyle, Order, Switch as _, port};
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_config::{Defined, Definition, DefinitionKind, parse_as};
use tidings_agent_runtime::util::listen::NOWHERE;
use tidings_agent_runtime::util::quote::{EscapedText, Quoted};
use tidings_agent_runtime::util::{duration, text};
use tidings_agent_store::announce::RESERVED;
use tidings_client::discovery::Registration;
use tidings_core::Config;

use super::discovery::StoreFlag;
use super::keep;
use crate::cli::tag;

#[derive(Debug, Parser)]
#[command(
    about = "Registers service instances with the agent, from flags or from a JSON or HCL file. The file\n  \
             contains either one service definition, or the \"service\", \"services\", \"check\" and \"checks\"\n  \
             keys of an agent's configuration file.\n\n  \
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
    /// IP address or hostname of the instance, without a port; defaults to $EXTERNAL_IP, or else to the node's address.
    /// If the discovery backend is not an agent, the default is $EXTERNAL_IP, $HOST or this host's address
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
    if has_port(&flags.address) {
        return Err(Failure::Line(format!(
            "Error: -address {} includes a port; pass only the host to -address, and the port to -port",
            Quoted(&flags.address)
        )));
    }
    if let Some(address) =
        terminal.variable(&["EXTERNAL_IP"]).filter(|it| flags.address.is_empty() && has_port(it))
    {
        return Err(Failure::Line(format!(
            "Error: $EXTERNAL_IP is {}, which includes a port; set it to the host only",
            Quoted(&address)
        )));
    }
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
    let definitions = match (flags.words.as_slice(), flags.name.is_empty()) {
        ([file], true) if flags.describe_nothing() => {
            read(&file.to_string_lossy(), &client, terminal).await?
        }
        ([_], true) => {
            return Err(Failure::Usage(Some("Define the service either in a file or with flags, not both.")));
        }
        ([], false) => {
            let body = described(&flags)?;
            warning_of(&flags.address).into_iter().for_each(|warning| terminal.warn(warning));
            vec![Pending { kind: DefinitionKind::Service, place: None, body }]
        }
        _ => return Err(Failure::Usage(Some("Specify either a file or -name."))),
    };
    for mut definition in definitions {
        if definition.kind == DefinitionKind::Service {
            set_default_address(
                &mut definition.body,
                &terminal.variable(&["EXTERNAL_IP"]).unwrap_or_default(),
            );
        }
        definition.register(&client, terminal).await?;
    }
    Ok(0)
}

/// Whether an address has the form `HOST:PORT` or `[IPV6]:PORT`. A bare IPv6 address, a URL or a socket path does not.
fn has_port(address: &str) -> bool {
    let is_host = |host: &str| !host.contains(':') || host.ends_with(']');
    !address.contains('/') && address.rsplit_once(':').is_some_and(|(host, _)| is_host(host))
}

/// A service or a standalone check that is ready to be sent to the agent.
pub(crate) struct Pending {
    kind: DefinitionKind,
    /// Its file and key, for errors. `None` if it comes from flags.
    place: Option<String>,
    body: Value,
}

impl Pending {
    pub(crate) async fn register(
        self,
        client: &HttpClient,
        terminal: &mut Terminal<'_>,
    ) -> Result<(), Failure> {
        let kind = if self.kind == DefinitionKind::Service { "service" } else { "check" };
        let name =
            self.body.as_object().into_iter().flatten().find(|(key, _)| key.eq_ignore_ascii_case("name"));
        let name = EscapedText(name.and_then(|(_, name)| name.as_str()).unwrap_or_default());
        let registered = client.put(&format!("/v1/agent/{kind}/register"), self.body.to_string()).await;
        registered.map_err(|failure| match (failure, &self.place) {
            (Failure::Line(why), Some(place)) => {
                Failure::Line(format!("Error in {place}: {kind} '{name}': {why}"))
            }
            (other, _) => other,
        })?;
        terminal.line(format_args!("Registered {kind}: {name}"))
    }
}

/// Sets the address of a service definition that has none. An empty `address` changes nothing.
fn set_default_address(service: &mut Value, address: &str) {
    let Some(fields) = service.as_object_mut().filter(|_| !address.is_empty()) else { return };
    let key = fields.keys().find(|key| key.eq_ignore_ascii_case("address")).cloned();
    let field = fields.entry(key.unwrap_or_else(|| "Address".to_owned())).or_insert(Value::Null);
    if field.is_null() || *field == "" {
        *field = address.into();
    }
}

/// The definitions in a file, if all of them can be registered.
pub(crate) async fn read(
    file: &str,
    client: &HttpClient,
    terminal: &mut Terminal<'_>,
) -> Result<Vec<Pending>, Failure> {
    let definitions = stanzas(file)?;
    let defined =
        Defined::read(&definitions, Allowed::ALL).map_err(|error| Failure::Line(error.to_string()))?;
    // A single registration is atomic anyway.
    if definitions.len() > 1
        && let Some(why) = find_refusal(&defined, client).await
    {
        return Err(Failure::Line(format!(
            "Error in '{file}': {}; nothing was registered",
            EscapedText(&why)
        )));
    }
    defined.services.values().flat_map(warnings).for_each(|warning| terminal.warn(warning));
    let pending = |it: Definition| Pending { kind: it.kind, place: Some(it.place()), body: it.value };
    Ok(definitions.into_iter().map(pending).collect())
}

/// Why the agent would refuse some of the instances, as far as it shows its limits. Consul shows none.
async fn find_refusal(defined: &Defined, client: &HttpClient) -> Option<String> {
    let agent = client.get("/v1/agent/self").await.ok()?;
    let count = |name: &str| agent["Stats"]["registry"][name].as_str()?.parse::<usize>().ok();
    let (held, max) = (count("own_records")?, count("own_records_max")?);
    if let Some(why) = defined.api_rejection() {
        return Some(why);
    }
    let script = defined.checks.values().find(|check| matches!(check.probe.kind(), "script" | "docker"));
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
    let is_known =
        |id: &str| id.is_empty() || defined.services.contains_key(id) || services.get(id).is_some();
    if let Some(check) = defined.checks.values().find(|check| !is_known(&check.service_id)) {
        return Some(format!(
            "check \"{}\": the agent has no service with the ID \"{}\"",
            check.id, check.service_id
        ));
    }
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

/// The definitions in a file. Services come first, because a check may refer to one.
pub(crate) fn stanzas(file: &str) -> Result<Vec<Definition>, Failure> {
    /// As for the agent's configuration files.
    const MIB_MAX: u64 = 16;
    let bytes = tidings_agent_runtime::files::read_at_most(file.as_ref(), MIB_MAX).map_err(|error| {
        let text = format!(
            "Error reading '{file}': open {file}: {}",
            tidings_agent_runtime::util::errors::reason(&error)
        );
        if file.contains(['.', '/']) {
            Failure::Line(text)
        } else {
            Failure::Hinted(
                text,
                "an argument names a file. To name a service, use flags, as in -name=web -port=8080",
            )
        }
    })?;
    let failed = |error: &dyn std::fmt::Display| Failure::Line(format!("Error decoding '{file}': {error}"));
    let text = text::decode(&bytes).map_err(|error| failed(&error))?;
    if text.trim().is_empty() {
        return Err(failed(&"the file is empty"));
    }
    let value = parse_as(file.as_ref(), &text).map_err(|error| failed(&error))?;
    let Value::Object(mut object) = value else { return Err(failed(&"expected an object")) };
    let definition = |kind, key, value| Definition { kind, file: file.into(), key, value };
    let is_check = |key: &str| key.eq_ignore_ascii_case("check") || key.eq_ignore_ascii_case("checks");
    // Next to other keys, such as `name`, a check belongs to the one service that the file defines.
    let has_only_checks = !object.is_empty() && object.keys().all(|key| is_check(key));
    if !has_only_checks && !object.contains_key("service") && !object.contains_key("services") {
        return Ok(vec![definition(DefinitionKind::Service, "service".to_owned(), object.into())]);
    }
    let mut found = Vec::new();
    for (key, kind) in [
        ("service", DefinitionKind::Service),
        ("services", DefinitionKind::Service),
        ("check", DefinitionKind::Check),
        ("checks", DefinitionKind::Check),
    ] {
        let written = object.keys().find(|written| written.eq_ignore_ascii_case(key)).cloned();
        match written.and_then(|written| object.remove(&written)) {
            Some(Value::Array(list)) => {
                let items = list.into_iter().enumerate();
                found.extend(items.map(|(index, it)| definition(kind, format!("{key}[{index}]"), it)));
            }
            one => found.extend(one.map(|one| definition(kind, key.to_owned(), one))),
        }
    }
    match object.keys().next() {
        None => Ok(found),
        Some(other) => Err(failed(&format_args!(
            "unexpected key '{other}'; remove it, because a file with a 'service' or 'services' key can have only \
             'check' and 'checks' as other top-level keys"
        ))),
    }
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
