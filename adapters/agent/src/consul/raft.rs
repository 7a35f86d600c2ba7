//! The `/v1/operator/...` endpoints with which monitoring for Consul watches a quorum
//! (`adapters/agent/docs/http.md#status-and-coordinates`).

use std::sync::Arc;
use std::time::Duration;

use chrono::SecondsFormat;
use http::StatusCode;
use serde_json::{Value, json};
use tidings_core::Status;
use tidings_replica::Role;

use super::agent::VERSION;
use super::api::ConsulApi;
use crate::store::StoreError;
use crate::store::health::{ReplicaReport, ReplicaRow};
use crate::util::{duration, env};
use crate::web::request::Request;
use crate::web::response::{Body, Response};

pub(super) async fn configuration(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let report = report(api, request.params.consistency().map_err(Response::bad)? == "stale").await?;
    let servers = servers(api, &report, |row| json!({"Node": row.node, "ProtocolVersion": "3"}));
    Ok(Response::json(json!({"Servers": servers, "Index": report.leader_status.membership_position})))
}

pub(super) async fn health(api: &ConsulApi, _: &Request) -> Result<Response, Response> {
    let (report, view) = (report(api, false).await?, api.control.node().view());
    let servers = servers(api, &report, |row| {
        let contact = row.contact.unwrap_or_default();
        // The number comes from another member.
        let stable_since = env::now() - Duration::from_millis(contact.stable_ms.min(1 << 40));
        json!({
            "Name": row.node,
            "SerfStatus": view.get(&row.node).map_or(Status::None, |it| it.status()).to_string(),
            "Version": VERSION,
            "LastContact": duration::format(Duration::from_millis(contact.silence_ms)),
            "LastTerm": row.term.unwrap_or(0),
            "LastIndex": row.position.unwrap_or(0),
            "Healthy": row.is_current,
            "StableSince": stable_since.to_rfc3339_opts(SecondsFormat::Secs, true),
        })
    });
    let status = if report.is_healthy() { StatusCode::OK } else { StatusCode::TOO_MANY_REQUESTS };
    let body = json!({"Healthy": report.is_healthy(), "FailureTolerance": report.failure_tolerance, "Servers": servers});
    Ok(Response { status, ..Response::json(body) })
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
fn servers(api: &ConsulApi, report: &ReplicaReport, describe: impl Fn(&ReplicaRow) -> Value) -> Vec<Value> {
    let (catalog, view) = (api.catalog.snapshot(), api.control.node().view());
    let server = |row: &ReplicaRow| {
        let mut server = describe(row);
        server["ID"] = catalog.node(&row.node).and_then(|it| it.info()).map_or("", |info| &info.id).into();
        server["Address"] = view.get(&row.node).map(|it| it.addr().to_string()).unwrap_or_default().into();
        server["Leader"] = (report.leader.as_ref() == Some(&row.node)).into();
        server["Voter"] = row.is_voter.into();
        server
    };
    report.replicas.iter().filter(|it| it.is_voter || it.role == Some(Role::Learner)).map(server).collect()
}
