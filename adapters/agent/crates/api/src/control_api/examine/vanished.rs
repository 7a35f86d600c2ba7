//! Remembers the services that were unavailable and then lost their last instance.
//!
//! A shutdown deregisters a host's instances. Without this, that would resolve the alert for a service that nobody can use.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

/// After this long, a service counts as retired.
const RETENTION: Duration = Duration::from_secs(24 * 3600);
const SERVICES_MAX: usize = 1024;

/// When each service was last seen unavailable.
#[derive(Default)]
pub(crate) struct VanishedServices(BTreeMap<String, Instant>);

impl VanishedServices {
    /// Takes the services in the catalog and the unavailable ones among them. Returns those that have vanished.
    pub(crate) fn update(
        &mut self,
        listed: &BTreeSet<String>,
        unavailable: &BTreeSet<&str>,
    ) -> BTreeSet<&str> {
        self.0.retain(|name, seen| !listed.contains(name) && seen.elapsed() < RETENTION);
        // Services that come and go must not crowd out the ones that are down now.
        if self.0.len() > SERVICES_MAX / 2 {
            let mut all = Vec::from_iter(std::mem::take(&mut self.0));
            all.sort_by_key(|(_, seen)| Reverse(*seen));
            self.0.extend(all.into_iter().take(SERVICES_MAX / 2));
        }
        self.0.extend(
            unavailable.iter().take(SERVICES_MAX / 2).map(|name| ((*name).to_owned(), Instant::now())),
        );
        self.0.keys().filter(|name| !listed.contains(*name)).map(String::as_str).collect()
    }
}
