//! Other datacenters: their list, and what `doctor` finds wrong with the border
//! (`adapters/agent/docs/datacenters.md#diagnostics`).

use std::collections::BTreeSet;
use std::time::Duration;

use http::Method;
use serde::{Deserialize, Serialize};
use tidings_agent_access::Resource;
use tidings_agent_member::federation::Federation;
use tidings_agent_store::forward::{read_answer, write_request};
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::Body;
use tidings_core::diagnosis::diagnose;
use tidings_core::federation::{BorderError, Fetch, Mode, Routes, strangers};
use tidings_core::registry::service::Text;
use tidings_core::{Command, Reply};
use tidings_tokio::Handle;
use tokio::task::JoinSet;

use super::examine::finding::Finding;
use super::operator::{OperationError, Operator};
use super::serf::Nothing;

/// The path at which a gateway gives its findings to other members. HTTP does not serve it.
pub(crate) const FINDINGS: &str = "/member/gateway/findings";
/// Time for a gateway to accept that request, and to answer it.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(2);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for another datacenter to respond to a test request, in addition to [`PROBE_ROUND_TRIPS`].
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// A request takes three round trips, and may have to be repeated at another gateway.
const PROBE_ROUND_TRIPS: u32 = 6;
/// Bounds the delay that a wrong estimate of the round trip can cause.
const PROBE_TIMEOUT_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DatacenterList {
    /// This one first, then by distance.
    pub datacenters: Vec<Datacenter>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Datacenter {
    pub name: String,
    /// `local`, `up`, `down` or `disputed`.
    pub state: String,
    /// The estimated round trip, in milliseconds.
    pub round_trip: u64,
    /// The live gateways that this agent would ask; of its own datacenter, all that are alive.
    pub gateways: Vec<String>,
}

pub(super) async fn list(operator: Operator, _: Nothing) -> Result<DatacenterList, OperationError> {
    let federation = &operator.federation;
    federation.settled().await;
    let sees = |name: &String| operator.caller.sees(Resource::Node, name);
    let sees_route = |name: &String| {
        if federation.gateway().is_some() { operator.caller.sees_gateway(name) } else { sees(name) }
    };
    let local = federation.local_gateways().into_iter().filter(|gateway| gateway.is_alive);
    let own = Datacenter {
        name: federation.datacenter().to_owned(),
        state: "local".to_owned(),
        round_trip: 0,
        gateways: local.map(|gateway| gateway.name.to_string()).filter(sees).collect(),
    };
    let routes = federation.routes();
    let unresponsive = unresponsive(federation, &routes).await;
    let others = routes.by_distance().into_iter().map(|(name, route)| {
        let (state, gateways) = if unresponsive.contains(name) {
            ("down", &[][..])
        } else {
            (route.state(), &route.gateways[..])
        };
        Datacenter {
            name: name.to_string(),
            state: state.to_owned(),
            round_trip: route.round_trip.as_millis().try_into().unwrap_or(u64::MAX),
            gateways: gateways.iter().map(ToString::to_string).filter(sees_route).collect(),
        }
    });
    Ok(DatacenterList { datacenters: [own].into_iter().chain(others).collect() })
}

/// The datacenters that have a route, but do not respond to a request now. Gossip alone would not show a cut link until
/// the WAN pool has declared the remote gateways failed, which takes half a minute or more.
async fn unresponsive(federation: &Federation, routes: &Routes) -> BTreeSet<Text> {
    // Gateways of every version answer this path, without a token.
    let request = Request::of_agent(Method::GET, "/v1/status/leader".to_owned());
    let question = write_request(&request, &Params::default());
    let mut probes = JoinSet::new();
    for (name, route) in routes.by_distance().into_iter().filter(|(_, route)| !route.gateways.is_empty()) {
        let limit = PROBE_TIMEOUT.saturating_add(route.round_trip.saturating_mul(PROBE_ROUND_TRIPS));
        let fetch = Fetch {
            datacenter: name.clone(),
            question: question.clone(),
            mode: Mode::Read,
            is_urgent: false,
        };
        let (federation, name) = (federation.clone(), name.clone());
        probes.spawn(async move {
            match tokio::time::timeout(limit.min(PROBE_TIMEOUT_MAX), federation.pass(fetch)).await {
                // `Busy` is a limit of this agent, and says nothing about the link.
                Ok(Ok(_) | Err(BorderError::Busy(..))) => None,
                Ok(Err(_)) | Err(_) => Some(name),
            }
        });
    }
    probes.join_all().await.into_iter().flatten().collect()
}

/// What this cluster's gateways find wrong. Each has its own view of the pool; the first also examines it.
pub(super) async fn findings(operator: &Operator) -> Vec<Finding> {
    let (federation, lan) = (&operator.federation, operator.control.node());
    let local = federation.local_gateways();
    let alive: Vec<_> = local.iter().filter(|gateway| gateway.is_alive).map(|it| it.name.clone()).collect();
    if alive.is_empty() && !local.is_empty() {
        let members = local.iter().map(|gateway| gateway.name.to_string()).collect();
        let seen = "All gateways in this datacenter have failed, so remote datacenters are unreachable.";
        return vec![Finding::new(
            "gateway",
            members,
            seen,
            "Restart one of the gateways, or start another agent with -wan-bind.",
        )];
    }
    let mut requests = JoinSet::new();
    for (nth, gateway) in alive.into_iter().enumerate() {
        let (federation, lan) = (federation.clone(), lan.clone());
        requests.spawn(async move {
            if *gateway == *lan.config().name {
                return (nth, own_findings(&federation, &lan, nth == 0).await);
            }
            // The examination of the cluster itself reports a gateway that does not answer.
            let found = tokio::time::timeout(ANSWER_TIMEOUT, findings_of(&lan, &gateway, nth == 0)).await;
            (nth, found.ok().flatten().unwrap_or_default())
        });
    }
    let mut reports = requests.join_all().await;
    reports.sort_by_key(|(nth, _)| *nth);
    let mut merged: Vec<Finding> = Vec::new();
    for found in reports.into_iter().flat_map(|(_, found)| found) {
        match merged.iter_mut().find(|it| (&it.members, &it.seen) == (&found.members, &found.seen)) {
            Some(same) => same.by.extend(found.by),
            None => merged.push(found),
        }
    }
    merged
}

async fn findings_of(lan: &Handle, gateway: &str, examines: bool) -> Option<Vec<Finding>> {
    let request = Request::of_agent(Method::GET, FINDINGS.to_owned());
    let body = write_request(&request, &Params::parse(if examines { "pool" } else { "" }));
    let response = lan.ask_member(gateway, body, ACCEPT_TIMEOUT).await.ok()?.whole().await.ok()?;
    let Body::Written(json) = read_answer(&response).ok()?.body else { return None };
    serde_json::from_slice(json.plain()).ok()
}

/// What this gateway finds wrong. `examines`: also with the reports of all members of the pool.
pub(crate) async fn own_findings(federation: &Federation, lan: &Handle, examines: bool) -> Vec<Finding> {
    let Some(gateway) = federation.gateway() else { return Vec::new() };
    let (wan, own) = (gateway.node(), federation.datacenter());
    // First, since it takes seconds, in which the routes may change.
    let examined = if examines { wan.command(Command::Examine).await.ok() } else { None };
    let mut found = Vec::new();
    for member in strangers(&wan.view(), &lan.view(), own) {
        let seen = format!(
            "The gateway at {} claims the name of this datacenter, {own}, but is not a member of this cluster.",
            member.addr()
        );
        let advice = "Give that gateway's cluster a different -datacenter name. If the gateway belongs to this \
                      cluster, join it to this cluster instead.";
        found.push(Finding::new("datacenter-name", vec![member.name().to_owned()], seen, advice));
    }
    for (name, route) in
        federation.routes().by_distance().into_iter().filter(|(_, it)| it.gateways.is_empty())
    {
        let members = vec![name.to_string()];
        found.push(if route.is_disputed {
            let seen = "Gateways from several clusters claim this datacenter name, so no requests are forwarded to any \
                of them.";
            Finding::new("datacenter-name", members, seen, "Give each cluster a unique -datacenter name.")
        } else {
            let advice = "Check that the datacenter's gateways are running and reachable over UDP and TCP. If the \
                datacenter has been decommissioned, remove each of its gateways by running `tidings force-leave -prune \
                NODE.DATACENTER` on a local gateway.";
            Finding::new("datacenter", members, "This remote datacenter has no live gateway.", advice)
        });
    }
    for failure in gateway.join_failures() {
        let advice = "Check that this address is the -wan-bind address of a gateway, that firewalls allow UDP and TCP \
            traffic to the address, and that both gateways have the same -wan-encrypt key.";
        let seen = format!("{failure}.");
        found.push(Finding::new("wan-join", vec![failure.address], seen, advice));
    }
    found.iter_mut().for_each(|finding| finding.by = vec![wan.config().name.clone()]);
    if let Some(Reply::Examined(evidence)) = examined {
        let in_pool = |it: Finding| Finding {
            trouble: format!("wan-{}", it.trouble),
            advice: for_wan(&it.advice),
            ..it
        };
        found.extend(diagnose(&evidence).findings.into_iter().map(Finding::from).map(in_pool));
    }
    found
}

/// Advice about a cluster, with the flags of the WAN pool.
fn for_wan(advice: &str) -> String {
    let advice =
        advice.replace(", -keyring-file", "").replace("; `tidings keys -list` shows the installed keys", "");
    let rename = |advice: String, flag: &&str| {
        advice
            .replace(&format!(" {flag}"), &format!(" -wan{flag}"))
            .replace(&format!("({flag}"), &format!("(-wan{flag}"))
    };
    ["-bind", "-advertise", "-encrypt", "-join"].iter().fold(advice, rename)
}
