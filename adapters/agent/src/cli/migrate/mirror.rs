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
use tidings_agent_access::{Level, Resource};
use tidings_agent_command::connection::web::part;
use tidings_agent_command::flags::Switch as _;
use tidings_agent_command::format::Format;
use tidings_agent_command::signals::Signals;
use tidings_agent_command::terminal::{Failure, Terminal, no_words};
use tidings_agent_runtime::util::duration;
use tidings_core::registry::check::Health;
use tokio::time::{Instant, sleep};

use super::agents::{AgentFlags, Agents, Need, identify};
use super::api::{Api, ApiError, System};
use super::instance::{Check, Instance, MIRROR_PREFIX};
use super::mirror_heartbeats::Heartbeats;
use super::mirror_plan::{Action, Change, Duplicate, Plan, retirement};
use super::mirror_reading::{Copies, Reading, ReloadGuard, SETTLE_TIME, is_configured, read};
use super::report::Report;

const NEEDS: [Need<'static>; 2] = [Need::All(Level::Write, Resource::Service, ""), Need::OwnNode];
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Services and checks come from separate requests, so a change is made only if two readings this far apart call for it.
const CONFIRM_DELAY: Duration = Duration::from_millis(50);
/// How long a round may spend on changes, and on heartbeats, before it reads the agents again.
const WRITE_BUDGET: Duration = Duration::from_millis(500);
/// How long an instance that has replaced a copy keeps the copy's check. Some programs register checks after their
/// service, and those checks inherit their status from it.
const HANDOVER_TIME: Duration = Duration::from_secs(1);
/// How long the mirror tries to retire an original. Any later, the application may have gone back to it.
const RETIREMENT_TIME: Duration = Duration::from_secs(10);
/// Minimum time between two retirements of an ID, so that an application that registers with both agents is left alone.
const MOVE_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Minimum time between identical warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Parser)]
#[command(
    about = "Copies services, their health and maintenance between the Consul agent and the Tidings agent on\n  \
             this host, in both directions, until it is stopped. When an application registers over a copy,\n  \
             its old registration becomes a copy. Heartbeats are forwarded to TTL checks that both agents have.\n  \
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
    let node = identify(&agents.consul).await?.config.node_name;
    if flags.dry_run {
        let reading = [Some(read(&agents.consul).await?), Some(read(&agents.tidings).await?)];
        let mut mirror = Mirror::new(agents, node, flags.ttl);
        mirror.note_moves(&reading, terminal).await;
        let changes = mirror.plan(&reading).changes.into_iter().chain(mirror.due_heartbeats(&reading));
        let notes = Vec::from_iter(changes.map(|change| format!("Would {change}")));
        let summary = format!("Changes due: {}", notes.len());
        return Report { notes, summary, ..Report::default() }.print("", format, terminal);
    }
    (agents.consul.timeout, agents.tidings.timeout) = (REQUEST_TIMEOUT, REQUEST_TIMEOUT);
    let mut signals = Signals::of_end()?;
    terminal.line("Mirroring services between Consul and Tidings")?;
    let mut mirror = Mirror::new(agents, node, flags.ttl);
    tokio::select! {
        _ = signals.end() => Ok(0),
        never = mirror.run(terminal) => match never {},
    }
}

/// Something that happened recently.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Recent {
    Outage,
    /// Both agents and tokens passed their checks.
    Checked,
    /// An ID was native in both agents. An agent that restarts may briefly lack its services.
    NativeInBoth(String),
    /// A native registration has replaced the copy with this ID, within the [`HANDOVER_TIME`].
    Handover(String),
    /// The same, within the [`MOVE_INTERVAL`].
    Move(String),
    /// The mirror has retired a registration with this ID, within the [`MOVE_INTERVAL`].
    Retirement(String),
    /// An application has moved away from this system, which still has its registration.
    LeftBehind(System, String),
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
    copies: Copies,
    heartbeats: Heartbeats,
    reload: ReloadGuard,
}

impl Mirror {
    fn new(agents: Agents, node: String, ttl: Duration) -> Mirror {
        Mirror {
            agents,
            ttl,
            timers: BTreeMap::new(),
            renewed: BTreeMap::new(),
            copies: Copies::default(),
            heartbeats: Heartbeats::default(),
            reload: ReloadGuard::new(node),
        }
    }

