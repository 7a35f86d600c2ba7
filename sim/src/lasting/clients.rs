//! What applications do during a run with lasting faults.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use tidings_core::registry::check::{Action, CheckSpec, Health, Probe};
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::Service;
use tidings_core::{Node, Time};

use super::setup::{SMALL_CATALOG, Setup};
use super::{SETTLING, TICK, is_due};
use crate::faults::LastingFault::{Flapping, HungProbes, Leak, Tunnel, UnlimitedLeak};
use crate::net::HostId;
use crate::rider::Rider;
use crate::rng::{Purpose, SeededRng};
use crate::world::World;

/// The instances that change at random, with their numbers of tags and checks. With 12 tags, an instance and its check
/// need separate datagrams. With 30, neither fits in one.
const SERVICES: [(&str, usize, usize); 3] = [("db", 0, 3), ("web", 12, 2), (LARGE, 30, 1)];
pub(super) const LARGE: &str = "api";
pub(super) const PROBED: &str = "probed";
/// The interval and the timeout of that instance's probe.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The prefix of the instances that leak or flap, which have no deadlines.
pub(super) const NOISE: &str = "noise";
const TAG_BYTES: usize = 60;
const OUTPUT_BYTES: [usize; 5] = [20, 20, 950, 1200, 3000];
const OUTPUT_MAX: usize = 4096;
/// With this much output, a check is about as large as the packets that a tunnel lets through.
const TUNNEL_OUTPUT_BYTES: Range<usize> = 1000..1300;
/// An instance that is deregistered while a host is suspended, and never registered again.
const RETIRED: &str = "retired";
const NODE_CHECK: &str = "disk";
/// Only a few members register instances, which keeps runs cheap.
const OWNERS_MIN: usize = 4;
/// The length of the deploy before the faults begin, which is enough to start batches.
const DEPLOY_LEAD: Duration = Duration::from_secs(4);
/// How long the deploy continues once deadlines apply.
const DEPLOY_TAIL: Duration = Duration::from_millis(1200);
/// Number of leaked instances that fill a catalog.
const LEAKS: usize = 20;

pub(super) struct Clients<'a> {
    setup: &'a Setup,
    pub(super) owners: Vec<HostId>,
    rng: SeededRng,
    /// The port of each registered instance of [`SERVICES`].
    ports: BTreeMap<(HostId, &'static str), i64>,
    /// Number of owners that have failed a check. Each does so once before the random changes begin.
    failed: usize,
    leaked: usize,
    turn: usize,
}

impl<'a> Clients<'a> {
    /// The owners include a host with each fault, all hosts that depart, and at least two other hosts that have a path.
    pub(super) fn new(setup: &'a Setup, mut rng: SeededRng) -> Self {
        let mut owners: Vec<HostId> = setup.named_hosts().filter_map(|it| it.first().copied()).collect();
        owners.extend((0..setup.members).filter(|host| setup.departs(*host)));
        owners.sort_unstable();
        owners.dedup();
        let mut others: Vec<HostId> =
            (0..setup.members).filter(|host| !owners.contains(host) && setup.has_path(*host)).collect();
        rng.shuffle(&mut others);
        others.truncate(OWNERS_MIN.saturating_sub(owners.len()).max(2));
        owners.append(&mut others);
        Clients { setup, owners, rng, ports: BTreeMap::new(), failed: 0, leaked: 0, turn: 0 }
    }

    pub(super) fn start<R: Rider>(&mut self, world: &mut World<R>) {
        for owner in self.owners.clone() {
            let check = ttl_check(NODE_CHECK, Some(Health::Passing));
            world.ask_registry(owner, RegistryCommand::RegisterCheck(check));
            if self.setup.first_suspension().is_some() {
                world.ask_registry(owner, registration(RETIRED, Service::default(), Vec::new()));
            }
            for service in SERVICES {
                // One owner's large instances start as critical.
                let passes = service.1 == 0 || self.owners.last() != Some(&owner);
                world
                    .ask_registry(owner, self.register(owner, service, 1, passes.then_some(Health::Passing)));
            }
        }
    }

