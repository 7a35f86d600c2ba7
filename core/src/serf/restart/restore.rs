//! Reads a snapshot file, in which a node saves its known members and Lamport clocks so that it can rejoin after a
//! restart (`core/docs/serf.md#snapshot`).

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::interface::lamport::LamportTime;

/// Longer lines are ignored: a name and an address are far shorter.
const LINE_MAX: usize = 1024;

/// The state that a node saved in its snapshot file, such as known members and Lamport clocks. Pass it to
/// [`Node::restore`](crate::Node::restore) when restarting the node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    /// The names and addresses of the members last recorded as alive, sorted by name. The restarted node contacts them
    /// to rejoin the cluster. The list may include the node itself.
    pub alive: Vec<(String, SocketAddr)>,
    /// The last saved Lamport time for joins and leaves. The restored clock starts after this time.
    pub clock: LamportTime,
    /// The last saved Lamport time for user events. Events up to this time count as already seen.
    pub event_clock: LamportTime,
    /// The last saved Lamport time for queries. Queries up to this time count as already seen.
    pub query_clock: LamportTime,
    /// Whether the snapshot file shows that the node left the cluster gracefully. This is `false` again if a later line
    /// records a member as alive.
    pub left: bool,
    /// Number of lines in the snapshot file that [`read`](Self::read) skipped, because they were invalid or would have
    /// added more than `members_max` members.
    pub ignored: usize,
    /// Size of the snapshot file in bytes.
    pub size: u64,
    /// The contents of the separate log file in which the node saves its service and health check registrations (see
    /// [`Persist::Registry`](crate::Persist::Registry)). [`read`](Self::read) leaves this field empty, so fill it in if
    /// that file exists.
    pub registrations: Bytes,
    /// Whether the snapshot file ended with an incomplete line, for example after a crash. That line is ignored, and
    /// the file must be rewritten before anything is appended.
    pub torn: bool,
}

impl Restored {
    /// Parses the contents of a snapshot file, keeping at most `members_max` members.
    ///
    /// `rejoin` is the node's [`rejoin_after_leave`](crate::Config::rejoin_after_leave) setting. If it is `false`, the
    /// members and clocks recorded before the node last left the cluster are discarded.
    ///
    /// Never fails: unrecognized lines are counted and skipped.
    #[must_use]
    pub fn read(file: &[u8], rejoin: bool, members_max: usize) -> Restored {
        let mut restored = Restored { size: file.len() as u64, ..Restored::default() };
        let mut alive = BTreeMap::new();
        for line in file.split_inclusive(|byte| *byte == b'\n') {
            match line.strip_suffix(b"\n") {
                None => restored.torn = true,
                Some(b"leave") => {
                    restored.left = true;
                    if !rejoin {
                        alive.clear();
                        restored.clock = LamportTime(0);
                        restored.event_clock = LamportTime(0);
                        restored.query_clock = LamportTime(0);
                    }
                }
                Some(line) if is_comment(line) => {}
                Some(line) => {
                    let line = core::str::from_utf8(line).ok().filter(|line| line.len() <= LINE_MAX);
                    if line.and_then(|line| restored.take(line, &mut alive, members_max)).is_none() {
                        restored.ignored += 1;
                    }
                }
            }
        }
        restored.alive = alive.into_iter().map(|(name, addr)| ((*name).to_owned(), addr)).collect();
        restored
    }

    /// Applies a line; `None` if it is not recognised.
    fn take(
        &mut self,
        line: &str,
        alive: &mut BTreeMap<Arc<str>, SocketAddr>,
        members_max: usize,
    ) -> Option<()> {
        let (word, rest) = line.split_once(": ")?;
        match word {
            "alive" => {
                // The name may hold spaces.
                let (name, addr) = rest.rsplit_once(' ')?;
                let addr = addr.parse().ok()?;
                if alive.len() >= members_max && !alive.contains_key(name) {
                    return None;
                }
                alive.insert(name.into(), addr);
                self.left = false;
            }
            "not-alive" => {
                alive.remove(rest);
            }
            "clock" => self.clock = time(rest)?,
            "event-clock" => self.event_clock = time(rest)?,
            "query-clock" => self.query_clock = time(rest)?,
            _ => return None,
        }
        Some(())
    }
}

/// Lines that are skipped without a warning; old versions wrote coordinates.
fn is_comment(line: &[u8]) -> bool {
    line.starts_with(b"#") || line.starts_with(b"coordinate: ")
}

/// Parses a plausible Lamport time.
fn time(text: &str) -> Option<LamportTime> {
    text.parse().ok().map(LamportTime).filter(|time| time.is_credible())
}

#[cfg(test)]
mod tests {
    use std::string::{String, ToString};
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::{LINE_MAX, LamportTime, Restored};

    fn names(restored: &Restored) -> Vec<&str> {
        restored.alive.iter().map(|(name, _)| name.as_str()).collect()
    }

    fn clocks(restored: &Restored) -> (u64, u64, u64) {
        (restored.clock.0, restored.event_clock.0, restored.query_clock.0)
    }

