//! `migrate services`: imports the services and checks that were registered with this host's Consul agent through the API.
//!
//! The agent's API has the instances and their current health, but only its data directory has the checks' definitions.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use clap::Parser;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tidings_agent_access::{Level, Resource};
use tidings_agent_catalog::decode::is_empty;
use tidings_agent_command::connection::web::part;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::terminal::{Failure, Terminal};
use tokio::time::{Instant, sleep};

use super::agents::{AgentFlags, Agents, Need};
use super::api::{Api, ApiError};
use super::instance::{Check, IMPORT_NOTES, Instance, MIRROR_PREFIX, Registrations};
use super::mirror_reading::read;
use super::report::Report;

const NEEDS: [Need<'static>; 2] = [Need::All(Level::Write, Resource::Service, ""), Need::OwnNode];
/// How long the mirror gets to see and remove the marks of an import.
const MIRROR_WAIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Parser)]
#[command(
    about = "Imports the services and checks that only the Consul agent on this host has, with their current\n  \
             health. DIR is that agent's data directory. Run it after moving the applications that register\n  \
             themselves. Exits with status 2 if something could not be imported.",
    override_usage = "tidings migrate services [options] DIR"
)]
pub(crate) struct Flags {
    /// List the changes without making them
    #[arg(long, switch = false)]
    dry_run: bool,
    #[command(flatten)]
    agents: AgentFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    let [dir] = &flags.words[..] else {
        return Err(Failure::Usage(Some("Specify Consul's data directory, such as /var/lib/consul.")));
    };
    let format = flags.agents.web.format()?;
    let definitions = Definitions::read(Path::new(dir))?;
    let Agents { consul, tidings, .. } = &Agents::connect(&flags.agents, &NEEDS, terminal).await?;
    let (old, new) = (read(consul).await?, read(tidings).await?);
    let mut report = Report::default();
    for (label, request) in requests(&old, &new, &definitions) {
        let outcome = match request {
            Ok(_) if flags.dry_run => Ok("Would import"),
            Ok(Request { path, body }) => {
                tidings.put(path, body).await.map(|()| "Imported").map_err(|error| error.to_string())
            }
            Err(reason) => Err(reason),
        };
        match outcome {
            Ok(verb) => report.notes.push(format!("{verb} {label}")),
            Err(reason) => report.problems.push(format!("{label}: {reason}")),
        }
    }
    if !flags.dry_run {
        remove_marks(tidings).await?;
    }
    let verb = if flags.dry_run { "to import" } else { "imported" };
    report.summary = format!("{} {verb}, {} not converted", report.notes.len(), report.problems.len());
    report.print("Not converted", format, terminal)
}

/// The definitions of checks by ID. Their fields are those of a registration.
struct Definitions(BTreeMap<String, Map<String, Value>>);

impl Definitions {
    fn read(data_dir: &Path) -> Result<Definitions, Failure> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Saved {
            check: Check,
            /// Maintenance has none.
            chk_type: Option<Map<String, Value>>,
        }
        let failed = |path: &Path, error: io::Error| {
            Failure::because("Error", format!("cannot read {} as Consul's data: {error}", path.display()))
        };
        let dir = data_dir.join("checks");
        let mut definitions = BTreeMap::new();
        let entries = match fs::read_dir(&dir) {
            // Consul creates the directory with its first check.
            Err(error) if error.kind() == io::ErrorKind::NotFound && data_dir.is_dir() => {
                return Ok(Definitions(definitions));
            }
            entries => entries.map_err(|error| failed(&dir, error))?,
        };
        for entry in entries {
            let path = entry.map_err(|error| failed(&dir, error))?.path();
            if path.is_file() && path.extension().is_none_or(|it| it != "tmp") {
                let saved = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
                let Saved { check, chk_type } = saved.map_err(|error| failed(&path, error))?;
                definitions.extend(chk_type.map(|definition| (check.id, definition)));
            }
        }
        Ok(Definitions(definitions))
    }

    /// The registration of a check, with its current status.
    fn registration(&self, check: &Check) -> Result<Value, String> {
        let mut fields = self.0.get(&check.id).cloned().ok_or_else(|| {
            format!(
                "the directory has no definition of check {:?}. Name the data directory of this host's Consul agent, or \
                 reload Tidings if a file defines the check",
                check.id
            )
        })?;
        // Consul sets the proxy's fields itself, for the service mesh.
        fields.retain(|name, value| !is_empty(value) && !name.starts_with("Proxy"));
        let current = [
            ("CheckID", &*check.id),
            ("Name", &check.name),
            ("Notes", &check.notes),
            ("ServiceID", &check.service_id),
            ("Status", check.health().as_str()),
        ];
        fields.extend(current.map(|(name, value)| (name.to_owned(), json!(value))));
        Ok(fields.into())
    }
}

