//! A check's definition as bytes: what the log keeps of it beside its record, for the next run.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::BufMut;

use crate::interface::error::Malformed;
use crate::interface::time::nanos;
use crate::registry::check::{Action, CheckSpec, Probe};
use crate::registry::interner::Interner;
use crate::registry::service::Text;
use crate::wire::msgpack::{Dialect, Reader, Writer};

pub(in crate::registry) fn write_spec(out: &mut Vec<u8>, spec: &CheckSpec) {
    let mut w = Writer::new(out, Dialect::Gossip);
    // The warning threshold is an extra element, which older versions skip.
    let warning = spec.failures_before_warning();
    w.array(9 + usize::from(warning.is_some()));
    w.str(&spec.id).str(&spec.name).str(&spec.notes).str(&spec.service_id);
    write_probe(&mut w, &spec.probe);
    w.uint(spec.success_before_passing.into()).uint(spec.failures_before_critical.into());
    w.uint(nanos(spec.deregister_after)).uint(spec.output_max as u64);
    if let Some(warning) = warning {
        w.uint(warning.into());
    }
}

/// Bytes of the encoded definition.
pub(in crate::registry) fn spec_len(spec: &CheckSpec) -> usize {
    let mut out = Vec::with_capacity(256);
    write_spec(&mut out, spec);
    out.len()
}

pub(in crate::registry) fn read_spec(
    r: &mut Reader<'_>,
    texts: &mut Interner,
) -> Result<CheckSpec, Malformed> {
    let extra = r.array_len()?.checked_sub(9).ok_or(Malformed::Empty)?;
    let mut text = |r: &mut Reader<'_>| -> Result<Text, Malformed> { Ok(texts.intern(r.str()?)) };
    let mut spec = CheckSpec {
        id: text(r)?,
        name: text(r)?,
        notes: text(r)?,
        service_id: text(r)?,
        status: None,
        probe: read_probe(r)?,
        success_before_passing: r.u32()?,
        failures_before_critical: r.u32()?,
        deregister_after: Duration::from_nanos(r.u64()?),
        output_max: usize::try_from(r.u64()?).map_err(|_| Malformed::Range)?,
    };
    match &mut spec.probe {
        Probe::Run { action, .. } if extra > 0 => {
            let inner = Box::new(Action::clone(action));
            *action = Arc::new(Action::WarnFirst { action: inner, failures_before_warning: r.u32()? });
            r.skip_many(extra - 1)?;
        }
        _ => r.skip_many(extra)?,
    }
    Ok(spec)
}

/// An array: its number, then what it needs.
fn write_probe<B: BufMut>(w: &mut Writer<'_, B>, probe: &Probe) {
    match probe {
        Probe::Ttl(ttl) => {
            w.array(2).uint(0).uint(nanos(*ttl));
        }
        Probe::Fixed => {
            w.array(1).uint(1);
        }
        Probe::Maintenance => {
            w.array(1).uint(2);
        }
        Probe::Run { interval, timeout, action } => {
            w.array(4).uint(3).uint(nanos(*interval)).uint(nanos(*timeout));
            write_action(w, action);
        }
    }
}

fn read_probe(r: &mut Reader<'_>) -> Result<Probe, Malformed> {
    let len = r.array_len()?;
    let time = |r: &mut Reader<'_>| r.u64().map(Duration::from_nanos);
    Ok(match (r.u64()?, len) {
        (0, 2) => Probe::Ttl(time(r)?),
        (1, 1) => Probe::Fixed,
        (2, 1) => Probe::Maintenance,
        (3, 4) => Probe::Run { interval: time(r)?, timeout: time(r)?, action: Arc::new(read_action(r)?) },
        _ => return Err(Malformed::Type),
    })
}

fn write_action<B: BufMut>(w: &mut Writer<'_, B>, action: &Action) {
    match action {
        Action::Http { url, method, header, body, tls_skip_verify } => {
            w.array(6).uint(0).str(url).str(method);
            w.array(header.len());
            for (name, values) in header {
                w.array(2).str(name).texts(values.iter());
            }
            w.str(body).bool(*tls_skip_verify);
        }
        Action::Tcp { address } => {
            w.array(2).uint(1).str(address);
        }
        Action::Script { args } => {
            w.array(2).uint(2).texts(args.iter());
        }
        Action::Grpc { target, tls, tls_skip_verify } => {
            w.array(4).uint(3).str(target).bool(*tls).bool(*tls_skip_verify);
        }
        Action::Alias { node, service } => {
            w.array(3).uint(4).str(node).str(service);
        }
        Action::Tuned { action, tls_server_name, disable_redirects } => {
            w.array(4).uint(5).str(tls_server_name).bool(*disable_redirects);
            write_action(w, action);
        }
        Action::Udp { address } => {
            w.array(2).uint(6).str(address);
        }
        Action::TcpTls { address, tls_server_name, tls_skip_verify } => {
            w.array(4).uint(7).str(address).str(tls_server_name).bool(*tls_skip_verify);
        }
        Action::Docker { container, args } => {
            w.array(3).uint(9).str(container).texts(args.iter());
        }
        Action::WarnFirst { action, .. } => write_action(w, action),
    }
}

