//! Replaced hosts, reused addresses and restarted seeds, with Tidings and with Serf on the other side.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::serf::harness::{BOTH, LONG_TIMEOUT, Peer, Tidings, all_alive, all_see};
use crate::support::wait::poll_within;
use crate::support::{needs, own_addr};

#[test]
fn a_new_agent_that_is_joined_runs_old_events_only_with_replay() {
    needs!(SERF);
    for program in BOTH {
        let old = Peer::start(program.agent("old"));
        let deploy =
            |version| old.command_of(program, "event -coalesce=false deploy").arg(version).succeeds();
        deploy("v1");
        let hosts = [("plain", "-replay=false", "v2\n"), ("replaying", "-replay", "v1\nv2\n")];
        let agents = hosts.map(|(name, flag, _)| {
            let agent = Peer::start(Tidings.agent(name).args([flag, "-event-handler=user=cat >> events"]));
            old.join(&agent);
            agent
        });
        all_alive(&[&old, &agents[0], &agents[1]]);
        deploy("v2");
        for (agent, (name, _, expected)) in agents.iter().zip(hosts) {
            let events = poll_within(LONG_TIMEOUT, || {
                let events = agent.read("events");
                if events.contains("v2") { Ok(events) } else { Err(events) }
            });
            assert_eq!(events, expected, "{name}, joined by {program:?}");
        }
    }
}

#[test]
fn a_reconnect_does_not_merge_with_the_agent_that_took_over_an_address() {
    needs!(SERF);
    for program in BOTH {
        let ours = Peer::start(Tidings.agent("ours").config(&json!({"reconnect_interval": "300ms"})));
        let mut gone = Peer::start(Tidings.agent("gone"));
        gone.join(&ours);
        all_alive(&[&ours, &gone]);
        gone.kill();
        all_see(&[&ours], &[("ours", "alive"), ("gone", "failed")]);

        let mut stranger = Peer::start(program.agent("stranger").on(gone.host.clone()));
        ours.wait_for("not in the same cluster", 1);
        all_see(&[&ours], &[("ours", "alive"), ("gone", "failed")]);
        all_alive(&[&stranger]);

        // The member itself is still found, whichever program it runs now.
        stranger.kill();
        let back = Peer::start(program.agent("gone").on(gone.host.clone()));
        all_alive(&[&ours, &back]);
    }
}

#[test]
fn a_restarted_seed_rejoins_when_it_is_pinged() {
    needs!(SERF);
    for program in BOTH {
        let mut seed = Peer::start(Tidings.agent("seed"));
        // With this profile, the first periodic push/pull comes after up to a minute, and a failure takes longer.
        let member = Peer::start(program.agent("member").flags("-profile=wan"));
        member.join(&seed);
        all_alive(&[&seed, &member]);
        seed.kill();
        seed.start_again();
        let restarted = Instant::now();
        seed.wait_for("EventMemberJoin: member", 1);
        // The member probes every 5 s, and may have missed the seed once while it was down.
        assert!(restarted.elapsed() < Duration::from_secs(20), "{program:?}: {:?}", restarted.elapsed());
    }
}

#[test]
fn the_retry_limit_is_not_reached_before_as_many_intervals_have_passed() {
    let seed = format!("-retry-join={}", own_addr());
    let started = Instant::now();
    let mut agent = Peer::start(Tidings.agent("lonely").args([&seed, "-retry-max=2", "-retry-interval=3s"]));
    agent.end().fails_with(1).stdout_has("maximum retry join attempts made");
    assert!(started.elapsed() >= Duration::from_secs(6), "{:?}", started.elapsed());
}
