//! R15 to R17: what lookups return, compared with what owners have published.
//!
//! The expected health comes from the owner's check records alone, so these checks do not depend on how the core keeps
//! an instance and its checks together.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings_core::registry::RegistryView;
use tidings_core::registry::catalog::{self, Instance};
use tidings_core::registry::check::Health;
use tidings_core::registry::record::{Key, Kind, Record, Stamp};

use super::issued::{key_of, of};
use crate::check::context::CheckContext;
use crate::net::HostId;
use crate::util::hash::FastMap;
use crate::watch::{Violation, exercised};

/// The history of every instance at its owner.
#[derive(Clone, Debug, Default)]
pub(super) struct Published {
    histories: FastMap<Key, Vec<State>>,
    owners: FastMap<HostId, Owner>,
    /// Number of processes that have started under each name.
    starts: FastMap<Arc<str>, u32>,
}

#[derive(Clone, Debug)]
struct State {
    record: Record,
    /// The worst status of the instance's checks and its node's checks. `None` once it is deregistered.
    health: Option<Health>,
    /// The newest record that the owner had written when this state began.
    newest: Stamp,
}

#[derive(Clone, Debug, Default)]
struct Owner {
    view: RegistryView,
    records: BTreeMap<Key, Record>,
    newest: Stamp,
}

impl Published {
    pub(super) fn started(&mut self, cx: CheckContext<'_>, view: RegistryView) {
        *self.starts.entry(cx.name.as_str().into()).or_default() += 1;
        self.owners.remove(&cx.host);
        self.update(cx, view);
    }

    /// Records the changes of a host's own instances and checks.
    pub(super) fn update(&mut self, cx: CheckContext<'_>, view: RegistryView) {
        let owner = self.owners.entry(cx.host).or_default();
        let (mut has_changed, mut removed) = (false, Vec::new());
        owner.view.records().diff(view.records(), |old, new| {
            let Some(record) = new.or(old) else { return };
            if *record.key().owner != **cx.name || record.key().is_property() {
                return;
            }
            has_changed = true;
            owner.newest = owner.newest.max(record.stamp());
            match new {
                Some(new) => _ = owner.records.insert(new.key().clone(), new.clone()),
                None => removed.extend(owner.records.remove(record.key())),
            }
        });
        owner.view = view;
        if !has_changed {
            return;
        }
        let mut worst: FastMap<(&str, &str), Health> = FastMap::default();
        for (key, check) in owner.records.iter().filter_map(|(key, it)| Some((key, it.check()?))) {
            let health = worst.entry((&*key.node, &*check.service_id)).or_insert(check.status);
            *health = check.status.max(*health);
        }
        let current = owner.records.iter().map(|(key, record)| {
            let health = ["", &*key.id].into_iter().filter_map(|id| worst.get(&(&*key.node, id)).copied());
            (record, Some(health.max().unwrap_or(Health::Passing)))
        });
        let all = current.chain(removed.iter().map(|record| (record, None)));
        for (record, health) in all.filter(|(record, _)| record.service().is_some()) {
            let history = self.histories.entry(record.key().clone()).or_default();
            if history.last().is_none_or(|last| last.record != *record || last.health != health) {
                history.push(State { record: record.clone(), health, newest: owner.newest });
            }
        }
    }

    /// Records a status that may not have lasted until the end of the step, as when a TTL expires just before a report.
    pub(super) fn check_changed(&mut self, cx: CheckContext<'_>, id: &str, status: Health) {
        let Some(owner) = self.owners.get(&cx.host) else { return };
        let check = owner.records.get(&key_of(cx.name, cx.name, Kind::Check, id)).and_then(Record::check);
        let applies = |key: &&Key| check.is_none_or(|it| it.service_id.is_empty() || it.service_id == key.id);
        for key in owner.records.keys().filter(applies) {
            let Some(history) = self.histories.get_mut(key) else { continue };
            if let Some(last) = history.last().filter(|last| last.health < Some(status)) {
                let last = State { newest: owner.newest, ..last.clone() };
                history.extend([State { health: Some(status), ..last.clone() }, last]);
            }
        }
    }

    /// The states of an instance since this version was written. `None` if the version did not last for a whole step.
    fn since(&self, record: &Record) -> Option<&[State]> {
        let history = self.histories.get(record.key())?;
        Some(&history[history.iter().position(|it| it.record.digest() == record.digest())?..])
    }

