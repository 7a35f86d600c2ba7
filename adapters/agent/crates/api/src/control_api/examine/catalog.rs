//! Findings about catalogs that are stale, incomplete or nearly full (`adapters/agent/docs/doctor.md#the-catalog`).
//!
//! All members hold the same records, so they tend to have these problems together. Each kind is therefore one finding.

use std::collections::{BTreeMap, BTreeSet};

use tidings_agent_member::control::Control;
use tidings_agent_runtime::threads::bulk;
use tidings_core::Node;
use tidings_core::diagnosis::{CatalogReport, CatalogUsage, Reporter, short_hash};

use super::finding::{Finding, abridged};

const BYTES_SETTING: &str = "timings.registry.records_bytes_max";
const RECORDS_SETTING: &str = "timings.registry.records_max";

/// Reports by member name.
type Reports<'a> = BTreeMap<&'a str, &'a CatalogReport>;

/// What this agent knows about the catalog without asking other members.
pub(crate) struct LocalCatalog {
    pub(crate) report: CatalogReport,
    pub(crate) is_tcp_only: bool,
    /// This agent and the largest owner, if they are near their share.
    pub(crate) large_owners: BTreeMap<String, CatalogUsage>,
}

impl LocalCatalog {
    pub(crate) async fn read(control: &Control) -> LocalCatalog {
        let node = control.node();
        let status = node.inspect(Node::catalog_status).await.unwrap_or_default();
        let report = CatalogReport::from(&status);
        let of_share = |bytes: usize| CatalogUsage { used: bytes as u64, ..report.own_bytes };
        let mut large_owners = BTreeMap::new();
        // Owners on 0.5.0 report nothing, so count their records here. Most catalogs are too small to need the scan.
        if of_share(status.bytes.saturating_sub(status.own_bytes)).is_near_limit() {
            let queue = (status.records > bulk::ITEMS).then_some(bulk::Queue::Operator);
            let largest = bulk::poll_in(queue, async { node.registry().largest_owner() }).await;
            large_owners.extend(largest.map(|(name, bytes)| (name.to_string(), of_share(bytes))));
        }
        large_owners.insert(node.config().name.to_string(), report.own_bytes);
        large_owners.retain(|_, usage| usage.is_near_limit());
        LocalCatalog { report, is_tcp_only: status.is_tcp_only, large_owners }
    }
}

/// The findings about this agent's catalog and those of the `reporters`, with the most severe first.
pub(crate) async fn findings(control: &Control, reporters: &[Reporter]) -> Vec<Finding> {
    let LocalCatalog { report, large_owners, .. } = LocalCatalog::read(control).await;
    let mut reports: Reports<'_> =
        reporters.iter().filter_map(|it| Some((it.name.as_str(), it.said.catalog.as_ref()?))).collect();
    reports.insert(&control.node().config().name, &report);
    let view = control.node().view();
    let all = [
        stale(&reports),
        incomplete(&reports, view.iter().map(|member| member.name())),
        near_share(&reports, large_owners),
        filling(&reports),
    ];
    all.into_iter().flatten().collect()
}

/// The names and the reports of the members that have a problem, if any do.
fn affected<'a>(
    reports: &Reports<'a>,
    has_problem: fn(&CatalogReport) -> bool,
) -> Option<(Vec<String>, Vec<&'a CatalogReport>)> {
    let found = reports.iter().filter(|(_, report)| has_problem(report));
    let (names, reports): (Vec<_>, Vec<_>) =
        found.map(|(name, report)| ((*name).to_owned(), *report)).unzip();
    (!names.is_empty()).then_some((names, reports))
}

/// Introduces a figure that is the largest among these members.
const fn up_to(members: &[String]) -> &'static str {
    if members.len() > 1 { "up to " } else { "" }
}

