//! What the nodes of one process share: the memory of equal views, buffers, and encoded states.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::swap;
use core::ptr::from_ref;

use crate::collections::trie::Pool;
use crate::config::Config;
use crate::interface::error::Misuse;
use crate::interface::input::Input;
use crate::interface::output::Output;
use crate::interface::time::Time;
use crate::members::table::Lent;
use crate::node::Node;
use crate::node::state_cache::StateCache;
use crate::registry::record::Record;
use crate::transport::packets::Scratch;

/// Distinct configurations that are cached. The oldest is evicted.
const SETTINGS_MAX: usize = 8;

/// Lets many nodes in one process, as in a simulation, save memory by sharing identical member lists, configurations
/// and buffers. See [`Node::handle_input_with`] and [`Node::share_settings`].
#[derive(Clone, Debug, Default)]
pub struct ViewPool(Option<Box<Shared>>);

#[derive(Clone, Debug)]
struct Shared {
    /// The distinct configurations in use.
    settings: Vec<Arc<Config>>,
    /// An empty queue, lent to a node from an input until its outputs are taken out.
    outputs: VecDeque<Output>,
    // Lent to a node for the length of one input. `None`, each of them, only meanwhile.
    members: Option<Box<Lent>>,
    records: Option<Pool<Record>>,
    states: Option<Box<StateCache>>,
    scratch: Option<Box<Scratch>>,
}

impl ViewPool {
    /// Creates an empty pool.
    #[must_use]
    pub const fn new() -> Self {
        ViewPool(None)
    }

    /// Returns the number of [`Trie`](crate::Trie) nodes in the pool, including those no longer in use. Member lists
    /// and service registries are stored as tries, so this indicates how much shared data the pool holds.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |shared| {
            shared.members.as_ref().map_or(0, |lent| lent.pool.len())
                + shared.records.as_ref().map_or(0, Pool::len)
        })
    }

    /// Returns whether the pool holds no shared member list or service registry data.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    fn shared(&mut self) -> &mut Shared {
        self.0.get_or_insert_with(Shared::new)
    }
}

impl Shared {
    #[cold]
    fn new() -> Box<Shared> {
        Box::new(Shared {
            settings: Vec::new(),
            outputs: VecDeque::new(),
            members: Some(Box::default()),
            records: Some(Pool::new()),
            states: Some(Box::default()),
            scratch: Some(Box::new(Scratch::shared())),
        })
    }
}

impl Node {
    /// Behaves like [`handle_input`](Self::handle_input), but saves memory and time when one process runs many nodes.
    /// Nodes that use the same `pool` keep a single copy of identical member lists, and of the encoded form in which
    /// they send those lists to peers.
    ///
    /// # Errors
    /// Fails in the same cases as [`handle_input`](Self::handle_input).
    pub fn handle_input_with(
        &mut self,
        now: Time,
        input: Input<'_>,
        pool: &mut ViewPool,
    ) -> Result<(), Misuse> {
        let shared = pool.shared();
        if self.cx.outputs.is_empty() && self.cx.outputs.capacity() < shared.outputs.capacity() {
            swap(&mut self.cx.outputs, &mut shared.outputs);
        }
        self.exchange_memory(shared);
        let result = self.handle_input(now, input);
        self.exchange_memory(shared);
        result
    }

    /// Like [`poll_output`](Self::poll_output), for use after [`handle_input_with`](Self::handle_input_with). Once the
    /// output queue is empty, its memory returns to `pool` for other nodes to reuse.
    #[inline]
    pub fn poll_output_with(&mut self, pool: &mut ViewPool) -> Option<Output> {
        if !self.cx.outputs.is_empty() {
            return self.poll_output();
        }
        // Polling an empty queue frees it if it has grown large.
        let none = self.poll_output();
        let shared = &mut pool.shared().outputs;
        if self.cx.outputs.capacity() > shared.capacity() {
            swap(&mut self.cx.outputs, shared);
        }
        if self.cx.outputs.capacity() > 0 {
            self.cx.outputs = VecDeque::new();
        }
        none
    }

    /// Visits the address and size of each allocation that most inputs read. A simulator with many nodes prefetches them.
    #[doc(hidden)]
    #[inline]
    pub fn hot_allocations(&self, mut visit: impl FnMut(*const u8, usize)) {
        visit(self.cluster.members.local.name.as_ptr(), self.cluster.members.local.name.len());
        if let Some(neighbor) = self.cluster.members.cached_neighbor() {
            visit(from_ref(neighbor).cast(), size_of_val(neighbor));
        }
        if let Some(client) = &self.serf.coordinates {
            client.hot_allocations(visit);
        }
    }

