//! A host's disk, which holds the snapshot, the keyring, the registration log and the rider's log. Writes
//! may fail or tear.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{Persist, PersistId, Time};

/// How long a write takes without faults.
const WRITE_TIME: Duration = Duration::from_millis(1);

/// A host's simulated disk, which holds the state that survives a restart: the saved member list (the *snapshot*), the
/// gossip encryption keys, service registrations, and any data written by your own state machine (a
/// [`Rider`](crate::Rider)).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    /// The snapshot as it is on the disk.
    snapshot: Vec<u8>,
    /// Number of snapshot bytes that would survive a power loss.
    durable: usize,
    registry: Log,
    rider: Log,
    /// A backup of the snapshot and both logs.
    aside: Option<[Vec<u8>; 3]>,
    /// Whether the contents differ from what the last process wrote, as after a wipe or a restore from backup.
    is_other: bool,
    keyring: Vec<Bytes>,
    full: bool,
    /// How long a write takes while faults slow the disk, or else zero.
    pub(crate) delay: Duration,
    /// No write completes before this time.
    busy_until: Time,
}

/// A log whose writer is notified when a write is durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Log {
    bytes: Vec<u8>,
    /// Number of bytes that would survive a power loss.
    durable: usize,
    /// Writes that are not durable yet, oldest first, each with the length of the log after that write.
    pending: VecDeque<(PersistId, usize)>,
    /// The content before a pending replacement.
    before: Option<(PersistId, Vec<u8>)>,
}

impl Log {
    fn write(&mut self, id: PersistId, bytes: &[u8], replace: bool) {
        if replace {
            let old = std::mem::take(&mut self.bytes);
            let durable = &old[..self.durable];
            self.before = Some((id, self.before.take().map_or_else(|| durable.to_vec(), |(_, first)| first)));
            self.pending.clear();
            self.durable = 0;
        }
        self.bytes.extend_from_slice(bytes);
        self.pending.push_back((id, self.bytes.len()));
    }

    /// Marks a write, and all earlier writes, as durable.
    fn synced(&mut self, id: PersistId) {
        while let Some((of, len)) = self.pending.front().copied().filter(|(of, _)| of.0 <= id.0) {
            self.pending.pop_front();
            self.durable = len;
            self.before = self.before.take().filter(|(replaced_by, _)| *replaced_by != of);
        }
    }

    fn tear(&mut self, share: f64) {
        self.pending.clear();
        match self.before.take() {
            // Replacing a file is atomic.
            Some((_, old)) if share < 0.5 => self.bytes = old,
            Some(_) => {}
            None => {
                let loose = self.bytes.len() - self.durable;
                self.bytes.truncate(self.durable + (loose as f64 * share) as usize);
            }
        }
        self.durable = self.bytes.len();
    }

    /// The process has ended; the kernel still flushes its writes.
    fn settle(&mut self) {
        self.tear(1.0);
    }

    fn of(bytes: Vec<u8>) -> Self {
        Log { durable: bytes.len(), bytes, ..Log::default() }
    }
}

impl Disk {
    /// Performs a write that the host's node requested.
    ///
    /// # Errors
    /// The disk is full.
    pub fn write(&mut self, persist: &Persist) -> Result<(), String> {
        self.has_room()?;
        match persist {
            Persist::Append { lines, flush } => {
                self.snapshot.extend_from_slice(lines);
                if *flush {
                    self.durable = self.snapshot.len();
                }
            }
            Persist::Events { lines, .. } => {
                self.snapshot.extend_from_slice(lines);
                self.durable = self.snapshot.len();
            }
            Persist::Replace { lines } => {
                self.snapshot = lines.to_vec();
                self.durable = self.snapshot.len();
            }
            Persist::Registry { id, bytes, replace } => self.registry.write(*id, bytes, *replace),
            Persist::Keyring { keys, .. } => self.keyring = keys.to_vec(),
            _ => {}
        }
        Ok(())
    }

    /// Performs a write of the rider.
    ///
    /// # Errors
    /// The disk is full.
    pub(crate) fn write_rider(&mut self, id: PersistId, bytes: &[u8], replace: bool) -> Result<(), String> {
        self.has_room()?;
        self.rider.write(id, bytes, replace);
        Ok(())
    }

    /// Returns how long a write that starts now takes. It never overtakes a slow write.
    pub(crate) fn write_time(&mut self, now: Time) -> Duration {
        let time = WRITE_TIME.max(self.delay).max(self.busy_until.since(now));
        if time > WRITE_TIME {
            self.stall(now + time);
        }
        time
    }

    /// Makes new writes complete after `until`.
    pub(crate) fn stall(&mut self, until: Time) {
        self.busy_until = self.busy_until.max(until + Duration::from_nanos(1));
    }

    pub(crate) const fn has_fault(&self) -> bool {
        self.full || !self.delay.is_zero()
    }

    fn has_room(&self) -> Result<(), String> {
        if self.full { Err("no space left on device".into()) } else { Ok(()) }
    }

    /// Returns the bytes that your own state machine on this host (its [`Rider`](crate::Rider)) has written to the
    /// disk.
    #[must_use]
    pub fn kept_by_rider(&self) -> &[u8] {
        &self.rider.bytes
    }

    /// Returns the contents of the node's membership snapshot.
    #[must_use]
    pub fn snapshot(&self) -> &[u8] {
        &self.snapshot
    }

