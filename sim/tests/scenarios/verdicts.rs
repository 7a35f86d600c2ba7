//! Tests the verdicts themselves. A fault that is too small to matter must not change one.

use quickcheck::{Arbitrary, Gen};
use quickcheck_macros::quickcheck;
use tidings_core::Time;
use tidings_core::testing::bugs::Bug;
use tidings_sim::Scenario;
use tidings_sim::run::run_for;

use super::unmet;

/// Each script has the faults that make it fail, and passes without them. `N` is a member other than 0, and `#` is the
/// number of members.
const SCRIPTS: [(&str, &str, &str); 6] = [
    (
        "work = [{ at = '12s', do.event = { members = [0], name = 'x' } }]",
        "{ at = '10s', for = '20s', do.partition = { shape = { apart = [N] } } },",
        "at = '11s', within = '5s', seen_by = 'all', eventually.event = { name = 'x' }",
    ),
    (
        "registry = {}\nwork = [{ at = '12s', do.registry.register = { members = [0], service = 'web' } }]",
        "{ at = '10s', for = '20s', do.partition = { shape = { apart = [N] } } },",
        "at = '11s', within = '5s', eventually.service = { name = 'web', healthy = 1 }",
    ),
    (
        "",
        "{ at = '3s', do.power-loss = { members = [N] } },",
        "at = '1s', never.membership = { members = [N], status = 'failed' }",
    ),
    (
        "registry = {}\nwork = [{ at = '1s', do.registry.register = { members = 'all', service = 'web' } }]",
        "{ at = '5s', do.power-loss = { members = [N] } },",
        "at = '4s', always.service = { name = 'web', healthy = # }",
    ),
    (
        "config = { stream_fallback = false }",
        "{ at = '1s', do.loss = { rate = 0.8 } },",
        "false_failures_max = 0",
    ),
    (
        "work = [{ at = '12s', do.event = { members = [0], name = 'x' } }]",
        "{ at = '10s', for = '20s', do.block = { links = { from = 'all', to = [N] } } },",
        "at = '11s', within = '5s', seen_by = [N], eventually.event = { name = 'x' }",
    ),
];

/// Faults that are too short or too weak to matter. `M` selects their members. Those without `for` last until the end.
const NEGLIGIBLE: [&str; 33] = [
    "for = '1ms', do.freeze = { members = M }",
    "for = '1ms', do.suspend = { members = M }",
    "for = '1ms', do.block-io = { members = M }",
    "for = '1ms', do.full-disk = { members = M }",
    "for = '1ms', do.partition = { shape = 'halves' }",
    "for = '1ms', do.flap = { shape = 'halves', every = '1ms' }",
    "for = '1ms', do.mend = { shape = 'halves', stages = 2 }",
    "for = '1ms', do.block = { links = { from = M } }",
    "for = '1ms', do.reject = { links = { to = M } }",
    "for = '1ms', do.clog = { links = { to = M } }",
    "for = '1ms', do.swizzle-clog = { members = M, over = '1ms' }",
    "for = '1ms', do.reset-streams = { members = M }",
    "for = '1ms', do.drop-type = { message = 'ack' }",
    "for = '1ms', do.clock-back = { members = M, by = '1ms' }",
    "do.naps = { members = M, on = '1ms', off = '500ms' }",
    "do.pauses = { members = M, on = '1ms', off = '499ms' }",
    "do.slow-cpu = { members = M, service = '10us' }",
    "do.slow-disk = { members = M, write = '1ms' }",
    "do.clock-jump = { members = M, by = '1ms' }",
    "do.clock-drift = { members = M, ppm = 1 }",
    "do.coarse-timers = { members = M, grain = '1ms' }",
    "do.late-timers = { members = M, by = '1ms' }",
    "do.loss = { rate = 0.0001 }",
    "do.burst = { enter = 0.0001, leave = 1.0 }",
    "do.duplicate = { rate = 0.01, later = '1ms' }",
    "do.reorder = { rate = 0.01, later = '1ms' }",
    "do.replay = { rate = 0.01, after = '1ms', until = '2ms' }",
    "do.truncate = { rate = 0.0001 }",
    "do.drop-nth = { nth = 3 }",
    "do.mtu = { bytes = 9000 }",
    "do.delay = { min = '1us', mean = '1us' }",
    "do.rate = { bytes_per_second = 100000000, queue_bytes = 10000000 }",
    "do.slow-streams = { bytes_per_second = 100000000 }",
];

