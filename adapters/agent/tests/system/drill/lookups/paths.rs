//! One network fault at a time, in a cluster so quiet that other traffic cannot carry a change along.

use std::ops::Range;
use std::thread::{self, sleep};
use std::time::Duration;

use serde_json::json;

use super::ledger::Instance;
use super::site::{ALL_LOOKUPS, Site, noise};
use super::{HOLD, LARGE_UDP, TAGS, TCP_CONNECTIONS, UDP, in_sandbox};
use crate::drill::expectations::{Lookup, Port};
use crate::drill::fleet::tested_program;
use crate::support::sandbox::{self, Cut};
use crate::support::wait::{poll, until};

const OWNER: usize = 1;
const READER: usize = 2;

#[test]
#[ignore = "needs an idle machine"]
fn a_failed_check_takes_any_path_that_works() {
    in_sandbox("paths::a_failed_check_takes_any_path_that_works", 5, |hosts| {
        let rows = [
            ("reader-without-udp", &hosts[READER..=READER], Cut::All, UDP, 20),
            ("owner-without-udp", &hosts[OWNER..=OWNER], Cut::All, UDP, 20),
            ("no-udp", hosts, Cut::All, UDP, 20),
            ("no-large-udp", hosts, Cut::All, LARGE_UDP, 1200),
            ("owner-without-inbound-tcp", &hosts[OWNER..=OWNER], Cut::Received, TCP_CONNECTIONS, 3000),
        ];
        let passed = rows.map(|(title, faulty, cut, packets, output_len)| {
            let site = Site::start(title, hosts, &[&tested_program()], &json!({}));
            (0..hosts.len()).for_each(|host| site.start_clients(host, "web", &ALL_LOOKUPS));
            let instances = (1000..1008).map(|port| Instance { service: "web", owner: OWNER, port });
            instances.clone().for_each(|instance| site.register(instance, 0, true));
            sleep(Duration::from_secs(1));
            faulty.iter().for_each(|host| sandbox::cut_only(host, cut, packets));
            // After the longest pauses, the next change comes too late to help the previous one meet its deadline.
            for (instance, pause) in instances.zip([3100, 3100, 100, 700, 3100, 300, 1300, 3100]) {
                sleep(Duration::from_millis(pause));
                site.update_check(instance, false, output_len);
            }
            site.finish()
        });
        assert_eq!(passed, [true; 5]);
    });
}

#[test]
#[ignore = "needs an idle machine"]
fn a_deployment_passes_narrow_paths() {
    in_sandbox("paths::a_deployment_passes_narrow_paths", 11, |hosts| {
        let rows = [
            ("one-narrow-path", hosts, &hosts[READER..=READER]),
            ("all-paths-narrow", &hosts[..9], &hosts[..9]),
        ];
        let passed = rows.map(|(title, hosts, faulty)| {
            let site = Site::start(title, hosts, &[&tested_program()], &json!({}));
            // Members send batches only once the cluster has settled.
            sleep(Duration::from_secs(40));
            faulty.iter().for_each(|host| sandbox::cut_only(host, Cut::Received, LARGE_UDP));
            // Reading hundreds of instances as JSON on every host would overload a small machine.
            (0..hosts.len()).for_each(|host| site.start_clients(host, "web", &[Lookup::Dns]));
            site.start_clients(READER, "web", &[Lookup::Http]);
            for first in (1000..1320).step_by(8) {
                deploy_together(&site, first..first + 8);
                sleep(Duration::from_millis(250));
            }
            site.finish()
        });
        assert_eq!(passed, [true; 2]);
    });
}

/// Registers instances on different hosts at once, so that they fill batches. They have no checks, because a batch with
/// checks compresses well enough to pass a narrow path.
fn deploy_together(site: &Site, ports: Range<Port>) {
    thread::scope(|scope| {
        for port in ports {
            let owner = usize::from(port) % site.machines.len();
            let tags = [60; 6].map(noise);
            let body = json!({"name": "web", "id": port.to_string(), "port": port, "tags": tags});
            site.expect(Instance { service: "web", owner, port }, true);
            scope.spawn(move || site.put(owner, "service/register", &body.to_string()));
        }
    });
}

#[test]
#[ignore = "waits for long timers"]
fn an_agent_that_cannot_get_a_change_says_so() {
    in_sandbox("paths::an_agent_that_cannot_get_a_change_says_so", 4, |hosts| {
        let site = Site::start("stale", hosts, &[&tested_program()], &json!({}));
        sleep(HOLD);
        sandbox::cut_only(&hosts[READER], Cut::All, TCP_CONNECTIONS);
        site.register(Instance { service: "web", owner: OWNER, port: 1000 }, TAGS[1], true);
        let is_reported = || site.get(READER, "/v1/agent/problems").text().contains("catalog-stale");
        let is_measured =
            || !site.get(READER, "/metrics").text().contains("\ntidings_catalog_stale_seconds 0\n");
        until("the reader reports a stale catalog", || is_reported() && is_measured());
        poll(|| {
            let printed = site.doctor(0);
            if printed.lines().any(|it| it.starts_with("h2 (catalog-stale)")) { Ok(()) } else { Err(printed) }
        });
        sandbox::heal(&hosts[READER]);
        until("the report ends", || !is_reported() && !is_measured());
        assert!(site.get(READER, "/v1/catalog/services").text().contains("web"));
    });
}
