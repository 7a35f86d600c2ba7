//! Snapshots: what is written, and what is read from ours and from Serf's.

use std::string::String;
use std::vec::Vec;

use quickcheck_macros::quickcheck;

use super::{
    Arc, DeliveredEvents, Duration, LamportTime, Persist, Restored, SIZE_MIN, Snapshot, SocketAddr, Time,
};

const RUNNING: &str = include_str!("../../../../tests/vectors/snapshots/1-running-0.9.4.snap");
const AFTER_LEAVE: &str = include_str!("../../../../tests/vectors/snapshots/3-after-leave-0.10.1.snap");
const OVERSIZE_HEAD: &str = include_str!("../../../../tests/vectors/snapshots/6-oversize-input.head.txt");
const COMPACTED: &str = include_str!("../../../../tests/vectors/snapshots/7-after-compaction-0.10.1.snap");

fn at(millis: u64) -> Time {
    Time::ZERO + Duration::from_millis(millis)
}

fn addr(last: u8) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, last], 7946))
}

fn on(file: &str, rejoin: bool) -> Snapshot {
    Snapshot::new(&Restored::read(file.as_bytes(), rejoin, 100), rejoin, 100, at(0))
}

/// Applies what a snapshot hands out to a file, as a writer does.
fn write(snapshot: &mut Snapshot, file: &mut String) {
    while let Some(persist) = snapshot.poll() {
        match &persist {
            Persist::Append { lines, .. } => file.push_str(core::str::from_utf8(lines).expect("text")),
            Persist::Replace { lines } => *file = core::str::from_utf8(lines).expect("text").into(),
            _ => panic!("{persist:?}"),
        }
    }
}

fn sorted(file: &str) -> Vec<&str> {
    let mut lines: Vec<_> = file.lines().collect();
    lines.sort_unstable();
    lines
}

#[test]
fn a_new_node_writes_the_lines_of_serf() {
    let mut snapshot = on("", false);
    let mut file = String::new();
    for (name, last) in [("sa", 161), ("sb", 162), ("sc node", 163)] {
        snapshot.joined(at(1), LamportTime(1), &name.into(), addr(last));
    }
    snapshot.observe_clock(at(2), LamportTime(2));
    snapshot.handle_timeout(at(502), LamportTime(2));
    snapshot.event(at(503), LamportTime(1));
    write(&mut snapshot, &mut file);
    assert_eq!(file, RUNNING);
}

#[test]
fn a_restart_and_a_leave_append_the_lines_of_serf() {
    let mut file = String::from(RUNNING);
    let mut snapshot = on(&file, false);
    for (name, last) in [("sa", 161), ("sc node", 163), ("sb", 162)] {
        snapshot.joined(at(1), LamportTime(2), &name.into(), addr(last));
    }
    snapshot.event(at(2), LamportTime(2));
    snapshot.leave(at(3));
    snapshot.leave(at(3));
    snapshot.gone(at(4), LamportTime(2), "sb");
    snapshot.event(at(5), LamportTime(9));
    snapshot.query(at(5), LamportTime(9));
    snapshot.shutdown(at(6), LamportTime(3));
    write(&mut snapshot, &mut file);
    assert_eq!(file, AFTER_LEAVE);
}

#[test]
fn events_delivered_are_noted_and_older_readers_find_their_clock() {
    let (mut snapshot, mut file) = (on("", false), String::new());
    snapshot.note_events(DeliveredEvents::default());
    snapshot.start_participating(at(1), LamportTime(4));
    snapshot.event(at(2), LamportTime(6));
    snapshot.event(at(2), LamportTime(5));
    write(&mut snapshot, &mut file);
    assert_eq!(file, "# events-from: 4\nevent-clock: 3\n# heard: 6\n");
    for (ltime, expected) in
        [(6, "# told: 6 00000000000000ab\nevent-clock: 6\n"), (5, "# told: 5 00000000000000ab\n")]
    {
        let lines =
            snapshot.record_delivery(LamportTime(0), &[(LamportTime(ltime), 0xab)]).expect("it notes them");
        assert_eq!(lines, expected);
        file.push_str(expected);
    }
    assert_eq!(snapshot.size, file.len() as u64);
    for file in [file.as_bytes(), &snapshot.compact()] {
        let (restored, delivered) = (Restored::read(file, false, 9), DeliveredEvents::read(file, false));
        assert_eq!((restored.event_clock, restored.ignored), (LamportTime(6), 0));
        assert_eq!(Some(delivered), snapshot.delivered);
    }
    snapshot.leave(at(3));
    assert_eq!(
        snapshot.record_delivery(LamportTime(0), &[(LamportTime(7), 1)]),
        None,
        "the next run starts empty"
    );
}

#[test]
fn a_file_grown_too_long_is_rewritten_as_by_serf() {
    let head = OVERSIZE_HEAD.split_once("event-clock: 3\n").expect("the head").0;
    let mut file = String::from(head);
    (3..=7399).for_each(|n| file.push_str(&std::format!("event-clock: {n}\n")));
    assert_eq!(file.len(), 132_245, "the input of the recording");
    let mut snapshot = on(&file, false);
    assert_eq!(snapshot.poll(), None, "not before the first line");
    snapshot.joined(at(1), LamportTime(1), &"sbig".into(), addr(164));
    write(&mut snapshot, &mut file);
    assert_eq!(sorted(&file), sorted(COMPACTED));
    snapshot.event(at(2), LamportTime(7400));
    write(&mut snapshot, &mut file);
    assert!(file.ends_with("query-clock: 0\nevent-clock: 7400\n"), "and goes on");
}