    /// Returns the contents of the log in which the node saves its service registrations.
    #[must_use]
    pub fn registrations(&self) -> &[u8] {
        &self.registry.bytes
    }

    /// Returns whether the disk holds a snapshot or service registrations that a restarted node can restore.
    #[must_use]
    pub fn remembers(&self) -> bool {
        !self.snapshot.is_empty() || !self.registry.bytes.is_empty()
    }

    /// Whether the content differs from what the last process wrote.
    pub(crate) const fn is_other(&self) -> bool {
        self.is_other
    }

    /// Sets the [`is_other`](Self::is_other) flag. It is cleared once a process has read the contents, or
    /// is about to overwrite them.
    pub(crate) const fn set_other(&mut self, other: bool) {
        self.is_other = other;
    }

    /// Marks a write of the node's log as durable.
    pub(crate) fn synced(&mut self, id: PersistId) {
        self.registry.synced(id);
    }

    /// Marks a write of the rider's log as durable.
    pub(crate) fn synced_rider(&mut self, id: PersistId) {
        self.rider.synced(id);
    }

    pub(crate) fn closed(&mut self) {
        self.busy_until = Time::ZERO;
        self.registry.settle();
        self.rider.settle();
    }

    /// Returns the saved gossip keys, or an empty slice if none were saved.
    #[must_use]
    pub fn keyring(&self) -> &[Bytes] {
        &self.keyring
    }

    /// Simulates a power loss, which can leave a partly written record at the end of a file. `share` is the fraction of
    /// the unflushed data that survives, from 0.0 to 1.0.
    pub fn tear(&mut self, share: f64) {
        let loose = self.snapshot.len() - self.durable;
        let kept = (loose as f64 * share.clamp(0.0, 1.0)) as usize;
        self.snapshot.truncate(self.durable + kept);
        self.durable = self.snapshot.len();
        self.registry.tear(share.clamp(0.0, 1.0));
        self.rider.tear(share.clamp(0.0, 1.0));
    }

    /// Empties the disk.
    pub fn wipe(&mut self) {
        *self = Disk { full: self.full, delay: self.delay, is_other: true, ..Disk::default() };
    }

    /// Creates an outdated backup for [`bring_back`](Self::bring_back) to restore. To make the backup look old, only
    /// the first (older) half of each append-only file is copied. Gossip keys are not backed up.
    pub fn put_aside(&mut self) {
        let half = |bytes: &[u8]| bytes[..bytes.len() / 2].to_vec();
        self.aside = Some([half(&self.snapshot), half(&self.registry.bytes), half(&self.rider.bytes)]);
    }

    /// Restores the backup made by [`put_aside`](Self::put_aside).
    pub fn bring_back(&mut self) {
        if let Some([snapshot, registry, rider]) = self.aside.take() {
            self.durable = snapshot.len();
            self.snapshot = snapshot;
            (self.registry, self.rider) = (Log::of(registry), Log::of(rider));
            self.is_other = true;
        }
    }

    /// Sets whether the disk is full, which makes all writes fail.
    pub const fn set_full(&mut self, full: bool) {
        self.full = full;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(text: &'static str, flush: bool) -> Persist {
        Persist::Append { lines: Bytes::from_static(text.as_bytes()), flush }
    }

    #[test]
    fn power_loss_spares_what_was_flushed() {
        let mut disk = Disk::default();
        disk.write(&append("clock: 1\n", true)).unwrap();
        disk.write(&append("clock: 2\n", false)).unwrap();
        disk.tear(0.5);
        assert_eq!(disk.snapshot(), b"clock: 1\ncloc");
        disk.tear(0.0);
        assert_eq!(disk.snapshot(), b"clock: 1\ncloc", "it had reached the disk");
    }

    fn register(id: u64, text: &'static str, replace: bool) -> Persist {
        let bytes = Bytes::from_static(text.as_bytes());
        Persist::Registry { id: PersistId(id), bytes, replace }
    }

    #[test]
    fn power_loss_tears_what_was_appended_and_spares_one_of_two_replacements() {
        for (share, torn, replaced) in [(0.0, "ab", "ab"), (0.4, "abc", "ab"), (1.0, "abcdef", "xy")] {
            let mut disk = Disk::default();
            disk.write(&register(0, "ab", true)).unwrap();
            disk.synced(PersistId(0));
            let mut other = disk.clone();
            disk.write(&register(1, "cdef", false)).unwrap();
            disk.tear(share);
            assert_eq!(disk.registrations(), torn.as_bytes(), "{share}");
            other.write(&register(1, "xy", true)).unwrap();
            other.tear(share);
            assert_eq!(other.registrations(), replaced.as_bytes(), "{share}");
            assert!(other.remembers());
        }
    }

    #[test]
    fn a_full_disk_refuses_and_an_old_copy_comes_back() {
        let mut disk = Disk::default();
        disk.write(&append("clock: 1\n", true)).unwrap();
        disk.write(&append("clock: 2\n", true)).unwrap();
        disk.put_aside();
        disk.set_full(true);
        assert!(disk.write(&append("clock: 3\n", true)).is_err());
        disk.bring_back();
        assert_eq!(disk.snapshot(), b"clock: 1\n");
        disk.wipe();
        assert_eq!(disk.snapshot(), b"");
    }
}
