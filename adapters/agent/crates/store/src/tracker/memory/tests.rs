//! The rules that choose a store, without a cluster.

use chrono::DateTime;
use tidings_core::Status;

use super::*;
use crate::tracker::{Stray, StrayKind};

fn live(id: &str, host: &str) -> Announcement {
    let (id, host, predecessors, replicas) = (id.into(), host.into(), Vec::new(), Vec::new());
    Announcement {
        id,
        host,
        status: Status::Alive,
        stopped: None,
        stays: true,
        predecessors,
        replicas,
        node_id: "node".into(),
        renames: Some(0),
    }
}

fn stopped(id: &str, host: &str) -> Announcement {
    Announcement { status: Status::Failed, stopped: Some(DateTime::UNIX_EPOCH), ..live(id, host) }
}

fn using(id: &str, host: &str) -> Memory {
    Memory {
        used: Some(UsedStore {
            id: id.into(),
            host: host.into(),
            term: 1,
            predecessors: Vec::new(),
            renamed: None,
        }),
        ..Memory::default()
    }
}

fn cluster(stores: &[Announcement], peers: &[(&str, &Memory)]) -> Cluster {
    let peers = peers.iter().map(|(name, memory)| ((*name).into(), Arc::new((*memory).clone())));
    Cluster { me: "me".into(), stores: stores.to_vec(), peers: peers.collect() }
}

fn decide(memory: &mut Memory, stores: &[Announcement], peers: &[(&str, &Memory)]) -> String {
    match memory.decide(&cluster(stores, peers)) {
        Decision::NoStore => "none".into(),
        Decision::Use(store) => format!("use {}", store.host),
        Decision::Missing(host) => format!("missing {host}"),
        Decision::Replaced { by, previous_host } => format!("{} replaced {previous_host}", by.host),
        Decision::Outdated { copy, latest_host } => format!("{} is behind {latest_host}", copy.host),
        Decision::Several(stores) => {
            stores.iter().map(|it| it.hosts().join(" and ")).collect::<Vec<_>>().join(" and ")
        }
    }
}

#[test]
fn only_the_store_in_use_is_accepted() {
    let (fresh, old, new, mine) = (Memory::default(), using("1", "h"), using("2", "h"), using("2", "me"));
    let failed = Announcement { status: Status::Failed, ..live("1", "h") };
    type Case<'a> = (&'a str, &'a Memory, &'a [Announcement], &'a [(&'a str, &'a Memory)], &'a str);
    let cases: [Case<'_>; 15] = [
        ("no store", &fresh, &[], &[], "none"),
        ("first store", &fresh, &[live("1", "h")], &[], "use h"),
        ("reaped host", &old, &[], &[], "missing h"),
        ("reaped host, new agent", &fresh, &[], &[("a", &old)], "missing h"),
        ("empty disk", &old, &[live("2", "h")], &[("h", &new), ("a", &new)], "h replaced h"),
        ("empty disk, new agent", &fresh, &[live("2", "h")], &[("h", &new), ("a", &old)], "h replaced h"),
        ("own empty store, started alone", &mine, &[live("2", "me")], &[("a", &old)], "me replaced h"),
        ("own empty store, peers are down", &old, &[live("2", "me")], &[], "me replaced h"),
        ("one stranger", &mine, &[live("2", "me")], &[("a", &mine), ("b", &old)], "use me"),
        ("gave up its own store", &mine, &[live("1", "h")], &[("a", &old)], "use h"),
        ("moved", &old, &[stopped("1", "h"), live("1", "n")], &[], "use n"),
        ("copied from a host that may be running", &old, &[failed, live("1", "n")], &[], "h and n"),
        ("new store beside a stopped one", &old, &[stopped("1", "h"), live("2", "n")], &[], "n replaced h"),
        ("second store was stopped", &old, &[live("1", "h"), stopped("2", "n")], &[], "use h"),
        ("only another store, stopped", &old, &[stopped("2", "n")], &[], "missing h"),
    ];
    for (name, memory, stores, peers, expected) in cases {
        assert_eq!(decide(&mut memory.clone(), stores, peers), expected, "{name}");
    }
}

