//! Random order of simultaneous events.

use crate::net::HostId;
use crate::rng::SeededRng;
use crate::util::hash::FastMap;

/// The source of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Cause {
    Host(u32),
    /// A fault, identified by its RNG stream.
    Fault(u64),
    /// A workload job, identified by its RNG stream.
    Work(u64),
    /// A host's rider, or one of its requests.
    Application(u32),
}

impl Cause {
    /// The host's application if `is_application` is set, and its protocol node otherwise.
    pub(crate) const fn of(host: HostId, is_application: bool) -> Self {
        if is_application { Self::Application(host as u32) } else { Self::Host(host as u32) }
    }
}

/// Derives each event's random rank among simultaneous events from its cause and that cause's event count. Ranks
/// therefore stay the same when another cause produces more events, or when a fault that had no effect is removed.
#[derive(Clone, Debug)]
pub(crate) struct Ties {
    draw: SeededRng,
    caused: FastMap<Cause, u64>,
}

impl Ties {
    pub(crate) fn new(draw: SeededRng) -> Self {
        Ties { draw, caused: FastMap::default() }
    }

    /// The rank of the next event of this cause.
    pub(crate) fn rank(&mut self, cause: Cause) -> u64 {
        let caused = self.caused.entry(cause).or_default();
        *caused += 1;
        let (kind, number) = match cause {
            Cause::Host(host) => (0, u64::from(host)),
            Cause::Fault(stream) => (1, stream),
            Cause::Work(stream) => (2, stream),
            Cause::Application(host) => (3, u64::from(host)),
        };
        self.draw.part(kind).part(number).nth(*caused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Purpose;

    #[test]
    fn ranks_follow_from_the_cause_alone() {
        let mut alone = Ties::new(SeededRng::of(1, Purpose::Ties, 0));
        let mut beside = alone.clone();
        let (host, fault) = (Cause::Host(3), Cause::Fault(3));
        for _ in 0..100 {
            beside.rank(fault);
            assert_eq!(alone.rank(host), beside.rank(host));
        }
        assert_ne!(alone.rank(host), alone.rank(host));
    }
}
