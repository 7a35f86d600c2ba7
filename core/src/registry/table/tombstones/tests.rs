use std::format;
use std::vec::Vec;

use quickcheck_macros::quickcheck;

use super::*;
use crate::registry::record::{Key, Kind};

const SEED: u64 = 5;

fn key(number: u64) -> Key {
    let owner = Text::from(["a", "b", "c", "d", "e"][number as usize % 5]);
    let node =
        if number.is_multiple_of(7) { format!("external-{}", number % 3).into() } else { owner.clone() };
    let kind = if number.is_multiple_of(2) { Kind::Service } else { Kind::Check };
    Key {
        owner,
        node,
        kind,
        id: format!(
            "é{}{}",
            number / 2,
            ["x", "0a"][number as usize % 3 / 2].repeat(number as usize / 2 % 40)
        )
        .into(),
    }
}

fn sorted(updates: impl IntoIterator<Item = Update>) -> Vec<(Key, Stamp)> {
    let mut all = Vec::from_iter(updates.into_iter().map(|it| (it.key().clone(), it.stamp())));
    all.sort();
    all
}

/// The runs are long enough to fill several blocks, to compact the log, and for slot IDs to wrap around.
#[quickcheck]
fn tombstones_behave_like_a_list(seed: u64, keys: u16, limit: u16) {
    let (keys, limit) = (1 + u64::from(keys) % 1000, usize::from(limit) % 600);
    let mut tombstones =
        Tombstones { log: Log::starting_at(0u32.wrapping_sub(512)), ..Tombstones::new(SEED) };
    let mut list: Vec<(Key, Stamp, Time)> = Vec::new();
    let as_updates = |list: &[(Key, Stamp, Time)]| {
        sorted(list.iter().map(|(key, stamp, _)| Update::Delete(key.clone(), *stamp)))
    };
    let mut snapshot = (tombstones.snapshot(), Vec::new());
    for step in 0..1200 {
        let random = hash::mix(seed, step);
        let key = key((random >> 16) % keys);
        let (position, found) = (key.hash(SEED), list.iter().position(|it| it.0 == key));
        assert_eq!(tombstones.get(position, key.lent()), found.map(|at| list[at].1));
        match random % 1000 {
            0 => {
                tombstones.remove_owner(&key.owner);
                list.retain(|it| it.0.owner != key.owner);
            }
            1..4 => {
                let (old, expected) =
                    core::mem::replace(&mut snapshot, (tombstones.snapshot(), as_updates(&list)));
                assert_eq!(sorted(old), expected, "a snapshot does not change");
            }
            4..200 => {
                tombstones.remove(position, key.lent());
                found.map(|at| list.remove(at));
            }
            _ => {
                let stamp = Stamp { generation: random >> (step % 64), version: step << (step % 50) };
                tombstones.insert(position, key.lent(), stamp, Time::from_nanos(step));
                found.map(|at| list.remove(at));
                list.push((key, stamp, Time::from_nanos(step)));
            }
        }
        if list.len() > limit {
            let (key, stamp, _) = list.remove(0);
            assert_eq!(tombstones.pop(), Some((key.owner, stamp)));
        }
        assert_eq!((tombstones.len(), tombstones.next_expiry()), (list.len(), list.first().map(|it| it.2)));
        assert!(tombstones.log.len() <= list.len() * 5 / 4 + VACANT_MIN);
    }
    assert_eq!(sorted(tombstones.snapshot()), as_updates(&list));
    while tombstones.pop().is_some() {}
    assert!(tombstones.owners.is_empty() && tombstones.index.capacity() == 0);
}

