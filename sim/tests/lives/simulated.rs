//! Runs the members in the simulator, with all its invariants.

use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::{Command, Event, Restored, Seeds, View};
use tidings_sim::{Checks, Cluster, FaultKind, Start};

use super::{Network, Setup};

pub(super) struct Simulated(Cluster);

impl Simulated {
    pub(super) fn new(seed: u64) -> Self {
        let mut cluster = Cluster::lan(1).seed(seed).traced().alone().start();
        cluster.watch_from_now(Checks::new());
        cluster.crash(0);
        Simulated(cluster)
    }

    pub(super) fn saved(&self, host: usize) -> Vec<(String, SocketAddr)> {
        Restored::read(self.0.host(host).disk().snapshot(), true, usize::MAX).alive
    }

    /// Drops all packets for a while.
    pub(super) fn cut_off_all(&mut self, time: Duration) {
        self.0.trouble(time, FaultKind::Loss { rate: 1.0, links: Default::default() }).run(time);
    }
}

impl Network for Simulated {
    fn start(&mut self, host: usize, setup: Setup) {
        let mut config = setup.config(host);
        (config.trace, config.snapshot, config.rejoin_after_leave) = (true, setup.has_data_dir, true);
        config.members.remember_failed = true;
        if host == self.0.hosts().len() {
            self.0.add(config);
        } else {
            self.0.reconfigure(host, |old| *old = config);
        }
        let saved = self.saved(host);
        self.0.start(host, if setup.has_data_dir { Start::Restored } else { Start::Fresh });
        if setup.has_data_dir {
            // The drivers do the same.
            let mut seeds = Seeds::new(
                saved.iter().map(|(name, addr)| format!("{name}/{addr}")),
                Duration::from_secs(30),
            );
            seeds.former_members = true;
            self.seek(host, seeds);
        }
    }

    fn seek(&mut self, host: usize, seeds: Seeds) {
        self.0.command(host, Command::Seek(seeds));
    }

    fn join(&mut self, host: usize, via: usize) {
        self.0.join(host, &[via]);
    }

    fn begin_leave(&mut self, host: usize) {
        self.0.leave(host);
    }

    fn crash(&mut self, host: usize) {
        self.0.crash(host);
    }

    fn send_event(&mut self, host: usize, name: &str) {
        self.0.event(host, name, b"");
    }

    fn run(&mut self, time: Duration) {
        self.0.run(time);
    }

    fn view(&self, host: usize) -> View {
        self.0.host(host).node().unwrap().view()
    }

    fn delivered(&self, host: usize) -> Vec<String> {
        let name = |event: &Event| if let Event::User(it) = event { Some(it.name.to_string()) } else { None };
        self.0.host(host).events().iter().filter_map(|(_, event)| name(event)).collect()
    }
}
