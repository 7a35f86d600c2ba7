//! The law of use: what a node may rely on, what its driver may do, and that nothing is left to chance.
//!
//! Most tests give a node of a busy cluster a double: it is handed the same inputs, but driven in another way, and has
//! to put out the same. That equal seeds give equal runs, and the same in every build, is shown in
//! `sim/tests/determinism.rs`.

mod closed_port;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use tidings_core::{
    Command, Config, Input, Misuse, Node, Output, QueryParams, StreamAction, StreamEvent, StreamId, Time,
    Token,
};
use tidings_sim::{Cluster, FaultKind, HostId, LinkPick, Observation, World, address};

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

/// A node that is handed what another one is, and what both have put out.
#[derive(Default)]
struct Double {
    node: Option<Node>,
    /// When it was handed something last.
    now: Time,
    expected: Vec<Output>,
    outputs: Vec<Output>,
}

impl Double {
    fn node(&mut self) -> &mut Node {
        self.node.as_mut().expect("its original has started")
    }

    fn drain(&mut self) {
        while let Some(output) = self.node().poll_output() {
            self.outputs.push(output);
        }
    }

    fn time_out(&mut self, now: Time) {
        self.node().handle_input(now, Input::Timeout).unwrap();
    }

    /// All that was put out since the last time is the same.
    #[track_caller]
    fn assert_equal(&mut self) {
        self.drain();
        let differs = self.expected.iter().zip(&self.outputs).find(|(expected, output)| expected != output);
        assert_eq!(differs, None);
        assert_eq!(self.expected.len(), self.outputs.len());
        self.expected.clear();
        self.outputs.clear();
    }
}

/// Gives a host's node a double. `before` and `after` drive it around each input; the first gets its time.
fn double(
    cluster: &mut Cluster,
    host: HostId,
    before: impl Fn(&mut Double, Time) + Clone + 'static,
    after: impl Fn(&mut Double) + Clone + 'static,
) -> Rc<RefCell<Double>> {
    let double = Rc::new(RefCell::new(Double::default()));
    let driven = Rc::clone(&double);
    cluster.watch_from_now(move |world: &World, at: HostId, sight: &Observation<'_>| {
        let (double, now) = (&mut *driven.borrow_mut(), world.now());
        match sight {
            _ if at != host => {}
            Observation::Started => double.node = world.host(host).node().cloned(),
            Observation::Stopped => double.assert_equal(),
            Observation::Input(input) => {
                before(double, now);
                double.now = now;
                double.node().handle_input(now, (*input).clone()).unwrap();
                after(double);
            }
            Observation::Output(output) => double.expected.push((*output).clone()),
            _ => {}
        }
        None
    });
    double
}

/// Five nodes on a bad network: joins, an event, a query, tags, a node that freezes, one that crashes, one that leaves.
/// Host 2's double is driven by [`double`].
fn busy(
    seed: u64,
    before: impl Fn(&mut Double, Time) + Clone + 'static,
    after: impl Fn(&mut Double) + Clone + 'static,
) {
    let plan = Cluster::lan(5).seed(seed).traced().configure(|_, config| config.snapshot = true);
    let mut cluster = plan.alone().start();
    let double = double(&mut cluster, 2, before, after);
    let links = LinkPick::default();
    cluster.loss(0.05).trouble(secs(100), FaultKind::Reorder { rate: 1.0, later: secs(3) / 1000, links });
    for host in 1..5 {
        cluster.join(host, &[host - 1]);
        cluster.run(secs(1) / 7);
    }
    cluster.run(secs(3));
    cluster.event(2, "deploy", b"v1");
    cluster.query(2, QueryParams { name: "load".into(), ack: true, relay_factor: 2, ..Default::default() });
    cluster.run(secs(1));
    cluster.set_tags(2, &[("role", "db")]);
    cluster.freeze(3).run(secs(6)).thaw(3).run(secs(6)).crash(4).run(secs(40));
    cluster.leave(1);
    cluster.run(secs(10));
    let emitted = double.borrow().expected.len();
    assert!(emitted > 500, "{emitted} outputs are no story");
    double.borrow_mut().assert_equal();
}

#[test]
fn a_node_repeats_itself_exactly() {
    busy(3, |_, _| {}, Double::drain);
}

#[test]
fn when_outputs_are_drained_does_not_matter() {
    for batch in [2, 7, 64, usize::MAX] {
        let waiting = Rc::new(Cell::new(0));
        let drain = move |double: &mut Double| {
            waiting.set(waiting.get() + 1);
            if waiting.get() == batch {
                waiting.set(0);
                double.drain();
            }
        };
        busy(4, |_, _| {}, drain);
    }
}

#[test]
fn superfluous_timeouts_change_nothing() {
    let in_between = |double: &mut Double, next: Time| {
        let between = Time::from_nanos((double.now.as_nanos() + next.as_nanos()) / 2);
        for moment in [double.now, between] {
            if double.node().poll_timeout().is_none_or(|due| due > moment) {
                double.time_out(moment);
                assert_eq!(double.node().poll_output(), None, "nothing was due at {moment}");
            }
        }
    };
    busy(5, in_between, Double::drain);
}

#[test]
fn a_deadline_is_never_left_behind() {
    let at_once = |double: &mut Double| {
        double.drain();
        let now = double.now;
        double.time_out(now);
        double.drain();
        let due = double.node().poll_timeout();
        assert!(due.is_none_or(|due| due > now), "still due after the time-out at {now}");
    };
    busy(6, |_, _| {}, at_once);
}

