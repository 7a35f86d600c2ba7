//! The `/v1/operator/...` endpoints with which monitoring for Consul watches a quorum
//! (`adapters/agent/docs/http.md#status-and-coordinates`).

use std::sync::Arc;
use std::time::Duration;

use chrono::SecondsFormat;
use http::StatusCode;
use serde::Serialize;
use serde_json::{Map, json};
use tidings_agent_access::Resource;
use tidings_agent_catalog::json::NodeMeta;
use tidings_agent_runtime::env;
use tidings_agent_runtime::util::duration;
use tidings_agent_store::StoreError;
use tidings_agent_store::health::{ReplicaReport, ReplicaRow, SingleHost};
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tidings_core::Status;
use tidings_replica::Role;

use super::agent::VERSION;
use super::api::ConsulApi;
use super::servers;

/// A server's entry in the response of either endpoint.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Server<T> {
    #[serde(rename = "ID")]
    id: String,
    address: String,
    leader: bool,
    voter: bool,
    /// The fields that only one endpoint has.
    #[serde(flatten)]
    details: T,
}

impl<T> Server<T> {
    fn voter(api: &ConsulApi, node: &str, is_leader: bool, details: T) -> Self {
        let [id, address] = id_and_address(api, node);
        Server { id, address, leader: is_leader, voter: true, details }
    }
}

pub(super) async fn configuration(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let is_stale = request.params.consistency().map_err(Response::bad)? == "stale";
    let only = |node: &str, is_leader: bool| {
        let server = Server::voter(api, node, is_leader, json!({"Node": node, "ProtocolVersion": "3"}));
        Ok(Response::json(json!({"Servers": [server], "Index": 0})))
    };
    if let Some(host) = single_server(api, is_stale).await? {
        return only(&host.node, host.is_alive);
    }
    let (report, mut peers) = (report(api, is_stale).await, api.store.peers().peers);
    // The last known leader is listed again as a voter.
    peers.dedup();
    let report = match (report, &peers[..]) {
        // No replica can describe a store whose only server is down.
        (Err(_), [server]) if is_stale && api.registry.consul.is_on => return only(server, false),
        (report, _) => report?,
    };
    let servers = servers(api, &report, |row| json!({"Node": row.node, "ProtocolVersion": "3"}));
    Ok(Response::json(json!({"Servers": servers, "Index": report.leader_status.membership_position})))
}

