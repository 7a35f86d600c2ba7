//! All handlers of an agent: those of its configuration, and those that clients have added.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidings_core::{Event, Member};
use tidings_tokio::Handle;
use tokio::sync::watch;

use super::answers;
use super::counts::Counts;
use super::filter::{EventFilter, EventScript};
use super::input::Trigger;
use super::plan::{Action, HandlerSpec};
use super::queue::{HandlerContext, Queue, QueuedEvent, Totals};
use super::services::{self, Subscription};
use crate::catalog::LiveCatalog;
use crate::log::Log;

/// Handlers that clients may add.
const ADDED_MAX: usize = 256;

/// Why an agent cannot run handlers on changes of services.
const NO_CATALOG: &str = "handlers for services need the catalog, which this agent does not have: start it with -http-addr or -data-dir";

/// An event on its way to the handlers that want it.
#[derive(Debug)]
pub struct Job {
    /// What happened.
    pub event: Arc<Event>,
    /// The own member when it happened.
    pub own: Member,
}

/// The handlers, each with its queue of events. When this is dropped, scripts that run are left alone, and events that
/// wait are forgotten.
pub struct Handlers {
    state: Mutex<State>,
    around: Arc<HandlerContext>,
    /// Clients may have programs run.
    programs: bool,
    /// Tells those who take events of the end, by being dropped.
    _end: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    configured: Arc<[EventScript]>,
    added: Vec<EventScript>,
    /// Both, those that run the same put together.
    listed: Vec<HandlerEntry>,
    /// Those of them that run on changes of services.
    subscriptions: watch::Sender<Vec<Subscription>>,
}

struct HandlerEntry {
    filters: Vec<EventFilter>,
    is_added: bool,
    queue: Arc<Queue>,
}

/// A handler as clients see it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    /// `user:deploy,query`
    pub(crate) filter: String,
    /// A client has added it.
    pub(crate) added: bool,
    /// How it fares.
    pub(crate) counts: Counts,
    /// What runs, and the bounds that are not the usual ones: the keys of a configuration.
    #[serde(flatten)]
    pub(crate) plan: Map<String, Value>,
}

impl Handlers {
    /// Takes events for these scripts from now on.
    #[must_use]
    pub fn start(scripts: Arc<[EventScript]>, node: Handle, log: Log) -> Handlers {
        Handlers::start_with(scripts, node, log, false)
    }

    /// The same; `programs`: clients may add handlers that run programs here.
    pub(crate) fn start_with(
        scripts: Arc<[EventScript]>,
        node: Handle,
        log: Log,
        programs: bool,
    ) -> Handlers {
        let (end, ending) = watch::channel(());
        let around = Arc::new(HandlerContext { node, log, ending, totals: Totals::default() });
        let handlers = Handlers { state: Mutex::default(), around, programs, _end: end };
        handlers.replace(scripts);
        handlers
    }

    /// Replaces the scripts of the configuration. Those that stay keep their queues; what runs goes on to its end.
    pub fn replace(&self, scripts: Arc<[EventScript]>) {
        if self.lacks_catalog_for(&scripts) {
            self.around.log.warn("agent", format_args!("{NO_CATALOG}"));
        }
        let mut state = self.lock();
        state.configured = scripts;
        state.arrange(&self.around);
    }

    fn lacks_catalog_for(&self, scripts: &[EventScript]) -> bool {
        !self.around.node.config().registry.enabled && scripts.iter().any(|it| it.filter.service().is_some())
    }

    /// Runs handlers on the changes of services in this catalog, until they are dropped.
    pub(crate) fn follow_services(&self, directory: LiveCatalog, datacenter: String) {
        tokio::spawn(services::follow(directory, datacenter, self.lock().subscriptions.subscribe()));
    }

    /// Queues an event for each handler that wants it.
    pub fn offer(&self, job: Job) {
        let state = self.lock();
        // Once for each element of a filter that fits, as in the original.
        let wanted: Vec<&Arc<Queue>> = state
            .listed
            .iter()
            .flat_map(|it| it.filters.iter().filter(|filter| filter.matches(&job.event)).map(|_| &it.queue))
            .collect();
        let replies = match &*job.event {
            Event::Query(query) if !wanted.is_empty() => {
                answers::replies(query, wanted.len(), &self.around.node, &self.around.log)
            }
            _ => Vec::new(),
        };
        let trigger = Arc::new(Trigger::Event(job.event));
        let mut replies = replies.into_iter();
        for queue in wanted {
            queue.push(QueuedEvent {
                trigger: Arc::clone(&trigger),
                own: job.own.clone(),
                reply: replies.next(),
            });
        }
    }

    /// All handlers, in the order in which they answer queries.
    pub(crate) fn list(&self) -> Vec<Report> {
        self.lock().listed.iter().map(HandlerEntry::report).collect()
    }

