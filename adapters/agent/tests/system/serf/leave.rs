//! Leaving, dying and returning, seen from both programs.

use std::net::TcpListener;

use serde_json::json;

use crate::serf::harness::{BOTH, LONG_TIMEOUT, Peer, Program, Serf, Tidings, all_alive, all_see};
use crate::support::needs;
use crate::support::wait::poll_within;

/// Two that stay, one of each program, and one that goes.
///
/// The Serf agent that stays uses the `lan` profile. With `local`, it sends each message only twice, and one time in
/// about 70 both copies go to a member that has just died. Serf never repeats a prune that was lost in this way.
fn two_and(program: Program) -> [Peer; 3] {
    let stay_s = Peer::start(Serf.agent("stay-s").flags("-profile=lan"));
    let stay_t = Peer::start(Tidings.agent("stay-t"));
    let goes = Peer::start(program.agent("goes").flags("-tag=role=web"));
    stay_t.join(&stay_s);
    goes.join(&stay_t);
    let all = [stay_s, stay_t, goes];
    all_alive(&all.each_ref());
    all
}

fn they_see(stay_s: &Peer, stay_t: &Peer, status: &str) {
    let mut expected = vec![("stay-s", "alive"), ("stay-t", "alive")];
    if !status.is_empty() {
        expected.push(("goes", status));
    }
    all_see(&[stay_s, stay_t], &expected);
}

/// Waits until no member update is gossiped any more.
///
/// A real agent that comes back learns that it had left, and refutes it in the background. If it leaves at that moment,
/// its leave may be the older intent, and it is taken for failed.
fn clocks_agree(agents: &[&Peer]) {
    poll_within(LONG_TIMEOUT, || {
        let clock = |agent: &&Peer| {
            let info = agent.command("info").succeeds().stdout;
            info.lines().find_map(|line| Some(line.split_once("member_time = ")?.1.to_owned()))
        };
        let clocks: Vec<_> = agents.iter().map(clock).collect();
        if clocks.windows(2).all(|pair| pair[0] == pair[1]) { Ok(()) } else { Err(format!("{clocks:?}")) }
    });
}

#[test]
fn graceful_leaves_are_seen_as_such_and_who_left_can_return() {
    needs!(SERF);
    for program in BOTH {
        let [stay_s, stay_t, mut goes] = two_and(program);
        for (index, way) in ["INT", "leave", "leave by the other program"].into_iter().enumerate() {
            if index > 0 {
                goes.start_again();
                goes.join(if index == 1 { &stay_s } else { &stay_t });
                they_see(&stay_s, &stay_t, "alive");
                clocks_agree(&[&stay_s, &stay_t, &goes]);
            }
            match way {
                "INT" => goes.signal("INT"),
                way => {
                    let by = if way == "leave" { Tidings } else { Serf };
                    assert_eq!(goes.command_of(by, "leave").succeeds().stdout, "Graceful leave complete\n");
                }
            }
            goes.end().succeeds();
            they_see(&stay_s, &stay_t, "left");
        }
        // On a busy machine a real agent's end may overtake the word that it leaves.
        for stays in [&stay_s, &stay_t].into_iter().filter(|_| program == Tidings) {
            assert!(!stays.printed().contains("EventMemberFailed"), "{}", stays.printed());
        }
    }
}

#[test]
fn who_is_killed_fails_and_returns_at_the_same_address() {
    needs!(SERF);
    for program in BOTH {
        let [stay_s, stay_t, mut goes] = two_and(program);
        goes.kill();
        they_see(&stay_s, &stay_t, "failed");
        goes.start_again();
        goes.join(&stay_t);
        all_alive(&[&stay_s, &stay_t, &goes]);
        // Killed and back before a member has noticed: nothing but a new incarnation.
        goes.kill();
        goes.start_again();
        goes.join(&stay_s);
        all_alive(&[&stay_s, &stay_t, &goes]);
    }
}

#[test]
fn the_failed_are_forced_out_from_either_side() {
    needs!(SERF);
    let [stay_s, stay_t, mut goes] = two_and(Tidings);
    goes.kill();
    they_see(&stay_s, &stay_t, "failed");
    assert_eq!(stay_t.command_of(Serf, "force-leave goes").succeeds().stdout, "");
    they_see(&stay_s, &stay_t, "left");
    assert_eq!(stay_s.command("force-leave -prune goes").succeeds().stdout, "");
    they_see(&stay_s, &stay_t, "");
    goes.start_again();
    goes.join(&stay_s);
    they_see(&stay_s, &stay_t, "alive");
    goes.kill();
    they_see(&stay_s, &stay_t, "failed");
    assert_eq!(stay_s.command("force-leave goes").succeeds().stdout, "");
    they_see(&stay_s, &stay_t, "left");
    assert_eq!(stay_t.command("force-leave -prune goes").succeeds().stdout, "");
    they_see(&stay_s, &stay_t, "");
}

#[test]
fn the_living_refuse_to_be_forced_out() {
    needs!(SERF);
    // Three are needed: Serf does not broadcast a forced leave when it knows no other member.
    let all = two_and(Tidings);
    let [stay_s, stay_t, _] = &all;
    // Serf's agent does not report that it had no effect.
    for (agent, other, status) in [(stay_t, "stay-s", 1), (stay_s, "stay-t", 0)] {
        let outcome = agent.command("force-leave").arg(other).run().exits_with(status);
        assert_eq!(outcome.stdout, "");
        all_alive(&all.each_ref());
    }
}

#[test]
fn an_agent_that_is_stopped_during_its_first_join_leaves() {
    needs!(SERF);
    for (program, flag) in
        [(Serf, "-join"), (Tidings, "-join"), (Serf, "-retry-join"), (Tidings, "-retry-join")]
    {
        let seed = Peer::start(program.agent("seed"));
        // A second seed that never responds keeps the join in progress.
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let seeds = [seed.gossip(), silent.local_addr().unwrap()].map(|addr| format!("{flag}={addr}"));
        let config = json!({"leave_on_terminate": true});
        let mut goes = Tidings.agent("goes").without("-profile").config(&config).args(seeds).spawn();
        seed.wait_for("EventMemberJoin: goes", 1);
        goes.stop("TERM");
        all_see(&[&seed], &[("seed", "alive"), ("goes", "left")]);
    }
}
