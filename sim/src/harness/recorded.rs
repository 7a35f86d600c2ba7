//! Exports a test as a script, so that a failure can be replayed, shrunk and explained.
//!
//! The script leaves out the following, and says so in comments:
//!
//! - Commands from actors or riders, such as sending user events or changing tags, and the calls that led to them.
//! - A process that stopped because its disk was full, or that crashed at an actor's write or reply.
//! - The load that actors or riders cause, which can delay or reorder their member's actions. This matters if the run
//!   has slow CPUs, slow links, full socket buffers, late timers or `shuffle_ties`.
//! - Tags and other configuration, if they affect the protocol or how much data fits into a packet.

use std::time::Duration;

use tidings_core::{Config, Time};

use super::cluster::Cluster;
use crate::faults::{Fault, FaultKind, Pick};
use crate::net::{HostId, Net, address};
use crate::registry::{CheckLuck, RegistrySettings};
use crate::rider::Rider;
use crate::script::{NetSettings, Script, Settings};
use crate::workload::Work;
use crate::world::World;

impl<R: Rider> Cluster<R> {
    /// Exports the test so far as a script that `tidings-sim` can replay. Also returns a list of the parts of the test
    /// that the script cannot express.
    ///
    /// The script contains the cluster, every fault, and the application actions made through [`Cluster`], each with
    /// its time. If a host handled an input just before an action, at the same virtual time, the action is scheduled
    /// one nanosecond later to preserve that order. Direct calls to the [`World`] are not recorded.
    ///
    /// A script cannot contain your own code ([riders](crate::Rider) or [actors](crate::Plan::actors)); supply it with
    /// [`Script::start_with`]. A replay needs your code only if the code affected the nodes, by issuing commands or
    /// adding load. The returned list says whether that happened.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidings_sim::Cluster;
    ///
    /// let mut cluster = Cluster::lan(5).seed(7).start();
    /// cluster.run(Duration::from_secs(5)).partition(&[4]).run(Duration::from_secs(30)).heal();
    /// let (script, left_out) = cluster.script();
    /// assert_eq!((script.members, script.fault.len()), (5, 1));
    /// assert!(left_out.is_empty());
    /// print!("{}", script.to_text());
    /// ```
    #[must_use]
    pub fn script(&self) -> (Script, Vec<&'static str>) {
        let action_log = &self.action_log;
        let mut beyond = action_log.beyond.clone();
        if action_log.alone && !action_log.joined {
            beyond.insert("hosts that start alone (in a script, they join through n0 immediately)");
        }
        let mut fault: Vec<Fault> = self.faults_for_script().collect();
        fault.extend(action_log.crashes.iter().cloned());
        if World::<R>::has_riders() {
            beyond.insert("riders");
            if self.riders.intervened_at.is_some() {
                beyond.insert("commands issued by riders, and processes that they stopped");
            }
            if fault.iter().any(|fault| fault.what.is_aimed()) {
                beyond.insert("the writes and replies of riders at which processes crashed");
            }
            if self.feels_load(&fault) {
                beyond.insert("the load that riders put on CPUs, socket buffers, links and timers");
            }
        }
        for lasts in fault.iter_mut().filter_map(|fault| fault.lasts.as_mut()) {
            // A fault that was undone immediately still happened, so give it a nonzero duration.
            *lasts = (*lasts).max(Duration::from_nanos(1));
        }
        let mut work: Vec<Work> = self.works().cloned().collect();
        work.extend(action_log.work.iter().cloned());
        let config = self.settings();
        if !self.is_configured_by(&config) {
            beyond.insert("the hosts' configuration");
        }
        let latency = Some(self.net().latency.clone()).filter(|latency| *latency != Net::new(0).latency);
        let mut script = Script {
            name: "a story".into(),
            members: self.hosts().len(),
            time: self.script_time().since(Time::ZERO).max(Duration::from_millis(1)),
            quiet: Duration::from_secs(600),
            converged: !action_log.alone,
            known: None,
            seeds: 1,
            shuffle_ties: action_log.shuffle_ties,
            random: None,
            core: None,
            registry: self.registry_settings(),
            config,
            variant: Vec::new(),
            net: NetSettings { latency, ..NetSettings::default() },
            fault,
            work,
        };
        script.number_streams();
        (script, beyond.into_iter().collect())
    }

