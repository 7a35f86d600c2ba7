//! Deletes expired tokens, and what deleted auth methods have left behind. Those records have already stopped working.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_access::Caller;
use tidings_agent_runtime::{env, task};
use tidings_agent_store::{ApiError, StoreBackend};
use tokio::time::sleep;

use crate::call::{Call, Shared, retried};
use crate::draft::Error;
use crate::model::{BindingRule, Record, Token};
use crate::records::Records;

const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Seconds between two scans of all tokens.
const SCAN_INTERVAL: u64 = 5 * 60;
/// Records per transaction, and the pause after one. At this rate, agents keep up with the list of changes.
const BATCH: usize = 32;
const PAUSE: Duration = Duration::from_millis(200);

/// Runs until it is aborted.
pub(crate) async fn run(shared: &Shared) {
    loop {
        let error = shared.store.while_serving(|backend| serve(shared, backend)).await;
        shared.store.context().log.debug("access", format_args!("Failed to delete expired tokens: {error}"));
    }
}

async fn serve(shared: &Shared, backend: &StoreBackend) -> Result<Infallible, ApiError> {
    loop {
        sleep(CHECK_INTERVAL).await;
        if shared.store.context().gate.has_api() {
            let call = Call::new(shared, backend, Caller::default());
            if let Some(methods) = retried(|| task::boxed(claim(&call))).await? {
                sweep::<BindingRule>(&call).await?;
                sweep::<Token>(&call).await?;
                if methods > 0 {
                    retried(|| task::boxed(finish(&call, methods))).await?;
                }
            }
        }
    }
}

/// Records the start of a scan that is due, so that the other agents on etcd skip it. Returns the number of deleted methods.
async fn claim(call: &Call<'_>) -> Result<Option<usize>, Error> {
    let (mut draft, now) = (call.draft().await?, env::now().timestamp());
    let methods = draft.state.deleted_methods;
    if draft.state.expiring + methods == 0 || now.abs_diff(draft.state.cleaned_at) < SCAN_INTERVAL {
        return Ok(None);
    }
    draft.state.cleaned_at = now;
    draft.commit().await.map(|_| Some(methods))
}

async fn finish(call: &Call<'_>, methods: usize) -> Result<u64, Error> {
    let mut draft = call.draft().await?;
    draft.state.deleted_methods = draft.state.deleted_methods.saturating_sub(methods);
    draft.commit().await
}

async fn sweep<T: Record>(call: &Call<'_>) -> Result<(), ApiError> {
    let (mut records, mut cursor, mut dead) = (Records::open(call.backend).await?, Bytes::new(), Vec::new());
    while let Some(page) = records.page::<T>(&mut cursor).await? {
        for record in page {
            if !records.is_live(&record).await? {
                dead.push(record.id().to_owned());
            }
        }
    }
    drop(records);
    for ids in dead.chunks(BATCH) {
        retried(|| task::boxed(delete::<T>(call, ids))).await?;
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn delete<T: Record>(call: &Call<'_>, ids: &[String]) -> Result<u64, Error> {
    let mut draft = call.draft().await?;
    for id in ids {
        // The ID may have been reused since the scan.
        if let Some(record) = draft.records.stored::<T>(id).await?
            && !draft.records.is_live(&record).await?
        {
            draft.delete(&record).await?;
        }
    }
    draft.commit().await
}
