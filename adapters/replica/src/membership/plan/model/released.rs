//! How version 0.6.0 chose new voters: as soon as they had caught up, and whatever the old ones were doing.

use std::collections::BTreeSet;
use std::time::Duration;

use super::super::{Situation, Step};

pub(super) fn plan(situation: &Situation<'_>) -> Step {
    let ready = Vec::from_iter(situation.learners().filter(|it| it.is_working(situation.settings)));
    let mut ids = BTreeSet::from_iter(situation.voters().map(|it| it.state.replica));
    let due = situation.voters().filter(|it| situation.is_due(it)).max_by_key(|it| situation.rank(it));
    if let (Some(new), Some(due)) = (ready.first(), due) {
        ids.remove(
            &situation.voters().find(|it| it.state.node == new.state.node).unwrap_or(due).state.replica,
        );
        ids.insert(new.state.replica);
        return Step::SetVoters(ids);
    }
    let added = ready.get(..situation.growth()).unwrap_or_default();
    ids.extend(added.iter().map(|it| it.state.replica));
    let is_early = ids.len() == 2 && added.iter().any(|it| it.stable_for < Duration::from_secs(10));
    if added.is_empty() || is_early { situation.plan() } else { Step::SetVoters(ids) }
}
