//! Turns what the cluster announces and remembers into the location of the store.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, Utc};
use tidings_agent_runtime::env;
use tidings_core::Status;
use tidings_replica::Peer;
use tokio::time::Instant;

use super::context::Context;
use super::dev::{DevDecision, DevMemory, DevTracking, Place};
use super::duplicates::{Duplicate, Duplicates};
use super::memory::{Cluster, Decision};
use super::replicas::{self, CLAIM_TIME, Claim, Replication};
use super::saved::Saved;
use super::state::{Away, AwayCause, Replaced, StoreState};
use super::strays::{Stray, StrayKind};
use crate::announce;

/// The state of the store, and what forwarding a request needs besides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    pub state: StoreState,
    /// The ID of the store in use, if it is announced. Its host may be reachable even though it is marked as failed.
    pub id: Option<String>,
    /// Set if the store in use is replicated, or spares are waiting to create one.
    pub replication: Option<Arc<Replication>>,
}

impl Location {
    pub(super) const fn of(state: StoreState) -> Location {
        Location { state, id: None, replication: None }
    }

    /// The leader of a replicated store, which may be this agent.
    pub fn leader(&self) -> Option<&str> {
        Some(&self.replication.as_ref()?.leader.as_ref()?.node)
    }
}

#[derive(Default)]
pub(super) struct Tracking {
    pub(super) saved: Saved,
    /// The host has failed, so that its next leave is a forced one.
    pub(super) is_leave_forced: bool,
    /// The members that were not known to be down when this agent ran their `force-leave`, each with that time.
    pub(super) forced_leaves: BTreeMap<String, Instant>,
    /// The host was last seen with the store, and stays a member when it is stopped: it leaves only on request.
    pub(super) is_leave_explicit: bool,
    /// This agent is leaving, and must not adopt its own store again.
    pub(super) is_leaving: bool,
    /// Some members that may be servers had not been asked yet when the last update began.
    pub(super) is_verifying: bool,
    /// The other agents with `-store=N`.
    pub(super) peers: Vec<Peer>,
    /// The latest of them that have left. After a `force-leave -prune`, nothing else tells that from a failure.
    pub(super) left_peers: Vec<String>,
    pub(super) claim: Option<Claim>,
    /// The stores that this agent ignores.
    pub(super) strays: Vec<Stray>,
    pub(super) dev: DevTracking,
}

impl Tracking {
    /// The host of the store that this agent has used.
    pub(super) fn host(&self) -> Option<&str> {
        self.saved.memory.used.as_ref().map(|used| &*used.host)
    }

    pub(super) fn locate(&mut self, context: &Context) -> Location {
        let verified = context.servers.verified();
        let mut cluster = context.cluster_of(verified.as_ref());
        self.saved.memory.drop_unverified(&mut cluster, verified.as_ref());
        if self.is_verifying && cluster.stores.is_empty() {
            // A forged removal must not take effect before the servers have responded.
            cluster.peers.clear();
        }
        let mut strays = self.saved.memory.take_strays(&mut cluster);
        self.saved.memory.keys = None;
        if let Some(offer) = &mut self.saved.memory.dev.offer {
            let has_data = context.backend().is_some_and(|it| it.has_data());
            self.dev.refresh(offer, has_data, context.has_other_agents());
        }
        let view = context.catalog.node().view();
        let is_alive = |name: &str| view.get(name).is_some_and(|it| it.status() == Status::Alive);
        let peers = cluster.peers.iter().map(|(name, memory)| (&**name, &memory.dev));
        // A store in memory never has a certificate.
        let dev_peers: Vec<_> =
            peers.filter(|(name, dev)| verified.is_none() && !dev.is_empty() && is_alive(name)).collect();
        let location = match self.locate_persistent(context, &cluster) {
            Some(location) => {
                strays.extend(strays_in_memory(&dev_peers).filter(|_| location.id.is_some()));
                self.yield_to_persistent(context, &cluster, location)
            }
            None => self.locate_in_memory(context, &cluster, &dev_peers),
        };
        for Stray { host, .. } in strays.iter().filter(|it| !self.strays.contains(it)) {
            context.log.warn(
                "store",
                format_args!("Ignoring the store on {host:?}, because the cluster already uses another one"),
            );
        }
        self.strays = strays;
        if matches!(
            location.state,
            StoreState::None | StoreState::Private | StoreState::Here { .. } | StoreState::At { .. }
        ) {
            self.saved.away_since = None;
        }
        location
    }

