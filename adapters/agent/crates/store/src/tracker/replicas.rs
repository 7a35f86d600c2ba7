//! Reads what replicas and spares publish, and picks the leader.

use std::time::Duration;

use tidings_agent_access::hosts_by_rules;
use tidings_core::Status;
use tidings_core::registry::REPLICA_PROPERTY;
use tidings_replica::{Advert, Peer, Quorum};
use tidings_tokio::Handle;
use tokio::time::Instant;

use super::context::Context;

/// Bytes of an advert; a larger one is ignored.
const ADVERT_BYTES_MAX: usize = 8 << 10;
/// How long a leader's own response counts. Gossip has caught up by then.
pub(super) const CLAIM_TIME: Duration = Duration::from_secs(3);

/// The replicated store, as far as gossip tells.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replication {
    /// The agents that announce the store, sorted by name. They include replaced replicas that are still down.
    pub replicas: Vec<String>,
    /// The live agents that have `-store=N` but no data, sorted by name.
    pub spares: Vec<String>,
    /// The size that an elastic leader wants, or the lowest N of `-store=N` among the live replicas, or among all agents.
    pub voters: u8,
    pub leader: Option<Leader>,
    /// The number of live agents whose replica differs from the others, or that still keep the files of one that did.
    pub(crate) diverged: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    pub node: String,
    pub term: u64,
    /// `None` until its advert has arrived.
    pub quorum: Option<Quorum>,
}

/// A replica's response that it leads a store. It arrives sooner than its advert.
#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub(crate) store_id: String,
    pub(crate) node: String,
    pub(crate) term: u64,
    pub(crate) at: Instant,
}

/// The other members that have `-store=N`, sorted by name. Runs in time proportional to the number of members.
pub(super) fn peers(context: &Context) -> Vec<Peer> {
    let (node, verified) = (context.catalog.node(), context.servers.verified());
    let (view, registry, is_replica) = (node.view(), node.registry(), context.advert().is_some());
    let others = view.iter().filter(|member| member.name() != view.local_name());
    let mut peers: Vec<Peer> = others
        .filter_map(|member| {
            let gossiped = registry.property(member.name(), REPLICA_PROPERTY);
            let text = match &verified {
                Some(all) if is_replica => all.get(member.name())?.advert.as_deref(),
                Some(all) => all.get(member.name())?.advert.as_ref().and(gossiped),
                None => gossiped,
            };
            let text = text.filter(|it| it.len() <= ADVERT_BYTES_MAX)?;
            let advert = serde_json::from_str(text).ok()?;
            Some(Peer { node: member.name().to_owned(), is_alive: member.status() == Status::Alive, advert })
        })
        .collect();
    peers.sort_by(|a, b| a.node.cmp(&b.node));
    peers
}

impl Replication {
    /// The replicas: this agent, then those that are alive, then the rest.
    pub(crate) fn live_first(&self, node: &Handle) -> Vec<String> {
        let (view, mut replicas) = (node.view(), self.replicas.clone());
        let is_alive = |name: &str| view.get(name).is_some_and(|it| it.status() == Status::Alive);
        replicas.sort_by_cached_key(|name| (name != view.local_name(), !is_alive(name)));
        replicas
    }

    /// The live replicas and spares, grouped by their ACLs, largest group first. Any of them can become the leader.
    pub fn acl_groups(&self, node: &Handle) -> Vec<Vec<String>> {
        let is_listed = |host: &String| self.replicas.contains(host) || self.spares.contains(host);
        let groups =
            hosts_by_rules(node).into_iter().map(|group| group.hosts.into_iter().filter(is_listed).collect());
        let mut groups: Vec<Vec<String>> = groups.filter(|hosts: &Vec<String>| !hosts.is_empty()).collect();
        groups.sort_by_key(|hosts| std::cmp::Reverse(hosts.len()));
        groups
    }

    /// `agents` includes this one. `store`: the ID and the replicas of the store in use, if there is one.
    pub(super) fn new(
        agents: &[Peer],
        store: Option<(&str, &[String])>,
        claim: Option<&Claim>,
    ) -> Replication {
        let (id, replicas) = store.unwrap_or_default();
        let holds_store = |advert: &Advert| advert.store.as_ref().is_some_and(|store| store.id == id);
        let alive = || agents.iter().filter(|agent| agent.is_alive);
        let leaders = || alive().filter(|it| holds_store(&it.advert) && it.advert.leads.is_some());
        let is_superseded = |node: &String| {
            leaders().any(|it| {
                it.node == *node && leaders().any(|other| it.advert.is_superseded_by(&other.advert))
            })
        };
        let advertised = leaders().filter_map(|it| Some((it.advert.leads?, &it.node)));
        let claimed = claim.filter(|claim| claim.store_id == id).map(|claim| (claim.term, &claim.node));
        let leader = advertised.chain(claimed).filter(|(_, node)| !is_superseded(node)).max();
        let advert =
            leader.and_then(|(_, node)| agents.iter().find(|it| it.node == *node)).map(|it| &it.advert);
        let mut spares: Vec<String> =
            alive().filter(|it| it.advert.store.is_none()).map(|it| it.node.clone()).collect();
        spares.sort();
        Replication {
            replicas: replicas.to_vec(),
            spares,
            diverged: alive().filter(|it| it.advert.is_disputed || it.advert.diverged_copies > 0).count(),
            voters: advert
                .and_then(|it| it.quorum.as_ref()?.wanted_voters)
                .or_else(|| Advert::fewest_voters(alive().map(|it| &it.advert).filter(|it| holds_store(it))))
                .or(agents.iter().map(|it| it.advert.voters).filter(|n| *n > 0).min())
                .unwrap_or(0),
            leader: leader.map(|(term, node)| Leader {
                node: node.clone(),
                term,
                quorum: advert.filter(|it| it.leads == Some(term)).and_then(|it| it.quorum.clone()),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use tidings_replica::StoreName;

    use super::*;

    #[test]
    fn the_leader_is_the_live_replica_with_the_highest_term() {
        let agent = |node: &str, is_alive, id: &str, leads| {
            let store = Some(StoreName { id: id.into(), predecessors: Vec::new() });
            Peer {
                node: node.into(),
                is_alive,
                advert: Advert { store, leads, voters: 3, ..Advert::default() },
            }
        };
        let claim =
            |id: &str, term| Some(Claim { store_id: id.into(), node: "c".into(), term, at: Instant::now() });
        for (agents, claim, expected) in [
            ([agent("a", true, "1", None), agent("b", true, "1", None)], None, None),
            ([agent("a", true, "1", Some(5)), agent("b", true, "1", Some(4))], None, Some("a")),
            ([agent("a", false, "1", Some(5)), agent("b", true, "1", None)], None, None),
            ([agent("a", true, "2", Some(5)), agent("b", true, "1", Some(4))], None, Some("b")),
            ([agent("a", true, "1", Some(5)), agent("c", false, "1", None)], claim("1", 6), Some("c")),
            ([agent("a", true, "1", Some(5)), agent("c", true, "1", None)], claim("1", 4), Some("a")),
            ([agent("a", true, "1", Some(5)), agent("c", true, "1", None)], claim("2", 6), Some("a")),
        ] {
            let leader = Replication::new(&agents, Some(("1", &[])), claim.as_ref()).leader;
            assert_eq!(leader.as_ref().map(|it| &*it.node), expected, "{agents:?} {claim:?}");
        }
    }
}
