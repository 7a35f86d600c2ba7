//! Feeds the history from the node.
//!
//! States come from comparing the node's members and records with their previous versions, at a cost proportional to
//! the changes. Unlike notices, which a flood can displace, a comparison misses no failure. Notices add events, queries
//! and the names of accusers.

use std::collections::HashMap;
use std::sync::Arc;

use tidings_core::registry::RegistryView;
use tidings_core::registry::catalog::CatalogEntry;
use tidings_core::registry::check::Health;
use tidings_core::registry::record::{Kind, Record};
use tidings_core::registry::service::Text;
use tidings_core::{Decision, Event, Member, State, View};
use tidings_tokio::{Handle, Notice};

use super::entry::{CheckChange, Entry, MemberChange, Message, check_state, excerpt, member_state};
use super::{Change, History};
use crate::consul::event_log::Fired;

/// Accusers named for one suspicion.
const ACCUSERS_MAX: usize = 8;

#[derive(Clone, Default)]
struct Suspicion {
    by: Vec<String>,
    port_closed: bool,
}

struct Recorder {
    history: History,
    node: Handle,
    view: Arc<View>,
    registry: Arc<RegistryView>,
    /// By suspect, until it changes to another state.
    suspicions: HashMap<Text, Suspicion>,
}

/// Records from this call on, while the future runs and until the node stops.
pub(in crate::consul) fn record(history: History, node: Handle) -> impl Future<Output = ()> {
    let (mut notices, mut changes) = (node.subscribe(), node.changes());
    let (view, registry) = (node.view(), node.registry());
    let mut recorder = Recorder { history, node, view, registry, suspicions: HashMap::new() };
    async move {
        loop {
            tokio::select! {
                // Accusers must be known before the change that they caused.
                biased;
                notice = notices.next() => match notice {
                    Some(Notice::Event(event)) => recorder.on_event(&event),
                    Some(Notice::Decision(trace)) => recorder.on_decision(&trace.decision),
                    // In a flood the other branch may never be reached.
                    Some(Notice::Missed(_)) => recorder.compare(),
                    Some(_) => {}
                    None => return,
                },
                Ok(()) = changes.changed() => recorder.compare(),
            }
        }
    }
}

fn service_of(record: &Record) -> Option<Text> {
    record.service().map(|it| it.name.clone()).or_else(|| record.check().map(|it| it.service_name.clone()))
}

/// The placeholder checks that may come or go with a record. Only the catalog has them, so comparing records misses them.
fn placeholder_change(record: &Record) -> Option<Change> {
    let (key, service) = (record.key(), service_of(record)?);
    let (kind, id) = match record.check() {
        Some(check) if check.status == Health::Passing => return None,
        Some(check) if check.service_id.is_empty() => (Kind::Node, "".into()),
        Some(check) => (Kind::Check, CatalogEntry::placeholder_id(&check.service_id)),
        None => (Kind::Check, CatalogEntry::placeholder_id(&key.id)),
    };
    Some(Change { node: key.node.clone(), kind, id, service })
}

impl Recorder {
    fn on_event(&self, event: &Event) {
        let entry = match event {
            Event::User(event) => Entry::Event(match Fired::decode(event) {
                Some(fired) => Message::new(&fired.name, "", &fired.payload),
                None => Message::new(&event.name, "", &event.payload),
            }),
            Event::Query(query) => Entry::Query(Message::new(&query.name, &query.source, &query.payload)),
            _ => return,
        };
        self.history.add_entry(self.history.now(), entry);
    }

    fn on_decision(&mut self, decision: &Decision) {
        match decision {
            Decision::Suspicion { member, from, .. }
            | Decision::State { member, from, after: State::Dead, .. }
                if member != from =>
            {
                let by = &mut self.suspicions.entry(member.clone()).or_default().by;
                let from = excerpt(from);
                if by.len() < ACCUSERS_MAX && !by.contains(&from) {
                    by.push(from);
                }
            }
            Decision::PortClosed { member, .. } => {
                self.suspicions.entry(member.clone()).or_default().port_closed = true;
            }
            // A node refutes at once, so its own view never shows it as suspected.
            Decision::Refuted { from, accusation: State::Suspect | State::Dead, .. } => {
                let suspicion = Suspicion { by: vec![excerpt(from)], port_closed: false };
                self.add_refuted(&self.node.config().name, &suspicion);
            }
            _ => {}
        }
    }

