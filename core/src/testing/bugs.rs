//! Deliberate bugs, to prove that the simulator's invariants find what they are there for.
//!
//! Each breaks one rule, by a condition marked `bug!` where the rule is applied; a node has those of
//! [`Config::bugs`](crate::Config::bugs). A broken rule breaks several invariants. The simulator's test
//! `bugs` demands that each of them sees it.

named! {
    /// A deliberate bug of a node.
    Bug,
    /// The invariants that must find it.
    invariants: &'static [&'static str],
    /// Claims about members count whatever their incarnation, unless they change nothing.
    IgnoresPrecedence = &["M1 incarnation-monotone", "M3 precedence", "M4 no resurrection"],
    /// A member that left becomes suspect.
    SuspectsTheLeft = &["M5 left stays left"],
    /// A member loses its tags when it updates its state.
    DropsTags = &["S7 tags"],
    /// It refutes without raising its incarnation.
    RefutesInVain = &["M6 self is alive", "L4 refutation"],
    /// Suspicions last twenty times as long as they may.
    DoubtsForLong = &["M7 suspicion window"],
    /// Suspects stay suspect for ever.
    NeverBuries = &["L1 completeness"],
    /// Failed members are never dialled again.
    GivesUpTheLost = &["L3 heal"],
    /// Each probe begins whether or not one is under way, and a new pass through the members with it.
    ProbesAtRandom = &["M8 one probe", "M9 round robin"],
    /// Its packets are altered; see `core/src/testing/garble.rs`.
    GarblesPackets = &["M2 owner-only incarnation", "M13 buddy", "M14 nack timing", "S3 no phantom", "L8 spread"],
    /// Broadcasts never reach their retransmit limit.
    TellsForEver = &["M10 retransmit limit", "L5 quiescence"],
    /// On the rings it sends every update twice.
    RepeatsItself = &["M18 told once"],
    /// Its digests advertise updates that no member has.
    NamesAnything = &["M19 digests"],
    /// It does not request missing updates.
    NeverAsks = &["L10 made up for"],
    /// Packets, queues and events are twice as large as they may be.
    DoublesLimits = &["M11 packet bound", "S6 size limits", "L7 bounded memory"],
    /// Whatever happens, its health score gets worse.
    DespairsOfItself = &["M12 LHM bounds", "L6 no livelock"],
    /// A node that loses the vote about its name stays.
    NeverYields = &["M15 conflict"],
    /// The application is not notified when a member returns.
    HidesReturns = &["M16 events match state"],
    /// Received messages do not advance its Lamport clocks.
    StopsItsClock = &["S1 Lamport", "L2 convergence"],
    /// When it releases memory, it also drops its event deduplication state.
    ForgetsEvents = &["S2 at most once"],
    /// Queries for others are answered as well.
    IgnoresFilters = &["S4 query"],
    /// A join intent applies whatever its time.
    BelievesOldJoins = &["S5 intent order"],
    /// A joining node ignores the members that it receives.
    LearnsNothing = &["L9 join"],
    /// It contradicts others' records as if they were its own.
    SpeaksForOthers = &["R1 owner writes"],
    /// An older version of a record replaces what is known.
    TakesOlderRecords = &["R2 version order"],
    /// A refresh without a change does not restart a check's TTL.
    IgnoresRefreshes = &["R3 TTL not early"],
    /// TTL checks do not expire.
    OversleepsChecks = &["R4 TTL not late"],
    /// Tombstones are dropped at once.
    ForgetsDeletions = &["R5 no resurrection"],
    /// The records of a failed member are dropped.
    DropsTheFailed = &["R6 member death"],
    /// A service that is registered again stays as it was registered first.
    KeepsTheFirst = &["R7 reads see own writes"],
    /// A new node delivers old events if the cluster connects to it first.
    ReplaysToNewcomers = &["S8 no old events"],
    /// It merges with whichever node has a former member's address.
    MergesStrangers = &["M20 clusters stay apart"],
    /// It does not notice that a member refuses connections while it is running.
    OverlooksFirewalls = &["M21 firewall is no crash"],
    /// After a restart without state, it waits for a peer's periodic push/pull.
    IgnoresUnknownPings = &["L11 restarted seed"],
    /// The quick first rounds of a seed search count as full retries.
    HurriesRetries = &["L12 retry pace"],
    /// It sends updates about other members to the address of a failed member.
    GossipsToTheDead = &["M20 clusters stay apart"],
    /// Failed probes remove an instance that has had no time to start.
    RemovesStartingServices = &["R8 no early removal"],
    /// Saved probe results are published however long the node was down.
    TrustsSavedResults = &["R9 no stale health"],
    /// It publishes its records although another member holds its name.
    PublishesAsDuplicate = &["R10 name holder's records"],
    /// It does not tell newcomers who has failed or left.
    HidesDepartures = &["L13 former members"],
    /// It does not fetch the records of members that failed long ago.
    SkipsAbsentRecords = &["R11 failed members' records"],
    /// It leaves without waiting for the reply to its join.
    LeavesWhileJoining = &["L14 leave is no failure"],
    /// It leaves without handing over its records.
    SkipsHandover = &["R12 leave keeps writes"],
    /// It continues in the generation of an earlier run.
    HidesRestarts = &["R13 restart reported"],
    /// It deletes its property when any peer has expired it.
    TrustsPeerClocks = &["R14 property TTL"],
    /// It does not tell peers how long a property has left.
    RestartsTtls = &["R14 property TTL"],
}

/// A set of bugs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bugs(u64);

const _: () = assert!(Bug::ALL.len() <= 64);

impl Bugs {
    /// Whether a bug is in the set.
    #[must_use]
    pub const fn contains(self, bug: Bug) -> bool {
        self.0 >> bug as u8 & 1 == 1
    }
}

impl FromIterator<Bug> for Bugs {
    fn from_iter<I: IntoIterator<Item = Bug>>(bugs: I) -> Self {
        Bugs(bugs.into_iter().fold(0, |set, bug| set | 1 << bug as u8))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_holds_what_was_put_in() {
        let set: Bugs = [Bug::RefutesInVain, Bug::TellsForEver].into_iter().collect();
        for bug in Bug::ALL {
            let expected = matches!(bug, Bug::RefutesInVain | Bug::TellsForEver);
            assert_eq!(set.contains(*bug), expected, "{bug:?}");
            assert_eq!(Bug::named(bug.name()), Some(*bug));
        }
        assert_eq!(Bug::named("refutes"), None);
    }
}
