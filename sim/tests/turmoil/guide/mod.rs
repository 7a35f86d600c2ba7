//! The service and the settings of the turmoil guide, in cases that its own test does not reach.

#![allow(unreachable_pub, reason = "the listings are written for a separate crate")]

// `include!` keeps rustfmt from changing the listings.
mod bans {
    include!("bans.rs");
}
mod host {
    use super::bans;
    include!("host.rs");
}

use std::time::Duration;

use futures_util::future::join_all;
use host::{HOSTS, request, serve};
use tidings_sim::each_seed_parallel;
use turmoil::Sim;

use crate::turmoil::{block_on, run_for, shards};

fn build(seed: u64) -> Sim<'static> {
    turmoil::Builder::new()
        .rng_seed(seed)
        .tick_duration(Duration::from_millis(10))
        .simulation_duration(Duration::from_secs(600))
        .tcp_capacity(4096) // with the default of 64, a burst of connections or a long `hold` panics
        .build()
}

#[test]
fn the_guide_shows_the_code_that_is_tested() {
    let guide = include_str!("../../../../adapters/tokio/docs/simulating-services.md");
    let (_, rest) = include_str!("mod.rs").split_once("Builder::new()").unwrap();
    let (settings, _) = rest.split_once(".build()").unwrap();
    for listing in [include_str!("bans.rs"), include_str!("host.rs"), settings] {
        assert!(guide.contains(listing), "not in the guide:\n{listing}");
    }
}

fn start(seed: u64) -> Sim<'static> {
    let mut sim = build(seed);
    for name in HOSTS {
        sim.host(name, move || serve(name, seed, None));
    }
    run_for(&mut sim, 5);
    sim
}

/// Sends a request about one user to all of `hosts` at once, and checks the responses.
fn expect(sim: &mut Sim<'_>, method: &str, hosts: &'static [&str], body: &'static str) {
    let line = format!("{method} /bans/x");
    sim.client(format!("client-{}", sim.elapsed().as_millis()), async move {
        let responses = join_all(hosts.iter().map(|host| request(host, &line))).await;
        assert_eq!(responses, vec![Some(body.to_owned()); hosts.len()], "{line} at {hosts:?}");
        Ok(())
    });
    sim.run().unwrap();
}

#[test]
fn members_that_start_after_a_failure_get_the_failed_members_bans() {
    each_seed_parallel(0..6, |seed| {
        let sim = &mut start(seed);
        expect(sim, "PUT", &["c"], "");
        run_for(sim, 3);
        sim.crash("c");
        run_for(sim, if seed % 2 == 0 { 20 } else { 60 });
        sim.bounce("b");
        run_for(sim, 15);
        expect(sim, "GET", &["a", "b"], "true");

        sim.host("d", move || serve("d", seed, Some("c")));
        run_for(sim, 30);
        sim.bounce("a");
        run_for(sim, 15);
        expect(sim, "GET", &["a", "b", "d"], "true");
    });
}

#[test]
fn two_hundred_concurrent_requests_succeed() {
    each_seed_parallel(0..3, |seed| {
        expect(&mut start(seed), "PUT", &["a"; 200], "");

        let sim = &mut build(seed);
        let _a = shards::start(sim, "a", None, seed);
        let b = shards::start(sim, "b", Some(&"a".into()), seed);
        let mut keys = (0..).map(|n| format!("key{n}"));
        let key = keys.find(|key| b.owner(&shards::example::shard_of(key)).unwrap() == "a").unwrap();
        block_on(sim, b.put(&key, "value")).unwrap();
        for response in block_on(sim, join_all((0..200).map(|_| b.get(&key)))) {
            assert_eq!(response.unwrap().as_deref(), Some("value"));
        }
    });
}

#[test]
fn the_cluster_recovers_from_a_hold_of_five_minutes() {
    each_seed_parallel(0..2, |seed| {
        let sim = &mut start(seed);
        let links = [("a", "b"), ("a", "c"), ("b", "c")];
        let held = &links[..2 + seed as usize % 2];
        held.iter().for_each(|&(from, to)| sim.hold(from, to));
        expect(sim, "PUT", &["a"], "");
        run_for(sim, 300);
        expect(sim, "GET", &["b", "c"], "false");
        held.iter().for_each(|&(from, to)| sim.release(from, to));
        run_for(sim, 60);
        expect(sim, "GET", &HOSTS, "true");
    });
}