    /// Saves memory by sharing one copy of the configuration among the nodes in `pool` that differ only in name,
    /// address and tags. This affects neither the node's behavior nor what [`config`](Self::config) returns.
    pub fn share_settings(&mut self, pool: &mut ViewPool) {
        let settings = &mut pool.shared().settings;
        let known = settings.iter().find(|known| self.cx.config.works_like(known)).cloned();
        let shared = known.unwrap_or_else(|| {
            if settings.len() == SETTINGS_MAX {
                settings.remove(0);
            }
            settings.push(self.cx.config.clone());
            self.cx.config.clone()
        });
        self.cluster.transport.packets.share(&shared);
        self.cx.config = shared;
    }

    /// Lends the node what is shared; called again, takes it back.
    fn exchange_memory(&mut self, shared: &mut Shared) {
        swap(&mut self.cluster.members.lent, &mut shared.members);
        swap(&mut self.state_cache, &mut shared.states);
        self.cluster.transport.packets.swap_scratch(&mut shared.scratch);
        if let Some(registry) = &mut self.registry {
            swap(&mut registry.table.pool, &mut shared.records);
        }
    }
}

impl Config {
    /// Whether a running node can use the other settings: the fields ignored here matter only at its start.
    fn works_like(&self, other: &Config) -> bool {
        self.default_port() == other.default_port() && {
            let Config { name, advertise, port, tags, .. } = other.clone();
            Config { name, advertise, port, tags, ..self.clone() } == *other
        }
    }
}

#[cfg(test)]
mod tests {
    use core::net::SocketAddr;
    use std::format;

    use super::*;
    use crate::interface::command::{Command, Encryption, Token};
    use crate::interface::time::Time;

    fn node(i: u8, edit: impl FnOnce(&mut Config)) -> Node {
        let mut config = Config::lan(format!("n{i}"), SocketAddr::from(([10, 0, 0, i], 7946)));
        config.tags.insert("rack", format!("{i}"));
        edit(&mut config);
        Node::new(config, [i; 32], Time::ZERO).unwrap()
    }

    #[test]
    fn nodes_that_differ_in_name_address_and_tags_share_their_settings() {
        let mut pool = ViewPool::new();
        let (mut a, mut b) = (node(1, |_| {}), node(2, |_| {}));
        let mut slow = node(3, |config| config.probe.timeout *= 2);
        let mut elsewhere = node(4, |config| config.advertise.set_port(7000));
        for node in [&mut a, &mut b, &mut slow, &mut elsewhere] {
            node.share_settings(&mut pool);
        }
        assert!(Arc::ptr_eq(&a.cx.config, &b.cx.config));
        assert!(!Arc::ptr_eq(&a.cx.config, &slow.cx.config));
        assert!(!Arc::ptr_eq(&a.cx.config, &elsewhere.cx.config), "the port of others is guessed by the own");
        assert_eq!((b.config().name.as_str(), b.config().advertise.ip()), ("n2", [10, 0, 0, 2].into()));
    }

    #[test]
    fn changing_a_shared_setting_affects_only_one_node() {
        let mut pool = ViewPool::new();
        let (mut a, mut b) = (node(1, |_| {}), node(2, |_| {}));
        a.share_settings(&mut pool);
        b.share_settings(&mut pool);
        let plain = Encryption { key: None, verify_incoming: false, verify_outgoing: false };
        let command = Input::Command { token: Token(1), command: Command::Encrypt(plain) };
        b.handle_input_with(Time::ZERO, command, &mut pool).unwrap();
        assert!(!b.config().security.verify_incoming && !b.cx.config.security.verify_incoming);
        assert!(a.config().security.verify_incoming && a.cx.config.security.verify_incoming);
        assert_eq!(b.config().name, "n2");
    }

    #[test]
    fn the_memory_of_outputs_goes_from_node_to_node() {
        let mut pool = ViewPool::new();
        for i in 1..4 {
            let mut node = node(i, |_| {});
            while node.poll_output_with(&mut pool).is_some() {}
            let held = pool.shared().outputs.capacity();
            assert!(held > 0 && node.cx.outputs.capacity() == 0);
            node.handle_input_with(Time::ZERO, Input::Timeout, &mut pool).unwrap();
            assert_eq!((node.cx.outputs.capacity(), pool.shared().outputs.capacity()), (held, 0));
            assert_eq!(node.poll_output_with(&mut pool), None);
            assert_eq!(pool.shared().outputs.capacity(), held);
        }
    }
}
