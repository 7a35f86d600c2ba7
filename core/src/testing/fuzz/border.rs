//! What crosses between datacenters, and the border behind it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use alloc::{format, vec};
use core::time::Duration;

use bytes::Bytes;

use super::choice;
use crate::interface::time::Time;
use crate::registry::service::Text;
use crate::requests::RequestError;
use crate::standalone::federation::{
    Border, BorderOutput, Fetch, Fetched, Limits, Mode, Outcome, Read, ReaderId, Routes, SendId, digest,
};

/// Small enough for a short script to reach.
const LIMITS: Limits = Limits { copies_max: 4, bytes_max: 200 };
const DATACENTERS: [&str; 2] = ["dc2", "dc3"];
const GATEWAYS: usize = 4;
/// Bytes of a script's step: what happens, and two arguments.
const STEP: usize = 3;

/// The first byte selects: a request of another member; a response of a gateway; or a script of readers, responses,
/// routes and time.
pub fn border(bytes: &[u8]) {
    let (mode, bytes) = choice(bytes);
    let (mut driver, message) = (Driver::new(), Bytes::copy_from_slice(bytes));
    match mode % 3 {
        0 => {
            if let Ok(Some(fetch)) = Fetch::decode(&message) {
                assert_eq!(Fetch::decode(&fetch.encode()), Ok(Some(fetch.clone())));
                let id = driver.reader(true);
                driver.border.handle_fetch(driver.now, id, fetch);
            }
        }
        1 if bytes.windows(MISDIRECTED.len()).any(|it| it == MISDIRECTED) => {}
        1 => {
            let mut is_certain = false;
            if let Ok(fetched) = Fetched::decode(&message) {
                is_certain = matches!(fetched.outcome, Outcome::Unavailable { .. });
                let again = Fetched::decode(&fetched.encode()).expect("it was encoded here");
                // A reason that is not UTF-8 grows, and may be cut once more.
                let has_reason = matches!(fetched.outcome, Outcome::Unavailable { .. } | Outcome::Unknown(_));
                assert!(again == fetched || has_reason && again.datacenter == fetched.datacenter);
            }
            // For a copy, for its watch, and for a write.
            for step in [Some([0, 0, 0]), None, Some([3, 0, 4])] {
                step.into_iter().for_each(|step| driver.step(step));
                if let Some((id, _)) = driver.sends.pop_last() {
                    driver.writes.retain(|_| !is_certain);
                    driver.border.handle_response(driver.now, id, Ok(message.clone()));
                    driver.drain();
                }
            }
        }
        _ => bytes.as_chunks::<STEP>().0.iter().for_each(|step| driver.step(*step)),
    }
    driver.finish();
}

/// Drives a border, and asserts what it promises.
struct Driver {
    border: Border,
    now: Time,
    /// The readers without a reply, and whether each is a member.
    readers: BTreeMap<ReaderId, bool>,
    serial: u64,
    sends: BTreeMap<SendId, Fetch>,
    /// The writes that are under way, or may have been carried out. Each has a question of its own.
    writes: BTreeSet<Bytes>,
    /// The last index that a reader was given.
    index: u64,
}

impl Driver {
    fn new() -> Driver {
        let (readers, sends, writes) = Default::default();
        let border = Border::new(LIMITS, 0);
        let mut driver = Driver { border, now: Time::ZERO, readers, serial: 0, sends, writes, index: 0 };
        driver.route([0b0111, 0b0111]);
        driver
    }

    fn reader(&mut self, is_member: bool) -> ReaderId {
        self.serial += 1;
        self.readers.insert(ReaderId(self.serial), is_member);
        ReaderId(self.serial)
    }

    /// For each datacenter a bit for each gateway; the highest values make it unknown.
    fn route(&mut self, masks: [u8; 2]) {
        let route = |(name, mask): (&str, u8)| {
            let gateways = (0..GATEWAYS).filter(|bit| mask >> bit & 1 == 1);
            let gateways: Vec<Text> = gateways.map(|bit| format!("g{bit}.{name}").into()).collect();
            (mask < 0xf0).then(|| (name.into(), gateways, Duration::from_millis(mask.into())))
        };
        let routes: Routes = DATACENTERS.into_iter().zip(masks).filter_map(route).collect();
        self.border.handle_routes(self.now, routes);
    }

    fn step(&mut self, [what, a, b]: [u8; STEP]) {
        let datacenter = DATACENTERS[usize::from(a & 1)];
        let question = Bytes::from(vec![b'?'; [1, 2, 3, 4, 5, 60, 150, 250][usize::from(a >> 1 & 7)]]);
        match what % 16 {
            0..=2 => {
                let read = [Read::Last, Read::Current, Read::Change(self.index)][usize::from(b % 3)];
                let id = self.reader(false);
                self.border.handle_read(self.now, id, datacenter, question, read);
            }
            kind @ 3..=5 => {
                let change = Mode::Change(digest(&answer(b >> 4)));
                let mode = [Mode::Current, change, Mode::Read, Mode::Wait, Mode::Write][usize::from(b % 5)];
                let id = self.reader(kind != 3 || mode.is_copied());
                let question = if mode == Mode::Write { id.0.to_string().into() } else { question };
                let fetch = Fetch { datacenter: datacenter.into(), question, mode, is_urgent: a > 200 };
                if self.readers[&id] {
                    self.border.handle_fetch(self.now, id, fetch);
                } else {
                    self.border.handle_pass(self.now, id, fetch);
                }
            }
            6..=11 => self.respond(a, b),
            12 => {
                if let Some(id) = nth_key(&self.readers, a) {
                    self.readers.remove(&id);
                    self.border.handle_cancel(self.now, id);
                }
            }
            13 => self.route([a, b]),
            _ => self.pass(Duration::from_millis(u64::from(a) << (b % 14))),
        }
        self.drain();
    }

