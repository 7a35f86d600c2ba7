//! Leaving, dying and returning, seen from both programs.

use std::net::TcpListener;

use crate::serf::harness::{
    BOTH, Peer, Program, Serf, Tidings, all_alive, all_see, serf_is_here, wait_until,
};
use crate::support::{own_addr, start_tidings};

/// Two that stay, one of each program, and one that goes.
///
/// The Serf agent that stays uses the `lan` profile. With `local`, it sends each message only twice, and one time in
/// about 70 both copies go to a member that has just died. Serf never repeats a prune that was lost in this way.
fn two_and(program: Program) -> [Peer; 3] {
    let stay_s = Peer::start(Serf, "stay-s", &["-profile=lan"]);
    let stay_t = Peer::start(Tidings, "stay-t", &[]);
    let goes = Peer::start(program, "goes", &["-tag=role=web"]);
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
    wait_until("all clocks to agree", || {
        let clock = |agent: &&Peer| {
            let info = agent.stdout_of(Tidings, &["info"]);
            info.lines().find_map(|line| Some(line.split_once("member_time = ")?.1.to_owned()))
        };
        let clocks: Vec<_> = agents.iter().map(clock).collect();
        if clocks.windows(2).all(|pair| pair[0] == pair[1]) { Ok(()) } else { Err(format!("{clocks:?}")) }
    });
}

#[test]
fn graceful_leaves_are_seen_as_such_and_who_left_can_return() {
    if !serf_is_here() {
        return;
    }
    for program in BOTH {
        let [stay_s, stay_t, mut goes] = two_and(program);
        for (index, way) in ["INT", "leave", "leave by the other program"].into_iter().enumerate() {
            if index > 0 {
                goes.restart();
                goes.join(if index == 1 { &stay_s } else { &stay_t });
                they_see(&stay_s, &stay_t, "alive");
                clocks_agree(&[&stay_s, &stay_t, &goes]);
            }
            match way {
                "INT" => goes.signal("INT"),
                way => {
                    let by = if way == "leave" { Tidings } else { Serf };
                    assert_eq!(goes.stdout_of(by, &["leave"]), "Graceful leave complete\n");
                }
            }
            let (status, printed) = goes.end();
            assert_eq!(status, Some(0), "{printed}");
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
    if !serf_is_here() {
        return;
    }
    for program in BOTH {
        let [stay_s, stay_t, mut goes] = two_and(program);
        goes.kill();
        they_see(&stay_s, &stay_t, "failed");
        goes.restart();
        goes.join(&stay_t);
        all_alive(&[&stay_s, &stay_t, &goes]);
        // Killed and back before a member has noticed: nothing but a new incarnation.
        goes.kill();
        goes.restart();
        goes.join(&stay_s);
        all_alive(&[&stay_s, &stay_t, &goes]);
    }
}

#[test]
fn the_failed_are_forced_out_from_either_side() {
    if !serf_is_here() {
        return;
    }
    let [stay_s, stay_t, mut goes] = two_and(Tidings);
    goes.kill();
    they_see(&stay_s, &stay_t, "failed");
    assert_eq!(stay_t.stdout_of(Serf, &["force-leave", "goes"]), "");
    they_see(&stay_s, &stay_t, "left");
    assert_eq!(stay_s.stdout_of(Tidings, &["force-leave", "-prune", "goes"]), "");
    they_see(&stay_s, &stay_t, "");
    goes.restart();
    goes.join(&stay_s);
    they_see(&stay_s, &stay_t, "alive");
    goes.kill();
    they_see(&stay_s, &stay_t, "failed");
    assert_eq!(stay_s.stdout_of(Tidings, &["force-leave", "goes"]), "");
    they_see(&stay_s, &stay_t, "left");
    assert_eq!(stay_t.stdout_of(Tidings, &["force-leave", "-prune", "goes"]), "");
    they_see(&stay_s, &stay_t, "");
}

#[test]
fn the_living_refuse_to_be_forced_out() {
    if !serf_is_here() {
        return;
    }
    // Three are needed: Serf does not broadcast a forced leave when it knows no other member.
    let all = two_and(Tidings);
    let [stay_s, stay_t, _] = &all;
    // Serf's agent does not report that it had no effect.
    for (agent, other, status) in [(stay_t, "stay-s", 1), (stay_s, "stay-t", 0)] {
        let outcome = agent.run_command(Tidings, &["force-leave", other]);
        assert_eq!((outcome.status, outcome.stdout.as_str()), (Some(status), ""), "{outcome:?}");
        all_alive(&all.each_ref());
    }
}

#[test]
fn an_agent_that_is_stopped_during_its_first_join_leaves() {
    if !serf_is_here() {
        return;
    }
    for (program, flag) in
        [(Serf, "-join"), (Tidings, "-join"), (Serf, "-retry-join"), (Tidings, "-retry-join")]
    {
        let (seed, dir) = (Peer::start(program, "seed", &[]), tempfile::tempdir().unwrap());
        std::fs::write(dir.path().join("c.json"), r#"{"leave_on_terminate": true}"#).unwrap();
        // A second seed that never responds keeps the join in progress.
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut words = ["agent", "-node=goes", "-config-file=c.json"].map(String::from).to_vec();
        words.extend(["-bind", "-rpc-addr"].map(|flag| format!("{flag}={}", own_addr())));
        words.extend([seed.gossip, silent.local_addr().unwrap()].map(|addr| format!("{flag}={addr}")));
        let goes = start_tidings(dir.path(), &words);
        seed.wait_for("EventMemberJoin: goes", 1);
        goes.signal("TERM");
        goes.end();
        all_see(&[&seed], &[("seed", "alive"), ("goes", "left")]);
    }
}
