//! `/v1/snapshot`: backup and restore of the store (`adapters/agent/docs/store-reference.md#backup-and-restore`).

use std::sync::Arc;

use http::{Method, StatusCode};
use serde_json::json;

use super::call::Call;
use crate::log::Log;
use crate::store::ApiError;
use crate::store::backup::archive::{self, ArchiveError};
use crate::store::backup::{RestoreReport, last, offload};
use crate::store::forward::replica_reads::OWN_COPY;
use crate::store::{StoreBackend, StoreError};
use crate::util::{env, task};
use crate::web::paths::not_allowed;
use crate::web::request::Request;
use crate::web::response::{Body, GZIP, Response};

pub(super) async fn snapshot(call: &Call<'_>, request: &Request) -> Result<Response, ApiError> {
    match request.method {
        Method::GET => save(call, request).await,
        Method::PUT => restore(call, request).await,
        _ => Err(not_allowed(request, "OPTIONS,GET,PUT").into()),
    }
}

async fn save(call: &Call<'_>, request: &Request) -> Result<Response, ApiError> {
    let store = call.backend;
    let working = Arc::clone(&call.agent.snapshots.working).lock_owned().await;
    // An agent asks for this replica's copy only after the leader has failed it.
    let is_stale = request.params.has(OWN_COPY);
    let backup = store.backup(is_stale).await?;
    let (index, datacenter) = (backup.index, call.agent.datacenter.clone());
    let (file, _working) =
        offload(move || (archive::write(&backup, &datacenter, env::now()), working)).await?;
    let file = file?;
    // A copy of unknown age must not silence the alert for missing backups.
    if !is_stale {
        last::record(call.agent.catalog.node(), &call.agent.log).await;
    }
    Ok(Response::indexed(index, Body::Other(GZIP, file.into())))
}

async fn restore(call: &Call<'_>, request: &Request) -> Result<Response, ApiError> {
    let store = Arc::clone(call.backend);
    let file = call.agent.snapshots.upload.body(request).await?;
    let is_forced = matches!(request.params.get("force"), Some("" | "true" | "1"));
    let (datacenter, log) = (call.agent.datacenter.clone(), call.agent.log.clone());
    let working = Arc::clone(&call.agent.snapshots.working).lock_owned().await;
    // A separate task, because this one is cancelled when the client or the forwarding agent goes away.
    let task = task::spawn(async move {
        let _working = working;
        let result = restore_file(&store, file, is_forced, &datacenter, &log).await;
        if let Err(error) = &result {
            log.error("store", format_args!("Failed to restore a backup: {error}"));
        }
        result
    });
    task.await.map_err(|error| StoreError::Unknown(error.to_string()))?
}

async fn restore_file(
    store: &StoreBackend,
    file: Vec<u8>,
    is_forced: bool,
    datacenter: &str,
    log: &Log,
) -> Result<Response, ApiError> {
    log.info("store", format_args!("Restoring a backup of {} bytes", file.len()));
    let (backup, origin) = offload(move || archive::read(&file)).await?.map_err(|error| {
        let is_large = matches!(error, ArchiveError::TooLarge(..));
        let status = if is_large { StatusCode::PAYLOAD_TOO_LARGE } else { StatusCode::BAD_REQUEST };
        Response::error(status, error.to_string())
    })?;
    let (index, reached) = (backup.index, store.raise(backup.index).await?);
    if reached < index && !is_forced {
        let message = format!(
            "etcd is at revision {reached} but the backup is at index {index}, so fencing tokens would go backward; \
             nothing was restored. Raise etcd's revision by restoring an etcd snapshot with --bump-revision. \
             Alternatively, reset the highest fencing token recorded by the systems that your locks protect, then \
             restore with -force (over HTTP: ?force)"
        );
        return Err(Response::error(StatusCode::CONFLICT, message).into());
    }
    let report = store.restore(backup).await?;
    let RestoreReport { written, deleted, locked } = report;
    log.info(
        "store",
        format_args!(
            "Restored the backup taken at index {index}: {written} keys written, {deleted} deleted, {locked} skipped \
             because they are locked"
        ),
    );
    let mut response = json!(report);
    if let Some(warning) = origin.datacenter_warning(datacenter) {
        log.warn("store", format_args!("Datacenter mismatch: {warning}"));
        response["RestoredInto"] = datacenter.into();
    }
    Ok(Response::json(response))
}
