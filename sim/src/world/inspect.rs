//! Inspects the state of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;

use tidings_core::{
    CommandError, Event, Member, MemberEventKind, Reply, State, Status, Tags, Time, Token, UserEvent, View,
};

use super::World;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;

impl<R: Rider> World<R> {
    /// Returns the host with the given ID.
    ///
    /// # Panics
    /// If there is no such host.
    #[must_use]
    pub fn host(&self, host: HostId) -> &Host<R> {
        &self.hosts[host]
    }

    /// The name of the host that listens on or dials from an address. Falls back to the address itself.
    pub(crate) fn name_at(&self, addr: SocketAddr) -> String {
        // A stream's source port differs from the port that its host listens on.
        self.host_at(addr).map_or_else(|| addr.to_string(), |host| self.hosts[host].name().to_owned())
    }

    /// The host with this address, or else with the same IP address, since streams use other source ports.
    pub(crate) fn host_at(&self, addr: SocketAddr) -> Option<HostId> {
        let by_ip = || self.hosts.iter().position(|host| host.addr().ip() == addr.ip());
        self.net().addresses.get(&addr).copied().or_else(by_ip)
    }

    /// Returns a host's reply to an earlier command, or `None` if there is no reply yet. `token` is the value that
    /// [`command`](Self::command) returned.
    #[must_use]
    pub fn reply(&self, host: HostId, token: Token) -> Option<&Result<Reply, CommandError>> {
        self.hosts[host].replies.get(&token).map(|(_, result)| result)
    }

    /// Returns the hosts whose processes are running.
    #[must_use]
    pub fn living(&self) -> Vec<HostId> {
        (0..self.hosts.len()).filter(|host| self.hosts[*host].node.is_some()).collect()
    }

    /// Looks up one host in another host's member list. `at` is the observing host, and `of` is the host to look up.
    /// Returns `None` if the observer is not running or does not know that host.
    #[must_use]
    pub fn member(&self, at: HostId, of: HostId) -> Option<Member> {
        self.hosts[at].node.as_ref()?.view().get(&self.hosts[of].config.name).cloned()
    }

    /// Returns the membership status, such as alive or failed, that one host reports to its application for another
    /// host. `at` is the observing host, and `of` is the host to look up. Returns `None` if the observer is not running
    /// or does not know that host.
    #[must_use]
    pub fn status(&self, at: HostId, of: HostId) -> Option<Status> {
        self.member(at, of).map(|member| member.status())
    }

    /// Returns the state, such as alive or suspect, that one host's failure detector has for another host. `at` is the
    /// observing host, and `of` is the host to look up. Returns `None` if the observer is not running or does not know
    /// that host.
    #[must_use]
    pub fn state(&self, at: HostId, of: HostId) -> Option<State> {
        self.member(at, of).map(|member| member.state())
    }

    /// Returns whether one host has the given status in the member lists of all other running hosts. `of` is the host
    /// to look up. If `status` is `None`, checks that the host is in none of those lists. Returns `false` if no other
    /// host is running.
    #[must_use]
    pub fn all_hold(&self, of: HostId, status: Option<Status>) -> bool {
        let mut others = self.living().into_iter().filter(|at| *at != of).peekable();
        others.peek().is_some() && others.all(|at| self.status(at, of) == status)
    }

    /// Returns whether the member lists of all running hosts match, and show exactly the running hosts as alive.
    /// Returns `false` if no host is running.
    #[must_use]
    pub fn converged(&self) -> bool {
        self.agreement().is_ok()
    }

    /// Like [`converged`](Self::converged), but returns details for an assertion message.
    ///
    /// # Errors
    /// The first disagreement found. It is also an error if none of the hosts is running.
    pub fn agreement(&self) -> Result<(), Disagreement> {
        self.agreement_among(&self.living())
    }

    /// Checks that a group of hosts has converged, ignoring any that are not running. Their member lists must match,
    /// and must show exactly the group's running hosts as alive.
    ///
    /// # Errors
    /// The first disagreement found. It is also an error if none of the hosts is running.
    pub fn agreement_among(&self, hosts: &[HostId]) -> Result<(), Disagreement> {
        self.agreement_with(hosts, equal)
    }

    /// Like [`agreement_among`](Self::agreement_among), but ignores differences in members' tags and incarnations (the
    /// version numbers of their entries). Use it for runs with forged messages.
    ///
    /// Forged messages can make these differences permanent. A host replaces an entry only when it receives a higher
    /// incarnation. A forged entry may therefore never be corrected if its incarnation equals the real one or is the
    /// maximum value.
    ///
    /// # Errors
    /// The first disagreement found. It is also an error if none of the hosts is running.
    pub fn agreement_among_lies(&self, hosts: &[HostId]) -> Result<(), Disagreement> {
        self.agreement_with(hosts, coarsely_equal)
    }

