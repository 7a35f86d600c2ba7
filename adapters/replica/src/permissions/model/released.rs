//! The rules for names in version 0.5.0. Its other rules are the current ones.

use crate::evidence::notes::Name;
use crate::permissions::names::{Claim, Rename, Step};
use crate::permissions::{Evidence, Permissions, Witness, dispute};

pub(super) fn decide(evidence: &Evidence<'_>) -> Permissions {
    let Evidence { me, others, name: own, .. } = evidence;
    let dispute = dispute::decide(*me, &dispute::witnesses(*me, others));
    let is_superseded = |node: &str| {
        others
            .iter()
            .filter_map(|it| it.report.asker.as_ref())
            .any(|it| it.next_generation(node) > own.generation)
    };
    let rename = (own.node != me.node || is_superseded(me.node)).then(|| {
        let holds = |it: &&Witness<'_>| {
            it.replica == me.replica && !it.report.is_renaming && it.report.generation >= own.generation
        };
        let step = match (others.iter().find(holds), claim(evidence)) {
            _ if dispute.is_open() => Step::Wait,
            (Some(holder), _) => Step::Yield(holder.node.to_owned()),
            (None, claim) if claim.is_enough(claim.voters.keys().copied().collect()) => Step::Claim(claim),
            _ => Step::Wait,
        };
        // Its manual recommends the old name.
        Rename { former: own.node.clone(), may_return: own.node != me.node, step }
    });
    Permissions::new(evidence, dispute, rename)
}

fn claim(Evidence { me, others, name: own, membership: logged, .. }: &Evidence<'_>) -> Claim {
    let newer = others.iter().map(|it| &it.report.voters).filter(|it| it.since > *logged.log_id());
    let membership = newer.max_by_key(|it| it.since).map_or(logged.membership(), |it| &it.membership).clone();
    let mut voters = others.to_vec();
    voters.retain(|it| it.replica != me.replica && membership.get_node(&it.replica).is_some());
    voters.sort_by_key(|it| !it.report.is_renaming);
    let known = voters.iter().filter_map(|it| it.report.asker.as_ref()).chain([own]);
    let name = Name {
        node: me.node.to_owned(),
        generation: known.map(|it| it.next_generation(me.node)).max().unwrap(),
    };
    let voters = voters.iter().map(|it| (it.replica, it.node.to_owned())).collect();
    Claim { name, voters, claimant: me.replica, membership, is_vouched: false }
}
