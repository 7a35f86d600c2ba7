//! What two registries hold after a session, and what it costs.

use std::collections::BTreeMap;
use std::format;
use std::string::String;
use std::vec;
use std::vec::Vec;

use quickcheck_macros::quickcheck;

use super::super::encoding::RECORD_MAX;
use super::super::record::{Body, Key, Kind, Stamp};
use super::super::service::Service;
use super::super::table::{Limits, MergeResult, SHARED_KEY};
use alloc::collections::VecDeque;

use super::*;
use crate::wire::limits::REGISTRY_FRAME_MAX;

/// Tables of different seeds, as those of different members are.
fn table(seed: u64) -> Table {
    Table::new(seed, Limits { records: 1 << 20, bytes: 1 << 30, tombstones: 1 << 16 })
}

fn key(id: &str) -> Key {
    Key { owner: "owner".into(), node: "owner".into(), kind: Kind::Service, id: id.into() }
}

fn service(seed: u64, id: &str, version: u64) -> Update {
    let body = Body::Service(Service { name: "web".into(), port: 80, ..Service::default() });
    Update::Put(Record::of(seed, key(id), Stamp { generation: 1, version }, body))
}

fn deleted(id: &str, version: u64) -> Update {
    Update::Delete(key(id), Stamp { generation: 1, version })
}

fn receive(table: &mut Table, update: Update) -> MergeResult {
    table.merge(update, Time::MAX)
}

/// What a session cost.
#[derive(Debug, Default)]
struct Cost {
    /// Bytes sent by both sides.
    bytes: usize,
    /// Of them those of updates.
    updates: usize,
    /// How many updates were sent.
    count: usize,
    frames: usize,
    largest: usize,
}

impl Cost {
    fn beside(&self) -> usize {
        self.bytes - self.updates
    }
}

struct Side<'t> {
    table: &'t mut Table,
    texts: Interner,
    session: SyncSession,
    closed: bool,
}

impl Side<'_> {
    fn receive(&mut self, frame: &[u8], cost: &mut Cost) -> Vec<Vec<u8>> {
        let mut framed = Vec::new();
        crate::wire::frame::encode_registry(frame, &mut framed);
        cost.bytes += framed.len();
        cost.frames += 1;
        cost.largest = cost.largest.max(framed.len());
        let mut out = Vec::new();
        let updates =
            self.session.on_frame(frame, self.table, &mut self.texts, &mut out).expect("a good peer");
        for update in updates {
            cost.updates += update.encoded_len();
            cost.count += 1;
            if let MergeResult::Stale(better) = receive(self.table, update) {
                self.session.reply(better);
            }
        }
        self.closed = self.session.advance(self.table, &|_| None, &mut out);
        out
    }
}

/// Has two tables hold a session to its end.
fn synchronise(dialler: &mut Table, accepter: &mut Table, key: u32) -> Cost {
    let mut cost = Cost::default();
    let mut dialling = SyncSession::compare(dialler, key);
    let hello = dialling.take_opening().expect("a hello");
    let session = SyncSession::accept();
    let mut sides = [
        Side { table: dialler, texts: Interner::new(1), session: dialling, closed: false },
        Side { table: accepter, texts: Interner::new(2), session, closed: false },
    ];
    let mut under_way = VecDeque::from([(1, hello)]);
    while let Some((to, frame)) = under_way.pop_front() {
        if sides[to].closed {
            continue;
        }
        let sent = sides[to].receive(&frame, &mut cost);
        under_way.extend(sent.into_iter().map(|frame| (1 - to, frame)));
    }
    for (side, name) in sides.iter().zip(["the dialler", "the accepter"]) {
        assert!(
            side.closed || side.session.is_over(),
            "{name} waits for something: {:?}",
            side.session.phase
        );
    }
    cost
}

/// The records by ID and what they are, whatever the seed.
fn holds(table: &Table) -> BTreeMap<String, u64> {
    table.records().iter().map(|record| (format!("{:?}", record.key()), record.digest())).collect()
}