    fn agreement_with(
        &self,
        hosts: &[HostId],
        equal: fn(&Member, &Member) -> bool,
    ) -> Result<(), Disagreement> {
        let views: Vec<(&str, View)> = hosts
            .iter()
            .filter_map(|host| Some((self.hosts[*host].name(), self.hosts[*host].node()?.view())))
            .collect();
        let Some((first, reference)) = views.first() else {
            return Err(Disagreement::unobserved("none of the hosts is running"));
        };
        let wrong =
            |about: &str, what: String| Disagreement { at: (*first).into(), about: about.into(), what };
        for (name, _) in &views {
            let held = reference.get(name).map_or(Status::None, Member::status);
            if held != Status::Alive {
                return Err(wrong(name, format!("{first} sees {name} as {held}, but {name} is running")));
            }
        }
        let alive = reference.iter().filter(|member| here(member));
        if alive.clone().count() != views.len() {
            let known: BTreeSet<&str> = views.iter().map(|(name, _)| *name).collect();
            let ghost = alive.map(Member::name).find(|name| !known.contains(name)).unwrap_or_default();
            return Err(wrong(
                ghost,
                format!("{first} sees {ghost} as alive, but {ghost} is down or unreachable"),
            ));
        }
        let mut departures = Departures::new();
        for (name, view) in &views[1..] {
            if let Some((about, what)) = first_difference(reference, view, equal) {
                let what = format!("{first} and {name} disagree about {about}: {what}");
                return Err(Disagreement { at: (*name).into(), about, what });
            }
            for (about, what) in departed((first, reference), (name, view), &mut departures) {
                let knowing = views.iter().filter(|(_, view)| view.get(&about).is_some()).count();
                if 2 * knowing > views.len() {
                    return Err(Disagreement { at: (*name).into(), about, what });
                }
            }
        }
        Ok(())
    }

    /// Compares each running host's member list with the most common member list, and returns one item per differing
    /// entry. If several hosts have the same deviating list, each item names all of those hosts.
    #[must_use]
    pub fn differences(&self) -> Vec<Disagreement> {
        let mut groups: Vec<(View, Vec<HostId>)> = Vec::new();
        for host in self.living() {
            let Some(node) = self.hosts[host].node() else { continue };
            let view = node.view();
            match groups.iter_mut().find(|(known, _)| same(known, &view)) {
                Some((_, hosts)) => hosts.push(host),
                None => groups.push((view, vec![host])),
            }
        }
        // If several groups are the largest, use the first.
        let Some((common, most)) = groups.iter().rev().max_by_key(|(_, hosts)| hosts.len()) else {
            return Vec::new();
        };
        let mut found = Vec::new();
        for (view, hosts) in groups.iter().filter(|(_, hosts)| hosts[0] != most[0]) {
            let at = self.names(hosts);
            let first = found.len();
            each_difference(common, view, equal, |member, there, here| {
                let what = format!("{}; {}: {}", held(here), self.names(most), held(there));
                found.push(Disagreement { at: at.clone(), about: member.into(), what });
            });
            found[first..].sort_by(|a, b| a.about.cmp(&b.about));
        }
        found
    }

    fn names(&self, hosts: &[HostId]) -> String {
        hosts.iter().map(|host| self.hosts[*host].name()).collect::<Vec<_>>().join(", ")
    }

    /// Returns the times at which a host's application received membership events of the given kind. `at` is the
    /// receiving host, and `of` is the host that the events are about.
    #[must_use]
    pub fn heard(&self, at: HostId, kind: MemberEventKind, of: HostId) -> Vec<Time> {
        let name = &self.hosts[of].config.name;
        let member_event = self.hosts[at].events.iter().filter_map(|(when, event)| match event {
            Event::Members(member_event) if member_event.kind == kind => {
                member_event.members.iter().any(|member| member.name() == name).then_some(*when)
            }
            _ => None,
        });
        member_event.collect()
    }

    /// Returns the user events with the given name that a host's application has received. `at` is the receiving host.
    #[must_use]
    pub fn user_events(&self, at: HostId, name: &str) -> Vec<&UserEvent> {
        let member_event = self.hosts[at].events.iter().filter_map(|(_, event)| match event {
            Event::User(event) if &*event.name == name => Some(event),
            _ => None,
        });
        member_event.collect()
    }

    /// Formats the hosts' member lists as a text grid, with a row per host (at most 60) and a column per member (at
    /// most 100). The symbols are `A` alive, `s` suspect, `l` leaving, `L` left, `F` failed, `-` listed with
    /// [`Status::None`], and `.` not in the host's list.
    #[must_use]
    pub fn picture(&self) -> String {
        let mut text = String::new();
        for at in 0..self.hosts.len().min(60) {
            text.push_str(&format!("{:>6} ", self.hosts[at].name()));
            for of in 0..self.hosts.len().min(100) {
                text.push(match self.member(at, of).map(|member| (member.status(), member.state())) {
                    _ if self.hosts[at].node.is_none() => ' ',
                    None => '.',
                    Some((Status::Alive, State::Suspect)) => 's',
                    Some((Status::Alive, _)) => 'A',
                    Some((Status::Leaving, _)) => 'l',
                    Some((Status::Left, _)) => 'L',
                    Some((Status::Failed, _)) => 'F',
                    Some((Status::None, _)) => '-',
                });
            }
            text.push('\n');
        }
        text
    }
}

