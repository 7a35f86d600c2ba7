//! Which of two versions stays, what is bounded, and what is kept beside the records.

use std::vec;
use std::vec::Vec;

use quickcheck_macros::quickcheck;

use super::*;
use crate::registry::check::{Check, Health};
use crate::registry::record::Body;
use crate::registry::service::Service;

const SEED: u64 = 3;
const LATER: Time = Time::from_nanos(1000);

fn table() -> Table {
    Table::new(SEED, Limits { records: 100, bytes: 64 << 10, tombstones: 10 })
}

fn key(owner: &str, kind: Kind, id: &str) -> Key {
    Key { owner: owner.into(), node: owner.into(), kind, id: id.into() }
}

fn service(owner: &str, id: &str, generation: u64, version: u64) -> Update {
    let body = Body::Service(Service { name: "web".into(), ..Service::default() });
    Update::Put(Record::of(SEED, key(owner, Kind::Service, id), Stamp { generation, version }, body))
}

fn head(owner: &str, floor: u64, generation: u64, version: u64) -> Update {
    let body = Body::Node(NodeInfo { floor, ..NodeInfo::default() }.into());
    Update::Put(Record::of(SEED, key(owner, Kind::Node, ""), Stamp { generation, version }, body))
}

fn deleted(owner: &str, id: &str, generation: u64, version: u64) -> Update {
    Update::Delete(key(owner, Kind::Service, id), Stamp { generation, version })
}

#[test]
fn the_newer_one_stays() {
    // Known updates, the received one, the result, and whether the record exists afterwards.
    let cases = [
        (vec![], service("a", "s", 1, 1), "applied", true),
        (vec![service("a", "s", 1, 1)], service("a", "s", 1, 1), "known", true),
        (vec![service("a", "s", 1, 1)], service("a", "s", 1, 2), "applied", true),
        (vec![service("a", "s", 1, 2)], service("a", "s", 1, 1), "older", true),
        (vec![service("a", "s", 2, 1)], service("a", "s", 1, 9), "older", true),
        (vec![service("a", "s", 1, 1)], deleted("a", "s", 1, 1), "applied", false),
        (vec![service("a", "s", 1, 2)], deleted("a", "s", 1, 1), "older", true),
        (vec![deleted("a", "s", 1, 2)], service("a", "s", 1, 1), "older", false),
        (vec![deleted("a", "s", 1, 2)], service("a", "s", 1, 2), "older", false),
        (vec![deleted("a", "s", 1, 2)], deleted("a", "s", 1, 2), "known", false),
        (vec![deleted("a", "s", 1, 2)], deleted("a", "s", 1, 3), "applied", false),
        (vec![deleted("a", "s", 1, 2)], service("a", "s", 1, 3), "applied", true),
        (vec![head("a", 5, 5, 1)], service("a", "s", 4, 9), "older", false),
        (vec![head("a", 5, 5, 1)], service("a", "s", 5, 9), "applied", true),
        (vec![head("b", 5, 5, 1)], service("a", "s", 4, 9), "applied", true),
    ];
    for (known, update, expected, stands) in cases {
        let mut table = table();
        for update in known.clone() {
            table.merge(update, LATER);
        }
        let merged = match table.merge(update.clone(), LATER) {
            MergeResult::Applied(_) => "applied",
            MergeResult::Known => "known",
            MergeResult::Stale(_) => "older",
            MergeResult::Full => "full",
        };
        assert_eq!(merged, expected, "{known:?} then {update:?}");
        assert_eq!(table.get(update.key()).is_some(), stands, "{known:?} then {update:?}");
    }
}

#[test]
fn a_new_floor_voids_what_stands_below_it() {
    let mut table = table();
    for update in [service("a", "old", 4, 1), service("a", "new", 6, 1), service("b", "other", 1, 1)] {
        table.merge(update, LATER);
    }
    table.merge(head("a", 5, 6, 2), LATER);
    assert!(table.get(&key("a", Kind::Service, "old")).is_none());
    assert!(table.get(&key("a", Kind::Service, "new")).is_some());
    assert!(table.get(&key("b", Kind::Service, "other")).is_some());
    let merged = table.merge(service("a", "old", 4, 1), LATER);
    assert_eq!(merged, MergeResult::Stale(deleted("a", "old", 5, 0)));
    // An older version of an existing record is answered with the current one, not with a deletion.
    let merged = table.merge(head("a", 4, 4, 1), LATER);
    assert_eq!(merged, MergeResult::Stale(head("a", 5, 6, 2)));
    let merged = table.merge(service("a", "new", 4, 1), LATER);
    assert_eq!(merged, MergeResult::Stale(service("a", "new", 6, 1)));
}