    /// Whether a newer version of the instance is unhealthy. A member that cannot fetch it deletes the older one.
    pub(super) fn is_outdated(&self, record: &Record) -> bool {
        let mut states = self.histories.get(record.key()).into_iter().flatten();
        states.any(|it| it.record.stamp() > record.stamp() && it.health > Some(Health::Passing))
    }

    /// Whether the instance has been unhealthy or deregistered since this version was written.
    fn has_failed_since(&self, record: &Record) -> bool {
        self.since(record).is_none_or(|states| states.iter().any(|it| it.health != Some(Health::Passing)))
    }
}

/// The instances in one host's catalog, by node and ID.
#[derive(Clone, Debug, Default)]
pub(super) struct Answers(FastMap<Arc<str>, BTreeMap<Arc<str>, Answer>>);

#[derive(Clone, Debug)]
struct Answer {
    record: Record,
    health: Health,
    /// The newest critical check of this instance that the host has stored.
    failure: Option<Stamp>,
}

/// The context in which one node's instances are checked.
pub(super) struct AnswerScene<'a> {
    pub(super) cx: CheckContext<'a>,
    pub(super) published: &'a Published,
    pub(super) view: &'a RegistryView,
    /// Whether the host is full, and may evict this node's instances.
    pub(super) may_evict: &'a dyn Fn() -> bool,
}

impl Answers {
    pub(super) fn forget(&mut self, node: &str) {
        self.0.remove(node);
    }

    pub(super) fn changed(&mut self, scene: &AnswerScene<'_>, node: &catalog::Node) -> Option<Violation> {
        let mut before = self.0.remove(node.name()).unwrap_or_default();
        // R16 and R17 need a single history, which a lost disk, a duplicate name or an adoption would break.
        if scene.published.starts.get(node.name()) != Some(&1) || node.membership() != Some(Health::Passing) {
            before.clear();
        }
        let mut answers = BTreeMap::new();
        for shown in node.services() {
            let instance = Instance { node, shown, service: shown.record().service()? };
            let old = before.remove(shown.id());
            let stored = node.checks_of(shown.id()).filter_map(|it| scene.view.get(it.record().key()));
            let failed = stored.filter(|it| it.check().is_some_and(|it| it.status == Health::Critical));
            let failure = failed.map(Record::stamp).max().max(old.as_ref().and_then(|it| it.failure));
            let new = Answer { record: shown.record().clone(), health: instance.health(), failure };
            let found = scene.offered(&new).or_else(|| scene.withdrawn(&old?, Some(instance)));
            if found.is_some() {
                return found;
            }
            answers.insert(shown.id().clone(), new);
        }
        self.0.insert(node.name().clone(), answers);
        before.values().find_map(|old| scene.withdrawn(old, None))
    }
}

impl AnswerScene<'_> {
    /// R15 and R16: an answer is no better than a state that the owner has published.
    fn offered(&self, answer: &Answer) -> Option<Violation> {
        let Answer { record, health, failure } = answer;
        if *health == Health::Critical {
            return None;
        }
        let mut healthy =
            self.published.since(record)?.iter().filter(|it| it.health.is_some_and(|it| it <= *health));
        exercised!(self.cx, R15, R17);
        if failure.is_some() {
            exercised!(self.cx, R16);
        }
        let (invariant, why) = if healthy.clone().any(|it| it.record.body() == record.body()) {
            // The recovery may belong to an update that is still on its way.
            let failure = failure.filter(|failure| healthy.all(|it| it.newest < *failure))?;
            (invariant!(R16), format!("a failure that the node has seen (version {failure})"))
        } else {
            (invariant!(R15), "that version was written".to_owned())
        };
        let what =
            format!("a lookup returns {} as {health}, but it has not been {health} since {why}", of(record));
        self.cx.violation(invariant, &record.key().owner, what)
    }

    /// R17: an instance that keeps passing stays in the answers.
    fn withdrawn(&self, old: &Answer, new: Option<Instance<'_>>) -> Option<Violation> {
        let health = new.map(|it| it.health());
        if old.health != Health::Passing || health == Some(Health::Passing) {
            return None;
        }
        // An earlier failure can arrive after the version that followed it.
        let is_late_failure = new.iter().flat_map(Instance::checks).map(|it| it.record()).any(|it| {
            let Some(check) = it.check().filter(|it| it.status != Health::Passing) else { return false };
            // A placeholder is not stored. It stands for the record of its instance or node.
            let kind = if check.service_id.is_empty() { Kind::Node } else { Kind::Service };
            let subject = Key { kind, id: check.service_id.clone(), ..it.key().clone() };
            self.view
                .get(it.key())
                .or(self.view.get(&subject))
                .is_some_and(|it| it.stamp() < old.record.stamp())
        });
        if is_late_failure
            || new.is_none() && (self.may_evict)()
            || self.published.has_failed_since(&old.record)
        {
            return None;
        }
        let now = health.map_or("missing".to_owned(), |it| it.to_string());
        let what = format!("{} has kept passing at its owner, but is now {now} in lookups", of(&old.record));
        self.cx.violation(invariant!(R17), &old.record.key().owner, what)
    }
}

