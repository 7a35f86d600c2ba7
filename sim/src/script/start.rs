//! Builds the cluster that runs a script.

use tidings_core::Time;

use super::tuning::Tuning;
use super::{Route, Script, Settings};
use crate::check::Checks;
use crate::harness::cluster::Cluster;
use crate::harness::plan::Plan;
use crate::lasting;
use crate::net::Net;
use crate::rider::Rider;
use crate::rng::{Purpose, SeededRng};

/// The RNG stream that picks the members with a registry; distinct from those of variants.
const REGISTRY_STREAM: u64 = u64::MAX;

impl Script {
    /// The effective settings of each member.
    fn settings_of_all(&self, seed: u64) -> Vec<Vec<Settings>> {
        let mut all = vec![vec![self.config.clone()]; self.members];
        let net = self.net_of(seed);
        for (number, variant) in self.variant.iter().enumerate() {
            let stream = variant.stream.unwrap_or(number as u64);
            let mut draw = SeededRng::of(seed, Purpose::Settings, stream);
            for host in variant.members.of(self.members, &net, &mut draw) {
                all[host].push(variant.config.clone());
            }
        }
        all
    }

    /// A network with only the zone assignments, which is enough to resolve picks.
    pub(super) fn net_of(&self, seed: u64) -> Net {
        let mut net = Net::new(seed);
        net.zone_of = (0..self.members).map(|host| self.zone(host)).collect();
        net
    }

    fn zone(&self, host: usize) -> u32 {
        self.net.zones.filter(|zones| *zones > 0).map_or(0, |zones| host as u32 % zones)
    }

    /// Creates the cluster, schedules the script's faults and workloads, and attaches the built-in invariant checks.
    /// [`Script::random`] is ignored, so call [`expand`](Self::expand) first if the script uses it.
    #[must_use]
    pub fn start(&self, seed: u64) -> Cluster {
        self.start_tuned(seed, &Tuning::default(), |plan| plan)
    }

    /// Like [`start`](Self::start), but also runs your application code on each host.
    ///
    /// The `prepare` closure receives the cluster's builder, a [`Plan`]. Add your code (an actor or a [`Rider`]
    /// implementation), configuration and invariants to the builder, and return it. Unlike `start`, this method also
    /// generates the faults, workloads and settings that [`Script::random`] asks for.
    ///
    /// ```
    /// use tidings_sim::Script;
    ///
    /// let script = Script::parse("members = 5\ntime = '30s'\nrandom = { faults = 2 }")?;
    /// let mut cluster = script.start_with(7, |plan| plan.configure(|_, config| config.tags.insert("app", "web")));
    /// assert_eq!(cluster.try_run(script.time), Ok(()));
    /// assert_eq!(cluster.host(0).config().tags.get("app"), Some("web"));
    /// # Ok::<(), String>(())
    /// ```
    #[must_use]
    pub fn start_with<R: Rider>(&self, seed: u64, prepare: impl FnOnce(Plan) -> Plan<R>) -> Cluster<R> {
        self.expand(seed).start_tuned(seed, &Tuning::default(), prepare)
    }

    /// The cluster that the script describes, without faults and work.
    fn plan(&self, seed: u64, tuning: &Tuning) -> Plan {
        let configs = (0..self.members).map(|host| tuning.config(host).expect("the timings were validated"));
        let plan = Plan::new(configs.collect()).seed(seed).traced();
        let settings = self.settings_of_all(seed);
        let mut plan =
            plan.configure(move |host, config| settings[host].iter().for_each(|some| some.apply(config)));
        if let Some(registry) = &self.registry {
            let mut draw = SeededRng::of(seed, Purpose::Settings, REGISTRY_STREAM);
            let keepers = registry.members.of(self.members, &self.net_of(seed), &mut draw);
            plan = plan.configure(|host, config| {
                if keepers.contains(&host) {
                    registry.apply(config);
                }
            });
        }
        if let Some(setup) = self.lasting() {
            plan = plan.configure(|host, config| setup.configure(host, config));
        }
        if let Some(latency) = &self.net.latency {
            plan = plan.latency(latency.clone());
        }
        if let Some(zones) = self.net.zones.filter(|zones| *zones > 0) {
            plan = plan.zones(|host| self.zone(host));
            if let Some(latency) = &self.net.between_zones {
                for (a, b) in (0..zones).flat_map(|a| (0..a).map(move |b| (b, a))) {
                    plan = plan.between_zones(a, b, latency.clone());
                }
            }
            for Route { zones: [a, b], latency } in &self.net.routes {
                plan = plan.between_zones(*a.min(b), *a.max(b), latency.clone());
            }
        }
        if let Some(share) = self.known {
            plan = plan.knowing(share);
        }
        if self.shuffle_ties {
            plan = plan.shuffle_ties();
        }
        if self.converged { plan } else { plan.alone() }
    }

    /// Starts the script as it is written, without its random part.
    pub(super) fn start_tuned<R: Rider>(
        &self,
        seed: u64,
        tuning: &Tuning,
        prepare: impl FnOnce(Plan) -> Plan<R>,
    ) -> Cluster<R> {
        let mut cluster = prepare(self.plan(seed, tuning)).start();
        if let Some(registry) = &self.registry {
            cluster.set_check_luck(registry.check_luck());
        }
        if let Some(setup) = self.lasting() {
            lasting::prepare(&mut cluster, &setup);
        }
        cluster.watch_from_now(Checks::new());
        if !self.converged && self.seeds == 1 {
            cluster.join_all(0);
        } else if !self.converged {
            for host in self.seeds..self.members {
                cluster.join(host, &[host % self.seeds]);
            }
        }
        cluster.faults_end_by(Time::ZERO + self.time);
        for fault in &self.fault {
            cluster.fault(fault.clone());
        }
        for work in &self.work {
            cluster.work(work.clone());
        }
        cluster
    }
}
