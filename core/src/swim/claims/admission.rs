//! The checks that a claim must pass before it is compared with the member table.

use alloc::string::ToString;
use core::net::SocketAddr;

use crate::config::valid_name;
use crate::context::Context;
use crate::interface::error::Refusal;
use crate::interface::trace::Cause;
use crate::members::claim::AliveClaim;
use crate::members::member::Incarnation;
use crate::members::meta::foreign_datacenter;
use crate::members::table::Members;
use crate::swim::claims::incarnation_limit;

/// The refusal for a member whose meta names another datacenter.
pub(crate) fn datacenter_refusal(cx: &Context, name: &str, meta: &[u8]) -> Option<Refusal> {
    let ours = &cx.config.members.datacenter;
    let theirs = foreign_datacenter(meta, ours)?;
    Some(Refusal::Datacenter { node: name.into(), theirs: theirs.into(), ours: ours.clone() })
}

/// Whether members may have this address.
pub(crate) fn allowed(cx: &Context, addr: SocketAddr) -> bool {
    let networks = &cx.config.security.allowed;
    networks.is_empty() || networks.iter().any(|(network, bits)| within(addr.ip(), *network, *bits))
}

fn within(ip: core::net::IpAddr, network: core::net::IpAddr, bits: u8) -> bool {
    use core::net::IpAddr::{V4, V6};

    match (ip, network) {
        (V4(ip), V4(network)) => {
            (ip.to_bits() ^ network.to_bits()).checked_shr(32 - u32::from(bits)).unwrap_or(0) == 0
        }
        (V6(ip), V6(network)) => {
            (ip.to_bits() ^ network.to_bits()).checked_shr(128 - u32::from(bits)).unwrap_or(0) == 0
        }
        _ => false,
    }
}

/// Whether versions, name and address of a claim are allowed, and the table has room for it.
pub(in crate::swim) fn admit(cx: &Context, members: &Members, claim: &AliveClaim<'_>) -> Result<(), Refusal> {
    if !claim.versions.are_consistent() {
        return Err(Refusal::Version { node: claim.name.to_string() });
    }
    if claim.name.is_empty() {
        return Err(Refusal::Other("a member without a name"));
    }
    if cx.config.members.validate_names && !valid_name(claim.name) {
        return Err(Refusal::Other("a member's name contains invalid characters"));
    }
    datacenter_refusal(cx, claim.name, claim.meta).map_or(Ok(()), Err)?;
    if !allowed(cx, claim.addr) {
        return Err(Refusal::NotAllowed(claim.addr.ip()));
    }
    if members.len() >= cx.config.members.max && members.get(claim.name).is_none() {
        return Err(Refusal::Full("the table of members"));
    }
    Ok(())
}

/// Whether a member that has already departed may enter the table. The last eighth is left for live members.
pub(crate) fn admits_departed(cx: &Context, members: &Members, claim: &AliveClaim<'_>) -> bool {
    let (max, incarnation) = (cx.config.members.max, claim.incarnation);
    members.len() < max - max.div_ceil(8)
        && incarnation > 0
        && incarnation_limit::accepted_incarnation(|| 0, incarnation) == Some(incarnation)
        && admit(cx, members, claim).is_ok()
}

/// The incarnation at which a claim is accepted; refuses the claim if there is none.
pub(super) fn admit_incarnation(
    cx: &mut Context,
    members: &Members,
    name: &str,
    claimed: Incarnation,
) -> Option<Incarnation> {
    let held = || members.get(name).map_or(0, |member| member.incarnation);
    let accepted = incarnation_limit::accepted_incarnation(held, claimed);
    if let (None, Cause::Packet(source) | Cause::Stream(source)) = (accepted, &cx.cause) {
        let source = *source;
        cx.refuse(source, Refusal::Other("an implausible incarnation number"));
    }
    accepted
}