    /// Registers the probed instances again. Unlike the other work, this continues until the run ends.
    pub(super) fn repeat<R: Rider>(&self, world: &mut World<R>) {
        for &owner in self.owners.iter().filter(|it| self.setup.has(**it, &[HungProbes])) {
            let action = Action::Tcp { address: "127.0.0.1:80".into() }.into();
            let probe = Probe::Run { interval: PROBE_INTERVAL, timeout: PROBE_INTERVAL, action };
            let check = CheckSpec { probe, ..ttl_check(PROBED, None) };
            ask(self.setup, world, owner, registration(PROBED, Service::default(), vec![check]));
        }
    }

    pub(super) fn tick<R: Rider>(&mut self, world: &mut World<R>) {
        let (now, onset) = (world.now(), self.setup.onset);
        if now + DEPLOY_LEAD >= onset && now < onset + SETTLING + DEPLOY_TAIL && is_due(now, 300) {
            self.deploy(world);
        }
        let is_change_due = now >= onset + SETTLING && is_due(now, 450);
        if is_change_due && let Some(&owner) = self.owners.get(self.failed) {
            self.failed += 1;
            let check = format!("{}:0", SERVICES[self.rng.index(SERVICES.len())].0);
            ask(self.setup, world, owner, self.report(&check, Health::Critical));
        } else if is_change_due {
            let owner = self.owners[self.rng.index(self.owners.len())];
            if let Some(command) = world.host(owner).node().map(|node| self.change(owner, node)) {
                ask(self.setup, world, owner, command);
            }
        }
        if now >= onset && is_due(now, 350) {
            self.misbehave(world, now);
        }
        if self.setup.first_suspension().is_some_and(|at| at < now && now <= at + TICK) {
            for &owner in &self.owners {
                ask(self.setup, world, owner, RegistryCommand::Deregister(RETIRED.into()));
            }
        }
    }

    /// Registers a small instance. Once the faults have begun, all owners do so at times, which fills a batch.
    fn deploy<R: Rider>(&mut self, world: &mut World<R>) {
        self.turn += 1;
        let is_burst = world.now() >= self.setup.onset && self.turn.is_multiple_of(4);
        for (index, &owner) in self.owners.iter().enumerate() {
            if is_burst || index == self.turn % self.owners.len() {
                let id = if is_burst { format!("job-{}", self.turn) } else { "job".to_owned() };
                let bytes = if is_burst { 1050 / self.owners.len() } else { 8 };
                let tags = [incompressible(&mut self.rng, bytes).as_str().into()].into();
                let service = Service { tags, port: self.turn as i64, ..Service::default() };
                ask(self.setup, world, owner, registration(&id, service, Vec::new()));
            }
        }
    }

    fn change(&mut self, owner: HostId, node: &Node) -> RegistryCommand {
        let service @ (id, _, checks) = SERVICES[self.rng.index(SERVICES.len())];
        // Checks that the member has added by itself are not for clients to change.
        let is_ours = |spec: &CheckSpec| matches!(spec.probe, Probe::Ttl(_) | Probe::Maintenance);
        let failing = |id: &str| {
            node.checks()
                .find(|it| *it.spec.service_id == *id && it.status != Health::Passing && is_ours(it.spec))
        };
        if let Some(check) = failing("").or(failing(id)).filter(|_| self.rng.chance(0.6)) {
            if check.spec.probe != Probe::Maintenance {
                return self.report(&check.spec.id, Health::Passing);
            }
            let service = Some(check.spec.service_id.clone()).filter(|id| !id.is_empty());
            return RegistryCommand::Maintain { service, reason: None };
        }
        let Some(&port) = self.ports.get(&(owner, id)) else {
            let status = self.rng.chance(0.5).then_some(Health::Passing);
            return self.register(owner, service, 1, status);
        };
        let (check, reason) = (format!("{id}:{}", self.rng.index(checks)), Some("upgrade".to_owned()));
        match self.rng.below(20) {
            0..=7 => self.report(&check, Health::Critical),
            8 => self.report(&check, Health::Warning),
            9 => self.report(NODE_CHECK, Health::Critical),
            10 => RegistryCommand::Maintain { service: None, reason },
            11 => RegistryCommand::Maintain { service: Some(id.into()), reason },
            12 | 13 => self.register(owner, service, port, None),
            14..=16 => self.register(owner, service, port + 1, None),
            _ => {
                self.ports.remove(&(owner, id));
                RegistryCommand::Deregister(id.into())
            }
        }
    }

