//! `keys -rotate`: replaces all keys of the cluster with a new one (`adapters/agent/docs/encryption.md#rotate-the-gossip-key`).
//!
//! The next step depends only on the members' keyrings, so any client on any host can resume an interrupted rotation.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;
use tidings_agent_api::control_api::KeyReport;
use tidings_agent_command::connection::client::Client;
use tidings_agent_command::connection::rpc::RpcFlags;
use tidings_agent_command::format::Format;
use tidings_agent_command::terminal::{Context as _, Failure, Terminal};
use tidings_agent_config::{decode_key, generate_key};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::Error;
use tidings_client::protocol::{KeyResponse, Query, QueryRecordKind};

/// Attempts of a query before members are pinged. Gossip may miss a member.
const TRIES: usize = 4;
/// Rounds of such attempts while all members are reachable.
const ROUNDS: usize = 6;
/// A member that misses this many pings is unreachable.
const PINGS: usize = 3;
/// Steps of a rotation at most. Members that join meanwhile with the old key may need some twice.
const STEPS_MAX: usize = 200;

/// The keys of all members.
#[derive(Clone, Debug, Default)]
struct KeyUsage {
    members: usize,
    /// How many have each key.
    held: BTreeMap<String, usize>,
    /// How many have each key as primary. Early Serf versions do not report it.
    used: BTreeMap<String, usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Install(String),
    Use,
    Remove(String),
}

struct Rotation {
    key: String,
    /// Distinguishes the new key from the old ones, see [`mark`].
    mark: String,
    /// Every member has confirmed the new primary key.
    confirmed: bool,
}

/// A marker key derived from `key`, never used to encrypt. Members hold it during a rotation, because two keys alone do
/// not show which is the new one.
fn mark(key: &str) -> String {
    let mut bytes = STANDARD.decode(key).unwrap_or_default();
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
    // Else the key would be the mark of its mark.
    let shift = bytes.len().min(1);
    bytes.rotate_left(shift);
    STANDARD.encode(bytes)
}

impl KeyUsage {
    /// The new key of an interrupted rotation.
    fn marked(&self) -> Option<&String> {
        let mut marked = self.held.keys().filter(|key| self.held.contains_key(&mark(key)));
        marked.next().filter(|_| marked.next().is_none())
    }
}

impl Rotation {
    fn to(key: String) -> Rotation {
        Rotation { mark: mark(&key), key, confirmed: false }
    }

    /// The next step; `None`: all members have only this key. They can decrypt each other's gossip at every step.
    fn next(&self, usage: &KeyUsage) -> Option<Step> {
        let all_have = |key: &String| usage.held.get(key) == Some(&usage.members);
        let old = usage.held.keys().find(|key| **key != self.key && **key != self.mark);
        let others_used = usage.used.keys().any(|key| *key != self.key);
        let all_use = !others_used && (self.confirmed || usage.used.get(&self.key) == Some(&usage.members));
        if old.is_none() && all_have(&self.key) && !others_used {
            return usage.held.contains_key(&self.mark).then(|| Step::Remove(self.mark.clone()));
        }
        for key in [&self.mark, &self.key] {
            if !all_have(key) {
                return Some(Step::Install(key.clone()));
            }
        }
        if !all_use {
            return Some(Step::Use);
        }
        old.map(|key| Step::Remove(key.clone()))
    }
}

/// The keys of the cluster, by way of an agent.
pub(crate) struct Cluster {
    client: Client,
    /// The agent reports the members' primary keys.
    reports_primary: bool,
}

impl Cluster {
    pub(crate) async fn connect(flags: &RpcFlags, terminal: &Terminal<'_>) -> Result<Cluster, Failure> {
        let client = flags.connect(terminal).await?;
        // Agents of Serf, and early ones of Tidings, close the connection for a command that they do not know.
        if client.call("get-coordinate", "").await.is_ok() {
            return Ok(Cluster { client, reports_primary: true });
        }
        Ok(Cluster { client: flags.connect(terminal).await?, reports_primary: false })
    }

    /// Lists the keys of all members.
    ///
    /// # Errors
    /// The agent is unavailable. Errors of members are in the report.
    pub(crate) async fn list(&self) -> Result<KeyReport, Error> {
        if self.reports_primary {
            let answer = self.client.call("list-keys", "").await?;
            return serde_json::from_slice(&answer).map_err(|error| Error::Agent(error.to_string()));
        }
        as_report(self.client.list_keys().await)
    }

    /// The keys of all members, once all have answered.
    async fn usage(&self) -> Result<KeyUsage, RotationError> {
        let report = self.until_all_answer(async || self.list().await).await?;
        Ok(KeyUsage { members: report.num_nodes, held: report.keys, used: report.primary_keys })
    }

