//! One host has two lasting faults. Random scripts rarely draw the same host twice, so these tests list the pairs.

use tidings_sim::Script;

const NETWORK: [&str; 16] = [
    "no-udp",
    "no-udp-in",
    "no-udp-out",
    "no-tcp",
    "no-tcp-in",
    "no-tcp-out",
    "rejected-tcp",
    "small-mtu",
    "small-mtu-in",
    "loss",
    "tunnel",
    "only-tcp-out",
    "only-tcp-out-rejecting",
    "wrong-address",
    "lost-address",
    "changed-address",
];

fn violations(pair: [&str; 2], seeds: u64) -> Vec<String> {
    let fault =
        |kind| format!("[[fault]]\nat = \"25s\"\ndo.lasting = {{ kind = \"{kind}\", members = [1] }}\n");
    let text =
        format!("members = 5\ntime = \"45s\"\nshuffle_ties = true\n[registry]\n{}", pair.map(fault).concat());
    let script = Script::parse(&text).unwrap();
    let found = (0..seeds).filter_map(|seed| Some((seed, tidings_sim::run::run(&script, seed).violation?)));
    found.map(|(seed, violation)| format!("{pair:?}, seed {seed}: {violation}")).collect()
}

#[test]
fn a_slow_member_without_udp_stays_alive() {
    assert_eq!(violations(["slow-loop", "no-udp"], 8), [""; 0]);
}

#[test]
fn an_unreachable_member_is_withdrawn_even_if_it_is_slow_or_behind_a_tunnel() {
    for other in ["slow-loop", "tunnel"] {
        assert_eq!(violations([other, "only-tcp-out"], 4), [""; 0]);
    }
}

#[test]
#[ignore = "takes several minutes"]
fn lookups_stay_right_under_every_pair_of_faults() {
    let mut found = Vec::new();
    for (index, first) in NETWORK.into_iter().enumerate() {
        for second in NETWORK[..index].iter().chain(&["pauses", "slow-loop"]) {
            found.extend(violations([first, second], 6));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}
