//! `doctor` in a cluster with Serf's agents: they take part without noticing, and are judged by what ours see.

use serde_json::Value;

use crate::serf::harness::{LONG_TIMEOUT, Peer, Serf, Tidings, all_alive};
use crate::support::needs;
use crate::support::wait::poll_within;

#[test]
fn serf_s_agents_are_tried_without_a_word_and_named_when_they_hang() {
    needs!(SERF);
    let agents = [(Tidings, "t1"), (Serf, "s1"), (Tidings, "t2"), (Serf, "s2")]
        .map(|(program, name)| Peer::start(program.agent(name).flags("-profile=lan -log-level=debug")));
    for agent in &agents[1..] {
        agent.join(&agents[0]);
    }
    all_alive(&agents.each_ref());
    let examine = || {
        let outcome = agents[0].command("doctor -format=json").run();
        serde_json::from_str::<Value>(&outcome.stdout).map_err(|error| format!("{error}: {outcome:?}"))
    };
    poll_within(LONG_TIMEOUT, || match examine()? {
        printed if printed["mute"] == serde_json::json!(["s1", "s2"]) && printed["witnesses"] == 2 => Ok(()),
        printed => Err(printed.to_string()),
    });
    for serf in [&agents[1], &agents[3]] {
        let printed = serf.printed();
        assert!(!printed.contains("[WARN]") && !printed.contains("[ERR]"), "{printed}");
    }
    agents[3].signal("STOP");
    poll_within(LONG_TIMEOUT, || {
        let printed = examine()?;
        let first = &printed["findings"][0];
        let found = first["trouble"] == "hangs" && first["members"] == serde_json::json!(["s2"]);
        if found { Ok(()) } else { Err(printed.to_string()) }
    });
    agents[3].signal("CONT");
}
