use alloc::format;
use core::time::Duration;

use super::{id, session};
use crate::interface::time::Time;
use crate::standalone::store::{Condition, Operation, Session, Store};

fn at(seconds: u64) -> Time {
    Time::ZERO + Duration::from_secs(seconds)
}

fn put(store: &mut Store, key: u32, value: u32) {
    let (key, value) = (format!("{key:03}").into(), format!("{value:03}").into());
    store
        .transact(at(0), &[Operation::Put { key, value, flags: 0, condition: Condition::Always }])
        .0
        .unwrap();
}

#[test]
fn a_snapshot_pins_each_replaced_entry_once() {
    let (mut store, each) = (Store::new(), Store::entry_size(b"000", b"000"));
    (100..400).for_each(|key| put(&mut store, key, 0));
    let snapshot = store.clone();
    (0..100).chain(400..500).for_each(|key| put(&mut store, key, 0));
    assert_eq!(snapshot.pinned_bytes(&store), 0);
    (1..=50).for_each(|value| put(&mut store, 150, value));
    assert_eq!((snapshot.pinned_bytes(&store), store.replaced_bytes()), (each, 50 * each));
    store.transact(at(0), &[Operation::DeleteTree { prefix: "2".into() }]).0.unwrap();
    assert_eq!(snapshot.pinned_bytes(&store), 101 * each);
    assert_eq!(snapshot.with_prefix(b"").filter(|entry| entry.value == "000").count(), 300);
}

#[test]
fn only_equal_entries_are_shared() {
    let (mut store, mut other) = (Store::new(), Store::new());
    (0..300).for_each(|key| [&mut store, &mut other].into_iter().for_each(|it| put(it, key, 0)));
    [7, 300].into_iter().for_each(|key| put(&mut store, key, 1));
    put(&mut other, 301, 0);
    let before = store.to_commit(at(0));
    (0..=302).for_each(|key| store.share_entry(&other, format!("{key:03}").as_bytes()));
    assert_eq!(store.to_commit(at(0)), before);
    assert_eq!(store.pinned_bytes(&other), 2 * Store::entry_size(b"000", b"000"));
}

#[test]
fn renewals_survive_the_switch_to_a_later_or_an_earlier_clone() {
    let create = |store: &mut Store, n: u8| {
        store.create_session(at(n.into()), Session { ttl: Duration::from_secs(10), ..session(n) }).unwrap()
    };
    let deadlines =
        |mut store: Store| [(); 3].map(|()| store.next_expiry().inspect(|end| drop(store.expire(*end))));
    let mut earlier = Store::new();
    create(&mut earlier, 1);
    create(&mut earlier, 2);
    let mut later = earlier.clone();
    let commits = [later.destroy_session(at(3), id(2)).unwrap(), create(&mut later, 3)];

    earlier.renew_session(at(5), id(1));
    later.adopt_renewals(&earlier, &commits);
    assert_eq!(deadlines(later.clone()), [Some(at(23)), Some(at(25)), None]);
    later.renew_session(at(9), id(1));
    earlier.adopt_renewals(&later, &commits);
    assert_eq!(deadlines(earlier), [Some(at(22)), Some(at(29)), None]);
}