#[test]
fn tombstones_end_and_are_bounded() {
    let mut table = table();
    for i in 0..20u64 {
        table.merge(deleted("a", &std::format!("{i}"), 1, 1), Time::from_nanos(i));
    }
    assert_eq!(table.deletions().count(), 10);
    table.expire(Time::from_nanos(18), false);
    assert_eq!(table.deletions().count(), 1);
    assert!(matches!(table.merge(service("a", "19", 1, 1), LATER), MergeResult::Stale(_)));
    table.expire(Time::from_nanos(19), false);
    assert!(matches!(table.merge(service("a", "19", 1, 1), LATER), MergeResult::Applied(None)));
}

#[test]
fn a_full_table_takes_newer_versions_only() {
    let mut table = table();
    for i in 0..100u64 {
        table.merge(service("a", &std::format!("{i}"), 1, 1), LATER);
    }
    assert_eq!(table.merge(service("a", "100", 1, 1), LATER), MergeResult::Full);
    assert!(matches!(table.merge(service("a", "99", 1, 2), LATER), MergeResult::Applied(Some(_))));
    table.merge(deleted("a", "99", 1, 3), LATER);
    assert!(matches!(table.merge(service("a", "100", 1, 1), LATER), MergeResult::Applied(None)));
    assert!(matches!(table.write(service("me", "1", 1, 1), LATER), MergeResult::Applied(None)));
}

#[test]
fn a_record_that_takes_too_much_memory_is_not_kept_and_counts_as_known() {
    let swollen = |version| {
        let tags = vec![Text::default(); 5_000].into();
        let body = Body::Service(Service { name: "web".into(), tags, ..Service::default() });
        Update::Put(Record::of(SEED, key("a", Kind::Service, "1"), Stamp { generation: 1, version }, body))
    };
    let (mut table, mut roomy) = (table(), Table::new(SEED, Limits { bytes: 1 << 20, ..table().limits }));
    for update in [service("a", "1", 1, 1), service("a", "2", 1, 1), swollen(2)] {
        table.merge(update.clone(), LATER);
        roomy.merge(update, LATER);
    }
    assert_eq!((table.records().len(), roomy.records().len()), (1, 2), "the older version is void");
    assert_eq!(table.digest(), roomy.digest(), "nothing is left to send");
    assert_eq!(table.merge(swollen(3), LATER), MergeResult::Full);
    assert!(matches!(table.merge(service("a", "1", 1, 4), LATER), MergeResult::Applied(None)));
    assert!(matches!(table.write(swollen(5), LATER), MergeResult::Applied(Some(_))), "its own have room");
}

/// Symbols and size that are kept up to date are those of the records as they stand.
#[quickcheck]
fn what_is_kept_of_all_records_follows_every_change(updates: Vec<(u8, u8, bool)>, first: u8) {
    let mut table = Table::new(SEED, Limits { records: 12, ..table().limits });
    for (step, (id, version, dead)) in updates.into_iter().enumerate() {
        if step == usize::from(first % 8) {
            table.sketch(SHARED_KEY);
        }
        let (id, version) = (std::format!("{}", id % 16), version.into());
        let update = match id.as_str() {
            "0" => head("a", version / 64, version / 64, version),
            _ if dead => deleted("a", &id, version / 64, version),
            _ => service("a", &id, version / 64, version),
        };
        table.merge(update, LATER);
    }
    let mut rebuilt = Sketch::new(SHARED_KEY.into());
    rebuilt.grow(SYMBOLS_CACHED, table.records.iter().map(Record::digest).chain(table.refused()));
    assert_eq!(symbols(table.sketch(SHARED_KEY)), symbols(rebuilt));
    assert_eq!(table.bytes(), table.records.iter().map(Record::bytes).sum::<usize>());
}

