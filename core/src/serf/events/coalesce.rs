//! Coalescing of events that arrive close together (`core/docs/serf.md#coalescing`).
//!
//! The first event starts a batch. The batch is delivered after [`Coalesce::period`], or sooner if no event arrives for
//! [`Coalesce::quiescent`]. Call [`handle_timeout`](MemberCoalescer::handle_timeout) at the time that
//! [`poll_timeout`](MemberCoalescer::poll_timeout) returns; late and extra calls are harmless.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use smallvec::SmallVec;

use crate::collections::shared_code::sort_by_key;
use crate::config::Coalesce;
use crate::interface::event::{MemberEvent, MemberEventKind, UserEvent};
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::members::member::{Identity, Member};
use crate::serf::events::reorder::cost;

/// Bytes of user events held back at most; more close the window early.
const USER_BYTES_MAX: usize = 1 << 20;

/// When held events are due.
#[derive(Clone, Copy, Debug)]
struct Window {
    rule: Coalesce,
    /// While the window is open: the end of its period, and its current deadline.
    open: Option<(Time, Time)>,
}

impl Window {
    const fn new(rule: Coalesce) -> Self {
        Window { rule, open: None }
    }

    /// Opens the window if necessary, and restarts the quiescent time.
    fn touch(&mut self, now: Time) {
        let end = self.open.map_or(now + self.rule.period, |(end, _)| end);
        self.open = Some((end, end.min(now + self.rule.quiescent)));
    }

    /// Makes the window due at once, because the buffer is full.
    fn hurry(&mut self, now: Time) {
        self.open = Some((now, now));
    }

    fn due(&self) -> Option<Time> {
        self.open.map(|(_, due)| due)
    }

    fn is_due(&self, now: Time) -> bool {
        self.due().is_some_and(|due| due <= now)
    }
}

/// Batches membership events, such as joins and failures, keeping only the latest event for each member. That event is
/// dropped if it has the same kind as the last one delivered for the member. The exception is
/// [`MemberEventKind::Update`], which may repeat. A join that is followed by an update stays a join, with the new tags. A
/// member that fails and returns within one batch is reported as updated if its tags or address have changed.
///
/// A batch yields at most one event per [`MemberEventKind`], in the order of that enum's variants. Each event lists its
/// members sorted by name. Unlike in Serf, later batches do not deliver the same update again.
#[derive(Clone, Debug)]
pub struct MemberCoalescer {
    window: Window,
    pending: BTreeMap<Arc<str>, (MemberEventKind, Member)>,
    /// The last delivered kind and identity of each member that has not been reaped.
    delivered: BTreeMap<Arc<str>, (MemberEventKind, Arc<Identity>)>,
    members_max: usize,
}

impl MemberCoalescer {
    /// Creates an empty coalescer. `rule` sets how long a batch collects events before it is due for delivery.
    /// `members_max` limits how many members are tracked: a batch with that many members is due immediately.
    #[must_use]
    pub const fn new(rule: Coalesce, members_max: usize) -> Self {
        MemberCoalescer {
            window: Window::new(rule),
            pending: BTreeMap::new(),
            delivered: BTreeMap::new(),
            members_max,
        }
    }

    /// Adds an event to the current batch, starting a new batch if necessary.
    pub fn handle(&mut self, now: Time, event: MemberEvent) {
        self.window.touch(now);
        for member in event.members {
            let name = member.identity().name.clone();
            let kind = match (self.pending.get(&name), event.kind) {
                (Some((MemberEventKind::Join, _)), MemberEventKind::Update) => MemberEventKind::Join,
                (_, kind) => kind,
            };
            self.pending.insert(name, (kind, member));
        }
        if self.pending.len() >= self.members_max {
            self.window.hurry(now);
        }
    }

