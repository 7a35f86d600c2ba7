//! The store that commands find services in: the flag `-store`, or else an agent.

use clap::Args;
use serde_json::{Value, json};
use tidings_agent_command::connection::connect_hint::is_port_closed;
use tidings_agent_command::connection::web::{DatacenterFlag, HttpClient, HttpFlags};
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::discovery::{Discovery, Error, Health, Instance, Query, View};

/// Variables that select a discovery backend.
const VARIABLES: [&str; 2] = ["TIDINGS_DISCOVERY", "DISCOVERD"];

/// The store for services and elections.
#[derive(Debug, Args)]
pub(crate) struct StoreFlag {
    /// URL of the discovery backend (a Tidings agent, Consul, etcd or ZooKeeper), such as etcd://127.0.0.1:2379. If the
    /// URL contains a password, set $TIDINGS_DISCOVERY instead, to keep the password out of the process list
    /// [default: $TIDINGS_DISCOVERY, $DISCOVERD, or else the agent's HTTP API]
    #[arg(long, value_name = "URL")]
    store: Option<String>,
}

impl StoreFlag {
    pub(crate) fn is_given(&self) -> bool {
        self.store.is_some()
    }

    /// Whether a flag or a variable selects a store instead of the agent.
    pub(crate) fn is_named(&self, web: &HttpFlags, terminal: &Terminal<'_>) -> bool {
        self.is_given() || !web.names_agent() && terminal.variable(&VARIABLES).is_some()
    }

    /// Opens the store; flags override the environment.
    ///
    /// # Errors
    /// The URL is invalid, or flags conflict.
    pub(crate) fn open(&self, web: &HttpFlags, terminal: &Terminal<'_>) -> Result<Discovery, Failure> {
        let found = match &self.store {
            Some(_) if web.has_agent_flags() => {
                return Err(Failure::Usage(Some(
                    "-store cannot be combined with -http-addr, -http-ca-file or -token. Put those settings in the \
                     URL instead, as in tidings://HOST:PORT?token=TOKEN&ca=FILE.",
                )));
            }
            Some(url) => Discovery::open(url),
            None => {
                if !self.is_named(web, terminal) {
                    web.check_listener(terminal)?;
                }
                let token = web.token(terminal)?;
                Discovery::from_vars(|name| match web.variable(name) {
                    Some(value) => Some(value),
                    None if name == "TIDINGS_HTTP_TOKEN" => token.clone(),
                    None if web.names_agent() && VARIABLES.contains(&name) => None,
                    None => (terminal.env)(name),
                })
            }
        };
        Ok(found?)
    }
}

/// Where `services` and `service` look up services.
pub(crate) enum Backend {
    Agent(HttpClient),
    Store(Discovery),
}

impl Backend {
    /// The agent that a flag or an HTTP variable names, or else the backend that the environment selects, or else the
    /// local agent.
    pub(crate) fn of(
        web: &HttpFlags,
        datacenter: &DatacenterFlag,
        terminal: &Terminal<'_>,
    ) -> Result<Backend, Failure> {
        let client = match terminal.variable(&VARIABLES).filter(|_| !web.has_address(terminal)) {
            Some(addr) if is_agent_address(&addr) => web.client_at(&addr, terminal)?,
            // A backend's URL has its own settings, so these flags can only be meant for an agent.
            Some(_) if !web.has_agent_flags() && datacenter.name().is_none() => {
                return StoreFlag { store: None }.open(web, terminal).map(Backend::Store);
            }
            _ => web.client(terminal)?,
        };
        Ok(Backend::Agent(client.in_datacenter(datacenter)))
    }
}

/// Whether this is one agent's address, as `-http-addr` takes it, and not a backend's URL.
fn is_agent_address(addr: &str) -> bool {
    let scheme = addr.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase());
    matches!(scheme.as_deref(), None | Some("http" | "https" | "unix")) && !addr.contains([',', '?'])
}

/// A query for all instances of a service, whatever their health.
pub(crate) fn all_instances(name: &str) -> Query {
    Query::from(name).health(Health::Critical)
}

/// A backend's instances as an agent would list them.
pub(crate) fn health_entries(view: &View) -> Value {
    view.available().iter().map(|instance| health_entry(instance)).collect()
}

fn health_entry(instance: &Instance) -> Value {
    let Instance { service, id, node, host, port, attributes, tags, health, weights, .. } = instance;
    json!({
        "Node": { "Node": node.as_deref().unwrap_or_default() },
        "Service": {
            "ID": id, "Service": service, "Address": host, "Port": port, "Tags": tags, "Meta": attributes,
            "Weights": { "Passing": weights.passing, "Warning": weights.warning },
        },
        "Checks": [{ "Status": health.as_str() }],
    })
}

/// Returns the reason and advice if the store is unavailable. Never returns if it answers or refuses.
pub(crate) async fn unavailability(discovery: &Discovery, name: &str) -> String {
    match discovery.list(name).await {
        Err(error) if !error.is_final() => with_advice(&error).await,
        _ => std::future::pending().await,
    }
}

/// Escapes the reason why a store is unavailable, and adds advice if no agent listens.
pub(crate) async fn with_advice(error: &Error) -> String {
    let agent =
        if let Error::Unreachable { store, .. } = error { store.strip_prefix("tidings://") } else { None };
    let advice = match agent {
        Some(addr) if is_port_closed(addr).await => {
            " (start an agent at that address with -http-addr or -dev, or select another discovery backend with -store)"
        }
        _ => "",
    };
    format!("{}{advice}", EscapedText(&error.to_string()))
}