    fn compare(&mut self) {
        let (view, registry) = (self.node.view(), self.node.registry());
        let is_followed = self.history.begin_changes(self.history.now());
        let before = std::mem::replace(&mut self.view, Arc::clone(&view));
        before.all().diff(view.all(), |old, new| self.on_member(old, new));
        self.suspicions.retain(|name, _| view.get(name).is_some_and(|it| it.state() == State::Suspect));
        let before = std::mem::replace(&mut self.registry, Arc::clone(&registry));
        before.records().diff(registry.records(), |old, new| {
            if is_followed {
                self.add_changes(old, new);
            }
            self.on_check(old, new);
        });
    }

    fn on_member(&self, old: Option<&Member>, new: Option<&Member>) {
        let Some(name) = new.or(old).map(|member| &member.identity().name) else { return };
        let (from, to) = (old.and_then(member_state), new.and_then(member_state));
        let suspicion = self.suspicions.get(name);
        if from != to {
            self.add_member_change(name, from, to, suspicion.unwrap_or(&Suspicion::default()));
        } else if let (Some(suspicion), Some("alive")) = (suspicion, to) {
            self.add_refuted(name, suspicion);
        }
        if from != to || old.map(Member::identity) != new.map(Member::identity) {
            self.history.add_change(
                self.history.now(),
                Change { node: name.clone(), kind: Kind::Node, id: "".into(), service: "".into() },
            );
        }
    }

    /// Records a suspicion that was refuted before a view showed it.
    fn add_refuted(&self, name: &str, suspicion: &Suspicion) {
        self.add_member_change(name, Some("alive"), Some("suspected"), suspicion);
        self.add_member_change(name, Some("suspected"), Some("alive"), suspicion);
    }

    fn add_member_change(
        &self,
        name: &str,
        from: Option<&'static str>,
        to: Option<&'static str>,
        suspicion: &Suspicion,
    ) {
        let Suspicion { by, port_closed } = suspicion.clone();
        let change = MemberChange { node: name.to_owned(), from, to, by, port_closed };
        let entry = if from.is_none() { Entry::Join(change) } else { Entry::Member(change) };
        self.history.add_entry(self.history.now(), entry);
    }

    fn add_changes(&self, old: Option<&Record>, new: Option<&Record>) {
        if let Some(key) = new.or(old).map(Record::key).filter(|key| key.is_version()) {
            let change =
                Change { node: key.owner.clone(), kind: Kind::Node, id: "".into(), service: "".into() };
            self.history.add_change(self.history.now(), change);
        }
        let Some(key) = new.or(old).map(Record::key).filter(|key| !key.is_property()) else { return };
        // An ID may pass from one service to another, and clients may see only one of the two.
        let mut services: Vec<Text> = [old, new].into_iter().flatten().filter_map(service_of).collect();
        services.dedup();
        services.resize(services.len().max(1), "".into());
        for service in services {
            self.history.add_change(
                self.history.now(),
                Change { node: key.node.clone(), kind: key.kind, id: key.id.clone(), service },
            );
        }
        if let Some(change) = [new, old].into_iter().flatten().find_map(placeholder_change) {
            self.history.add_change(self.history.now(), change);
        }
    }

    fn on_check(&self, old: Option<&Record>, new: Option<&Record>) {
        let Some(key) = new.or(old).map(Record::key) else { return };
        let (old, new) = (old.and_then(Record::check), new.and_then(Record::check));
        let (from, to) = (old.map(check_state), new.map(check_state));
        // A passing check that is registered or removed changes no health.
        let is_change = from.unwrap_or("passing") != to.unwrap_or("passing");
        let Some(check) = new.or(old).filter(|_| is_change) else { return };
        let change = CheckChange {
            node: key.node.to_string(),
            check_id: key.id.to_string(),
            name: excerpt(&check.name),
            service_id: check.service_id.to_string(),
            service_name: check.service_name.to_string(),
            from,
            to,
            output: excerpt(if to == Some("maintenance") { &check.notes } else { &check.output }),
        };
        self.history.add_entry(self.history.now(), Entry::Check(change));
    }
}
