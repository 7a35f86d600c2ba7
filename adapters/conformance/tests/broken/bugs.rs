//! The deliberate mistakes, each with the check that must name it and a part of the message.

use tidings_conformance::Check;

macro_rules! bugs {
    ($($bug:ident => $check:ident, $text:literal;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Bug {
            None,
            $($bug,)*
        }

        pub(crate) const CASES: &[(Bug, Check, &str)] = &[$((Bug::$bug, Check::$check, $text),)*];
    };
}

bugs! {
    IgnoresDatagrams => Datagrams, "Input::Datagram";
    SendsFromAnotherPort => Datagrams, "another port";
    SmallBuffer => Datagrams, "65,535";
    MediumBuffer => Datagrams, "65,535";
    LeavesDatagramsWaiting => Datagrams, "until it would block";
    StopsOnSendError => Datagrams, "Drop that datagram";
    DropsEvents => Events, "Output::Event";
    DropsErrorReplies => Events, "including errors";
    DropsCommandsInBursts => Events, "Never drop a command";
    RepeatsEvents => Events, "once, and in order";
    LimitsOutputs => Events, "until it returns None";
    NoTimeouts => Timers, "Input::Timeout";
    FastClock => Timers, "early";
    SlowClock => Timers, "real time since the start";
    StaleTime => Timers, "after you have waited";
    StaleTimeForDatagrams => Timers, "after you have waited";
    StaleTimeForStreams => Timers, "after you have waited";
    FixedTick => Timers, "poll_timeout";
    TimeoutsOnlyWhenIdle => Timers, "never idle";
    WrongWallClock => Timers, "Unix epoch";
    ConstantSeed => Seeds, "same seed";
    SeedFromAddress => Seeds, "same seed";
    SeedFromSeconds => Seeds, "same seed";
    ReusesStreamIds => IncomingStreams, "new StreamId";
    NeverCloses => IncomingStreams, "StreamAction::Close";
    LimitsConnections => IncomingStreams, "never wait for one";
    LeaksConnections => IncomingStreams, "Release all";
    OmitsClosed => IncomingStreams, "StreamEvent::Closed";
    ReportsOwnAddress => IncomingStreams, "peer's address";
    IgnoresIncomingResets => IncomingStreams, "StreamEvent::Failed";
    OmitsConnected => Joins, "StreamEvent::Connected";
    OmitsOutgoingClosed => Joins, "StreamEvent::Closed";
    IgnoresOutgoingResets => Joins, "StreamEvent::Failed";
    IgnoresConnectErrors => RefusedStreams, "each failed Connect";
    OmitsRefused => RefusedStreams, "ConnectionRefused";
    ReadsOnce => SlowStreams, "Keep reading";
    BlocksOnWrites => SlowStreams, "block on a write";
    ClosesBeforeFlush => SlowStreams, "cut short";
    DropsUnsentAtEnd => SlowStreams, "Keep writing";
    StopsOnWriteError => SlowStreams, "only that connection";
    IgnoresResolve => HostNames, "Input::Resolved";
    HidesResolveErrors => HostNames, "failed lookup";
    CachesResolvedPort => HostNames, "own ID and port";
    DropsQueries => Queries, "query was not delivered";
    OmitsPersisted => Persistence, "Input::Persisted";
    OmitsPersistedForEvents => Persistence, "Input::Persisted";
    ConfirmsBeforeWriting => Persistence, "before it was in a file";
    OverwritesRegistrations => Persistence, "lost a registration";
    ReordersWrites => Persistence, "order of the outputs";
    IgnoresSnapshot => Persistence, "Restored::read";
    DropsAppends => Persistence, "query clock";
    IgnoresFlush => Persistence, "`flush`";
    TruncatesAtStart => Persistence, "must not truncate";
    LoadsPartOfLog => Persistence, "whole file";
    LoadsPartOfSnapshot => Persistence, "all of it";
    KeepsTailOfLog => Persistence, "old content remained";
    KeepsTailOfSnapshot => Persistence, "old content remained";
    KeepsTailOfTemporaryFile => Persistence, "old content remained";
    IgnoresReplace => Persistence, "Persist::Replace";
    ReplacesInPlace => Persistence, "in place";
    AppendsToReplacedFile => Persistence, "append to the new file";
    HidesWriteErrors => Persistence, "although its write failed";
    OmitsFailedWrites => Persistence, "for a failed write too";
    StopsOnDiskError => Persistence, "keep running";
    ForgetsKeys => Persistence, "Persist::Keyring";
    SkipsLeave => Leave, "saw no leave";
    LimitsIncomingBytes => LargeStates, "size limits to the node";
    LimitsOutgoingBytes => LargeStates, "size limits to the node";
    TruncatesRequests => LargeStates, "outgoing connection does not accept";
    OverwritesUnsent => LargeStates, "after the earlier ones";
    BlocksOnConnect => SilentPeers, "Connect without blocking";
    KeepsLateConnections => SilentPeers, "cancel the attempt";
    ClosesOnlyAfterSending => SilentPeers, "shut down the socket";
    OwnReadTimeout => SilentPeers, "Leave read timeouts";
    LingersForever => SilentPeers, "even if data remains";
}