    /// `None`: the cluster has no store on disk, remembers none, and has no spares that will create one.
    fn locate_persistent(&mut self, context: &Context, cluster: &Cluster) -> Option<Location> {
        let view = context.catalog.node().view();
        let status = |host: &str| view.get(host).map(|member| member.status());
        let before = self.host().map(str::to_owned);
        let unverified = context.servers.unverified_hosts();
        let decision = match (self.saved.memory.decide(cluster), unverified.first()) {
            // It may be the real store, with a bad certificate.
            (Decision::NoStore, Some(host)) => Decision::Missing(host.clone()),
            (decision, _) => decision,
        };
        if self.host() != before.as_deref() {
            (self.is_leave_forced, self.is_leave_explicit) = (false, false);
        }
        if self.host().is_some_and(|host| status(host) == Some(Status::Alive)) {
            let used = self.saved.memory.used.as_ref();
            let is_used = |it: &&announce::Announcement| {
                used.is_some_and(|used| (&used.id, &used.host) == (&it.id, &it.host))
            };
            self.is_leave_explicit = cluster.stores.iter().find(is_used).is_some_and(|it| it.stays);
        }
        let id = if let Decision::Use(store) = decision { Some(store.id.clone()) } else { None };
        let replication = self.replication(context, &decision);
        let state = match decision {
            Decision::NoStore if replication.is_none() => return None,
            Decision::NoStore | Decision::Missing(_)
                if self.is_verifying || !context.catalog.is_complete() =>
            {
                StoreState::Starting
            }
            _ if replication.is_some() => match replication.as_ref().and_then(|it| it.leader.as_ref()) {
                Some(leader) if leader.node == cluster.me => StoreState::Here { write_error: None },
                Some(leader) => StoreState::At { host: leader.node.clone() },
                None => {
                    StoreState::Leaderless(replication.iter().flat_map(|it| it.replicas.clone()).collect())
                }
            },
            Decision::NoStore => return None,
            Decision::Several(stores) => {
                self.several(context, cluster, stores.into_iter().map(Duplicate::of).collect())
            }
            Decision::Replaced { by, previous_host } => StoreState::Replaced(Replaced {
                host: by.host.clone(),
                previous_host,
                is_outdated_copy: false,
            }),
            Decision::Outdated { copy, latest_host } => StoreState::Replaced(Replaced {
                host: copy.host.clone(),
                previous_host: latest_host,
                is_outdated_copy: true,
            }),
            Decision::Use(store) if store.host == cluster.me => StoreState::Here { write_error: None },
            Decision::Use(store) => match store.stopped {
                Some(time) => self.away(store.host.clone(), AwayCause::Stopped, Some(time)),
                None if store.status == Status::Failed => {
                    self.away(store.host.clone(), AwayCause::Unreachable, None)
                }
                None => StoreState::At { host: store.host.clone() },
            },
            Decision::Missing(host) => {
                let cause = match status(&host) {
                    Some(Status::Alive) if unverified.contains(&host) => AwayCause::Unverified,
                    Some(Status::Alive) if is_spare(context, &host) => AwayCause::WithoutData,
                    Some(Status::Alive) => AwayCause::WithoutStore,
                    Some(Status::Leaving | Status::Left) => AwayCause::Left,
                    _ => AwayCause::Unreachable,
                };
                self.away(host, cause, None)
            }
        };
        Some(Location { state, id, replication: replication.map(Arc::new) })
    }

    /// A `-dev` agent that has data rejects its own clients, like the host of any stray store.
    fn yield_to_persistent(&mut self, context: &Context, cluster: &Cluster, location: Location) -> Location {
        let dev = &mut self.saved.memory.dev;
        (dev.used, self.dev.lost_at) = (None, None);
        let own = dev.offer.as_ref().filter(|offer| offer.has_data).map(|offer| offer.on(&cluster.me));
        let used = cluster.stores.iter().find(|it| Some(&it.id) == location.id.as_ref());
        let Some((own, used)) = own.zip(used) else { return location };
        Location::of(self.several(context, cluster, vec![Duplicate::of(used), Duplicate::in_memory(own)]))
    }

