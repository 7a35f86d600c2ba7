//! The metrics that an agent serves, against the page, the alerts and the dashboard that name them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde_json::Value;
use tidings_test_support::wait::{poll_async, until_async};

use crate::store_tls::{CA, SERVER, configure, create_certificates, settings};
use crate::support::start_alpha;
use crate::support::web::{get, put, send};

const PAGE: &str = include_str!("../../docs/monitoring.md");
const ALERTS: &str = include_str!("../../packaging/monitoring/alerts.yml");
const DASHBOARD: &str = include_str!("../../packaging/monitoring/dashboard.json");

/// Type and help of the metrics of a store host with HTTP, HTTPS and DNS, and of the replica that it then becomes, by name.
async fn served() -> BTreeMap<String, (String, String)> {
    let (dir, mut served) = (tempfile::tempdir().unwrap(), BTreeMap::new());
    let issued = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(dir.path().join("tls.crt"), issued.cert.pem()).unwrap();
    std::fs::write(dir.path().join("tls.key"), issued.signing_key.serialize_pem()).unwrap();
    create_certificates(dir.path());
    let mut config = settings("require", CA, SERVER);
    config["access"] = serde_json::json!({"api": true, "enforce": false});
    let store_tls = configure(dir.path(), "tls", &config);
    for (store, last) in [("-store", "tidings_store_keys"), ("-store=3", "tidings_store_replica_current")] {
        let agent = start_alpha(
            dir.path(),
            &[
                "-http-addr=127.0.0.1:0",
                "-dns-addr=127.0.0.1:0",
                store,
                "-data-dir=data",
                "-https-addr=127.0.0.1:0",
                "-http-cert-file=tls.crt",
                "-http-key-file=tls.key",
                &store_tls,
            ],
        );
        let addr = agent.shown("HTTP addr");
        until_async("the store is available", async || put(addr, "/v1/kv/a", "1").await.status == 200).await;
        until_async("it is reported", async || get(addr, "/metrics").await.text().contains(last)).await;
        served.extend(described(&get(addr, "/metrics").await.text()));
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
            let name = metric_at(&text[at..], &served);
            let (kind, _) = served.get(name).unwrap_or_else(|| panic!("{file}: {name} is not served"));
            assert_eq!(text[..at].ends_with("rate("), kind != "gauge", "{file}: {name} is a {kind}");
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
            (r#"store_host_info{node="bravo"}"#, 1),
            ("serf_member_down", 0),
            ("catalog_service_down", 0),
        ]
    };
    wait_for_values(there, &gauges(0)).await;
    wait_for_values(here, &gauges(0)).await;
    drop(bravo);
    wait_for_values(here, &gauges(1)).await;
    wait_for_values(
        here,
        &[(r#"serf_member_down{node="bravo"}"#, 1), (r#"catalog_service_down{service="db"}"#, 1)],
    )
    .await;
}

/// The value of one time series.
async fn value(addr: SocketAddr, series: &str) -> Option<f64> {
    let (text, start) = (get(addr, "/metrics").await.text(), format!("tidings_{series} "));
    text.lines().find_map(|line| line.strip_prefix(&start)).map(|value| value.parse().unwrap())
}

#[tokio::test]
async fn the_store_reports_its_size_its_latency_and_its_last_backup() {
    const BACKUP: &str = "store_last_backup_timestamp_seconds";
    let dir = tempfile::tempdir().unwrap();
    let flags = ["-http-addr=127.0.0.1:0", "-store", "-data-dir=data"];
    let alpha = start_alpha(dir.path(), &flags);
    let join = format!("-join={}", alpha.shown::<String>("Bind addr"));
    let bravo = start_alpha(dir.path(), &["-node=bravo", "-http-addr=127.0.0.1:0", &join]);
    let (host, other) = (alpha.shown("HTTP addr"), bravo.shown("HTTP addr"));
    assert_eq!(put(other, "/v1/kv/first", "1").await.status, 200);
    let (keys, bytes) =
        (value(host, "store_keys").await.unwrap(), value(host, "store_data_bytes").await.unwrap());
    assert_eq!(put(other, "/v1/kv/key", &"v".repeat(997)).await.status, 200);
    assert_eq!(put(other, "/v1/session/create", r#"{"Checks": []}"#).await.status, 200);
    assert_eq!(get(other, "/v1/kv/key").await.status, 200);
    assert_eq!(get(other, "/v1/kv/absent").await.status, 404);
    assert_eq!(get(other, "/v1/kv/key?index=1&wait=1ms").await.status, 200);
    assert_eq!(get(other, "/no/such/route").await.status, 404);
    let log = std::fs::metadata(dir.path().join("data/store.log")).unwrap().len();
    let sizes =
        [("store_keys", keys as u64 + 1), ("store_data_bytes", bytes as u64 + 1000), ("store_sessions", 1)];
    wait_for_values(host, &sizes).await;
    wait_for_values(host, &[("store_log_bytes", log), (BACKUP, 0)]).await;
    assert!(value(host, "store_disk_write_seconds_count").await >= Some(3.0));
    let requests = [
        (r#"http_requests{route="/v1/kv/*",status="200"}"#, 4),
        (r#"http_requests{route="/v1/kv/*",status="404"}"#, 1),
        (r#"http_requests{route="other",status="404"}"#, 1),
        (r#"store_request_seconds_count{op="read"}"#, 2),
        (r#"store_request_seconds_bucket{op="write",le="+Inf"}"#, 3),
    ];
    wait_for_values(other, &requests).await;
    assert_eq!(value(other, "store_keys").await, None);

    let before = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    assert_eq!(get(other, "/v1/snapshot").await.status, 200);
    let time = value(host, BACKUP).await.unwrap() as u64;
    assert!((before..=std::time::UNIX_EPOCH.elapsed().unwrap().as_secs()).contains(&time), "{time}");
    wait_for_values(other, &[(BACKUP, time)]).await;
    drop((alpha, bravo));
    let restarted = start_alpha(dir.path(), &flags);
    wait_for_values(restarted.shown("HTTP addr"), &[(BACKUP, time)]).await;
}

#[tokio::test]
async fn the_process_reports_its_version_and_its_memory() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0"]);
    let addr = agent.shown("HTTP addr");
    let text = get(addr, "/metrics").await.text();
    assert!(
        text.contains(concat!("\ntidings_build_info{version=\"", env!("CARGO_PKG_VERSION"), "\",commit=")),
        "{text}"
    );
    let reported = value(addr, "process_resident_memory_bytes").await.unwrap();
    let kilobytes: f64 = crate::support::ps_column(agent.id(), "rss").parse().unwrap();
    // The agent may have grown in between.
    assert!((512.0..2048.0).contains(&(reported / kilobytes)), "{reported} bytes, {kilobytes} KiB");
}

#[tokio::test]
async fn labels_are_limited_escaped_and_hidden_from_tokens_that_may_not_read_them() {
    let dir = tempfile::tempdir().unwrap();
    let anonymous = r#"agent_prefix "" { policy = "read" } service "s07" { policy = "read" }"#;
    std::fs::write(
        dir.path().join("config.json"),
        crate::support::access::config(&[("anonymous", anonymous)]).to_string(),
    )
    .unwrap();
    let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-config-file=config.json"]);
    let (addr, secret) = (agent.shown("HTTP addr"), crate::support::access::secret("operator"));
    let token = [("X-Consul-Token", secret.as_str())];
    for name in (0..24).map(|n| format!("s{n:02}")).chain([r#"a"} 1\"#.to_owned()]) {
        let body = serde_json::json!({ "Name": name, "Check": { "TTL": "1h" } }).to_string();
        assert_eq!(send(addr, "PUT", "/v1/agent/service/register", &token, &body).await.status, 200);
    }
    wait_for_values(addr, &[(r#"catalog_service_down{service="s07"}"#, 1), ("catalog_service_down", 24)])
        .await;
    let text = send(addr, "GET", "/metrics", &token, "").await.text();
    let lines: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("tidings_catalog_service_down")).collect();
    assert_eq!((lines.len(), lines[0], lines[20]), (21, r#"{service="a\"} 1\\"} 1"#, " 5"));
}