/// An entry in a host's member list that is wrong, or that differs from the same entry on another host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disagreement {
    /// The name of the host whose member list is wrong or differs from the others. In the results of
    /// [`World::differences`], this is a comma-separated list if several hosts have that same member list.
    pub at: String,
    /// The name of the member that the hosts disagree about.
    pub about: String,
    /// The difference, in a sentence.
    pub what: String,
}

impl Disagreement {
    /// There is nothing to compare, which must not pass for agreement.
    pub(crate) fn unobserved(why: &str) -> Self {
        Disagreement { at: String::new(), about: String::new(), what: why.into() }
    }
}

impl fmt::Display for Disagreement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

/// Whether two views agree on all members.
fn same(a: &View, b: &View) -> bool {
    let mut same = true;
    each_difference(a, b, equal, |_, _, _| same = false);
    same
}

/// Like [`equal`], but ignores incarnations and tags.
fn coarsely_equal(old: &Member, new: &Member) -> bool {
    (old.status(), old.state(), old.addr()) == (new.status(), new.state(), new.addr())
}

/// Whether two entries agree. The status time is ignored, since hosts learn it in different ways.
fn equal(old: &Member, new: &Member) -> bool {
    (old.status(), old.state(), old.incarnation(), old.identity())
        == (new.status(), new.state(), new.incarnation(), new.identity())
}

/// The first member that is present in either view and differs between them, with the difference.
fn first_difference(a: &View, b: &View, equal: fn(&Member, &Member) -> bool) -> Option<(String, String)> {
    let mut found = None;
    each_difference(a, b, equal, |name, old, new| {
        let is_departed = |member: Option<&Member>| member.is_some_and(|member| !here(member));
        if found.is_none() && !(is_departed(old) && is_departed(new)) {
            found = Some((name.to_owned(), format!("{} vs. {}", held(old), held(new))));
        }
    });
    found
}

fn here(member: &Member) -> bool {
    matches!(member.status(), Status::Alive | Status::Leaving)
}

/// Calls `see` with both entries for each member on which two views differ.
fn each_difference(
    a: &View,
    b: &View,
    equal: fn(&Member, &Member) -> bool,
    mut see: impl FnMut(&str, Option<&Member>, Option<&Member>),
) {
    if a.same(b) {
        return;
    }
    a.all().diff(b.all(), |old, new| {
        let equal = match (old, new) {
            // Details of departed members are no longer gossiped.
            (Some(old), Some(new)) if !here(old) && !here(new) => old.status() == new.status(),
            (Some(old), Some(new)) => equal(old, new),
            // Serf-like members never learn who departed before they joined. L13 checks the other members.
            (Some(only), None) | (None, Some(only)) => !here(only),
            (None, None) => true,
        };
        if let (false, Some(either)) = (equal, old.or(new)) {
            see(either.name(), old, new);
        }
    });
}

/// For each departed member: its status according to the first host that knows it, and that host's name.
type Departures<'a> = BTreeMap<String, (Status, &'a str)>;

/// The departed members on which two hosts disagree, with the difference.
///
/// The caller counts such a disagreement only if most hosts know the member. If the member was pruned, the few hosts
/// that still know it must exchange state directly to agree, since no other host forwards updates about it. If `k` of
/// `n` hosts know the member, one of them meets none of the others in `m` exchanges with probability
/// `(1 - (k-1)/(n-1))^m`. Ten quiet minutes allow about 20 exchanges among 60 hosts, so the probability is 71% if two
/// hosts know the member, and 1 in 750,000 if half of them do.
fn departed<'a>(
    (first, reference): (&'a str, &View),
    (name, view): (&'a str, &View),
    departures: &mut Departures<'a>,
) -> Vec<(String, String)> {
    let mut found = Vec::new();
    if reference.same(view) {
        return found;
    }
    reference.all().diff(view.all(), |known, held| {
        let Some(held) = held.filter(|held| !here(held)) else { return };
        let (about, status) = (held.name(), held.status());
        let witness = known.map_or((status, name), |known| (known.status(), first));
        let (before, other) = *departures.entry(about.to_owned()).or_insert(witness);
        if before != status {
            let what = format!("{other} and {name} disagree about {about}: {before} vs. {status}");
            found.push((about.to_owned(), what));
        }
    });
    found
}

/// Describes a view's entry for a member.
fn held(member: Option<&Member>) -> String {
    let Some(member) = member else { return "no entry".into() };
    let suspect = if member.state() == State::Suspect { ", suspect" } else { "" };
    format!(
        "{}{suspect} at {} with incarnation {} and {}",
        member.status(),
        member.addr(),
        member.incarnation(),
        describe_tags(&member.tags())
    )
}

pub(crate) fn describe_tags(tags: &Tags) -> String {
    let all: Vec<String> = tags.iter().map(|(key, value)| format!("{key}={value}")).collect();
    if all.is_empty() { "no tags".into() } else { format!("tags {}", all.join(", ")) }
}
