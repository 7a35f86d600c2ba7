//! Service IDs and check IDs at an agent.

use crate::discovery::error::Error;
use crate::discovery::instance::Instance;

/// Identifies an instance at its agent.
///
/// An agent's IDs are unique across services. A second service with the same ID gets `SERVICE/ID`, which no valid name or
/// ID can equal. Each registration has its own check. A later registration with the same ID replaces that check, which
/// shows the earlier one that it was replaced and must not deregister.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InstanceKey {
    pub(crate) service: String,
    /// The ID at the agent.
    pub(crate) id: String,
    /// The agent sends health probes instead of expecting heartbeats.
    pub(crate) is_probed: bool,
    /// Distinguishes registrations with this ID.
    registration: u32,
}

impl InstanceKey {
    /// `is_taken`: another service has the instance's ID at the agent.
    pub(crate) fn of(instance: &Instance, is_taken: bool) -> InstanceKey {
        let Instance { service, id, .. } = instance;
        let id = if is_taken { format!("{service}/{id}") } else { id.clone() };
        // 32 bits are enough, and users see the number.
        let registration = instance.registration as u32;
        InstanceKey { service: service.clone(), id, is_probed: instance.health_url.is_some(), registration }
    }

    pub(crate) fn lease(&self) -> String {
        let kind = if self.is_probed { "http" } else { "ttl" };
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
            is_probed: kind == "http",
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
        fn a_lease_contains_its_instance_key(service: String, id: String, registration: u64, is_taken: bool) -> bool {
            let (service, id) = (service.replace('/', "-"), format!("{}.", id.replace('/', "-")));
            let instance_key = InstanceKey::of(&Instance { registration, ..Instance::new(&*service, &*id, "", 0) }, is_taken);
            InstanceKey::parse(&instance_key.lease()).unwrap() == instance_key && own_id(&service, instance_key.id) == id
        }

        fn no_lease_does_harm(text: String) -> bool {
            let _ = InstanceKey::parse(&text);
            true
        }
    }
}
