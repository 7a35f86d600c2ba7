//! Why a replica holds back, and how that ends.

use crate::host::Settings;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    Outvoted,
    OutvotedTooOften,
    /// The history on these nodes may be the store's.
    Contested(Vec<String>),
    /// It differs from these nodes. It keeps working, but does not count as up to date.
    Unresolved(Vec<String>),
    /// See [`Rename`](super::names::Rename).
    Renamed {
        former: String,
        may_return: bool,
    },
    /// It has taken over from this node, which may have acknowledged more.
    MaybeOutdated(String),
    Damaged,
    Searching,
    /// This node knows later voters.
    Superseded(String),
}

/// What an operator can do if a refusal lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remedy<'a> {
    /// The refusal ends by itself.
    Wait,
    RemoveDivergedCopies,
    /// Set the files of the other side aside.
    ChooseSide,
    /// Assert that no other copy runs. With `may_return`, going back to the former name works too.
    Vouch {
        former: &'a str,
        may_return: bool,
    },
    StartOthers,
    /// The replica is not intact, so a majority is not enough.
    StartAllOrRecover,
}

impl Refusal {
    pub(crate) fn remedy(&self) -> Remedy<'_> {
        match self {
            Refusal::Outvoted | Refusal::Searching => Remedy::Wait,
            Refusal::OutvotedTooOften => Remedy::RemoveDivergedCopies,
            Refusal::Contested(_) | Refusal::Unresolved(_) => Remedy::ChooseSide,
            Refusal::Renamed { former, may_return } => Remedy::Vouch { former, may_return: *may_return },
            Refusal::MaybeOutdated(former) => Remedy::Vouch { former, may_return: false },
            Refusal::Damaged => Remedy::StartAllOrRecover,
            Refusal::Superseded(_) => Remedy::StartOthers,
        }
    }

    /// The reason and the remedy, for the status and the log.
    pub(crate) fn describe(&self, settings: &Settings) -> String {
        format!("{} {}. {}", settings.node, self.reason(), self.remedy().describe(settings))
    }

    fn reason(&self) -> String {
        let no_majority = "No majority of independent copies agrees, so nothing is repaired";
        match self {
            Refusal::Outvoted => {
                "differs from a majority of the voters, and will fetch the data again".into()
            }
            Refusal::OutvotedTooOften => {
                "differs from a majority of the voters again, and has stopped".into()
            }
            Refusal::Contested(nodes) => {
                format!(
                    "has stopped, because its history contradicts that of {}. {no_majority}",
                    nodes.join(", ")
                )
            }
            Refusal::Unresolved(nodes) => format!("differs from {}. {no_majority}", nodes.join(", ")),
            Refusal::Renamed { former, .. } => format!(
                "holds a replica that has run as {former}, and waits until a majority of the voters, not counting itself, \
                 has accepted the new name"
            ),
            Refusal::MaybeOutdated(_) => "was renamed, and does not vote until it has caught up".into(),
            // Version 0.5.0 did not record which of the two happened.
            Refusal::Damaged => {
                "has dropped a damaged last record from replica.log or was renamed, and does not vote until \
                a leader has repaired it or all voters are running"
                    .into()
            }
            Refusal::Searching => {
                "is the only voter in its files, and looks for other replicas before it serves".into()
            }
            Refusal::Superseded(node) => {
                format!("is the only voter in its files, but {node} knows later voters, so it does not serve")
            }
        }
    }
}

impl Remedy<'_> {
    fn describe(self, settings: &Settings) -> String {
        match self {
            Remedy::Wait => "No action is needed".into(),
            Remedy::RemoveDivergedCopies => {
                "It fetches the data again after you remove the diverged copies from set-aside in its data directory".into()
            }
            Remedy::ChooseSide => "Start any missing voters. If the difference remains, stop each replica that is wrong, and \
                move its store.log and replica.log elsewhere".into(),
            Remedy::Vouch { former, may_return } => {
                let old_name = if may_return { format!("under the name {former}, or ") } else { String::new() };
                let setting = match settings.bootstrap_expect {
                    Some(_) => format!("store_renamed_from = {former:?} in its overlay"),
                    None => format!("-store-renamed-from={former}"),
                };
                format!(
                    "Start the other voters, with version 0.5.0 or later. If you cannot, make sure that its data directory is \
                     the latest copy and that no other copy will run. Then restart it {old_name}with {setting}"
                )
            }
            Remedy::StartOthers => "Start the other replicas".into(),
            Remedy::StartAllOrRecover => "If a voter is lost for good, run `tidings store recover`".into(),
        }
    }
}