#[test]
fn forgetting_an_owner_drops_its_records_and_tombstones() {
    let mut table = table();
    for (owner, id) in [("a", "1"), ("b", "1"), ("a", "2"), ("c", "1")] {
        table.merge(service(owner, id, 1, 1), LATER);
    }
    table.merge(deleted("a", "3", 1, 1), LATER);
    assert_eq!(table.of_owner("a").count(), 2);
    table.forget("a");
    assert_eq!((table.of_owner("a").count(), table.records().len(), table.deletions().count()), (0, 2, 0));
}

/// The same updates, in any order and with any repetition, give the same table.
#[quickcheck]
fn order_does_not_matter(updates: Vec<(u8, u8, u8, bool)>, order: Vec<usize>) -> bool {
    let updates: Vec<Update> = updates
        .into_iter()
        .map(|(id, generation, version, dead)| {
            let (id, generation, version) =
                (std::format!("{}", id % 4), u64::from(generation % 3), u64::from(version % 4));
            match (version, dead) {
                (0, _) => head("a", generation, generation, version),
                (_, true) => deleted("a", &id, generation, version),
                (_, false) => service("a", &id, generation, version),
            }
        })
        .collect();
    let mut shuffled = updates.clone();
    for (i, at) in order.iter().enumerate().take(shuffled.len()) {
        let at = at % shuffled.len();
        shuffled.swap(i, at);
    }
    let settle = |list: &[Update]| {
        let mut table = Table::new(SEED, Limits { tombstones: 100, ..table().limits });
        // Twice: updates that came too early are sent again.
        for update in list.iter().chain(list) {
            table.merge(update.clone(), LATER);
        }
        table
    };
    settle(&updates).records() == settle(&shuffled).records()
}

/// The owners are older releases, so only the checks themselves tell an instance's health.
#[quickcheck]
fn a_full_table_holds_no_instance_without_the_current_status_of_its_checks(
    steps: Vec<(u8, u8, u8)>,
    limit: u8,
) {
    let limits = Limits {
        records: 6 + usize::from(limit % 32),
        bytes: 1000 + 30 * usize::from(limit),
        tombstones: 100,
    };
    let (mut full, mut roomy) =
        (Table::new(SEED, limits), Table::new(SEED, Limits { records: 1000, bytes: 1 << 20, ..limits }));
    full.sketch(SHARED_KEY);
    for (version, (step, id, size)) in (1..).zip(steps) {
        let (owner, id) = (["a", "a", "b"][usize::from(id % 3)], std::format!("{}", id / 3 % 8));
        let check = |service_id: &str| {
            let (status, output) =
                (Health::from_u8(size % 3).unwrap(), "o".repeat(4 * usize::from(size)).into());
            let check = Check { status, output, service_id: service_id.into(), ..Check::default() };
            let key = key(owner, Kind::Check, &std::format!("{service_id}/{}", size % 2));
            Update::Put(Record::of(SEED, key, Stamp { generation: 1, version }, Body::Check(check.into())))
        };
        let update = match step % 8 {
            0 => deleted(owner, &id, 1, version),
            1 => check(""),
            2..5 => check(&id),
            _ => service(owner, &id, 1, version),
        };
        full.merge(update.clone(), LATER);
        roomy.merge(update, LATER);
        assert!(full.bytes() <= limits.bytes && full.records().len() <= limits.records);
        assert_eq!(full.digest(), roomy.digest(), "nothing is fetched again");
        for instance in full.records().iter().map(Record::key).filter(|key| key.kind == Kind::Service) {
            let applies =
                |it: &&Record| it.subject().is_some_and(|key| key == *instance || key == instance.of_node());
            for check in roomy.records().iter().filter(applies) {
                let status = |it: &Record| it.check().map(|check| check.status);
                assert_eq!(full.get(check.key()).and_then(status), status(check));
            }
        }
    }
    assert_eq!(symbols(full.sketch(SHARED_KEY)), symbols(roomy.sketch(SHARED_KEY)));
}

fn symbols(sketch: Sketch) -> Vec<u8> {
    let mut bytes = vec![];
    sketch.encode(0..SYMBOLS_CACHED, &mut bytes);
    bytes
}