/// Nodes of one process share views and the states they send: their doubles, which do not, put out the
/// same. Joins, a crash, a leave, a partition, tags, events; frequent exchanges of state, also while
/// members are suspected.
fn sharing_makes_no_difference(edit: impl Fn(HostId, &mut Config)) {
    for seed in 1..4 {
        let plan = Cluster::lan(24).seed(seed).traced().configure(|host, config| {
            config.push_pull.interval = Some(secs(1));
            config.snapshot = host % 3 == 0;
            edit(host, config);
        });
        let mut cluster = plan.alone().start();
        let doubles: Vec<_> =
            (0..24).map(|host| double(&mut cluster, host, |_, _| {}, Double::drain)).collect();
        for host in 1..24 {
            cluster.join(host, &[host / 2]);
            cluster.run(secs(1) / 25);
        }
        cluster.run(secs(5));
        cluster.event(3, "deploy", b"v1");
        cluster.set_tags(5, &[("role", "db")]);
        cluster.crash(7).run(secs(20));
        cluster.leave(8);
        cluster.event(4, "deploy", b"v2");
        cluster.run(secs(10)).partition(&[0, 1, 2, 3, 4, 5, 6, 7, 8]).run(secs(15)).heal();
        cluster.restart(7).run(secs(40));
        let mut exchanges = 0;
        for (host, double) in doubles.iter().enumerate() {
            let double = &mut *double.borrow_mut();
            double.assert_equal();
            let metrics = cluster.host(host).node().unwrap().metrics();
            assert_eq!(metrics, double.node().metrics(), "n{host}, seed {seed}");
            exchanges += metrics.push_pulls;
        }
        assert!(exchanges > 1000, "{exchanges}: too few for a proof");
    }
}

#[test]
fn nodes_that_share_their_memory_do_the_same_as_alone() {
    sharing_makes_no_difference(|_, _| {});
}

#[test]
fn nodes_of_several_configurations_that_share_their_memory_do_the_same_as_alone() {
    sharing_makes_no_difference(|host, config| {
        config.packet.compression = host % 2 == 0;
        config.protocol = 2 + (host % 4) as u8;
        config.events.buffer = if host % 5 == 0 { 16 } else { 512 };
        if host % 4 == 1 {
            config.stream.message_max = 3000;
        }
    });
}

#[test]
fn encrypted_and_labelled_nodes_that_share_their_memory_do_the_same_as_alone() {
    sharing_makes_no_difference(|host, config| {
        config.security.label = "blue".into();
        if host % 2 == 0 {
            config.security.keys = vec![vec![7; 16].into()];
            config.security.verify_incoming = false;
            config.security.verify_outgoing = host % 4 == 0;
        }
    });
}

#[test]
fn misuse_is_refused_and_changes_nothing() {
    let mut node = Node::new(Config::lan("a", address(0)), [1; 32], Time::from_nanos(500)).unwrap();
    let accept = |node: &mut Node, at: u64, id: StreamId| {
        let event = StreamEvent::Accepted { from: address(1) };
        node.handle_input(Time::from_nanos(at), Input::Stream { id, event })
    };
    assert_eq!(accept(&mut node, 400, StreamId::accepted(1)), Err(Misuse::TimeWentBack));
    assert_eq!(accept(&mut node, 500, StreamId::accepted(1)), Ok(()));
    assert_eq!(accept(&mut node, 500, StreamId::accepted(1)), Err(Misuse::StreamExists));
    assert_eq!(accept(&mut node, 600, StreamId::accepted(2)), Ok(()));
    assert_eq!(accept(&mut node, 599, StreamId::accepted(3)), Err(Misuse::TimeWentBack));

    let command = Command::Join { addresses: vec!["10.0.0.2:7946".into()], replay: false };
    let input = Input::Command { token: Token(1), command };
    node.handle_input(Time::from_nanos(700), input).unwrap();
    let mut dialled = None;
    while let Some(output) = node.poll_output() {
        if let Output::Stream { id, action: StreamAction::Connect { .. } } = output {
            dialled = Some(id);
        }
    }
    let dialled = dialled.expect("a join dials");
    assert_eq!(accept(&mut node, 700, dialled), Err(Misuse::StreamNotAccepted));
}

#[test]
fn events_on_unknown_streams_are_ignored() {
    let mut node = Node::new(Config::lan("a", address(0)), [1; 32], Time::ZERO).unwrap();
    while node.poll_output().is_some() {}
    for event in [
        StreamEvent::Connected,
        StreamEvent::Data(&[1, 2, 3]),
        StreamEvent::Closed,
        StreamEvent::Failed("reset"),
    ] {
        let id = StreamId::accepted(9);
        node.handle_input(Time::ZERO, Input::Stream { id, event }).unwrap();
        assert_eq!(node.poll_output(), None);
    }
}

#[test]
fn configurations_that_cannot_work_are_refused() {
    type Edit = fn(&mut Config);
    let edits: [(&str, Edit); 9] = [
        ("name", |c| c.name.clear()),
        ("probe.interval", |c| c.probe.interval = secs(0)),
        ("gossip.nodes", |c| c.gossip.nodes = 0),
        ("suspicion.mult", |c| c.suspicion.mult = f64::NAN),
        ("security.label", |c| c.security.label = "x".repeat(256)),
        ("Protocol version '1' too low", |c| c.protocol = 1),
        ("Protocol version '6' too high", |c| c.protocol = 6),
        ("key size", |c| c.security.keys = vec![vec![0; 17].into()]),
        ("512 bytes", |c| c.tags.insert("k", "v".repeat(600))),
    ];
    for (message, edit) in edits {
        let mut config = Config::lan("a", address(0));
        edit(&mut config);
        let error = Node::new(config, [1; 32], Time::ZERO).unwrap_err().to_string();
        assert!(error.contains(message), "{message}: {error}");
    }
}
