//! Crashes and restarts.

use std::net::SocketAddr;
use std::sync::Arc;

use super::RestartMode;
use super::inject::{Effect, Injector};
use super::plan::Undo;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rng::SeededRng;

/// Number of members through which a restarted host joins.
pub(super) const CONTACTS: usize = 3;
/// RNG substream that selects those members.
const CONTACT_PICKS: u64 = 1 << 32;

impl<R> Injector<'_, R> {
    /// Ends a host's process, or cuts its power if `powered` is false, and schedules a restart for the end of the
    /// fault.
    pub(super) fn crash(&mut self, host: HostId, comes_back: RestartMode, powered: bool) {
        if self.hosts[host].node.is_none() || self.stops(host) {
            return;
        }
        let mut draw = self.draw().part(CONTACT_PICKS + host as u64);
        let contacts = self.choose_contacts(host, &mut draw);
        let disk = &mut self.hosts[host].disk;
        if comes_back == RestartMode::OldState {
            disk.put_aside();
        }
        if !powered {
            disk.tear(draw.unit());
        }
        self.effects.push(Effect::Stop { host, powered });
        self.planned().undo.push(Undo::Restart { host, comes_back, contacts });
    }

    /// The members through which a restarted host joins.
    pub(super) fn contacts(&self, host: HostId) -> Vec<HostId> {
        self.choose_contacts(host, &mut self.draw().part(CONTACT_PICKS + host as u64))
    }

    fn choose_contacts(&self, host: HostId, draw: &mut SeededRng) -> Vec<HostId> {
        let mut contacts = draw.choose(self.hosts.len(), CONTACTS + 1);
        contacts.retain(|contact| *contact != host);
        contacts
    }

    /// Whether the fault has just ended a host's process.
    fn stops(&self, of: HostId) -> bool {
        self.effects.iter().any(|effect| matches!(effect, Effect::Stop { host, .. } if *host == of))
    }

    /// Restarts a host after its fault, if the mode allows.
    pub(super) fn bring_back(&mut self, host: HostId, comes_back: RestartMode, contacts: Vec<HostId>) {
        let machine = &mut self.hosts[host];
        if machine.node.is_some() {
            return;
        }
        match comes_back {
            RestartMode::Never => return,
            RestartMode::WithState => {}
            RestartMode::Afresh => machine.disk.wipe(),
            RestartMode::OldState => machine.disk.bring_back(),
            RestartMode::NewAddress => {
                machine.disk.wipe();
                let old = machine.config.advertise;
                let moved = SocketAddr::new(old.ip(), old.port().wrapping_add(1).max(1));
                Arc::make_mut(&mut machine.config).advertise = moved;
                self.net.addresses.remove(&old);
            }
            RestartMode::NewName => {
                machine.disk.wipe();
                rename(machine);
            }
        }
        self.effects.push(Effect::Restart { host, contacts });
    }
}

/// Gives a stopped host a name that it has never had, such as `n3~1`.
pub(super) fn rename<R>(machine: &mut Host<R>) {
    let name = format!("{}~{}", machine.name().split('~').next().unwrap_or_default(), machine.life);
    Arc::make_mut(&mut machine.config).name = name;
}