    /// Returns when the current batch is due, or `None` if no events are pending.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        self.window.due()
    }

    /// Removes and returns the batched events if they are due. Otherwise, returns an empty list.
    #[must_use]
    pub fn handle_timeout(&mut self, now: Time) -> Vec<MemberEvent> {
        if self.window.is_due(now) { self.flush() } else { Vec::new() }
    }

    /// Removes and returns the batched events even if they are not due yet, for example at shutdown.
    #[must_use]
    pub fn flush(&mut self) -> Vec<MemberEvent> {
        self.window.open = None;
        let mut by_kind: BTreeMap<MemberEventKind, SmallVec<[Member; 1]>> = BTreeMap::new();
        for (name, (kind, member)) in core::mem::take(&mut self.pending) {
            if let Some(kind) = self.kind_to_deliver(name, kind, &member.identity) {
                by_kind.entry(kind).or_default().push(member);
            }
        }
        by_kind.into_iter().map(|(kind, members)| MemberEvent { kind, members }).collect()
    }

    /// The kind under which to report a member, or `None` if nothing has changed. Records it as delivered; a reap removes
    /// the record.
    fn kind_to_deliver(
        &mut self,
        name: Arc<str>,
        kind: MemberEventKind,
        identity: &Arc<Identity>,
    ) -> Option<MemberEventKind> {
        let last = self.delivered.get(&name);
        let kind = match last.filter(|(last, _)| *last == kind) {
            None | Some((MemberEventKind::Update, _)) => kind,
            Some((MemberEventKind::Join, old)) if old.meta != identity.meta || old.addr != identity.addr => {
                MemberEventKind::Update
            }
            Some(_) => return None,
        };
        if kind == MemberEventKind::Reap {
            self.delivered.remove(&name);
        } else if last.is_some() || self.delivered.len() < self.members_max {
            self.delivered.insert(name, (kind, identity.clone()));
        }
        Some(kind)
    }
}

/// Batches user events that have the `coalesce` flag, keeping only those with the latest Lamport time for each event
/// name. Events are delivered in order of Lamport time, then name, then arrival.
#[derive(Clone, Debug)]
pub struct UserCoalescer {
    window: Window,
    pending: BTreeMap<Arc<str>, Newest>,
    bytes: usize,
}

/// The events of one name with the newest time.
#[derive(Clone, Debug)]
struct Newest {
    ltime: LamportTime,
    events: SmallVec<[UserEvent; 1]>,
}

impl UserCoalescer {
    /// Creates an empty coalescer. `rule` sets how long a batch collects events before it is due for delivery.
    #[must_use]
    pub const fn new(rule: Coalesce) -> Self {
        UserCoalescer { window: Window::new(rule), pending: BTreeMap::new(), bytes: 0 }
    }

    /// Adds `event` to the current batch and returns `None` if its `coalesce` flag is set. Otherwise, returns the event
    /// for the caller to deliver immediately.
    pub fn handle(&mut self, now: Time, event: UserEvent) -> Option<UserEvent> {
        if !event.coalesce {
            return Some(event);
        }
        self.window.touch(now);
        let newest = self
            .pending
            .entry(event.name.clone())
            .or_insert_with(|| Newest { ltime: event.ltime, events: SmallVec::new() });
        if event.ltime > newest.ltime {
            self.bytes -= newest.events.iter().map(cost).sum::<usize>();
            newest.ltime = event.ltime;
            newest.events.clear();
        }
        if event.ltime == newest.ltime {
            self.bytes += cost(&event);
            newest.events.push(event);
        }
        if self.bytes >= USER_BYTES_MAX {
            self.window.hurry(now);
        }
        None
    }

