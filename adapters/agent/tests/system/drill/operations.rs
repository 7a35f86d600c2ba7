//! The routine operations. Each one states what clients may see while it runs. A sleep stands for the time that a host or
//! a service is down.

use std::thread::sleep;
use std::time::{Duration, Instant};

use fastrand::Rng;

use super::expectations::{Expect, Port};
use super::fleet::{AGENTS, Fleet, SPREAD, definition};
use crate::consistency::worker::now;
use crate::support::needs::{RELEASED, released_program};
use crate::support::sandbox::{self, Cut};
use crate::support::wait::until;
use crate::support::{Command, Http as _};

const SECOND: Duration = Duration::from_secs(1);
/// The documented time until a lost host is marked as failed.
const HOST_FAILURE: Duration = Duration::from_secs(6);
/// An agent that is back within this time keeps its sessions.
const CRASH_GRACE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Restart,
    Crash,
    Reboot,
    Reload,
    Deploy,
    SlowStart,
    Maintenance,
    LateSeeds,
    DuplicateName,
    RotateKey,
    Replace,
    Upgrade,
}

impl Operation {
    pub(super) fn available() -> Vec<Operation> {
        use Operation::*;
        let mut all = vec![Restart, Crash, Reboot, Reload, Deploy, SlowStart, Maintenance];
        all.extend([LateSeeds, DuplicateName, RotateKey, Replace]);
        all.extend(RELEASED.is_met().then_some(Upgrade));
        all
    }

    pub(super) fn perform(self, fleet: &mut Fleet, rng: &mut Rng) {
        // A replacement has an empty disk, which would lose the store.
        let at = rng.usize(usize::from(self == Operation::Replace)..AGENTS.len());
        fleet.expected.begin(format!("{self:?} of {}", AGENTS[at]));
        match self {
            Operation::Restart => restart(fleet, at),
            Operation::Crash => crash(fleet, at, Duration::from_millis(rng.u64(2000..4500))),
            Operation::Reboot => reboot(fleet, at, Duration::from_secs(rng.u64(2..13))),
            Operation::Reload => reload(fleet, at),
            Operation::Deploy => deploy(fleet, at),
            Operation::SlowStart => slow_start(fleet, at),
            Operation::Maintenance => maintenance(fleet, at),
            Operation::LateSeeds => late_seeds(fleet, at),
            Operation::DuplicateName => duplicate_name(fleet, at),
            Operation::RotateKey => rotate_key(fleet, at),
            Operation::Replace => replace(fleet, at, Duration::from_secs(rng.u64(0..5))),
            Operation::Upgrade => upgrade(fleet),
        }
    }
}

/// Nobody may notice a planned restart, so even the host's own instances stay expected.
fn restart(fleet: &mut Fleet, at: usize) {
    fleet.machines[at].agent.stop("TERM");
    fleet.machines[at].start();
}

fn crash(fleet: &mut Fleet, at: usize, downtime: Duration) {
    let machine = &mut fleet.machines[at];
    fleet.expected.suspend(&machine.ports());
    let crashed = Instant::now();
    machine.agent.kill();
    sleep(downtime);
    machine.agent.start();
    if crashed.elapsed() > CRASH_GRACE {
        println!("The agent needed {:?} to come back, so its lock is not checked", crashed.elapsed());
        fleet.expected.allow_lock_loss(AGENTS[at]);
    }
    machine.agent.wait_until_ready();
    fleet.expected.set(&machine.ports(), Expect::Offered, SPREAD);
}

fn power_off(fleet: &mut Fleet, at: usize) {
    fleet.expected.allow_lock_loss(AGENTS[at]);
    fleet.kill_services(&fleet.machines[at].ports(), HOST_FAILURE);
    let agent = &mut fleet.machines[at].agent;
    sandbox::cut(&agent.host, Cut::All);
    agent.kill();
}

/// Starts the agent of a host whose earlier instances are dead.
fn power_on(fleet: &mut Fleet, at: usize, dead: [Port; 2]) {
    // Other agents can learn that the node is alive a moment before they receive its records.
    fleet.expected.suspend(&dead);
    fleet.machines[at].start();
    fleet.expected.set(&dead, Expect::Withheld, SPREAD);
    fleet.settle();
    fleet.deploy_all(at);
}

fn reboot(fleet: &mut Fleet, at: usize, downtime: Duration) {
    power_off(fleet, at);
    sleep(downtime);
    let agent = &mut fleet.machines[at].agent;
    agent.uptime = Some(-(now() / 1_000_000_000).cast_signed());
    sandbox::heal(&agent.host);
    power_on(fleet, at, fleet.machines[at].ports());
}

