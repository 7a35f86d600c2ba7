//! Runs health probes. The node schedules them and gets their results, in `core/src/registry/own/check_scheduler.rs`
//! (`adapters/agent/docs/http.md#checks`).
//!
//! Each probe is a separate task. Concurrency is bounded: a probe that gets no permit within its time-out fails.

mod alias;
mod docker;
mod exchange;
mod forbidden;
mod grpc;
pub(crate) mod http;
mod outcome;
mod script;
mod tcp;
mod udp;

use std::sync::Arc;
use std::time::Duration;

use tidings_agent_catalog::join_state::NotJoined;
use tidings_agent_catalog::{LiveCatalog, base_action, with_default_host};
use tidings_agent_config::AgentConfig;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_core::registry::check::{Action, CheckSpec, Probe};
use tidings_net::dial::{self, DialError};
use tidings_net::tls::Trust;
use tidings_tokio::{CheckRequest, Options};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::Instant;

pub use self::forbidden::remove_forbidden;
use self::outcome::Outcome;
use crate::control::Control;

/// Capacity of the probe queue; further probes fail.
const PROBES: usize = 4096;
/// Maximum concurrent probes.
const RUNNING_MAX: usize = 512;
const SCRIPTS_MAX: usize = 64;

/// The node's queue of probes that are due.
pub struct ProbeQueue(mpsc::Receiver<CheckRequest>);

impl ProbeQueue {
    pub fn build(options: &mut Options) -> ProbeQueue {
        let (sender, requests) = mpsc::channel(PROBES);
        options.checks = Some(sender);
        ProbeQueue(requests)
    }

    /// Runs the probes in the background until the node stops.
    pub async fn serve(self, config: &AgentConfig, catalog: &LiveCatalog, control: &Control) {
        let forbidden = forbidden::find(control, config).await;
        task::spawn(run_all(self.0, catalog.clone(), forbidden));
    }
}

/// Runs all probes except the `forbidden` ones. Cancels the running probes when the node stops.
async fn run_all(
    mut requests: mpsc::Receiver<CheckRequest>,
    catalog: LiveCatalog,
    forbidden: Vec<Arc<CheckSpec>>,
) {
    let (probes, scripts) = (Arc::new(Semaphore::new(RUNNING_MAX)), Arc::new(Semaphore::new(SCRIPTS_MAX)));
    let execs = Arc::new(docker::Execs::default());
    let mut running = JoinSet::new();
    // A dropped reply counts as a failure, which the check that replaces a forbidden one would inherit.
    let mut withheld = std::collections::BTreeMap::new();
    loop {
        task::select! {
            request = requests.recv() => match request {
                Some(CheckRequest { spec, reply, .. }) if forbidden.iter().any(|it| Arc::ptr_eq(it, &spec)) => {
                    withheld.insert(spec.id.clone(), reply);
                }
                Some(CheckRequest { spec, reply, .. }) => {
                    let permits = if is_script(&spec) { scripts.clone() } else { probes.clone() };
                    let (catalog, execs) = (catalog.clone(), execs.clone());
                    running.spawn(task::boxed(async move {
                        let Outcome { status, output } = run(&spec, &permits, &catalog, &execs).await;
                        reply.done(status, output);
                    }));
                }
                None => return,
            },
            Some(_) = running.join_next() => {}
        }
    }
}

/// Whether a check runs a program.
fn is_script(spec: &CheckSpec) -> bool {
    matches!(&spec.probe, Probe::Run { action, .. } if matches!(base_action(action), Action::Script { .. } | Action::Docker { .. }))
}

