//! Scenarios as the users of the crate write them.

use std::net::SocketAddr;
use std::time::Duration;

use tidings_core::{
    Command, Event, MemberEventKind, Node, QueryParams, State, Status, StreamAction, StreamEvent, Time, Token,
};
use tidings_sim::{
    Cluster, CrashPoint, FaultKind, LinkPick, Pick, RestartMode, Rider, RiderInput, RiderOutput, RiderStream,
    Shape, Task, Work,
};

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

const fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

#[test]
fn a_warm_cluster_is_converged_and_stays_so() {
    let mut cluster = Cluster::lan(50).seed(3).start();
    cluster.assert(|c| c.converged());
    cluster.run(secs(60)).assert(|c| c.converged());
    assert!(cluster.hosts().iter().all(|host| host.events().is_empty()), "there are no events");
}

#[test]
fn a_cold_cluster_comes_together() {
    let mut cluster = Cluster::lan(20).alone().start();
    cluster.join_all(0);
    let took = cluster.eventually(secs(20), |c| c.converged());
    assert!(took < secs(10), "{took:?}");
    assert_eq!(cluster.heard(5, MemberEventKind::Join, 7).len(), 1);
}

#[test]
fn a_crash_is_noticed_and_a_restart_undoes_it() {
    let mut cluster = Cluster::lan(10).seed(5).start();
    cluster.run(secs(2)).crash(3);
    cluster.eventually(secs(40), |c| c.all_hold(3, Some(Status::Failed)));
    assert_eq!(cluster.heard(0, MemberEventKind::Failed, 3).len(), 1);
    cluster.restart(3);
    cluster.eventually(secs(30), |c| c.converged());
}

#[test]
fn both_sides_of_a_partition_find_each_other_again() {
    let mut cluster = Cluster::lan(8).seed(2).start();
    cluster.partition(&[0, 1, 2]).run(secs(60));
    cluster.assert(|c| c.status(0, 5) == Some(Status::Failed) && c.status(5, 0) == Some(Status::Failed));
    cluster.heal();
    cluster.eventually(secs(300), |c| c.converged());
}

#[test]
fn a_frozen_host_is_missed_and_comes_back_by_itself() {
    let mut cluster = Cluster::lan(10).seed(4).start();
    cluster.freeze(7);
    cluster.eventually(secs(60), |c| c.status(0, 7) == Some(Status::Failed));
    cluster.thaw(7);
    cluster.eventually(secs(120), |c| c.converged());
}

#[test]
fn a_host_whose_io_is_blocked_is_missed_and_accuses_no_member_for_what_it_could_not_send() {
    let mut cluster = Cluster::lan(10).seed(4).start();
    cluster.block_io(7);
    cluster.eventually(secs(60), |c| c.status(0, 7) == Some(Status::Failed));
    let doubted = |c: &Cluster| (0..10).filter(|of| c_doubts(c, 7, *of)).count();
    assert_eq!(doubted(&cluster), 0, "its probe waits with it");
    cluster.thaw(7);
    assert_eq!(doubted(&cluster), 1, "the probe that was under way has failed, and only that one");
    cluster.eventually(secs(120), |c| c.converged());
}

#[test]
fn suspicions_of_a_host_whose_io_is_blocked_run_out_once_it_receives() {
    for waits in [false, true] {
        let plan = Cluster::lan(10).seed(4).configure(|_, config| {
            config.suspicion.fast = false;
            if !waits {
                config.suspicion.hearing = None;
            }
        });
        let mut cluster = plan.start();
        cluster.crash(3);
        cluster.eventually(secs(30), |c| c.state(7, 3) == Some(State::Suspect));
        cluster.block_io(7);
        // No confirmation reaches it: 24 s, the upper bound.
        cluster.run(secs(30));
        assert_eq!(cluster.heard(7, MemberEventKind::Failed, 3).len(), usize::from(!waits));
        cluster.thaw(7).run(secs(1));
        assert_eq!(cluster.heard(7, MemberEventKind::Failed, 3).len(), 1);
    }
}

fn c_doubts(cluster: &Cluster, at: usize, of: usize) -> bool {
    matches!(cluster.state(at, of), Some(State::Suspect | State::Dead | State::Forgotten))
}

#[test]
fn a_little_loss_kills_no_member() {
    let mut cluster = Cluster::lan(16).seed(9).start();
    cluster.loss(0.05).run(secs(120));
    let failures = (0..16).map(|of| cluster.heard(0, MemberEventKind::Failed, of).len()).sum::<usize>();
    assert_eq!(failures, 0);
}