    #[test]
    fn recorded_files_are_read_as_serf_reads_them() {
        let everyone = &["sa", "sb", "sc node"][..];
        for (file, rejoin, alive, times, left) in [
            (
                &include_bytes!("../../../tests/vectors/snapshots/1-running-0.9.4.snap")[..],
                false,
                everyone,
                (1, 1, 0),
                false,
            ),
            (
                include_bytes!("../../../tests/vectors/snapshots/2-after-kill9.snap"),
                true,
                everyone,
                (1, 1, 0),
                false,
            ),
            (
                include_bytes!("../../../tests/vectors/snapshots/3-after-leave-0.10.1.snap"),
                false,
                &[],
                (2, 0, 0),
                true,
            ),
            (
                include_bytes!("../../../tests/vectors/snapshots/3-after-leave-0.10.1.snap"),
                true,
                everyone,
                (2, 2, 0),
                true,
            ),
            (
                include_bytes!("../../../tests/vectors/snapshots/4-restart-after-leave-no-rejoin.snap"),
                false,
                &["sa"],
                (2, 0, 0),
                false,
            ),
            (
                include_bytes!("../../../tests/vectors/snapshots/5-rejoin-flag-then-sigint.snap"),
                true,
                everyone,
                (5, 2, 0),
                true,
            ),
            (
                include_bytes!("../../../tests/vectors/snapshots/5-rejoin-flag-then-sigint.snap"),
                false,
                &[],
                (5, 0, 0),
                true,
            ),
            (
                include_bytes!("../../../tests/vectors/snapshots/7-after-compaction-0.10.1.snap"),
                false,
                &["sa", "sb", "sbig", "sc node"],
                (1, 7399, 0),
                false,
            ),
        ] {
            let restored = Restored::read(file, rejoin, 100);
            assert_eq!(names(&restored), alive);
            assert_eq!(clocks(&restored), times);
            assert_eq!((restored.left, restored.torn, restored.ignored), (left, false, 0));
            assert_eq!(restored.size, file.len() as u64);
        }
    }

    #[test]
    fn the_rules_line_by_line() {
        for (file, alive, times, ignored) in [
            ("", &[][..], (0, 0, 0), 0),
            ("alive: a 127.0.0.1:1\nnot-alive: a\n", &[], (0, 0, 0), 0),
            ("alive: a b  c [::1]:7946\n", &["a b  c"], (0, 0, 0), 0),
            ("not-alive: nobody\n", &[], (0, 0, 0), 0),
            ("alive: bad\nalive: bad addr\nalive:\n", &[], (0, 0, 0), 3),
            ("clock: 7\nclock: 5\n", &[], (5, 0, 0), 0),
            (
                "clock: x\nclock: -1\nclock: 18446744073709551615\nclock: 18446744073709551616\n",
                &[],
                (0, 0, 0),
                4,
            ),
            ("clock: 9223372036854775808\n", &[], (1 << 63, 0, 0), 0),
            ("event-clock: 1\nquery-clock: 2\n", &[], (0, 1, 2), 0),
            ("coordinate: {}\n# comment\n#\n", &[], (0, 0, 0), 0),
            ("\nnonsense\nleaving\n leave\n", &[], (0, 0, 0), 4),
            ("alive: a 1.2.3.4:5\nclock: 3\nleave\nclock: 4\n", &[], (4, 0, 0), 0),
        ] {
            let restored = Restored::read(file.as_bytes(), false, 100);
            assert_eq!(names(&restored), alive, "{file:?}");
            assert_eq!((clocks(&restored), restored.ignored), (times, ignored), "{file:?}");
        }
    }

    #[test]
    fn an_incomplete_last_line_is_dropped() {
        let restored = Restored::read(b"alive: a 127.0.0.1:7946\nalive: b 127.0.0.1:79", false, 100);
        assert_eq!(names(&restored), ["a"]);
        assert!(restored.torn);
        assert!(Restored::read(b"leave", false, 100).torn);
        assert!(!Restored::read(b"leave", false, 100).left);
    }

    #[test]
    fn members_and_lines_are_bounded() {
        let file: String = (0..50).map(|n| std::format!("alive: n{n} 127.0.0.1:1\n")).collect();
        let restored = Restored::read(file.as_bytes(), false, 10);
        assert_eq!((restored.alive.len(), restored.ignored), (10, 40));
        let long = std::format!("alive: {} 127.0.0.1:1\n", "x".repeat(LINE_MAX));
        assert_eq!(Restored::read(long.as_bytes(), false, 10).ignored, 1);
        assert_eq!(Restored::read(b"alive: \xff 127.0.0.1:1\n", false, 10).ignored, 1);
    }

    #[quickcheck]
    fn any_file_can_be_read(words: Vec<(u8, u64)>, bytes: Vec<u8>) -> bool {
        let mut file: Vec<u8> = Vec::new();
        for (word, number) in words {
            let word = ["alive: a ", "not-alive: ", "clock: ", "leave", "\n", "1.2.3.4:5\n", "#"]
                [usize::from(word % 7)];
            file.extend_from_slice(word.as_bytes());
            if number.is_multiple_of(2) {
                file.extend_from_slice(number.to_string().as_bytes());
            }
        }
        file.extend_from_slice(&bytes);
        let restored = Restored::read(&file, bytes.len().is_multiple_of(2), 3);
        restored.alive.len() <= 3
            && restored.clock <= LamportTime::LAST_CREDIBLE
            && restored.torn == file.last().is_some_and(|byte| *byte != b'\n')
    }
}
