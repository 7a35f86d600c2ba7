//! Parses the health checks that an agent runs itself (`adapters/agent/docs/http.md#checks`).

use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::check::{Action, CheckSpec, Health, Probe};

use super::{Allowed, RegistrationError, message, reject};
use crate::decode::{Fields, Names, positive};
use crate::target::NonstandardIpv4;
use crate::unsupported::{self, Unsupported};

/// Fields that clients send, and that have no effect on any check that this agent accepts.
const IGNORED: &[&str] =
    &["EnterpriseMeta", "ResponseHeaderTimeout", "IntervalTimeout", "Node", "H2PingUseTLS", "h2ping_use_tls"];

/// Parses a standalone check. Its ID defaults to its name.
pub fn lone_check(
    fields: Fields,
    allowed: Allowed,
) -> Result<(CheckSpec, Vec<Unsupported>), RegistrationError> {
    let mut unsupported = Vec::new();
    let spec = read(fields, &["ID", "CheckID", "check_id"], true, allowed, &mut unsupported).map_err(
        |bad| match bad {
            RegistrationError::Status => message("Bad check status"),
            other => other,
        },
    )?;
    let id = if spec.id.is_empty() { spec.name.clone() } else { spec.id.clone() };
    Ok((CheckSpec { id, ..spec }, unsupported))
}

/// The probe fields of a check, before its kind is chosen.
struct ProbeFields {
    ttl: i64,
    interval: i64,
    timeout: Duration,
    http: Option<Action>,
    tcp: Option<Action>,
    udp: Option<Action>,
    script: Vec<String>,
    container: String,
    grpc: Option<Action>,
    alias: Option<Action>,
}

impl ProbeFields {
    /// The kinds of probes that are named but never run, because another kind takes precedence.
    fn ignored(&self) -> Vec<Unsupported> {
        let kinds = [
            ("TTL", self.ttl > 0),
            ("HTTP", self.http.is_some()),
            ("TCP", self.tcp.is_some()),
            ("UDP", self.udp.is_some()),
            ("GRPC", self.grpc.is_some()),
            ("Args", !self.script.is_empty()),
        ];
        let mut named = kinds.into_iter().filter_map(|(field, is_set)| is_set.then_some(field));
        match named.next() {
            Some(field) if self.alias.is_some() => vec![Unsupported::Field {
                field,
                reason: "an alias check only copies a status; define a separate check",
            }],
            Some(used) => named.map(|ignored| Unsupported::SecondProbe { ignored, used }).collect(),
            None => Vec::new(),
        }
    }
}

/// Parses a check, and adds what it cannot honor to `unsupported`. A standalone check must be `named`.
pub(super) fn read(
    mut fields: Fields,
    id: Names,
    named: bool,
    allowed: Allowed,
    unsupported: &mut Vec<Unsupported>,
) -> Result<CheckSpec, RegistrationError> {
    let id = fields.text(id)?;
    let name = fields.text(&["Name"])?;
    let notes = fields.text(&["Notes"])?;
    let service_id = fields.text(&["ServiceID", "service_id"])?;
    let status = fields.text(&["Status"])?;
    let probe_fields = probe_fields(&mut fields)?;
    let deregister_after =
        fields.nanos(&["DeregisterCriticalServiceAfter", "deregister_critical_service_after"])?;
    let output = fields.number(&["OutputMaxSize", "output_max_size"])?;
    let success = fields.number(&["SuccessBeforePassing", "success_before_passing"])?;
    let failures = fields.number(&["FailuresBeforeCritical", "failures_before_critical"])?;
    let before_warning = fields.number(&["FailuresBeforeWarning", "failures_before_warning"])?;
    for unused in [&["Token"] as Names, &["Shell"], &["Output"], &["Definition"], &["ServiceName"], &["Type"]]
    {
        fields.take(unused);
    }
    unsupported.extend(unsupported::scope(&mut fields));
    unsupported.extend(unsupported::exposed_port(&mut fields));
    // There would be nothing to run, so configuration files cannot have these kinds either.
    reject(unsupported::if_set(&mut fields, &["H2PING"], "use an HTTP, gRPC or TCP check instead"))?;
    reject(unsupported::if_set(&mut fields, &["OSService", "os_service"], "use a script check instead"))?;
    fields.done(IGNORED)?;
    if named && name.is_empty() {
        return Err(message("Missing check name"));
    }
    let status = match &*status {
        "" => None,
        word => Some(Health::from_word(word).ok_or(RegistrationError::Status)?),
    };
    let output_max = match output {
        None | Some(0) => allowed.output_max,
        Some(bytes) => usize::try_from(bytes)
            .map_err(|_| message("Invalid check: MaxOutputMaxSize must be positive"))?
            .min(allowed.output_max),
    };
    let threshold = |number: Option<i64>| u32::try_from(number.unwrap_or(0).max(0)).unwrap_or(u32::MAX);
    let (failures_before_warning, failures_before_critical) =
        (threshold(before_warning), threshold(failures));
    unsupported.extend(probe_fields.ignored());
    let mut probe = probe(probe_fields, allowed)?;
    if let Probe::Run { action, .. } = &mut probe {
        unsupported.extend(nonstandard_target(action));
        // With any other threshold, the check turns critical without a warning first.
        if (1..failures_before_critical).contains(&failures_before_warning) {
            *action = Arc::new(Action::WarnFirst {
                action: Box::new(Action::clone(action)),
                failures_before_warning,
            });
        }
    }
    Ok(CheckSpec {
        id: id.as_str().into(),
        name: name.as_str().into(),
        notes: notes.as_str().into(),
        service_id: service_id.as_str().into(),
        status,
        probe,
        success_before_passing: threshold(success),
        failures_before_critical,
        deregister_after: positive(deregister_after),
        output_max,
    })
}

