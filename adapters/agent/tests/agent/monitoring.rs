//! The metrics that an agent serves, against the page, the alerts and the dashboard that name them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tidings_test_support::process::ps_column;

use crate::store_tls::{CA, SERVER, create_certificates, settings};
use crate::support::wait::{poll, until};
use crate::support::{Agent, Http as _, access};

const PAGE: &str = include_str!("../../docs/monitoring.md");
const ALERTS: &str = include_str!("../../packaging/monitoring/alerts.yml");
const DASHBOARD: &str = include_str!("../../packaging/monitoring/dashboard.json");

/// Type and help of the metrics of a store host with HTTP, HTTPS and DNS, and of the replica that it then becomes, by name.
fn served() -> BTreeMap<String, (String, String)> {
    let (dir, mut served) = (tempfile::tempdir().unwrap(), BTreeMap::new());
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(dir.path().join("tls.crt"), issued.cert.pem()).unwrap();
    std::fs::write(dir.path().join("tls.key"), issued.signing_key.serialize_pem()).unwrap();
    create_certificates(dir.path());
    let mut config = settings("require", CA, SERVER);
    config["access"] = json!({"api": true, "enforce": false});
    config["node_meta"] = json!({"tidings-generation": "1"});
    let alpha = Agent::named("alpha").dir(&dir).dns().data_dir().config(&config);
    let alpha = alpha.flags("-https-addr=127.0.0.1:0 -http-cert-file=tls.crt -http-key-file=tls.key");
    for (store, last) in [("-store", "tidings_store_keys"), ("-store=3", "tidings_store_replica_current")] {
        let agent = alpha.clone().arg(store).start();
        agent.put("/v1/kv/a", "1").until(|response| response.status == 200);
        let metrics = agent.get("/metrics").until(|response| {
            [last, "tidings_cluster_members_failing"].iter().all(|name| response.text().contains(name))
        });
        served.extend(described(&metrics.text()));
    }
    served
}

fn described(text: &str) -> BTreeMap<String, (String, String)> {
    let comments = |start| text.lines().filter_map(move |line| line.strip_prefix(start)?.split_once(' '));
    let mut served = BTreeMap::new();
    for ((name, help), (typed, kind)) in comments("# HELP ").zip(comments("# TYPE ")) {
        assert_eq!(name, typed);
        assert!(served.insert(name.to_owned(), (kind.to_owned(), help.to_owned())).is_none(), "{name} twice");
    }
    let sampled = text.lines().filter(|line| !line.starts_with('#')).map(|line| metric_at(line, &served));
    assert!(sampled.collect::<BTreeSet<_>>().into_iter().eq(served.keys()), "{text}");
    served
}

/// The name of the metric with which a text starts, without the suffix of a histogram's series.
fn metric_at<'a, T>(text: &'a str, served: &BTreeMap<String, T>) -> &'a str {
    let name = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap();
    let stems = ["_bucket", "_sum", "_count"].iter().filter_map(|suffix| name.strip_suffix(suffix));
    stems.into_iter().find(|stem| served.contains_key(*stem)).unwrap_or(name)
}

#[test]
fn the_page_lists_the_served_metrics_in_the_words_of_their_help() {
    let rows = PAGE.lines().filter(|line| line.starts_with("| `tidings_")).map(|line| {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [_, name, kind, unit, meaning, _, _] = cells[..] else { panic!("{line}") };
        (name.trim_matches('`').to_owned(), (kind.to_owned(), format!("{meaning}. Unit: {unit}.")))
    });
    let (listed, served): (BTreeMap<_, _>, _) = (rows.collect(), served());
    let always =
        listed.iter().filter(|(_, (_, help))| !help.contains(". Reported only ")).map(|(name, _)| name);
    for name in always.chain(served.keys()) {
        assert_eq!(listed.get(name), served.get(name), "{name}: on the page, and served");
    }
    assert!(served.len() > 50);
}

