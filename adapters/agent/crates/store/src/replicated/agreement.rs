//! Sums up what the replicas have found when they compared their data.

use serde::{Deserialize, Serialize};
use tidings_replica::Status;

/// Whether a replica has the same data as the voters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DataState {
    Equal,
    Differs,
    /// It has just started, has no data, or runs version 0.4.0 or earlier, or the same is true of all other voters.
    #[default]
    #[serde(other)]
    NotCompared,
}

/// The state of one replica's data, and the position at which it was equal to that of all other voters that compare.
/// `voters` are those that have responded, and may include this one.
pub(super) fn data_of(
    node: &str,
    status: &Status,
    voters: &[(&String, &Status)],
) -> (DataState, Option<u64>) {
    let others = || voters.iter().filter(|(other, it)| *other != node && it.advert.can_compare());
    // The replica itself may not know yet.
    let is_accused =
        |it: &Status| !it.advert.is_disputed && it.advert.differs_from.contains(&status.advert.replica);
    let has_support = !status.advert.differs_from.is_empty() && !status.advert.is_disputed;
    if status.advert.is_disputed || !has_support && others().any(|(_, it)| is_accused(it)) {
        return (DataState::Differs, None);
    }
    let position = |other: &String| status.compared.iter().find(|it| it.node == *other).map(|it| it.position);
    let trusted = others()
        .filter(|(_, it)| !it.advert.is_disputed && !status.advert.differs_from.contains(&it.advert.replica));
    match trusted.map(|(other, _)| position(other)).min().flatten() {
        Some(position) => (DataState::Equal, Some(position)),
        None => (DataState::NotCompared, None),
    }
}
