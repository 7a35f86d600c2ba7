//! Keeps track of the hosts on which `verify` has passed.
//!
//! Agents usually serve HTTP and DNS only on loopback, so no host can check another. Instead, each run stores its
//! result in Tidings' KV store, and reads the results of the other hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tidings_agent_access::sha256;
use tidings_agent_catalog::SERF_HEALTH;
use tidings_agent_runtime::util::unix_time;
use tidings_client::consul::KvEntry;

use super::checklist::{Checklist, Outcome, Subject, is_not_offered};
use crate::cli::migrate::agents::Agents;
use crate::cli::migrate::api::{Api, ApiError, System, nullable};
use crate::cli::migrate::key_state::{self, HOST_RECORDS};
use crate::cli::store::decode_value;

/// Bounds how long a change that other hosts cannot see, such as a reload of Consul, goes unnoticed.
const AGE_MAX: Duration = Duration::from_secs(3600);
/// Values of a member's `Status`.
const ALIVE: u8 = 1;
const LEFT: u8 = 3;

/// A host as the cluster sees it. Both lists are indexed by [`System`].
#[derive(Default)]
pub(super) struct Host {
    is_running: [bool; 2],
    /// Changes when the agent restarts or reloads, as far as other hosts can tell.
    revisions: [Option<String>; 2],
}

/// The members of either cluster that have not left, by lowercase name.
pub(super) type Hosts = BTreeMap<String, Host>;

pub(super) async fn read_hosts(agents: &Agents) -> Result<Hosts, ApiError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Member {
        name: String,
        status: u8,
        #[serde(default, deserialize_with = "nullable")]
        tags: BTreeMap<String, String>,
        tidings_revision: Option<String>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Check {
        node: String,
        #[serde(rename = "CheckID")]
        id: String,
        modify_index: u64,
    }
    // Consul rewrites this check when a member fails, leaves or comes back.
    let checks: Vec<Check> =
        agents.consul.list(&format!("health/state/any?filter=CheckID%3D%3D{SERF_HEALTH}")).await?;
    let changes = checks.into_iter().filter(|it| it.id == SERF_HEALTH).map(|it| (it.node, it.modify_index));
    let (changes, mut hosts) = (BTreeMap::from_iter(changes), Hosts::new());
    for (system, path) in [(System::Consul, "agent/members"), (System::Tidings, "agent/members?revisions")] {
        for member in agents.of(system).list::<Member>(path).await?.into_iter().filter(|it| it.status != LEFT)
        {
            let host = hosts.entry(member.name.to_lowercase()).or_default();
            host.is_running[system as usize] = member.status == ALIVE;
            host.revisions[system as usize] = match system {
                System::Consul => {
                    let [id, build] =
                        ["id", "build"].map(|key| member.tags.get(key).map_or("", String::as_str));
                    Some(format!("{id} {build} {}", changes.get(&member.name).unwrap_or(&0)))
                }
                System::Tidings => member.tidings_revision,
            };
        }
    }
    Ok(hosts)
}

/// The result of the last run on a host. This is a stored format. It names no services, keys or tokens, because other
/// ACL rules apply to the record than to them.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Record {
    node: String,
    /// Unix time in seconds.
    time: u64,
    consul_revision: Option<String>,
    tidings_revision: Option<String>,
    /// Names of subjects. One that is in neither list was not checked.
    passed: BTreeSet<String>,
    failed: BTreeSet<String>,
    /// Version 0.4.0 rejects any key in this folder that is not an import record.
    #[serde(flatten)]
    import: key_state::Record,
}

/// Stores this round's results for the local host. `host` must have been read before the checks ran.
pub(super) async fn record(tidings: &Api, name: &str, host: &Host, list: &mut Checklist<'_>) {
    let of_host = |names: &BTreeSet<&str>| {
        Subject::OF_HOST
            .iter()
            .map(|it| it.name())
            .filter(|it| names.contains(it))
            .map(str::to_owned)
            .collect()
    };
    let [consul_revision, tidings_revision] = host.revisions.clone();
    let record = Record {
        node: name.to_owned(),
        time: unix_time::now().as_secs(),
        consul_revision,
        tidings_revision,
        passed: of_host(&list.passed),
        failed: of_host(&list.failed),
        import: key_state::Record::of_nothing(),
    };
    let path = format!("kv/{HOST_RECORDS}{}", BASE64_URL_SAFE_NO_PAD.encode(sha256(&[name.as_bytes()])));
    match tidings.put(&path, json!(record)).await {
        Ok(()) => {}
        Err(error) if is_not_offered(&error) => {
            list.report.notes.push(format!("Not recorded: other hosts will not see this result ({error})"));
        }
        Err(error) => list.report.problems.push(format!("cannot record this host's result: {error}")),
    }
}

