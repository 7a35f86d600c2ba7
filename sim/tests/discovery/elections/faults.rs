//! What goes wrong: it begins at a moment of a holder's renewal.

use std::time::Duration;

use tidings_core::Time;
use tidings_sim::{FaultKind, LinkPick, Pick, RestartMode, Shape};

use super::history::Stage;
use super::{Run, relay_of};

/// How exactly a moment is met.
const LOOK: Duration = Duration::from_millis(2);
pub(super) const FOR_EVER: Duration = Duration::from_secs(24 * 3600);

/// What a cluster loses in which all is well.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// A holder, or its agent, for good.
    Holder,
    /// The store, which comes back.
    Store,
    /// Nothing: a holder's work ends.
    Nothing,
}

impl Run {
    /// Something goes wrong for a while. Returns when it is over.
    pub(super) fn strike(&mut self) -> Time {
        let ttl = self.setup.ttl;
        // Half of the faults meet the one before.
        let pause = if self.draw.chance(0.5) { ttl / 4 } else { 2 * ttl };
        self.cluster.run(self.draw.between(Duration::ZERO, pause));
        self.await_renewal();
        let (store, links) = (Pick::These(vec![0]), LinkPick::default());
        let what = match self.draw.below(16) {
            0..5 => self.store_outage(),
            5..9 => self.holder_outage(),
            9..11 => self.one_way_is_lost(),
            11 => FaultKind::FullDisk { members: store },
            12 => {
                let service = self.draw.between(Duration::ZERO, Duration::from_millis(300));
                FaultKind::SlowCpu { members: store, service, queue_bytes: None }
            }
            13 => FaultKind::Delay { min: Duration::ZERO, mean: ttl / 40, links },
            14 => FaultKind::Loss { rate: 0.3, links },
            _ => FaultKind::ResetStreams { members: store, rate: 0.1 },
        };
        let lasts = self.draw.between(self.shortest(&what), 2 * ttl);
        self.cluster.trouble(lasts, what);
        self.cluster.now() + lasts
    }

    /// One thing is lost. Returns when it was, or when it came back.
    pub(super) fn lose(&mut self, loss: Loss) -> Time {
        self.await_renewal();
        match loss {
            Loss::Holder => {
                let what = self.holder_outage();
                self.cluster.trouble(FOR_EVER, what);
            }
            Loss::Store => {
                let what = self.store_outage();
                let downtime = self.draw.between(self.shortest(&what), 3 * self.setup.ttl);
                self.cluster.trouble(downtime, what).run(downtime);
            }
            Loss::Nothing => {
                let ended = self.history.borrow().ended();
                while self.history.borrow().ended() == ended {
                    self.cluster.run(LOOK);
                }
            }
        }
        self.cluster.now()
    }

    /// Lets time pass until a holder's renewal has come to some stage, if there is a holder.
    fn await_renewal(&mut self) {
        let stage = [Stage::Sent, Stage::Received, Stage::Confirmed][self.draw.index(3)];
        let (before, give_up) =
            (self.history.borrow().renewals(stage), self.cluster.now() + self.setup.ttl / 4);
        while self.history.borrow().renewals(stage) == before && self.cluster.now() < give_up {
            self.cluster.run(LOOK);
        }
    }

    /// A store that is moved has its keys again, but not its sessions: it has to wait until all work has ended.
    fn shortest(&self, what: &FaultKind) -> Duration {
        let is_moved = matches!(what, FaultKind::Crash { comes_back: RestartMode::Afresh, .. });
        if is_moved && !self.has(super::Mistake::MovesEarly) { self.setup.ttl } else { LOOK }
    }

    /// A holder or its agent is unavailable.
    fn holder_outage(&mut self) -> FaultKind {
        let holder = self.history.borrow().last_holder;
        let members = Pick::These(vec![if self.draw.chance(0.5) { holder } else { relay_of(holder) }]);
        match self.draw.below(4) {
            0 => FaultKind::PowerLoss { members, comes_back: RestartMode::WithState },
            1 => FaultKind::Crash { members, comes_back: RestartMode::WithState, rolling: false },
            2 => FaultKind::Freeze { members },
            _ => FaultKind::Partition { shape: Shape::Apart(members) },
        }
    }

    /// Between a holder, its agent and the store, all that goes one way is lost.
    fn one_way_is_lost(&mut self) -> FaultKind {
        let holder = self.history.borrow().last_holder;
        let relay = relay_of(holder);
        let ends = [(holder, relay), (relay, holder), (relay, 0), (0, relay)];
        let (from, to) = ends[self.draw.index(ends.len())];
        let links = LinkPick { from: Pick::These(vec![from]), to: Pick::These(vec![to]), both: false };
        FaultKind::Block { datagrams: true, streams: true, links }
    }

    fn store_outage(&mut self) -> FaultKind {
        let members = Pick::These(vec![0]);
        match self.draw.below(5) {
            0 => FaultKind::PowerLoss { members, comes_back: RestartMode::WithState },
            1 => FaultKind::Freeze { members },
            2 => FaultKind::Partition { shape: Shape::Apart(members) },
            3 => FaultKind::Crash { members, comes_back: RestartMode::WithState, rolling: false },
            _ => FaultKind::Crash { members, comes_back: RestartMode::Afresh, rolling: false },
        }
    }
}