    async fn carry_out(&self, step: &Step, key: &str) -> Result<(), RotationError> {
        let act = async || {
            let done = match step {
                Step::Install(key) => self.client.install_key(key).await,
                Step::Use => self.client.use_key(key).await,
                Step::Remove(key) => self.client.remove_key(key).await,
            };
            as_report(done)
        };
        self.until_all_answer(act).await.map(drop)
    }

    /// Repeats an idempotent request until all members respond.
    async fn until_all_answer(
        &self,
        request: impl AsyncFn() -> Result<KeyReport, Error>,
    ) -> Result<KeyReport, RotationError> {
        for _ in 0..ROUNDS {
            for _ in 0..TRIES {
                let report = request().await.map_err(|error| RotationError::Agent(error.to_string()))?;
                if report.num_err > 0 {
                    return Err(RotationError::Refused(report.messages));
                }
                if report.error.is_empty() {
                    return Ok(report);
                }
            }
            let silent = self.silent().await;
            if !silent.is_empty() {
                return Err(RotationError::Silent(silent));
            }
        }
        Err(RotationError::Silent(BTreeSet::new()))
    }

    /// The live members that do not acknowledge a ping.
    async fn silent(&self) -> BTreeSet<String> {
        let ping = Query { name: "_serf_ping".to_owned(), request_ack: true, ..Query::default() };
        let [mut silent] = self.names_by_status(["alive"]).await.unwrap_or_default();
        for _ in 0..PINGS {
            let Ok(mut answers) = self.client.query(ping.clone()).await else { break };
            while !silent.is_empty()
                && let Ok(Some(record)) = answers.next().await
            {
                if record.kind == QueryRecordKind::Ack {
                    silent.remove(&record.from);
                }
            }
        }
        silent
    }

    async fn names_by_status<const N: usize>(
        &self,
        statuses: [&str; N],
    ) -> Result<[BTreeSet<String>; N], RotationError> {
        let members = self.client.members().await.map_err(|error| RotationError::Agent(error.to_string()))?;
        Ok(statuses.map(|status| {
            members.iter().filter(|it| it.status == status).map(|it| it.name.clone()).collect()
        }))
    }
}

fn as_report(response: Result<KeyResponse, Error>) -> Result<KeyReport, Error> {
    let (report, error) = match response {
        Ok(report) => (report, String::new()),
        Err(Error::Keys { error, report }) => (report, error),
        Err(error) => return Err(error),
    };
    let number = |n: i64| usize::try_from(n).unwrap_or(0);
    Ok(KeyReport {
        error,
        num_nodes: number(report.num_nodes),
        num_resp: number(report.num_resp),
        num_err: number(report.num_err),
        messages: report.messages,
        keys: report.keys.into_iter().flatten().map(|(key, have)| (key, number(have))).collect(),
        primary_keys: BTreeMap::new(),
    })
}

/// Why a rotation stopped. It can be resumed.
#[derive(Debug, PartialEq, Eq)]
enum RotationError {
    Agent(String),
    /// The members' error messages.
    Refused(BTreeMap<String, String>),
    /// Live members that do not respond; empty if all acknowledge pings.
    Silent(BTreeSet<String>),
    /// Members that may come back with the old key alone.
    Failed(BTreeSet<String>),
    Churn,
}

impl std::fmt::Display for RotationError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const GOES_ON: &str = "Members can still communicate while the rotation is incomplete. Run this command again to resume the \
             rotation";
        let list = |names: &BTreeSet<String>| {
            names.iter().map(|name| EscapedText(name).to_string()).collect::<Vec<_>>().join(", ")
        };
        match self {
            RotationError::Agent(error) => f.write_str(error),
            // Serf's key responses carry only text.
            RotationError::Refused(messages)
                if messages.values().any(|it| it.contains("encryption not enabled")) =>
            {
                let names: BTreeSet<String> = messages.keys().cloned().collect();
                write!(
                    f,
                    "gossip encryption is not enabled on {}, so there is no key to rotate. Enable encryption first",
                    list(&names)
                )
            }
            RotationError::Refused(messages) => {
                f.write_str("some members reported errors:")?;
                messages.iter().try_for_each(|(name, why)| {
                    write!(f, "\n    {}: {}", EscapedText(name), EscapedText(why))
                })?;
                write!(f, "\n{GOES_ON}")
            }
            RotationError::Silent(names) if names.is_empty() => {
                write!(
                    f,
                    "some members did not respond in time, although all of them are reachable. {GOES_ON}"
                )
            }
            RotationError::Silent(names) => write!(
                f,
                "no response from {}. Bring unresponsive members back online, or remove them with `tidings \
                 force-leave`. {GOES_ON}",
                list(names)
            ),
            RotationError::Failed(names) => write!(
                f,
                "these members are marked as failed: {}. If the rotation continued, they would have only the old key \
                 and could not rejoin. Restart them, or remove them with `tidings force-leave`. {GOES_ON}",
                list(names)
            ),
            RotationError::Churn => {
                write!(
                    f,
                    "members with other keys keep joining and leaving, so the rotation cannot finish. {GOES_ON}"
                )
            }
        }
    }
}

