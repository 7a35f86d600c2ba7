//! `tidings-sim registry`: measures the service registry at scale.

use std::time::Duration;

use clap::{Args, Subcommand};

use super::churn::Churn;
use super::lasting::Lasting;
use super::{Failure, print_line};
use crate::registry::scenario::{Measured, Scenario, Story};

/// Measure how fast catalog changes spread in a large cluster with many registered services.
#[derive(Debug, Args)]
pub(super) struct Registry {
    #[command(subcommand)]
    story: ScenarioArgs,
    /// Number of hosts.
    #[arg(long, global = true, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(2..=1_000_000))]
    members: u32,
    /// Total number of service instances. Each has a TTL check.
    #[arg(long, global = true, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    services: u32,
    /// The RNG seed.
    #[arg(long, global = true, default_value_t = 1, value_parser = super::seed, allow_hyphen_values = true)]
    seed: u64,
}

#[derive(Clone, Copy, Debug, Subcommand)]
enum ScenarioArgs {
    /// Change service instances one at a time. Exits with status 1 if a change takes more than three seconds to
    /// reach 99.9% of the hosts.
    Spread {
        /// Number of changes.
        #[arg(long, default_value_t = 10)]
        changes: u32,
    },
    /// Replace instances at a steady rate, and measure the traffic and the delay.
    Churn(Churn),
    /// Measure the slowest delay of a change under each fault that never heals. Ignores `--services`.
    Lasting(Lasting),
    /// Partition the network, change instances on both sides, and then heal the partition.
    Partition {
        /// Number of hosts to cut off. Defaults to 100, or half the cluster if it has fewer than 200 hosts. Cutting off
        /// half of 10,000 hosts is slow to simulate, because each side marks all hosts on the other side as failed,
        /// which takes far more work than spreading the service changes.
        #[arg(long)]
        hosts: Option<u32>,
        /// How long the partition lasts.
        #[arg(long, default_value = "8s", value_parser = crate::span::parse)]
        lasts: Duration,
        /// Number of instances that change on each side.
        #[arg(long, default_value_t = 100)]
        changes: u32,
    },
    /// Let the TTL checks of many instances expire at the same time.
    Expiry {
        /// Number of instances whose TTL checks expire. Defaults to 5,000, or all instances if there are fewer.
        #[arg(long)]
        instances: Option<u32>,
    },
    /// Cut the power to many hosts at once and restart them with their disks intact, three times in a row.
    Storm {
        /// Number of hosts that lose power. Defaults to 100, or half the cluster if it has fewer than 200 hosts.
        #[arg(long)]
        hosts: Option<u32>,
    },
}

impl Registry {
    pub(super) fn run(&self) -> Result<(), Failure> {
        let (members, services) = (self.members as usize, self.services as usize);
        let story = match self.story {
            ScenarioArgs::Churn(churn) => return churn.run(members, services, self.seed),
            ScenarioArgs::Lasting(lasting) => return lasting.run(members, self.seed),
            ScenarioArgs::Spread { changes } => Story::Spread { changes: changes as usize },
            ScenarioArgs::Partition { hosts, lasts, changes } => {
                Story::Partition { hosts: self.some_hosts(hosts)?, lasts, changes: changes as usize }
            }
            ScenarioArgs::Expiry { instances } => {
                let instances = instances.unwrap_or(self.services.min(5_000));
                if instances > self.services {
                    return Err(format!(
                        "--instances {instances}: must not exceed --services ({})",
                        self.services
                    )
                    .into());
                }
                Story::Expiry { instances: instances as usize }
            }
            ScenarioArgs::Storm { hosts } => Story::Storm { hosts: self.some_hosts(hosts)? },
        };
        let measured = Scenario { members, services, story }.measure(self.seed);
        print_line(format_args!("{members} hosts, {services} instances, {story:?}"));
        print_line(in_words(&measured));
        let bound = Duration::from_secs(3);
        let late =
            matches!(story, Story::Spread { .. }) && measured.known[2].1.is_none_or(|needed| needed > bound);
        let missed = measured.known[3].1.is_none();
        if late || missed { Err(Failure::Found) } else { Ok(()) }
    }
}

impl Registry {
    /// Validates the requested number of hosts: at least one, and not all.
    fn some_hosts(&self, requested: Option<u32>) -> Result<usize, Failure> {
        let hosts = requested.unwrap_or((self.members / 2).min(100));
        if (1..self.members).contains(&hosts) {
            Ok(hosts as usize)
        } else {
            Err(format!("--hosts {hosts}: must be in the range 1 to {}", self.members - 1).into())
        }
    }
}

fn in_words(measured: &Measured) -> String {
    let known = measured.known.map(|(share, time)| {
        let time = time.map_or_else(|| "never".to_owned(), |time| format!("{:.2} s", time.as_secs_f64()));
        format!("{}%: {time}", share * 100.0)
    });
    let memory = measured.memory.map_or_else(|| "?".to_owned(), |bytes| format!("{} MiB", bytes >> 20));
    format!(
        "  reached    {}\n  setup      {:.1} s\n  ran        {:.1} s of virtual time in {:.1} s\n  memory     \
         {memory} peak\n  traffic    {:.0} bytes/s per host in datagrams, {:.0} bytes/s per host on streams",
        known.join(", "),
        measured.start.as_secs_f64(),
        measured.virtual_time.as_secs_f64(),
        measured.wall.as_secs_f64(),
        measured.datagram_rate,
        measured.stream_rate,
    )
}
