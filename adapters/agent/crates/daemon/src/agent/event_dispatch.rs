//! Delivers the node's events: immediately to the log, and after coalescing to event handlers and streams.

use std::sync::Arc;
use std::time::Duration;

use tidings_agent_api::blued::RPC_ADDR;
use tidings_agent_member::control::Control;
use tidings_agent_member::event_hub::Hub;
use tidings_agent_member::handlers::{Handlers, Job};
use tidings_agent_runtime::log::{Log, Renderer};
use tidings_agent_runtime::task;
use tidings_core::config::Coalesce;
use tidings_core::serf::coalesce::MemberCoalescer;
use tidings_core::{Event, Time};
use tidings_tokio::{Events, Notice};
use tokio::sync::watch;
use tokio::time::Instant;

/// How long the node's first event is awaited.
const FIRST_EVENT: Duration = Duration::from_millis(200);

pub(super) struct Dispatcher {
    control: Control,
    log: Log,
    renderer: Renderer,
    handlers: Arc<Handlers>,
    hub: Hub,
    members: MemberCoalescer,
    /// The origin of the coalescer's time.
    start: Instant,
    name_lost: watch::Sender<bool>,
    /// The agent runs in another program, which may respond to queries itself.
    is_embedded: bool,
}

impl Dispatcher {
    pub(super) fn new(
        control: Control,
        handlers: Arc<Handlers>,
        hub: Hub,
        rule: Coalesce,
        name_lost: watch::Sender<bool>,
        is_embedded: bool,
    ) -> Self {
        let (config, log) = (control.node().config(), control.log().clone());
        let renderer = Renderer::new(log.clone(), config.name.clone(), config.members.resolve_conflicts);
        let members = MemberCoalescer::new(rule, config.members.max);
        Dispatcher {
            renderer,
            members,
            start: Instant::now(),
            control,
            log,
            handlers,
            hub,
            name_lost,
            is_embedded,
        }
    }

    /// Handles the node's first event, its own join, so that it is logged first.
    pub(super) async fn begin(&mut self, events: &mut Events) {
        let first = async {
            loop {
                match events.next().await {
                    Some(Notice::Event(event)) => return Some(event),
                    Some(_) => {}
                    None => return None,
                }
            }
        };
        if let Ok(Some(event)) = tokio::time::timeout(FIRST_EVENT, first).await {
            self.on_event(event);
        }
    }

    pub(super) async fn run(mut self, mut events: Events) {
        loop {
            let due = self.members.poll_timeout();
            let notice = task::select! {
                notice = events.next() => notice,
                () = sleep_until(self.start, due) => {
                    self.flush_due();
                    continue;
                }
            };
            match notice {
                Some(Notice::Event(event)) => self.on_event(event),
                Some(Notice::Decision(trace)) => self.renderer.decision(&trace),
                Some(Notice::AddressLost(ip)) => self.log.error(
                    "agent",
                    format_args!(
                        "This host no longer has the address {ip}: other members cannot reach this agent. If -bind or \
                         -advertise is fixed to that address, restore the address or restart the agent with the host's \
                         new one. With a template, -iface or neither flag, the agent moves as soon as the host has a \
                         suitable address"
                    ),
                ),
                Some(Notice::AddressRestored(ip)) => {
                    self.log.info("agent", format_args!("This host has the address {ip} again"));
                }
                Some(Notice::Missed(count)) => {
                    self.log.warn("agent", format_args!("{count} events dropped: queue full"));
                }
                Some(_) => {}
                // The agent stops: events that are still being coalesced are dropped.
                None => return,
            }
        }
    }

    fn on_event(&mut self, event: Arc<Event>) {
        self.renderer.event(&event);
        self.control.join_state().on_event(&event, self.control.node());
        match &*event {
            Event::Members(members) => {
                let now = Time::ZERO + self.start.elapsed();
                self.members.handle(now, members.clone());
            }
            Event::User(_) | Event::Query(_) => self.deliver(event),
            Event::NameLost { .. } => {
                self.name_lost.send_replace(true);
            }
            _ => {}
        }
    }

    fn flush_due(&mut self) {
        for event in self.members.handle_timeout(Time::ZERO + self.start.elapsed()) {
            self.deliver(Arc::new(Event::Members(event)));
        }
    }

    /// Hands an event to handlers and streams, and logs it.
    fn deliver(&self, event: Arc<Event>) {
        self.renderer.received(&event);
        let node = self.control.node();
        if let Some(own) = node.view().get(&node.config().name) {
            let job = Job { event: Arc::clone(&event), own: own.clone() };
            self.handlers.offer_with(job, self.is_for_handlers_only(&event));
        }
        self.hub.publish(&event);
    }

    /// Whether this is a query to which nothing but a handler can respond. The client of a stream may do so until the
    /// deadline, and Blued's interface responds to its own query.
    fn is_for_handlers_only(&self, event: &Event) -> bool {
        matches!(event, Event::Query(query) if &*query.name != RPC_ADDR)
            && !self.is_embedded
            && !self.hub.has_stream_for(event)
    }
}

async fn sleep_until(start: Instant, due: Option<Time>) {
    match due {
        Some(due) => tokio::time::sleep_until(start + due.since(Time::ZERO)).await,
        None => std::future::pending().await,
    }
}
