//! The metrics that an agent serves, against the page, the alerts and the dashboard that name them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde_json::Value;
use tidings_test_support::wait::poll_async;

use crate::support::web::send;
use crate::support::{Spec, cluster, start_alpha};

const PAGE: &str = include_str!("../docs/monitoring.md");
const ALERTS: &str = include_str!("../packaging/monitoring/alerts.yml");
const DASHBOARD: &str = include_str!("../packaging/monitoring/dashboard.json");

/// Type and help of the metrics of an agent with HTTP and DNS, by name.
async fn served() -> BTreeMap<String, (String, String)> {
    let cluster = cluster(&[Spec::new("alpha", &["-http-addr=127.0.0.1:0", "-dns-addr=127.0.0.1:0"])]).await;
    let text = send(cluster.agents[0].http().unwrap().addr(), "GET", "/metrics", &[], "").await.text();
    let comments = |start| text.lines().filter_map(move |line| line.strip_prefix(start)?.split_once(' '));
    let mut served = BTreeMap::new();
    for ((name, help), (typed, kind)) in comments("# HELP ").zip(comments("# TYPE ")) {
        assert_eq!(name, typed);
        assert!(served.insert(name.to_owned(), (kind.to_owned(), help.to_owned())).is_none(), "{name} twice");
    }
    assert_eq!(served.len(), text.lines().filter(|line| !line.starts_with('#')).count());
    served
}

#[tokio::test]
async fn the_page_lists_the_served_metrics_in_the_words_of_their_help() {
    let rows = PAGE.lines().filter(|line| line.starts_with("| `tidings_")).map(|line| {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [_, name, kind, unit, meaning, _, _] = cells[..] else { panic!("{line}") };
        (name.trim_matches('`').to_owned(), (kind.to_owned(), format!("{meaning}. Unit: {unit}.")))
    });
    let (listed, served): (BTreeMap<_, _>, _) = (rows.collect(), served().await);
    let always =
        listed.iter().filter(|(_, (_, help))| !help.contains(". Reported only ")).map(|(name, _)| name);
    for name in always.chain(served.keys()) {
        assert_eq!(listed.get(name), served.get(name), "{name}: on the page, and served");
    }
    assert!(served.len() > 50);
}

#[tokio::test]
async fn alerts_and_dashboard_use_served_metrics_according_to_their_type() {
    let served = served().await;
    for (file, text, least) in [("alerts.yml", ALERTS, 7), ("dashboard.json", DASHBOARD, 30)] {
        let mut used = BTreeSet::new();
        for (at, _) in text.match_indices("tidings_") {
            let name = text[at..].split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap();
            let (kind, _) = served.get(name).unwrap_or_else(|| panic!("{file}: {name} is not served"));
            assert_eq!(text[..at].ends_with("rate("), kind == "counter", "{file}: {name} is a {kind}");
            used.insert(name);
        }
        assert!(used.len() >= least, "{file}: {used:?}");
    }
    let dashboard: Value = serde_json::from_str(DASHBOARD).unwrap();
    for panel in dashboard["panels"].as_array().unwrap() {
        assert!(panel["targets"][0]["expr"].as_str().unwrap().contains("tidings_"), "{panel}");
    }
    let alerts: Vec<&str> = ALERTS.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    let listed =
        PAGE.lines().filter(|line| line.starts_with("| `Tidings")).filter_map(|row| row.split('`').nth(1));
    assert_eq!(alerts, listed.collect::<Vec<_>>());
}

async fn wait_for_values(addr: SocketAddr, values: &[(&str, u64)]) {
    poll_async(async || {
        let text = send(addr, "GET", "/metrics", &[], "").await.text();
        if values.iter().all(|(name, value)| text.contains(&format!("\ntidings_{name} {value}\n"))) {
            return Ok(());
        }
        Err(format!("not {values:?}:\n{text}"))
    })
    .await;
}

#[tokio::test]
async fn the_loss_of_a_host_shows_in_the_gauges_of_the_alerts() {
    let dir = tempfile::tempdir().unwrap();
    let alpha = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0"]);
    let join = format!("-join={}", alpha.shown::<String>("Bind addr"));
    let bravo = start_alpha(
        dir.path(),
        &["-node=bravo", "-http-addr=127.0.0.1:0", "-store", "-data-dir=data", &join],
    );
    let (here, there) = (alpha.shown("HTTP addr"), bravo.shown("HTTP addr"));
    for (addr, name) in [(here, "web"), (there, "WEB"), (there, "db")] {
        let body = format!(r#"{{"Name": "{name}"}}"#);
        assert_eq!(send(addr, "PUT", "/v1/agent/service/register", &[], &body).await.status, 200);
    }
    let gauges = |failed| {
        [
            ("serf_members_failed", failed),
            ("store_hosts", 1),
            ("store_hosts_failed", failed),
            ("catalog_services", 2),
            ("catalog_services_unavailable", failed),
            ("catalog_instances_critical", 2 * failed),
        ]
    };
    wait_for_values(there, &gauges(0)).await;
    wait_for_values(here, &gauges(0)).await;
    drop(bravo);
    wait_for_values(here, &gauges(1)).await;
}
