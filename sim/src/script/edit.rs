//! Script edits that reduce the members, the duration or the settings.

use std::time::Duration;

use super::{Script, Settings};
use crate::faults::Pick;

impl Script {
    /// All picks in faults, tasks, variants, the core and the registry.
    fn picks(&mut self) -> impl Iterator<Item = &mut Pick> {
        let faults = self.fault.iter_mut().flat_map(|fault| fault.what.picks());
        let work = self.work.iter_mut().flat_map(|work| work.what.picks());
        let variants = self.variant.iter_mut().map(|variant| &mut variant.members);
        let core = self.core.iter_mut().map(|core| &mut core.members);
        let registry = self.registry.iter_mut().map(|registry| &mut registry.members);
        faults.chain(work).chain(variants).chain(core).chain(registry)
    }

    /// Sets the cluster size. A pick of more members than exist still selects all.
    pub(crate) fn resize(&mut self, members: usize) {
        self.members = members;
        for pick in self.picks() {
            if let Pick::Random(count) = pick {
                *count = (*count).min(members);
            }
        }
    }

    /// Ends the fault phase at `time`, and removes the faults and work that would begin later.
    pub(crate) fn end_at(&mut self, time: Duration) {
        self.time = time;
        self.fault.retain(|fault| fault.at <= time);
        self.work.retain(|work| work.at <= time);
    }

    /// The highest member number that the script names explicitly.
    pub(crate) fn most_named(&self) -> Option<usize> {
        let highest = |pick: &mut Pick| match pick {
            Pick::These(hosts) => hosts.iter().max().copied(),
            _ => None,
        };
        self.clone().picks().filter_map(highest).max()
    }
}

impl Settings {
    /// The keys that are set.
    pub(crate) fn keys(&self) -> Vec<String> {
        toml::Table::try_from(self)
            .map(|table| table.into_iter().map(|(key, _)| key).collect())
            .unwrap_or_default()
    }

    /// A copy of the settings with `key` unset.
    pub(crate) fn without(&self, key: &str) -> Settings {
        let less = toml::Table::try_from(self).ok().and_then(|mut table| {
            table.remove(key);
            table.try_into().ok()
        });
        less.unwrap_or_else(|| self.clone())
    }
}