/// Two tables of the same `count` records.
fn alike(count: usize) -> [Table; 2] {
    [1, 2].map(|seed| {
        let mut table = table(seed);
        for i in 0..count {
            receive(&mut table, service(seed, &format!("i{i}"), 1));
        }
        table
    })
}

#[test]
fn equal_tables_exchange_almost_nothing() {
    let [mut a, mut b] = alike(1000);
    let cost = synchronise(&mut a, &mut b, 1);
    assert_eq!((cost.frames, cost.count), (2, 0));
    assert!(cost.bytes <= 64, "{} bytes", cost.bytes);
}

/// Beside the records themselves. Before a session the digests in a push/pull take 14 bytes each.
#[test]
fn the_cost_follows_the_difference() {
    let [mut a, mut b] = alike(30_000);
    let agreed = synchronise(&mut a, &mut b, 1);
    std::println!("none changed: {} bytes", agreed.bytes);
    assert!(agreed.bytes <= 64, "{} bytes", agreed.bytes);
    let mut version = 2;
    for (changed, runs) in [(1, 5), (10, 4), (100, 1), (1_000, 1)] {
        let mut beside = 0;
        for run in 0..runs {
            for i in 0..changed {
                // Each side has changes of its own.
                let id = format!("i{}", (i * 97 + run * 13) % 30_000);
                let (table, seed) = if i % 2 == 0 { (&mut a, 1) } else { (&mut b, 2) };
                receive(table, service(seed, &id, version));
            }
            version += 1;
            let cost = synchronise(&mut a, &mut b, run as u32);
            assert_eq!(a.records().digest(), b.records().digest());
            assert!(cost.count <= 2 * changed, "{} records sent for {changed} changes", cost.count);
            beside += cost.beside();
        }
        let each = beside / (runs * changed);
        std::println!("{changed} changed: {} bytes beside the records, {each} for each", beside / runs);
        assert!(each <= 100, "{each} bytes for each of {changed} differences");
    }
}

#[test]
fn a_nearly_empty_table_receives_everything_at_once() {
    for newcomer_dials in [true, false] {
        let [mut old, _] = alike(5_000);
        receive(&mut old, deleted("i7", 2));
        let mut new = table(9);
        receive(&mut new, service(9, "its own", 1));
        let cost = if newcomer_dials {
            synchronise(&mut new, &mut old, 1)
        } else {
            synchronise(&mut old, &mut new, 1)
        };
        assert_eq!(holds(&new), holds(&old));
        assert_eq!(new.records().len(), 5_000);
        assert!(cost.largest <= 64 << 10, "a frame of {} bytes", cost.largest);
        assert!(cost.count <= 5_003, "{} sent", cost.count);
        // A deleted record stays deleted.
        assert!(matches!(receive(&mut new, service(9, "i7", 1)), MergeResult::Stale(Update::Delete(..))));
    }
}

#[test]
fn a_push_or_a_newcomer_does_not_prove_that_a_catalog_is_current() {
    let [mut full, mut accepter] = alike(100);
    let [mut newcomer, _] = alike(1);
    let sessions = [
        (SyncSession::compare(&mut full, SHARED_KEY), true),
        (SyncSession::compare(&mut newcomer, SHARED_KEY), false),
        (SyncSession::push(service(1, "pushed", 1)), false),
    ];
    for (mut dialing, is_proof) in sessions {
        let (hello, mut session) = (dialing.take_opening().unwrap(), SyncSession::accept());
        session.on_frame(&hello, &mut accepter, &mut Interner::new(2), &mut Vec::new()).unwrap();
        assert_eq!(session.brings_whole_catalog(), is_proof);
    }
}

