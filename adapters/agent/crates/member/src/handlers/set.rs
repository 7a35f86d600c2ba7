//! All handlers of an agent: those of its configuration, and those that clients have added.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::handlers::filter::{EventFilter, EventScript};
use tidings_agent_config::handlers::plan::{Action, HandlerSpec};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::{Event, Member};
use tidings_tokio::Handle;
use tokio::sync::watch;

use super::answers;
use super::counts::Counts;
use super::input::Trigger;
use super::queue::{HandlerContext, Queue, QueuedEvent, Totals};
use super::services::{self, Subscription};

/// Handlers that clients may add.
const ADDED_MAX: usize = 256;

/// Interval at which [`Handlers::idle`] checks the queues.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why an agent cannot run handlers on changes of services.
const NO_CATALOG: &str = "service handlers require the catalog, which is not enabled on this agent: start the agent with -http-addr \
     or -data-dir";

/// An event to dispatch to the matching handlers.
#[derive(Debug)]
pub struct Job {
    /// What happened.
    pub event: Arc<Event>,
    /// The local member at the time of the event.
    pub own: Member,
}

/// The handlers, each with its queue. On drop, running scripts continue and queued events are lost.
pub struct Handlers {
    state: Mutex<State>,
    context: Arc<HandlerContext>,
    /// Clients may add handlers that run programs.
    programs: bool,
    /// Dropping it stops the workers.
    _end: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    configured: Arc<[EventScript]>,
    added: Vec<EventScript>,
    /// Configured and added handlers, with identical ones merged.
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
pub struct Report {
    /// `user:deploy,query`
    pub filter: String,
    /// A client has added it.
    pub added: bool,
    pub counts: Counts,
    /// The target and non-default limits, by configuration key.
    #[serde(flatten)]
    pub plan: Map<String, Value>,
}

impl Handlers {
    /// Starts handlers for these scripts.
    #[must_use]
    pub fn start(scripts: Arc<[EventScript]>, node: Handle, log: Log) -> Handlers {
        Handlers::start_with(scripts, node, log, false)
    }

    /// The same; `programs`: clients may add handlers that run programs here.
    #[doc(hidden)]
    pub fn start_with(scripts: Arc<[EventScript]>, node: Handle, log: Log, programs: bool) -> Handlers {
        let (end, ending) = watch::channel(());
        let context = Arc::new(HandlerContext { node, log, ending, totals: Totals::default() });
        let handlers = Handlers { state: Mutex::default(), context, programs, _end: end };
        handlers.replace(scripts);
        handlers
    }

    /// Replaces the configured scripts. Unchanged handlers keep their queues, and current runs finish.
    pub fn replace(&self, scripts: Arc<[EventScript]>) {
        if self.lacks_catalog_for(&scripts) {
            self.context.log.warn("agent", format_args!("{NO_CATALOG}"));
        }
        let mut state = lock(&self.state);
        state.configured = scripts;
        state.arrange(&self.context);
    }

    fn lacks_catalog_for(&self, scripts: &[EventScript]) -> bool {
        !self.context.node.config().registry.enabled && scripts.iter().any(|it| it.filter.service().is_some())
    }

    /// Runs handlers on the changes of services in this catalog, until they are dropped.
    #[doc(hidden)]
    pub fn follow_services(&self, directory: LiveCatalog, datacenter: String) {
        task::spawn(services::follow(directory, datacenter, lock(&self.state).subscriptions.subscribe()));
    }

    /// Queues an event for each matching handler.
    pub fn offer(&self, job: Job) {
        self.offer_with(job, false);
    }

    /// The same; `declines`: only handlers can respond to this query, so it is declined if none does.
    #[doc(hidden)]
    pub fn offer_with(&self, job: Job, declines: bool) {
        let state = lock(&self.state);
        // Once per matching filter element, as in Serf.
        let matching: Vec<&Arc<Queue>> = state
            .listed
            .iter()
            .flat_map(|it| it.filters.iter().filter(|filter| filter.matches(&job.event)).map(|_| &it.queue))
            .collect();
        let replies = match &*job.event {
            Event::Query(query) if declines || !matching.is_empty() => {
                answers::replies(query, matching.len(), declines, &self.context.node, &self.context.log)
            }
            _ => Vec::new(),
        };
        let trigger = Arc::new(Trigger::Event(job.event));
        let mut replies = replies.into_iter();
        for queue in matching {
            queue.push(QueuedEvent {
                trigger: Arc::clone(&trigger),
                own: job.own.clone(),
                reply: replies.next(),
            });
        }
    }

    /// All handlers, in the order in which they answer queries.
    #[doc(hidden)]
    pub fn list(&self) -> Vec<Report> {
        lock(&self.state).listed.iter().map(HandlerEntry::report).collect()
    }

    /// One sentence for each handler whose last run has failed recently.
    #[doc(hidden)]
    pub fn recent_failures(&self) -> Vec<String> {
        lock(&self.state).listed.iter().filter_map(|it| it.queue.recent_failure()).collect()
    }

