//! Service and check definitions in configuration files: `service`, `services`, `check`, `checks`. They have the fields
//! of the HTTP API (`adapters/agent/docs/http.md#services`) in snake case.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tidings_agent_access::Proof;
use tidings_agent_catalog::unsupported::Unsupported;
use tidings_agent_catalog::{self as catalog, Allowed, Fields, Registration, RegistrationError};
use tidings_core::registry::check::CheckSpec;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::{Service, Text};

use super::error::ConfigError;

/// What a stanza defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DefinitionKind {
    /// A service, perhaps with checks.
    Service,
    /// A standalone check.
    Check,
}

/// A stanza as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Definition {
    /// What it defines.
    pub kind: DefinitionKind,
    /// The file that contains it.
    pub file: PathBuf,
    /// Where in the file: `services[2]`.
    pub key: String,
    /// The JSON object itself.
    pub value: Value,
}

impl Definition {
    /// File and key, for error messages.
    #[doc(hidden)]
    pub fn place(&self) -> String {
        format!("'{}': {}", self.file.display(), self.key)
    }

    /// Released versions accepted a value of any type.
    fn token(&self) -> Option<Proof> {
        match Fields::of(self.value.clone(), &[]).ok()?.take(&["Token"])? {
            Value::String(secret) => (!secret.is_empty()).then(|| Proof::of(&secret)),
            other => Some(Proof::of(&other.to_string())),
        }
    }
}

/// Everything that configuration files register: each ID once.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Defined {
    /// Instances by ID.
    pub services: BTreeMap<Text, Service>,
    /// Checks by ID, of instances and of the node.
    pub checks: BTreeMap<Text, CheckSpec>,
    /// The stanzas it was read from.
    written: Vec<Definition>,
    /// What the stanzas ask for in vain, each with its file and key.
    unsupported: Vec<(String, Unsupported)>,
    /// One warning for each ID that a later stanza has taken over.
    redefined: Vec<String>,
    /// The `token` of each service and standalone check that has one.
    tokens: BTreeMap<(DefinitionKind, Text), Proof>,
}

impl Defined {
    /// Reads stanzas.
    ///
    /// # Errors
    /// The first invalid stanza, with its file, its key and the allowed values.
    pub fn read(definitions: &[Definition], allowed: Allowed) -> Result<Defined, ConfigError> {
        Defined::read_with(definitions, allowed, false)
    }

    /// If `may_redefine`, a stanza replaces an earlier one with its ID, as in Consul. A replaced service keeps its
    /// checks, and a replaced check its initial status.
    pub(super) fn read_with(
        definitions: &[Definition],
        allowed: Allowed,
        may_redefine: bool,
    ) -> Result<Defined, ConfigError> {
        let mut defined = Defined::default();
        // Where each ID comes from.
        let mut seen: BTreeMap<(DefinitionKind, Text), String> = BTreeMap::new();
        for definition in definitions {
            let at = definition.place();
            let wrong = |reason| ConfigError::Definition { place: at.clone(), reason };
            let ParsedStanza { service, checks, unsupported } =
                registered(definition, allowed).map_err(|bad| wrong(bad.in_a_file()))?;
            let ids = service.iter().map(|(id, _)| (DefinitionKind::Service, id));
            for (kind, id) in ids.chain(checks.iter().map(|spec| (DefinitionKind::Check, &spec.id))) {
                if let Some(other) = seen.insert((kind, id.clone()), at.clone()) {
                    let what = if kind == DefinitionKind::Service { "service" } else { "check" };
                    let problem = format!(
                        "the ID \"{id}\" is already used by another {what} ({other}); give each a unique 'id'"
                    );
                    if !may_redefine {
                        return Err(wrong(problem));
                    }
                    defined
                        .redefined
                        .push(format!("{at}: {problem}. Until then, this one replaces the other"));
                }
            }
            if let Some(id) = service.iter().map(|(id, _)| id).chain(checks.iter().map(|it| &it.id)).next() {
                let key = (definition.kind, id.clone());
                defined.tokens.remove(&key);
                defined.tokens.extend(definition.token().map(|proof| (key, proof)));
            }
            defined.services.extend(service);
            for spec in checks {
                let status = defined.checks.get(&spec.id).map_or(spec.status, |earlier| earlier.status);
                defined.checks.insert(spec.id.clone(), CheckSpec { status, ..spec });
            }
            defined.written.push(definition.clone());
            defined.unsupported.extend(unsupported.into_iter().map(|it| (at.clone(), it)));
        }
        Ok(defined)
    }

