//! Runs the members on the tokio driver, with its memory network, a paused clock and real data directories.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tempfile::TempDir;
use tidings_core::{Event, Seeds, View};
use tidings_sim::address;
use tidings_tokio::{Handle, Notice, Options, memory, node};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use super::{Network, Setup};

pub(super) struct Memory {
    runtime: Runtime,
    network: memory::Network,
    dir: TempDir,
    running: BTreeMap<usize, (Handle, JoinHandle<()>)>,
    delivered: BTreeMap<usize, Arc<Mutex<Vec<String>>>>,
}

impl Memory {
    pub(super) fn new() -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let (network, running, delivered) = Default::default();
        Memory { runtime, network, dir: tempfile::tempdir().unwrap(), running, delivered }
    }

    fn handle(&self, host: usize) -> Handle {
        self.running[&host].0.clone()
    }
}

impl Network for Memory {
    fn start(&mut self, host: usize, setup: Setup) {
        let _context = self.runtime.enter();
        let mut options = Options::default();
        options.data_dir = setup.has_data_dir.then(|| self.dir.path().join(host.to_string()));
        let (handle, mut events, task) =
            node(setup.config(host), options, self.network.host(address(host).ip())).unwrap();
        self.running.insert(host, (handle, tokio::spawn(task)));
        let delivered = self.delivered.entry(host).or_default().clone();
        tokio::spawn(async move {
            while let Some(notice) = events.next().await {
                let Notice::Event(event) = notice else { panic!("unexpected {notice:?}") };
                if let Event::User(event) = &*event {
                    delivered.lock().unwrap().push(event.name.to_string());
                }
            }
        });
    }

    fn seek(&mut self, host: usize, seeds: Seeds) {
        self.runtime.block_on(self.handle(host).seek(seeds)).unwrap();
    }

    fn join(&mut self, host: usize, via: usize) {
        self.runtime.block_on(self.handle(host).join(vec![address(via).to_string()], false)).unwrap();
    }

    fn begin_leave(&mut self, host: usize) {
        let handle = self.handle(host);
        self.runtime.spawn(async move { handle.leave_and_shutdown().await });
    }

    fn crash(&mut self, host: usize) {
        self.running.remove(&host).unwrap().1.abort();
        // The writer releases the directory.
        self.run(Duration::from_millis(1));
    }

    fn send_event(&mut self, host: usize, name: &str) {
        self.runtime.block_on(self.handle(host).user_event(name, "", false)).unwrap();
    }

    fn run(&mut self, time: Duration) {
        self.runtime.block_on(async { tokio::time::sleep(time).await });
    }

    fn view(&self, host: usize) -> View {
        View::clone(&self.handle(host).view())
    }

    fn delivered(&self, host: usize) -> Vec<String> {
        self.delivered[&host].lock().unwrap().clone()
    }
}