#[test]
fn a_clock_that_is_fast_or_jumps_does_no_harm() {
    let mut cluster = Cluster::lan(6).seed(9).start();
    cluster.trouble(secs(60), FaultKind::ClockDrift { members: Pick::These(vec![1]), ppm: 50_000 });
    cluster.trouble(secs(60), FaultKind::CoarseTimers { members: Pick::These(vec![2]), grain: ms(16) });
    cluster.trouble(secs(60), FaultKind::ClockJump { members: Pick::These(vec![3]), by: secs(3600) });
    cluster.run(secs(90)).eventually(secs(60), |c| c.converged());
}

#[test]
fn restarts_with_state_and_without_and_elsewhere_all_come_back() {
    for comes_back in
        [RestartMode::WithState, RestartMode::Afresh, RestartMode::OldState, RestartMode::NewName]
    {
        let mut cluster = Cluster::lan(8).seed(6).configure(|_, config| config.snapshot = true).start();
        cluster.run(secs(1)).crash_for(2, secs(20), comes_back);
        cluster.run(secs(25)).eventually(secs(60), |c| c.converged());
        assert_eq!(cluster.host(2).life(), 1, "{comes_back:?}");
    }
}

#[test]
fn a_host_with_a_new_address_is_taken_once_its_name_may_be_reclaimed() {
    let reclaim = |_, config: &mut tidings_core::Config| config.members.dead_reclaim = secs(10);
    let mut cluster = Cluster::lan(8).seed(6).configure(reclaim).start();
    cluster.crash_for(2, secs(60), RestartMode::NewAddress);
    cluster.run(secs(61)).eventually(secs(120), |c| c.converged());
}

#[test]
fn every_trouble_ends_in_peace() {
    let one = || Pick::Random(1);
    let all = LinkPick::default;
    let troubles = vec![
        FaultKind::Loss { rate: 0.3, links: all() },
        FaultKind::Burst { enter: 0.05, leave: 0.2, rate: 0.9, links: all() },
        FaultKind::Duplicate { rate: 0.5, later: ms(50), links: all() },
        FaultKind::Reorder { rate: 0.5, later: ms(50), links: all() },
        FaultKind::Replay { rate: 0.2, after: secs(1), until: secs(20), links: all() },
        FaultKind::Corrupt { rate: 0.1, links: all() },
        FaultKind::Truncate { rate: 0.1, links: all() },
        FaultKind::DropType { message: "ping".into(), links: all() },
        FaultKind::DropNth { nth: 3, links: all() },
        FaultKind::Delay { min: ms(50), mean: ms(100), links: all() },
        FaultKind::Rate { bytes_per_second: 2000, queue_bytes: 2000, links: all() },
        FaultKind::Mtu { bytes: 576, links: all() },
        FaultKind::Block { datagrams: true, streams: false, links: all() },
        FaultKind::Block { datagrams: false, streams: true, links: all() },
        FaultKind::Clog { links: LinkPick { from: one(), ..all() } },
        FaultKind::SwizzleClog { members: Pick::Share(0.5), over: secs(10) },
        FaultKind::ResetStreams { members: Pick::All, rate: 0.1 },
        FaultKind::Partition { shape: Shape::UniformSize },
        FaultKind::Partition { shape: Shape::Bridge },
        FaultKind::Partition { shape: Shape::Ring },
        FaultKind::Flap { shape: Shape::Halves, every: secs(3) },
        FaultKind::Mend { shape: Shape::UniformSize, stages: 3 },
        FaultKind::SlowStreams { bytes_per_second: 500, links: all() },
        FaultKind::Crash { members: Pick::Share(0.3), comes_back: RestartMode::Afresh, rolling: false },
        FaultKind::Crash { members: Pick::All, comes_back: RestartMode::Afresh, rolling: true },
        FaultKind::PowerLoss { members: one(), comes_back: RestartMode::WithState },
        FaultKind::Pauses { members: one(), on: secs(2), off: ms(500) },
        FaultKind::Naps { members: Pick::All, on: secs(1), off: secs(3) },
        FaultKind::FreezeAt { members: Pick::All, moment: CrashPoint::State },
        FaultKind::SlowCpu { members: one(), service: ms(20), queue_bytes: None },
        FaultKind::SlowCpu { members: one(), service: ms(300), queue_bytes: Some(4000) },
        FaultKind::ClockBack { members: Pick::Share(0.5), by: secs(600) },
        FaultKind::LateTimers { members: Pick::All, by: ms(300) },
        FaultKind::Suspend { members: one() },
        FaultKind::FullDisk { members: one() },
    ];
    for trouble in troubles {
        println!("{trouble:?}");
        let mut cluster = Cluster::lan(8).seed(11).configure(|_, config| config.snapshot = true).start();
        cluster.trouble(secs(30), trouble).run(secs(31));
        cluster.end_faults();
        cluster.eventually(secs(400), |c| c.converged());
        assert!(cluster.net().is_calm());
    }
}

