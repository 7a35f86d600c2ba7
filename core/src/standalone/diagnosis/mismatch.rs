//! Shared addresses, mismatched keys and skewed clocks.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::SocketAddr;

use super::ProblemKind;
use super::analysis::Analysis;
use crate::interface::time::Time;
use crate::wire::member::Status;

/// Smallest reported skew in milliseconds. Less is common, and may be the transit time of a response.
const CLOCKS_APART_MIN: u64 = 1000;

pub(super) fn analyze(analysis: &mut Analysis<'_>) {
    addresses(analysis);
    keys(analysis);
    clocks(analysis);
}

/// Members at one address.
fn addresses(analysis: &mut Analysis<'_>) {
    let mut by_addr: BTreeMap<SocketAddr, Vec<usize>> = BTreeMap::new();
    for (index, member) in analysis.present().filter(|(index, _)| !analysis.blamed.contains(index)) {
        by_addr.entry(member.addr).or_default().push(index);
    }
    for (addr, all) in by_addr.into_iter().filter(|(_, all)| all.len() > 1) {
        // A host's former name is failed and sends nothing.
        let is_there = |index: &usize| {
            analysis.member(*index).status != Status::Failed
                || analysis.by_member.contains_key(index)
                || !analysis.reporters_of(*index, |peer| peer.heard || peer.accusations > 0).is_empty()
        };
        let (there, departed): (Vec<usize>, Vec<usize>) = all.into_iter().partition(is_there);
        let by = [analysis.originator];
        if there.len() > 1 {
            let seen = format!("{} advertise the same address, {addr}.", analysis.listed(&there));
            let advice = "Give each host a unique address (-advertise). Agents that share a host need different \
                          ports (-bind).";
            analysis.find(ProblemKind::SharedAddress, &there, &by, seen, advice.to_owned());
        }
        if let [now, ..] = there[..] {
            for former in departed {
                let (name, now) = (analysis.name(former), analysis.name(now));
                let seen = format!(
                    "{name} is marked as failed, and {now} is now running at the same address, {addr}."
                );
                // From here a renamed host looks the same as a living one whose address leads to another.
                let advice = format!(
                    "If {name} is still running, give it a unique address (-advertise). If it was renamed to {now}, \
                     no action is needed: the old name is removed after `reconnect_timeout`."
                );
                analysis.find(ProblemKind::FormerName, &[former], &by, seen, advice);
            }
        }
    }
}