    async fn run(&mut self, terminal: &mut Terminal<'_>) -> Infallible {
        let mut proposed = Vec::new();
        loop {
            self.timers.retain(|event, end| *event != Recent::Checked && *end > Instant::now());
            self.renewed.retain(|_, time| time.elapsed() < self.ttl);
            let reading = self.read_both(terminal).await;
            self.note_moves(&reading, terminal).await;
            // This comes first, so that it rarely overwrites a real heartbeat that has arrived since the reading.
            self.forward_heartbeats(&reading, terminal).await;
            let Plan { changes, renewals } = self.plan(&reading);
            let due = changes.into_iter().filter(|change| !self.is_delayed(change));
            let (confirmed, new): (Vec<_>, Vec<_>) = due.partition(|change| proposed.contains(change));
            let is_idle = confirmed.is_empty() && new.is_empty() && !self.reload.is_waiting();
            proposed = new;
            let started = Instant::now();
            for change in confirmed.iter().take_while(|_| started.elapsed() < WRITE_BUDGET) {
                if self.attempt(change, terminal).await {
                    // Mirroring matters more than its log.
                    let _ = terminal.line(format_args!("Done: {change}"));
                }
            }
            self.renew(renewals, terminal).await;
            sleep(if is_idle { POLL_INTERVAL } else { CONFIRM_DELAY }).await;
        }
    }

    fn plan(&self, reading: &Reading) -> Plan {
        let mut plan = Plan::default();
        for target in System::BOTH {
            if let Some(present) = &reading[target as usize] {
                plan.add(target, present, reading[target.other() as usize].as_ref());
            }
        }
        for event in self.timers.keys() {
            if let Recent::LeftBehind(target, id) = event
                && let (Some(present), Some(source)) =
                    (&reading[*target as usize], &reading[target.other() as usize])
            {
                plan.changes.extend(retirement(id, *target, present, source));
            }
        }
        // Health is the most urgent. A node's maintenance must start before a copy on that node can pass.
        plan.changes.sort_by_key(|change| match change.action {
            Action::Maintain(Some(_)) => 0,
            Action::SetHealth(_) => 1,
            _ => 2,
        });
        plan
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
        let mut reading = results.map(Result::ok);
        if let Some(consul) = &reading[System::Consul as usize]
            && !self.reload.is_complete(&self.agents.consul, consul).await
        {
            reading[System::Consul as usize] = None;
        }
        let [Some(consul), Some(tidings)] = &reading else { return reading };
        for (id, instance) in consul.instances.iter().filter(|(_, instance)| !instance.is_copy()) {
            if let Some(reason) = instance.unsupported() {
                self.warn(format!("{id:?} is not copied, because {reason}"), terminal);
            } else if tidings.native(id).is_some() {
                self.note(Recent::NativeInBoth(id.clone()), SETTLE_TIME);
                if self.timers.contains_key(&Recent::Retirement(id.clone())) {
                    let advice = "deregister it from the one that its application does not use";
                    self.warn(format!("{id:?} is registered with both agents again; {advice}"), terminal);
                }
            }
        }
        reading
    }

    /// Finds the applications that have registered over a copy, and schedules the retirement of their old registrations.
    async fn note_moves(&mut self, reading: &Reading, terminal: &mut Terminal<'_>) {
        for system in System::BOTH {
            let Some(present) = &reading[system as usize] else { continue };
            for id in self.copies.replaced(system, present) {
                if self.timers.contains_key(&Recent::Move(id.clone())) {
                    continue;
                }
                self.note(Recent::Move(id.clone()), MOVE_INTERVAL);
                self.note(Recent::Handover(id.clone()), HANDOVER_TIME);
                if present.checks(&id).any(Check::is_import_mark) {
                    continue;
                }
                // The agents also take a new service from a file one after the other.
                match is_configured(&self.agents.tidings, &id).await {
                    Ok(true) => {}
                    Ok(false) => self.note(Recent::LeftBehind(system.other(), id), RETIREMENT_TIME),
                    Err(error) => {
                        self.warn(format!("cannot tell whether a file defines {id:?}: {error}"), terminal)
                    }
                }
            }
        }
    }

