//! A cluster in which every other agent runs a release. The records of 0.5.0 do not say how healthy an instance is.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::ledger::Instance;
use super::machine::HTTP;
use super::site::{ALL_LOOKUPS, Site, definition, ports, ttl_check};
use super::truth::DEADLINE;
use super::{HOLD, TAGS, deploy_broken, fail_and_recover, in_sandbox, update_healthy};
use crate::drill::fleet::tested_program;
use crate::support::needs::released_program;
use crate::support::wait::{poll, poll_within};
use crate::support::{Http as _, needs};

#[test]
#[ignore = "needs an idle machine, and TIDINGS_RELEASED"]
fn two_versions_agree_through_a_rollback_and_an_upgrade() {
    needs!(RELEASED);
    in_sandbox("mixed::two_versions_agree_through_a_rollback_and_an_upgrade", 12, |hosts| {
        let (current, released) = (tested_program(), released_program());
        let settings = json!({"timings": {"registry": {"records_bytes_max": 2_000_000}}});
        let mut site = Site::start("mixed", hosts, &[&current, &released], &settings);
        let everyone: Vec<usize> = (0..hosts.len()).collect();
        let upgraded: Vec<usize> = (0..hosts.len()).step_by(2).collect();
        for service in ["failing", "updated"] {
            everyone.iter().for_each(|host| site.start_clients(*host, service, &ALL_LOOKUPS));
        }
        // An instance waits for its checks only if both its owner and the reader are upgraded.
        upgraded.iter().for_each(|host| site.start_clients(*host, "broken", &ALL_LOOKUPS));
        let end = Instant::now() + Duration::from_secs(30);
        thread::scope(|scope| {
            scope.spawn(|| fail_and_recover(&site, &everyone, end));
            scope.spawn(|| update_healthy(&site, &everyone[..4], end));
            deploy_broken(&site, &upgraded, end);
        });
        let has_passed = site.finish();
        wait_for_same_checks(&site);

        let instance = Instance { service: "web", owner: 2, port: 5000 };
        site.register(instance, TAGS[1], false);
        for program in [&released, &current] {
            restart_while_critical(&mut site, instance, program);
        }

        for port in 6000..6100 {
            let instance = Instance { service: "leak", owner: 1, port };
            let body = definition(instance, TAGS[1], &ttl_check("1h", true));
            let response = site.machines[1].send(HTTP.put("/v1/agent/service/register", body));
            // Releases after 0.5.0 reject registrations past their share.
            let text = response.text();
            assert!(response.status == 200 || text.contains("its share of the catalog"), "{text}");
        }
        wait_for_same_checks(&site);
        let printed = site.doctor(0);
        assert!(printed.contains("h1 (catalog-share)") && printed.contains("12 of 12 members"), "{printed}");
        // The report of an owner near its share has a field that 0.5.0 must skip.
        (7000..7100)
            .take_while(|_| !site.get(0, "/metrics").text().contains(r#"near_share{node="h0"}"#))
            .for_each(|port| site.register(Instance { service: "leak", owner: 0, port }, TAGS[1], true));
        let printed = site.doctor(1);
        assert!(printed.contains("12 of 12 members"), "{printed}");
        assert!(has_passed, "some answers were wrong or late");
    });
}

/// Restarts the owner of a critical instance as another version. The instance must then follow its check.
fn restart_while_critical(site: &mut Site, instance: Instance, program: &str) {
    site.restart_as(instance.owner, program);
    assert_eq!(ports(&site.get(instance.owner, "/v1/health/service/web")), BTreeSet::from([instance.port]));
    wait_for_same_checks(site);
    wait_for_offers(site, instance, false);
    for is_healthy in [true, false] {
        thread::sleep(HOLD);
        site.update_check(instance, is_healthy, 3000);
        wait_for_offers(site, instance, is_healthy);
    }
}

#[track_caller]
fn wait_for_offers(site: &Site, instance: Instance, is_offered: bool) {
    let offers =
        |host: usize| ports(&site.get(host, "/v1/health/service/web?passing")).contains(&instance.port);
    poll_within(DEADLINE, || match (0..site.machines.len()).find(|host| offers(*host) != is_offered) {
        Some(host) => Err(format!("h{host} has {}", site.get(host, "/v1/health/checks/web").text())),
        None => Ok(()),
    });
}

/// Waits until all agents list the same checks, with the same output.
#[track_caller]
fn wait_for_same_checks(site: &Site) {
    let checks = |host: usize| -> BTreeSet<[String; 4]> {
        let fields = |check: &Value| ["Node", "CheckID", "Status", "Output"].map(|it| check[it].to_string());
        site.get(host, "/v1/health/state/any").json().as_array().unwrap().iter().map(fields).collect()
    };
    poll(|| {
        let first = checks(0);
        (1..site.machines.len()).try_for_each(|host| match first.symmetric_difference(&checks(host)).next() {
            Some(check) => Err(format!("h0 and h{host} differ in {check:?}")),
            None => Ok(()),
        })
    });
}
