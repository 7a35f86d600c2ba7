//! The faults and operations of a random run.
//!
//! A disk is lost or damaged only while all voters are healthy, because no store survives the loss of a majority.

use std::time::Duration;

use serde_json::json;
use tidings_agent_daemon::agent::signals::AgentSignal;
use tidings_replica::{File, ProposalFate};
use tidings_sim::SeededRng;

use crate::harness::{World, millis, secs};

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
    /// Another program leaves so little of the disk that the store must not grow.
    SmallDisk,
    /// An agent with a store of its own joins, and is then lost.
    Stray,
    FailProposal,
    Restart,
    /// The agent comes back later with its disk.
    Leave,
    Wipe,
    Damage,
    /// The host stops while another voter is behind, and its last record is damaged.
    DamageLastRecord,
    /// The host needs the leader's snapshot, which is damaged.
    DamageSnapshot,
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
            SmallDisk,
            FailProposal,
            Restart,
            Leave,
        ]
    };
    /// These also affect one host, and destroy its replica.
    pub(super) const DESTRUCTIVE: &[Fault] =
        &[Fault::Wipe, Fault::Damage, Fault::DamageSnapshot, Fault::Replace];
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
            Fault::Delay => world.set_round_trip(host, rng.between(millis(20), millis(250))),
            Fault::FastClock => world.speed_up_clock(host, secs(10)),
            Fault::SlowDisk => world.disk(host, |disk| disk.sync_time = rng.between(Duration::ZERO, secs(1))),
            Fault::FullDisk => world.disk(host, |disk| disk.is_full = true),
            Fault::SmallDisk => world.disk(host, |disk| disk.capacity = Some(3 * disk.used() + 4096)),
            Fault::Stray => {
                let stray = world.launch(&format!("stray{}", world.hosts.len()), json!({"store": true}));
                world.run(secs(1));
                world.retire(stray);
            }
            Fault::DamageLastRecord => {
                world.crash(other);
                world.run(rng.between(millis(100), secs(1)));
                world.leader().into_iter().chain([host]).for_each(|host| world.crash(host));
                world.disk(host, |disk| disk.damage_end(File::Log));
                world.start(host);
                world.start(other);
                world.run(secs(4));
            }
            Fault::DamageSnapshot => {
                if world.healthy_voters().is_some_and(|voters| voters.contains(&host)) {
                    world.disk(world.leader().unwrap(), |disk| disk.damage_end(File::Store));
                }
                world.wipe(host);
            }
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
        world
            .disk(host, |disk| (disk.sync_time, disk.is_full, disk.capacity) = (Duration::ZERO, false, None));
        world.set_paused(host, false);
    }
    world.start_all();
}