/// A restart loses state, so it may fail a script that would pass. It still explains no failure.
const RESTARTS: [&str; 2] =
    ["for = '1ms', do.crash = { members = [N] }", "for = '1ms', do.power-loss = { members = [N] }"];

#[derive(Clone, Debug)]
struct Case {
    seed: u64,
    members: usize,
    victim: usize,
    script: usize,
    /// The start and the members of the negligible fault.
    micros: u64,
    selection: &'static str,
}

impl Arbitrary for Case {
    fn arbitrary(g: &mut Gen) -> Case {
        let members = 5 + usize::arbitrary(g) % 2;
        // The fault may span the start of an `eventually`, or its deadline.
        let times = [10_999_500, 15_999_500, 11_000_000 + u64::arbitrary(g) % 5_000_000, 1_000_000];
        Case {
            seed: u64::arbitrary(g),
            members,
            victim: 1 + usize::arbitrary(g) % (members - 1),
            script: usize::arbitrary(g) % SCRIPTS.len(),
            micros: *g.choose(&times).unwrap(),
            selection: g.choose(&["[N]", "[0]", "'all'"]).unwrap(),
        }
    }
}

impl Case {
    fn assert_verdict(&self, should_fail: bool, fault: &str) {
        let (rest, cause, expectation) = SCRIPTS[self.script];
        let (members, cause) = (self.members, if should_fail { cause } else { "" });
        let fault = format!("{{ at = '{}us', {} }}", self.micros, fault.replace('M', self.selection));
        let text = format!(
            "members = {members}\ntime = '40s'\n{rest}\nfault = [{cause} {fault}]\nexpect = [{{ {expectation} }}]"
        );
        let text = text.replace('N', &self.victim.to_string()).replace('#', &members.to_string());
        assert_eq!(unmet(&text, self.seed).is_some(), should_fail, "seed {}:\n{text}", self.seed);
    }
}

#[quickcheck]
fn a_negligible_fault_changes_no_verdict(case: Case, first: u8) {
    for fault in NEGLIGIBLE.iter().cycle().skip(first.into()).step_by(7).take(3) {
        case.assert_verdict(true, fault);
        case.assert_verdict(false, fault);
    }
    if SCRIPTS[case.script].2.contains("eventually") {
        case.assert_verdict(true, RESTARTS[usize::from(first) % 2]);
    }
}

/// The last observer to miss a deadline, and the members that are wrongly failed, are where an exemption would hide most.
#[test]
fn no_kind_of_fault_excuses_a_missed_deadline_or_a_false_failure() {
    for (seed, fault) in (0..).zip(NEGLIGIBLE) {
        let case = Case { seed, members: 5, victim: 3, script: 0, micros: 13_000_000, selection: "[N]" };
        case.assert_verdict(true, fault);
        Case { script: 4, micros: 1_000_000, selection: "'all'", ..case }.assert_verdict(true, fault);
    }
}

/// The invariant must find the bug while the fault still lasts, and must not accuse a correct cluster.
#[test]
fn a_negligible_fault_hides_no_bug_from_an_invariant() {
    let crash = "{ at = '2s', do.power-loss = { members = [3] } },";
    for (bug, invariant, rest, cause) in [
        (Bug::NeverBuries, "L1 completeness", "", crash),
        (Bug::DoubtsForLong, "M7 suspicion window", "", crash),
        (Bug::GivesUpTheLost, "L3 heal", "", "{ at = '2s', for = '80s', do.partition.shape.apart = [3] },"),
        (
            Bug::NeverYields,
            "M15 conflict",
            "work = [{ at = '15s', do.double = { members = [1], via = [0] } }]",
            "",
        ),
    ] {
        for (seed, fault) in (0..).zip(NEGLIGIBLE) {
            // Only the vote depends on single datagrams.
            if bug == Bug::NeverYields && ["loss", "burst", "truncate"].iter().any(|it| fault.contains(it)) {
                continue;
            }
            let fault = format!("{{ at = '10s', {} }}", fault.replace('M', "'all'"));
            let text = format!("members = 5\ntime = '5m'\n{rest}\nfault = [{cause} {fault}]");
            let mut scenario = Scenario::parse(&text).unwrap();
            assert_eq!(scenario.run(seed).violation, None, "seed {seed}:\n{text}");
            scenario.script.config.bugs = vec![bug];
            let found = run_for(&scenario.script, seed, invariant);
            assert!(
                found.is_some_and(|it| it.at < Time::ZERO + scenario.script.time),
                "{bug:?}, seed {seed}:\n{text}"
            );
        }
    }
}

