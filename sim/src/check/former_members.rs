//! L13 and R11: after the last fault, members agree on who has failed or left, and on the records of failed members.

use tidings_core::registry::record::Record;
use tidings_core::{Config, Member, Node, Status};

use super::bounds;
use super::quiescence::POLL_INTERVAL;
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::Violation;
use crate::world::describe_tags;

/// The name of a member that two nodes disagree about, and the difference.
type Difference = Option<(String, String)>;

/// A node with neither rings nor a registry behaves like a Serf agent, which never hears of earlier departures.
pub(super) const fn shares_departures(config: &Config) -> bool {
    config.gossip.rings || config.registry.enabled
}

/// Runs until the hosts in `living`, which can all reach each other, agree.
pub(crate) fn agree<R: Rider>(cluster: &mut Cluster<R>, living: &[HostId]) -> Result<(), Violation> {
    wait(cluster, living, invariant!(L13), shares_departures, compare_members)?;
    wait(cluster, living, invariant!(R11), |config| config.registry.enabled, compare_records)
}

fn wait<R: Rider>(
    cluster: &mut Cluster<R>,
    living: &[HostId],
    invariant: &str,
    takes_part: fn(&Config) -> bool,
    compare: fn(&Node, &Node) -> Difference,
) -> Result<(), Violation> {
    let start = cluster.now();
    loop {
        let nodes = living.iter().filter_map(|host| cluster.host(*host).node());
        let nodes: Vec<&Node> = nodes.filter(|node| takes_part(node.config())).collect();
        let found = nodes.iter().skip(1).find_map(|node| Some((node, compare(nodes[0], node)?)));
        if nodes.len() > 1 && nodes[0].stats().failed + nodes[0].stats().left > 0 {
            cluster.exercised.add(invariant);
        }
        let Some((other, (about, difference))) = found else { return Ok(()) };
        let limits = nodes.iter().map(|node| bounds::anti_entropy(node.config(), living.len(), nodes.len()));
        let Some(limit) = limits.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max()) else {
            return Ok(());
        };
        if cluster.now().since(start) > limit {
            let [first, other] =
                [nodes[0], *other].map(|node| node.members().local().map_or("", Member::name));
            let what = format!(
                "{limit:.0?} after the running members converged, {first} and {other} still disagree about {about}: \
                 {difference}"
            );
            let members = vec![first.to_owned(), other.to_owned(), about];
            return Err(Violation { invariant: invariant.into(), at: cluster.now(), members, what });
        }
        cluster.try_run(10 * POLL_INTERVAL)?;
    }
}

/// The owner of a key depends on the names, statuses and tags of the members, so equal entries imply equal owners.
fn compare_members(a: &Node, b: &Node) -> Difference {
    let describe = |member: Option<&Member>| match member.map(|it| (it.status(), it)) {
        Some((Status::Failed, member)) => format!("failed with {}", describe_tags(&member.tags())),
        Some((Status::Left, _)) => "left".to_owned(),
        _ => "not a former member".to_owned(),
    };
    let mut found = None;
    a.members().all().diff(b.members().all(), |a, b| {
        let (first, second) = (describe(a), describe(b));
        if first != second {
            found = a.or(b).map(|member| (member.name().to_owned(), format!("{first} vs. {second}")));
        }
    });
    found
}

fn compare_records(a: &Node, b: &Node) -> Difference {
    let has_failed = |owner: &str| a.members().get(owner).is_some_and(|it| it.status() == Status::Failed);
    let describe =
        |record: Option<&Record>| record.map_or_else(|| "no record".to_owned(), super::registry::of);
    let mut found = None;
    a.registry().records().diff(b.registry().records(), |a, b| {
        // Orphaned records are private copies, which are not replicated.
        if let Some(key) = a.or(b).map(Record::key).filter(|key| !key.is_orphaned() && has_failed(&key.owner))
        {
            found = Some((key.owner.to_string(), format!("{} vs. {}", describe(a), describe(b))));
        }
    });
    found
}
