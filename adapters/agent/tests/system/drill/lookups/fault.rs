//! The kinds of lasting faults: the table in `docs/faults.md`, and what happens in the life of a host.

use crate::support::sandbox::Cut;

/// What a firewall does with a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Firewall {
    Drop,
    Reject,
}

/// How an agent's configuration selects its gossip address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Binding {
    Literal,
    Template,
    /// The agent listens on all addresses, and chooses the one to advertise.
    Default,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    NoUdp(Cut),
    NoUdpOnAnyHost,
    /// The host's path drops datagrams above 1,280 bytes.
    SmallDatagrams,
    /// The host's path drops all packets above 1,280 bytes, including TCP segments.
    Tunnel,
    /// The agent loses 10% of its packets.
    PacketLoss,
    /// Connections between agents are dropped. Connections to instances work.
    NoTcp(Cut),
    /// Connections to the agent are reset.
    TcpRejected,
    /// The agent has only outgoing TCP, but connections to the host's instances work.
    GossipBlocked,
    /// The whole host has only outgoing TCP.
    OutgoingOnly(Firewall),
    CutOff,
    /// The agent pauses for 1.3 s of every 1.6 s.
    Stutter,
    /// An instance stops responding, while a client keeps registering it.
    HungService,
    FlappingCheck,
    Leak,
    /// All hosts leak registrations.
    FullCatalog,
    LostAddress,
    NewAddress(Binding),
    /// The agent advertises the address of a container bridge from the start.
    BridgeAddress,
    /// A second NIC, which does not lead to the cluster, has the default route from the start.
    SecondNic,
    /// The same NIC appears while the agent is running.
    SecondNicLater,
    /// The agent is stopped and the network is silent, as in a paused VM.
    Suspension,
    /// A suspension that outlasts the timers for forgetting members and records, which the drill shortens.
    LongSuspension,
    PowerLoss,
    Reboot,
    /// The agent and the instances are killed, and the host refuses connections.
    Crash,
    /// The agent is killed and started again at once.
    Restart,
    /// The agent leaves the cluster, and the instances stop.
    Leave,
    FullDisk,
    HungDisk,
    ReadOnlyDisk,
    /// The wall clock steps by this number of seconds.
    ClockStep(i32),
    /// The name server never responds, while the agent runs 130 checks by hostname per second.
    SilentNameServer,
}

impl Fault {
    /// There are at most 40, so that any 40 consecutive seeds include all of them.
    pub(super) const ALL: [Fault; 40] = [
        Fault::NoUdp(Cut::All),
        Fault::NoUdp(Cut::Received),
        Fault::NoUdp(Cut::Sent),
        Fault::NoUdpOnAnyHost,
        Fault::SmallDatagrams,
        Fault::Tunnel,
        Fault::PacketLoss,
        Fault::NoTcp(Cut::All),
        Fault::NoTcp(Cut::Received),
        Fault::NoTcp(Cut::Sent),
        Fault::TcpRejected,
        Fault::GossipBlocked,
        Fault::OutgoingOnly(Firewall::Drop),
        Fault::OutgoingOnly(Firewall::Reject),
        Fault::CutOff,
        Fault::Stutter,
        Fault::HungService,
        Fault::FlappingCheck,
        Fault::Leak,
        Fault::FullCatalog,
        Fault::LostAddress,
        Fault::NewAddress(Binding::Literal),
        Fault::NewAddress(Binding::Template),
        Fault::NewAddress(Binding::Default),
        Fault::BridgeAddress,
        Fault::SecondNic,
        Fault::SecondNicLater,
        Fault::Suspension,
        Fault::LongSuspension,
        Fault::PowerLoss,
        Fault::Reboot,
        Fault::Crash,
        Fault::Restart,
        Fault::Leave,
        Fault::FullDisk,
        Fault::HungDisk,
        Fault::ReadOnlyDisk,
        Fault::ClockStep(600),
        Fault::ClockStep(-600),
        Fault::SilentNameServer,
    ];

    /// Whether the fault is in place before the agent first starts.
    pub(super) const fn is_from_start(self) -> bool {
        matches!(self, Fault::BridgeAddress | Fault::SecondNic)
    }

    pub(super) const fn is_suspension(self) -> bool {
        matches!(self, Fault::Suspension | Fault::LongSuspension)
    }

    /// Whether the agent starts again when the fault ends.
    pub(super) const fn restarts_agent(self) -> bool {
        matches!(self, Fault::Reboot | Fault::Crash | Fault::Restart)
    }

    /// Whether the agent does not run while the fault lasts.
    pub(super) const fn is_outage(self) -> bool {
        self.is_suspension() || self.restarts_agent() || matches!(self, Fault::PowerLoss | Fault::Leave)
    }

    pub(super) const fn is_of_disk(self) -> bool {
        matches!(self, Fault::FullDisk | Fault::HungDisk | Fault::ReadOnlyDisk)
    }

    const fn is_of_address(self) -> bool {
        self.is_from_start()
            || matches!(self, Fault::LostAddress | Fault::NewAddress(_) | Fault::SecondNicLater)
    }

    /// Whether the fault can slow down the detection of another host's failure.
    pub(super) const fn slows_detection(self) -> bool {
        !(self.is_outage()
            || self.is_of_disk()
            || matches!(
                self,
                Fault::HungService
                    | Fault::FlappingCheck
                    | Fault::Leak
                    | Fault::FullCatalog
                    | Fault::ClockStep(_)
                    | Fault::SilentNameServer
            ))
    }

    /// Whether one host can have both faults in a run.
    pub(super) fn combines_with(self, other: Fault) -> bool {
        let controls_process =
            |it: Fault| it.is_outage() || matches!(it, Fault::Stutter | Fault::HungService);
        let is_clock_step = |it: Fault| matches!(it, Fault::ClockStep(_));
        let exclusive: [fn(Fault) -> bool; 4] =
            [controls_process, is_clock_step, Fault::is_of_disk, Fault::is_of_address];
        // With these faults, an agent cannot start as it did before.
        let prevents_start = |it: Fault| {
            matches!(
                it,
                Fault::HungDisk
                    | Fault::LostAddress
                    | Fault::NewAddress(Binding::Literal)
                    | Fault::SecondNicLater
            )
        };
        let conflicts = |first: Fault, second: Fault| first.restarts_agent() && prevents_start(second);
        !(self == other
            || exclusive.iter().any(|is_member| is_member(self) && is_member(other))
            || conflicts(self, other)
            || conflicts(other, self))
    }
}
