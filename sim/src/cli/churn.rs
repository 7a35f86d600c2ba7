//! `tidings-sim registry churn`: the traffic and the delay of a rolling deploy.

use std::time::Duration;

use clap::Args;
use tidings_core::Metrics;
use tidings_core::registry::record::{Key, Kind};

use super::{Failure, print_line};
use crate::harness::cluster::Cluster;
use crate::net::HostId;
use crate::registry::Registration;

const TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// Long enough for members to learn whether the network loses packets.
const IDLE: Duration = Duration::from_secs(20);
/// Replacements in the first seconds are not measured.
const WARM_UP_SECONDS: usize = 3;
const STEP: Duration = Duration::from_millis(2);
const WITHIN: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct Churn {
    /// Replacements per second.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=500))]
    rate: u32,
    /// Number of replacements to measure.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    changes: u32,
    /// Packet loss in percent.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=50))]
    loss_percent: u32,
    /// Use only ring gossip, as a cluster does while it has a member of release 0.4.0.
    #[arg(long)]
    no_batches: bool,
}

impl Churn {
    pub(super) fn run(self, members: usize, instances: usize, seed: u64) -> Result<(), Failure> {
        let instance = |number: usize| Registration::of(&name(number)).ttl(TTL);
        let host_of = |number: usize| (number + number / instances) % members;
        let plan = Cluster::lan(members).seed(seed).keep_events(false).registry();
        let mut cluster =
            plan.configure(|host, config| config.suspicion.fast = host > 0 || !self.no_batches).start();
        cluster.have_registered(|host| (host..instances).step_by(members).map(instance).collect());
        cluster.loss(f64::from(self.loss_percent) / 100.0).run(IDLE);
        let idle = traffic(&cluster).map(|count| count / IDLE.as_secs_f64());

        let (first, period) = (WARM_UP_SECONDS * self.rate as usize, Duration::from_secs(1) / self.rate);
        let (end, start) = (first + self.changes as usize, cluster.now());
        let (mut next, mut before) = (0, (start, [0.0; 2]));
        // New instances, each with its time and the first host that may still lack it.
        let (mut spreading, mut delays) = (Vec::new(), Vec::new());
        while next < end || !spreading.is_empty() {
            if next < end && cluster.now() >= start + period * next as u32 {
                if next == first {
                    before = (cluster.now(), traffic(&cluster));
                }
                cluster.register(host_of(instances + next), instance(instances + next));
                cluster.deregister(host_of(next), &name(next));
                spreading.extend((next >= first).then_some((instances + next, cluster.now(), 0)));
                next += 1;
            }
            let now = cluster.run(STEP).now();
            spreading.retain_mut(|(number, since, host)| {
                *host +=
                    (*host..members).take_while(|at| has(&cluster, *at, host_of(*number), *number)).count();
                delays.extend((*host == members).then(|| now.since(*since)));
                *host < members
            });
            if spreading
                .first()
                .is_some_and(|(number, since, _)| *number < next || now.since(*since) > WITHIN)
            {
                print_line(
                    "an instance did not reach all hosts within 10 minutes, or before it was replaced",
                );
                return Err(Failure::Found);
            }
        }
        delays.sort_unstable();
        let (after, seconds) = (traffic(&cluster), cluster.now().since(before.0).as_secs_f64());
        let [packets, bytes] = [0, 1]
            .map(|i| (after[i] - before.1[i] - idle[i] * seconds) / members as f64 / f64::from(self.changes));
        print_line(format_args!(
            "{members} hosts, {instances} instances, {} replacements per second\n  traffic    {packets:.2} packets and \
             {bytes:.0} bytes per host and replacement\n  reached    all hosts in {:?} (median), at most {:?}",
            self.rate,
            delays[delays.len() / 2],
            delays[delays.len() - 1],
        ));
        Ok(())
    }
}

fn name(number: usize) -> String {
    format!("instance-{number}")
}

fn has(cluster: &Cluster, at: HostId, owner: HostId, number: usize) -> bool {
    let owner = cluster.host(owner).name();
    let key = Key { owner: owner.into(), node: owner.into(), kind: Kind::Service, id: name(number).into() };
    cluster.host(at).node().is_some_and(|node| node.registry().get(&key).is_some())
}

/// The datagrams that all hosts have sent, and their bytes.
fn traffic(cluster: &Cluster) -> [f64; 2] {
    let sum = |count: fn(&Metrics) -> u64| {
        cluster.hosts().iter().filter_map(|host| host.node()).map(|node| count(node.metrics())).sum::<u64>()
            as f64
    };
    [sum(|it| it.datagrams_out), sum(|it| it.datagram_bytes_out)]
}
