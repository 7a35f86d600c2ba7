//! Drills of lookups under lasting faults. Each instance is a real server that returns its ID. Clients on every host look up
//! the instances with HTTP, blocking queries and DNS, and connect to them. [`truth`] derives the right answers from what the
//! drill did, and the [`ledger`] finds the wrong ones. The deadlines are real time, so `.ci/long lookups` runs one drill at
//! a time. The drills in [`compare`] run generated [plans](plan) and fixed [`cases`], on Tidings and on Consul.
//!
//! | Variable | Value |
//! |---|---|
//! | `TIDINGS_FAULT_SEEDS` | `7`, or `0..40`. A seed decides the faults, the changes to instances and their timing |
//! | `TIDINGS_DRILL` | Only these fixed plans, such as `tunnel,cut-off` |
//! | `TIDINGS_DRILL_JOBS` | How many plans run at once. The default is 7 |
//! | `TIDINGS_DRILL_AGENT` | The agent to test, instead of this build |
//! | `TIDINGS_CONSUL` | Consul 1.8.7. Without it, the plans run only on Tidings |
//! | `TIDINGS_RELEASED` | The agent of 0.5.0 or a later release, for the mixed cluster |

mod cases;
mod clients;
mod compare;
mod counts;
mod fault;
mod ledger;
mod machine;
mod mixed;
mod network;
mod paths;
mod placeholder;
mod plan;
mod run;
mod site;
mod systems;
mod truth;

use std::collections::VecDeque;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use serde_json::json;

use self::ledger::Instance;
use self::machine::HTTP;
use self::site::{ALL_LOOKUPS, Site, definition, ttl_check};
use super::expectations::Port;
use super::fleet::tested_program;
use crate::support::sandbox::{self, Cut};
use crate::support::{Host, Http as _, needs};

/// Kinds of packets, in the syntax of nft.
const UDP: &str = "meta l4proto udp";
const LARGE_UDP: &str = "meta l4proto udp meta length > 1280";
const TCP_CONNECTIONS: &str = "tcp dport 7946";

/// The numbers of tags with which an instance does and does not fit in a packet.
const TAGS: [usize; 2] = [12, 30];
/// The shortest time for which an instance keeps its health.
const HOLD: Duration = Duration::from_secs(4);

/// Runs a test of this module in a sandbox with the hosts `h0`, `h1` and so on.
fn in_sandbox(test: &str, hosts: usize, drill: impl FnOnce(&[Host])) {
    if sandbox::is_inside() {
        let names: Vec<String> = (0..hosts).map(|at| format!("h{at}")).collect();
        drill(&sandbox::hosts(&names.iter().map(String::as_str).collect::<Vec<_>>()));
    } else {
        needs!(SANDBOX);
        assert!(sandbox::passes_inside(&format!("drill::lookups::{test}"), 0), "see above");
    }
}

#[test]
#[ignore = "needs an idle machine"]
fn answers_stay_right_under_lasting_faults() {
    in_sandbox("answers_stay_right_under_lasting_faults", 12, |hosts| {
        let (without_udp, narrow, leaking) = (1, 2, 11);
        let settings = json!({
            "encrypt_key": "AAECAwQFBgcICQoLDA0ODw==",
            "timings": {"registry": {"records_bytes_max": 3_000_000}},
        });
        let site = Site::start("lasting-faults", hosts, &[&tested_program()], &settings);
        let everyone: Vec<usize> = (0..hosts.len()).collect();
        for service in ["failing", "updated", "broken"] {
            everyone.iter().for_each(|host| site.start_clients(*host, service, &ALL_LOOKUPS));
        }
        sandbox::cut_only(&hosts[without_udp], Cut::All, UDP);
        sandbox::cut_only(&hosts[narrow], Cut::All, LARGE_UDP);
        sleep(HOLD);

        let end = Instant::now() + Duration::from_secs(60);
        let rejection = thread::scope(|scope| {
            scope.spawn(|| fail_and_recover(&site, &everyone, end));
            scope.spawn(|| update_healthy(&site, &everyone[..4], end));
            scope.spawn(|| deploy_broken(&site, &everyone[..leaking], end));
            // The leaking host's other application registers first.
            sleep(HOLD);
            leak(&site, leaking, end)
        });
        assert!(site.finish(), "some answers were wrong or late");
        assert!(rejection.contains("timings.registry.records_bytes_max"), "the leak got {rejection:?}");
        let printed = site.doctor(0);
        assert!(
            printed.contains("h11 (catalog-share)") && printed.matches("(catalog-").count() == 1,
            "{printed}"
        );
    });
}

/// Keeps taking one instance of each owner out of service and back, with its check or with maintenance mode.
fn fail_and_recover(site: &Site, owners: &[usize], end: Instant) {
    for round in (0_usize..).take_while(|_| Instant::now() < end) {
        for (nth, &owner) in owners.iter().enumerate() {
            let instance = Instance { service: "failing", owner, port: 1000 + owner as Port };
            let is_healthy = round.is_multiple_of(2);
            match (round, (round.div_ceil(2) + nth) % 4) {
                (0, _) => site.register(instance, TAGS[nth % 2], true),
                (_, 3) => site.set_maintenance(instance, !is_healthy),
                (_, way) => site.update_check(instance, is_healthy, [20, 1200, 3000][way]),
            }
            sleep(HOLD / owners.len() as u32);
        }
    }
}

/// Keeps changing the tags of healthy instances, which must never go missing.
fn update_healthy(site: &Site, owners: &[usize], end: Instant) {
    for &owner in owners.iter().cycle().take_while(|_| Instant::now() < end) {
        let instance = Instance { service: "updated", owner, port: 2000 + owner as Port };
        site.register(instance, TAGS[fastrand::usize(..2)], true);
        sleep(Duration::from_millis(500));
    }
}

/// Keeps registering instances that never pass their checks, and deregisters each of them a few seconds later.
fn deploy_broken(site: &Site, owners: &[usize], end: Instant) {
    let mut registered = VecDeque::new();
    for (port, &owner) in (3000..).zip(owners.iter().cycle()).take_while(|_| Instant::now() < end) {
        let instance = Instance { service: "broken", owner, port };
        site.register(instance, TAGS[fastrand::usize(..2)], false);
        registered.push_back(instance);
        if registered.len() > 12 {
            site.deregister(registered.pop_front().unwrap());
        }
        sleep(Duration::from_millis(250));
    }
}

/// Tries to register more than the whole catalog holds, and returns the last error.
fn leak(site: &Site, owner: usize, end: Instant) -> String {
    let (mut accepted, mut rejected, mut error) = (0, 0, String::new());
    for port in (10_000..).take_while(|_| Instant::now() < end) {
        let body = definition(Instance { service: "leak", owner, port }, TAGS[1], &ttl_check("1h", true));
        let response = site.machines[owner].send(HTTP.put("/v1/agent/service/register", body));
        if response.status == 200 {
            accepted += 1;
        } else {
            (rejected, error) = (rejected + 1, response.text());
        }
        sleep(Duration::from_millis(40));
    }
    println!("The leaking client had {accepted} registrations accepted, and {rejected} rejected");
    error
}
