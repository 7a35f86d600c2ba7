//! Parses and validates registrations before they reach the registry (`adapters/agent/docs/http.md#services`).

mod check;

use std::collections::BTreeSet;
use std::net::IpAddr;

use tidings_agent_runtime::util::quote::Quoted;
use tidings_core::registry::check::{CheckSpec, OUTPUT_MAX};
use tidings_core::registry::service::{Address, Meta, Service, Text, Weights};

pub use self::check::{base_action, lone_check};
use super::decode::{DecodeError, Fields, Names};
use super::unsupported::{self, NO_MESH, Unsupported};

/// Response fields that clients send back, which are ignored.
const READ_ONLY: &[&str] = &["Datacenter", "ContentHash", "CreateIndex", "ModifyIndex"];
/// Names under which the catalog shows the fields of an instance, and their names in a registration.
const SHOWN_AS: &[(&str, &str)] = &[
    ("Service", "Name"),
    ("ServiceName", "Name"),
    ("ServiceID", "ID"),
    ("ServiceTags", "Tags"),
    ("ServiceAddress", "Address"),
    ("ServiceTaggedAddresses", "TaggedAddresses"),
    ("ServicePort", "Port"),
    ("ServiceMeta", "Meta"),
    ("ServiceWeights", "Weights"),
    ("ServiceEnableTagOverride", "EnableTagOverride"),
];

/// Why a registration is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistrationError {
    /// 400 `Request decode failed: ...`.
    Body(DecodeError),
    /// 400 with this message.
    Invalid(String),
    /// 400: the port is out of range.
    Port(i64),
    /// 400: a check has an unknown initial status.
    Status,
    /// 500 with this message.
    Refused(String),
    /// 500: checks may not run programs.
    ScriptsOff,
    /// An error in a part of the registration, named as in a configuration file.
    In(String, Box<RegistrationError>),
}

impl RegistrationError {
    fn within(self, location: &str) -> RegistrationError {
        RegistrationError::In(location.to_owned(), Box::new(self))
    }

    /// The message for configuration files, prefixed with the location.
    pub fn in_a_file(&self) -> String {
        match self {
            RegistrationError::Body(error) => error.in_a_file(),
            RegistrationError::Invalid(message) | RegistrationError::Refused(message) => message.clone(),
            RegistrationError::Port(port) => {
                format!("Invalid Port {port}: must be a number from 1 to 65535")
            }
            RegistrationError::Status => "Status for checks must 'passing', 'warning', 'critical'".to_owned(),
            RegistrationError::ScriptsOff => {
                "Scripts are disabled on this agent; to enable, set 'enable_local_script_checks' or \
                                'enable_script_checks' to true"
                    .to_owned()
            }
            RegistrationError::In(location, bad) => format!("{location}: {}", bad.in_a_file()),
        }
    }
}

impl From<DecodeError> for RegistrationError {
    fn from(error: DecodeError) -> Self {
        RegistrationError::Body(error)
    }
}

fn message(text: impl Into<String>) -> RegistrationError {
    RegistrationError::Invalid(text.into())
}

/// Applies the HTTP API's rule for unsupported input, and returns the warnings for what it tolerates.
pub fn reject(found: impl IntoIterator<Item = Unsupported>) -> Result<Vec<String>, RegistrationError> {
    let decide =
        |it: Unsupported| if it.is_rejected() { Err(message(it.to_string())) } else { Ok(it.to_string()) };
    found.into_iter().map(decide).collect()
}

#[derive(Clone, Debug, PartialEq)]
pub struct Registration {
    pub id: Text,
    pub service: Service,
    pub checks: Vec<CheckSpec>,
    /// What the service and its checks ask for in vain.
    pub unsupported: Vec<Unsupported>,
}

/// What may be registered at this agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowed {
    /// Checks that run programs.
    pub scripts: bool,
    /// Bytes of check output that are stored, [`OUTPUT_LIMIT`](Self::OUTPUT_LIMIT) at most.
    pub output_max: usize,
}

impl Default for Allowed {
    fn default() -> Self {
        Allowed { scripts: false, output_max: OUTPUT_MAX }
    }
}

impl Allowed {
    /// Hard limit on check output in bytes: it must fit into a record.
    pub const OUTPUT_LIMIT: usize = 64 << 10;
    /// The most permissive setting.
    pub const ALL: Allowed = Allowed { scripts: true, output_max: Self::OUTPUT_LIMIT };
}

