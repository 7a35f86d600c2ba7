//! The faults and operations of a random run.
//!
//! Some triggers are left out because of known faults, most of which are in `replicas/known_faults.rs`. A disk is only
//! lost while all voters are healthy. Round trips stay below 100 ms, and at most one disk is slow or full while progress is
//! checked. Damage never hits a running replica, or the last record of a log.

use std::time::Duration;

use tidings_replica::{File, ProposalFate};
use tidings_sim::SeededRng;

use crate::daemon::signals::AgentSignal;
use crate::simulation::harness::{World, millis, secs};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    Crash,
    /// The host stops responding, without closing its connections.
    LoseHost,
    Pause,
    Isolate,
    Stall,
    Deaf,
    Mute,
    Delay,
    FastClock,
    SlowDisk,
    FullDisk,
    FailProposal,
    Restart,
    /// The agent comes back later with its disk.
    Leave,
    Wipe,
    Damage,
    /// A new host with a new name takes the place of one that leaves or is lost.
    Replace,
    PowerCut,
    Split,
    CutLink,
    /// Short partitions, which lose a few packets.
    Flap,
}

impl Fault {
    /// These affect one host, so the other agents must keep serving.
    pub(super) const OF_ONE_HOST: &[Fault] = {
        use Fault::*;
        &[
            Crash,
            LoseHost,
            Pause,
            Isolate,
            Stall,
            Deaf,
            Mute,
            Delay,
            FastClock,
            SlowDisk,
            FullDisk,
            FailProposal,
            Restart,
            Leave,
        ]
    };
    /// These also affect one host, and destroy its replica.
    pub(super) const DESTRUCTIVE: &[Fault] = &[Fault::Wipe, Fault::Damage, Fault::Replace];
    pub(super) const OF_SEVERAL_HOSTS: &[Fault] =
        &[Fault::PowerCut, Fault::Split, Fault::CutLink, Fault::Flap];

    pub(super) fn inject(self, world: &mut World, rng: &mut SeededRng, host: usize) {
        let others: Vec<usize> = world.all().into_iter().filter(|it| *it != host).collect();
        let other = others[rng.index(others.len())];
        world.note(&format!("{self:?} at {}", world.hosts[host].name));
        match self {
            Fault::Crash => world.crash(host),
            Fault::LoseHost => {
                world.isolate(&[host]);
                world.crash(host);
            }
            Fault::Pause => world.set_paused(host, true),
            Fault::Isolate => world.isolate(&[host]),
            Fault::Stall => world.stall(host),
            Fault::Deaf => others.iter().for_each(|other| world.cut(*other, host)),
            Fault::Mute => others.iter().for_each(|other| world.cut(host, *other)),
            Fault::Delay => world.set_round_trip(host, rng.between(millis(20), millis(80))),
            Fault::FastClock => world.speed_up_clock(host, secs(10)),
            Fault::SlowDisk => world.disk(host, |disk| disk.sync_time = rng.between(Duration::ZERO, secs(1))),
            Fault::FullDisk => world.disk(host, |disk| disk.is_full = true),
            Fault::FailProposal => {
                let late = ProposalFate::Late(rng.between(Duration::ZERO, secs(1)));
                world.shared.lock().fates.push_back(if rng.chance(0.5) {
                    late
                } else {
                    ProposalFate::Rejected
                });
            }
            Fault::Restart => {
                world.set_paused(host, false);
                world.stop(host, [AgentSignal::Interrupt, AgentSignal::Terminate][rng.index(2)]);
                world.start(host);
            }
            Fault::Leave => leave(world, host),
            Fault::Wipe => world.wipe(host),
            Fault::Damage => damage(world, rng, host),
            Fault::Replace => {
                world.launch(&format!("n{}", world.hosts.len()), world.hosts[host].config.clone());
                if rng.chance(0.5) {
                    leave(world, host);
                }
                world.retire(host);
            }
            Fault::PowerCut => {
                // Slow disks have more unsynced writes.
                world
                    .all()
                    .into_iter()
                    .for_each(|host| world.disk(host, |disk| disk.sync_time = millis(200)));
                world.run(secs(1));
                world.all().into_iter().for_each(|host| world.crash(host));
            }
            Fault::Split => world.isolate(&[host, other]),
            Fault::CutLink => {
                [(host, other), (other, host)].into_iter().for_each(|(from, to)| world.cut(from, to))
            }
            Fault::Flap => {
                for host in [host, other].repeat(3) {
                    world.isolate(&[host]);
                    world.run(rng.between(millis(5), millis(100)));
                    world.heal();
                    world.run(rng.between(millis(5), millis(500)));
                }
            }
        }
    }
}

fn leave(world: &mut World, host: usize) {
    world.set_paused(host, false);
    if world.put(host, "/v1/agent/leave", "").status == 200 {
        world.await_exit(host);
    }
}

/// Removes a file, or flips a bit in the second half of the snapshot. Damage to a header would stop the agent's start.
fn damage(world: &mut World, rng: &mut SeededRng, host: usize) {
    world.crash(host);
    world.disk(host, |disk| {
        disk.edit(|files| match (rng.below(4), files.get_mut(&File::Store)) {
            (0, _) => drop(files.remove(&File::Log)),
            (1, _) | (_, None) => drop(files.remove(&File::Store)),
            (_, Some(snapshot)) => {
                let at = snapshot.len() - 1 - rng.index(snapshot.len() / 2);
                snapshot[at] ^= 1 << rng.below(8);
            }
        });
    });
}

/// Ends all faults.
pub(super) fn repair(world: &mut World) {
    world.note("repair");
    world.heal();
    world.shared.lock().fates.clear();
    for host in world.all() {
        world.disk(host, |disk| (disk.sync_time, disk.is_full) = (Duration::ZERO, false));
        world.set_paused(host, false);
    }
    world.start_all();
}