    /// Warnings about unsupported input, and about instances that DNS cannot serve.
    #[doc(hidden)]
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let unsupported = self.unsupported.iter().map(|(place, it)| format!("{place}: {}", it.in_a_file()));
        unsupported
            .chain(self.redefined.iter().cloned())
            .chain(self.services.values().flat_map(catalog::warnings))
    }

    /// Why the HTTP API would reject one of the stanzas, although a configuration file may contain it.
    #[doc(hidden)]
    pub fn api_rejection(&self) -> Option<String> {
        self.unsupported.iter().find(|(_, it)| it.is_rejected()).map(|(place, it)| format!("{place}: {it}"))
    }

    /// The commands that register all of it, each with its subject for errors. The node's checks come first, because
    /// they apply to every instance. Instances with their checks follow, and then the other checks.
    #[doc(hidden)]
    pub fn commands(&self) -> impl Iterator<Item = (String, RegistryCommand)> {
        let (bound, others): (Vec<_>, Vec<_>) =
            self.checks.values().partition(|check| self.services.contains_key(&check.service_id));
        let mut by_service: BTreeMap<&Text, Vec<CheckSpec>> = BTreeMap::new();
        for check in bound {
            by_service.entry(&check.service_id).or_default().push(check.clone());
        }
        let services = self.services.iter().map(move |(id, service)| {
            let (service, checks) = (service.clone(), by_service.remove(id).unwrap_or_default());
            let command =
                RegistryCommand::Register { id: id.clone(), service, checks, replace_checks: false };
            (format!("service \"{id}\""), command)
        });
        let check =
            |it: &CheckSpec| (format!("check \"{}\"", it.id), RegistryCommand::RegisterCheck(it.clone()));
        let (of_node, others): (Vec<&CheckSpec>, Vec<_>) =
            others.into_iter().partition(|it| it.service_id.is_empty());
        of_node.into_iter().map(check).chain(services).chain(others.into_iter().map(check))
    }

    #[doc(hidden)]
    #[must_use]
    pub const fn tokens(&self) -> &BTreeMap<(DefinitionKind, Text), Proof> {
        &self.tokens
    }

    /// Whether there is nothing to register.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.services.is_empty() && self.checks.is_empty()
    }

    /// Renders the stanzas as a configuration file.
    #[must_use]
    pub fn render<'a>(all: impl IntoIterator<Item = &'a Defined>) -> String {
        let written: Vec<&Definition> = all.into_iter().flat_map(|defined| &defined.written).collect();
        let of = |kind| -> Vec<&Value> {
            written.iter().filter(|it| it.kind == kind).map(|it| &it.value).collect()
        };
        let (services, checks) = (of(DefinitionKind::Service), of(DefinitionKind::Check));
        json!({ "services": services, "checks": checks }).to_string()
    }

    /// Parses the output of [`render`](Self::render) stanza by stanza, since one may redefine another's ID. Skips
    /// invalid stanzas.
    #[must_use]
    pub fn parse_each(text: &str) -> Vec<Defined> {
        let Ok(Value::Object(mut map)) = serde_json::from_str(text) else { return Vec::new() };
        let mut all = Vec::new();
        for (key, kind) in [("services", DefinitionKind::Service), ("checks", DefinitionKind::Check)] {
            let Some(Value::Array(list)) = map.remove(key) else { continue };
            for value in list {
                let file = Path::new("").to_owned();
                let definition = Definition { kind, file, key: key.to_owned(), value };
                all.extend(Defined::read(&[definition], Allowed::ALL));
            }
        }
        all
    }
}

struct ParsedStanza {
    service: Option<(Text, Service)>,
    checks: Vec<CheckSpec>,
    unsupported: Vec<Unsupported>,
}

fn registered(definition: &Definition, allowed: Allowed) -> Result<ParsedStanza, RegistrationError> {
    let fields = Fields::of(definition.value.clone(), &[])?;
    match definition.kind {
        DefinitionKind::Service => {
            let Registration { id, service, checks, unsupported } = catalog::own_service(fields, allowed)?;
            Ok(ParsedStanza { service: Some((id, service)), checks, unsupported })
        }
        DefinitionKind::Check => {
            let (check, unsupported) = catalog::lone_check(fields, allowed)?;
            Ok(ParsedStanza { service: None, checks: vec![check], unsupported })
        }
    }
}