#[cfg(test)]
mod tests {
    use tidings_core::Time;
    use tidings_core::registry::catalog::Catalog;
    use tidings_core::registry::check::Check;
    use tidings_core::registry::record::Body;
    use tidings_core::registry::service::Service;

    use super::*;
    use crate::harness::cluster::Cluster;

    /// Versions 1 and 2 are an instance. Its check passes in 3 and 5, and fails in 4. A node check fails in 6.
    fn view(versions: &[u64]) -> RegistryView {
        let record = |&version: &u64| {
            let status = if version % 2 == 0 { Health::Critical } else { Health::Passing };
            let body = match version {
                1 | 2 => Body::Service(Service { port: version as i64, ..Service::default() }),
                6 => Body::Check(Check { status, ..Check::default() }.into()),
                _ => Body::Check(Check { status, service_id: "web".into(), ..Check::default() }.into()),
            };
            Record::of(0, key_of("n1", "n1", body.kind(), "web"), Stamp { generation: 1, version }, body)
        };
        RegistryView::of(0, versions.iter().map(record))
    }

    /// The ID of the violated invariant, given the records of the owner and of a reader after each of their steps.
    fn violated(owner: &[&[u64]], reader: &[&[u64]]) -> Option<String> {
        let members = Cluster::lan(2).registry().start().host(0).node().unwrap().view();
        let cx = CheckContext {
            world_time: Time::ZERO,
            local: Time::ZERO,
            name: &"n1".to_owned(),
            host: 1,
            exercised: &Default::default(),
        };
        let (mut published, mut answers, mut catalog) =
            (Published::default(), Answers::default(), Catalog::new(1));
        published.started(cx, view(&[]));
        owner.iter().for_each(|step| published.update(cx, view(step)));
        reader.iter().find_map(|step| {
            let scene = AnswerScene { cx, published: &published, view: &view(step), may_evict: &|| false };
            catalog.update(&members, scene.view.records());
            answers.changed(&scene, catalog.node("n1")?).map(|found| found.invariant[..3].to_owned())
        })
    }

    #[test]
    fn an_instance_must_not_pass_without_its_failing_checks() {
        assert_eq!(violated(&[&[1, 4]], &[&[1]]).unwrap(), "R15");
        assert_eq!(violated(&[&[1, 6]], &[&[1]]).unwrap(), "R15");
        assert_eq!(violated(&[&[1, 4], &[2, 5]], &[&[1, 5]]).unwrap(), "R15");
        assert_eq!(violated(&[&[1, 4]], &[&[4], &[1, 4]]), None);
        assert_eq!(violated(&[&[1, 3], &[1, 4]], &[&[1], &[1, 3]]), None, "the answer is only late");
    }

    #[test]
    fn a_deregistration_must_not_revive_an_instance() {
        assert_eq!(violated(&[&[1, 3], &[1, 4], &[]], &[&[1, 4], &[1]]).unwrap(), "R16");
        assert_eq!(violated(&[&[1, 3], &[1, 4], &[1]], &[&[1, 4], &[1]]), None);
        assert_eq!(violated(&[&[1], &[2, 4], &[2, 5]], &[&[1, 4], &[1, 5]]), None);
    }

    #[test]
    fn an_update_must_not_hide_a_healthy_instance() {
        assert_eq!(violated(&[&[1], &[2]], &[&[1], &[], &[2]]).unwrap(), "R17");
        assert_eq!(violated(&[&[1], &[2]], &[&[1], &[2, 4]]).unwrap(), "R17");
        assert_eq!(violated(&[&[1], &[], &[2]], &[&[1], &[], &[2]]), None);
    }
}