#[quickcheck]
fn a_full_receiver_keeps_its_newest_tombstones(limit: u16, lead: u16) {
    let limit = 4 + usize::from(limit) % 1024;
    let lead = 1 + u64::from(lead) % (limit as u64 / 4);
    let add = |tombstones: &mut Tombstones, key: &Key| {
        if tombstones.get(key.hash(SEED), key.lent()).is_none() {
            tombstones.insert(key.hash(SEED), key.lent(), Stamp::default(), Time::ZERO);
        }
        if tombstones.len() > limit {
            tombstones.pop();
        }
    };
    let mut receiver = Tombstones::new(SEED);
    (0..limit as u64).for_each(|number| add(&mut receiver, &key(number)));
    let (sent, newest) = (receiver.snapshot(), Vec::from_iter((2000..2000 + lead).map(key)));
    newest.iter().for_each(|key| add(&mut receiver, key));
    sent.for_each(|update| add(&mut receiver, update.key()));
    assert!(newest.iter().all(|key| receiver.get(key.hash(SEED), key.lent()).is_some()));
}

#[test]
fn common_forms_of_ids_take_little_memory() {
    const INSTANCES: usize = 4096;
    const HEX: &str = "0123456789abcdef";
    let words = Vec::from_iter(
        "checkout payment order inventory search billing shipping ledger fraud media".split(' '),
    );
    // `%` is a random character of the alphabet, `$` the name of one of 100 services, and `@` the instance's ID.
    let uuid = "%%%%%%%%-%%%%-%%%%-%%%%-%%%%%%%%%%%%";
    let nomad = [format!("_nomad-task-{uuid}-group-$-$-http"), format!("_nomad-check-{}", "%".repeat(40))];
    for (instance, check, alphabet, bytes_max) in [
        (&*nomad[0], &*nomad[1], HEX, 48),
        (&*format!("$.Production.{uuid}"), "service:@", "0123456789ABCDEF", 48),
        ("$-%%%%%%%%%%-%%%%%-$", "production/@/kubernetes-health-check", "bcdfghjklmnpqrstvwxz2456789", 48),
        ("$-%%%%%%%%%%%%%%%%%%%%%%%%%%", "@-ready", "0123456789ABCDEFGHJKMNPQRSTVWXYZ", 48),
        ("$-10.1.%%.%%:%%%%%", "service:@:1", "0123456789", 48),
        // Registrator's IDs name the host too, and here no host repeats.
        ("ip-10-1-%%-%%:ecs-$-12-$-%%%%%%%%%%%%%%%%%%%%:8080", "service:@", HEX, 56),
    ] {
        let (mut tombstones, mut draws) = (Tombstones::new(SEED), 0..);
        let mut below = |limit: usize| hash::mix(SEED, draws.next().unwrap()) as usize % limit;
        let mut expected = Vec::new();
        for _ in 0..INSTANCES {
            let name = format!("{}-{}-worker", words[below(10)], words[below(10)]);
            let mut fill = |form: &str| -> std::string::String {
                let draw =
                    |it| if it == '%' { alphabet.as_bytes()[below(alphabet.len())].into() } else { it };
                form.replace('$', &name).chars().map(draw).collect()
            };
            let id = fill(instance);
            for id in [fill(check).replace('@', &id), id] {
                let key = Key { id: id.into(), ..key(1) };
                tombstones.insert(key.hash(SEED), key.lent(), Stamp::default(), Time::ZERO);
                expected.push(Update::Delete(key, Stamp::default()));
            }
        }
        assert_eq!(sorted(tombstones.snapshot()), sorted(expected));
        let bytes = tombstones.log.packed_bytes() / (2 * INSTANCES);
        assert!(bytes <= bytes_max, "{instance}: {bytes} bytes each");

        let mut receiver = Tombstones::new(SEED);
        for update in tombstones.snapshot() {
            receiver.insert(update.key().hash(SEED), update.key().lent(), update.stamp(), Time::ZERO);
        }
        let received = receiver.log.packed_bytes() / (2 * INSTANCES);
        assert!(
            received <= bytes * 5 / 4,
            "{instance}: {received} bytes each after a sync, and {bytes} before"
        );
    }
}