    fn is_left_behind(timers: &BTreeMap<Recent, Instant>, id: &str) -> bool {
        System::BOTH.into_iter().any(|system| timers.contains_key(&Recent::LeftBehind(system, id.to_owned())))
    }

    fn due_heartbeats(&mut self, reading: &Reading) -> Vec<Change> {
        let [Some(consul), Some(tidings)] = reading else { return Vec::new() };
        self.heartbeats.due([consul, tidings], |id| Mirror::is_left_behind(&self.timers, id))
    }

    async fn forward_heartbeats(&mut self, reading: &Reading, terminal: &mut Terminal<'_>) {
        let started = Instant::now();
        for change in self.due_heartbeats(reading).iter().take_while(|_| started.elapsed() < WRITE_BUDGET) {
            if let Action::Forward(health) = change.action
                && !self.is_delayed(change)
                && self.attempt(change, terminal).await
                && self.heartbeats.mark_sent(&change.id, health)
            {
                let _ = terminal.line(format_args!("Done: {change}"));
            }
        }
    }

    fn is_delayed(&self, change: &Change) -> bool {
        let is_recent = |event| self.timers.contains_key(&event);
        is_recent(Recent::Failure(change.to_string()))
            || match change.action {
                Action::Register(..) => {
                    is_recent(Recent::Outage) || is_recent(Recent::NativeInBoth(change.id.clone()))
                }
                Action::Remove | Action::Maintain(None) => is_recent(Recent::Outage),
                Action::Release => is_recent(Recent::Handover(change.id.clone())),
                _ => false,
            }
    }

    /// Sends the heartbeats that are due, oldest first.
    async fn renew(&mut self, mut renewals: Vec<Change>, terminal: &mut Terminal<'_>) {
        renewals.sort_by_cached_key(|it| self.renewed.get(&(it.target, it.id.clone())).copied());
        let started = Instant::now();
        for mut change in renewals.into_iter().take_while(|_| started.elapsed() < WRITE_BUDGET) {
            match (self.renewed.get(&(change.target, change.id.clone())), &change.action) {
                (Some(time), _) if time.elapsed() < self.ttl / 4 => break,
                (Some(_), Action::Register(copy)) => change.action = Action::SetHealth(copy.health),
                // An earlier mirror made this copy, perhaps with another TTL, so register it again.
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
            Action::Register(copy) => self.register(*target, copy).await?,
            Action::Retire(copy, checks) => {
                // `replace-existing-checks` would also end the instance's maintenance.
                self.register(*target, copy).await?;
                self.note(Recent::Retirement(id.clone()), MOVE_INTERVAL);
                self.timers.remove(&Recent::LeftBehind(*target, id.clone()));
                self.timers.remove(&Recent::NativeInBoth(id.clone()));
                for check in checks {
                    self.agents
                        .of(*target)
                        .put(&format!("agent/check/deregister/{}", part(check)), "")
                        .await?;
                }
            }
            Action::Forward(health) => {
                let output = format!("{MIRROR_PREFIX} reported to {}", target.other());
                update_check(api, id, *health, &output).await?;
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

    async fn register(&mut self, target: System, copy: &Duplicate) -> Result<(), ApiError> {
        let Duplicate { instance, health, notes } = copy;
        let (api, check) = (self.agents.of(target), format!("{MIRROR_PREFIX}{}", instance.id));
        let ttl_check = TtlCheck {
            id: &check,
            name: format!("Health in {}", target.other()),
            notes,
            ttl: duration::format(self.ttl),
            status: health.as_str(),
        };
        let body = json!(Registration { instance, check: ttl_check });
        if let Err(error) = api.put("agent/service/register", body).await {
            // An outdated copy, if there is one, must not get traffic.
            let _ = set_health(api, &check, Health::Critical).await;
            return Err(error);
        }
        self.copies.insert(target, &instance.id);
        set_health(api, &check, *health).await?;
        self.renewed.insert((target, instance.id.clone()), Instant::now());
        Ok(())
    }
}

async fn set_health(api: &Api, check: &str, health: Health) -> Result<(), ApiError> {
    update_check(api, check, health, &format!("Mirrored from {}", api.system.other())).await
}

async fn update_check(api: &Api, check: &str, health: Health, output: &str) -> Result<(), ApiError> {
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
