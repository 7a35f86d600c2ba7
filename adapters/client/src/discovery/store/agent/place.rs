//! Where an instance stands at its agent.

use crate::discovery::error::Error;
use crate::discovery::instance::Instance;

/// Where an instance stands at its agent.
///
/// IDs are unique there among all services. The second service that wants one gets it with its own name before it, which
/// no name or ID of ours can look like. Each registration has a check of its own: whoever registers with the same ID later
/// replaces it, and by that the earlier one learns of it, and what it must not remove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InstanceKey {
    pub(crate) service: String,
    /// The ID at the agent.
    pub(crate) id: String,
    /// The agent asks for its health, rather than wait for signs of life.
    pub(crate) is_asked: bool,
    /// Tells the registration from others with this ID.
    registration: u32,
}

impl InstanceKey {
    /// `is_taken`: another service has the instance's ID at the agent.
    pub(crate) fn of(instance: &Instance, is_taken: bool) -> InstanceKey {
        let Instance { service, id, .. } = instance;
        let id = if is_taken { format!("{service}/{id}") } else { id.clone() };
        // Half of the number will do, and people see it.
        let registration = instance.registration as u32;
        InstanceKey { service: service.clone(), id, is_asked: instance.health_url.is_some(), registration }
    }

    pub(crate) fn lease(&self) -> String {
        let kind = if self.is_asked { "http" } else { "ttl" };
        format!("{kind}/{:x}/{}/{}", self.registration, self.service, self.id)
    }

    /// From the text of a lease.
    pub(crate) fn parse(lease: &str) -> Result<InstanceKey, Error> {
        let [kind, registration, service, id] = lease.splitn(4, '/').collect::<Vec<_>>()[..] else {
            return Err(Error::Gone);
        };
        let registration = u32::from_str_radix(registration, 16).map_err(|_| Error::Gone)?;
        Ok(InstanceKey {
            service: service.to_owned(),
            id: id.to_owned(),
            is_asked: kind == "http",
            registration,
        })
    }

    pub(crate) fn check(&self) -> String {
        format!("service:{}:{}:{:08x}", self.id, self.service, self.registration)
    }
}

/// The ID that an instance was registered with.
pub(crate) fn own_id(service: &str, id: String) -> String {
    let own =
        id.strip_prefix(service).and_then(|rest| rest.strip_prefix('/')).filter(|rest| !rest.is_empty());
    own.map(str::to_owned).unwrap_or(id)
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    quickcheck! {
        fn a_lease_says_where_its_instance_stands(service: String, id: String, registration: u64, is_taken: bool) -> bool {
            let (service, id) = (service.replace('/', "-"), format!("{}.", id.replace('/', "-")));
            let place = InstanceKey::of(&Instance { registration, ..Instance::new(&*service, &*id, "", 0) }, is_taken);
            InstanceKey::parse(&place.lease()).unwrap() == place && own_id(&service, place.id) == id
        }

        fn no_lease_does_harm(text: String) -> bool {
            let _ = InstanceKey::parse(&text);
            true
        }
    }
}
