//! Every documented parameter and header of a route is honored, rejected by name, or harmless. `http_parameters/table.txt`
//! says which, and explains its notation.

mod effects;
mod fixture;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use self::fixture::Fixture;
use crate::support::Response;

const WAIT: Duration = Duration::from_millis(25);
/// Attempts to get two responses between which nothing changed in the background.
const ATTEMPTS: usize = 10;
/// Responses that differ every time, so that only their status is compared.
const VOLATILE: [&str; 7] = [
    "/v1/agent/self",
    "/v1/agent/host",
    "/v1/agent/metrics",
    "/metrics",
    "/v1/coordinate/nodes",
    "/v1/coordinate/datacenters",
    "/v1/snapshot",
];

/// A request line of the table, and the lines below it.
struct Entry<'a> {
    route: &'a str,
    request: &'a str,
    /// The read that shows the effect of the request.
    probe: Option<&'a str>,
    /// Parameters and their verdicts.
    rows: Vec<(&'a str, &'a str)>,
}

fn table() -> String {
    std::fs::read_to_string("tests/fixtures/http_parameters.txt").unwrap()
}

/// The entry that applies to every request, and all others.
fn parse(table: &str) -> (Entry<'_>, Vec<Entry<'_>>) {
    let mut entries: Vec<Entry<'_>> = Vec::new();
    for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let cells: Vec<&str> = line.trim().split(" | ").collect();
        if line.starts_with(' ') {
            entries.last_mut().unwrap().rows.extend(cells[0].split(", ").map(|param| (param, cells[1])));
        } else {
            let probe = cells.get(2).copied();
            entries.push(Entry { route: cells[0], request: cells[1], probe, rows: Vec::new() });
        }
    }
    (entries.remove(0), entries)
}

fn shown(response: &Response) -> String {
    format!("HTTP {} {}", response.status, response.text())
}

impl Entry<'_> {
    /// Sends the request with a parameter, and returns the response that shows its effect.
    async fn observe(&self, fixture: &Fixture, param: &str) -> Response {
        let response = fixture.send(self.request, param).await;
        match self.probe {
            Some(path) if response.status == 200 => fixture.send(&format!("GET {path}"), "").await,
            _ => response,
        }
    }

    /// Returns what was seen if the verdict is wrong.
    async fn check(&self, fixture: &Fixture, param: &str, verdict: &str) -> Result<(), String> {
        let (kind, text) = verdict.split_once(' ').unwrap_or((verdict, ""));
        let require = |holds: bool, seen: &Response| if holds { Ok(()) } else { Err(shown(seen)) };
        match kind {
            "adds" | "drops" => {
                let (without, with) = (self.observe(fixture, "").await, self.observe(fixture, param).await);
                let has_text = |response: &Response| shown(response).contains(text);
                require(has_text(&without) == (kind == "drops"), &without)
                    .map_err(|seen| format!("without it: {seen}"))?;
                let succeeded = with.status == 200 || text.starts_with("HTTP");
                require(succeeded && has_text(&with) == (kind == "adds"), &with)
            }
            "first" => {
                let with = self.observe(fixture, param).await;
                require(with.status == 200, &with)?;
                let body = with.json();
                require(body.get("Nodes").unwrap_or(&body)[0].to_string().contains(text), &with)
            }
            "rejected" | "not" => {
                let with = self.observe(fixture, param).await;
                let name = format!("{:?}", param.split(['=', ':']).next().unwrap());
                let expected =
                    if kind == "not" { "cannot be forwarded to another datacenter" } else { &name };
                require(with.status == 400 && with.text().contains(expected), &with)
            }
            "blocks" => self.check_blocks(fixture, param).await,
            "harmless:" => self.check_harmless(fixture, param).await,
            "tested" => {
                let sources = [
                    include_str!("effects.rs"),
                    include_str!("../../datacenters/cut.rs"),
                    include_str!("../../../simulation/replicas/monitoring.rs"),
                    include_str!("../../../simulation/replicas/operator.rs"),
                ];
                let function = format!("fn {}(", text.trim_start_matches("by "));
                if sources.concat().contains(&function) { Ok(()) } else { Err("no such test".into()) }
            }
            _ => Err("unknown verdict".into()),
        }
    }

    async fn check_blocks(&self, fixture: &Fixture, param: &str) -> Result<(), String> {
        let header = if param == "hash" { "x-consul-contenthash" } else { "x-consul-index" };
        for _ in 0..ATTEMPTS {
            let before = self.observe(fixture, "").await;
            let known =
                before.headers.get(header).ok_or_else(|| format!("no {header}: {}", shown(&before)))?;
            let start = Instant::now();
            let after = self.observe(fixture, &format!("{param}={known}&wait={}ms", WAIT.as_millis())).await;
            if after.headers.get(header) == Some(known) {
                return if start.elapsed() >= WAIT { Ok(()) } else { Err("it returned at once".into()) };
            }
        }
        Err(format!("{header} changes with every request"))
    }

    async fn check_harmless(&self, fixture: &Fixture, param: &str) -> Result<(), String> {
        let mut seen = String::new();
        for _ in 0..ATTEMPTS {
            let (without, with) = (self.observe(fixture, "").await, self.observe(fixture, param).await);
            if with.status == 200 && (VOLATILE.contains(&self.route) || with.body == without.body) {
                return Ok(());
            }
            seen = format!("{}, but without it: {}", shown(&with), shown(&without));
        }
        Err(seen)
    }
}

#[test]
fn the_table_has_every_route_and_says_what_it_does_with_dc() {
    let source = include_str!("../../../../crates/api/src/consul/routes.rs");
    let rows = source.split_once("const ROUTES").unwrap().1.split_once("\n];").unwrap().0;
    let routes: BTreeSet<&str> =
        rows.split("route!(").skip(1).map(|row| row.split('"').nth(1).unwrap()).collect();
    let table = table();
    let (_, entries) = parse(&table);
    let with_dc = entries.iter().filter(|entry| entry.rows.iter().any(|(param, _)| param.starts_with("dc=")));
    assert_eq!(routes, with_dc.map(|entry| entry.route).collect());
}

#[tokio::test]
async fn every_parameter_does_what_the_table_says() {
    let fixture = Fixture::start().await;
    let table = fixture.fill(&table());
    let (everywhere, entries) = parse(&table);
    let mut wrong = Vec::new();
    for entry in &entries {
        for (param, verdict) in everywhere.rows.iter().chain(&entry.rows) {
            if let Err(seen) = entry.check(&fixture, param, verdict).await {
                wrong.push(format!("{} with {param}: expected `{verdict}`; {seen:.400}", entry.request));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
