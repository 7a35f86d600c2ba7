//! Instances that only the application of an agent itself announces, on that agent.
//!
//! Other agents act on them, so no client may register one, either directly or by a forwarded catalog write.

use alloc::string::ToString;

use super::anti_entropy::reachability::NODE_UNREACHABLE;
use super::command::{Erased, RegistryCommand, RegistryError};
use super::properties;
use super::remote_write::subject;
use super::service::{Service, Text};

/// Refuses a command that touches a reserved instance or check, or the node that [properties] are about.
///
/// # Errors
/// [`RegistryError::Reserved`]: it is about something that is announced.
pub(super) fn check(reserved: &[Text], command: &RegistryCommand) -> Result<(), RegistryError> {
    if subject(command).is_some_and(|node| **node == *properties::NODE) {
        return Err(RegistryError::Reserved(properties::NODE.into()));
    }
    if defines_check(command, NODE_UNREACHABLE) {
        return Err(RegistryError::Reserved(NODE_UNREACHABLE.into()));
    }
    let is = |id: &str| reserved.iter().find(|name| name.eq_ignore_ascii_case(id));
    let of = |id: &str, service: &Service| is(id).or_else(|| is(&service.name));
    let found = match command {
        RegistryCommand::Register { id, service, .. } => of(id, service),
        RegistryCommand::RegisterCheck(spec) => is(&spec.service_id),
        RegistryCommand::Deregister(id) | RegistryCommand::Maintain { service: Some(id), .. } => is(id),
        RegistryCommand::Write(write) => {
            let service = write.service.as_ref().and_then(|(id, service)| of(id, service));
            service.or_else(|| write.checks.iter().find_map(|(_, check)| is(&check.service_id)))
        }
        RegistryCommand::Erase(erase) => match &erase.what {
            Erased::Service(id) => is(id),
            Erased::Node | Erased::Check(_) => None,
        },
        _ => None,
    };
    found.map_or(Ok(()), |name| Err(RegistryError::Reserved(name.to_string())))
}

fn defines_check(command: &RegistryCommand, id: &str) -> bool {
    match command {
        RegistryCommand::Register { checks, .. } => checks.iter().any(|spec| *spec.id == *id),
        RegistryCommand::RegisterCheck(spec) => *spec.id == *id,
        _ => false,
    }
}
