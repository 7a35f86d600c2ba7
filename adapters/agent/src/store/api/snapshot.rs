//! `/v1/snapshot`: backup and restore of the store (`adapters/agent/docs/store-reference.md#backup-and-restore`).

use std::sync::Arc;

use chrono::Utc;
use http::{Method, StatusCode};
use serde_json::json;

use crate::consul::api::ConsulApi;
use crate::consul::unsupported;
use crate::log::Log;
use crate::store::backup::archive::{self, ArchiveError};
use crate::store::backup::{RestoreReport, last, offload};
use crate::store::{StoreBackend, StoreError};
use crate::util::task;
use crate::web::paths::not_allowed;
use crate::web::request::Request;
use crate::web::response::{Body, GZIP, Response};

pub(crate) async fn snapshot(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    match request.method {
        Method::GET => save(api).await,
        Method::PUT => restore(api, request).await,
        _ => Err(not_allowed(request, "OPTIONS,GET,PUT")),
    }
}

async fn save(api: &ConsulApi) -> Result<Response, Response> {
    let store = api.store_backend()?;
    let working = Arc::clone(&api.snapshots.working).lock_owned().await;
    let backup = store.backup().await?;
    let (index, datacenter) = (backup.index, api.registry.datacenter.clone());
    let (file, _working) =
        offload(move || (archive::write(&backup, &datacenter, Utc::now()), working)).await?;
    let file = file?;
    last::record(api.control.node(), api.control.log()).await;
    Ok(Response::indexed(index, Body::Other(GZIP, file.into())))
}

async fn restore(api: &ConsulApi, request: &Request) -> Result<Response, Response> {
    let store = api.store_backend.clone().ok_or_else(|| unsupported::store(api))?;
    let file = api.snapshots.upload.body(request).await?;
    let is_forced = matches!(request.params.get("force"), Some("" | "true" | "1"));
    let (datacenter, log) = (api.registry.datacenter.clone(), api.control.log().clone());
    let working = Arc::clone(&api.snapshots.working).lock_owned().await;
    // A separate task, because this one is cancelled when the client or the forwarding agent goes away.
    let task = task::spawn(async move {
        let _working = working;
        let result = restore_file(&store, file, is_forced, &datacenter, &log).await;
        if let Err(Response { body: Body::Text(why), .. }) = &result {
            log.error("store", format_args!("Failed to restore a backup: {}", why.trim_end()));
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
) -> Result<Response, Response> {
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
        return Err(Response::error(StatusCode::CONFLICT, message));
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
