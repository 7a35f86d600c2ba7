//! `migrate mirror`: keeps each agent of a host supplied with the services of the other.
//!
//! It polls, because an agent's own lists have no blocking queries. Consul's catalog has them, but lags behind the agent.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use clap::Parser;
use http::StatusCode;
use serde::Serialize;
use serde_json::json;
use tidings_core::registry::check::Health;
use tokio::time::{Instant, sleep};

use super::agents::{AgentFlags, Agents, Need};
use super::api::{Api, ApiError, System};
use super::instance::{Check, Instance, MIRROR_PREFIX, Registrations};
use super::mirror_plan::{Action, Change, Plan};
use super::report::Report;
use crate::access::{Level, Resource};
use crate::cli::connection::web::part;
use crate::cli::flags::Switch as _;
use crate::cli::format::Format;
use crate::cli::signals::Signals;
use crate::cli::terminal::{Failure, Terminal, no_words};
use crate::util::duration;

const NEEDS: [Need<'static>; 2] = [Need::All(Level::Write, Resource::Service, ""), Need::OwnNode];
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Services and checks come from separate requests, so a change is made only if two readings this far apart call for it.
const CONFIRM_DELAY: Duration = Duration::from_millis(50);
/// How long a round may spend on changes, and on heartbeats, before it reads the agents again.
const WRITE_BUDGET: Duration = Duration::from_millis(500);
/// How long an agent that restarts or reloads gets to register its own services again.
const SETTLE_TIME: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Minimum time between identical warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Parser)]
#[command(
    about = "Copies services, their health and maintenance between the Consul agent and the Tidings agent on\n  \
             this host, in both directions, until it is stopped. It never replaces a native registration.\n  \
             Copies remain when the mirror stops, and turn critical unless it is back within the TTL.",
    override_usage = "tidings migrate mirror [options]"
)]
pub(crate) struct Flags {
    /// Print the changes that are due now, and exit
    #[arg(long, switch = false)]
    dry_run: bool,
    /// How long copies keep their health without the mirror, from 3s to 1h
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration::parse)]
    ttl: Duration,
    #[command(flatten)]
    agents: AgentFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let format = flags.agents.web.format()?;
    if format == Format::Json && !flags.dry_run {
        return Err(Failure::Usage(Some("-format=json requires -dry-run.")));
    }
    if !(3..=3600).contains(&flags.ttl.as_secs()) {
        return Err(Failure::Usage(Some("-ttl must be from 3s to 1h.")));
    }
    let mut agents = Agents::connect(&flags.agents, &NEEDS, terminal).await?;
    if flags.dry_run {
        let Plan { changes, .. } =
            plan(&[Some(read(&agents.consul).await?), Some(read(&agents.tidings).await?)]);
        let notes = changes.iter().map(|change| format!("Would {change}")).collect();
        let summary = format!("Changes due: {}", changes.len());
        return Report { notes, summary, ..Report::default() }.print("", format, terminal);
    }
    (agents.consul.timeout, agents.tidings.timeout) = (REQUEST_TIMEOUT, REQUEST_TIMEOUT);
    let mut signals = Signals::of_end()?;
    terminal.line("Mirroring services between Consul and Tidings")?;
    let mut mirror = Mirror { agents, ttl: flags.ttl, timers: BTreeMap::new(), renewed: BTreeMap::new() };
    tokio::select! {
        _ = signals.end() => Ok(0),
        never = mirror.run(terminal) => match never {},
    }
}

/// What each agent has, indexed by [`System`]. An unreachable agent has `None`.
type Reading = [Option<Registrations>; 2];

async fn read(api: &Api) -> Result<Registrations, ApiError> {
    let instances = api.get("agent/services").await?;
    let checks: BTreeMap<String, Check> = api.get("agent/checks").await?;
    Ok(Registrations::new(instances, checks.into_values()))
}

fn plan(reading: &Reading) -> Plan {
    let mut plan = Plan::default();
    for target in System::BOTH {
        if let Some(present) = &reading[target as usize] {
            plan.add(target, present, reading[target.other() as usize].as_ref());
        }
    }
    // Health is the most urgent.
    plan.changes.sort_by_key(|change| !matches!(change.action, Action::SetHealth(_)));
    plan
}