#[test]
fn work_is_done_and_delivered() {
    let mut cluster = Cluster::lan(6).seed(1).start();
    // One that stays: a member that has left sends no events.
    let what = Task::Event { members: Pick::These(vec![1]), name: "tick".into(), bytes: 100 };
    cluster.work(Work { at: secs(1), every: Some(secs(1)), times: 5, stream: None, what });
    let what = Task::Tags { members: Pick::These(vec![2]), key: "turn".into() };
    cluster.work(Work { at: secs(2), every: None, times: 1, stream: None, what });
    let what = Task::Leave { members: Pick::These(vec![5]) };
    cluster.work(Work { at: secs(3), every: None, times: 1, stream: None, what });
    cluster.run(secs(30));
    assert!((0..5).all(|host| cluster.user_events(host, "tick").len() == 5));
    assert!((0..5).all(|host| cluster.member(host, 2).unwrap().tags().get("turn").is_some()));
    assert!(cluster.all_hold(5, Some(Status::Left)));
    assert!(cluster.host(5).node().is_none());
}

#[test]
fn every_member_answers_a_query() {
    let mut cluster = Cluster::lan(6).seed(1).start();
    cluster.query(0, QueryParams { name: "who".into(), ack: true, ..QueryParams::default() });
    cluster.run(secs(10));
    let answers = cluster.host(0).events().iter().filter(|(_, event)| {
        matches!(event, Event::Answer(a) if matches!(a.kind, tidings_core::AnswerKind::Response { .. }))
    });
    assert_eq!(answers.count(), 6);
}

#[test]
#[should_panic(expected = "no more than two suspects")]
fn an_invariant_of_ones_own_is_checked_at_every_event() {
    let mut cluster = Cluster::lan(8).seed(1).start();
    cluster.invariant("no more than two suspects", |c| {
        let suspects = (1..8).filter(|of| c.state(0, *of) == Some(State::Suspect)).count();
        (suspects > 2).then(|| format!("{suspects} suspects at once"))
    });
    cluster.partition(&[0]).run(secs(60));
}

/// Passes a token from host to host by name, as long as its holder lives: a state machine
/// of an application's own.
#[derive(Default)]
struct Leader {
    leader: Option<String>,
    changes: usize,
    pings: usize,
    out: Vec<RiderOutput>,
    due: Option<Time>,
}

impl Rider for Leader {
    fn handle_input(&mut self, now: Time, node: &Node, input: RiderInput<'_>) {
        match input {
            RiderInput::Started { .. } | RiderInput::Timeout => {
                self.due = Some(now + secs(1));
                let view = node.view();
                let alive = view.iter().filter(|member| member.status() == Status::Alive);
                let leader = alive.min_by_key(|member| member.name().to_owned());
                let name = leader.map(|member| member.name().to_owned());
                if self.leader != name {
                    self.leader = name;
                    self.changes += 1;
                    let command = Command::UserEvent {
                        name: "leader".into(),
                        payload: bytes::Bytes::new(),
                        coalesce: false,
                    };
                    self.out.push(RiderOutput::Command { token: Token(1), command });
                }
                if let Some(leader) = leader {
                    let payload = bytes::Bytes::from_static(b"hail");
                    self.out.push(RiderOutput::Send { to: leader.addr(), payload });
                }
            }
            RiderInput::Message { payload, .. } => {
                assert_eq!(payload, b"hail");
                self.pings += 1;
            }
            RiderInput::Reply { token, result } => {
                assert_eq!(token, Token(1));
                assert!(result.is_ok());
            }
            _ => {}
        }
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        self.out.pop()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.due
    }
}

#[test]
fn an_applications_own_state_machine_rides_on_each_node() {
    let mut cluster = Cluster::lan(5).seed(8).riding(|_| Leader::default()).start();
    cluster.run(secs(5));
    assert!((0..5).all(|host| cluster.host(host).rider().leader.as_deref() == Some("n0")));
    assert!(cluster.host(0).rider().pings >= 20, "its messages travel through the network");
    cluster.crash(0);
    cluster.eventually(secs(60), |c| (1..5).all(|host| c.host(host).rider().leader.as_deref() == Some("n1")));
    assert!((1..5).all(|host| cluster.host(host).rider().changes == 2));
}

