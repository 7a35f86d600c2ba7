//! Changes that the catalog has not indexed yet, because nobody is waiting for them.
//!
//! Most agents have no client for most services. Waking a client thread for each change would cost them more than the
//! gossip that delivers it, so changes wait for the next read, or until there are enough of them.

use std::sync::Arc;

use tidings_core::View;
use tidings_core::registry::RegistryView;
use tidings_core::registry::record::{Key, Kind, Record};

/// The catalog is updated once this many records have changed. Larger updates cost less per record, but a reader
/// applies fewer on its own thread, which must take only a few milliseconds.
const DEFERRED_MAX: usize = 512;

pub(crate) type Views = Arc<(Arc<View>, Arc<RegistryView>)>;

#[derive(Default)]
pub(crate) struct Backlog {
    /// The state that readers must see. The catalog differs from it only in the deferred changes.
    latest: Views,
    /// Number of deferred changes.
    len: usize,
    /// No update is due or running.
    is_open: bool,
}

impl Backlog {
    /// Adds the changes that lead to `new`. If it returns `false`, the caller must have the catalog updated.
    pub(crate) fn defer(&mut self, new: Views, is_watched: impl Fn(&str, &Record) -> bool) -> bool {
        let (old, mut len) = (&self.latest, self.len);
        self.is_open &= Arc::ptr_eq(&old.0, &new.0)
            && old.1.records().len().abs_diff(new.1.records().len()) < DEFERRED_MAX;
        if self.is_open {
            let can_wait = |registry: &RegistryView, record: Option<&Record>| {
                record.is_none_or(|record| {
                    service_of(registry, record).is_some_and(|name| !is_watched(name, record))
                })
            };
            old.1.records().diff(new.1.records(), |before, after| {
                len += 1;
                self.is_open =
                    self.is_open && len < DEFERRED_MAX && can_wait(&old.1, before) && can_wait(&new.1, after);
            });
        }
        if self.is_open {
            (self.latest, self.len) = (new, len);
        }
        self.is_open
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The state to apply, and the number of changes to [`remove`](Self::remove) afterward.
    pub(crate) fn peek(&self) -> Option<(Views, usize)> {
        (self.len > 0).then(|| (Arc::clone(&self.latest), self.len))
    }

    pub(crate) const fn remove(&mut self, count: usize) {
        self.len -= count;
    }

    /// Defers nothing until [`reopen`](Self::reopen).
    pub(crate) const fn close(&mut self) {
        self.is_open = false;
    }

    /// The catalog now shows this state.
    pub(crate) fn reopen(&mut self, latest: Views) {
        *self = Backlog { latest, len: 0, is_open: true };
    }
}

/// The only service that a record concerns. `None` if it may concern others too.
fn service_of<'a>(registry: &'a RegistryView, record: &'a Record) -> Option<&'a str> {
    let key = record.key();
    let instance = match record.check() {
        _ if key.node != key.owner => return None,
        Some(check) => {
            registry.get(&Key { kind: Kind::Service, id: check.service_id.clone(), ..key.clone() })?
        }
        None => record,
    };
    Some(&instance.service()?.name)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tidings_agent_runtime::threads::NodeThread;
    use tidings_core::registry::catalog::Catalog;
    use tidings_core::registry::command::RegistryCommand;
    use tidings_core::registry::service::{Service, Text};
    use tidings_core::{Command, Config};
    use tidings_tokio::Options;

    use crate::{LiveCatalog, Watch};

    /// Nothing follows the node here, as if the node's thread had not got to it yet.
    #[tokio::test(start_paused = true)]
    async fn a_writer_reads_its_own_deferred_writes() {
        let mut config = Config::lan("a", "127.0.0.1:0".parse().unwrap());
        config.registry.enabled = true;
        let node = tidings_tokio::spawn(config, Options::default()).unwrap();
        let (live, mut written) = (LiveCatalog::new(node.clone()), 0);
        for count in [1, 10, super::DEFERRED_MAX + 10] {
            let before = live.snapshot().index();
            for _ in 0..count {
                let service = Service { name: "web".into(), ..Service::default() };
                let id = written.to_string().into();
                node.register(RegistryCommand::Register {
                    id,
                    service,
                    checks: Vec::new(),
                    replace_checks: false,
                })
                .await
                .unwrap();
                live.catch_up_lazily().await;
                written += 1;
            }
            assert_eq!(live.snapshot().instance_count("web"), written);
            assert!(live.snapshot().index() - before <= 3, "the writes were indexed one by one");
        }
    }

    /// Compares with a catalog that is updated after every command.
    #[tokio::test(start_paused = true)]
    async fn readers_and_watchers_miss_no_deferred_change() {
        let mut config = Config::lan("A", "127.0.0.1:0".parse().unwrap());
        config.registry.enabled = true;
        let node = tidings_tokio::spawn(config, Options::default()).unwrap();
        let (live, mut eager) = (LiveCatalog::new(node.clone()), Catalog::new(1));
        let start = live.snapshot().index();
        tokio::spawn(live.clone().follow_on_demand(NodeThread::default()));
        let mut random = fastrand::Rng::with_seed(1);
        let mut draw = |count: usize| random.usize(..count);
        let parts = [
            Watch::Service("web".into()),
            Watch::Nodes,
            Watch::Services,
            Watch::Checks,
            Watch::Node("a".into()),
        ];
        eager.update(&node.view(), node.registry().records());
        for part in parts.iter().cycle().take(100) {
            let mut watcher = live.watch(part.clone());
            for _ in 0..draw(120) {
                let id = Text::from(draw(6).to_string());
                let service = Service { name: ["Web", "db", "mail"][draw(3)].into(), ..Service::default() };
                let reason = (draw(2) == 0).then(|| "repair".into());
                let command = match draw(3) {
                    0 => RegistryCommand::Register { id, service, checks: Vec::new(), replace_checks: false },
                    1 => RegistryCommand::Deregister(id),
                    _ => RegistryCommand::Maintain { service: (draw(20) > 0).then_some(id), reason },
                };
                watcher.mark_unchanged();
                // The instance may not exist.
                let _ = node.command(Command::Registry(command.into())).await;
                tokio::time::sleep(Duration::from_millis(1)).await;
                let changes = eager.update(&node.view(), node.registry().records());
                let is_due = match part {
                    Watch::Service(name) => changes.services.contains(name),
                    Watch::Nodes => changes.any_node,
                    Watch::Services => changes.any_service,
                    Watch::Checks => changes.any_check,
                    Watch::Node(_) => !changes.is_empty(),
                };
                assert_eq!(watcher.has_changed().unwrap(), is_due, "{part:?} after {changes:?}");
            }
            let records = |catalog: &Catalog| {
                let node = catalog.node("A").unwrap();
                Vec::from_iter(node.services().chain(node.checks()).map(|it| it.record().clone()))
            };
            assert_eq!(records(&live.snapshot()), records(&eager));
        }
        assert!(live.snapshot().index() - start < eager.index() * 9 / 10, "few changes were deferred");
    }
}
