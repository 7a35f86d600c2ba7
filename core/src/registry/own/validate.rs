//! The limits of a registration that do not depend on what is registered already.

use super::register::{SERVICE_MAINTENANCE, check_of};
use crate::Config;
use crate::registry::check::{CheckSpec, Health};
use crate::registry::command::{RegistryCommand, RegistryError};
use crate::registry::encoding::{ID_MAX, RECORD_MAX};
use crate::registry::limits::{at_most, fits, spec_fits};
use crate::registry::record::{Body, Key, Kind};
use crate::registry::reserved;
use crate::registry::service::{Service, Text};

/// Bytes of an instance's ID: the ID of its maintenance check, which is longer, has to be valid as well.
const SERVICE_ID_MAX: usize = ID_MAX - SERVICE_MAINTENANCE.len();

/// Bytes of what is registered. Half the room of a record is left for what is added later, such as the
/// output of a check.
pub(super) const REGISTERED_MAX: usize = RECORD_MAX / 2;

impl RegistryCommand {
    /// Validates the command without executing it, for example to check a whole batch before applying any of it.
    /// `config` is the configuration of the node that will execute the command. That node may still reject a valid
    /// command, for example if a check refers to a service instance that is not registered.
    ///
    /// # Errors
    /// [`RegistryError::TooLarge`], [`RegistryError::Unusable`] or [`RegistryError::Reserved`].
    pub fn validate(&self, config: &Config) -> Result<(), RegistryError> {
        reserved::check(&config.registry.reserved, self)?;
        let (me, empty) = (Text::from(config.name.as_str()), Text::from(""));
        let key = |kind, id| Key::new(&me, &me, kind, id);
        match self {
            RegistryCommand::Register { id, service, checks, .. } => {
                service_fits(&key(Kind::Service, id), &Body::Service(service.clone()))?;
                checks.iter().try_for_each(|spec| {
                    let bound = CheckSpec { service_id: id.clone(), ..spec.clone() };
                    check_fits(&key(Kind::Check, &spec.id), &bound, &empty, service)
                })
            }
            RegistryCommand::RegisterCheck(spec) => {
                check_fits(&key(Kind::Check, &spec.id), spec, &empty, &Service::default())
            }
            RegistryCommand::Write(write) => {
                write.clone().into_records(&me).try_for_each(|(key, body)| fits(&key, &body, RECORD_MAX))
            }
            RegistryCommand::Configured(command) => command.validate(config),
            _ => Ok(()),
        }
    }
}

pub(super) fn service_fits(key: &Key, body: &Body) -> Result<(), RegistryError> {
    at_most("service ID", key.id.len(), SERVICE_ID_MAX)?;
    fits(key, body, REGISTERED_MAX)
}

pub(super) fn check_fits(
    key: &Key,
    spec: &CheckSpec,
    output: &Text,
    service: &Service,
) -> Result<(), RegistryError> {
    fits(key, &Body::Check(check_of(spec, Health::Critical, output, service).into()), REGISTERED_MAX)?;
    spec_fits(spec)?;
    at_most("output", spec.output_max, RECORD_MAX / 4)
}
