//! Tests of key rotation.

use quickcheck::quickcheck;

use super::*;

/// Each member's keys, primary first.
#[derive(Clone, Debug)]
struct Members(Vec<Vec<String>>);

/// A key with differing bytes, like a random one.
fn key(number: u8) -> String {
    STANDARD.encode([number, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15])
}

impl Members {
    fn usage(&self, reports_primary: bool) -> KeyUsage {
        let mut usage = KeyUsage { members: self.0.len(), ..KeyUsage::default() };
        for ring in &self.0 {
            ring.iter().for_each(|key| *usage.held.entry(key.clone()).or_default() += 1);
            if reports_primary {
                *usage.used.entry(ring[0].clone()).or_default() += 1;
            }
        }
        usage
    }

    /// The members that are reached carry out a step.
    fn carry_out(&mut self, step: &Step, key: &str, reached: impl Fn(usize) -> bool) {
        for (_, ring) in self.0.iter_mut().enumerate().filter(|(number, _)| reached(*number)) {
            match step {
                Step::Install(key) if ring.contains(key) => {}
                Step::Install(key) => ring.push(key.clone()),
                Step::Use => {
                    let place = ring.iter().position(|it| it == key).expect("it is installed");
                    ring[..=place].rotate_right(1);
                }
                Step::Remove(key) => {
                    assert_ne!(ring[0], *key, "the key in use is not removed");
                    ring.retain(|it| it != key);
                }
            }
        }
        let readable = |ring: &Vec<String>| self.0.iter().all(|other| other.contains(&ring[0]));
        assert!(self.0.iter().all(readable), "a member cannot be decrypted: {self:?}");
    }
}

/// A call for a rotation that is interrupted in the middle of a step, or never.
fn call(
    members: &mut Members,
    new_key: String,
    reports_primary: bool,
    interrupted: Option<(u8, u8)>,
) -> String {
    let key = members.usage(reports_primary).marked().cloned().unwrap_or(new_key);
    let mut rotation = Rotation::to(key.clone());
    for number in 0..100 {
        let Some(step) = rotation.next(&members.usage(reports_primary)) else { return key };
        if let Some((last, reached)) = interrupted
            && number == last % 8
        {
            members.carry_out(&step, &key, |member| reached >> (member % 8) & 1 == 1);
            return key;
        }
        members.carry_out(&step, &key, |_| true);
        rotation.confirmed |= step == Step::Use;
    }
    panic!("it does not end: {members:?}");
}

quickcheck! {
    fn all_end_with_one_new_key_however_often_it_is_interrupted(
        count: u8,
        reports_primary: bool,
        interruptions: Vec<(u8, u8)>
    ) -> bool {
        let mut members = Members(vec![vec![key(0)]; usize::from(count % 6) + 1]);
        let mut new_key = (1..=200).map(key);
        for interrupted in interruptions.into_iter().take(20) {
            call(&mut members, new_key.next().unwrap(), reports_primary, Some(interrupted));
        }
        let last = call(&mut members, new_key.next().unwrap(), reports_primary, None);
        members.0.iter().all(|ring| *ring == [last.clone()])
    }
}

#[test]
fn the_key_that_was_being_brought_in_is_found_again() {
    // Of the five steps the first leaves a mark alone, from which nothing follows.
    for last in 1..5 {
        let mut members = Members(vec![vec![key(0)]; 3]);
        let begun = call(&mut members, key(1), true, Some((last, 0b001)));
        let ended = call(&mut members, key(2), true, None);
        assert_eq!((begun, ended), (key(1), key(1)), "interrupted in step {last}");
    }
}

#[test]
fn a_member_that_comes_with_the_old_key_is_given_the_new_one() {
    let moved = vec![key(1), key(0), mark(&key(1))];
    let mut members = Members(vec![moved.clone(), moved, vec![key(0), key(1)]]);
    assert_eq!(call(&mut members, key(2), true, None), key(1));
    assert!(members.0.iter().all(|ring| *ring == [key(1)]));
}

#[test]
fn a_mark_has_another_mark_than_its_key() {
    let key = STANDARD.encode((0..32).collect::<Vec<u8>>());
    assert_ne!(mark(&mark(&key)), key);
    assert_eq!(mark(&key).len(), key.len());
}

#[test]
fn errors_name_the_blocking_members_and_the_remedy() {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let silent = RotationError::Silent(names(&["db-1", "db-2"])).to_string();
    assert!(silent.starts_with("no response from db-1, db-2. Bring"), "{silent}");
    let failed = RotationError::Failed(names(&["db-3"])).to_string();
    assert!(
        failed.contains("`tidings force-leave`") && failed.contains("Run this command again"),
        "{failed}"
    );
    let messages = [("db-4".to_owned(), "Keyring is empty (encryption not enabled)".to_owned())];
    let refused = RotationError::Refused(messages.into()).to_string();
    assert!(refused.starts_with("gossip encryption is not enabled on db-4"), "{refused}");
}