/// Writes one number after the other to its disk.
#[derive(Default)]
struct Diarist {
    written: u8,
    /// The last number that was confirmed as durable.
    safe: u8,
    found: Vec<u8>,
    out: Option<RiderOutput>,
    due: Option<Time>,
}

impl Rider for Diarist {
    fn handle_input(&mut self, now: Time, _: &Node, input: RiderInput<'_>) {
        match input {
            RiderInput::Started { kept } => self.found = kept.to_vec(),
            RiderInput::Persisted { token, result: Ok(()) } => self.safe = token.0 as u8,
            _ => {}
        }
        if self.due.is_none_or(|due| due <= now) {
            self.written += 1;
            let (token, bytes) = (Token(self.written.into()), vec![self.written].into());
            self.out = Some(RiderOutput::Persist { token, bytes, replace: false });
            self.due = Some(now + Duration::from_micros(300));
        }
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        self.out.take()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.due
    }
}

#[test]
fn a_confirmed_write_of_a_state_machine_outlives_a_loss_of_power() {
    let mut torn = 0;
    for seed in 0..20 {
        let mut cluster = Cluster::lan(2).seed(seed).riding(|_| Diarist::default()).start();
        cluster.run(ms(10));
        let (written, safe) = (cluster.host(1).rider().written, cluster.host(1).rider().safe);
        let members = Pick::These(vec![1]);
        cluster.trouble(ms(5), FaultKind::PowerLoss { members, comes_back: RestartMode::WithState });
        cluster.run(ms(10));
        let found = cluster.host(1).rider().found.clone();
        assert_eq!(found, (1..=found.len() as u8).collect::<Vec<_>>(), "in order, without gaps");
        assert!((safe..=written).contains(&(found.len() as u8)), "{safe} {written} {found:?}");
        torn += usize::from(found.len() < written.into());
    }
    assert!(torn > 0, "data not marked as durable may be lost");
}

/// Counts to a hundred over a stream, and echoes what it receives over another.
#[derive(Default)]
struct Parrot {
    dials: Option<SocketAddr>,
    accepted_from: Option<SocketAddr>,
    heard: Vec<u8>,
    failed: Vec<String>,
    out: Vec<RiderOutput>,
}

impl Rider for Parrot {
    fn handle_input(&mut self, _: Time, _: &Node, input: RiderInput<'_>) {
        let mut say = |id, action| self.out.push(RiderOutput::Stream { id, action });
        match input {
            RiderInput::Started { .. } => {
                if let Some(to) = self.dials {
                    say(RiderStream::Dialled(0), StreamAction::Connect { to });
                }
            }
            RiderInput::Stream { id, event } => match event {
                StreamEvent::Accepted { from } => self.accepted_from = Some(from),
                StreamEvent::Connected => {
                    (0..100).for_each(|n| say(id, StreamAction::Send(vec![n].into())));
                }
                StreamEvent::Data(bytes) => {
                    self.heard.extend_from_slice(bytes);
                    if matches!(id, RiderStream::Accepted(_)) {
                        say(id, StreamAction::Send(bytes.to_vec().into()));
                    }
                }
                StreamEvent::Failed(why) => self.failed.push(why.to_owned()),
                _ => {}
            },
            _ => {}
        }
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        (!self.out.is_empty()).then(|| self.out.remove(0))
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }
}

#[test]
fn state_machines_talk_over_streams() {
    let dials = |host| (host == 0).then(|| tidings_sim::address(1));
    let mut cluster = Cluster::lan(3)
        .seed(4)
        .riding(move |host| Parrot { dials: dials(host), ..Parrot::default() })
        .start();
    cluster.trouble(secs(20), FaultKind::Loss { rate: 0.3, links: LinkPick::default() });
    let counted: Vec<u8> = (0..100).collect();
    cluster.eventually(secs(60), |c| c.host(0).rider().heard == counted);
    assert_eq!(cluster.host(1).rider().heard, counted, "in order, whatever is lost on the way");
    assert_eq!(cluster.host(1).rider().accepted_from, Some(cluster.host(0).addr()));

    cluster.run(secs(20)).crash(1).run(secs(1));
    let failed = &cluster.host(0).rider().failed;
    assert!(matches!(failed.as_slice(), [why] if why.contains("reset")), "{failed:?}");
    cluster.crash(0).restart(0).run(secs(1));
    let failed = &cluster.host(0).rider().failed;
    assert!(matches!(failed.as_slice(), [why] if why.contains("refused")), "{failed:?}");
}
