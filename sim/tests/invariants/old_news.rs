//! S9 and M16 for members that a node knows only from a peer, and R1 for expired properties.

use std::time::Duration;

use tidings_core::{Cause, Command, Decision, Event, Input, LamportTime, MemberEventKind, Status};
use tidings_sim::{Checks, Cluster, Observation, address};

use super::history::{History, assert_finds, name};

const MINUTE: Duration = Duration::from_secs(60);

fn fails(history: &mut History, at: usize, before: Status) -> Option<String> {
    let decision =
        Decision::Status { member: name("n2"), before, after: Status::Failed, ltime: LamportTime(0) };
    history.decide_at(at, Cause::Stream(address(3)), decision)
}

fn learns(history: &mut History) -> Option<String> {
    fails(history, 0, Status::None)
}

/// The cluster has reaped n2, but the checkers have only seen n1 declare it failed just now.
fn after_failure() -> History {
    let mut history =
        History::of(Cluster::lan(4).configure(|_, it| it.members.reconnect_timeout = MINUTE).start());
    history.cluster.crash(2).run(3 * MINUTE);
    assert_eq!(fails(&mut history, 1, Status::Alive), None);
    history
}

fn deliver(history: &mut History, kind: MemberEventKind) -> Option<String> {
    let events = history.cluster.host(0).events();
    let found = events.iter().rfind(|(_, event)| matches!(event, Event::Members(it) if it.kind == kind));
    history.event(found.unwrap().1.clone())
}

#[test]
fn old_news_revives_no_member_and_causes_no_event() {
    assert_finds(learns(&mut History::new()), &["S9 old news", "revived n2"]);
    let mut history = after_failure();
    assert_eq!(learns(&mut history), None);
    assert_finds(deliver(&mut history, MemberEventKind::Failed), &["M16"]);
}

#[test]
fn a_reaped_member_returns_only_after_another_departure() {
    let mut history = after_failure();
    assert_eq!(deliver(&mut history, MemberEventKind::Reap), None);
    assert_finds(learns(&mut history), &["S9 old news", "brought it back"]);
    history.cluster.run(MINUTE);
    assert_eq!(fails(&mut history, 1, Status::Alive), None);
    assert_eq!(learns(&mut history), None);
}

#[test]
fn reaping_counts_from_the_departure() {
    let mut history = after_failure();
    history.cluster.run(MINUTE * 5 / 6);
    assert_eq!(learns(&mut history), None);
    history.cluster.run(MINUTE * 5 / 6);
    assert_finds(history.feed(&Observation::Input(&Input::Timeout)), &["S9 old news", "should have reaped"]);
}

#[test]
fn any_member_may_expire_a_property() {
    let mut cluster = Cluster::lan(4).traced().registry().start();
    cluster.watch_from_now(Checks::new());
    cluster.command(2, Command::SetPropertyWithTtl { key: "k".into(), value: "v".into(), ttl: MINUTE });
    let has_property = |cluster: &Cluster| cluster.host(0).node().unwrap().property("n2", "k").is_some();
    cluster.run(MINUTE / 2).assert(has_property).crash(2).run(MINUTE);
    assert!(!has_property(&cluster));
}
