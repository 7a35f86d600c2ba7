//! The `/v1/operator/...` endpoints that change a quorum (`adapters/agent/docs/http.md#status-and-coordinates`).

use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::json;
use tidings_agent_access::{Level, Resource};
use tidings_agent_catalog::decode::{DecodeError, Fields};
use tidings_agent_runtime::task::boxed;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_store::health::ReplicaReport;
use tidings_agent_store::service::Served;
use tidings_agent_store::{ApiError, ReadTarget, StoreBackend, StoreError};
use tidings_agent_web::paths::not_allowed;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tidings_core::Status;
use tidings_core::store::{Condition, Operation};
use tidings_replica::KEEP_FAILED_VOTERS;
use tokio::time::{sleep, timeout};

use super::api::ConsulApi;
use super::raft::id_and_address;

const AUTOPILOT: &str = "/v1/operator/autopilot/configuration";
const TRANSFER: &str = "/v1/operator/raft/transfer-leader";
/// The parameter in which the client's agent names the successor's node for the leader.
const SUCCESSOR: &str = "successor";
/// How long a request waits to see its effect. The leader removes a failed learner after 15 s.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn is_for_leader(request: &Request) -> bool {
    [AUTOPILOT, TRANSFER].contains(&&*request.path)
}

fn authorize(request: &Request) -> Result<(), Response> {
    let level = if request.method == Method::GET { Level::Read } else { Level::Write };
    Ok(request.caller.require(level, Resource::Operator, "")?)
}

async fn ask_leader(api: &ConsulApi, request: &Request) -> Result<Response, ApiError> {
    let (Served::Here(response) | Served::Forwarded(response)) =
        boxed(api.store.run(request, |backend| boxed(execute(backend, request)))).await?;
    Ok(response)
}

/// Serves a request on the agent that serves the store.
pub(super) async fn execute(backend: &StoreBackend, request: &Request) -> Result<Response, ApiError> {
    authorize(request)?;
    if request.path == AUTOPILOT {
        return configuration(backend, request).await;
    }
    let replica = backend.replicated().ok_or_else(|| Response::refused("the store is not replicated"))?;
    Ok(match replica.transfer_leadership(request.params.non_empty(SUCCESSOR))? {
        Some(node) => Response::error(StatusCode::ACCEPTED, node),
        None => Response::refused(
            "only another voter that is up to date can take over; run `tidings store status`",
        ),
    })
}

pub(super) async fn autopilot(api: &ConsulApi, request: &Request) -> Result<Response, ApiError> {
    if ![Method::GET, Method::PUT].contains(&request.method) {
        return Ok(not_allowed(request, "OPTIONS,GET,PUT"));
    }
    authorize(request)?;
    ask_leader(api, request).await
}

async fn configuration(backend: &StoreBackend, request: &Request) -> Result<Response, ApiError> {
    let key = Bytes::from(KEEP_FAILED_VOTERS);
    let entry = backend.read(ReadTarget::Key(key.clone()), None, false).await?.entries.pop();
    let (created, modified) = entry.as_ref().map_or((0, 0), |it| (it.create_index, it.modify_index));
    // To clients, the default configuration exists too, so its index must not be 0.
    let index = modified + 1;
    if request.method == Method::GET {
        return Ok(Response::json(json!({
            "CleanupDeadServers": entry.is_none_or(|it| it.value.is_empty()),
            "LastContactThreshold": "0s",
            "MaxTrailingLogs": 0,
            "MinQuorum": 0,
            "ServerStabilizationTime": "0s",
            "RedundancyZoneTag": "",
            "DisableUpgradeMigration": false,
            "UpgradeVersionTag": "",
            "CreateIndex": created + 1,
            "ModifyIndex": index,
        })));
    }
    let value = if cleans_up(&request.body)? { "" } else { "true" };
    let condition = match request.params.get("cas").map(str::parse::<u64>) {
        None => Condition::Always,
        Some(Ok(given)) if given == index => Condition::Index(modified),
        Some(Ok(_)) => return Ok(Response::json(false.into())),
        Some(Err(_)) => return Ok(Response::bad("Bad request: \"cas\" must be an index")),
    };
    let outcome =
        backend.transact(vec![Operation::Put { key, value: value.into(), flags: 0, condition }]).await?;
    Ok(Response::json(outcome.is_ok().into()))
}

