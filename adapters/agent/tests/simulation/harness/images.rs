//! Copies of whole data directories, as a snapshot of a virtual machine would take them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::time::Duration;

use tidings_replica::Status;
use tidings_sim::SeededRng;

use super::{World, millis};

/// The files of a data directory, without its subdirectories.
#[derive(Clone)]
pub(crate) struct Image(BTreeMap<OsString, Vec<u8>>);

/// The disks of all hosts at one moment.
#[derive(Clone)]
pub(crate) struct Moment {
    pub(crate) time: Duration,
    pub(crate) images: BTreeMap<usize, Image>,
    /// The replica IDs of the voters, if the store was healthy.
    pub(crate) voters: Option<Vec<u64>>,
    /// The hosts of those voters, by replica ID.
    pub(crate) voter_hosts: BTreeMap<u64, usize>,
}

/// Copies all disks at random moments.
pub(super) struct Recorder {
    rng: SeededRng,
    next: Duration,
    moments: Vec<Moment>,
}

impl World {
    pub(crate) fn image(&self, host: usize) -> Image {
        let entries = self.disk(host, |disk| fs::read_dir(&disk.dir).unwrap()).map(Result::unwrap);
        Image(entries.filter_map(|entry| Some((entry.file_name(), fs::read(entry.path()).ok()?))).collect())
    }

    /// Crashes the agent, and replaces its data directory.
    pub(crate) fn restore(&mut self, host: usize, image: &Image) {
        self.wipe(host);
        self.disk(host, |disk| {
            image.0.iter().for_each(|(name, bytes)| fs::write(disk.dir.join(name), bytes).unwrap())
        });
    }

    /// Adds a host with the configuration and a copy of the disk of another. Its agent is not running yet.
    pub(crate) fn clone_host(&mut self, original: usize, name: &str) -> usize {
        let clone = self.add(name, self.hosts[original].config.clone());
        self.restore(clone, &self.image(original));
        clone
    }

    /// The replica IDs of the voters, if the store is healthy.
    pub(crate) fn voter_ids(&self) -> Option<Vec<u64>> {
        let mut ids: Vec<u64> = self
            .healthy_voters()?
            .into_iter()
            .map(|host| Some(self.status(host)?.advert.replica))
            .collect::<Option<_>>()?;
        ids.sort_unstable();
        Some(ids)
    }

    pub(crate) fn start_recording(&mut self, rng: SeededRng) {
        self.recorder = Some(Recorder { rng, next: Duration::ZERO, moments: Vec::new() });
    }

    pub(crate) fn moments(&self) -> &[Moment] {
        self.recorder.as_ref().map_or(&[], |recorder| &recorder.moments)
    }

    /// The moments are densest at the start, when the store goes through the most states.
    pub(super) fn record_disks(&mut self) {
        let time = self.shared.now();
        let Some(mut recorder) = self.recorder.take_if(|recorder| recorder.next <= time) else { return };
        let images = self.all().into_iter().map(|host| (host, self.image(host))).collect();
        let voters = self.healthy_voters().unwrap_or_default().into_iter();
        // A voter with a damaged record is not intact, and may need all others.
        let is_intact =
            |it: &Status| !it.waiting.as_ref().is_some_and(|it| it.contains("damaged last record"));
        let voter_hosts: BTreeMap<u64, usize> = voters
            .filter_map(|host| Some((self.status(host).filter(is_intact)?.advert.replica, host)))
            .collect();
        let voters = self.voter_ids().filter(|ids| ids.len() == voter_hosts.len());
        recorder.moments.push(Moment { time, images, voters, voter_hosts });
        recorder.next = time + recorder.rng.between(Duration::ZERO, millis(400) + time / 3);
        self.recorder = Some(recorder);
    }
}