    /// The script time for an action that the test takes now.
    pub(crate) fn script_time(&self) -> Time {
        self.script_clock.time(self.now())
    }

    /// Whether nodes share a limited resource with riders, so that the riders' work can delay or reorder the nodes'.
    fn feels_load(&self, faults: &[Fault]) -> bool {
        let is_scarce = |fault: &Fault| {
            matches!(
                fault.what,
                FaultKind::SlowCpu { .. }
                    | FaultKind::Rate { .. }
                    | FaultKind::SlowStreams { .. }
                    | FaultKind::LateTimers { .. }
            )
        };
        self.action_log.shuffle_ties
            || faults.iter().any(is_scarce)
            || self.hosts().iter().any(|host| host.overflowed() > 0)
    }

    fn registry_settings(&self) -> Option<RegistrySettings> {
        let keeps = |host: &HostId| self.host(*host).config().registry.enabled;
        let members: Vec<HostId> = (0..self.hosts().len()).filter(keeps).collect();
        let durable = self.host(*members.first()?).config().registry.durable;
        let members = if members.len() == self.hosts().len() { Pick::All } else { Pick::These(members) };
        let CheckLuck { failures, losses } = self.check_luck();
        Some(RegistrySettings { members, durable, check_failures: failures, check_losses: losses })
    }

    /// How the first host's configuration differs from the LAN profile, as far as scripts can express it.
    fn settings(&self) -> Settings {
        let lan = Config::lan("n0", address(0));
        let config = self.hosts().first().map_or(&lan, |host| host.config());
        Settings {
            probe_interval: unusual(&config.probe.interval, &lan.probe.interval),
            probe_timeout: unusual(&config.probe.timeout, &lan.probe.timeout),
            indirect_checks: unusual(&config.probe.indirect_checks, &lan.probe.indirect_checks),
            stream_fallback: unusual(&config.probe.stream_fallback, &lan.probe.stream_fallback),
            suspicion_mult: unusual(&config.suspicion.mult, &lan.suspicion.mult),
            suspicion_max_mult: unusual(&config.suspicion.max_mult, &lan.suspicion.max_mult),
            buddy: unusual(&config.suspicion.buddy, &lan.suspicion.buddy),
            awareness_max: unusual(&config.awareness.max, &lan.awareness.max),
            gossip_interval: unusual(&config.gossip.interval, &lan.gossip.interval),
            gossip_nodes: unusual(&config.gossip.nodes, &lan.gossip.nodes),
            eager: unusual(&config.gossip.eager, &lan.gossip.eager),
            rings: unusual(&config.gossip.rings, &lan.gossip.rings),
            push_pull_interval: unusual(&config.push_pull.interval, &lan.push_pull.interval).flatten(),
            push_pull_concurrent_max: unusual(
                &config.push_pull.concurrent_max,
                &lan.push_pull.concurrent_max,
            ),
            dead_reclaim: unusual(&config.members.dead_reclaim, &lan.members.dead_reclaim),
            snapshot: unusual(&config.snapshot, &lan.snapshot),
            packet_size: unusual(&config.packet.size, &lan.packet.size),
            protocol: unusual(&config.protocol, &lan.protocol),
            label: unusual(&config.security.label, &lan.security.label),
            queue_depth_max: unusual(&config.queues.depth_max, &lan.queues.depth_max),
            ..Settings::default()
        }
    }

    /// Whether these settings reproduce every host's configuration.
    fn is_configured_by(&self, settings: &Settings) -> bool {
        // Skip restarted hosts, which may have a different name and address.
        let first_lives = self.hosts().iter().enumerate().filter(|(_, machine)| machine.life() == 0);
        let mut made = first_lives.map(|(host, machine)| {
            let (ours, mut config) = (machine.config(), Config::lan(format!("n{host}"), address(host)));
            config.trace = ours.trace;
            config.hash_seed = ours.hash_seed;
            config.registry = ours.registry.clone();
            // Only riders send requests, so these settings do not affect a script.
            config.requests = ours.requests.clone();
            settings.apply(&mut config);
            config == *ours
        });
        made.all(|same| same)
    }
}

fn unusual<T: Clone + PartialEq>(ours: &T, usual: &T) -> Option<T> {
    (ours != usual).then(|| ours.clone())
}