struct Request {
    path: &'static str,
    body: Value,
}

/// The body of `/v1/agent/service/register`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Registration<'a> {
    #[serde(flatten)]
    instance: &'a Instance,
    checks: Vec<Value>,
}

/// What Tidings lacks: a label for each item, and the request that imports it or the reason why there is none.
fn requests(
    old: &Registrations,
    new: &Registrations,
    definitions: &Definitions,
) -> Vec<(String, Result<Request, String>)> {
    let missing_checks = |id: &str| {
        let is_missing = |check: &&Check| new.checks(id).all(|it| it.id != check.id);
        Vec::from_iter(
            old.checks(id).filter(|it| !it.is_mirrored() && !it.is_maintenance()).filter(is_missing),
        )
    };
    let mut requests = Vec::new();
    let mut lone_checks = missing_checks("");
    for (id, instance) in old.instances.iter().filter(|(_, instance)| !instance.is_copy()) {
        let checks = missing_checks(id);
        if new.native(id).is_some() {
            lone_checks.extend(checks);
        } else {
            let label = format!("{id:?}{}", heartbeat_advice(&checks));
            requests.push((label, service_request(instance, &checks, definitions)));
        }
    }
    // The node's checks go first, because the instances would look healthy without them.
    let instances = std::mem::take(&mut requests);
    for check in lone_checks {
        let request =
            definitions.registration(check).map(|body| Request { path: "agent/check/register", body });
        requests.push((format!("check {:?}{}", check.id, heartbeat_advice(&[check])), request));
    }
    requests.extend(instances);
    requests
}

fn heartbeat_advice(checks: &[&Check]) -> &'static str {
    if checks.iter().any(|it| it.kind == "ttl") {
        " (it needs heartbeats once Consul has stopped)"
    } else {
        ""
    }
}

/// An instance is imported with all its checks or not at all, because it would look healthy without one.
fn service_request(
    instance: &Instance,
    checks: &[&Check],
    definitions: &Definitions,
) -> Result<Request, String> {
    if let Some(reason) = instance.unsupported() {
        return Err(reason.to_owned());
    }
    let mut checks: Vec<_> =
        checks.iter().map(|it| definitions.registration(it)).collect::<Result<_, _>>()?;
    // This mark keeps the mirror from retiring the original, which may still get heartbeats.
    let id = format!("{MIRROR_PREFIX}{}", instance.id);
    checks.push(json!({ "CheckID": id, "Notes": IMPORT_NOTES, "TTL": "1h", "Status": "passing" }));
    Ok(Request { path: "agent/service/register", body: json!(Registration { instance, checks }) })
}

/// Waits until the mirror has removed the marks. If no mirror runs, removes them before they expire.
async fn remove_marks(tidings: &Api) -> Result<(), ApiError> {
    let started = Instant::now();
    loop {
        let registered = read(tidings).await?;
        let marks = Vec::from_iter(registered.all_checks().filter(|check| check.is_import_mark()));
        if marks.is_empty() || started.elapsed() >= MIRROR_WAIT {
            for mark in marks {
                tidings.put(&format!("agent/check/deregister/{}", part(&mark.id)), "").await?;
            }
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}