    /// What was counted since the start, by the names of metrics.
    pub(crate) fn totals(&self) -> [(&'static str, u64); 3] {
        let Totals { runs, failures, dropped } = &self.around.totals;
        [
            ("agent.handlers.runs", runs),
            ("agent.handlers.failures", failures),
            ("agent.handlers.dropped", dropped),
        ]
        .map(|(name, count)| (name, count.load(Ordering::Relaxed)))
    }

    /// Events that wait for a handler.
    pub(crate) fn waiting(&self) -> usize {
        self.lock().listed.iter().map(|it| it.queue.counts().waiting).sum()
    }

    /// What has run, how often it did, and how long that took together.
    pub(crate) fn times(&self) -> BTreeMap<String, (u64, Duration)> {
        let mut times: BTreeMap<String, (u64, Duration)> = BTreeMap::new();
        for listed in &self.lock().listed {
            let Counts { runs, seconds, .. } = listed.queue.counts();
            if runs > 0 {
                let (count, time) = times.entry(listed.queue.plan.action.to_string()).or_default();
                *count += runs;
                *time += Duration::from_secs_f64(seconds);
            }
        }
        times
    }

    /// Adds a handler for a client, until the agent ends. One that is there already stays as it is.
    ///
    /// # Errors
    /// Its filter is none, clients may not have programs run, or there are too many.
    pub(crate) fn add(&self, filter: &str, plan: &HandlerSpec) -> Result<Vec<Report>, String> {
        let entries = EventScript::list(filter, plan)?;
        if self.lacks_catalog_for(&entries) {
            return Err(NO_CATALOG.to_owned());
        }
        if !self.programs && !matches!(plan.action, Action::Http(_)) {
            return Err(
                "this agent runs no programs for its clients: start it with -enable-script-checks, or put \
                        the handler into its configuration, and then `tidings reload`"
                    .to_owned(),
            );
        }
        let mut state = self.lock();
        let fresh: Vec<EventScript> = entries.into_iter().filter(|entry| !state.has(entry)).collect();
        if state.added.len() + fresh.len() > ADDED_MAX {
            return Err(format!(
                "clients have added {} handlers, and {ADDED_MAX} is the most",
                state.added.len()
            ));
        }
        if !fresh.is_empty() {
            self.around.log.info("agent", format_args!("handler added: {filter} '{}'", plan.action));
        }
        state.added.extend(fresh);
        state.arrange(&self.around);
        let added = state.listed.iter().filter(|it| it.queue.plan == *plan).map(HandlerEntry::report);
        Ok(added.map(|report| Report { filter: filter.to_owned(), ..report }).collect())
    }

    /// Removes what runs this, for these events alone if there is a filter; gives those that were there. One of the
    /// configuration comes back when that is read again.
    ///
    /// # Errors
    /// The filter is none.
    pub(crate) fn remove(&self, filter: Option<&str>, plan: &HandlerSpec) -> Result<Vec<Report>, String> {
        let filters = match filter {
            Some(filter) => Some(EventScript::list(filter, plan)?),
            None => None,
        };
        let is_meant = |entry: &EventScript| {
            let filters = filters.as_ref();
            entry.plan().is_meant_by(plan)
                && filters.is_none_or(|filters| filters.iter().any(|it| it.filter == entry.filter))
        };
        let mut state = self.lock();
        let meant: Vec<EventScript> =
            state.configured.iter().chain(&state.added).filter(|entry| is_meant(entry)).cloned().collect();
        let plans: Vec<HandlerSpec> = meant.iter().map(EventScript::plan).collect();
        let mut removed: Vec<Report> = state
            .listed
            .iter()
            .filter(|it| plans.contains(&it.queue.plan))
            .map(HandlerEntry::report)
            .collect();
        for report in &mut removed {
            if let Some(filter) = filter {
                filter.clone_into(&mut report.filter);
            }
            self.around
                .log
                .info("agent", format_args!("handler removed: {} '{}'", report.filter, plan.action));
        }
        state.configured = state.configured.iter().filter(|entry| !is_meant(entry)).cloned().collect();
        state.added.retain(|entry| !is_meant(entry));
        state.arrange(&self.around);
        Ok(removed)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn has(&self, entry: &EventScript) -> bool {
        self.configured.iter().chain(&self.added).any(|it| it == entry)
    }

    /// Gives each script its queue: the one it had, if there is one.
    fn arrange(&mut self, around: &Arc<HandlerContext>) {
        let mut before = std::mem::take(&mut self.listed);
        let configured = self.configured.iter().map(|entry| (entry, false));
        for (entry, is_added) in configured.chain(self.added.iter().map(|entry| (entry, true))) {
            let (filter, plan) = (entry.filter.clone(), entry.plan());
            if let Some(same) = self.listed.iter_mut().find(|it| it.queue.plan == plan) {
                // The configuration may name since what a client had added.
                if !(is_added && same.filters.contains(&filter)) {
                    same.filters.push(filter);
                }
                continue;
            }
            let queue = match before.iter().position(|it| it.queue.plan == plan) {
                Some(place) => before.swap_remove(place).queue,
                None => Arc::new(Queue::new(plan, Arc::clone(around))),
            };
            self.listed.push(HandlerEntry { filters: vec![filter], is_added, queue });
        }
        before.iter().for_each(|gone| gone.queue.close());
        let subscriptions = self.listed.iter().filter_map(|it| Subscription::new(&it.filters, &it.queue));
        self.subscriptions.send_replace(subscriptions.collect());
    }
}

impl HandlerEntry {
    fn report(&self) -> Report {
        let words: Vec<String> = self.filters.iter().map(EventFilter::word).collect();
        let plan = self.queue.plan.shown();
        Report { filter: words.join(","), added: self.is_added, counts: self.queue.counts(), plan }
    }
}