#[test]
fn alerts_and_dashboard_use_served_metrics_according_to_their_type() {
    let served = served();
    for (file, text, least) in [("alerts.yml", ALERTS, 7), ("dashboard.json", DASHBOARD, 30)] {
        let mut used = BTreeSet::new();
        for (at, _) in text.match_indices("tidings_") {
            let name = metric_at(&text[at..], &served);
            let (kind, _) = served.get(name).unwrap_or_else(|| panic!("{file}: {name} is not served"));
            // As a filter, a counter says whether anything has happened since the agent started.
            let is_filter = text[..at].rsplit('\n').next().is_some_and(|line| {
                line.trim_start().starts_with("and on (job, instance") && line.ends_with(") (")
            });
            let is_counted = text[..at].ends_with("rate(") || is_filter;
            assert_eq!(is_counted, kind != "gauge", "{file}: {name} is a {kind}");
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

#[track_caller]
fn wait_for_values(agent: &Agent, values: &[(&str, u64)]) {
    poll(|| {
        let text = agent.get("/metrics").send().text();
        if values.iter().all(|(name, value)| text.contains(&format!("\ntidings_{name} {value}\n"))) {
            return Ok(());
        }
        Err(format!("not {values:?}:\n{text}"))
    });
}

#[test]
fn the_loss_of_a_host_shows_in_the_gauges_of_the_alerts() {
    let alpha = Agent::named("alpha").start();
    let bravo = Agent::named("bravo").store().arg(format!("-join={}", alpha.gossip())).start();
    for (agent, name) in [(&alpha, "web"), (&bravo, "WEB"), (&bravo, "db")] {
        agent.put("/v1/agent/service/register", json!({"Name": name})).send().ok();
    }
    let gauges = |failed| {
        [
            ("serf_members_failed", failed),
            ("store_hosts", 1),
            ("store_hosts_failed", failed),
            ("catalog_services", 2),
            ("catalog_services_unavailable", failed),
            ("catalog_instances_critical", 2 * failed),
            (r#"store_host_info{node="bravo"}"#, 1),
            ("serf_member_down", 0),
            ("catalog_service_down", 0),
        ]
    };
    wait_for_values(&bravo, &gauges(0));
    wait_for_values(&alpha, &gauges(0));
    drop(bravo);
    wait_for_values(&alpha, &gauges(1));
    wait_for_values(
        &alpha,
        &[(r#"serf_member_down{node="bravo"}"#, 1), (r#"catalog_service_down{service="db"}"#, 1)],
    );
}

/// The value of one time series.
fn value(agent: &Agent, series: &str) -> Option<f64> {
    let (text, start) = (agent.get("/metrics").send().text(), format!("tidings_{series} "));
    text.lines().find_map(|line| line.strip_prefix(&start)).map(|value| value.parse().unwrap())
}

#[test]
fn the_store_reports_its_size_its_latency_and_its_last_backup() {
    const BACKUP: &str = "store_last_backup_timestamp_seconds";
    let mut host = Agent::named("alpha").store().start();
    let other = Agent::named("bravo").arg(format!("-join={}", host.gossip())).start();
    other.put("/v1/kv/first", "1").send().ok();
    let (keys, bytes) = (value(&host, "store_keys").unwrap(), value(&host, "store_data_bytes").unwrap());
    other.put("/v1/kv/key", "v".repeat(997)).send().ok();
    other.put("/v1/session/create", r#"{"Checks": []}"#).send().ok();
    other.get("/v1/kv/key").send().ok();
    other.get("/v1/kv/absent").send().has_status(404);
    other.get("/v1/kv/key?index=1&wait=1ms").send().ok();
    other.get("/no/such/route").send().has_status(404);
    let log = std::fs::metadata(host.path("alpha/store.log")).unwrap().len();
    let sizes =
        [("store_keys", keys as u64 + 1), ("store_data_bytes", bytes as u64 + 1000), ("store_sessions", 1)];
    wait_for_values(&host, &sizes);
    wait_for_values(&host, &[("store_log_bytes", log), (BACKUP, 0)]);
    assert!(value(&host, "store_disk_write_seconds_count") >= Some(3.0));
    let requests = [
        (r#"http_requests{route="/v1/kv/*",status="200"}"#, 4),
        (r#"http_requests{route="/v1/kv/*",status="404"}"#, 1),
        (r#"http_requests{route="other",status="404"}"#, 1),
        (r#"store_request_seconds_count{op="read"}"#, 2),
        (r#"store_request_seconds_bucket{op="write",le="+Inf"}"#, 3),
    ];
    wait_for_values(&other, &requests);
    assert_eq!(value(&other, "store_keys"), None);

    let before = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    other.get("/v1/snapshot").send().ok();
    let time = value(&host, BACKUP).unwrap() as u64;
    assert!((before..=std::time::UNIX_EPOCH.elapsed().unwrap().as_secs()).contains(&time), "{time}");
    wait_for_values(&other, &[(BACKUP, time)]);
    host.kill();
    drop(other);
    host.start();
    wait_for_values(&host, &[(BACKUP, time)]);
}

#[test]
fn the_process_reports_its_version_and_its_memory() {
    let agent = Agent::named("alpha").start();
    let text = agent.get("/metrics").send().text();
    assert!(
        text.contains(concat!("\ntidings_build_info{version=\"", env!("CARGO_PKG_VERSION"), "\",commit=")),
        "{text}"
    );
    let reported = value(&agent, "process_resident_memory_bytes").unwrap();
    let kilobytes: f64 = ps_column(agent.process().id(), "rss").parse().unwrap();
    // The agent may have grown in between.
    assert!((512.0..2048.0).contains(&(reported / kilobytes)), "{reported} bytes, {kilobytes} KiB");
}

#[test]
fn labels_are_limited_escaped_and_hidden_from_tokens_that_may_not_read_them() {
    let anonymous = r#"agent_prefix "" { policy = "read" } service "s07" { policy = "read" }"#;
    let agent = Agent::named("alpha").config(&access::config(&[("anonymous", anonymous)])).start();
    let secret = access::secret(access::OPERATOR);
    for name in (0..24).map(|n| format!("s{n:02}")).chain([r#"a"} 1\"#.to_owned()]) {
        let body = json!({ "Name": name, "Check": { "TTL": "1h" } });
        agent.put("/v1/agent/service/register", body).token(&secret).send().ok();
    }
    wait_for_values(&agent, &[(r#"catalog_service_down{service="s07"}"#, 1), ("catalog_service_down", 24)]);
    let text = agent.get("/metrics").token(&secret).send().text();
    let lines: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("tidings_catalog_service_down")).collect();
    assert_eq!((lines.len(), lines[0], lines[20]), (21, r#"{service="a\"} 1\\"} 1"#, " 5"));
}

#[test]
fn a_service_that_vanishes_while_it_is_down_is_reported_until_it_returns() {
    let mut agent = Agent::named("alpha").data_dir().start();
    let register = |agent: &Agent, service| agent.put("/v1/agent/service/register", service).send().ok();
    register(&agent, json!({"Name": "web", "Check": {"TTL": "1h"}}));
    register(&agent, json!({"Name": "retired"}));
    wait_for_values(&agent, &[(r#"catalog_service_down{service="web"}"#, 1), ("catalog_services", 2)]);
    for name in ["web", "retired"] {
        agent.put(&format!("/v1/agent/service/deregister/{name}"), "").send().ok();
    }
    wait_for_values(&agent, &[(r#"catalog_service_vanished{service="web"}"#, 1), ("catalog_services", 0)]);
    assert!(!agent.get("/metrics").send().text().contains(r#"{service="retired"}"#));
    until("the list is saved", || agent.path("alpha/unavailable-services.json").exists());
    agent.restart("KILL");
    wait_for_values(&agent, &[(r#"catalog_service_vanished{service="web"}"#, 1)]);
    register(&agent, json!({"Name": "web"}));
    agent.get("/metrics").until(|response| !response.text().contains(r#"{service="web"}"#));
}
