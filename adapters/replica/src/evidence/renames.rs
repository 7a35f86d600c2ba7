//! How claims to a node name change a replica's notes. [`names`](crate::permissions::names) explains the protocol.

use std::collections::BTreeMap;

use tidings_core::Malformed;
use tidings_core::wire::msgpack::Reader;

use super::notes::{NOTED_MAX, Name, Notes};
use crate::codec::{Out, read_array, read_list, read_name};
use crate::types::Membership;

/// The renames that may not have finished. Losing these notes is safe, but leaves the operator fewer ways out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Renames {
    /// This replica's claims that have not completed, oldest first.
    pub(crate) claims: Vec<Name>,
    /// The node that this replica takes over from. While it is set, any doubt about the log is due to that alone.
    pub(crate) former: Option<String>,
    /// For each other replica whose claim is not known to be complete, the name that the claim has replaced.
    pub(crate) displaced: BTreeMap<u64, Option<Name>>,
}

impl Notes {
    /// Records a claim that this replica is about to send.
    pub(crate) fn begin_claim(&mut self, claim: &Name, from: &str, is_in_doubt: bool) {
        let Renames { claims, former, .. } = &mut self.renames;
        if !claims.contains(claim) {
            claims.drain(..(claims.len() + 1).saturating_sub(NOTED_MAX));
            claims.push(claim.clone());
        }
        if !is_in_doubt || former.is_some() {
            *former = Some(from.to_owned());
        }
    }

    /// Like the next two functions, this returns false if it has changed nothing and the name is not in effect.
    pub(crate) fn complete_claim(&mut self, me: u64, claim: &Name, is_member: impl Fn(u64) -> bool) -> bool {
        let is_set = self.set_name(me, claim.clone(), is_member);
        self.renames.claims.retain(|_| !is_set);
        is_set
    }

    /// Accepts another replica's claim, unless a later one is known.
    pub(crate) fn accept_claim(
        &mut self,
        replica: u64,
        claim: &Name,
        is_member: impl Fn(u64) -> bool,
    ) -> bool {
        let known = self.names.get(&replica).cloned();
        if known.as_ref() == Some(claim) {
            return true;
        }
        let is_latest = known.as_ref().is_none_or(|it| it.generation < claim.generation);
        let is_set = is_latest && self.set_name(replica, claim.clone(), is_member);
        self.renames.displaced.extend(is_set.then_some((replica, known)));
        is_set
    }

    /// Takes the name under which another replica runs. Its claim can then no longer be withdrawn.
    pub(crate) fn adopt_name(&mut self, replica: u64, name: Name, is_member: impl Fn(u64) -> bool) -> bool {
        self.names.get(&replica).is_none_or(|it| it.generation <= name.generation)
            && self.set_name(replica, name, is_member)
    }

    /// A member whose node the membership does not have yet, and that node.
    pub(crate) fn unlisted_name(
        &self,
        membership: &Membership,
        includes_claims: bool,
    ) -> Option<(u64, String)> {
        membership.nodes().find_map(|(id, listed)| {
            let name = self.names.get(id).filter(|name| name.node != *listed)?;
            (includes_claims || !self.renames.displaced.contains_key(id)).then(|| (*id, name.node.clone()))
        })
    }

    /// Undoes [`accept_claim`](Self::accept_claim), and returns whether the claim is gone. `before` is the claimant's last
    /// complete name, which the membership may no longer list.
    pub(crate) fn withdraw_claim(&mut self, replica: u64, claim: &Name, before: &Name) -> bool {
        let Some(known) = self.names.get_mut(&replica).filter(|known| *known == claim) else { return true };
        let Some(displaced) = self.renames.displaced.remove(&replica) else { return false };
        *known = displaced.unwrap_or_else(|| before.clone());
        true
    }
}

impl Renames {
    pub(super) fn write(&self, w: &mut Out<'_>) {
        w.array(self.claims.len());
        self.claims.iter().for_each(|name| name.write(w.array(2)));
        match &self.former {
            Some(node) => w.str(node),
            None => w.nil(),
        };
        w.array(self.displaced.len());
        for (replica, name) in &self.displaced {
            w.array(2).uint(*replica);
            match name {
                Some(name) => name.write(w.array(2)),
                None => _ = w.nil(),
            }
        }
    }

    pub(super) fn read(r: &mut Reader<'_>) -> Result<Renames, Malformed> {
        let name = |r: &mut Reader<'_>| read_array(r, 2).and_then(|()| Name::read(r));
        Ok(Renames {
            claims: read_list(r, NOTED_MAX, name)?,
            former: if r.take_nil() { None } else { Some(read_name(r)?) },
            displaced: read_list(r, NOTED_MAX, |r| {
                read_array(r, 2)?;
                Ok((r.u64()?, if r.take_nil() { None } else { Some(name(r)?) }))
            })?,
        })
    }
}
