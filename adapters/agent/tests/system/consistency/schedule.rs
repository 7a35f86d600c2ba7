//! What goes wrong and when: decided by a seed, or written out, so that a schedule can be run again and made smaller.

use std::fmt;
use std::str::FromStr;

use quickcheck::Gen;

/// Makes choices; those of two purposes have nothing to do with each other.
pub(crate) struct Draw(Gen);

impl Draw {
    pub(crate) fn new(seed: u64, purpose: u64) -> Draw {
        Draw(Gen::from_size_and_seed(1, seed << 16 | purpose))
    }

    pub(crate) fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        *self.0.choose(from).expect("there is something to choose from")
    }

    /// A number below this one, which is small.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.pick(&(0..end).collect::<Vec<_>>())
    }

    pub(crate) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }
}

/// Agents and members of etcd by the names of their hosts.
pub(crate) const AGENTS: [&str; 3] = ["a", "b", "c"];
pub(crate) const ETCD: [&str; 3] = ["x", "y", "z"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Backend {
    Disk,
    Replicated,
    Etcd,
}

impl Backend {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Backend::Disk => "disk",
            Backend::Replicated => "replicated",
            Backend::Etcd => "etcd",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// A server is killed, and started again when this ends.
    Kill,
    /// The same, as if its machine had been started again meanwhile: with another monotonic clock.
    Reboot,
    /// A server is stopped, and goes on when this ends.
    Pause,
    /// A host loses packets from and to others: all, those from them, those to them, or half of all.
    Cut,
    Deafen,
    Mute,
    Lose,
    /// The disk of a server is full.
    Fill,
    /// The command that holds a lock is killed or stopped, but not what it runs.
    KillHolder,
    PauseHolder,
    /// What runs under a lock is stopped.
    PauseWorker,
    /// etcd revokes the live leases of a job's holders and contenders.
    Revoke,
}

const TROUBLES: [(&str, Trouble); 12] = [
    ("kill", Trouble::Kill),
    ("reboot", Trouble::Reboot),
    ("pause", Trouble::Pause),
    ("cut", Trouble::Cut),
    ("deafen", Trouble::Deafen),
    ("mute", Trouble::Mute),
    ("lose", Trouble::Lose),
    ("fill", Trouble::Fill),
    ("kill-holder", Trouble::KillHolder),
    ("pause-holder", Trouble::PauseHolder),
    ("pause-worker", Trouble::PauseWorker),
    ("revoke", Trouble::Revoke),
];

impl Trouble {
    pub(crate) fn is_with_job(self) -> bool {
        matches!(self, Trouble::KillHolder | Trouble::PauseHolder | Trouble::PauseWorker | Trouble::Revoke)
    }
}

/// One fault. As text: `12.5 kill a 3`, in seconds.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Fault {
    pub(crate) at: f64,
    pub(crate) trouble: Trouble,
    /// A host or a job.
    pub(crate) target: String,
    pub(crate) lasts: f64,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Fault { at, trouble, target, lasts } = self;
        let name = TROUBLES.iter().find(|(_, it)| it == trouble).map_or("", |(name, _)| name);
        write!(f, "{at} {name} {target} {lasts}")
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Result<Fault, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let [at, name, target, lasts] = words[..] else { return Err(format!("four words, not {text:?}")) };
        let trouble =
            TROUBLES.iter().find(|(known, _)| *known == name).ok_or(format!("no fault {name:?}"))?;
        let secs = |text: &str| text.parse::<f64>().map_err(|error| format!("{text:?}: {error}"));
        Ok(Fault { at: secs(at)?, trouble: trouble.1, target: target.to_owned(), lasts: secs(lasts)? })
    }
}

/// Faults with commas between them.
pub(crate) fn parse(text: &str) -> Vec<Fault> {
    let faults = text.split(',').filter(|fault| !fault.trim().is_empty());
    faults.map(|fault| fault.parse().unwrap_or_else(|wrong| panic!("TIDINGS_FAULTS: {wrong}"))).collect()
}

pub(crate) fn written(faults: &[Fault]) -> String {
    faults.iter().map(Fault::to_string).collect::<Vec<_>>().join(", ")
}

/// One fault in two seconds, of which several last at the same time. In etcd, each job also has its leases revoked once
/// in 25 s.
pub(crate) fn draw(seed: u64, secs: u64, backend: Backend, jobs: &[&str]) -> Vec<Fault> {
    let (mut draw, is_in_etcd) = (Draw::new(seed, 5000), backend == Backend::Etcd);
    let servers: Vec<&str> = if is_in_etcd { [AGENTS, ETCD].concat() } else { AGENTS.to_vec() };
    let troubles: Vec<Trouble> = TROUBLES.iter().map(|it| it.1).filter(|it| *it != Trouble::Revoke).collect();
    let mut faults: Vec<Fault> = (0..secs / 2)
        .map(|_| {
            let trouble = draw.pick(&troubles);
            // Only the store of an agent has a disk that can be filled.
            let trouble = if trouble == Trouble::Fill && is_in_etcd { Trouble::Kill } else { trouble };
            let target = match trouble {
                Trouble::Fill => AGENTS[0],
                _ if trouble.is_with_job() => draw.pick(jobs),
                // The first one has the store.
                _ if backend == Backend::Disk && draw.one_in(3) => AGENTS[0],
                _ => draw.pick(&servers),
            };
            // Locks pass on after 20 s, and so does one whose holder stands still.
            let (end, lasts) = if trouble.is_with_job() {
                (secs * 5, draw.pick(&[0.5, 3.0, 12.0, 24.0, 24.0]))
            } else {
                (secs * 10, draw.pick(&[0.1, 0.5, 1.0, 2.0, 3.0, 5.0, 8.0, 18.0]))
            };
            let at = draw.below(end as usize) as f64 / 10.0;
            Fault { at, trouble, target: target.to_owned(), lasts }
        })
        .collect();
    for job in jobs.iter().filter(|_| is_in_etcd) {
        faults.extend((0..secs.div_ceil(25)).map(|_| {
            let at = draw.below(secs as usize * 5) as f64 / 10.0;
            Fault { at, trouble: Trouble::Revoke, target: (*job).to_owned(), lasts: 0.0 }
        }));
    }
    faults.sort_by(|one, other| one.at.total_cmp(&other.at));
    faults
}

#[test]
fn a_schedule_can_be_run_again() {
    let faults = draw(7, 60, Backend::Disk, &["lock"]);
    assert_eq!((faults.len(), parse(&written(&faults))), (30, faults.clone()));
    assert_eq!(draw(7, 60, Backend::Disk, &["lock"]), faults);
    assert_ne!(draw(8, 60, Backend::Disk, &["lock"]), faults);
}