async fn run(spec: &CheckSpec, permits: &Semaphore, catalog: &LiveCatalog, execs: &docker::Execs) -> Outcome {
    let Probe::Run { timeout, action, .. } = &spec.probe else {
        return Outcome::critical("the check does not specify anything for the agent to run");
    };
    // Probes that wait for a silent name server must not take all permits. When permits get scarce, a probe therefore
    // needs its hostname to resolve first. That costs a second lookup, so it is not the rule.
    if permits.available_permits() < RUNNING_MAX / 2
        && let Some(address) = dialed_address(action)
        && let Err(error @ DialError::Lookup { .. }) =
            dial::addresses(&address, Instant::now() + *timeout).await
    {
        return Outcome::critical(error.to_string());
    }
    let Ok(Ok(_permit)) = tokio::time::timeout(*timeout, permits.acquire()).await else {
        return Outcome::critical(format!(
            "too many checks are running concurrently (the limit is {RUNNING_MAX})"
        ));
    };
    probe(spec, action, *timeout, catalog, execs).await
}

/// How to verify the server's certificate. Without a name it must match the address.
fn trust(skip_verify: bool, server_name: &str) -> Trust<'_> {
    match (skip_verify, server_name) {
        (true, _) => Trust::Anybody,
        (false, "") => Trust::System,
        (false, name) => Trust::Named(name),
    }
}

/// The `HOST:PORT` to probe. A URL in its place fails anyway, and its secrets must not reach the resolver or the output.
fn endpoint(address: &str) -> String {
    MaskedUrl::new(&with_default_host(address)).to_string()
}

/// The `HOST:PORT` that a probe contacts first.
fn dialed_address(action: &Action) -> Option<String> {
    match base_action(action) {
        Action::Http { url, .. } => http::dialed_address(url),
        Action::Tcp { address } | Action::TcpTls { address, .. } | Action::Udp { address } => {
            Some(endpoint(address))
        }
        Action::Grpc { target, .. } => endpoint(target).split('/').next().map(str::to_owned),
        _ => None,
    }
}

async fn probe(
    spec: &CheckSpec,
    action: &Action,
    timeout: Duration,
    catalog: &LiveCatalog,
    execs: &docker::Execs,
) -> Outcome {
    // The node applies the warning threshold.
    let action = if let Action::WarnFirst { action, .. } = action { &**action } else { action };
    let (action, name, redirects) = match action {
        Action::Tuned { action, tls_server_name, disable_redirects } => {
            (&**action, tls_server_name.as_str(), !disable_redirects)
        }
        action => (action, "", true),
    };
    match action {
        Action::Http { url, method, header, body, tls_skip_verify } => {
            let trust = trust(*tls_skip_verify, name);
            let request = http::Request { url, method, header, body, trust, server_name: name, redirects };
            http::probe(&request, timeout, spec.output_max).await
        }
        Action::Tcp { address } => tcp::probe(&endpoint(address), timeout).await,
        Action::TcpTls { address, tls_server_name, tls_skip_verify } => {
            tcp::probe_tls(
                &endpoint(address),
                trust(*tls_skip_verify, tls_server_name),
                tls_server_name,
                timeout,
            )
            .await
        }
        Action::Udp { address } => udp::probe(&endpoint(address), timeout).await,
        Action::Grpc { target, tls, tls_skip_verify } => {
            grpc::probe(&endpoint(target), tls.then(|| trust(*tls_skip_verify, name)), name, timeout).await
        }
        Action::Script { args } => script::probe(args, timeout, spec.output_max).await,
        Action::Docker { container, args } => {
            Box::pin(docker::probe(execs, spec, container, args, timeout)).await
        }
        Action::Alias { node, service } => {
            let own = catalog.node().config().name.clone();
            // A restored check is probed right away, when the agent may not know the other node yet.
            if !node.is_empty()
                && node.to_lowercase() != own.to_lowercase()
                && tokio::time::timeout(timeout, catalog.ready()).await.is_err()
            {
                return Outcome::critical(NotJoined.to_string());
            }
            alias::probe(&catalog.snapshot(), &own, &spec.id, node, service)
        }
        other => {
            Outcome::critical(format!("checks of kind {} are not supported by this agent", other.kind()))
        }
    }
}
