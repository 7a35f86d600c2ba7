//! Registries that start in the middle of a converged cluster, for simulations of large ones.
//!
//! Each node registers its own records without gossiping them. The union of all records is then handed to each
//! node, which shares the memory among them.

use crate::collections::trie::Trie;
use crate::interface::output::{Output, Persist};
use crate::node::Node;
use crate::registry::RegistryView;
use crate::registry::command::{RegistryCommand, RegistryError};
use crate::registry::record::Record;

impl RegistryView {
    /// Merges several registry views into one, keeping the newest version of each record. The views must come from
    /// nodes with the same [`Config::hash_seed`](crate::Config::hash_seed).
    #[must_use]
    pub fn union<'a>(views: impl IntoIterator<Item = &'a RegistryView>) -> RegistryView {
        let mut all = RegistryView::default();
        for view in views {
            debug_assert!(
                all.records.is_empty() || all.seed == view.seed,
                "records made for different seeds"
            );
            all.seed = view.seed;
            for record in &view.records {
                let newer = |held: &Record| (record.stamp(), record.digest()) > (held.stamp(), held.digest());
                if all.get(record.key()).is_none_or(newer) {
                    all.properties.insert(record);
                    let old = all.records.upsert(record.clone(), None);
                    all.bytes = all.bytes + record.bytes() - old.as_ref().map_or(0, Record::bytes);
                }
            }
        }
        all
    }

    /// Creates a registry view that contains `records`. `hash_seed` seeds the hash function that orders the records
    /// (see [`Config::hash_seed`](crate::Config::hash_seed)). Every record must have been created with that seed.
    #[must_use]
    pub fn of(hash_seed: u64, records: impl IntoIterator<Item = Record>) -> RegistryView {
        let records: Trie<Record> = records.into_iter().collect();
        let mut view = RegistryView { seed: hash_seed, ..RegistryView::default() };
        records.iter().for_each(|record| view.properties.insert(record));
        RegistryView { bytes: records.iter().map(Record::bytes).sum(), records, ..view }
    }
}

impl Node {
    /// Executes registry commands without gossiping the changes, to set up a simulation quickly. Give the resulting
    /// records to the other nodes with [`knows`](Self::knows).
    ///
    /// # Errors
    /// Returns the error of the first command that fails. Earlier commands remain in effect.
    pub fn registered(
        &mut self,
        commands: impl IntoIterator<Item = RegistryCommand>,
    ) -> Result<(), RegistryError> {
        let Node { cx, registry: Some(registry), .. } = self else { return Err(RegistryError::Off) };
        let result = commands.into_iter().try_for_each(|command| {
            registry.execute(cx, command)?;
            registry.save_changes(cx);
            Ok(())
        });
        drop(registry.take_outbox());
        self.keep_writes();
        result
    }

    /// Replaces the node's service registry records, so that a simulation need not wait for gossip to spread them. The
    /// view `all` holds the new records, and should be the [union](RegistryView::union) of every node's records. Its
    /// memory is shared, not copied. Does nothing if the registry is disabled.
    pub fn knows(&mut self, all: &RegistryView) {
        let Some(registry) = &mut self.registry else { return };
        debug_assert_eq!(registry.table.seed(), all.seed, "records made for different seeds");
        registry.table.adopt(all.records.clone(), all.properties.clone(), all.bytes);
    }

    /// Drops all outputs but writes to disk: everything else was sent long ago.
    pub(crate) fn keep_writes(&mut self) {
        let is_kept = |output: &Output| matches!(output, Output::Persist(Persist::Registry { .. }));
        self.cx.outputs.retain(is_kept);
    }
}

#[cfg(test)]
mod tests {
    use core::net::SocketAddr;
    use std::format;
    use std::vec::Vec;

    use super::*;
    use crate::config::Config;
    use crate::interface::time::Time;
    use crate::interface::view::View;
    use crate::registry::service::Service;

    #[test]
    fn all_know_what_each_registered_and_have_nothing_to_gossip() {
        let make = |i: u8| {
            let mut config = Config::lan(format!("n{i}"), SocketAddr::from(([10, 0, 0, i], 7946)));
            config.hash_seed = Some(7);
            config.registry.enabled = true;
            config
        };
        let configs: Vec<Config> = (0..20).map(make).collect();
        let view = View::converged(7, &configs);
        let start = |config: &Config| {
            let mut node = Node::converged(config.clone(), [1; 32], Time::ZERO, &view).unwrap();
            let service = Service { name: "web".into(), ..Service::default() };
            let id = "web-1".into();
            let command =
                RegistryCommand::Register { id, service, checks: Vec::new(), replace_checks: false };
            node.registered([command]).unwrap();
            node
        };
        let mut nodes: Vec<Node> = configs.iter().map(start).collect();
        let views: Vec<RegistryView> = nodes.iter().map(Node::registry).collect();
        let all = RegistryView::union(&views);
        assert_eq!(all.records().len(), 40, "a head and an instance each");
        for (node, own) in nodes.iter_mut().zip(&views) {
            node.knows(&all);
            assert!(node.registry().same(&all), "memory is shared");
            assert_eq!(node.poll_output(), None);
            assert!(own.records().iter().all(|record| all.get(record.key()) == Some(record)));
        }
    }
}