/// What both autopilot endpoints say about a server.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ServerHealth {
    name: String,
    serf_status: String,
    version: &'static str,
    last_contact: String,
    healthy: bool,
    /// A store without replicas has no log.
    #[serde(flatten)]
    log: Option<LogHealth>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct LogHealth {
    last_term: u64,
    last_index: u64,
    stable_since: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Health {
    healthy: bool,
    failure_tolerance: u8,
    servers: Vec<Server<ServerHealth>>,
}

impl Health {
    async fn read(api: &ConsulApi) -> Result<Health, Response> {
        let describe = |node: &str, healthy, silence_ms, log| ServerHealth {
            name: node.to_owned(),
            serf_status: api
                .control
                .node()
                .view()
                .get(node)
                .map_or(Status::None, |it| it.status())
                .to_string(),
            version: VERSION,
            last_contact: duration::format(Duration::from_millis(silence_ms)),
            healthy,
            log,
        };
        if let Some(SingleHost { node, is_failing, .. }) = single_server(api, false).await? {
            let details = ServerHealth {
                serf_status: Status::Alive.to_string(),
                ..describe(&node, !is_failing, 0, None)
            };
            return Ok(Health {
                healthy: !is_failing,
                failure_tolerance: 0,
                servers: vec![Server::voter(api, &node, true, details)],
            });
        }
        let report = report(api, false).await?;
        let servers = servers(api, &report, |row| {
            let contact = row.contact.unwrap_or_default();
            // The number comes from another member.
            let stable_since = env::now() - Duration::from_millis(contact.stable_ms.min(1 << 40));
            let log = LogHealth {
                last_term: row.term.unwrap_or(0),
                last_index: row.position.unwrap_or(0),
                stable_since: stable_since.to_rfc3339_opts(SecondsFormat::Secs, true),
            };
            describe(&row.node, row.is_current, contact.silence_ms, Some(log))
        });
        Ok(Health { healthy: report.is_healthy(), failure_tolerance: report.failure_tolerance, servers })
    }
}

pub(super) async fn health(api: &ConsulApi, _: &Request) -> Result<Response, Response> {
    let health = Health::read(api).await?;
    let status = if health.healthy { StatusCode::OK } else { StatusCode::TOO_MANY_REQUESTS };
    Ok(Response { status, ..Response::json(json!(health)) })
}

#[derive(Serialize)]
struct ServerState<T> {
    #[serde(flatten)]
    details: T,
    #[serde(flatten)]
    log: Option<LogHealth>,
}

/// The same facts as [`health`], by server ID, and with status 200 even if the store is unhealthy.
pub(super) async fn state(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let Health { healthy, failure_tolerance, servers } = Health::read(api).await?;
    let (catalog, mut by_id, mut voters, mut leader) =
        (api.catalog.snapshot(), Map::new(), Vec::new(), String::new());
    for Server { id, address, leader: is_leader, voter, details } in servers {
        let node = catalog.node(&details.name).filter(|it| request.caller.sees(Resource::Node, &**it.name()));
        let entry = json!({
            "ID": id,
            "Name": details.name,
            "Address": address,
            "NodeStatus": details.serf_status,
            "Version": details.version,
            "LastContact": details.last_contact,
            "Healthy": details.healthy,
            "ReadReplica": false,
            "Status": if is_leader { "leader" } else if voter { "voter" } else { "non-voter" },
            "Meta": node.map(NodeMeta),
            "NodeType": "voter",
        });
        // The ID of a voter that has left is unknown.
        let key = if id.is_empty() || by_id.contains_key(&id) { details.name } else { id };
        if is_leader {
            leader.clone_from(&key);
        }
        voters.extend(voter.then(|| key.clone()));
        by_id.insert(key, json!(ServerState { details: entry, log: details.log }));
    }
    Ok(Response::json(json!({
        "Healthy": healthy, "FailureTolerance": failure_tolerance, "Leader": leader, "Voters": voters, "Servers": by_id,
    })))
}

/// The store host, if it replaces a single Consul server. Monitoring expects a quorum of one in that case.
async fn single_server(api: &ConsulApi, is_stale: bool) -> Result<Option<SingleHost>, StoreError> {
    if !api.registry.consul.is_on {
        return Ok(None);
    }
    match api.store.single_host().await {
        Some(host) if !host.is_alive && !is_stale => Err(StoreError::NoLeader),
        host => Ok(host),
    }
}

/// As in Consul, only a stale request succeeds without a leader.
async fn report(api: &ConsulApi, is_stale: bool) -> Result<Arc<ReplicaReport>, Response> {
    match api.store.replica_report().await? {
        None => Err(Response::new(StatusCode::NOT_FOUND, Body::Empty)),
        Some(report) if report.leader.is_some() || is_stale && report.voters > 0 => Ok(report),
        Some(_) => Err(StoreError::NoLeader.into()),
    }
}

/// The voters and learners, each with the fields of `describe` and those that both endpoints have.
fn servers<T>(
    api: &ConsulApi,
    report: &ReplicaReport,
    describe: impl Fn(&ReplicaRow) -> T,
) -> Vec<Server<T>> {
    let server = |row: &ReplicaRow| {
        let is_leader = report.leader.as_ref() == Some(&row.node);
        Server { voter: row.is_voter, ..Server::voter(api, &row.node, is_leader, describe(row)) }
    };
    // A learner that is down has no role, but the leader still tracks it.
    let is_member = |it: &&ReplicaRow| it.is_voter || it.role == Some(Role::Learner) || it.contact.is_some();
    report.replicas.iter().filter(is_member).map(server).collect()
}

/// Each is empty if it is unknown.
pub(super) fn id_and_address(api: &ConsulApi, node: &str) -> [String; 2] {
    let (catalog, view) = (api.catalog.snapshot(), api.control.node().view());
    let id = catalog.node(node).and_then(|it| it.info()).map_or("", |info| &info.id);
    // Scripts compare it with `/v1/status/leader`.
    let address = if api.registry.consul.is_on {
        servers::address(api, node)
    } else {
        view.get(node).map(|it| it.addr())
    };
    [id.to_owned(), address.map(|it| it.to_string()).unwrap_or_default()]
}
