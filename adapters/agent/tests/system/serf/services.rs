//! Services come and go in a cluster that real Serf agents share: these receive nothing of it.

use tidings_test_support::loopback::own_addr;

use crate::serf::harness::{Peer, Serf, Tidings, all_alive, serf_is_here, wait_until};

/// What a member is to the registry's commands: its HTTP address as a flag.
struct Site(String);

impl Site {
    fn new() -> Site {
        Site(format!("-http-addr={}", own_addr()))
    }

    #[track_caller]
    fn stdout_of(&self, words: &[&str]) -> String {
        let mut all = vec![words[0], self.0.as_str()];
        all.extend(&words[1..]);
        Tidings.run(&all).expect_success()
    }

    /// Waits until a service has this many instances here.
    #[track_caller]
    fn shows(&self, service: &str, instances: usize) {
        wait_until(&format!("{instances} of {service}"), || {
            let printed = self.stdout_of(&["service", "-format=json", service]);
            let list: serde_json::Value =
                serde_json::from_str(&printed).map_err(|error| error.to_string())?;
            let found = list.as_array().map_or(0, Vec::len);
            if found == instances { Ok(()) } else { Err(printed) }
        });
    }
}

#[test]
fn services_come_and_go_and_serf_s_agents_receive_nothing_of_it() {
    if !serf_is_here() {
        return;
    }
    let sites = [Site::new(), Site::new()];
    let agents = [
        Peer::start(Serf, "s1", &["-log-level=debug"]),
        Peer::start(Tidings, "t1", &["-log-level=debug", &sites[0].0]),
        Peer::start(Serf, "s2", &["-log-level=debug"]),
        Peer::start(Tidings, "t2", &["-log-level=debug", &sites[1].0]),
    ];
    for agent in &agents[1..] {
        agent.join(&agents[0]);
    }
    all_alive(&agents.each_ref());
    let before = agents[0].members(Serf).unwrap();

    // A few hundred bytes each, so that some travel by datagram and some by stream.
    let tag = format!("-tag={}", "x".repeat(900));
    for round in 0..10 {
        let (here, there) = (&sites[round % 2], &sites[(round + 1) % 2]);
        let id = format!("-id=web-{round}");
        here.stdout_of(&["register", "-name=web", &id, "-port=80", "-ttl=10m"]);
        here.stdout_of(&["register", "-name=large", "-port=81", &tag, &tag, &tag]);
        there.shows("web", 1);
        there.shows("large", 1);
        here.stdout_of(&["deregister", &format!("web-{round}"), "large"]);
        there.shows("web", 0);
        there.shows("large", 0);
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
