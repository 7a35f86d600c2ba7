//! The member that this node is, and where it stands between its first join and its leave.
//!
//! # Duplicate names
//!
//! A node may publish records only under a name that is its own (`core/docs/registry.md#duplicate-names`).
//! Records carry only their owner's name, and those of a later start replace all earlier ones. Peers therefore cannot tell
//! a duplicate's records from those of a restarted member, and the duplicate itself has to hold them back.
//!
//! A node's name is in doubt if the first member list that it receives has the name at another address, or if the node
//! loses the vote. Such a node neither gossips records nor takes part in anti-entropy, and it does not announce a
//! leave. The doubt ends when the other address stops responding to pings, or when the node wins a vote. The node
//! repeats that test whenever a peer lists the name at the node's own address. The member that had the name first keeps
//! publishing throughout.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::collections::trie::Record as _;
use crate::config::Config;
use crate::context::Context;
use crate::context::notice::Notice;
use crate::interface::error::Refusal;
use crate::members::member::{Identity, Member, Versions};
use crate::members::meta::encode_meta;
use crate::members::table::{Members, Name};
use crate::members::tags::Tags;

#[derive(Clone, Debug)]
pub(crate) struct LocalMember {
    pub(crate) name: Name,
    pub(crate) addr: SocketAddr,
    pub(crate) tags: Tags,
    is_new: bool,
    is_leaving: bool,
    standing: Standing,
    has_lost_name: bool,
    is_name_vote_running: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Standing {
    /// The node has not met another member yet.
    #[default]
    Untested,
    /// The node had the name first. It keeps publishing during a vote, or a duplicate that restarts in a loop would
    /// freeze its health checks.
    Held,
    /// The name was in use when the node joined, or the node has lost a vote.
    InDoubt,
}

impl LocalMember {
    pub(crate) fn new(config: &Config) -> Self {
        LocalMember {
            name: config.name.as_str().into(),
            addr: config.advertise,
            tags: config.tags.clone(),
            is_new: true,
            is_leaving: false,
            standing: Standing::default(),
            has_lost_name: false,
            is_name_vote_running: false,
        }
    }

    /// Whether this node has never merged another member's state, in this run or an earlier one.
    pub(crate) const fn is_new(&self) -> bool {
        self.is_new
    }

    pub(crate) const fn mark_joined(&mut self) {
        self.is_new = false;
    }

    /// Whether this node has left, or is about to. That is final.
    pub(crate) const fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    pub(crate) const fn mark_leaving(&mut self) {
        self.is_leaving = true;
    }

    /// Always `false` without a registry.
    pub(crate) fn is_name_in_doubt(&self) -> bool {
        self.standing == Standing::InDoubt
    }

    /// Whether this node has lost a vote, and has not won the name back.
    pub(crate) const fn has_lost_name(&self) -> bool {
        self.has_lost_name
    }

    pub(crate) const fn is_name_vote_running(&self) -> bool {
        self.is_name_vote_running
    }

    pub(crate) const fn begin_name_vote(&mut self) {
        self.is_name_vote_running = true;
    }

    pub(crate) const fn end_name_vote(&mut self) {
        self.is_name_vote_running = false;
    }

    /// Another address claims the name.
    pub(crate) fn doubt_if_untested(&mut self, cx: &Context) {
        if self.standing == Standing::Untested {
            self.doubt(cx);
        }
    }

    fn doubt(&mut self, cx: &Context) {
        if cx.config.registry.enabled && !bug!(cx, PublishesAsDuplicate) {
            self.standing = Standing::InDoubt;
        }
    }
}

impl Members {
    pub(crate) fn own_identity(&self, config: &Config) -> Arc<Identity> {
        let mut meta = Vec::new();
        encode_meta(&self.local.tags, config, &mut meta);
        Arc::new(Identity::new(
            self.local.name.clone(),
            self.local.addr,
            meta.into(),
            Versions::ours(config.protocol),
        ))
    }

    /// What the table holds of this node.
    pub(crate) fn own_record(&self) -> Option<Member> {
        let own = self.get(&self.local.name).cloned();
        debug_assert!(own.is_some(), "the own record is put in at the start and never taken out");
        own
    }

    /// Whether another member is alive or suspect.
    pub(crate) fn others_alive(&self) -> bool {
        self.trie().live() > usize::from(!self.local.is_leaving())
    }

    /// Number of other live members with a registry.
    pub(crate) fn others_with_registry(&self) -> usize {
        let own = self.get(&self.local.name).is_some_and(Member::marked);
        self.trie().marked() - usize::from(own)
    }

    /// Whether fast failure detection is in effect (`core/docs/gossip.md#fast-failure-detection`).
    pub(crate) fn has_fast_detection(&self) -> bool {
        self.view().has_fast_detection()
    }

    /// Whether all live members have a registry, so that none is a Serf agent.
    pub(crate) fn all_have_registry(&self) -> bool {
        self.others_with_registry() + 1 >= self.trie().live()
    }

    /// Whether all live members are on the rings.
    pub(crate) fn all_on_rings(&self, cx: &Context) -> bool {
        cx.config.gossip.rings && self.view().on_rings() == self.trie().live()
    }

    /// Why a ping for another node came here.
    pub(crate) fn not_this_node(&self, node: &str) -> Refusal {
        let shares = |member: &&Member| member.addr() == self.local.addr;
        match self.known(node).filter(shares) {
            Some(_) => Refusal::SharedAddress { node: node.into(), addr: self.local.addr },
            None => Refusal::WrongNode(node.into()),
        }
    }

    /// Called after a whole message or member list is merged, so that a rival in the same list is seen first.
    pub(crate) fn establish_own_name(&mut self) {
        if self.local.standing == Standing::Untested && self.others_alive() {
            self.local.standing = Standing::Held;
        }
    }

    /// The rival has responded. If it had the name first, this node owns no keys, even before the vote has ended.
    pub(crate) fn on_rival_alive(&mut self) {
        if self.local.is_name_in_doubt() {
            self.set_duplicate(true);
        }
    }

    pub(crate) fn lose_own_name(&mut self, cx: &Context) {
        self.local.doubt(cx);
        self.local.has_lost_name = true;
        self.set_duplicate(true);
    }

    /// The rival is gone, or this node has won the vote.
    pub(crate) fn confirm_own_name(&mut self, cx: &mut Context) {
        self.local.has_lost_name = false;
        self.set_duplicate(false);
        if self.local.is_name_in_doubt() {
            self.local.standing = Standing::Held;
            cx.notices.push(Notice::OwnNameConfirmed);
        }
    }
}
