//! The `Definition` of a check in the catalog, which tells programs such as consul-esm how to probe an external node.
//!
//! The core's [`Definition`] has the fields of Consul 1.8, and records must pass unchanged through agents that know no
//! others. So the remaining fields are packed into the name of one extra header, as [`PREFIX`] followed by a JSON object
//! in URL-safe base64. Older agents show this header to their clients. It has a valid name and no values, so a program
//! that runs the check sends nothing for it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};
use tidings_core::registry::check::Definition;
use tidings_core::registry::service::Text;

use super::decode::{DecodeError, Fields, Names, is_empty, positive};
use super::registration::{RegistrationError, reject};
use super::unsupported;

const PREFIX: &str = "X-Tidings-Definition-";

const TEXTS: &[Names] = &[
    &["TLSServerName", "tls_server_name"],
    &["UDP"],
    &["GRPC"],
    &["H2PING"],
    &["OSService", "os_service"],
    &["DockerContainerID", "docker_container_id"],
    &["Shell"],
    &["AliasNode", "alias_node"],
    &["AliasService", "alias_service"],
];
const FLAGS: &[Names] = &[
    &["DisableRedirects", "disable_redirects"],
    &["TCPUseTLS", "tcp_use_tls"],
    &["GRPCUseTLS", "grpc_use_tls"],
    &["H2PingUseTLS", "h2ping_use_tls"],
];

type Header = (Text, Box<[Text]>);

/// Parses a definition.
pub fn read(mut fields: Fields, warnings: &mut Vec<String>) -> Result<Definition, RegistrationError> {
    let text = |text: String| Text::from(text.as_str());
    let header = fields.lists(&["Header"])?;
    if header.iter().any(|(name, _)| name.starts_with(PREFIX)) {
        return Err(RegistrationError::Invalid(format!(
            "Invalid check: Header names that start with {PREFIX} are reserved"
        )));
    }
    let header =
        header.into_iter().map(|(name, values)| (text(name), values.into_iter().map(text).collect()));
    let definition = Definition {
        header: header.chain(pack(read_extra(&mut fields)?)).collect(),
        http: text(fields.text(&["HTTP"])?),
        method: text(fields.text(&["Method"])?),
        body: text(fields.text(&["Body"])?),
        tls_skip_verify: fields.boolean(&["TLSSkipVerify", "tls_skip_verify"])?,
        tcp: text(fields.text(&["TCP"])?),
        interval: positive(fields.nanos(&["Interval", "IntervalDuration", "interval"])?),
        timeout: positive(fields.nanos(&["Timeout", "TimeoutDuration", "timeout"])?),
        deregister_after: positive(fields.nanos(&[
            "DeregisterCriticalServiceAfter",
            "DeregisterCriticalServiceAfterDuration",
            "deregister_critical_service_after",
        ])?),
    };
    let reason = "sessions do not change the status of checks";
    reject(unsupported::if_set(&mut fields, &["SessionName", "session_name"], reason))?;
    warnings.extend(fields.into_warnings("a check's Definition"));
    Ok(definition)
}

/// Takes the fields that the core's struct lacks, and returns those that are set in the form that the API shows.
fn read_extra(fields: &mut Fields) -> Result<Map<String, Value>, DecodeError> {
    let mut extra = Map::new();
    for names in TEXTS {
        extra.insert(names[0].into(), fields.text(names)?.into());
    }
    for names in FLAGS {
        extra.insert(names[0].into(), fields.boolean(names)?.into());
    }
    extra.insert("ScriptArgs".into(), fields.texts(&["ScriptArgs", "Args", "script_args"])?.into());
    let output_max = fields.number(&["OutputMaxSize", "output_max_size"])?;
    extra.insert("OutputMaxSize".into(), output_max.unwrap_or(0).max(0).into());
    // Consul shows this duration in nanoseconds, unlike the others.
    extra.insert("TTL".into(), fields.nanos(&["TTL"])?.max(0).into());
    extra.retain(|_, value| value.as_array().map_or(!is_empty(value), |list| !list.is_empty()));
    Ok(extra)
}

fn pack(extra: Map<String, Value>) -> Option<Header> {
    (!extra.is_empty()).then(|| {
        let encoded = URL_SAFE_NO_PAD.encode(Value::Object(extra).to_string());
        (format!("{PREFIX}{encoded}").as_str().into(), Box::default())
    })
}

/// An older agent accepts any header from its clients, so the content is validated again.
fn unpack((name, _): &Header) -> Option<Map<String, Value>> {
    let json = URL_SAFE_NO_PAD.decode(name.strip_prefix(PREFIX)?).ok()?;
    read_extra(&mut Fields::parse(&json).ok()?).ok()
}

/// Separates a definition's real headers from the fields that are packed among them.
pub(super) fn headers_and_extra(definition: &Definition) -> (Vec<&Header>, Map<String, Value>) {
    let (mut headers, mut extra) = (Vec::new(), Map::new());
    for header in &definition.header {
        match unpack(header) {
            Some(fields) => extra = fields,
            None => headers.push(header),
        }
    }
    (headers, extra)
}

/// Infers a check's type from its definition.
pub fn kind(definition: &Definition) -> &'static str {
    let (_, extra) = headers_and_extra(definition);
    let has = |name: &str| extra.contains_key(name);
    let repeats = !definition.interval.is_zero();
    let kinds = [
        ("grpc", repeats && has("GRPC")),
        ("http", repeats && !definition.http.is_empty()),
        ("ttl", has("TTL")),
        ("tcp", repeats && !definition.tcp.is_empty()),
        ("udp", repeats && has("UDP")),
        ("alias", has("AliasNode") || has("AliasService")),
        ("docker", repeats && has("ScriptArgs") && has("DockerContainerID")),
        ("script", repeats && has("ScriptArgs")),
        ("h2ping", repeats && has("H2PING")),
        ("os_service", repeats && has("OSService")),
    ];
    kinds.into_iter().find(|(_, applies)| *applies).map_or("", |(kind, _)| kind)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn with_header(name: &str) -> Definition {
        Definition { header: [(name.into(), Box::default())].into(), ..Definition::default() }
    }

    #[test]
    fn the_stored_form_does_not_change() {
        // printf '{"GRPC":"db:50051"}' | base64
        let stored = with_header("X-Tidings-Definition-eyJHUlBDIjoiZGI6NTAwNTEifQ");
        assert_eq!(
            read(Fields::of(json!({"GRPC": "db:50051"}), &[]).unwrap(), &mut Vec::new()),
            Ok(stored.clone())
        );
        let (headers, extra) = headers_and_extra(&stored);
        assert_eq!((headers.len(), Value::Object(extra)), (0, json!({"GRPC": "db:50051"})));
    }

    #[test]
    fn a_header_that_only_looks_packed_stays_a_header() {
        // The second one holds {"GRPC":5}, which clients could not decode.
        for name in ["X-Tidings-Definition-!", "X-Tidings-Definition-eyJHUlBDIjo1fQ"] {
            let stored = with_header(name);
            let (headers, extra) = headers_and_extra(&stored);
            assert_eq!((headers.len(), extra.len()), (1, 0), "{name}");
        }
    }
}
