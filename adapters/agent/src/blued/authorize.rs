//! The permissions that apps need (`adapters/agent/docs/access-reference.md#permissions`).

use tidings_client::protocol::Router;

use super::routers::{Checksum, sum_of};
use super::{App, Blued};
use crate::access::{Caller, Denied, Level, Need, Resource};

fn sees_all(caller: &Caller) -> bool {
    [Resource::Node, Resource::Service].iter().all(|resource| caller.may_all(Level::Read, *resource, ""))
}

impl Blued {
    /// Authorizes the registration of an app, which replaces the one at its address at any agent.
    ///
    /// # Errors
    /// The client may not write one of their services. An app without any must be able to read some.
    pub(super) fn require_registration(&self, caller: &Caller, app: &App) -> Result<(), Denied> {
        if caller.may_all(Level::Write, Resource::Service, "") {
            return Ok(());
        }
        app.providers.iter().try_for_each(|name| caller.require(Level::Write, Resource::Service, name))?;
        caller.check_command(Need::Sees(&[Resource::Service]), "")?;
        self.require_renewal(caller, &app.addr)?;
        let routers = self.routers();
        let mut replaced = routers.iter().filter(|router| router.addrs.iter().any(|it| it.addr == app.addr));
        replaced.try_for_each(|it| {
            caller.require_by_id(Level::Write, Resource::Service, Some(&it.service), &app.addr)
        })
    }

    /// # Errors
    /// The client may not write a service of the app at this address.
    pub(super) fn require_renewal(&self, caller: &Caller, addr: &str) -> Result<(), Denied> {
        let app = self.0.apps.known(addr);
        let mut providers = app.iter().flat_map(|app| &app.providers);
        providers.try_for_each(|name| caller.require_by_id(Level::Write, Resource::Service, Some(name), addr))
    }

    /// The routers of the services that an app consumes, as far as the client may see them.
    pub(super) fn fetch_visible(&self, caller: &Caller, addr: &str) -> Option<Vec<Router>> {
        let mut routers = self.fetch(addr)?;
        if !sees_all(caller) {
            routers.retain_mut(|router| {
                router.addrs.retain(|it| caller.sees_on(&it.node, &router.service));
                router.checksum = sum_of(router.addrs.iter().map(|it| it.addr.as_str())).0.to_vec().into();
                !router.addrs.is_empty()
            });
        }
        Some(routers)
    }

    /// The checksum of what [`fetch_visible`](Self::fetch_visible) returns, given that of everything.
    pub(super) fn visible_checksum(&self, caller: &Caller, addr: &str, complete: Checksum) -> Checksum {
        if sees_all(caller) {
            return complete;
        }
        let routers = self.fetch_visible(caller, addr).unwrap_or_default();
        sum_of(routers.iter().flat_map(|router| &router.addrs).map(|it| it.addr.as_str()))
    }
}
