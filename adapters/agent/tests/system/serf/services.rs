//! Services come and go in a cluster that real Serf agents share: these receive nothing of it.

use crate::serf::harness::{LONG_TIMEOUT, Peer, Serf, Tidings, all_alive};
use crate::support::wait::poll_within;
use crate::support::{needs, own_addr};

#[track_caller]
fn wait_for_instances(agent: &Peer, service: &str, instances: usize) {
    poll_within(LONG_TIMEOUT, || {
        let list = agent.command("service -format=json").arg(service).succeeds().json();
        let found = list.as_array().map_or(0, Vec::len);
        if found == instances { Ok(()) } else { Err(list.to_string()) }
    });
}

#[test]
fn services_come_and_go_and_serf_s_agents_receive_nothing_of_it() {
    needs!(SERF);
    let http = || format!("-http-addr={}", own_addr());
    let agents = [
        Peer::start(Serf.agent("s1").flags("-log-level=debug")),
        Peer::start(Tidings.agent("t1").flags("-log-level=debug").arg(http())),
        Peer::start(Serf.agent("s2").flags("-log-level=debug")),
        Peer::start(Tidings.agent("t2").flags("-log-level=debug").arg(http())),
    ];
    for agent in &agents[1..] {
        agent.join(&agents[0]);
    }
    all_alive(&agents.each_ref());
    let before = agents[0].members(Serf).unwrap();

    // A few hundred bytes each, so that some travel by datagram and some by stream.
    let tag = format!("-tag={}", "x".repeat(900));
    for round in 0..10 {
        let (here, there) = if round % 2 == 0 { (&agents[1], &agents[3]) } else { (&agents[3], &agents[1]) };
        here.command(&format!("register -name=web -id=web-{round} -port=80 -ttl=10m")).succeeds();
        here.command("register -name=large -port=81").args([&tag, &tag, &tag]).succeeds();
        wait_for_instances(there, "web", 1);
        wait_for_instances(there, "large", 1);
        here.command(&format!("deregister web-{round} large")).succeeds();
        wait_for_instances(there, "web", 0);
        wait_for_instances(there, "large", 0);
    }

    // Members look the same as before, marker and all, and the only warnings are about late answers to probes:
    // `quiet.rs` looks at those, on a machine that has the time.
    assert_eq!(agents[0].members(Serf).unwrap(), before);
    all_alive(&agents.each_ref());
    for agent in &agents {
        let printed = agent.printed();
        let is_about_probes =
            |line: &&str| ["uspect", "fallback ping", "Was able to"].iter().any(|part| line.contains(part));
        let printed: Vec<&str> = printed.lines().filter(|line| !is_about_probes(line)).collect();
        let printed = printed.join("\n");
        for wrong in ["[WARN]", "[ERR]", "nknown", "Failed", "nvalid", "unsupported"] {
            assert!(!printed.contains(wrong), "{wrong:?} in what {} said:\n{printed}", agent.name);
        }
    }
}