/// Keys that some encrypt with and others lack; and rotations that were not finished.
fn keys(analysis: &mut Analysis<'_>) {
    type Rings<'a> = Vec<(usize, &'a [u32])>;
    let rings = analysis.by_member.iter().map(|(who, report)| (*who, &report.keys[..]));
    let (sealed, plain): (Rings<'_>, Rings<'_>) = rings.partition(|(_, keys)| !keys.is_empty());
    let who = |some: &Rings<'_>| some.iter().map(|(who, _)| *who).collect::<Vec<usize>>();
    let (with, without) = (who(&sealed), who(&plain));
    if with.is_empty() {
        return;
    }
    if !without.is_empty() {
        let seen = format!(
            "Gossip encryption is enabled on {}, but not on {}.",
            analysis.listed(&with),
            analysis.listed(&without)
        );
        let advice = "Configure the same gossip key on every member (-encrypt). Members that have no key cannot \
                      read encrypted gossip.";
        let (odd, by) = if without.len() <= with.len() { (&without, &with) } else { (&with, &without) };
        analysis.note(ProblemKind::Keys, odd, by, seen, advice.to_owned(), false);
    }
    let used: BTreeSet<u32> = sealed.iter().map(|(_, keys)| keys[0]).collect();
    let mut is_broken = false;
    for key in &used {
        let (have, lack): (Rings<'_>, Rings<'_>) =
            sealed.iter().copied().partition(|(_, keys)| keys.contains(key));
        if lack.is_empty() {
            continue;
        }
        is_broken = true;
        let users: Vec<usize> =
            have.iter().filter(|(_, keys)| keys[0] == *key).map(|(who, _)| *who).collect();
        let lack = who(&lack);
        let (using, lacking) = (analysis.listed(&users), analysis.listed(&lack));
        let seen = format!("The primary gossip key of {using} is not installed on {lacking}.");
        let advice = "Install the key on all members: run `tidings keys -install KEY` on a member that already has the key.";
        let odd = if lack.len() <= users.len() { &lack } else { &users };
        analysis.note(ProblemKind::Keys, odd, &who(&have), seen, advice.to_owned(), false);
    }
    let mut kinds: BTreeMap<(u32, BTreeSet<u32>), Vec<usize>> = BTreeMap::new();
    for (who, keys) in &sealed {
        kinds.entry((keys[0], keys.iter().copied().collect())).or_default().push(*who);
    }
    if kinds.len() > 1 && !is_broken {
        let common = kinds.values().max_by_key(|who| (who.len(), Reverse(who.first().copied()))).cloned();
        let common = common.unwrap_or_default();
        let odd: Vec<usize> = kinds.into_values().flatten().filter(|who| !common.contains(who)).collect();
        let seen = format!(
            "The gossip keyring on {} differs from the keyring on {}.",
            analysis.listed(&common),
            analysis.listed(&odd)
        );
        let advice = "A key rotation was left unfinished. To finish it, use `tidings keys` to install the new key, \
                      make it the primary key, and then remove the old key.";
        analysis.note(ProblemKind::Keys, &odd, &common, seen, advice.to_owned(), false);
    }
}

/// Compares each clock with the median.
fn clocks(analysis: &mut Analysis<'_>) {
    let mut shown: Vec<(i64, usize)> = Vec::new();
    for (who, reporter) in analysis.reporters.iter().filter(|(_, reporter)| !reporter.said.clock.is_zero()) {
        // The reporter's wall-clock time at the originator's `Time::ZERO`.
        let passed = reporter.at.since(Time::ZERO).as_millis();
        let clock = i64::try_from(reporter.said.clock.as_millis()).unwrap_or(i64::MAX);
        shown.push((clock.saturating_sub(passed as i64), *who));
    }
    shown.sort_unstable();
    let Some(&(middle, _)) = shown.get(shown.len().saturating_sub(1) / 2) else { return };
    let apart = |clock: i64| clock.saturating_sub(middle);
    let odd: Vec<_> =
        shown.iter().filter(|(clock, _)| apart(*clock).unsigned_abs() >= CLOCKS_APART_MIN).collect();
    let advice = "Check that time synchronization (chrony or systemd-timesyncd) is running on the affected hosts. \
                  Clock skew does not affect gossip, but it does affect certificates, sessions and logs.";
    if let ([(_, a), (_, b)], [(clock, _)]) = (&shown[..], &odd[..]) {
        let seen = format!("The clocks of {} are {} apart.", analysis.listed(&[*a, *b]), span(apart(*clock)));
        return analysis.note(ProblemKind::Clock, &[*a, *b], &[*a, *b], seen, advice.to_owned(), false);
    }
    let even: Vec<usize> = shown.iter().filter(|it| !odd.contains(it)).map(|(_, who)| *who).collect();
    for (clock, who) in odd {
        let ahead = if apart(*clock) > 0 { "ahead of" } else { "behind" };
        let seen = format!("This member's clock is {} {ahead} the rest of the cluster.", span(apart(*clock)));
        analysis.note(ProblemKind::Clock, &[*who], &even, seen, advice.to_owned(), false);
    }
}

/// Formats milliseconds in a readable unit.
fn span(millis: i64) -> String {
    let tenths = millis.unsigned_abs() / 100;
    match tenths {
        0..1200 => format!("{}.{} s", tenths / 10, tenths % 10),
        1200..72_000 => format!("{} minutes", tenths / 600),
        _ => format!("{} hours", tenths / 36_000),
    }
}