/// Reads a service with its checks.
pub fn service(mut fields: Fields, allowed: Allowed) -> Result<Registration, RegistrationError> {
    SHOWN_AS.iter().for_each(|(shown, name)| fields.rename(shown, name));
    let name = fields.text(&["Name"])?;
    let id = Some(fields.text(&["ID"])?).filter(|id| !id.is_empty()).unwrap_or_else(|| name.clone());
    let tags = fields.texts(&["Tags"])?;
    let address = fields.text(&["Address"])?;
    let port = port(&mut fields)?;
    let tagged = tagged_addresses(&mut fields)?;
    let meta = fields.pairs(&["Meta"])?;
    let weights = weights(&mut fields)?;
    let enable_tag_override = fields.boolean(&["EnableTagOverride", "enable_tag_override"])?;
    // Clients that serialise complete structs send an empty check.
    let mut one = fields.objects(&["Check"])?;
    one.retain(|check| !check.is_blank());
    let alone = one.len() == 1;
    let named = |key: &str, index| if alone { key.to_owned() } else { format!("{key}[{index}]") };
    let one = one.into_iter().enumerate().map(|(location, fields)| (named("check", location), fields));
    let several = fields.objects(&["Checks"])?.into_iter().enumerate();
    let several = several.map(|(index, fields)| (format!("checks[{index}]"), fields));
    let checks: Vec<(String, Fields)> = one.chain(several).collect();
    let kind = fields.text(&["Kind"])?;
    let mut unsupported = unsupported::scope(&mut fields);
    unsupported.extend(unsupported::mesh(&mut fields, &kind));
    unsupported.extend(unsupported::locality(&mut fields));
    fields.take(&["Token"]);
    fields.done(READ_ONLY)?;
    if name.is_empty() {
        return Err(message("Missing service name"));
    }
    for (what, text) in [("name", &name), ("ID", &id)] {
        if text.chars().any(char::is_control) {
            return Err(message(format!(
                "Service {what} {} contains control characters, which are not allowed in URL paths",
                Quoted(text)
            )));
        }
    }
    if matches!(&*address, "0.0.0.0" | "::" | "[::]") {
        return Err(message("Invalid service address"));
    }
    if kind == "connect-proxy" {
        return Err(message(format!("Invalid Kind: connect-proxy services are not supported: {NO_MESH}")));
    }
    check_meta(&meta).map_err(|what| message(format!("Invalid Service Meta: {what}")))?;
    let several = checks.len() > 1;
    let checks = checks
        .into_iter()
        .enumerate()
        .map(|(location, (key, fields))| {
            let default =
                if several { format!("service:{id}:{}", location + 1) } else { format!("service:{id}") };
            let spec = check::read(fields, &["CheckID", "check_id", "ID"], false, allowed, &mut unsupported)
                .map_err(|bad| bad.within(&key))?;
            let or = |text: Text, default: String| if text.is_empty() { default.into() } else { text };
            Ok(CheckSpec {
                id: or(spec.id, default),
                name: or(spec.name, format!("Service '{name}' check")),
                service_id: id.as_str().into(),
                ..spec
            })
        })
        .collect::<Result<Vec<_>, RegistrationError>>()?;
    let service = Service {
        name: name.as_str().into(),
        tags: tags.iter().map(|tag| Text::from(tag.as_str())).collect(),
        meta: pairs(&meta),
        tagged_addresses: tagged.into_iter().map(|(name, address)| (name.as_str().into(), address)).collect(),
        address: address.as_str().into(),
        port,
        weights,
        enable_tag_override,
    };
    Ok(Registration { id: id.as_str().into(), service, checks, unsupported })
}

/// The port of an instance. Newer versions of the API have several for one instance, which readers would not find here.
fn port(fields: &mut Fields) -> Result<i64, RegistrationError> {
    let port = number_of_port(fields)?;
    let mut ports = fields.objects(&["Ports"])?;
    // An instance is found by address and port.
    if !fields.text(&["SocketPath", "socket_path"])?.is_empty() {
        return Err(RegistrationError::Body(DecodeError::Unknown {
            field: "SocketPath".to_owned(),
            known: vec![&["Address"], &["Port"]],
        }));
    }
    match (ports.len(), port) {
        (0, _) => Ok(port),
        (1, 0) => number_of_port(&mut ports.remove(0)),
        _ => Err(message(
            "The Ports field is not supported: an instance has a single Port, so register a separate service for each \
             port",
        )),
    }
}

