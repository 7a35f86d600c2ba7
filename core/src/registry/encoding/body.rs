//! Encoding of record bodies: nodes, instances and checks.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::BufMut;

use super::{ID_MAX, short};
use crate::interface::error::Malformed;
use crate::interface::lamport::LamportTime;
use crate::interface::time::nanos;
use crate::registry::check::{Check, Definition, Health};
use crate::registry::interner::Interner;
use crate::registry::node::NodeInfo;
use crate::registry::record::{Body, Kind};
use crate::registry::service::{Address, Meta, Service, Text, Weights};
use crate::wire::msgpack::{Reader, Writer};

pub(super) fn write_body<B: BufMut>(w: &mut Writer<'_, B>, body: &Body) {
    match body {
        Body::Node(node) => {
            w.array(if node.answers_dns { 8 } else { 7 }).str(&node.id).str(&node.address);
            write_pairs(w, &node.tagged_addresses);
            write_pairs(w, &node.meta);
            w.str(&node.datacenter).uint(node.claimed.0).uint(node.floor);
            if node.answers_dns {
                w.bool(true);
            }
        }
        Body::Service(service) => {
            w.array(9).str(&service.name).texts(service.tags.iter());
            write_pairs(w, &service.meta);
            w.str(&service.address).int(service.port);
            w.map(service.tagged_addresses.len());
            for (name, address) in &service.tagged_addresses {
                w.str(name).array(2).str(&address.address).int(address.port);
            }
            w.uint(service.weights.passing.into()).uint(service.weights.warning.into());
            w.bool(service.enable_tag_override);
        }
        Body::Check(check) => {
            w.array(if check.definition.is_some() { 9 } else { 8 });
            w.str(&check.name).uint(check.status as u64).str(&check.notes).str(&check.output);
            w.str(&check.service_id).str(&check.service_name).texts(check.service_tags.iter());
            w.str(&check.kind);
            if let Some(definition) = &check.definition {
                write_definition(w, definition);
            }
        }
    }
}

fn write_definition<B: BufMut>(w: &mut Writer<'_, B>, it: &Definition) {
    w.array(9).str(&it.http).str(&it.method).map(it.header.len());
    for (name, values) in &it.header {
        w.str(name).texts(values.iter());
    }
    w.str(&it.body).bool(it.tls_skip_verify).str(&it.tcp);
    for time in [it.interval, it.timeout, it.deregister_after] {
        w.uint(nanos(time));
    }
}

fn write_pairs<B: BufMut>(w: &mut Writer<'_, B>, pairs: &[(Text, Text)]) {
    w.map(pairs.len());
    for (key, value) in pairs {
        w.str(key).str(value);
    }
}

pub(super) fn read_body(r: &mut Reader<'_>, kind: Kind, texts: &mut Interner) -> Result<Body, Malformed> {
    let len = r.array_len()?;
    let (body, known) = match kind {
        Kind::Node => (Body::Node(read_node(r, texts, len > 7)?.into()), if len > 7 { 8 } else { 7 }),
        Kind::Service => (Body::Service(read_service(r, texts)?), 9),
        Kind::Check => (Body::Check(read_check(r, texts, len > 8)?.into()), if len > 8 { 9 } else { 8 }),
    };
    r.skip_many(len.checked_sub(known).ok_or(Malformed::Empty)?)?;
    Ok(body)
}

fn read_node(r: &mut Reader<'_>, texts: &mut Interner, served: bool) -> Result<NodeInfo, Malformed> {
    Ok(NodeInfo {
        id: texts.intern(r.str()?),
        address: texts.intern(r.str()?),
        tagged_addresses: read_pairs(r, texts)?,
        meta: read_pairs(r, texts)?,
        datacenter: texts.intern(r.str()?),
        claimed: LamportTime(r.u64()?),
        floor: r.u64()?,
        answers_dns: served && r.bool()?,
    })
}

fn read_service(r: &mut Reader<'_>, texts: &mut Interner) -> Result<Service, Malformed> {
    Ok(Service {
        name: texts.intern(short(r.str()?, ID_MAX)?),
        tags: read_texts(r, texts)?,
        meta: read_pairs(r, texts)?,
        address: texts.intern(r.str()?),
        port: r.i64()?,
        tagged_addresses: read_addresses(r, texts)?,
        weights: Weights { passing: r.u16()?, warning: r.u16()? },
        enable_tag_override: r.bool()?,
    })
}

fn read_check(r: &mut Reader<'_>, texts: &mut Interner, defined: bool) -> Result<Check, Malformed> {
    Ok(Check {
        name: texts.intern(r.str()?),
        status: Health::from_u8(r.u8()?).ok_or(Malformed::Range)?,
        notes: texts.intern(r.str()?),
        output: texts.intern(r.str()?),
        service_id: texts.intern(short(r.str()?, ID_MAX)?),
        service_name: texts.intern(short(r.str()?, ID_MAX)?),
        service_tags: read_texts(r, texts)?,
        kind: texts.intern(r.str()?),
        definition: if defined { Some(Box::new(read_definition(r, texts)?)) } else { None },
    })
}

fn read_definition(r: &mut Reader<'_>, texts: &mut Interner) -> Result<Definition, Malformed> {
    let extra = r.array_len()?.checked_sub(9).ok_or(Malformed::Empty)?;
    let definition = Definition {
        http: texts.intern(r.str()?),
        method: texts.intern(r.str()?),
        header: (0..r.map_len()?)
            .map(|_| Ok((texts.intern(r.str()?), read_texts(r, texts)?)))
            .collect::<Result<_, Malformed>>()?,
        body: texts.intern(r.str()?),
        tls_skip_verify: r.bool()?,
        tcp: texts.intern(r.str()?),
        interval: Duration::from_nanos(r.u64()?),
        timeout: Duration::from_nanos(r.u64()?),
        deregister_after: Duration::from_nanos(r.u64()?),
    };
    r.skip_many(extra)?;
    Ok(definition)
}

fn read_texts(r: &mut Reader<'_>, texts: &mut Interner) -> Result<Box<[Text]>, Malformed> {
    (0..r.array_len()?).map(|_| Ok(texts.intern(r.str()?))).collect()
}

fn read_pairs(r: &mut Reader<'_>, texts: &mut Interner) -> Result<Meta, Malformed> {
    let pairs: Meta = (0..r.map_len()?)
        .map(|_| Ok((texts.intern(r.str()?), texts.intern(r.str()?))))
        .collect::<Result<_, _>>()?;
    in_order(&pairs).map(|()| pairs)
}

fn read_addresses(r: &mut Reader<'_>, texts: &mut Interner) -> Result<Box<[(Text, Address)]>, Malformed> {
    let mut addresses = Vec::new();
    for _ in 0..r.map_len()? {
        let name = texts.intern(r.str()?);
        let extra = r.array_len()?.checked_sub(2).ok_or(Malformed::Empty)?;
        addresses.push((name, Address { address: texts.intern(r.str()?), port: r.i64()? }));
        r.skip_many(extra)?;
    }
    in_order(&addresses)?;
    Ok(addresses.into())
}

/// Names come in order and once, so that there is one way to write a record.
fn in_order<T>(pairs: &[(Text, T)]) -> Result<(), Malformed> {
    if pairs.is_sorted_by(|a, b| a.0 < b.0) { Ok(()) } else { Err(Malformed::Range) }
}
