//! Our agents among Serf's for a while, at Serf's usual pace: no member has a reason to suspect them.

use std::thread::sleep;
use std::time::Duration;

use crate::serf::harness::{Peer, Serf, Tidings, all_alive};
use crate::support::needs;

/// Long enough for some ten probes of each member by each other.
const WHILE: Duration = Duration::from_secs(28);
/// A busy machine has late answers now and then. What is wrong with ours is wrong each time.
const TRIES: usize = 4;
/// What Serf's agents log about suspected members.
const COMPLAINTS: [&str; 7] =
    ["Suspect t", "Marking", "Failed fallback", "Refuting", "EventMemberFailed", "[WARN]", "[ERR]"];

#[test]
fn our_agents_live_among_serf_s_without_being_suspected() {
    needs!(SERF);
    let agents = [(Serf, "s1"), (Tidings, "t1"), (Serf, "s2"), (Tidings, "t2")]
        .map(|(program, name)| Peer::start(program.agent(name).flags("-profile=lan -log-level=debug")));
    for agent in &agents[1..] {
        agent.join(&agents[0]);
    }
    let mut received = agents.each_ref().map(|_| 0);
    for left in (0..TRIES).rev() {
        all_alive(&agents.each_ref());
        sleep(WHILE);
        all_alive(&agents.each_ref());
        let printed = agents.each_ref().map(|agent| agent.printed());
        let complaint = agents.iter().zip(&printed).zip(received).find_map(|((agent, printed), received)| {
            let new_lines = Some(&printed[received..]).filter(|_| agent.program() == Serf)?;
            let wrong = COMPLAINTS.iter().find(|wrong| new_lines.contains(**wrong))?;
            Some(format!("{wrong:?} in what {} said:\n{new_lines}", agent.name))
        });
        let Some(complaint) = complaint else { return };
        assert!(left > 0, "{complaint}");
        received = printed.each_ref().map(String::len);
    }
}
