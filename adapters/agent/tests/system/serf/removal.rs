//! Removals in a cluster of both programs: two agents of each, and one that is to go.

use crate::serf::harness::{BOTH, Peer, Program, Serf, Tidings, all_alive, all_see};
use crate::support::needs;

fn four_and(program: Program) -> [Peer; 5] {
    let all = [
        Peer::start(Serf.agent("s1")),
        Peer::start(Serf.agent("s2")),
        Peer::start(Tidings.agent("t1")),
        Peer::start(Tidings.agent("t2")),
        Peer::start(program.agent("goes")),
    ];
    for agent in &all[1..] {
        agent.join(&all[0]);
    }
    all_alive(&all.each_ref());
    all
}

fn four_see(agents: &[Peer; 5], status: Option<&str>) {
    let [s1, s2, t1, t2, _] = agents;
    let mut expected: Vec<_> = ["s1", "s2", "t1", "t2"].map(|name| (name, "alive")).into();
    expected.extend(status.map(|status| ("goes", status)));
    all_see(&[s1, s2, t1, t2], &expected);
}

#[test]
fn a_removal_holds_for_both_programs_and_the_command_reports_it() {
    needs!(SERF);
    for program in BOTH {
        let mut all = four_and(program);
        // The living object, and neither program hides them.
        let outcome = all[2].command("force-leave -prune goes").fails_with(1);
        assert_eq!(outcome.stdout, "");
        let objected =
            "goes is alive and refuted the removal, so it remains a member; 4 of 4 members agree\n";
        assert_eq!(outcome.stderr, objected);
        all_alive(&all.each_ref());
        // Not found dead yet when it is to go.
        all[4].kill();
        let outcome = all[2].command("force-leave goes").succeeds();
        assert_eq!(outcome.stdout, "");
        assert_eq!(outcome.stderr, "goes has left; 4 of 4 members agree\n");
        four_see(&all, Some("left"));
        let report = all[3].command("force-leave -format=json -prune goes").succeeds().json();
        assert_eq!((&report["status"], &report["agree"]), (&"none".into(), &4.into()), "{report}");
        four_see(&all, None);
        // A Serf agent gets the request that Serf's command sends. It fails, because no member knows the name.
        all[0].command("force-leave goes").fails_with(1);
        let outcome = all[3].command("force-leave goes").run();
        assert_eq!(outcome.stdout, "Error force leaving: No node found with name 'goes'\n");
    }
}

/// Serf's agents forget a living member that is pruned through one of them, for as long as it lives. One of ours
/// notices, and comes back.
#[test]
fn a_living_member_that_serf_has_pruned_comes_back() {
    needs!(SERF);
    let all = four_and(Tidings);
    // The other one may receive the refutation first.
    all[0].command_of(Serf, "force-leave -prune goes").succeeds();
    all[0].wait_for("EventMemberReap (forced): goes", 1);
    all_alive(&all.each_ref());
}

/// Serf agents must ignore the extension of the push/pull, in both directions.
#[test]
fn a_newcomer_learns_of_an_earlier_failure_next_to_serf() {
    needs!(SERF);
    let mut all = four_and(Serf);
    all[4].kill();
    four_see(&all, Some("failed"));
    let [ours, theirs] = [Peer::start(Tidings.agent("t3")), Peer::start(Serf.agent("s3"))];
    ours.join(&all[0]);
    ours.join(&all[2]);
    theirs.join(&ours);
    assert_eq!(ours.statuses()["goes"], "failed");
    assert!(!ours.printed().contains(": goes "), "{}", ours.printed());
    assert!(!theirs.statuses().contains_key("goes"));
    for serf in [&all[0], &theirs] {
        assert!(!serf.printed().contains("[ERR] serf"), "{}", serf.printed());
    }
    ours.command("force-leave -prune goes").succeeds();
    all_alive(&[&all[0], &all[1], &all[2], &all[3], &ours, &theirs]);
}