fn probe_fields(fields: &mut Fields) -> Result<ProbeFields, RegistrationError> {
    let skip = fields.boolean(&["TLSSkipVerify", "tls_skip_verify"])?;
    let url = fields.text(&["HTTP"])?;
    let (method, header, body) =
        (fields.text(&["Method"])?, fields.lists(&["Header"])?, fields.text(&["Body"])?);
    let grpc = fields.text(&["GRPC"])?;
    let tls = fields.boolean(&["GRPCUseTLS", "grpc_use_tls"])?;
    let node = fields.text(&["AliasNode", "alias_node"])?;
    let service = fields.text(&["AliasService", "alias_service"])?;
    let mut script = fields.texts(&["Args"])?;
    script.extend(fields.texts(&["ScriptArgs", "script_args"])?);
    let timeout = fields.nanos(&["Timeout"])?;
    let tls_server_name = fields.text(&["TLSServerName", "tls_server_name"])?;
    let disable_redirects = fields.boolean(&["DisableRedirects", "disable_redirects"])?;
    let (address, udp) = (fields.text(&["TCP"])?, fields.text(&["UDP"])?);
    let has_tcp = !address.is_empty();
    let tcp = if fields.boolean(&["TCPUseTLS", "tcp_use_tls"])? {
        Action::TcpTls { address, tls_server_name: tls_server_name.clone(), tls_skip_verify: skip }
    } else {
        Action::Tcp { address }
    };
    let some = |there: bool, action: Action| there.then_some(action);
    let tuned = |action: Option<Action>| {
        if tls_server_name.is_empty() && !disable_redirects {
            return action;
        }
        let (action, tls_server_name) = (Box::new(action?), tls_server_name.clone());
        Some(Action::Tuned { action, tls_server_name, disable_redirects })
    };
    Ok(ProbeFields {
        ttl: fields.nanos(&["TTL"])?,
        interval: fields.nanos(&["Interval"])?,
        timeout: positive(timeout),
        tcp: some(has_tcp, tcp),
        udp: some(!udp.is_empty(), Action::Udp { address: udp }),
        container: fields.text(&["DockerContainerID", "docker_container_id"])?,
        grpc: tuned(some(!grpc.is_empty(), Action::Grpc { target: grpc, tls, tls_skip_verify: skip })),
        alias: some(!(node.is_empty() && service.is_empty()), Action::Alias { node, service }),
        http: tuned(some(!url.is_empty(), Action::Http { url, method, header, body, tls_skip_verify: skip })),
        script,
    })
}

/// Minimum interval of an alias check.
const ALIAS_INTERVAL: Duration = Duration::from_secs(1);

fn probe(fields: ProbeFields, allowed: Allowed) -> Result<Probe, RegistrationError> {
    let invalid = |what: &str| message(format!("Invalid check: {what}"));
    let scripted = !fields.script.is_empty();
    let limit = if scripted { Duration::from_secs(30) } else { Duration::from_secs(10) };
    let timeout = if fields.timeout.is_zero() { limit } else { fields.timeout };
    if let Some(action) = fields.alias {
        let interval = positive(fields.interval).max(ALIAS_INTERVAL);
        return Ok(Probe::Run { interval, timeout, action: Arc::new(action) });
    }
    if fields.interval != 0 && fields.ttl != 0 {
        return Err(invalid("Interval and TTL cannot both be specified"));
    }
    let script = scripted.then_some(if fields.container.is_empty() {
        Action::Script { args: fields.script }
    } else {
        Action::Docker { container: fields.container, args: fields.script }
    });
    // Consul's precedence, if several kinds are given.
    let action = match (script, fields.http, fields.tcp.or(fields.udp), fields.grpc) {
        (Some(_), ..) if !allowed.scripts => return Err(RegistrationError::ScriptsOff),
        (script, http, socket, grpc) => http.or(socket).or(grpc).or(script),
    };
    match action {
        Some(_) if fields.interval <= 0 => {
            Err(invalid("Interval must be > 0 for Script, HTTP, or TCP checks"))
        }
        Some(action) => Ok(Probe::Run {
            interval: positive(fields.interval).max(Duration::from_secs(1)),
            timeout,
            action: Arc::new(action),
        }),
        None if fields.ttl <= 0 => Err(invalid("TTL must be > 0 for TTL checks")),
        None => Ok(Probe::Ttl(positive(fields.ttl))),
    }
}

/// The action without the wrappers that only adjust it.
pub fn base_action(mut action: &Action) -> &Action {
    while let Action::Tuned { action: inner, .. } | Action::WarnFirst { action: inner, .. } = action {
        action = inner;
    }
    action
}

/// Finds an IPv4 address in the action's target that is not in dotted decimal form.
fn nonstandard_target(action: &Action) -> Option<Unsupported> {
    let (field, address) = match base_action(action) {
        Action::Http { url, .. } => ("HTTP", NonstandardIpv4::in_url(url)),
        Action::Tcp { address } | Action::TcpTls { address, .. } => {
            ("TCP", NonstandardIpv4::in_address(address))
        }
        Action::Udp { address } => ("UDP", NonstandardIpv4::in_address(address)),
        Action::Grpc { target, .. } => ("GRPC", NonstandardIpv4::in_address(target.split('/').next()?)),
        _ => return None,
    };
    Some(Unsupported::Target { field, address: address? })
}
