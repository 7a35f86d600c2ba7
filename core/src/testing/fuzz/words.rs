//! Decodes the values and commands of a script from fuzzer input.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;

use super::setting::address;
use crate::interface::command::{Command, KeyCommand, QueryParams};
use crate::interface::event::QueryId;
use crate::registry::check::{Check, CheckSpec, Health, Probe};
use crate::registry::command::{Erase, Erased, RegistryCommand, Write};
use crate::registry::node::NodeInfo;
use crate::registry::service::Service;
use crate::requests::RequestCommand;

/// The bytes a script is read from. Behind the end there are zeroes.
pub(super) struct Script<'a>(pub(super) &'a [u8]);

impl<'a> Script<'a> {
    pub(super) fn byte(&mut self) -> u8 {
        self.0.split_off_first().copied().unwrap_or(0)
    }

    /// Bytes with a two-byte length prefix.
    pub(super) fn bytes(&mut self) -> &'a [u8] {
        let len = usize::from(u16::from_be_bytes([self.byte(), self.byte()]));
        let (bytes, rest) = self.0.split_at(len.min(self.0.len()));
        self.0 = rest;
        bytes
    }

    pub(super) fn name(&mut self) -> String {
        match self.byte() {
            0 => "fuzzed".to_owned(),
            n if n < 0xf0 => format!("m{}", n % 24),
            _ => String::from_utf8_lossy(self.bytes()).into_owned(),
        }
    }

    /// From an instant to more than a day, short spans more often.
    pub(super) fn span(&mut self) -> Duration {
        let (scale, n) = (self.byte(), u64::from(self.byte()));
        Duration::from_millis(n << (scale % 20))
    }

    pub(super) fn address(&mut self) -> SocketAddr {
        address(7946 + u16::from(self.byte() % 24))
    }
}

/// Removes one pending item.
pub(super) fn pick<T: Copy>(waiting: &mut Vec<T>, script: &mut Script<'_>) -> Option<T> {
    let nth = usize::from(script.byte());
    if waiting.is_empty() { None } else { Some(waiting.swap_remove(nth % waiting.len())) }
}

/// A command of the application; `queries` may still be answered.
pub(super) fn command(script: &mut Script<'_>, queries: &mut Vec<QueryId>) -> Command {
    let payload = |script: &mut Script<'_>| Bytes::copy_from_slice(script.bytes());
    match script.byte() % 12 {
        0 => Command::Join { addresses: vec![script.name(), format!("{}", script.address())], replay: false },
        1 => Command::Rejoin { addresses: vec![format!("{}", script.address())] },
        2 => Command::Leave,
        3 => {
            let (node, how) = (script.name(), script.byte());
            let prune = how & 1 == 1;
            if how & 2 == 2 { Command::Remove { node, prune } } else { Command::ForceLeave { node, prune } }
        }
        4 => {
            let (name, payload) = (script.name(), payload(script));
            Command::UserEvent { name, payload, coalesce: script.byte() & 1 == 1 }
        }
        5 => Command::Query(Box::new(QueryParams {
            name: script.name(),
            payload: payload(script),
            nodes: (0..script.byte() % 3).map(|_| script.name()).collect(),
            tags: (0..script.byte() % 2).map(|_| (script.name(), script.name())).collect(),
            ack: script.byte() & 1 == 1,
            relay_factor: script.byte() % 8,
            timeout: script.span(),
        })),
        6 => match pick(queries, script) {
            Some(id) => Command::Respond { id, payload: payload(script) },
            None => Command::Leave,
        },
        7 => Command::UpdateTags {
            delete: vec![script.name()],
            set: vec![(script.name(), script.name())],
            replace: script.byte() & 1 == 1,
        },
        8 => Command::Keys(match script.byte() % 4 {
            0 => KeyCommand::Install(payload(script)),
            1 => KeyCommand::Use(payload(script)),
            2 => KeyCommand::Remove(payload(script)),
            _ => KeyCommand::List,
        }),
        9 if script.byte() & 1 == 1 => Command::Request(RequestCommand::Ask {
            member: script.name(),
            body: payload(script),
            within: script.span(),
        }),
        _ => Command::Registry(Box::new(registry_command(script))),
    }
}

fn registry_command(script: &mut Script<'_>) -> RegistryCommand {
    let id = script.name().as_str().into();
    match script.byte() % 8 {
        0 => {
            let service = Service { name: script.name().as_str().into(), ..Service::default() };
            let checks = (0..script.byte() % 3).map(|_| check(script)).collect();
            RegistryCommand::Register { id, service, checks, replace_checks: script.byte() & 1 == 1 }
        }
        1 => RegistryCommand::RegisterCheck(check(script)),
        2 => RegistryCommand::Deregister(id),
        3 => RegistryCommand::DeregisterCheck(id),
        4 => RegistryCommand::Report {
            check: id,
            status: Health::from_u8(script.byte() % 3).unwrap_or_default(),
            output: String::from_utf8_lossy(script.bytes()).into_owned(),
        },
        5 => RegistryCommand::Write(Write {
            node: script.name().as_str().into(),
            info: (script.byte() & 1 == 1).then(|| NodeInfo { address: id.clone(), ..NodeInfo::default() }),
            service: (script.byte() & 1 == 1).then(|| (id.clone(), Service::default())),
            checks: (0..script.byte() % 3)
                .map(|_| (script.name().as_str().into(), Check::default()))
                .collect(),
        }),
        6 => RegistryCommand::Erase(Erase {
            node: script.name().as_str().into(),
            what: match script.byte() % 3 {
                0 => Erased::Node,
                1 => Erased::Service(id),
                _ => Erased::Check(id),
            },
        }),
        _ => RegistryCommand::Maintain {
            service: (script.byte() & 1 == 1).then_some(id),
            reason: (script.byte() & 1 == 1).then(|| script.name()),
        },
    }
}

fn check(script: &mut Script<'_>) -> CheckSpec {
    CheckSpec {
        id: script.name().as_str().into(),
        name: "check".into(),
        notes: "".into(),
        service_id: if script.byte() & 1 == 0 { "".into() } else { script.name().as_str().into() },
        status: Health::from_u8(script.byte() % 4),
        probe: Probe::Ttl(script.span()),
        success_before_passing: script.byte().into(),
        failures_before_critical: script.byte().into(),
        deregister_after: script.span(),
        output_max: script.byte().into(),
    }
}