/// The first definition of each check that has several, in their given order. Invalid stanzas are skipped.
pub(crate) fn first_of_redefined_checks(definitions: &[Definition]) -> Vec<Definition> {
    let (mut firsts, mut redefined) = (BTreeMap::new(), BTreeSet::new());
    for (index, definition) in definitions.iter().enumerate() {
        for check in registered(definition, Allowed::ALL).into_iter().flat_map(|it| it.checks) {
            let first = *firsts.entry(check.id).or_insert(index);
            if first != index {
                redefined.insert(first);
            }
        }
    }
    redefined.into_iter().map(|index| definitions[index].clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn definition(kind: DefinitionKind, key: &str, value: Value) -> Definition {
        Definition { kind, file: "a.json".into(), key: key.into(), value }
    }

    fn services(values: impl IntoIterator<Item = Value>) -> Vec<Definition> {
        let each = |(index, value)| definition(DefinitionKind::Service, &format!("services[{index}]"), value);
        values.into_iter().enumerate().map(each).collect()
    }

    #[test]
    fn stanzas_have_the_http_fields_in_snake_case() {
        let value = json!({
            "id": "web1", "name": "web", "tags": ["a"], "port": 80, "meta": {"k": "v"},
            "enable_tag_override": true, "tagged_addresses": {"wan": {"address": "h", "port": 1}},
            "weights": {"passing": 3, "warning": 1},
            "checks": [
                {"id": "c", "http": "http://h/", "interval": "10s", "success_before_passing": 2},
                {"ttl": "1m", "deregister_critical_service_after": "5m", "output_max_size": 10},
            ],
        });
        let defined = Defined::read(&services([value]), Allowed::default()).unwrap();
        let service = &defined.services["web1"];
        assert_eq!((&*service.name, service.port, service.weights.passing), ("web", 80, 3));
        assert!(service.enable_tag_override);
        assert_eq!(defined.checks.keys().map(|id| &**id).collect::<Vec<_>>(), ["c", "service:web1:2"]);
        assert_eq!(&*defined.checks["c"].service_id, "web1");
    }

    #[test]
    fn errors_name_the_location_and_the_allowed_values() {
        let check = |value| definition(DefinitionKind::Check, "check", value);
        let script = json!({"name": "s", "args": ["true"], "interval": "10s"});
        for (definitions, expected) in [
            (
                services([json!({"name": "a"}), json!({"name": "b", "port": "80"})]),
                "Error in 'a.json': services[1]: 'port' must be a whole number, not string",
            ),
            (
                services([json!({"name": "a", "checks": [{"ttl": "1s"}, {"ttl": "10"}]})]),
                "Error in 'a.json': services[0]: checks[1]: 'ttl': time: missing unit in duration \"10\"; \
                 a duration is a number with a unit, such as 10s or 1m30s",
            ),
            (services([json!({})]), "Error in 'a.json': services[0]: Missing service name"),
            (
                services([json!({"name": "a", "weights": {"pass": 1}})]),
                "Error in 'a.json': services[0]: unknown key 'pass'; valid keys are passing, warning",
            ),
            (
                services([json!({"name": "a"}), json!({"name": "b", "id": "a"})]),
                "Error in 'a.json': services[1]: the ID \"a\" is already used by another service ('a.json': \
                 services[0]); give each a unique 'id'",
            ),
            (
                vec![check(json!({"name": "c"}))],
                "Error in 'a.json': check: Invalid check: TTL must be > 0 for TTL checks",
            ),
            (vec![check(script.clone())], "Error in 'a.json': check: Scripts are disabled"),
        ] {
            let error = Defined::read(&definitions, Allowed::default()).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}\nfor {expected}");
        }
        assert!(Defined::read(&[check(script)], Allowed { scripts: true, ..Allowed::default() }).is_ok());
    }

    #[test]
    fn what_is_rendered_is_read_stanza_by_stanza() {
        let read = |all| Defined::read(&services(all), Allowed::default());
        let first = read(vec![json!({"name": "a", "port": 1}), json!({"name": "b"})]);
        let second = read(vec![json!({"name": "a", "port": 2})]);
        let text = Defined::render([&first.unwrap(), &second.unwrap()]);
        let ports: Vec<i64> =
            Defined::parse_each(&text).iter().flat_map(|it| it.services.values().map(|it| it.port)).collect();
        assert_eq!(ports, [1, 0, 2]);
        assert!(Defined::parse_each("{\"services\": [7, {}], \"x\": 1").is_empty());
    }
}
