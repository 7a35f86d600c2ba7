//! The state behind the page: the latest samples from the agent, and their differences.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tidings_agent_api::control_api::traffic::Traffic;
use tidings_client::protocol::{Member, StatsResponse, StreamRecord};

/// Events that are remembered.
const EVENTS: usize = 200;

/// The result of one poll. Serf agents report no traffic.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample {
    pub(super) stats: StatsResponse,
    pub(super) members: Vec<Member>,
    pub(super) traffic: Option<Traffic>,
}

/// A member as it is shown.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) member: Member,
    /// When its status last changed; `None`: not since the start.
    pub(super) since: Option<Duration>,
}

/// Sort order of the members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Order {
    /// Failed members first.
    #[default]
    Status,
    /// Most recently changed first.
    Change,
    Name,
}

impl Order {
    pub(super) const fn next(self) -> Order {
        match self {
            Order::Status => Order::Change,
            Order::Change => Order::Name,
            Order::Name => Order::Status,
        }
    }

    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Order::Status => "status",
            Order::Change => "change",
            Order::Name => "name",
        }
    }
}

/// What is known of the cluster. Times count from the start of the command.
#[derive(Debug, Default)]
pub(super) struct Board {
    pub(super) stats: StatsResponse,
    pub(super) rows: Vec<Row>,
    pub(super) order: Order,
    /// The terminal is interactive.
    pub(super) takes_keys: bool,
    /// First row that is shown.
    pub(super) scrolled: usize,
    /// The error, while the agent is unavailable.
    pub(super) outage: Option<String>,
    /// The newest last.
    pub(super) events: VecDeque<(Duration, String)>,
    /// Estimated round trips to members, by name.
    pub(super) round_trips: BTreeMap<String, Duration>,
    pub(super) traffic: Option<Traffic>,
    /// The previous sample's counters, and the time between the samples.
    before: Option<(Traffic, Duration)>,
    sampled_at: Duration,
}

impl Board {
    pub(super) fn update(&mut self, now: Duration, sample: Sample) {
        let first = self.stats.is_empty();
        let known: BTreeMap<String, Row> =
            self.rows.drain(..).map(|row| (row.member.name.clone(), row)).collect();
        self.rows = sample
            .members
            .into_iter()
            .map(|member| {
                let since = match known.get(&member.name) {
                    Some(row) if row.member.status == member.status => row.since,
                    Some(_) => Some(now),
                    None => (!first).then_some(now),
                };
                Row { member, since }
            })
            .collect();
        let between = now.saturating_sub(self.sampled_at);
        self.before = self.traffic.take().map(|traffic| (traffic, between));
        (self.traffic, self.sampled_at, self.stats, self.outage) = (sample.traffic, now, sample.stats, None);
        self.sort();
    }

    pub(super) fn sort(&mut self) {
        let trouble = |row: &Row| match row.member.status.as_str() {
            "failed" => 0,
            "leaving" => 1,
            "alive" => 2,
            _ => 3,
        };
        let order = self.order;
        self.rows.sort_by_cached_key(|row| {
            let name = row.member.name.clone();
            match order {
                Order::Status => (trouble(row), Reverse(None), name),
                Order::Change => (0, Reverse(row.since), name),
                Order::Name => (0, Reverse(None), name),
            }
        });
    }

    pub(super) fn on_event(&mut self, now: Duration, record: &StreamRecord) {
        let text = match record {
            StreamRecord::Members { event, members } => {
                let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
                format!("{event} {}", names.join(" "))
            }
            StreamRecord::User { name, payload, .. } | StreamRecord::Query { name, payload, .. } => {
                format!("{} {name} {}", record.event(), String::from_utf8_lossy(payload))
            }
        };
        self.events.push_back((now, text));
        if self.events.len() > EVENTS {
            self.events.pop_front();
        }
    }

    /// A value of `info`; empty: there is none.
    pub(super) fn stat(&self, group: &str, key: &str) -> &str {
        self.stats.get(group).and_then(|values| values.get(key)).map_or("", String::as_str)
    }

    /// A counter's rate per second between the last two samples.
    pub(super) fn rate(&self, of: fn(&Traffic) -> &BTreeMap<String, u64>, name: &str) -> Option<f64> {
        let (before, between) = self.before.as_ref()?;
        let value = |traffic| of(traffic).get(name).copied();
        // An agent that was restarted counts from zero.
        let grown = value(self.traffic.as_ref()?)?.checked_sub(value(before)?)?;
        (!between.is_zero()).then(|| grown as f64 / between.as_secs_f64())
    }

    /// Scrolls by this many rows, within bounds.
    pub(super) fn scroll(&mut self, rows: isize) {
        let most = self.rows.len().saturating_sub(1);
        self.scrolled = self.scrolled.saturating_add_signed(rows).min(most);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in super::super) fn member(name: &str, status: &str) -> Member {
        Member {
            name: name.to_owned(),
            status: status.to_owned(),
            addr: [10, 0, 0, 1].into(),
            port: 7946,
            tags: [("role".to_owned(), "web".to_owned())].into(),
            ..Member::default()
        }
    }

    pub(in super::super) fn sample(members: &[(&str, &str)], sent: u64) -> Sample {
        let counters = [("memberlist.udp.sent".to_owned(), sent)].into();
        let group = [("name".to_owned(), "a".to_owned())].into();
        Sample {
            stats: [("agent".to_owned(), group)].into(),
            members: members.iter().map(|(name, status)| member(name, status)).collect(),
            traffic: Some(Traffic { counters, ..Traffic::default() }),
        }
    }

    fn names(board: &Board) -> Vec<&str> {
        board.rows.iter().map(|row| row.member.name.as_str()).collect()
    }

    #[test]
    fn members_sort_by_status_or_latest_change() {
        let at = Duration::from_secs;
        let mut board = Board::default();
        board.update(at(0), sample(&[("a", "alive"), ("b", "alive"), ("c", "left")], 10));
        assert!(board.rows.iter().all(|row| row.since.is_none()));
        assert_eq!(board.rate(|it| &it.counters, "memberlist.udp.sent"), None);
        board.update(at(2), sample(&[("a", "alive"), ("b", "failed"), ("c", "left"), ("d", "alive")], 30));
        assert_eq!(names(&board), ["b", "a", "d", "c"]);
        assert_eq!(board.rows[0].since, Some(at(2)));
        assert_eq!(board.rate(|it| &it.counters, "memberlist.udp.sent"), Some(10.0));
        board.update(at(4), sample(&[("a", "leaving"), ("b", "failed"), ("c", "left"), ("d", "alive")], 5));
        board.order = board.order.next();
        board.sort();
        assert_eq!(names(&board), ["a", "b", "d", "c"]);
        assert_eq!(board.rate(|it| &it.counters, "memberlist.udp.sent"), None, "the agent was restarted");
        board.scroll(9);
        assert_eq!(board.scrolled, 3);
        board.scroll(-9);
        assert_eq!(board.scrolled, 0);
    }

    #[test]
    fn only_so_many_events_are_remembered() {
        let mut board = Board::default();
        for n in 0..EVENTS + 5 {
            let payload = n.to_string().into();
            let record = StreamRecord::User { coalesce: false, ltime: 1, name: "deploy".into(), payload };
            board.on_event(Duration::ZERO, &record);
        }
        assert_eq!(board.events.len(), EVENTS);
        assert_eq!(board.events[0].1, "user deploy 5");
    }
}