    fn respond(&mut self, which: u8, how: u8) {
        let Some((id, fetch)) = nth_key(&self.sends, which).and_then(|id| self.sends.remove_entry(&id))
        else {
            return;
        };
        let response =
            |datacenter: &str, outcome| Ok(Fetched { datacenter: datacenter.into(), outcome }.encode());
        let (member, reason) = ("gateway".to_string(), "no".to_string());
        let (result, is_certain) = match how % 16 {
            0 => (Err(RequestError::NotReached { member, reason }), true),
            1 => (Err(RequestError::Refused { member, reason }), true),
            2 | 3 => (response(&fetch.datacenter, Outcome::Unavailable { reason, age: Duration::MAX }), true),
            4 => (Err(RequestError::AnswerLost { member, reason }), false),
            5 => (response(&fetch.datacenter, Outcome::Unknown(reason)), false),
            6 => (response("elsewhere", Outcome::Answer(Bytes::from_static(MISDIRECTED))), false),
            7 => (Ok(Bytes::from(vec![which, how])), false),
            8 => (response(&fetch.datacenter, Outcome::Transient(answer(how >> 4))), false),
            _ => (response(&fetch.datacenter, Outcome::Answer(answer(how >> 4))), false),
        };
        if is_certain {
            self.writes.remove(&fetch.question);
        }
        self.border.handle_response(self.now, id, result);
    }

    fn pass(&mut self, time: Duration) {
        let until = self.now + time;
        // A driver may be late: only the first deadlines are met exactly.
        for _ in 0..8 {
            let Some(due) = self.border.poll_timeout().filter(|due| *due < until) else { break };
            self.now = self.now.max(due);
            self.border.handle_timeout(self.now);
            self.drain();
        }
        self.now = until;
        self.border.handle_timeout(self.now);
        assert!(self.border.poll_timeout().is_none_or(|due| due > self.now), "a deadline is in the past");
    }

    fn drain(&mut self) {
        while let Some(output) = self.border.poll_output() {
            match output {
                BorderOutput::Send { id, gateway, body } => self.on_send(id, &gateway, &body),
                BorderOutput::Cancel(id) => assert!(self.sends.remove(&id).is_some(), "{id:?} is not open"),
                BorderOutput::Reply(id, result) => {
                    assert_eq!(self.readers.remove(&id), Some(false), "{id:?} awaits no reply");
                    if let Ok(reading) = result {
                        assert_ne!(reading.body, MISDIRECTED);
                        self.index = reading.index.unwrap_or(self.index);
                    }
                }
                BorderOutput::Respond(id, fetched) => {
                    assert_eq!(self.readers.remove(&id), Some(true), "{id:?} awaits no response");
                    assert_ne!(fetched.outcome, Outcome::Answer(Bytes::from_static(MISDIRECTED)));
                }
            }
        }
        let stats = self.border.stats();
        assert!(stats.copies <= LIMITS.copies_max && stats.bytes <= LIMITS.bytes_max, "{stats:?}");
        assert!(self.sends.len() <= 2 * LIMITS.copies_max * GATEWAYS, "{} requests", self.sends.len());
    }

    fn on_send(&mut self, id: SendId, gateway: &Text, body: &Bytes) {
        let fetch = Fetch::decode(body).ok().flatten().expect("a border sends what it can read");
        let route = self.border.routes().get(&fetch.datacenter);
        assert!(route.is_some_and(|it| it.gateways.contains(gateway)), "{gateway} is not on the route");
        assert!(
            fetch.mode != Mode::Write || self.writes.insert(fetch.question.clone()),
            "a write is repeated"
        );
        assert!(self.sends.insert(id, fetch).is_none(), "{id:?} is used twice");
    }

    /// Without routes and gateways every reader gets its reply, and nothing is left.
    fn finish(mut self) {
        self.drain();
        self.route([0xff; 2]);
        self.drain();
        while !self.sends.is_empty() {
            self.respond(0, 0);
            self.drain();
        }
        assert!(self.readers.is_empty(), "{:?} have no reply", self.readers);
        let stats = self.border.stats();
        assert_eq!((stats.copies, stats.bytes, self.border.poll_timeout()), (0, 0, None));
    }
}

/// The answer of a gateway of another datacenter than the one in question.
const MISDIRECTED: &[u8] = b"misdirected";

fn answer(number: u8) -> Bytes {
    vec![b'!'; [0, 1, 2, 3, 1, 2, 90, 210][usize::from(number % 8)]].into()
}

fn nth_key<K: Copy, V>(map: &BTreeMap<K, V>, n: u8) -> Option<K> {
    map.keys().nth(usize::from(n) % map.len().max(1)).copied()
}
