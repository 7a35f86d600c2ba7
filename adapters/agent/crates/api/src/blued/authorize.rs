//! The permissions that apps need (`adapters/agent/docs/access.md#permissions`).

use tidings_agent_access::{Caller, Denied, Level, Need, Resource};
use tidings_client::protocol::Router;

use super::app::Owner;
use super::routers::{Checksum, sum_of};
use super::{App, Blued};

fn sees_all(caller: &Caller) -> bool {
    [Resource::Node, Resource::Service].iter().all(|resource| caller.may_all(Level::Read, *resource, ""))
}

impl Blued {
    /// Authorizes the registration of an app, which replaces the one at its address at any agent. Returns the app's
    /// owner, or `None` without ACLs. The caller holds the address lock.
    ///
    /// # Errors
    /// The client may not write a service of either app. An app without providers must be able to read some service,
    /// and must not replace another client's app.
    pub(super) fn require_registration(&self, caller: &Caller, app: &App) -> Result<Option<Owner>, Denied> {
        let owner = caller.token().map(|token| Owner {
            token: token.spec.name.clone(),
            address: caller.address().filter(|_| !caller.is_authenticated()),
            read_only: false,
        });
        if caller.may_all(Level::Write, Resource::Service, "") {
            return Ok(owner);
        }
        app.providers.iter().try_for_each(|name| caller.require(Level::Write, Resource::Service, name))?;
        caller.check_command(Need::Sees(&[Resource::Service]), "")?;
        self.require_renewal(caller, &app.addr)?;
        let mut replaced = self.routers();
        replaced.retain(|router| router.addrs.iter().any(|it| it.addr == app.addr));
        replaced.iter().try_for_each(|it| {
            caller.require_by_id(Level::Write, Resource::Service, Some(&it.service), &app.addr)
        })?;
        // A provider may replace any consumer. Otherwise a reader could block its address by registering first.
        let had_providers = self.0.apps.known(&app.addr).is_some_and(|before| !before.providers.is_empty());
        if !app.providers.is_empty() || had_providers || !replaced.is_empty() {
            return Ok(owner);
        }
        if let (Some(before), Some(owner)) = (self.0.apps.owner(&app.addr), &owner)
            && !before.is_same_client(owner)
        {
            caller.refuse(format_args!("permission to replace another client's app at {:?}", app.addr))?;
        }
        Ok(owner.map(|owner| Owner { read_only: caller.is_enforced(), ..owner }))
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