    /// Returns when the current batch is due, or `None` if no events are pending.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        self.window.due()
    }

    /// Removes and returns the batched events if they are due. Otherwise, returns an empty list.
    #[must_use]
    pub fn handle_timeout(&mut self, now: Time) -> Vec<UserEvent> {
        if self.window.is_due(now) { self.flush() } else { Vec::new() }
    }

    /// Removes and returns the batched events even if they are not due yet, for example at shutdown.
    #[must_use]
    pub fn flush(&mut self) -> Vec<UserEvent> {
        self.window.open = None;
        self.bytes = 0;
        let pending = core::mem::take(&mut self.pending);
        let mut events: Vec<UserEvent> = pending.into_values().flat_map(|newest| newest.events).collect();
        // Stable: keeps the order of names and arrival within one time.
        sort_by_key(&mut events, |event| event.ltime);
        events
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;
    use std::string::{String, ToString};
    use std::vec::Vec;

    use bytes::Bytes;
    use quickcheck_macros::quickcheck;
    use smallvec::smallvec;

    use super::{
        Arc, Coalesce, LamportTime, Member, MemberCoalescer, MemberEvent, MemberEventKind, Time,
        USER_BYTES_MAX, UserCoalescer, UserEvent,
    };
    use crate::members::member::{Identity, State, Status, Versions};

    const RULE: Coalesce = Coalesce { period: Duration::from_secs(3), quiescent: Duration::from_secs(1) };

    fn at(millis: u64) -> Time {
        Time::ZERO + Duration::from_millis(millis)
    }

    fn member(name: &str) -> Member {
        Member {
            identity: Arc::new(Identity::new(
                name.into(),
                "127.0.0.1:7946".parse().expect("an address"),
                Bytes::new(),
                Versions::ours(5),
            )),
            hash: 0,
            status_ltime: LamportTime(0),
            incarnation: 0,
            state: State::Alive,
            status: Status::Alive,
        }
    }

    fn member_event(kind: MemberEventKind, name: &str) -> MemberEvent {
        MemberEvent { kind, members: smallvec![member(name)] }
    }

    fn delivered(events: Vec<MemberEvent>) -> Vec<(MemberEventKind, Vec<String>)> {
        let names = |e: &MemberEvent| e.members.iter().map(|m| m.name().to_string()).collect();
        events.iter().map(|event| (event.kind, names(event))).collect()
    }

    fn user(ltime: u64, name: &str, payload: &'static str) -> UserEvent {
        UserEvent {
            ltime: LamportTime(ltime),
            name: name.into(),
            payload: Bytes::from_static(payload.as_bytes()),
            coalesce: true,
        }
    }

    #[test]
    fn the_window_closes_after_quiet_or_after_its_period() {
        let mut coalescer = UserCoalescer::new(RULE);
        assert_eq!(coalescer.poll_timeout(), None);
        for (millis, due) in [(0, 1000), (500, 1500), (1400, 2400), (2100, 3000), (2900, 3000)] {
            assert!(coalescer.handle(at(millis), user(1, "a", "")).is_none());
            assert_eq!(coalescer.poll_timeout(), Some(at(due)), "after the event at {millis} ms");
        }
        assert!(coalescer.handle_timeout(at(2999)).is_empty());
        assert_eq!(coalescer.handle_timeout(at(3000)).len(), 5);
        assert_eq!(coalescer.poll_timeout(), None);
        assert!(coalescer.handle_timeout(at(9000)).is_empty());
    }

    #[test]
    fn only_the_newest_change_of_a_member_is_delivered_and_members_share_an_event() {
        use MemberEventKind::{Failed, Join, Leave};
        let mut coalescer = MemberCoalescer::new(RULE, 100);
        for (kind, name) in [(Join, "c"), (Join, "a"), (Join, "b"), (Failed, "b"), (Join, "d"), (Leave, "d")]
        {
            coalescer.handle(at(0), member_event(kind, name));
        }
        assert_eq!(
            delivered(coalescer.handle_timeout(at(1000))),
            [
                (Join, Vec::from(["a".to_string(), "c".to_string()])),
                (Leave, Vec::from(["d".to_string()])),
                (Failed, Vec::from(["b".to_string()]))
            ]
        );
    }

    #[test]
    fn a_kind_delivered_last_is_not_delivered_again_except_updates_and_after_a_reap() {
        use MemberEventKind::{Failed, Join, Reap, Update};
        let mut coalescer = MemberCoalescer::new(RULE, 100);
        let mut window = 0;
        for (kinds, expected) in [
            (&[Join][..], Some(Join)),
            (&[Failed, Join], None),
            (&[Update], Some(Update)),
            (&[Update], Some(Update)),
            (&[], None),
            (&[Failed], Some(Failed)),
            (&[Failed], None),
            (&[Reap], Some(Reap)),
            (&[Failed], Some(Failed)),
        ] {
            window += 1000;
            for kind in kinds {
                coalescer.handle(at(window), member_event(*kind, "a"));
            }
            let events = coalescer.handle_timeout(at(window + 1000));
            assert_eq!(events.first().map(|event| event.kind), expected, "{kinds:?}");
        }
    }

    #[test]
    fn a_member_that_returns_with_other_tags_within_a_batch_is_updated() {
        use MemberEventKind::{Failed, Join, Update};
        let old = member("a");
        let identity = Identity::new("a".into(), old.addr(), Bytes::from_static(b"web"), Versions::ours(5));
        let new = Member { identity: Arc::new(identity), ..old };
        for kinds in [&[Failed, Join][..], &[Failed, Join, Update], &[Update, Failed, Join]] {
            let mut coalescer = MemberCoalescer::new(RULE, 100);
            coalescer.handle(at(0), member_event(Join, "a"));
            assert_eq!(coalescer.flush().len(), 1);
            for kind in kinds {
                coalescer.handle(at(0), MemberEvent { kind: *kind, members: smallvec![new.clone()] });
            }
            assert_eq!(delivered(coalescer.flush()), [(Update, Vec::from(["a".to_string()]))]);
        }
    }

    #[test]
    fn a_reaped_member_takes_no_memory() {
        let mut coalescer = MemberCoalescer::new(RULE, 100);
        coalescer.handle(at(0), member_event(MemberEventKind::Join, "a"));
        assert_eq!(coalescer.flush().len(), 1);
        coalescer.handle(at(0), member_event(MemberEventKind::Reap, "a"));
        assert_eq!(coalescer.flush().len(), 1);
        assert!(coalescer.delivered.is_empty() && coalescer.pending.is_empty());
    }

    #[test]
    fn too_many_members_with_changes_are_delivered_early() {
        let mut coalescer = MemberCoalescer::new(RULE, 2);
        coalescer.handle(at(5), member_event(MemberEventKind::Join, "a"));
        assert_eq!(coalescer.poll_timeout(), Some(at(1005)));
        coalescer.handle(at(6), member_event(MemberEventKind::Join, "b"));
        assert_eq!(coalescer.poll_timeout(), Some(at(6)));
        assert_eq!(coalescer.handle_timeout(at(6))[0].members.len(), 2);
    }

    #[test]
    fn of_each_name_the_events_of_the_newest_time_are_delivered() {
        let mut coalescer = UserCoalescer::new(RULE);
        let events =
            [(3, "b", "1"), (1, "a", "2"), (4, "a", "3"), (4, "a", "4"), (2, "a", "5"), (3, "a2", "6")];
        for (ltime, name, payload) in events {
            assert_eq!(coalescer.handle(at(0), user(ltime, name, payload)), None);
        }
        assert_eq!(
            coalescer.handle_timeout(at(1000)),
            [user(3, "a2", "6"), user(3, "b", "1"), user(4, "a", "3"), user(4, "a", "4")]
        );
    }

    #[test]
    fn an_event_that_may_not_be_coalesced_passes_at_once() {
        let mut coalescer = UserCoalescer::new(RULE);
        let event = UserEvent { coalesce: false, ..user(1, "a", "") };
        assert_eq!(coalescer.handle(at(0), event.clone()), Some(event));
        assert_eq!(coalescer.poll_timeout(), None);
    }

    #[test]
    fn too_many_bytes_close_the_window_early() {
        let mut coalescer = UserCoalescer::new(RULE);
        let big = UserEvent { payload: Bytes::from(std::vec![0; USER_BYTES_MAX / 2]), ..user(1, "a", "") };
        coalescer.handle(at(7), big.clone());
        assert_eq!(coalescer.poll_timeout(), Some(at(1007)));
        coalescer.handle(at(7), UserEvent { ltime: LamportTime(2), ..big.clone() });
        assert_eq!(coalescer.poll_timeout(), Some(at(1007)), "the older one was dropped");
        coalescer.handle(at(8), UserEvent { name: "b".into(), ..big });
        assert_eq!(coalescer.poll_timeout(), Some(at(8)));
        assert_eq!(coalescer.handle_timeout(at(8)).len(), 2);
        assert_eq!(coalescer.bytes, 0);
    }

    #[quickcheck]
    fn a_window_is_never_open_longer_than_its_period(gaps: Vec<u16>) -> bool {
        let mut coalescer = UserCoalescer::new(RULE);
        let (mut now, mut opened) = (0, None);
        gaps.into_iter().all(|gap| {
            now += u64::from(gap % 1500);
            if !coalescer.handle_timeout(at(now)).is_empty() {
                opened = None;
            }
            coalescer.handle(at(now), user(1, "a", ""));
            let since = *opened.get_or_insert(now);
            let due = coalescer.poll_timeout();
            due.is_some_and(|due| due > at(now) && due <= at(since + 3000) && due <= at(now + 1000))
        })
    }

    #[quickcheck]
    fn what_is_delivered_last_of_a_member_is_its_newest_kind(steps: Vec<(u8, u8, bool)>) -> bool {
        use MemberEventKind::{Failed, Join, Leave, Reap, Update};
        let mut coalescer = MemberCoalescer::new(RULE, 100);
        let (mut newest, mut seen) = (std::collections::BTreeMap::new(), std::collections::BTreeMap::new());
        let mut note = |events: Vec<MemberEvent>| {
            for (kind, names) in delivered(events) {
                seen.extend(names.into_iter().map(|name| (name, kind)));
            }
        };
        let mut batch = std::collections::BTreeMap::new();
        for (name, kind, flush) in steps {
            let (name, kind) =
                ((name % 5).to_string(), [Join, Leave, Failed, Update, Reap][usize::from(kind % 5)]);
            coalescer.handle(at(0), member_event(kind, &name));
            let kind = if kind == Update && batch.get(&name) == Some(&Join) { Join } else { kind };
            batch.insert(name.clone(), kind);
            newest.insert(name, kind);
            if flush {
                batch.clear();
                note(coalescer.flush());
            }
        }
        note(coalescer.flush());
        seen == newest
    }
}