#[test]
fn a_converted_store_is_accepted_and_outlives_the_removal_of_a_replica() {
    let replicated = |status, hosts: &[&str]| Announcement {
        status,
        predecessors: vec!["1".into()],
        replicas: hosts.iter().map(|host| (*host).to_owned()).collect(),
        ..live("2", hosts[0])
    };
    let (mut memory, old) = (using("1", "h"), using("1", "h"));
    let running = replicated(Status::Alive, &["a", "h"]);
    assert_eq!(decide(&mut Memory::default(), std::slice::from_ref(&running), &[("p", &old)]), "use a");
    assert_eq!(decide(&mut memory, std::slice::from_ref(&running), &[]), "use a");
    assert_eq!(decide(&mut memory.clone(), &[running, live("1", "n")], &[]), "a and h and n");
    assert_eq!(decide(&mut memory.clone(), &[live("1", "h")], &[]), "h replaced a", "there is no way back");
    assert!(!memory.remove_stores_on("a", &cluster(&[replicated(Status::Failed, &["a", "h"])], &[])));
    let last = [replicated(Status::Failed, &["h"])];
    assert_eq!(decide(&mut memory, &last, &[]), "use h");
    assert!(memory.remove_stores_on("h", &cluster(&last, &[])));
}

#[test]
fn removing_each_lost_replica_makes_way_for_a_restored_store() {
    let mut memory = using("1", "a");
    for hosts in [&["a", "b", "c"][..], &["b", "c"], &["c"]] {
        let replicas = hosts.iter().map(|host| (*host).to_owned()).collect();
        let stores =
            [Announcement { status: Status::Failed, replicas, ..live("1", hosts[0]) }, live("2", "n")];
        assert_eq!(decide(&mut memory, &stores, &[]), format!("{} and n", hosts.join(" and ")));
        assert_eq!(memory.remove_stores_on(hosts[0], &cluster(&stores, &[])), hosts.len() == 1);
    }
    assert_eq!(decide(&mut memory, &[live("2", "n")], &[]), "use n");
}

#[test]
fn a_removal_reaches_an_agent_that_was_down_but_not_a_store_that_has_returned() {
    let (mut remover, mut absent) = (using("1", "h"), using("1", "h"));
    assert!(!remover.remove_stores_on("h", &cluster(&[live("1", "h")], &[])), "it is being served");
    assert!(!remover.remove_stores_on("other", &cluster(&[], &[])));
    assert!(remover.remove_stores_on("h", &cluster(&[], &[])));
    assert_eq!(decide(&mut absent.clone(), &[live("2", "n")], &[("a", &remover)]), "use n");
    assert_eq!(decide(&mut absent, &[live("1", "h")], &[("a", &remover)]), "use h");
    assert_eq!(decide(&mut absent, &[], &[("a", &remover)]), "missing h");
}

#[test]
fn an_agent_without_a_memory_can_remove_the_store_that_its_peers_remember() {
    let (mut fresh, mut old) = (Memory::default(), using("1", "h"));
    assert!(fresh.remove_stores_on("h", &cluster(&[], &[("a", &old)])));
    assert_eq!(decide(&mut old, &[], &[("b", &fresh)]), "none");
}

#[test]
fn only_an_unrelated_store_without_other_users_is_a_stray() {
    let (old, own) = (using("1", "h"), using("2", "n"));
    let recovered = Announcement { predecessors: vec!["1".into()], ..live("2", "n") };
    let failed = |store| Announcement { status: Status::Failed, ..store };
    for (name, stores, other, is_stray) in [
        ("stray", [live("1", "h"), live("2", "n")], &old, true),
        ("stray that has exited", [live("1", "h"), failed(live("2", "n"))], &old, true),
        ("both are established", [live("1", "h"), live("2", "n")], &own, false),
        ("recovered", [live("1", "h"), recovered], &old, false),
        ("copied", [live("1", "h"), live("1", "n")], &old, false),
        ("exited before an outage", [failed(live("1", "h")), failed(live("2", "n"))], &old, true),
        ("restored after a loss", [failed(live("1", "h")), live("2", "n")], &old, false),
    ] {
        let strays = old.take_strays(&mut cluster(&stores, &[("n", &own), ("a", other)]));
        let expected = is_stray.then(|| Stray { host: "n".into(), kind: StrayKind::Unrelated });
        assert_eq!(strays, Vec::from_iter(expected), "{name}");
    }
}

/// A replicated store that was converted from the store "1".
fn converted(id: &str, hosts: &[&str]) -> Announcement {
    let replicas = hosts.iter().map(|host| (*host).to_owned()).collect();
    Announcement { predecessors: vec!["1".into()], replicas, ..live(id, hosts[0]) }
}