/// What has been done.
#[derive(Debug, Default, Serialize)]
struct Report {
    /// Why it stopped; empty: all members have the new key alone.
    error: String,
    key: String,
    members: usize,
    /// Members that have left, and so lack the new key. A host that is rebooting is among them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    left: BTreeSet<String>,
    /// An earlier rotation was finished.
    resumed: bool,
    /// Members that confirmed the change, but do not report their primary key.
    unverified: usize,
    /// `install`, `use` and `remove`, as they were needed.
    steps: Vec<&'static str>,
}

pub(crate) async fn run(
    flags: &RpcFlags,
    given: &str,
    format: Format,
    terminal: &mut Terminal<'_>,
) -> Result<u8, Failure> {
    let given = match given {
        "" => None,
        text => Some(STANDARD.encode(decode_key(text).context("Error rotating key")?)),
    };
    let cluster = Cluster::connect(flags, terminal).await?;
    let mut report = Report::default();
    let mut print = |line: String| if format == Format::Text { terminal.line(line) } else { Ok(()) };
    let halt = rotate(&cluster, given, &mut report, &mut print).await?.err();
    report.error = halt.as_ref().map(RotationError::to_string).unwrap_or_default();
    if !report.left.is_empty() {
        terminal.warn(format_args!(
            "these members have left, and cannot rejoin with the old key: {}. To bring one back, for example after a \
             reboot, stop its agent, copy the keyring file from a running host or set the new key, and start it",
            EscapedText(&Vec::from_iter(report.left.iter().map(String::as_str)).join(", "))
        ));
    }
    match (format, halt) {
        (Format::Json, halt) => {
            Ok(format.print(terminal, &report, String::new)?.max(u8::from(halt.is_some())))
        }
        (Format::Text, Some(halt)) => Err(Failure::because("Error rotating key", halt)),
        (Format::Text, None) => {
            terminal.line("==> Successfully rotated key!")?;
            let _ = writeln!(
                terminal.stderr,
                "Add the new key to the configuration of every agent that does not use -keyring-file. `tidings keys \
                 -list` shows the key.\nIf you use bundles, run `tidings init -update DIR` instead."
            );
            Ok(0)
        }
    }
}

/// Runs the remaining steps. The outer error is an output error.
async fn rotate(
    cluster: &Cluster,
    given: Option<String>,
    report: &mut Report,
    print: &mut impl FnMut(String) -> Result<(), Failure>,
) -> Result<Result<(), RotationError>, Failure> {
    // Returns early with a `RotationError`.
    macro_rules! or_halt {
        ($result:expr) => {
            match $result {
                Ok(value) => value,
                Err(halt) => return Ok(Err(halt)),
            }
        };
    }
    let mut usage = or_halt!(cluster.usage().await);
    report.resumed = given.is_none() && usage.marked().is_some();
    let key = match given.or_else(|| usage.marked().cloned()) {
        Some(key) => key,
        None => generate_key().map_err(Failure::Line)?,
    };
    let how = if report.resumed { "Continuing to rotate" } else { "Rotating" };
    let plural = if usage.members == 1 { "" } else { "s" };
    print(format!("==> {how} the key of {} member{plural}...", usage.members))?;
    let mut rotation = Rotation::to(key.clone());
    report.key.clone_from(&key);
    for _ in 0..STEPS_MAX {
        report.members = usage.members;
        report.unverified = usage.members.saturating_sub(usage.used.values().sum());
        let Some(step) = rotation.next(&usage) else { return Ok(Ok(())) };
        if !matches!(step, Step::Install(_)) {
            // From here on, a member with only the old key cannot decrypt gossip.
            let [failed, left, leaving] =
                or_halt!(cluster.names_by_status(["failed", "left", "leaving"]).await);
            if !failed.is_empty() {
                return Ok(Err(RotationError::Failed(failed)));
            }
            report.left = &left | &leaving;
        }
        or_halt!(cluster.carry_out(&step, &key).await);
        rotation.confirmed |= step == Step::Use;
        usage = or_halt!(cluster.usage().await);
        let (name, line) = match &step {
            Step::Install(it) if *it == key => ("install", "New key installed"),
            Step::Use => ("use", "New key in use"),
            Step::Remove(it) if *it != rotation.mark => ("remove", "Old key removed"),
            // The marker key is internal.
            _ => continue,
        };
        report.steps.push(name);
        let unverified = usage.members.saturating_sub(usage.used.values().sum());
        let note = match (&step, unverified) {
            (Step::Use, 1..) => {
                format!(" ({unverified} confirmed the change, but cannot report which key is primary)")
            }
            _ => String::new(),
        };
        print(format!("    {line}: {0}/{0}{note}", usage.members))?;
    }
    Ok(Err(RotationError::Churn))
}

#[cfg(test)]
mod tests;
