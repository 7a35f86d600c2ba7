//! Programs that keep themselves registered with a store that is killed, behind a network that loses, delays and parts. Every
//! living registration is back within 5 s of its store, also if that has lost its memory.

mod program;
mod store;

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use tidings_sim::{
    Cluster, Fault, FaultKind, Latency, LinkPick, Pick, Purpose, RestartMode, SeededRng, Shape, address,
};

use self::program::Program;
use self::store::{Records, Store};
use crate::support::each_seed;
use crate::support::roles::Role;

/// The store is on host 0.
const PROGRAMS: usize = 4;
const TTL: Duration = Duration::from_secs(15);
/// So long things go wrong. Then all registrations are there within `RETURN`.
const TIME: Duration = Duration::from_secs(120);
const RETURN: Duration = Duration::from_secs(5);

/// A program's request to the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    Put,
    Renew { lease: u64 },
    Remove { lease: u64 },
}

impl Request {
    /// The bytes of a request with this number.
    fn encode(self, id: u64) -> Bytes {
        encode(match self {
            Request::Put => [id, 0, 0],
            Request::Renew { lease } => [id, 1, lease],
            Request::Remove { lease } => [id, 2, lease],
        })
    }

    fn decode(bytes: &[u8]) -> (u64, Request) {
        match decode(bytes) {
            [id, 0, _] => (id, Request::Put),
            [id, 1, lease] => (id, Request::Renew { lease }),
            [id, _, lease] => (id, Request::Remove { lease }),
        }
    }
}

fn encode(numbers: [u64; 3]) -> Bytes {
    numbers.map(u64::to_be_bytes).concat().into()
}

fn decode(bytes: &[u8]) -> [u64; 3] {
    let number = |at: usize| u64::from_be_bytes(bytes[8 * at..][..8].try_into().expect("eight bytes"));
    [0, 1, 2].map(number)
}

/// What goes wrong, from the seed. All of it is over after `TIME`.
fn faults(seed: u64) -> Vec<Fault> {
    let mut draw = SeededRng::of(seed, Purpose::Script, 0);
    let secs = Duration::from_secs;
    let mut faults = Vec::new();
    for _ in 0..2 + draw.index(8) {
        let program = Pick::These(vec![1 + draw.index(PROGRAMS)]);
        let at = draw.between(Duration::ZERO, TIME - secs(1));
        let crash =
            |members| FaultKind::Crash { members, comes_back: RestartMode::WithState, rolling: false };
        let (what, longest) = match draw.below(10) {
            0..2 => (crash(Pick::These(vec![0])), 60),
            2 => (crash(program), 20),
            3..5 => (FaultKind::Partition { shape: Shape::Apart(program) }, 60),
            5 => (FaultKind::Loss { rate: 0.3, links: LinkPick::default() }, 30),
            6 => {
                let (min, mean) = (Duration::from_millis(10), Duration::from_millis(800));
                (FaultKind::Delay { min, mean, links: LinkPick::default() }, 30)
            }
            7 => {
                let (rate, later) = (0.3, secs(3));
                (FaultKind::Duplicate { rate, later, links: LinkPick::default() }, 30)
            }
            _ => (FaultKind::Freeze { members: program }, 40),
        };
        let lasts = draw.between(Duration::from_millis(1), secs(longest)).min(TIME - at);
        faults.push(Fault::new(at, lasts, what));
    }
    faults
}

/// Which programs are registered when they should be. `forgets`: the store starts empty each time.
fn registered(seed: u64, forgets: bool) -> Vec<usize> {
    let records = Records::shared();
    let shared = Rc::clone(&records);
    let mut cluster = Cluster::lan(1 + PROGRAMS)
        .seed(seed)
        .alone()
        .latency(Latency::Uniform { min: Duration::from_millis(1), max: Duration::from_millis(40) })
        .riding(move |host| match host {
            0 => Role::Store(Store::new(Rc::clone(&shared), forgets).into()),
            _ => {
                let draw = SeededRng::of(seed, Purpose::Work, host as u64);
                Role::Client(Program::new(draw, address(0)).into())
            }
        })
        .start();
    for fault in faults(seed) {
        cluster.fault(fault);
    }
    cluster.run(TIME + RETURN);
    let there = (1..=PROGRAMS).filter(|program| records.borrow().has(address(*program)));
    there.collect()
}

#[test]
fn all_are_registered() {
    each_seed(0..100, |seed| {
        for forgets in [false, true] {
            let there = registered(seed, forgets);
            assert_eq!(there, [1, 2, 3, 4], "{RETURN:?} after all was well; forgets: {forgets}");
        }
    });
}