fn stale(reports: &Reports<'_>) -> Option<Finding> {
    let (members, reports) = affected(reports, CatalogReport::is_stale)?;
    let seconds = reports.iter().map(|it| it.stale_for.as_secs()).max()?;
    let seen = format!(
        "The catalog has been missing changes from other members for {}{seconds} s, so lookups may be outdated.",
        up_to(&members)
    );
    let advice = "Allow both TCP and UDP on the gossip port, in both directions. Until then, send lookups to another agent.";
    Some(Finding::new("catalog-stale", members, seen, advice))
}

fn incomplete<'a>(reports: &Reports<'_>, all_members: impl Iterator<Item = &'a str>) -> Option<Finding> {
    let (members, reports) = affected(reports, CatalogReport::is_incomplete)?;
    let count =
        |n: u64, noun: &str| format!("{}{n} {noun}{}", up_to(&members), if n == 1 { "" } else { "s" });
    let mut seen = vec!["The catalog has run out of room.".to_owned()];
    if let Some(evicted @ 1..) = reports.iter().map(|it| it.evicted_records).max() {
        seen.push(format!("It lacks {}, so lookups omit some instances.", count(evicted, "record")));
        let hashes: BTreeSet<u32> = reports.iter().flat_map(|it| &it.evicted_owners).copied().collect();
        let owners: BTreeSet<&str> =
            all_members.filter(|name| hashes.contains(&short_hash(name.as_bytes()))).collect();
        if !owners.is_empty() {
            seen.push(format!("They were registered on {}.", abridged(owners.into_iter(), ", ")));
        }
    }
    if let Some(dropped @ 1..) = reports.iter().map(|it| it.dropped_outputs).max() {
        seen.push(format!("It has the status of {}, but not the output.", count(dropped, "check")));
    }
    Some(Finding::new("catalog-incomplete", members, seen.join(" "), advice_to_make_room(&reports)))
}

fn near_share(reports: &Reports<'_>, mut owners: BTreeMap<String, CatalogUsage>) -> Option<Finding> {
    let reported = reports.iter().filter(|(_, report)| report.own_bytes.is_near_limit());
    owners.extend(reported.map(|(name, report)| ((*name).to_owned(), report.own_bytes)));
    let (name, usage) = owners.iter().max_by_key(|(_, usage)| usage.percent())?;
    let seen = format!(
        "The registrations on {name} take {}% of one agent's share of the catalog ({} of {} bytes). At its share, an \
         agent rejects new registrations, unless it runs 0.5.0 or earlier.",
        usage.percent(),
        usage.used,
        usage.limit
    );
    let advice = format!(
        "Look for a client that registers instances and never deregisters them: /v1/agent/services on {name} lists \
         them. If all are needed, raise {BYTES_SETTING} on every agent. The share is a quarter of that limit."
    );
    Some(Finding::new("catalog-share", owners.into_keys().collect(), seen, advice))
}

fn filling(reports: &Reports<'_>) -> Option<Finding> {
    let (members, reports) =
        affected(reports, |it| !it.is_incomplete() && nearest_limit(it).0.is_near_limit())?;
    let (usage, unit, _) = reports.iter().map(|it| nearest_limit(it)).max_by_key(|it| it.0.percent())?;
    let seen = format!(
        "The catalog is {}{}% full ({} of {} {unit}). A full catalog drops check output, and then instances.",
        up_to(&members),
        usage.percent(),
        usage.used,
        usage.limit
    );
    Some(Finding::new("catalog-filling", members, seen, advice_to_make_room(&reports)))
}

/// The usage, unit and setting of the limit that a catalog is closest to.
fn nearest_limit(report: &CatalogReport) -> (CatalogUsage, &'static str, &'static str) {
    if report.records.percent() > report.bytes.percent() {
        (report.records, "records", RECORDS_SETTING)
    } else {
        (report.bytes, "bytes", BYTES_SETTING)
    }
}

fn advice_to_make_room(reports: &[&CatalogReport]) -> String {
    let settings: BTreeSet<&str> = reports.iter().map(|it| nearest_limit(it).2).collect();
    let settings = Vec::from_iter(settings).join(" and ");
    format!("Deregister instances that are no longer needed, or raise {settings} and restart the agent.")
}