    fn locate_in_memory(
        &mut self,
        context: &Context,
        cluster: &Cluster,
        peers: &[(&str, &DevMemory)],
    ) -> Location {
        let own = &mut self.saved.memory.dev;
        let before = own.used.clone();
        // An agent that lacks the cluster's etcd setting must report that, instead of using another store.
        let is_idle = own.is_empty() && peers.is_empty();
        let decision = if is_idle || announce::any_uses_etcd(context.catalog.node()) {
            (own.used, self.dev.lost_at) = (None, None);
            DevDecision::NoStore
        } else {
            self.dev.decide(&cluster.me, own, peers)
        };
        Location::of(match decision {
            DevDecision::Use(Place { id, host }) if host != cluster.me => {
                if before.is_none_or(|before| before.id != id) {
                    context.log.info("store", format_args!("Using the store in the memory of {host:?}"));
                }
                return Location { state: StoreState::At { host }, id: Some(id), replication: None };
            }
            DevDecision::Use(_) => StoreState::Private,
            DevDecision::NoStore if own.offer.is_some() => StoreState::Private,
            DevDecision::NoStore if !self.is_verifying && context.catalog.is_complete() => StoreState::None,
            DevDecision::NoStore => StoreState::Starting,
            DevDecision::Lost(host) => self.away(host, AwayCause::LostFromMemory, None),
            DevDecision::Several(stores) => {
                self.several(context, cluster, stores.into_iter().map(Duplicate::in_memory).collect())
            }
        })
    }

    fn replication(&mut self, context: &Context, decision: &Decision<'_>) -> Option<Replication> {
        let node = context.catalog.node();
        self.peers = replicas::peers(context);
        self.claim.take_if(|claim| claim.at.elapsed() >= CLAIM_TIME);
        let own =
            context.advert().map(|advert| Peer { node: node.config().name.clone(), is_alive: true, advert });
        let agents: Vec<Peer> = self.peers.iter().cloned().chain(own).collect();
        let store = match decision {
            Decision::Use(store) if !store.replicas.is_empty() => Some((&*store.id, &store.replicas[..])),
            Decision::NoStore if agents.iter().any(|agent| agent.is_alive) => None,
            _ => return None,
        };
        Some(Replication::new(&agents, store, self.claim.as_ref()))
    }

    /// Also publishes the number of keys in this agent's own store.
    fn several(&mut self, context: &Context, cluster: &Cluster, mut stores: Vec<Duplicate>) -> StoreState {
        let own = &mut self.saved.memory.keys;
        *own = context.backend().and_then(|it| it.key_count());
        let peers = cluster.peers.iter().map(|(name, memory)| (&**name, memory.keys));
        let counts: BTreeMap<&str, u64> =
            peers.chain([(&*cluster.me, *own)]).filter_map(|(name, keys)| Some((name, keys?))).collect();
        for store in &mut stores {
            // A replica that has just started may not have applied its log yet.
            store.keys = store.hosts.iter().filter_map(|host| counts.get(&**host).copied()).max();
        }
        StoreState::Several(Duplicates(stores))
    }

    fn away(&mut self, host: String, cause: AwayCause, stopped: Option<DateTime<Utc>>) -> StoreState {
        let noticed = self.saved.away_since.and_then(|seconds| DateTime::from_timestamp(seconds, 0));
        let since = stopped.or(noticed).unwrap_or_else(env::now);
        self.saved.away_since = Some(since.timestamp());
        StoreState::Away(Away { host, since, cause })
    }
}

fn is_spare(context: &Context, host: &str) -> bool {
    let node = context.catalog.node();
    let own = context.advert().filter(|_| host == node.config().name);
    own.is_some() || replicas::peers(context).iter().any(|peer| peer.node == host)
}

fn strays_in_memory(peers: &[(&str, &DevMemory)]) -> impl Iterator<Item = Stray> {
    let with_data = peers.iter().filter(|(_, dev)| dev.offer.as_ref().is_some_and(|offer| offer.has_data));
    with_data.map(|(host, _)| Stray { host: (*host).to_owned(), kind: StrayKind::InMemory })
}
