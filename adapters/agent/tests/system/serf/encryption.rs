//! Encryption for a running cluster of both programs, as `docs/encryption.md` describes, and a new key after it.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::serf::harness::{Peer, Serf, Tidings, all_alive, serf_is_here, wait_until};

const KEY: &str = "T0xET0xET0xET0xET0xEIQ==";

/// Has all agents of ours read this configuration again.
fn step(agents: &[&Peer], file: &Path, config: &Value) {
    fs::write(file, config.to_string()).unwrap();
    for agent in agents.iter().filter(|agent| agent.program == Tidings) {
        assert_eq!(agent.stdout_of(Tidings, &["reload"]), "Configuration reloaded\n");
        agent.wait_for("Gossip encryption: ", 1);
    }
}

/// Rotates the key. Where questions are lost one after another a call gives up, and the next one goes on.
#[track_caller]
fn rotated(agent: &Peer) -> Value {
    let mut last = String::new();
    for _ in 0..10 {
        let outcome = agent.run_command(Tidings, &["keys", "-rotate", "-format=json"]);
        if outcome.status == Some(0) {
            return serde_json::from_str(&outcome.stdout).unwrap();
        }
        last = format!("{outcome:?}");
    }
    panic!("no rotation comes to its end: {last}");
}

#[test]
fn a_plain_cluster_is_encrypted_while_it_runs_and_gets_a_new_key() {
    if !serf_is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("gossip.json");
    fs::write(&file, "{}").unwrap();
    let config = format!("-config-file={}", file.display());
    let ours = ["t1", "t2", "t3", "t4"].map(|name| Peer::start(Tidings, name, &[&config]));
    let mut theirs = vec![Peer::start(Serf, "s1", &[]), Peer::start(Serf, "s2", &[])];
    for agent in ours[1..].iter().chain(&theirs) {
        agent.join(&ours[0]);
    }
    let all = |theirs: &[Peer]| all_alive(&ours.iter().chain(theirs).collect::<Vec<_>>());
    all(&theirs);

    let ours_alone: Vec<&Peer> = ours.iter().collect();
    let mut settings =
        json!({"encrypt_key": KEY, "encrypt_verify_incoming": false, "encrypt_verify_outgoing": false});
    step(&ours_alone, &file, &settings);
    all(&theirs);
    // Each of Serf's ends and comes back with the key, at the same address. It does not leave: of a member that is back
    // from a leave, Serf's agents may hold for long that it is leaving.
    for place in 0..theirs.len() {
        let old = theirs.remove(place);
        let (gossip, rpc) = (old.gossip, old.rpc);
        drop(old);
        let again = Peer::start_at(Serf, ["s1", "s2"][place], gossip, rpc, &[&format!("-encrypt={KEY}")]);
        again.join(&ours[place]);
        theirs.insert(place, again);
        all(&theirs);
        // Each member's events reach all, whatever the mix of encryption settings.
        let event = format!("after-{place}");
        theirs[place].stdout_of(Serf, &["event", &event]);
        for agent in &ours {
            agent.wait_for(&format!("agent: Received event: user-event: {event}"), 1);
        }
    }
    for key in ["encrypt_verify_outgoing", "encrypt_verify_incoming"] {
        settings.as_object_mut().unwrap().remove(key);
        step(&ours_alone, &file, &settings);
        all(&theirs);
    }

    // Through any agent: a Serf member does not report its primary key.
    for agent in [&ours[0], &theirs[0]] {
        let report = rotated(agent);
        assert_eq!((&report["error"], &report["members"]), (&json!(""), &json!(6)), "{report}");
        let keys = wait_until("all to tell their keys", || {
            let list = agent.run_command(Tidings, &["keys", "-list", "-format=json"]);
            let is_whole = list.status == Some(0);
            if is_whole {
                Ok(serde_json::from_str::<Value>(&list.stdout).unwrap())
            } else {
                Err(format!("{list:?}"))
            }
        });
        assert_eq!(keys["keys"], json!({(report["key"].as_str().unwrap()): 6}));
    }
    all(&theirs);
}

#[test]
fn a_rotation_stops_for_who_does_not_answer_and_goes_on_afterwards() {
    let encrypt = format!("-encrypt={KEY}");
    let mut agents = ["a", "b", "c"].map(|name| Peer::start(Tidings, name, &[&encrypt]));
    for agent in &agents[1..] {
        agent.join(&agents[0]);
    }
    all_alive(&agents.iter().collect::<Vec<_>>());
    agents[2].kill();
    wait_until("the failure to be known", || match agents[0].statuses().get("c") {
        Some(status) if status == "failed" => Ok(()),
        other => Err(format!("{other:?}")),
    });
    let stopped = agents[0].run_command(Tidings, &["keys", "-rotate"]);
    assert_eq!(stopped.status, Some(1));
    assert!(stopped.stdout.contains("    New key installed: 2/2\n"), "{stopped:?}");
    assert!(
        stopped
            .stdout
            .contains("Error rotating key: these members are marked as failed: c. If the rotation continued"),
        "{stopped:?}"
    );

    // It comes back with the old key, which all others still have.
    agents[2].restart();
    agents[2].join(&agents[1]);
    all_alive(&agents.iter().collect::<Vec<_>>());
    let done = agents[1].stdout_of(Tidings, &["keys", "-rotate"]);
    assert!(done.starts_with("==> Continuing to rotate the key of 3 members...\n"), "{done}");
    assert!(done.ends_with("    Old key removed: 3/3\n==> Successfully rotated key!\n"), "{done}");
    let again = agents[2].stdout_of(Tidings, &["keys", "-rotate", "-format=json"]);
    let again: Value = serde_json::from_str(&again).unwrap();
    assert_eq!((&again["resumed"], &again["unverified"]), (&json!(false), &json!(0)), "{again}");
    let key = again["key"].as_str().unwrap();
    let same = agents[0].stdout_of(Tidings, &["keys", "-rotate", &format!("-key={key}")]);
    assert_eq!(same, "==> Rotating the key of 3 members...\n==> Successfully rotated key!\n");
    all_alive(&agents.iter().collect::<Vec<_>>());

    agents[2].stdout_of(Tidings, &["leave"]);
    let without = agents[0].run_command(Tidings, &["keys", "-rotate"]);
    assert!(without.stderr.contains("cannot rejoin with the old key: c."), "{without:?}");
}