/// A record that cannot be read counts as missing, and the next run on its host replaces it.
async fn read_records(tidings: &Api) -> Result<BTreeMap<String, Record>, ApiError> {
    let path = format!("kv/{HOST_RECORDS}?recurse");
    let entries: Option<Vec<KvEntry>> = tidings.get_unless(&path, StatusCode::NOT_FOUND).await?;
    let parse = |entry: &KvEntry| serde_json::from_slice::<Record>(&decode_value(entry).ok()?).ok();
    Ok(entries.iter().flatten().filter_map(parse).map(|record| (record.node.clone(), record)).collect())
}

/// Why a host does not count as checked. A subject that this run skips may have any result on the host.
fn objection(host: &Host, record: Option<&Record>, skipped: &[Subject]) -> Option<String> {
    if let Some(system) = System::BOTH.into_iter().find(|system| !host.is_running[*system as usize]) {
        return Some(format!("no {system} agent is running there"));
    }
    let Some(record) = record else { return Some("`tidings migrate verify` has not run there".to_owned()) };
    let has_changed = |system: &System| {
        let then = [&record.consul_revision, &record.tidings_revision][*system as usize];
        then.as_ref().zip(host.revisions[*system as usize].as_ref()).is_some_and(|(then, now)| then != now)
    };
    let required = Subject::OF_HOST.iter().filter(|it| !skipped.contains(it)).map(|it| it.name());
    let (failed, unchecked): (Vec<_>, Vec<_>) = required
        .filter(|name| !record.passed.contains(*name))
        .partition(|name| record.failed.contains(*name));
    let reason = if let Some(system) = System::BOTH.into_iter().find(has_changed) {
        format!("the {system} agent has restarted or reloaded since the last run")
    } else if unix_time::now().as_secs().abs_diff(record.time) > AGE_MAX.as_secs() {
        "the last run was over an hour ago, or the clocks differ".to_owned()
    } else if !failed.is_empty() {
        format!("the last run found problems with {}", failed.join(", "))
    } else if !unchecked.is_empty() {
        format!("the last run did not check {}", unchecked.join(", "))
    } else {
        return None;
    };
    Some(format!("{reason}; run `tidings migrate verify` there again"))
}

/// Lists the hosts without a current passing record. `own` is the host that this round has checked itself.
pub(super) async fn review(
    tidings: &Api,
    hosts: &Hosts,
    own: Option<&str>,
    skipped: &[String],
    list: &mut Checklist<'_>,
) {
    let records = read_records(tidings).await;
    let (mut checked, mut excused, mut unchecked) = (0, Vec::new(), BTreeMap::<_, Vec<&str>>::new());
    for (name, host) in hosts {
        let objection = match &records {
            _ if own == Some(name) => None,
            Ok(records) => objection(host, records.get(name), list.skipped),
            Err(error) => Some(format!("their results cannot be read: {error}")),
        };
        match objection {
            None => checked += 1,
            Some(_) if skipped.contains(name) => excused.push(&**name),
            Some(reason) => unchecked.entry(reason).or_default().push(name),
        }
    }
    if !excused.is_empty() {
        list.not_checked(Subject::Hosts, &format!("{}: skipped with -skip-host", excused.join(", ")));
    }
    let mut problems = Vec::new();
    for (reason, names) in unchecked {
        let (noun, names) = (if names.len() == 1 { "host" } else { "hosts" }, names.join(", "));
        if list.is_final {
            problems.push(format!(
                "{noun} not checked: {names} ({reason}). To go on without a host, pass -skip-host=NAME"
            ));
        } else {
            list.not_checked(Subject::Hosts, &format!("{names}: {reason}"));
        }
    }
    list.add(Subject::Hosts, Outcome::compared(format!("{checked} of {}", hosts.len()), problems));
}