/// Reads `CleanupDeadServers`, and rejects all settings that would have no effect.
fn cleans_up(body: &[u8]) -> Result<bool, Response> {
    let rejected =
        |why: &str| Response::bad(format!("Bad request: only CleanupDeadServers can be set: {why}"));
    let invalid = |error: DecodeError| rejected(&error.to_string());
    let mut fields = Fields::parse(body).map_err(invalid)?;
    let cleans_up = fields.boolean(&["CleanupDeadServers"]).map_err(invalid)?;
    for names in [&["LastContactThreshold"], &["ServerStabilizationTime"]] {
        if fields.nanos(names).map_err(invalid)? != 0 {
            return Err(rejected(&format!("{} must be 0s", names[0])));
        }
    }
    fields.done_or_empty(&["CreateIndex", "ModifyIndex"]).map_err(invalid)?;
    Ok(cleans_up)
}

/// The node of the peer that the parameter `id` or `address` names, if there is either.
fn named_peer(api: &ConsulApi, request: &Request) -> Result<Option<String>, Response> {
    let (position, name, wanted) = match ["id", "address"].map(|name| request.params.non_empty(name)) {
        [None, None] => return Ok(None),
        [Some(id), None] => (0, "id", id),
        [None, Some(address)] => (1, "address", address),
        [Some(_), Some(_)] => {
            return Err(Response::bad("Bad request: specify only one of \"id\" and \"address\""));
        }
    };
    let peer = api.store.peers().peers.into_iter().find(|node| id_and_address(api, node)[position] == wanted);
    peer.map(Some).ok_or_else(|| {
        Response::refused(format!("{name} {} was not found in the Raft configuration", Quoted(wanted)))
    })
}

/// Whether the store has a leader and is in the wanted state within [`CHANGE_TIMEOUT`].
async fn becomes(api: &ConsulApi, is_wanted: impl Fn(&ReplicaReport) -> bool) -> bool {
    let wait = async {
        while !matches!(api.store.replica_report().await, Ok(Some(it)) if it.leader.is_some() && is_wanted(&it))
        {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(CHANGE_TIMEOUT, wait).await.is_ok()
}

pub(super) async fn transfer_leader(api: &ConsulApi, request: &Request) -> Result<Response, ApiError> {
    let params = request
        .params
        .clone()
        .without(&[SUCCESSOR])
        .with(SUCCESSOR, named_peer(api, request)?.unwrap_or_default());
    let response = ask_leader(api, &Request { params, ..request.clone() }).await?;
    let (StatusCode::ACCEPTED, Body::Text(node)) = (response.status, &response.body) else {
        return Ok(response);
    };
    let node = node.to_string();
    drop(response);
    Ok(if becomes(api, |report| report.leader.as_ref() == Some(&node)).await {
        Response::json(json!({"Success": true}))
    } else {
        Response::refused(format!("{} has not become the leader; run `tidings store status`", Quoted(&node)))
    })
}

/// Marks a failed peer as left. The leader then applies the same rules as after a `leave`.
pub(super) async fn remove_peer(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let node = named_peer(api, request)?
        .ok_or_else(|| Response::bad("Bad request: specify either \"id\" or \"address\""))?;
    let refused = |why: &str| Response::refused(format!("{} {why}", Quoted(&node)));
    let report =
        api.store.replica_report().await?.ok_or_else(|| refused("has the only copy of the store"))?;
    let is_alive = api.control.node().view().get(&node).is_some_and(|it| it.status() == Status::Alive);
    if is_alive || report.replicas.iter().any(|it| it.node == node && it.role.is_some()) {
        return Err(refused("is alive, so it would be added again. Run `tidings leave` on it instead"));
    }
    if report.leader.is_none() {
        return Err(StoreError::NoLeader.into());
    }
    api.control
        .force_leave(node.clone(), false)
        .await
        .map_err(|error| Response::refused(error.to_string()))?;
    // A report with a leader lists a silent node for as long as it is a voter or a learner.
    if becomes(api, |report| report.replicas.iter().all(|it| it.node != node)).await {
        return Ok(Response::done());
    }
    Err(refused(
        "is now marked as left, but remains a peer until another server replaces it or the store can shrink",
    ))
}