fn read_list(r: &mut Reader<'_>) -> Result<Vec<String>, Malformed> {
    (0..r.array_len()?).map(|_| r.str().map(Into::into)).collect()
}

fn read_action(r: &mut Reader<'_>) -> Result<Action, Malformed> {
    let len = r.array_len()?;
    match (r.u64()?, len) {
        (5, 4) => {
            let (tls_server_name, disable_redirects) = (r.str()?.into(), r.bool()?);
            let len = r.array_len()?;
            let kind = r.u64()?;
            let action = Box::new(read_plain_action(r, kind, len)?);
            Ok(Action::Tuned { action, tls_server_name, disable_redirects })
        }
        (kind, len) => read_plain_action(r, kind, len),
    }
}

/// An action that holds no other, behind its kind.
fn read_plain_action(r: &mut Reader<'_>, kind: u64, len: usize) -> Result<Action, Malformed> {
    Ok(match (kind, len) {
        (0, 6) => Action::Http {
            url: r.str()?.into(),
            method: r.str()?.into(),
            header: (0..r.array_len()?)
                .map(|_| match r.array_len()? {
                    2 => Ok((r.str()?.into(), read_list(r)?)),
                    _ => Err(Malformed::Type),
                })
                .collect::<Result<_, _>>()?,
            body: r.str()?.into(),
            tls_skip_verify: r.bool()?,
        },
        (1, 2) => Action::Tcp { address: r.str()?.into() },
        (2, 2) => Action::Script { args: read_list(r)? },
        (3, 4) => Action::Grpc { target: r.str()?.into(), tls: r.bool()?, tls_skip_verify: r.bool()? },
        (4, 3) => Action::Alias { node: r.str()?.into(), service: r.str()?.into() },
        (6, 2) => Action::Udp { address: r.str()?.into() },
        (9, 3) => Action::Docker { container: r.str()?.into(), args: read_list(r)? },
        (7, 4) => Action::TcpTls {
            address: r.str()?.into(),
            tls_server_name: r.str()?.into(),
            tls_skip_verify: r.bool()?,
        },
        _ => return Err(Malformed::Type),
    })
}

#[cfg(test)]
mod tests {
    use std::boxed::Box;
    use std::vec;

    use super::*;

    #[test]
    fn a_definition_is_read_as_it_was_written() {
        let second = Duration::from_secs(1);
        let run = |action| Probe::Run { interval: second, timeout: 2 * second, action: Arc::new(action) };
        let probes = [
            Probe::Ttl(Duration::from_millis(1500)),
            Probe::Fixed,
            Probe::Maintenance,
            run(Action::Tcp { address: "h:1".into() }),
            run(Action::TcpTls { address: "h:1".into(), tls_server_name: "n".into(), tls_skip_verify: true }),
            run(Action::WarnFirst {
                action: Box::new(Action::Udp { address: "h:1".into() }),
                failures_before_warning: 2,
            }),
            run(Action::Script { args: vec!["sh".into(), "-c".into(), "true".into()] }),
            run(Action::Grpc { target: "h:1/s".into(), tls: true, tls_skip_verify: false }),
            run(Action::Docker { container: "db".into(), args: vec!["true".into()] }),
            run(Action::Alias { node: "n".into(), service: "s".into() }),
            run(Action::Tuned {
                action: Box::new(Action::Grpc { target: "h:1".into(), tls: true, tls_skip_verify: false }),
                tls_server_name: "n".into(),
                disable_redirects: true,
            }),
            run(Action::Http {
                url: "http://h/".into(),
                method: "PUT".into(),
                header: vec![("X-A".into(), vec!["1".into(), "2".into()]), ("Host".into(), vec![])],
                body: "b".into(),
                tls_skip_verify: true,
            }),
        ];
        for probe in probes {
            let spec = CheckSpec {
                id: "id".into(),
                name: "name".into(),
                notes: "notes".into(),
                service_id: "s".into(),
                status: None,
                probe,
                success_before_passing: 2,
                failures_before_critical: 3,
                deregister_after: 60 * second,
                output_max: 100,
            };
            let mut bytes = Vec::new();
            write_spec(&mut bytes, &spec);
            let read = read_spec(&mut Reader::new(&bytes), &mut Interner::new(1));
            assert_eq!(read, Ok(spec));
            for end in 0..bytes.len() {
                assert!(read_spec(&mut Reader::new(&bytes[..end]), &mut Interner::new(1)).is_err());
            }
        }
    }
}