    /// The tags depend only on the port. Without a status, new checks are critical and existing ones keep theirs.
    fn register(
        &mut self,
        owner: HostId,
        (id, tags, checks): (&'static str, usize, usize),
        port: i64,
        status: Option<Health>,
    ) -> RegistryCommand {
        self.ports.insert((owner, id), port);
        let mut rng = SeededRng::of(port as u64, Purpose::Work, owner as u64);
        let tags = (0..tags).map(|_| incompressible(&mut rng, TAG_BYTES).as_str().into()).collect();
        let checks = (0..checks).map(|number| ttl_check(&format!("{id}:{number}"), status)).collect();
        registration(id, Service { tags, port, ..Service::default() }, checks)
    }

    fn report(&mut self, check: &str, status: Health) -> RegistryCommand {
        let bytes = if !self.setup.includes(Tunnel) {
            OUTPUT_BYTES[self.rng.index(OUTPUT_BYTES.len())]
        } else if self.rng.chance(0.5) {
            TUNNEL_OUTPUT_BYTES.start + self.rng.index(TUNNEL_OUTPUT_BYTES.len())
        } else {
            self.rng.index(OUTPUT_MAX)
        };
        RegistryCommand::Report { check: check.into(), status, output: incompressible(&mut self.rng, bytes) }
    }

    fn misbehave<R: Rider>(&mut self, world: &mut World<R>, now: Time) {
        let status = Some(if is_due(now, 700) { Health::Critical } else { Health::Passing });
        // The last instances get smaller and smaller, so that they leave no room at all.
        let bytes =
            (SMALL_CATALOG / LEAKS).checked_shr(self.leaked.saturating_sub(LEAKS) as u32).unwrap_or(0);
        self.leaked += 1;
        for &owner in &self.owners {
            if self.setup.has(owner, &[Flapping]) {
                let checks = vec![ttl_check(NOISE, status)];
                ask(self.setup, world, owner, registration(NOISE, Service::default(), checks));
            }
            if bytes > 0 && self.setup.has(owner, &[Leak, UnlimitedLeak]) {
                let id = format!("{NOISE}-{}", self.leaked);
                let meta = [("padding".into(), ".".repeat(bytes).as_str().into())].into();
                let service = Service { meta, ..Service::default() };
                ask(self.setup, world, owner, registration(&id, service, vec![ttl_check(&id, status)]));
            }
        }
    }
}

/// Sends a command from a client on the owner's host, if that client is running.
fn ask<R: Rider>(setup: &Setup, world: &mut World<R>, owner: HostId, command: RegistryCommand) {
    if setup.has_clients(owner, world.now()) {
        world.ask_registry(owner, command);
    }
}

fn registration(id: &str, service: Service, checks: Vec<CheckSpec>) -> RegistryCommand {
    let service = Service { name: id.into(), ..service };
    RegistryCommand::Register { id: id.into(), service, checks, replace_checks: false }
}

fn ttl_check(id: &str, status: Option<Health>) -> CheckSpec {
    let probe = Probe::Ttl(Duration::from_secs(3600));
    CheckSpec {
        id: id.into(),
        name: id.into(),
        status,
        probe,
        output_max: OUTPUT_MAX,
        ..CheckSpec::default()
    }
}

fn incompressible(rng: &mut SeededRng, bytes: usize) -> String {
    (0..bytes).map(|_| char::from(b'!' + rng.below(94) as u8)).collect()
}