#[test]
fn an_old_copy_is_a_stray_unless_others_use_it_or_the_store_was_recovered() {
    let (before, current, copy) = (using("1", "a"), using("2", "b"), using("3", "a"));
    let main = converted("2", &["b", "c"]);
    let recovered = Announcement { predecessors: vec!["2".into(), "1".into()], ..live("3", "a") };
    let old_replica = Announcement { predecessors: Vec::new(), ..converted("1", &["a"]) };
    for (name, store, other, is_stray) in [
        ("converted again", converted("3", &["a"]), &before, true),
        ("not converted", live("1", "a"), &current, true),
        ("used by another agent", converted("3", &["a"]), &copy, false),
        ("possibly used by another agent", live("1", "a"), &before, false),
        ("grown", converted("3", &["a", "d"]), &current, false),
        ("recovered from the store", recovered, &current, false),
        ("a replica from before a recovery", old_replica, &current, false),
    ] {
        let peers = [("a", &copy), ("c", &current), ("other", other)];
        let strays = current.take_strays(&mut cluster(&[store, main.clone()], &peers));
        let expected = is_stray.then(|| Stray { host: "a".into(), kind: StrayKind::OldCopy });
        assert_eq!(strays, Vec::from_iter(expected), "{name}");
    }
}

#[test]
fn an_agent_that_missed_the_conversion_rejects_a_second_one() {
    let (before, mut current) = (using("1", "a"), using("1", "a"));
    decide(&mut current, &[converted("2", &["b", "c"])], &[]);
    let peers = [("absent", &before), ("client", &current)];
    assert_eq!(decide(&mut before.clone(), &[converted("3", &["a"])], &peers), "a replaced b");
}

#[test]
fn removing_a_recovered_store_also_removes_what_failed_members_remember() {
    let (mut memory, failed) = (using("1", "b"), using("1", "b"));
    let (peers, recovered) =
        ([("spare", &failed)], [Announcement { predecessors: vec!["1".into()], ..live("2", "a") }]);
    assert!(!memory.remove_stores_on("b", &cluster(&recovered, &peers)));
    assert_eq!(decide(&mut memory, &recovered, &peers), "use a");
    assert!(memory.remove_stores_on("a", &cluster(&[], &peers)));
    assert_eq!(decide(&mut memory, &[live("3", "n")], &peers), "use n");
}

#[test]
fn removals_are_bounded() {
    let mut memory = Memory::default();
    (0..100).for_each(|id| memory.forget(id.to_string(), 1));
    assert_eq!((memory.removed.len(), &*memory.removed[REMOVALS_MAX - 1].id), (REMOVALS_MAX, "99"));
}

#[test]
fn an_earlier_copy_of_a_renamed_host_is_rejected() {
    let named = |host, renames| Announcement { renames, ..live("1", host) };
    let mut memory = using("1", "h");
    assert_eq!(decide(&mut memory, &[named("n", Some(1))], &[]), "use n");
    for (name, store, expected) in [
        ("the original", named("h", Some(0)), "h is behind n"),
        ("another clone of the original", named("m", Some(1)), "m is behind n"),
        ("renamed back", named("h", Some(2)), "use h"),
        ("without its known-store.json", named("n", Some(0)), "use n"),
        ("renamed by version 0.4.0", named("m", None), "use m"),
        (
            "moved to another data directory",
            Announcement { node_id: "other".into(), ..live("1", "m") },
            "use m",
        ),
    ] {
        let stores = [store];
        assert_eq!(decide(&mut memory.clone(), &stores, &[]), expected, "{name}");
        assert_eq!(decide(&mut using("1", "h"), &stores, &[("peer", &memory)]), expected, "{name}");
    }
}

#[test]
fn a_replicated_store_stays_in_use_when_its_replicas_are_renamed() {
    for hosts in [&["0", "a", "b", "c"][..], &["a", "b", "c", "me", "x"], &["a", "b", "c", "me", "x", "y"]] {
        let (mut memory, former) = (using("2", "a"), using("2", "a"));
        let (stores, peers) = ([converted("2", hosts)], [("a", &former), ("b", &former), ("c", &former)]);
        assert_eq!(memory.take_strays(&mut cluster(&stores, &peers)), []);
        assert_eq!(decide(&mut memory, &stores, &peers), format!("use {}", hosts[0]));
        assert!(!memory.remove_stores_on("a", &cluster(&stores, &peers)));
        memory.remove_used(&cluster(&stores, &peers));
        assert!(memory.used.is_some());
    }
}

#[test]
fn with_tls_a_forged_removal_cannot_erase_the_memory_of_an_announced_store() {
    let forged = Memory { removed: vec![Removal { id: "1".into(), term: u64::MAX }], ..using("2", "x") };
    for host in ["me", "h"] {
        let (mut own, honest) = (using("1", host), using("1", host));
        let mut is_used = |peers: &[(&str, &Memory)]| {
            let mut cluster = cluster(&[live("1", host)], peers);
            own.drop_unverified(&mut cluster, Some(&Statements::new()));
            matches!(own.decide(&cluster), Decision::Use(_))
        };
        // Until another member agrees, a host cannot tell that it has not lost its disk.
        assert_eq!(is_used(&[("x", &forged)]), host != "me");
        assert!(is_used(&[("x", &forged), ("y", &forged), ("a", &honest)]), "{host}");
    }
}