    /// Counters since start-up, by metric name.
    #[doc(hidden)]
    pub fn totals(&self) -> [(&'static str, u64); 3] {
        let Totals { runs, failures, dropped } = &self.context.totals;
        [
            ("agent.handlers.runs", runs),
            ("agent.handlers.failures", failures),
            ("agent.handlers.dropped", dropped),
        ]
        .map(|(name, count)| (name, count.load(Ordering::Relaxed)))
    }

    /// The number of queued events.
    #[doc(hidden)]
    pub fn waiting(&self) -> usize {
        lock(&self.state).listed.iter().map(|it| it.queue.counts().waiting).sum()
    }

    /// Waits until no handler is running and no event is queued.
    #[doc(hidden)]
    pub async fn idle(&self) {
        let is_busy = || lock(&self.state).listed.iter().any(|it| it.queue.counts().running > 0);
        while is_busy() {
            tokio::time::sleep(IDLE_POLL_INTERVAL).await;
        }
    }

    /// The run count and total duration of each handler.
    #[doc(hidden)]
    pub fn times(&self) -> BTreeMap<String, (u64, Duration)> {
        let mut times: BTreeMap<String, (u64, Duration)> = BTreeMap::new();
        for listed in &lock(&self.state).listed {
            let Counts { runs, seconds, .. } = listed.queue.counts();
            if runs > 0 {
                let (count, time) = times.entry(listed.queue.plan.action.to_string()).or_default();
                *count += runs;
                *time += Duration::from_secs_f64(seconds);
            }
        }
        times
    }

    /// Adds a client's handler until the agent exits. An existing one is left unchanged.
    ///
    /// # Errors
    /// The filter or address is invalid, clients may not run programs, or there are too many handlers.
    #[doc(hidden)]
    pub fn add(&self, filter: &str, plan: &HandlerSpec) -> Result<Vec<Report>, String> {
        let entries = EventScript::list(filter, plan)?;
        if let Some(problem) = plan.action.address_problem() {
            return Err(problem);
        }
        if self.lacks_catalog_for(&entries) {
            return Err(NO_CATALOG.to_owned());
        }
        if !self.programs && !matches!(plan.action, Action::Http(_)) {
            return Err("this agent does not let clients add script or socket handlers: start it with \
                 -enable-script-checks, or add the handler to its configuration and run `tidings reload`"
                .to_owned());
        }
        let mut state = lock(&self.state);
        let new_entries: Vec<EventScript> = entries.into_iter().filter(|entry| !state.has(entry)).collect();
        if state.added.len() + new_entries.len() > ADDED_MAX {
            return Err(format!(
                "too many handlers: clients have already added {}, and the limit is {ADDED_MAX}",
                state.added.len()
            ));
        }
        if !new_entries.is_empty() {
            self.context.log.info("agent", format_args!("handler added: {filter} '{}'", plan.action));
        }
        state.added.extend(new_entries);
        state.arrange(&self.context);
        let added = state.listed.iter().filter(|it| it.queue.plan == *plan).map(HandlerEntry::report);
        Ok(added.map(|report| Report { filter: filter.to_owned(), ..report }).collect())
    }

    /// Removes and returns the matching handlers; with a filter, only for those events. A reload restores configured
    /// ones.
    ///
    /// # Errors
    /// The filter is invalid, or `plan` is the masked form of several different handlers.
    #[doc(hidden)]
    pub fn remove(&self, filter: Option<&str>, plan: &HandlerSpec) -> Result<Vec<Report>, String> {
        let filters = filter.map(|filter| EventScript::list(filter, plan)).transpose()?;
        let is_meant = |entry: &EventScript| {
            let filters = filters.as_ref();
            entry.plan().is_meant_by(plan)
                && filters.is_none_or(|filters| filters.iter().any(|it| it.filter == entry.filter))
        };
        let mut state = lock(&self.state);
        let meant = state.configured.iter().chain(&state.added).filter(|entry| is_meant(entry));
        let plans: Vec<HandlerSpec> = meant.map(EventScript::plan).collect();
        if plans.iter().any(|it| !it.action.is_same_as(&plans[0].action)) {
            return Err(format!(
                "several handlers are listed as '{}'; give the full URL of the one to remove",
                plan.action
            ));
        }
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
            self.context
                .log
                .info("agent", format_args!("handler removed: {} '{}'", report.filter, plan.action));
        }
        state.configured = state.configured.iter().filter(|entry| !is_meant(entry)).cloned().collect();
        state.added.retain(|entry| !is_meant(entry));
        state.arrange(&self.context);
        Ok(removed)
    }
}

impl State {
    fn has(&self, entry: &EventScript) -> bool {
        self.configured.iter().chain(&self.added).any(|it| it == entry)
    }

    /// Gives each script its queue: the one it had, if there is one.
    fn arrange(&mut self, context: &Arc<HandlerContext>) {
        let mut before = std::mem::take(&mut self.listed);
        let configured = self.configured.iter().map(|entry| (entry, false));
        for (entry, is_added) in configured.chain(self.added.iter().map(|entry| (entry, true))) {
            let (filter, plan) = (entry.filter.clone(), entry.plan());
            if let Some(same) = self.listed.iter_mut().find(|it| it.queue.plan == plan) {
                // The configuration may now contain a handler that a client had added.
                if !(is_added && same.filters.contains(&filter)) {
                    same.filters.push(filter);
                }
                continue;
            }
            let queue = match before.iter().position(|it| it.queue.plan == plan) {
                Some(index) => before.swap_remove(index).queue,
                None => Arc::new(Queue::new(plan, Arc::clone(context))),
            };
            self.listed.push(HandlerEntry { filters: vec![filter], is_added, queue });
        }
        before.iter().for_each(|obsolete| obsolete.queue.close());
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
