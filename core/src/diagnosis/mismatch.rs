//! Who does not fit in: addresses, keys and clocks that are not as they should be.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::SocketAddr;

use super::ProblemKind;
use super::case::Analysis;
use crate::time::Time;
use crate::wire::member::Status;

/// Clocks that are apart by less are as good as those of most hosts. An answer is under way for less than that.
const CLOCKS_APART_MIN: u64 = 1000;

pub(super) fn judge(case: &mut Analysis<'_>) {
    addresses(case);
    keys(case);
    clocks(case);
}

/// Members at one address.
fn addresses(case: &mut Analysis<'_>) {
    let mut places: BTreeMap<SocketAddr, Vec<usize>> = BTreeMap::new();
    for (index, member) in case.present().filter(|(index, _)| !case.blamed.contains(index)) {
        places.entry(member.addr).or_default().push(index);
    }
    for (addr, all) in places.into_iter().filter(|(_, all)| all.len() > 1) {
        // A name that a host gave up is held failed, and nothing is heard of it.
        let is_there = |index: &usize| {
            case.member(*index).status != Status::Failed
                || case.said.contains_key(index)
                || !case.witnesses(*index, |peer| peer.heard || peer.accusations > 0).is_empty()
        };
        let (there, gone): (Vec<usize>, Vec<usize>) = all.into_iter().partition(is_there);
        let by = [case.asker];
        if there.len() > 1 {
            let seen = format!("{} advertise one address, {addr}.", case.listed(&there));
            let advice = "Give each host an address that leads to it alone (-advertise), and agents on one host a port \
                          each (-bind).";
            case.find(ProblemKind::SharedAddress, &there, &by, seen, advice.to_owned());
        }
        if let [now, ..] = there[..] {
            for former in gone {
                let (name, now) = (case.name(former), case.name(now));
                let seen = format!("{name} is held failed, and {now} lives at its address, {addr}.");
                // From here a renamed host looks the same as a living one whose address leads to another.
                let advice = format!(
                    "If {name} still runs, give it an address of its own (-advertise). If {now} is its new name, \
                     nothing needs doing: the old one is forgotten after reconnect_timeout."
                );
                case.find(ProblemKind::FormerName, &[former], &by, seen, advice);
            }
        }
    }
}

/// Keys that some encrypt with and others lack; and rotations that were not finished.
fn keys(case: &mut Analysis<'_>) {
    type Rings<'a> = Vec<(usize, &'a [u32])>;
    let rings = case.said.iter().map(|(who, said)| (*who, &said.keys[..]));
    let (sealed, plain): (Rings<'_>, Rings<'_>) = rings.partition(|(_, keys)| !keys.is_empty());
    let who = |some: &Rings<'_>| some.iter().map(|(who, _)| *who).collect::<Vec<usize>>();
    let (with, without) = (who(&sealed), who(&plain));
    if with.is_empty() {
        return;
    }
    if !without.is_empty() {
        let seen =
            format!("There is a key at {}, and none at {}.", case.listed(&with), case.listed(&without));
        let advice = "Give all of them the key (-encrypt): not everybody can read what the others send.";
        let (odd, by) = if without.len() <= with.len() { (&without, &with) } else { (&with, &without) };
        case.note(ProblemKind::Keys, odd, by, seen, advice.to_owned(), false);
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
        let (using, lacking) = (case.listed(&users), case.listed(&lack));
        let seen = format!("A key that is in use at {using} is missing at {lacking}.");
        let advice = "Install it everywhere: tidings keys -install KEY, asked of one that has it.";
        let odd = if lack.len() <= users.len() { &lack } else { &users };
        case.note(ProblemKind::Keys, odd, &who(&have), seen, advice.to_owned(), false);
    }
    let mut kinds: BTreeMap<(u32, BTreeSet<u32>), Vec<usize>> = BTreeMap::new();
    for (who, keys) in &sealed {
        kinds.entry((keys[0], keys.iter().copied().collect())).or_default().push(*who);
    }
    if kinds.len() > 1 && !is_broken {
        let common = kinds.values().max_by_key(|who| (who.len(), Reverse(who.first().copied()))).cloned();
        let common = common.unwrap_or_default();
        let odd: Vec<usize> = kinds.into_values().flatten().filter(|who| !common.contains(who)).collect();
        let seen = format!("{} and {} differ in their keys.", case.listed(&common), case.listed(&odd));
        let advice =
            "A change of keys was not finished: install, use and remove them on all members (tidings keys).";
        case.note(ProblemKind::Keys, &odd, &common, seen, advice.to_owned(), false);
    }
}

/// Clocks against the middle one of all.
fn clocks(case: &mut Analysis<'_>) {
    let mut shown: Vec<(i64, usize)> = Vec::new();
    for (who, witness) in case.heard.iter().filter(|(_, witness)| !witness.said.clock.is_zero()) {
        // When the clock of the member that asked stood at zero, so to speak.
        let passed = witness.at.since(Time::ZERO).as_millis();
        let clock = i64::try_from(witness.said.clock.as_millis()).unwrap_or(i64::MAX);
        shown.push((clock.saturating_sub(passed as i64), *who));
    }
    shown.sort_unstable();
    let Some(&(middle, _)) = shown.get(shown.len().saturating_sub(1) / 2) else { return };
    let apart = |clock: i64| clock.saturating_sub(middle);
    let odd: Vec<_> =
        shown.iter().filter(|(clock, _)| apart(*clock).unsigned_abs() >= CLOCKS_APART_MIN).collect();
    let advice = "See that a time service runs there (chrony, systemd-timesyncd). Gossip does not mind, certificates, \
                  sessions and logs do.";
    if let ([(_, a), (_, b)], [(clock, _)]) = (&shown[..], &odd[..]) {
        let seen = format!("The clocks of {} are {} apart.", case.listed(&[*a, *b]), span(apart(*clock)));
        return case.note(ProblemKind::Clock, &[*a, *b], &[*a, *b], seen, advice.to_owned(), false);
    }
    let even: Vec<usize> = shown.iter().filter(|it| !odd.contains(it)).map(|(_, who)| *who).collect();
    for (clock, who) in odd {
        let ahead = if apart(*clock) > 0 { "ahead of" } else { "behind" };
        let seen = format!("Its clock is {} {ahead} the others.", span(apart(*clock)));
        case.note(ProblemKind::Clock, &[*who], &even, seen, advice.to_owned(), false);
    }
}

/// A number of milliseconds, in the unit in which a person would tell it.
fn span(millis: i64) -> String {
    let tenths = millis.unsigned_abs() / 100;
    match tenths {
        0..1200 => format!("{}.{} s", tenths / 10, tenths % 10),
        1200..72_000 => format!("{} minutes", tenths / 600),
        _ => format!("{} hours", tenths / 36_000),
    }
}