/// A fault of a millisecond hits the one member that keeps the expectation from being met, at every decisive moment.
#[test]
fn an_aimed_fault_does_not_excuse_the_straggler() {
    let partition = "{ at = '5s', do.partition.shape.apart = [0] }";
    let event = |at| format!("{{ at = '{at}', do.event = {{ members = [1], name = 'x' }} }}");
    let service =
        |at, task| format!("{{ at = '{at}', do.registry.{task} = {{ members = [1], service = 'web' }} }}");
    for (cause, work, expectation) in [
        // The others see the state only from 10 s to 15 s.
        (
            partition,
            [service("10s", "register"), service("15s", "deregister")],
            "eventually.service = { name = 'web', healthy = 1 }",
        ),
        // All see the state, but never at the same time.
        (
            "{ at = '9s', for = '7s', do.clog.links = { to = [0], both = false } }",
            [event("10s"), event("12s")],
            "eventually.event = { name = 'x', count = 1 }",
        ),
        (partition, [event("10s"), event("12s")], "eventually.event = { name = 'x' }"),
        (
            "{ at = '0s', do.partition.shape.apart = [0] }",
            [event("10s"), event("12s")],
            "seen_by = [1, 2], eventually.membership = { members = 'running', status = 'alive' }",
        ),
    ] {
        let times = ["9.9995s", "10s", "10.002s", "11s", "11.9995s", "14.9995s", "19.9995s"];
        let kinds = [
            "freeze.members = [0]",
            "crash.members = [0]",
            "power-loss.members = [0]",
            "crash.members = [0, 2]",
        ];
        for (at, kind) in times.into_iter().flat_map(|at| kinds.map(|kind| (at, kind))) {
            let text = format!(
                "members = 3\ntime = '30s'\nregistry = {{}}\nwork = [{}]\n\
                 fault = [{cause}, {{ at = '{at}', for = '3ms', do.{kind} }}]\n\
                 expect = [{{ at = '10s', within = '10s', {expectation} }}]",
                work.join(", ")
            );
            assert!(unmet(&text, 1).is_some(), "{text}");
        }
    }
}

#[test]
fn a_brief_cut_at_the_moment_of_a_false_failure_does_not_excuse_it() {
    let script = |fault: &str| {
        format!(
            "members = 3\ntime = '60s'\nconfig.stream_fallback = false\nexpect = [{{ seen_by = [0], false_failures_max = 0 }}]\n\
             fault = [{{ at = '5s', do.loss = {{ rate = 0.9, links.from = [2] }} }}, {fault}]"
        )
    };
    for seed in 0..5 {
        let at = Scenario::parse(&script("")).unwrap().run(seed).violation.unwrap().at;
        let clog =
            format!("{{ at = '{}us', for = '1ms', do.clog.links.from = [2] }}", at.as_nanos() / 1000 - 1);
        assert_eq!(Scenario::parse(&script(&clog)).unwrap().run(seed).violation.map(|it| it.at), Some(at));
    }
}

#[test]
fn only_a_long_downtime_makes_a_failure_true() {
    for (downtime, should_fail) in [("1ms", true), ("1s", false)] {
        let text = format!(
            "members = 4\ntime = '12s'\nconfig.stream_fallback = false\nexpect = [{{ seen_by = [0, 1, 2], false_failures_max = 0 }}]\n\
             fault = [{{ at = '5s', do.loss = {{ rate = 1.0, links.from = [3] }} }}, {{ at = '8s', for = '{downtime}', do.crash.members = [3] }}]"
        );
        assert_eq!(unmet(&text, 0).is_some(), should_fail, "{downtime}");
    }
}