#[test]
fn refused_records_are_resent_only_when_there_is_room() {
    for full_dials in [true, false] {
        let [mut complete, _] = alike(100);
        let mut full = Table::new(9, Limits { records: 90, bytes: 1 << 20, tombstones: 10 });
        let synchronise = |complete: &mut Table, full: &mut Table| {
            let cost =
                if full_dials { synchronise(full, complete, 1) } else { synchronise(complete, full, 1) };
            assert_eq!((full.records().len(), full.digest()), (90, complete.digest()));
            cost
        };
        synchronise(&mut complete, &mut full);
        let again = synchronise(&mut complete, &mut full);
        assert!(again.count == 0 && again.bytes <= 64, "{again:?}");

        // A refused record changes, and is sent once.
        let refused = (0..100).map(|i| format!("i{i}")).find(|id| full.get(&key(id)).is_none()).unwrap();
        receive(&mut complete, service(1, &refused, 2));
        assert_eq!([1, 0].map(|_| synchronise(&mut complete, &mut full).count), [1, 0]);

        // One deletion is not worth sending all ten again.
        for deletions in 1..=10 {
            assert_eq!(full.digest(), complete.digest());
            let held = full.records().nth(0).unwrap().key().id.clone();
            for table in [&mut complete, &mut full] {
                receive(table, deleted(&held, 2));
            }
            assert_eq!(full.take_dropped_if_room().is_some(), deletions == 10);
        }
        assert_ne!(full.digest(), complete.digest());
        assert_eq!([1, 0].map(|_| synchronise(&mut complete, &mut full).count), [10, 0]);
    }
}

#[test]
fn a_tombstone_deletes_the_record_on_the_other_side() {
    for owner_dials in [true, false] {
        let [mut a, mut b] = alike(100);
        receive(&mut a, deleted("i7", 2));
        let cost = if owner_dials { synchronise(&mut a, &mut b, 1) } else { synchronise(&mut b, &mut a, 1) };
        assert_eq!((a.records().len(), holds(&b)), (99, holds(&a)));
        assert!(cost.count <= 2, "{cost:?}");
    }
}

#[test]
fn the_largest_record_fits_a_frame() {
    let [mut a, mut b] = alike(10);
    let tags = [" ".repeat(RECORD_MAX - 200).as_str().into()].into();
    let body = Body::Service(Service { tags, ..Service::default() });
    let update = Update::Put(Record::of(1, key("large"), Stamp { generation: 1, version: 1 }, body));
    assert!(update.encoded_len() <= RECORD_MAX);
    receive(&mut a, update);
    let cost = synchronise(&mut a, &mut b, 1);
    assert_eq!(holds(&a), holds(&b));
    assert!(cost.largest <= REGISTRY_FRAME_MAX);
}

#[test]
fn a_difference_too_large_to_decode_is_sent_in_full() {
    let mut tables = [1, 2].map(|seed| {
        let mut table = table(seed);
        for i in 0..15_000 {
            receive(&mut table, service(seed, &format!("{seed}.{i}"), 1));
        }
        table
    });
    let [a, b] = &mut tables;
    synchronise(a, b, 1);
    assert_eq!((a.records().len(), a.records().digest()), (30_000, b.records().digest()));
}

#[test]
fn a_fetch_returns_known_records_and_skips_unknown_ones() {
    let [mut holder, _] = alike(10);
    let mut fetcher = table(5);
    receive(&mut holder, deleted("i3", 2));
    let pending = [deleted("i2", 1), deleted("i3", 1), deleted("unknown", 1)];
    let mut session = SyncSession::fetch(&pending);
    let mut answering = SyncSession::accept();
    let (mut texts, mut out) = (Interner::new(1), vec![]);
    let fetch = session.take_opening().unwrap();
    answering.on_frame(&fetch, &mut holder, &mut texts, &mut out).unwrap();
    assert!(!answering.advance(&holder, &|_| None, &mut out));
    let [records] = &out[..] else { panic!("{} frames", out.len()) };
    let mut none = vec![];
    let updates = session.on_frame(records, &mut fetcher, &mut texts, &mut none).unwrap();
    assert!(session.advance(&fetcher, &|_| None, &mut none) && session.is_over() && none.is_empty());
    assert_eq!(updates, [service(5, "i2", 1), deleted("i3", 2)]);
    updates
        .into_iter()
        .for_each(|update| assert!(matches!(receive(&mut fetcher, update), MergeResult::Applied(_))));
}

