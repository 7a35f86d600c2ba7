//! Clusters of both programs: each joins each, and all see the same.

use std::net::Ipv6Addr;

use crate::serf::harness::{LONG_TIMEOUT, Peer, Program, Serf, Tidings, all_alive, all_see};
use crate::support::wait::poll_within;
use crate::support::{AgentBuilder, needs, own_port};

const KEY: &str = "-encrypt=AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

/// Four agents, two of each program, joined so that each program joins each.
pub(crate) fn four(configure: impl Fn(AgentBuilder) -> AgentBuilder) -> [Peer; 4] {
    let with = |program: Program, name, tags| Peer::start(configure(program.agent(name).flags(tags)));
    let s1 = with(Serf, "s1", "-tag=role=web -tag=dc=east");
    let t1 = with(Tidings, "t1", "-tag=role=web -tag=dc=west");
    let s2 = with(Serf, "s2", "-tag=role=db");
    let t2 = with(Tidings, "t2", "-tag=role=db -tag=empty=");
    t1.join(&s1);
    s2.join(&t1);
    t2.join(&t1);
    let all = [s1, t1, s2, t2];
    all_alive(&all.each_ref());
    all
}

#[test]
fn mixed_clusters_look_the_same_from_everywhere() {
    needs!(SERF);
    let all = four(|agent| agent);
    let [s1, t1, ..] = &all;
    // Tags changed at run time reach all members, those of either program set by either.
    t1.command_of(Serf, "tags -set role=cache -delete dc").succeeds();
    s1.command("tags -set role=proxy").succeeds();
    let expected = [("s1", r#"{"dc":"east","role":"proxy"}"#), ("t1", r#"{"role":"cache"}"#)];
    for agent in &all {
        poll_within(LONG_TIMEOUT, || {
            let members = agent.members(Serf)?;
            let of = |name: &str| {
                members.iter().find(|member| member["name"] == name).map(|m| m["tags"].to_string())
            };
            let seen = expected.map(|(name, _)| of(name).unwrap_or_default());
            if seen == expected.map(|(_, tags)| tags) { Ok(()) } else { Err(format!("{seen:?}")) }
        });
    }
    all_alive(&all.each_ref());
    for agent in &all {
        // A query may miss a member now and then.
        poll_within(LONG_TIMEOUT, || {
            let outcome = agent.command("reachability").run();
            assert!(outcome.stdout.starts_with("Total members: 4, live members: 4\n"), "{outcome:?}");
            if outcome.is_success() { Ok(()) } else { Err(outcome.stdout) }
        });
    }
}

#[test]
fn mixed_clusters_with_a_key_keep_out_who_has_none() {
    needs!(SERF);
    let all = four(|agent| agent.arg(KEY));
    let [s1, t1, ..] = &all;
    for (program, name) in [(Serf, "plain-s"), (Tidings, "plain-t")] {
        let plain = Peer::start(program.agent(name));
        let other = Peer::start(program.agent("other").flags("-encrypt=ICEiIyQlJicoKSorLC0uLw=="));
        for incumbent in [s1, t1] {
            for outsider in [&plain, &other] {
                let outcome = outsider.command("join").arg(incumbent.gossip().to_string()).fails_with(1);
                assert!(outcome.stdout.starts_with("Error joining the cluster: "), "{outcome:?}");
            }
        }
        all_see(&[&plain], &[(name, "alive")]);
    }
    all_alive(&all.each_ref());
}

#[test]
fn mixed_clusters_form_over_ipv6() {
    needs!(SERF, IPV6);
    let at = || own_port(Ipv6Addr::LOCALHOST);
    let all = four(|agent| agent.flags(&format!("-bind={} -rpc-addr={}", at(), at())));
    let addr = all[1].gossip().to_string();
    assert!(addr.starts_with("[::1]:"));
    for agent in &all {
        for program in [Tidings, Serf] {
            let printed = agent.command_of(program, "members -name=t1").succeeds().stdout;
            let words: Vec<&str> = printed.split_whitespace().collect();
            assert_eq!(words[..3], ["t1", addr.as_str(), "alive"], "{printed}");
        }
    }
}