#[test]
fn an_observer_is_checked_after_a_long_fault_unless_that_explains_its_miss() {
    let event = "at = '11s', within = '5s', eventually.event = { name = 'x' }";
    let partition = "{ at = '10s', do.partition = { shape = { apart = [3] } } }";
    let crash = "{ at = '2s', for = '10s', do.crash.members = [4] }";
    let all_alive =
        "at = '2s', within = '25s', eventually.membership = { members = 'all', status = 'alive' }";
    for (faults, expectation, should_fail) in [
        ("{ at = '11.5s', for = '8s', do.freeze = { members = [3] } }".to_owned(), event, false),
        (
            format!("{{ at = '11.5s', for = '8s', do.freeze = {{ members = [3] }} }}, {partition}"),
            event,
            true,
        ),
        ("{ at = '11.5s', for = '8s', do.crash = { members = [3] } }".to_owned(), event, false),
        ("{ at = '11.5s', do.crash = { members = [3], return = 'never' } }".to_owned(), event, false),
        // Each of the two would have to see the other one as failed, which is over by the time that it thaws.
        (
            "{ at = '2s', for = '20s', do.freeze = { members = [3, 4] } }".to_owned(),
            "at = '2s', within = '25s', eventually.membership = { members = [3, 4], status = 'failed' }",
            false,
        ),
        // Member 4 is not asked about itself, so it does not prove that member 3 could still see the failure.
        (
            "{ at = '10s', for = '20s', do.freeze.members = [3, 4] }".to_owned(),
            "at = '10s', within = '20s', eventually.membership = { members = [4], status = 'failed' }",
            false,
        ),
        (crash.to_owned(), all_alive, false),
        // The others see member 4 as alive only until they notice the crash, and member 3 never hears of its return.
        (format!("{crash}, {{ at = '11s', do.partition.shape.apart = [3] }}"), all_alive, true),
    ] {
        let (work, ..) = SCRIPTS[0];
        let text =
            format!("members = 5\ntime = '40s'\n{work}\nfault = [{faults}]\nexpect = [{{ {expectation} }}]");
        (0..5).for_each(|seed| assert_eq!(unmet(&text, seed).is_some(), should_fail, "seed {seed}:\n{text}"));
    }
}

#[test]
fn a_long_stall_excuses_a_failure() {
    for fault in [
        "freeze = { members = [3] }",
        "block-io = { members = [3] }",
        "slow-cpu = { members = [3], service = '2s' }",
    ] {
        let script = format!("members = 5\ntime = '40s'\n[[fault]]\nat = '1s'\ndo.{fault}\n[[expect]]\n");
        assert!(
            unmet(&format!("{script}never.membership = {{ members = [3], status = 'failed' }}"), 1).is_some()
        );
        let limit =
            Scenario::parse(&format!("{script}seen_by = [0, 1, 2, 4]\nfalse_failures_max = 0")).unwrap();
        limit.check(0..3);
    }
}

#[test]
fn a_slow_host_works_off_its_queue_after_its_io_was_blocked() {
    let script = "members = 3
        time = '30s'
        work = [
          { at = '10s', do.event = { members = [0], name = 'first' } },
          { at = '10.01s', do.event = { members = [0], name = 'second' } },
        ]
        fault = [
          { at = '5s', for = '20s', do.slow-cpu = { members = [0], service = '50ms' } },
          { at = '10.02s', for = '10ms', do.block-io = { members = [0] } },
        ]
        expect = [{ at = '10s', within = '10s', eventually.event = { name = 'second' } }]";
    (0..20).for_each(|seed| assert_eq!(unmet(script, seed), None, "seed {seed}"));
}

#[test]
fn always_fails_if_its_observers_stay_frozen() {
    for (fault, should_fail) in [
        ("for = '900ms', do.freeze.members = [0, 2]", false),
        ("for = '1100ms', do.freeze.members = [0, 2]", true),
        ("do.freeze.members = [0, 2]", true),
        ("do.freeze.members = [0]", false),
        ("do.pauses = { members = [0, 2], on = '900ms', off = '1ms' }", false),
        ("do.pauses = { members = [0, 2], on = '1100ms', off = '1ms' }", true),
        ("do.naps = { members = [0, 2], on = '1h', off = '100ms' }", true),
    ] {
        let text = format!(
            "members = 3\ntime = '9s'\nfault = [{{ at = '1s', {fault} }}]\n\
             expect = [{{ for = '4s', seen_by = [0, 2], always.membership = {{ members = [1], status = 'alive' }} }}]"
        );
        assert_eq!(unmet(&text, 1).is_some(), should_fail, "{fault}");
    }
}