/// Something that happened recently.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Recent {
    Outage,
    /// Both agents and tokens passed their checks.
    Checked,
    /// An ID was native in both agents. Consul briefly drops its services during a reload.
    NativeInBoth(String),
    /// A change with this description failed.
    Failure(String),
    Warning(String),
}

struct Mirror {
    agents: Agents,
    ttl: Duration,
    /// When each event stops being recent.
    timers: BTreeMap<Recent, Instant>,
    /// The last heartbeat of each copy, for one TTL.
    renewed: BTreeMap<(System, String), Instant>,
}

impl Mirror {
    async fn run(&mut self, terminal: &mut Terminal<'_>) -> Infallible {
        let mut proposed = Vec::new();
        loop {
            self.timers.retain(|event, end| *event != Recent::Checked && *end > Instant::now());
            self.renewed.retain(|_, time| time.elapsed() < self.ttl);
            let reading = self.read_both(terminal).await;
            let Plan { changes, renewals } = plan(&reading);
            let due = changes.into_iter().filter(|change| !self.is_delayed(change));
            let (confirmed, new): (Vec<_>, Vec<_>) = due.partition(|change| proposed.contains(change));
            let is_idle = confirmed.is_empty() && new.is_empty();
            proposed = new;
            let started = Instant::now();
            for change in confirmed.iter().take_while(|_| started.elapsed() < WRITE_BUDGET) {
                if self.attempt(change, terminal).await {
                    // Mirroring matters more than its log.
                    let _ = terminal.line(format_args!("Done: {change}"));
                }
            }
            self.renew(renewals, &reading, terminal).await;
            sleep(if is_idle { POLL_INTERVAL } else { CONFIRM_DELAY }).await;
        }
    }

    /// Starts or extends a timer.
    fn note(&mut self, event: Recent, time: Duration) {
        self.timers.insert(event, Instant::now() + time);
    }

    fn warn(&mut self, text: String, terminal: &mut Terminal<'_>) {
        self.timers.entry(Recent::Warning(text.clone())).or_insert_with(|| {
            terminal.warn(text);
            Instant::now() + WARNING_INTERVAL
        });
    }

    async fn read_both(&mut self, terminal: &mut Terminal<'_>) -> Reading {
        let results: [_; 2] = tokio::join!(read(&self.agents.consul), read(&self.agents.tidings)).into();
        for error in results.iter().filter_map(|result| result.as_ref().err()) {
            self.note(Recent::Outage, SETTLE_TIME);
            self.warn(format!("{error}. Copies will turn critical unless the agent returns"), terminal);
        }
        let reading = results.map(Result::ok);
        let [Some(consul), Some(tidings)] = &reading else { return reading };
        for (id, instance) in consul.instances.iter().filter(|(_, instance)| !instance.is_copy()) {
            if instance.is_mesh() {
                self.warn(format!("{id:?} is not copied, because Tidings has no service mesh"), terminal);
            } else if tidings.native(id).is_some() {
                self.note(Recent::NativeInBoth(id.clone()), SETTLE_TIME);
                for (new, old) in [(tidings, System::Consul), (consul, System::Tidings)] {
                    if new.checks(id).any(Check::is_mirrored_health) {
                        let advice = format!("if the application has moved, deregister it from {old}");
                        self.warn(format!("{id:?} is now registered with both agents; {advice}"), terminal);
                    }
                }
            }
        }
        reading
    }

    fn is_delayed(&self, change: &Change) -> bool {
        let is_recent = |event| self.timers.contains_key(&event);
        is_recent(Recent::Failure(change.to_string()))
            || match change.action {
                Action::Register(..) => {
                    is_recent(Recent::Outage) || is_recent(Recent::NativeInBoth(change.id.clone()))
                }
                Action::Remove | Action::Maintain(None) => is_recent(Recent::Outage),
                _ => false,
            }
    }

