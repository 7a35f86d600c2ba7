//! The deliberate bugs, and the services that have them.

use tidings_sim::SeededRng;

use self::Bug::*;
use crate::batch::Batch;
use crate::chain::Chain;
use crate::counter::Counter;
use crate::lock::Lock;
use crate::log::Log;
use crate::paxos::Paxos;
use crate::register::Register;
use crate::service::{Call, Service};

/// The defaults of `ActorTest` were tuned when the first 16 existed. The others were written afterward.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Bug {
    /// A read skips its write-back.
    SkipsWriteBack,
    /// A value and its version are stored under two keys.
    UsesTwoKeys,
    /// A replica acknowledges before it writes.
    AcknowledgesFirst,
    /// A retry gets a new request ID.
    RenumbersRetries,
    /// A read falls back to the local copy.
    ReadsLocally,
    /// A read sees an uncommitted write.
    ReadsUncommitted,
    /// A lock has no fencing token.
    SkipsFencing,
    /// A Paxos acceptor does not save its promise.
    ForgetsPromises,
    /// A late write overwrites a newer one.
    OverwritesNewer,
    /// A failed request counts toward the quorum.
    CountsFailures,
    /// Two writers choose the same version.
    TiesVersions,
    /// A Paxos acceptor breaks its promise.
    BreaksPromises,
    /// A Paxos proposer ignores the highest ballot.
    AdoptsLastVote,
    /// Request IDs are not saved.
    ForgetsRequests,
    /// Fencing tokens start over after a restart.
    ReusesTokens,
    /// A read goes to any replica of a chain.
    ReadsAnyReplica,

    /// The read quorum is too small.
    ReadsOneReplica,
    /// The write quorum is too small.
    WritesOneReplica,
    /// A late response from the first round counts toward the second.
    MixesRounds,
    /// A writer takes the next version from its own copy.
    NumbersLocally,
    /// The head of a chain acknowledges a write before it is replicated.
    AcknowledgesAtHead,
    /// A write succeeds although a replica has missed it.
    SkipsFailedReplica,
    /// Sequence numbers start over after a restart.
    ForgetsSequence,
    /// A write is acknowledged while it waits in a buffer.
    AcknowledgesBuffered,
    /// A cache is not filled from the disk after a restart.
    SkipsRecovery,
    /// Only a retry of the most recent request is recognized.
    RemembersOneRequest,
    /// A client's request IDs start over after a restart.
    ReusesRequestIds,
    /// A server checks that the lock is held, but not by whom.
    IgnoresHolder,
    /// A Paxos acceptor does not save the value that it has accepted.
    ForgetsVotes,
    /// Two Paxos proposers choose the same ballot.
    SharesBallots,
    /// A log is truncated before its snapshot is saved.
    TruncatesFirst,
    /// Log entries that are already in the snapshot are applied again.
    ReplaysTwice,
}

pub(crate) struct Classic {
    /// Without a bug, this creates the correct twin.
    pub(crate) service: fn(Option<Bug>) -> Box<dyn Service>,
    pub(crate) call: fn(&mut SeededRng, u64) -> Call,
    pub(crate) bugs: &'static [Bug],
}

pub(crate) const REGISTER: Classic = Classic {
    service: |bug| Box::new(Register::new(bug)),
    call: read_or_write,
    bugs: &[
        SkipsWriteBack,
        UsesTwoKeys,
        AcknowledgesFirst,
        OverwritesNewer,
        CountsFailures,
        TiesVersions,
        ReadsOneReplica,
        WritesOneReplica,
        MixesRounds,
        NumbersLocally,
    ],
};

pub(crate) const CLASSICS: &[Classic] = &[
    REGISTER,
    Classic {
        service: |bug| Box::new(Counter { bug, ..Counter::default() }),
        call: |_, _| Call::Increment,
        bugs: &[RenumbersRetries, ForgetsRequests, RemembersOneRequest, ReusesRequestIds],
    },
    Classic {
        service: |bug| Box::new(Chain { bug, ..Chain::default() }),
        call: read_or_write,
        bugs: &[ReadsLocally, ReadsAnyReplica, AcknowledgesAtHead, SkipsFailedReplica, ForgetsSequence],
    },
    Classic {
        service: |bug| Box::new(Batch { bug, ..Batch::default() }),
        call: read_or_write,
        bugs: &[ReadsUncommitted, AcknowledgesBuffered, SkipsRecovery],
    },
    Classic {
        service: |bug| Box::new(Lock { bug, ..Lock::default() }),
        call: |_, _| Call::Increment,
        bugs: &[SkipsFencing, ReusesTokens, IgnoresHolder],
    },
    Classic {
        service: |bug| Box::new(Paxos { bug, ..Paxos::default() }),
        call: |_, _| Call::Increment,
        bugs: &[ForgetsPromises, BreaksPromises, AdoptsLastVote, ForgetsVotes, SharesBallots],
    },
    Classic {
        service: |bug| Box::new(Log { bug, ..Log::default() }),
        call: |_, _| Call::Increment,
        bugs: &[TruncatesFirst, ReplaysTwice],
    },
];

fn read_or_write(rng: &mut SeededRng, number: u64) -> Call {
    if rng.chance(0.5) { Call::Read } else { Call::Write(number) }
}
