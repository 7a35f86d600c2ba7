//! Encryption for a running cluster of both programs, as `docs/encryption.md` describes, and a new key after it.

use serde_json::{Value, json};

use crate::serf::harness::{LONG_TIMEOUT, Peer, Serf, Tidings, all_alive};
use crate::support::wait::poll_within;
use crate::support::{Output, needs};

const KEY: &str = "T0xET0xET0xET0xET0xEIQ==";

/// Has all agents of ours read this configuration again.
fn step(agents: &[Peer], config: &Value) {
    for agent in agents {
        agent.write_config(config);
        assert_eq!(agent.command("reload").succeeds().stdout, "Configuration reloaded\n");
        agent.wait_for("Gossip encryption: ", 1);
    }
}

/// Rotates the key. Where questions are lost one after another a call gives up, and the next one goes on.
#[track_caller]
fn rotated(agent: &Peer) -> Value {
    let mut attempts = (0..10).map(|_| agent.command("keys -rotate -format=json").run());
    attempts.find(Output::is_success).expect("one of ten rotations completes").json()
}

#[test]
fn a_plain_cluster_is_encrypted_while_it_runs_and_gets_a_new_key() {
    needs!(SERF);
    let ours = ["t1", "t2", "t3", "t4"].map(|name| Peer::start(Tidings.agent(name).config(&json!({}))));
    let mut theirs = ["s1", "s2"].map(|name| Peer::start(Serf.agent(name)));
    for agent in ours[1..].iter().chain(&theirs) {
        agent.join(&ours[0]);
    }
    let all = |theirs: &[Peer]| all_alive(&ours.iter().chain(theirs).collect::<Vec<_>>());
    all(&theirs);

    let mut settings =
        json!({"encrypt_key": KEY, "encrypt_verify_incoming": false, "encrypt_verify_outgoing": false});
    step(&ours, &settings);
    all(&theirs);
    // Each of Serf's ends and comes back with the key, at the same address. It does not leave: of a member that is back
    // from a leave, Serf's agents may hold for long that it is leaving.
    for place in 0..theirs.len() {
        let serf = &mut theirs[place];
        serf.kill();
        serf.set_flags([format!("-encrypt={KEY}")]);
        serf.start_again();
        serf.join(&ours[place]);
        all(&theirs);
        // Each member's events reach all, whatever the mix of encryption settings.
        let event = format!("after-{place}");
        theirs[place].command_of(Serf, "event").arg(&event).succeeds();
        for agent in &ours {
            agent.wait_for(&format!("agent: Received event: user-event: {event}"), 1);
        }
    }
    for key in ["encrypt_verify_outgoing", "encrypt_verify_incoming"] {
        settings.as_object_mut().unwrap().remove(key);
        step(&ours, &settings);
        all(&theirs);
    }

    // Through any agent: a Serf member does not report its primary key.
    for agent in [&ours[0], &theirs[0]] {
        let report = rotated(agent);
        assert_eq!((&report["error"], &report["members"]), (&json!(""), &json!(6)), "{report}");
        let keys = poll_within(LONG_TIMEOUT, || {
            let list = agent.command("keys -list -format=json").run();
            if list.is_success() { Ok(list.json()) } else { Err(list.to_string()) }
        });
        assert_eq!(keys["keys"], json!({(report["key"].as_str().unwrap()): 6}));
    }
    all(&theirs);
}

#[test]
fn a_rotation_stops_for_who_does_not_answer_and_goes_on_afterwards() {
    let encrypt = format!("-encrypt={KEY}");
    let mut agents = ["a", "b", "c"].map(|name| Peer::start(Tidings.agent(name).arg(&encrypt)));
    for agent in &agents[1..] {
        agent.join(&agents[0]);
    }
    all_alive(&agents.iter().collect::<Vec<_>>());
    agents[2].kill();
    poll_within(LONG_TIMEOUT, || match agents[0].statuses().get("c") {
        Some(status) if status == "failed" => Ok(()),
        other => Err(format!("{other:?}")),
    });
    agents[0]
        .command("keys -rotate")
        .fails_with(1)
        .stdout_has("    New key installed: 2/2\n")
        .stdout_has("Error rotating key: these members are marked as failed: c. If the rotation continued");

    // It comes back with the old key, which all others still have.
    agents[2].start_again();
    agents[2].join(&agents[1]);
    all_alive(&agents.iter().collect::<Vec<_>>());
    let done = agents[1].command("keys -rotate").succeeds().stdout;
    assert!(done.starts_with("==> Continuing to rotate the key of 3 members...\n"), "{done}");
    assert!(done.ends_with("    Old key removed: 3/3\n==> Successfully rotated key!\n"), "{done}");
    let again = agents[2].command("keys -rotate -format=json").succeeds().json();
    assert_eq!((&again["resumed"], &again["unverified"]), (&json!(false), &json!(0)), "{again}");
    let key = again["key"].as_str().unwrap();
    let same = agents[0].command("keys -rotate").arg(format!("-key={key}")).succeeds().stdout;
    assert_eq!(same, "==> Rotating the key of 3 members...\n==> Successfully rotated key!\n");
    all_alive(&agents.iter().collect::<Vec<_>>());

    agents[2].command("leave").succeeds();
    agents[0].command("keys -rotate").run().stderr_has("cannot rejoin with the old key: c.");
}