fn number_of_port(fields: &mut Fields) -> Result<i64, RegistrationError> {
    valid_port(fields.number(&["Port"])?.unwrap_or(0))
}

/// A port that DNS can show as it was given; 0: none.
fn valid_port(port: i64) -> Result<i64, RegistrationError> {
    (0..=65535).contains(&port).then_some(port).ok_or(RegistrationError::Port(port))
}

fn tagged_addresses(fields: &mut Fields) -> Result<Vec<(String, Address)>, RegistrationError> {
    let read = |value, names: Names| {
        let mut fields = Fields::of(value, names)?;
        let address = fields.text(&["Address"])?.as_str().into();
        let port = fields.number(&["Port"])?.unwrap_or(0);
        fields.done(&[])?;
        Ok(Address { address, port })
    };
    let names = &["TaggedAddresses", "tagged_addresses"];
    let found = fields.entries(names, "map[string]structs.ServiceAddress", read)?;
    found.iter().try_for_each(|(_, address)| valid_port(address.port).map(drop))?;
    Ok(found)
}

/// Adds an instance's IP address to the tagged addresses of its family.
fn tag_own_address(service: &mut Service) {
    let names: &[&str] = match service.address.parse() {
        Ok(IpAddr::V4(_)) => &["lan_ipv4", "wan_ipv4"],
        Ok(IpAddr::V6(_)) => &["lan_ipv6", "wan_ipv6"],
        Err(_) => &[],
    };
    let mut tagged = std::mem::take(&mut service.tagged_addresses).into_vec();
    for name in names {
        if !tagged.iter().any(|(known, _)| **known == **name) {
            tagged.push(((*name).into(), Address { address: service.address.clone(), port: service.port }));
        }
    }
    tagged.sort_by(|a, b| a.0.cmp(&b.0));
    service.tagged_addresses = tagged.into();
}

fn weights(fields: &mut Fields) -> Result<Weights, RegistrationError> {
    let Some(mut fields) = fields.object(&["Weights"])? else { return Ok(Weights::default()) };
    let passing = fields.number(&["Passing"])?.unwrap_or(0);
    let warning = fields.number(&["Warning"])?.unwrap_or(0);
    fields.done(&[])?;
    if passing < 1 {
        return Err(message("Invalid Weights: Passing must be greater than 0"));
    }
    if warning < 0 {
        return Err(message("Invalid Weights: Warning must be greater or equal than 0"));
    }
    let fit = |weight: i64| u16::try_from(weight);
    match (fit(passing), fit(warning)) {
        (Ok(passing), Ok(warning)) => Ok(Weights { passing, warning }),
        _ => Err(message("Invalid Weights: Weights must be lower or equal than 65535")),
    }
}

/// Validates meta data.
pub fn check_meta(meta: &[(String, String)]) -> Result<(), String> {
    if meta.len() > 64 {
        return Err("Node metadata cannot contain more than 64 key/value pairs".into());
    }
    for (key, value) in meta {
        let valid = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        let wrong = if key.is_empty() {
            "Key cannot be blank"
        } else if !key.chars().all(valid) {
            "Key contains invalid characters"
        } else if key.len() > 128 {
            "Key is too long (limit: 128 characters)"
        } else if key.starts_with("consul-") {
            "Key prefix 'consul-' is reserved for internal use"
        } else if value.len() > 512 {
            "Value is too long (limit: 512 characters)"
        } else {
            continue;
        };
        return Err(format!("Couldn't load metadata pair ('{key}', '{value}'): {wrong}"));
    }
    Ok(())
}

/// Pairs as the registry holds them.
pub fn pairs(pairs: &[(String, String)]) -> Meta {
    pairs.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into())).collect()
}

/// The error for a script check while scripts are disabled.
pub const SCRIPTS_OFF: &str = "Scripts are disabled on this agent from remote calls; to enable, configure \
                           'enable_script_checks' to true";

/// Parses a local service with its checks, whose IDs must be distinct.
pub fn own_service(fields: Fields, allowed: Allowed) -> Result<Registration, RegistrationError> {
    let mut registration = service(fields, allowed)?;
    tag_own_address(&mut registration.service);
    let mut seen = BTreeSet::new();
    match registration.checks.iter().find(|spec| !seen.insert(&spec.id)) {
        Some(spec) => Err(message(format!("Invalid check: CheckID \"{}\" is used twice", spec.id))),
        None => Ok(registration),
    }
}