#[test]
fn an_unexpected_frame_ends_the_session() {
    let [mut a, mut b] = alike(100);
    let mut texts = Interner::new(1);
    for frame in [
        Frame::Symbols(&[0; 44]),
        Frame::Need { digests: &[], last: true },
        Frame::Updates { updates: &[], last: true },
        Frame::More(1),
        Frame::NeedAll,
        Frame::Hello { key: 1, records: 100, symbols: &[1, 2, 3] },
        Frame::Hello { key: 1, records: 100, symbols: &[] },
    ] {
        let mut session = SyncSession::accept();
        assert!(session.on_frame(&frame.encode(), &mut b, &mut texts, &mut vec![]).is_err(), "{frame:?}");
    }
    let mut session = SyncSession::compare(&mut a, 1);
    for frame in [Frame::Hello { key: 1, records: 1, symbols: &[] }, Frame::Symbols(&[]), Frame::Fetch(&[])] {
        assert!(session.on_frame(&frame.encode(), &mut a, &mut texts, &mut vec![]).is_err(), "{frame:?}");
    }
    // A peer that requests symbols for ever is stopped.
    let more = Frame::More(u16::MAX).encode();
    let mut rounds = 0;
    while session.on_frame(&more, &mut a, &mut texts, &mut vec![]).is_ok() {
        rounds += 1;
    }
    assert!(rounds <= SYMBOLS_MAX / SYMBOLS_PER_FRAME);
}

#[quickcheck]
fn no_bytes_do_harm(frames: Vec<(u8, Vec<u8>)>) {
    let [mut a, _] = alike(20);
    for mut session in
        [SyncSession::compare(&mut a, 1), SyncSession::accept(), SyncSession::fetch(&[deleted("i1", 1)])]
    {
        for (kind, body) in &frames {
            let frame = [&[kind % 11][..], body].concat();
            let mut out = vec![];
            let _ = session.on_frame(&frame, &mut a, &mut Interner::new(1), &mut out);
            let _ = session.advance(&a, &|_| None, &mut out);
            assert!(out.iter().all(|frame| frame.len() <= REGISTRY_FRAME_MAX));
        }
    }
}

/// For any records and tombstones, both sides end with the newest version of each.
#[quickcheck]
fn after_a_session_both_hold_the_same(held: [Vec<(u8, u8)>; 2], keys: (u32, u32)) {
    let mut tables = [1, 2].map(table);
    let mut newest: BTreeMap<u8, u8> = BTreeMap::new();
    // A stamp is given once: one and the same is never a record here and a deletion there.
    let is_deleted = |version: u8| version % 3 == 1;
    for ((table, updates), seed) in tables.iter_mut().zip(&held).zip([1, 2]) {
        for (id, version) in updates {
            let (id, version) = (id % 40, version % 8);
            let name = format!("{id}");
            let update = if is_deleted(version) {
                deleted(&name, version.into())
            } else {
                service(seed, &name, version.into())
            };
            receive(table, update);
            let newest = newest.entry(id).or_default();
            *newest = version.max(*newest);
        }
    }
    let [a, b] = &mut tables;
    synchronise(a, b, keys.0);
    assert_eq!(holds(a), holds(b));
    // A table without records always asks for everything, which includes the tombstones.
    let second = synchronise(a, b, SHARED_KEY);
    assert!(a.records().is_empty() || second.count == 0, "{second:?}");
    let stands = newest.values().filter(|version| !is_deleted(**version)).count();
    assert_eq!(holds(a).len(), stands);
    let resent = if stands == 0 { 2 * a.deletions().count() } else { 0 };
    assert_eq!(synchronise(b, a, keys.1).count, resent);
}
