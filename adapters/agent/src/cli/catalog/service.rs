//! `service`: shows the instances of a service and their health.

use std::time::Duration;

use clap::Parser;
use serde_json::Value;
use tidings_agent_command::connection::web::{
    DatacenterFlag, HttpClient, HttpFlags, RequestError, part, typed,
};
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::format::Format;
use tidings_agent_command::table;
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::duration;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::consul::HealthEntry;
use tidings_client::discovery::Discovery;
use tidings_core::registry::check::Health;
use tokio::time::{Instant, sleep, timeout};

use super::discovery::{Backend, all_instances, health_entries};

/// The pause between two requests of `-wait`.
const PAUSE: Duration = Duration::from_millis(100);
/// The least time that the agent has for its first answer, however short `-wait` is.
const FIRST_ANSWER: Duration = Duration::from_secs(2);

#[derive(Debug, Parser)]
#[command(
    about = "Shows the instances of a service: node, ID, address, health and tags. If no HTTP address is set,\n  \
             the command queries the agent or discovery backend in $TIDINGS_DISCOVERY or $DISCOVERD, or else\n  \
             the local agent.",
    override_usage = "tidings service [options] NAME"
)]
pub(crate) struct Flags {
    /// Show only passing instances
    #[arg(long, switch = false)]
    passing: bool,
    /// Show only instances with this tag; repeatable
    #[arg(long, value_name = "TAG")]
    tag: Vec<String>,
    /// Wait up to this long (for example, 10s) for an instance that is not critical, and exit with status 2 if none
    /// appears
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    wait: Option<Duration>,
    #[command(flatten)]
    web: HttpFlags,
    #[command(flatten)]
    datacenter: DatacenterFlag,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let format = flags.web.format()?;
    let [name] = flags.words.as_slice() else {
        return Err(Failure::Usage(Some("Specify exactly one service name.")));
    };
    let backend = Backend::of(&flags.web, &flags.datacenter, terminal)?;
    let found = match &backend {
        Backend::Agent(client) => from_agent(client, name, &flags).await?,
        Backend::Store(store) => from_store(store, name, &flags).await?,
    };
    let found = found.ok_or_else(|| {
        let (name, wait) = (EscapedText(name), duration::format(flags.wait.unwrap_or_default()));
        Failure::Nothing(format!(
            "Error: no usable instance of '{name}' appeared within {wait}; run `tidings service {name}` to \
                 list all instances"
        ))
    })?;
    let rows: Vec<Vec<String>> = typed::<Vec<HealthEntry>>(&found)?.iter().map(row).collect();
    // For JSON, the empty list is answer enough.
    if rows.is_empty() && format == Format::Text {
        match &backend {
            Backend::Agent(client) => check_service(client, name).await?,
            Backend::Store(store) if !store.services().await?.contains(name) => return Err(not_found(name)),
            Backend::Store(_) => {}
        }
        return Err(Failure::Nothing(format!("No instance of '{}' matches the filters", EscapedText(name))));
    }
    format.print(terminal, &found, || table::with_headings("NODE ID ADDRESS STATUS TAGS", &rows))
}

/// The matching instances. `None`: `-wait` has timed out.
async fn from_agent(client: &HttpClient, name: &str, flags: &Flags) -> Result<Option<Value>, Failure> {
    let mut path = format!("/v1/health/service/{}?", part(name));
    if flags.passing {
        path.push_str("passing&");
    }
    path.extend(flags.tag.iter().map(|tag| format!("tag={}&", part(tag))));
    match flags.wait {
        None => client.get(&path).await.map(Some),
        Some(wait) => Ok(wait_for_instance(client, &path, wait).await?),
    }
}

/// Like [`from_agent`], for another discovery backend.
async fn from_store(store: &Discovery, name: &str, flags: &Flags) -> Result<Option<Value>, Failure> {
    let start = Instant::now();
    let query = flags.tag.iter().fold(all_instances(name), |query, tag| query.tag(tag));
    let query = if flags.passing { query.health(Health::Passing) } else { query };
    let mut view = store.list(query).await?;
    while let Some(wait) = flags.wait
        && view.available().iter().all(|instance| instance.health == Health::Critical)
    {
        let left = wait.saturating_sub(start.elapsed());
        let Ok(changed) = timeout(left, store.wait_for_change(&view)).await else { return Ok(None) };
        view = changed?;
    }
    Ok(Some(health_entries(&view)))
}

/// The instances under a path, as soon as one of them is not critical. `None`: the time is over.
///
/// # Errors
/// The agent refuses, or is unreachable at the end of the time.
async fn wait_for_instance(
    client: &HttpClient,
    path: &str,
    wait: Duration,
) -> Result<Option<Value>, RequestError> {
    let is_usable = |instance: &HealthEntry| instance.health() != Health::Critical;
    let (start, mut limit, mut index) = (Instant::now(), wait.max(FIRST_ANSWER), 0);
    let mut outcome =
        Err(RequestError::Unavailable(format!("no response within {}", duration::format(limit))));
    while let Ok(answer) = timeout(limit, client.wait(path, index)).await {
        (index, outcome) = match answer {
            Ok(answer) if typed::<Vec<HealthEntry>>(&answer.value)?.iter().any(is_usable) => {
                return Ok(Some(answer.value));
            }
            Ok(answer) => (answer.index, Ok(None)),
            Err(refusal @ RequestError::Refused(_)) => return Err(refusal),
            Err(unreachable) => (0, Err(unreachable)),
        };
        sleep(PAUSE).await;
        let Some(left) = wait.checked_sub(start.elapsed()) else { break };
        limit = left;
    }
    outcome
}

/// Fails if the service does not exist. For an existing one, an empty result is valid.
pub(crate) async fn check_service(client: &HttpClient, name: &str) -> Result<(), Failure> {
    match client.get("/v1/catalog/services").await?.get(name) {
        Some(_) => Ok(()),
        None => Err(not_found(name)),
    }
}

fn not_found(name: &str) -> Failure {
    let name = EscapedText(name);
    Failure::Nothing(format!(
        "Error: service '{name}' not found; run `tidings services` to list all services"
    ))
}

/// The cells of an instance: node, ID, address, worst status, tags.
pub(crate) fn row(entry: &HealthEntry) -> Vec<String> {
    let HealthEntry { node, service, .. } = entry;
    let (host, port) =
        (if service.address.is_empty() { &node.address } else { &service.address }, service.port);
    let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    vec![
        node.name.clone(),
        service.id.clone(),
        address,
        entry.health().as_str().to_owned(),
        entry.tags().join(","),
    ]
}
