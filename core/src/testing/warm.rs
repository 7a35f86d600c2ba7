//! Nodes that start in the middle of a converged cluster, for simulations that skip
//! the join of thousands.

use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::config::Config;
use crate::context::timers::Tick;
use crate::interface::error::ConfigError;
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::interface::view::View;
use crate::members::member::{Identity, Member, State, Status, Versions};
use crate::members::meta::encode_meta;
use crate::members::table::Members;
use crate::node::Node;
use crate::serf::restart::restore::Restored;

/// The Lamport time of all joins.
const JOINED: LamportTime = LamportTime(1);

impl Identity {
    /// Returns the identity that a node with this configuration advertises.
    #[must_use]
    pub fn of(config: &Config) -> Self {
        let mut meta = Vec::new();
        encode_meta(&config.tags, config, &mut meta);
        let versions = Versions::ours(config.protocol);
        Identity::new(config.name.as_str().into(), config.advertise, meta.into(), versions)
    }
}

impl View {
    /// Builds the view that nodes with these configurations would have after joining each other. Build it once, and
    /// pass it to [`Node::converged`] for each node. `hash_seed` must equal each node's [`Config::hash_seed`].
    #[must_use]
    pub fn converged<'a>(hash_seed: u64, configs: impl IntoIterator<Item = &'a Config>) -> View {
        let mut view = View::new(hash_seed, "".into());
        for config in configs {
            let member = Member {
                hash: view.hash_of(&config.name),
                identity: Arc::new(Identity::of(config)),
                status: Status::Alive,
                status_ltime: JOINED,
                incarnation: 1,
                state: State::Alive,
            };
            view.upsert(member, None);
        }
        view
    }
}

impl Node {
    /// Creates a node that is already a member of an established cluster, so that a simulation can skip joining. `view`
    /// must come from [`View::converged`] and include this node. Nodes created from the same `view` share its memory.
    ///
    /// `config` and `seed` are the same as for [`Node::new`]. [`Config::hash_seed`] must be set to the seed of `view`.
    ///
    /// # Errors
    /// Fails if `config` does not pass [`Config::validate`], or if `view` lacks this node or has a different hash seed.
    pub fn converged(
        config: impl Into<Arc<Config>>,
        seed: [u8; 32],
        now: Time,
        view: &View,
    ) -> Result<Node, ConfigError> {
        let config = config.into();
        if view.get(&config.name).is_none() {
            let problem = "must be a member of the initial view".to_string();
            return Err(ConfigError::Field { field: "name", problem });
        }
        if config.hash_seed.is_none_or(|seed| view.hash_seed() != seed) {
            let problem = "must match the hash seed of the initial view".to_string();
            return Err(ConfigError::Field { field: "hash_seed", problem });
        }
        let mut snapshot = Restored { clock: JOINED, ..Restored::default() };
        if config.snapshot {
            snapshot.alive = view.iter().map(|member| (member.name().to_string(), member.addr())).collect();
            snapshot.alive.sort();
        }
        let mut node = Node::restore(config, seed, now, &snapshot)?;
        node.cluster.members = Members::converged(view, node.cluster.members.local.clone());
        node.cluster.members.local.mark_joined();
        node.swim.skip_startup(&mut node.cx, &node.cluster.members);
        // Real members have started at different times. If their timers were in step, a partition would heal at the
        // same moment with every seed.
        let phase = f64::from(u16::from_le_bytes([seed[0], seed[1]])) / 65_536.0;
        let wait = node.cx.config.members.reconnect_interval.mul_f64(1.0 - phase);
        node.cx.timers.set_tick(Tick::Reconnect, now + wait);
        // It joined long ago: drop the outputs of its start.
        node.keep_writes();
        Ok(node)
    }
}

#[cfg(test)]
mod tests {
    use core::net::SocketAddr;
    use std::format;
    use std::vec::Vec;

    use super::*;
    use crate::collections::trie::Record as _;

    fn configs(n: u8) -> Vec<Config> {
        let make = |i| {
            let mut config = Config::lan(format!("n{i}"), SocketAddr::from(([10, 0, 0, i], 7946)));
            config.hash_seed = Some(7);
            config
        };
        (0..n).map(make).collect()
    }

    #[test]
    fn a_warm_node_knows_all_members_and_has_nothing_to_gossip() {
        let configs = configs(40);
        let view = View::converged(7, &configs);
        for (i, config) in configs.iter().enumerate() {
            let mut node = Node::converged(config.clone(), [i as u8; 32], Time::ZERO, &view).unwrap();
            assert!(node.view().same(&view), "memory is shared");
            assert_eq!(node.view().local_name(), config.name);
            assert_eq!((node.stats().members, node.stats().failed, node.stats().left), (40, 0, 0));
            assert_eq!(node.stats().member_time, 2, "after all joins");
            assert_eq!(node.poll_output(), None);
            assert!(node.poll_timeout().is_some(), "it probes");
        }
    }

    #[test]
    fn its_own_record_is_the_one_it_would_advertise() {
        let mut config = configs(1).remove(0);
        config.tags.insert("role", "web");
        let cold = Node::new(config.clone(), [1; 32], Time::ZERO).unwrap();
        let view = View::converged(7, [&config]);
        let (advertised, held) = (cold.view(), view.get("n0").unwrap());
        assert_eq!(advertised.local().unwrap().identity(), held.identity());
        assert_eq!(advertised.local().unwrap().hash(), held.hash());
        assert_eq!(advertised.local().unwrap().incarnation(), held.incarnation());
    }

    #[test]
    fn a_view_that_does_not_fit_is_refused() {
        let configs = configs(3);
        let without = View::converged(7, &configs[..2]);
        assert!(Node::converged(configs[2].clone(), [1; 32], Time::ZERO, &without).is_err());
        let other_seed = View::converged(8, &configs);
        assert!(Node::converged(configs[2].clone(), [1; 32], Time::ZERO, &other_seed).is_err());
    }
}