/// The new host has the same name, another address and an empty disk.
fn replace(fleet: &mut Fleet, at: usize, downtime: Duration) {
    power_off(fleet, at);
    sleep(downtime);
    let new = fleet.provision(AGENTS[at], &[]);
    let old = std::mem::replace(&mut fleet.machines[at], new);
    let dead = old.ports();
    fleet.retire(old);
    fleet.start_clients(at);
    power_on(fleet, at, dead);
}

/// Moves an instance from a configuration file to a registration by the application.
fn reload(fleet: &mut Fleet, at: usize) {
    let port = fleet.start_service();
    let machine = &fleet.machines[at];
    machine.define(&[machine.from_file, port]);
    machine.reload();
    fleet.expect_new(&[port]);
    fleet.settle();
    machine.register(&definition(port, "60s"));
    machine.define(&[machine.from_file]);
    machine.reload();
    fleet.settle();
    fleet.expected.set(&[port], Expect::Withheld, SPREAD);
    machine.agent.put(&format!("/v1/agent/service/deregister/{port}"), "").send().ok();
}

fn deploy(fleet: &mut Fleet, at: usize) {
    let port = fleet.start_service();
    fleet.machines[at].register(&definition(port, "1s"));
    fleet.expect_new(&[port]);
    switch_to(fleet, at, port);
}

/// The service needs longer to start than its check allows it to be critical.
fn slow_start(fleet: &mut Fleet, at: usize) {
    let port = fleet.new_port();
    let mut definition = definition(port, "1s");
    definition["check"]["deregister_critical_service_after"] = "1s".into();
    fleet.expected.set(&[port], Expect::Withheld, Duration::ZERO);
    fleet.machines[at].register(&definition);
    sleep(4 * SECOND);
    fleet.expect_new(&[port]);
    fleet.listen(port);
    switch_to(fleet, at, port);
}

/// Waits for a new instance, and kills the old one without deregistering it.
fn switch_to(fleet: &mut Fleet, at: usize, new: Port) {
    fleet.settle();
    let old = std::mem::replace(&mut fleet.machines[at].from_client, new);
    fleet.kill_services(&[old], SECOND);
}

/// Maintenance mode must survive a restart.
fn maintenance(fleet: &mut Fleet, at: usize) {
    let ports = fleet.machines[at].ports();
    fleet.expected.set(&ports, Expect::Withheld, SPREAD);
    fleet.machines[at].agent.put("/v1/agent/maintenance?enable=true", "").send().ok();
    fleet.settle();
    restart(fleet, at);
    fleet.settle();
    fleet.expected.set(&ports, Expect::Offered, SPREAD);
    fleet.machines[at].agent.put("/v1/agent/maintenance?enable=false", "").send().ok();
}

/// The agent restarts, and reaches no other member for longer than it delays lookups.
fn late_seeds(fleet: &mut Fleet, at: usize) {
    let machine = &mut fleet.machines[at];
    fleet.expected.suspend(&machine.ports());
    fleet.expected.allow_lock_loss(AGENTS[at]);
    machine.agent.stop("TERM");
    sandbox::cut(&machine.agent.host, Cut::All);
    machine.agent.start();
    sleep(7 * SECOND);
    sandbox::heal(&machine.agent.host);
    machine.agent.wait_until_ready();
    fleet.expected.set(&machine.ports(), Expect::Offered, SPREAD);
}

fn duplicate_name(fleet: &mut Fleet, at: usize) {
    let (mut duplicate, port) = (fleet.provision(AGENTS[at], &[]), fleet.start_service());
    fleet.expected.set(&[port], Expect::Withheld, Duration::ZERO);
    duplicate.define(&[port]);
    duplicate.agent.start();
    until("the duplicate exits", || !duplicate.agent.is_running());
    fleet.retire(duplicate);
}

fn rotate_key(fleet: &Fleet, at: usize) {
    Command::new(&fleet.program).line("keys -rotate").on(&fleet.machines[at].agent.host).succeeds();
}

/// Rolls every host back to the last release, and upgrades them again, in the documented order.
fn upgrade(fleet: &mut Fleet) {
    let (released, current) = (released_program(), fleet.program.clone());
    let back = (0..AGENTS.len()).rev().map(|at| (at, &released));
    for (at, program) in back.chain((0..AGENTS.len()).map(|at| (at, &current))) {
        fleet.machines[at].agent.command.program = program.into();
        restart(fleet, at);
        fleet.settle();
    }
}
