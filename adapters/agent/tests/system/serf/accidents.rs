//! Replaced hosts, reused addresses and restarted seeds, with Tidings and with Serf on the other side.

use std::fs;
use std::time::{Duration, Instant};

use tidings_test_support::loopback::own_addr;

use crate::serf::harness::{BOTH, Peer, Tidings, all_alive, all_see, serf_is_here, wait_until};

#[test]
fn a_new_agent_that_is_joined_runs_old_events_only_with_replay() {
    if !serf_is_here() {
        return;
    }
    for program in BOTH {
        let dir = tempfile::tempdir().unwrap();
        let old = Peer::start(program, "old", &[]);
        let deploy = |version| old.stdout_of(program, &["event", "-coalesce=false", "deploy", version]);
        deploy("v1");
        let hosts = [("plain", "-replay=false", "v2\n"), ("replaying", "-replay", "v1\nv2\n")];
        let agents = hosts.map(|(name, flag, _)| {
            let handler = format!("-event-handler=user=cat >> {}", dir.path().join(name).display());
            let agent = Peer::start(Tidings, name, &[flag, &handler]);
            old.join(&agent);
            agent
        });
        all_alive(&[&old, &agents[0], &agents[1]]);
        deploy("v2");
        for (name, _, expected) in hosts {
            let events = wait_until("the new event to be handled", || {
                let events = fs::read_to_string(dir.path().join(name)).unwrap_or_default();
                if events.contains("v2") { Ok(events) } else { Err(events) }
            });
            assert_eq!(events, expected, "{name}, joined by {program:?}");
        }
    }
}

#[test]
fn a_reconnect_does_not_merge_with_the_agent_that_took_over_an_address() {
    if !serf_is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("agent.json");
    fs::write(&config, r#"{"reconnect_interval": "300ms"}"#).unwrap();
    for program in BOTH {
        let ours = Peer::start(Tidings, "ours", &[&format!("-config-file={}", config.display())]);
        let mut gone = Peer::start(Tidings, "gone", &[]);
        gone.join(&ours);
        all_alive(&[&ours, &gone]);
        gone.kill();
        all_see(&[&ours], &[("ours", "alive"), ("gone", "failed")]);

        let mut stranger = Peer::start_at(program, "stranger", gone.gossip, gone.rpc, &[]);
        ours.wait_for("not in the same cluster", 1);
        all_see(&[&ours], &[("ours", "alive"), ("gone", "failed")]);
        all_alive(&[&stranger]);

        // The member itself is still found, whichever program it runs now.
        stranger.kill();
        let back = Peer::start_at(program, "gone", gone.gossip, gone.rpc, &[]);
        all_alive(&[&ours, &back]);
    }
}

#[test]
fn a_restarted_seed_rejoins_when_it_is_pinged() {
    if !serf_is_here() {
        return;
    }
    for program in BOTH {
        let mut seed = Peer::start(Tidings, "seed", &[]);
        // With this profile, the first periodic push/pull comes after up to a minute, and a failure takes longer.
        let member = Peer::start(program, "member", &["-profile=wan"]);
        member.join(&seed);
        all_alive(&[&seed, &member]);
        seed.kill();
        seed.restart();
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
    let mut agent = Peer::start(Tidings, "lonely", &[&seed, "-retry-max=2", "-retry-interval=3s"]);
    let (status, printed) = agent.end();
    assert!(started.elapsed() >= Duration::from_secs(6), "{:?}: {printed}", started.elapsed());
    assert!(status == Some(1) && printed.contains("maximum retry join attempts made"), "{printed}");
}