#[test]
fn compaction_waits_for_the_larger_of_both_sizes() {
    let alive = (0..1000).map(|n| (std::format!("n{n}"), addr(1))).collect();
    let mut restored = Restored { alive, ..Restored::default() };
    for (size, compacts) in [(SIZE_MIN, false), (255_000, false), (256_000, true)] {
        restored.size = size;
        let mut snapshot = Snapshot::new(&restored, false, 2000, at(0));
        snapshot.event(at(1), LamportTime(5));
        assert_eq!(matches!(snapshot.poll(), Some(Persist::Replace { .. })), compacts, "{size}");
    }
}

#[test]
fn clocks_are_written_only_when_they_have_moved_on() {
    let (mut snapshot, mut file) = (on("clock: 5\nevent-clock: 3\n", false), String::new());
    snapshot.observe_clock(at(1), LamportTime(6));
    assert_eq!(snapshot.poll_timeout(), None);
    snapshot.observe_clock(at(2), LamportTime(7));
    snapshot.observe_clock(at(400), LamportTime(9));
    assert_eq!(snapshot.poll_timeout(), Some(at(502)));
    snapshot.handle_timeout(at(501), LamportTime(9));
    snapshot.handle_timeout(at(502), LamportTime(9));
    assert_eq!(snapshot.poll_timeout(), None);
    snapshot.event(at(503), LamportTime(3));
    snapshot.gone(at(504), LamportTime(9), "x");
    write(&mut snapshot, &mut file);
    assert_eq!(file, "clock: 8\nnot-alive: x\n");
}

#[test]
fn a_flush_is_requested_now_and_then_and_at_the_end() {
    let mut snapshot = on("", false);
    let mut flushes = |millis: u64, leave: bool| {
        if leave {
            snapshot.leave(at(millis));
        } else {
            snapshot.event(at(millis), LamportTime(millis));
        }
        matches!(snapshot.poll(), Some(Persist::Append { flush: true, .. }))
    };
    let flushed: Vec<_> = [(100, false), (501, false), (900, false), (1002, false), (1003, true)]
        .map(|(millis, leave)| flushes(millis, leave))
        .into();
    assert_eq!(flushed, [false, true, false, true, true]);
    snapshot.shutdown(at(1004), LamportTime(1));
    assert_eq!(snapshot.poll(), Some(Persist::Append { lines: "".into(), flush: true }));
    assert_eq!(snapshot.poll(), None);
}

#[test]
fn after_a_leave_only_a_node_that_will_rejoin_lists_members() {
    for (rejoin, listed) in [(false, 0), (true, 3)] {
        let mut snapshot = on(RUNNING, rejoin);
        snapshot.leave(at(1));
        let compact = snapshot.compact();
        assert_eq!(Restored::read(&compact, rejoin, 100).alive.len(), listed);
    }
}

#[test]
fn a_torn_file_is_rewritten_rather_than_continued() {
    let mut file = String::from("alive: a 127.0.0.1:1\nclock: 12\nalive: b 127.0.0.1:79");
    let mut snapshot = on(&file, false);
    write(&mut snapshot, &mut file);
    assert_eq!(file, "alive: a 127.0.0.1:1\nclock: 12\nevent-clock: 0\nquery-clock: 0\n");
}

#[test]
fn names_that_would_break_lines_and_surplus_members_are_not_recorded() {
    let mut snapshot = on("", false);
    snapshot.members_max = 1;
    snapshot.joined(at(1), LamportTime(1), &"a\nleave".into(), addr(1));
    snapshot.gone(at(1), LamportTime(1), "a\nleave");
    assert_eq!(snapshot.poll(), None);
    for name in ["a", "b", "a"] {
        snapshot.joined(at(1), LamportTime(1), &name.into(), addr(1));
    }
    let mut file = String::new();
    write(&mut snapshot, &mut file);
    assert_eq!(file, "alive: a 127.0.0.1:7946\nalive: a 127.0.0.1:7946\n");
}

#[quickcheck]
fn reading_the_file_gives_what_was_written(steps: Vec<(u8, u8, u16)>, v6: bool) -> bool {
    let (mut snapshot, mut file, mut clock) = (on("", true), String::new(), 0);
    for (kind, name, time) in steps {
        let name: Arc<str> = std::format!("node {}", name % 9).into();
        let ip = if v6 { "::1" } else { "10.0.0.1" }.parse().expect("an address");
        let time = u64::from(time);
        clock = clock.max(time);
        match kind % 6 {
            0 => snapshot.event(at(time), LamportTime(time)),
            1 => snapshot.query(at(time), LamportTime(time)),
            2 => snapshot.gone(at(time), LamportTime(clock), &name),
            3 if kind > 250 => snapshot.leave(at(time)),
            _ => snapshot.joined(at(time), LamportTime(clock), &name, SocketAddr::new(ip, time as u16)),
        }
        if kind % 4 == 0 {
            write(&mut snapshot, &mut file);
        }
    }
    write(&mut snapshot, &mut file);
    let read = Restored::read(file.as_bytes(), true, 100);
    let fresh = Restored::read(&snapshot.compact(), true, 100);
    let alive: Vec<_> = snapshot.alive.iter().map(|(name, addr)| (String::from(&**name), *addr)).collect();
    read.alive == alive
        && fresh.alive == alive
        && (read.clock, read.event_clock, read.query_clock)
            == (snapshot.clock, snapshot.event_clock, snapshot.query_clock)
        && (fresh.clock, fresh.event_clock) == (read.clock, read.event_clock)
        && read.ignored == 0
        && snapshot.size == file.len() as u64
}
