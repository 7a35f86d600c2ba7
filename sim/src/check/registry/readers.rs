//! R7, and the catalog part of R6: what readers see, including their own writes.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::check::Health;
use tidings_core::registry::command::{Erased, RegistryCommand};
use tidings_core::registry::record::{Kind, Record};
use tidings_core::registry::{NODE_MAINTENANCE, RegistryView, SERVICE_MAINTENANCE};
use tidings_core::{Node, Status};

use super::answers::{AnswerScene, Answers};
use super::issued::{key_of, of};
use super::records::RecordScene;
use crate::check::context::CheckContext;
use crate::watch::{Violation, exercised};

const READS: &str = invariant!(R7);

/// A host's catalog.
#[derive(Clone, Debug)]
pub(super) struct Readers {
    catalog: Catalog,
    /// The nodes that changed in the last update of the catalog.
    changed: BTreeSet<Arc<str>>,
    answers: Answers,
}

impl Default for Readers {
    fn default() -> Self {
        Readers { catalog: Catalog::new(1), changed: BTreeSet::new(), answers: Answers::default() }
    }
}

impl Readers {
    /// Initializes the catalog.
    pub(super) fn follow(&mut self, node: &Node, view: &RegistryView) {
        self.catalog.update(node.members(), view.records());
    }

    /// Checks the changes of the catalog.
    pub(super) fn changed(
        &mut self,
        cx: CheckContext<'_>,
        node: &Node,
        view: &RegistryView,
    ) -> Option<Violation> {
        self.changed = self.catalog.update(node.members(), view.records()).nodes;
        self.changed.iter().find_map(|name| self.shown(cx, node, view, name))
    }

    /// Checks the answers that the last update changed.
    pub(super) fn check_answers(&mut self, scene: &RecordScene<'_>) -> Option<Violation> {
        scene.forgotten.iter().for_each(|name| self.answers.forget(name));
        self.changed.iter().find_map(|name| {
            let Some(node) = self
                .catalog
                .node(name)
                .filter(|_| !scene.cx.exercised.excuses(invariant!(R15), scene.tainted))
            else {
                self.answers.forget(name);
                return None;
            };
            let published = &scene.issued.published;
            let may_evict = &|| scene.issued.capacity.may_evict(scene.node, name);
            self.answers.changed(&AnswerScene { cx: scene.cx, published, view: scene.view, may_evict }, node)
        })
    }

    pub(super) fn shown(
        &self,
        cx: CheckContext<'_>,
        node: &Node,
        view: &RegistryView,
        name: &str,
    ) -> Option<Violation> {
        let status = |of: &str| node.members().get(of).map_or(Status::None, tidings_core::Member::status);
        let wrong = |invariant: &str, what: String| cx.violation(invariant, name, what);
        if matches!(status(name), Status::Failed | Status::Left) {
            exercised!(cx, R6);
        }
        let Some(shown) = self.catalog.node(name) else {
            // A member that has not left must be shown.
            let hidden = matches!(status(name), Status::None | Status::Left);
            return (!hidden).then(|| {
                wrong(
                    READS,
                    format!("{name} is a member and has not left, but is missing from the node's catalog"),
                )
            })?;
        };
        let owner = shown.owner();
        let awaits_adoption = key_of(owner, name, Kind::Node, "").is_orphaned();
        if matches!(status(owner), Status::None | Status::Left) && !awaits_adoption {
            return wrong(
                invariant!(R6),
                format!(
                    "{name} is still in the catalog, although {owner}, the member that registered it, has left or is \
                     unknown"
                ),
            );
        }
        if status(name) == Status::Failed && shown.health() != Health::Critical {
            return wrong(
                invariant!(R6),
                format!(
                    "{name} has failed, but the catalog shows its health as {} instead of critical",
                    shown.health()
                ),
            );
        }
        let held =
            shown.services().chain(shown.checks().filter(|it| !it.is_placeholder())).map(|it| it.record());
        let stray = held.into_iter().find(|record| view.get(record.key()) != Some(*record));
        if let Some(record) = stray {
            return wrong(
                READS,
                format!(
                    "the node's catalog shows a record that does not match the records that the node stores: \
                 {}",
                    of(record)
                ),
            );
        }
        let known = shown.services().find(|it| {
            let name = it.record().service().map_or("", |service| &*service.name);
            !self.catalog.service(name).any(|found| found.shown.record() == it.record())
        });
        known.map(|it| {
            wrong(
                READS,
                format!(
                    "a service instance is in the catalog, but a lookup by service name does not return it: \
                 {}",
                    of(it.record())
                ),
            )
        })?
    }
}

/// R7: a write is readable immediately.
pub(super) fn own_write(
    cx: CheckContext<'_>,
    view: &RegistryView,
    command: &RegistryCommand,
) -> Option<Violation> {
    let key = |node: &str, kind, id: &str| key_of(cx.name, node, kind, id);
    let own = |kind, id: &str| view.get(&key(cx.name, kind, id));
    let fulfilled = match command {
        RegistryCommand::Register { id, service, checks, .. } => {
            own(Kind::Service, id).and_then(Record::service) == Some(service)
                && checks.iter().all(|spec| own(Kind::Check, &spec.id).is_some())
        }
        RegistryCommand::RegisterCheck(spec) => own(Kind::Check, &spec.id).is_some(),
        RegistryCommand::Deregister(id) => own(Kind::Service, id).is_none(),
        RegistryCommand::DeregisterCheck(id) => own(Kind::Check, id).is_none(),
        RegistryCommand::Report { check, status, .. } => {
            let now = own(Kind::Check, check).and_then(Record::check);
            // A slow host may get the report after the instance is due for deregistration, and then removes the
            // instance.
            now.map_or(*status == Health::Critical, |it| it.status == *status)
        }
        RegistryCommand::Maintain { service, reason } => {
            let id = service.as_ref().map(|service| format!("{SERVICE_MAINTENANCE}{service}"));
            own(Kind::Check, id.as_deref().unwrap_or(NODE_MAINTENANCE)).is_some() == reason.is_some()
        }
        RegistryCommand::DescribeNode(info) => {
            own(Kind::Node, "").and_then(Record::node).is_some_and(|it| it.meta == info.meta)
        }
        RegistryCommand::Write(write) => write.service.as_ref().is_none_or(|(id, service)| {
            view.get(&key(&write.node, Kind::Service, id)).and_then(Record::service) == Some(service)
        }),
        RegistryCommand::Erase(erase) => match &erase.what {
            Erased::Node => view.get(&key(&erase.node, Kind::Node, "")).is_none(),
            Erased::Service(id) => view.get(&key(&erase.node, Kind::Service, id)).is_none(),
            Erased::Check(id) => view.get(&key(&erase.node, Kind::Check, id)).is_none(),
        },
        _ => true,
    };
    (!fulfilled).then(|| {
        cx.violation(
            READS,
            "",
            format!(
                "a catalog write succeeded, but a read on the same node does not show the change: {command:?}"
            ),
        )
    })?
}
