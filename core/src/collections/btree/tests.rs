use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use std::string::ToString as _;
use std::vec::Vec;

use quickcheck_macros::quickcheck;

use super::node::{LEN_MAX, LEN_MIN, Node};
use super::{Map, Set};

/// Also checks the balance, on which the running times depend.
fn depth(node: &Node<Vec<u8>, u64>) -> usize {
    let Node::Inner(children) = node else { return 1 };
    assert!(children.iter().all(|child| (LEN_MIN..=LEN_MAX).contains(&child.node.len())));
    let depths: Vec<usize> = children.iter().map(|child| depth(&child.node)).collect();
    assert!(depths.iter().all(|it| *it == depths[0]));
    depths[0] + 1
}

fn assert_equal(map: &Map<Vec<u8>, u64>, model: &BTreeMap<Vec<u8>, u64>, key: &[u8]) {
    assert!(map.iter().map(|(key, value)| (key, value)).eq(model));
    assert_eq!((map.len(), map.get(key)), (model.len(), model.get(key)));
    assert!(map.root.as_deref().map_or(0, depth) <= 4);
    for prefix in (0..=key.len()).map(|len| &key[..len]) {
        let from = || model.range(prefix.to_vec()..);
        assert!(map.keys_from(prefix.to_vec()).take(40).eq(from().take(40).map(|it| it.0)));
        assert_eq!(
            map.max_rank(prefix),
            from().take_while(|it| it.0.starts_with(prefix)).map(|it| *it.1).max()
        );
    }
}

#[quickcheck]
fn a_map_and_its_snapshots_behave_like_separate_maps(runs: Vec<(bool, u16, u8, u16)>) {
    let (mut map, mut model, mut snapshots) = (Map::new(), BTreeMap::new(), Vec::new());
    let key = |number: u64| (number % 1500).to_string().into_bytes();
    for (inserts, start, stride, count) in runs.into_iter().take(8) {
        for number in (0..u64::from(count % 1600)).map(|n| u64::from(start) + n * u64::from(stride % 8)) {
            let value = inserts.then_some(number * 7919 % 10_007);
            let before = match value {
                Some(value) => model.insert(key(number), value),
                None => model.remove(&key(number)),
            };
            assert_eq!(map.set(key(number), value), before);
        }
        snapshots.push((map.clone(), model.clone(), key(start.into())));
    }
    map.retain(|value| value % 2 == 0);
    model.retain(|_, value| *value % 2 == 0);
    assert_equal(&map, &model, b"100");
    snapshots.iter().for_each(|(map, model, key)| assert_equal(map, model, key));
}

#[quickcheck]
fn removing_a_range_changes_no_other_key_and_no_snapshot(count: u16, ranges: Vec<(u16, u16)>) {
    let key = |number: u16| (number % 5000).to_string().into_bytes();
    let mut model: BTreeMap<_, _> =
        (0..count % 5000).map(|n| (key(n), u64::from(n) * 7919 % 10_007)).collect();
    let mut map = Map::new();
    model.iter().for_each(|(key, value)| _ = map.insert(key.clone(), *value));
    let snapshot = (map.clone(), model.clone());
    for (first, last) in ranges.into_iter().take(4).chain([(0, 999)]).map(|(a, b)| (key(a), key(b))) {
        map.remove_range(&first, &last);
        model.retain(|key, _| !(&first..=&last).contains(&key));
        assert_equal(&map, &model, &first);
    }
    assert_equal(&snapshot.0, &snapshot.1, b"100");
}

#[test]
fn a_replaced_or_removed_key_is_freed() {
    let (keys, mut set) = ((0..2000).map(Arc::new).collect::<Vec<_>>(), Set::new());
    keys.iter().for_each(|key| _ = set.insert(Arc::clone(key), ()));
    for key in &keys {
        set.set(Arc::new(**key), (**key % 3 == 0).then_some(()));
        assert_eq!(Arc::strong_count(key), 1, "{key}");
    }
}