    /// Sends the heartbeats that are due, oldest first.
    async fn renew(&mut self, mut renewals: Vec<Change>, reading: &Reading, terminal: &mut Terminal<'_>) {
        renewals.sort_by_cached_key(|it| self.renewed.get(&(it.target, it.id.clone())).copied());
        let started = Instant::now();
        for mut change in renewals.into_iter().take_while(|_| started.elapsed() < WRITE_BUDGET) {
            let copy = reading[change.target as usize].as_ref().and_then(|it| it.instances.get(&change.id));
            match (self.renewed.get(&(change.target, change.id.clone())), copy, &change.action) {
                (Some(time), ..) if time.elapsed() < self.ttl / 4 => break,
                // An earlier mirror made this copy, perhaps with another TTL.
                (None, Some(copy), Action::SetHealth(health)) => {
                    change.action = Action::Register(copy.clone().into(), *health);
                }
                _ => {}
            }
            if !self.is_delayed(&change) {
                self.attempt(&change, terminal).await;
            }
        }
    }

    /// Returns whether the change was made.
    async fn attempt(&mut self, change: &Change, terminal: &mut Terminal<'_>) -> bool {
        self.apply(change).await.unwrap_or_else(|error| {
            self.note(Recent::Failure(change.to_string()), RETRY_DELAY);
            self.warn(format!("cannot {change}: {error}"), terminal);
            false
        })
    }

    /// Returns false if a native registration has appeared in the meantime.
    async fn apply(&mut self, Change { target, id, action }: &Change) -> Result<bool, ApiError> {
        // An original also seems to be gone if the token has lost permissions, or Tidings has taken over Consul's port.
        if matches!(action, Action::Remove | Action::Maintain(None))
            && !self.timers.contains_key(&Recent::Checked)
        {
            self.agents.check(&NEEDS).await?;
            self.note(Recent::Checked, WRITE_BUDGET);
        }
        let (api, service, check) = (self.agents.of(*target), part(id), format!("{MIRROR_PREFIX}{id}"));
        // Agents have no conditional registration, so look again as late as possible.
        if matches!(action, Action::Register(..) | Action::Remove) {
            let found = api
                .get_unless::<Instance>(&format!("agent/service/{service}"), StatusCode::NOT_FOUND)
                .await?;
            if found.is_some_and(|instance| !instance.is_copy()) {
                return Ok(false);
            }
        }
        match action {
            Action::SetHealth(health) => {
                set_health(api, &check, *health).await?;
                self.renewed.entry((*target, id.clone())).and_modify(|time| *time = Instant::now());
            }
            Action::Register(copy, health) => {
                let ttl_check = TtlCheck {
                    id: &check,
                    name: format!("Health in {}", target.other()),
                    notes: "Updated by `tidings migrate mirror`",
                    ttl: duration::format(self.ttl),
                    status: health.as_str(),
                };
                let body = json!(Registration { instance: copy, check: ttl_check });
                if let Err(error) = api.put("agent/service/register", body).await {
                    // An outdated copy, if there is one, must not get traffic.
                    let _ = set_health(api, &check, Health::Critical).await;
                    return Err(error);
                }
                set_health(api, &check, *health).await?;
                self.renewed.insert((*target, id.clone()), Instant::now());
            }
            Action::Remove => api.put(&format!("agent/service/deregister/{service}"), "").await?,
            Action::Release => api.put(&format!("agent/check/deregister/{}", part(&check)), "").await?,
            Action::Maintain(reason) => {
                let path = if id.is_empty() {
                    "maintenance".to_owned()
                } else {
                    format!("service/maintenance/{service}")
                };
                let (enable, reason) = (reason.is_some(), part(reason.as_deref().unwrap_or_default()));
                api.put(&format!("agent/{path}?enable={enable}&reason={reason}"), "").await?;
            }
        }
        Ok(true)
    }
}

async fn set_health(api: &Api, check: &str, health: Health) -> Result<(), ApiError> {
    let output = format!("Mirrored from {}", api.system.other());
    let body = json!({ "Status": health.as_str(), "Output": output });
    api.put(&format!("agent/check/update/{}", part(check)), body).await
}

/// The body of `/v1/agent/service/register`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Registration<'a> {
    #[serde(flatten)]
    instance: &'a Instance,
    check: TtlCheck<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct TtlCheck<'a> {
    #[serde(rename = "CheckID")]
    id: &'a str,
    name: String,
    notes: &'a str,
    #[serde(rename = "TTL")]
    ttl: String,
    status: &'a str,
}
