//! Passes a large response on as fast as its client reads it, so that neither agent holds all of it.
//!
//! A read names the largest response that it accepts in one message. The store host answers a larger one with only its
//! headers and the status [`REFERRAL`]. The agent then repeats the read to open a dedicated channel. Each part on that
//! channel starts with a byte that says whether the response is complete. The first part has the response without its
//! body. Agents up to version 0.3.0 ignore the limit, and name none.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use tidings_agent_runtime::task;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_web::chunks::{Chunks, CutOff};
use tidings_agent_web::params::Params;
use tidings_agent_web::response::{Body, JSON, Response, TEXT};
use tidings_core::requests::RequestError;
use tidings_tokio::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::errors::lost;
use super::last_known::ENTRY_BYTES_MAX;
use super::message::{content, read_answer, write_answer};
use crate::request::{ACL, StoreRequest, Subject};
use crate::tls::{Channel, PART_MAX, Reply, StoreTls};
use crate::types::StoreError;

/// The parameter with the size of the largest response that may be sent in one message.
pub(crate) const INLINE: &str = "store-inline";
/// The parameter of a request that opens a dedicated channel.
pub(crate) const DOWNLOAD: &str = "store-download";
pub(super) const REFERRAL: StatusCode = StatusCode::SEE_OTHER;

const INLINE_BYTES: usize = 1 << 20;
/// Downloads that an agent forwards at a time. Further ones wait for [`QUEUE_TIME`].
pub const DOWNLOADS_MAX: u16 = 32;
/// Downloads that the store host serves at a time.
pub const SERVED_MAX: u16 = 256;
const QUEUE_TIME: Duration = Duration::from_secs(60);
/// A client that reads nothing for this long gives its channel to the next one.
const STALL_MAX: Duration = Duration::from_secs(300);
const MORE: u8 = 0;
const END: u8 = 1;

/// Adds [`INLINE`] if the request may have a large response, and can be repeated.
pub(super) fn with_limit(params: Params, request: &StoreRequest<'_>, is_cached: bool) -> Params {
    let is_listing = match &request.subject {
        Subject::Keys => request.kind.is_read() && (params.has("recurse") || params.has("keys")),
        Subject::Snapshot => request.kind.is_read(),
        Subject::Transaction(parsed) => matches!(&**parsed, Ok(it) if !it.writes),
        Subject::Other => request.kind.is_read() && request.http.path.starts_with(ACL),
        _ => false,
    };
    if !is_listing {
        return params;
    }
    // Clients share a watched response, and it is kept for outages.
    params.with(INLINE, if is_cached { ENTRY_BYTES_MAX } else { INLINE_BYTES })
}

pub(crate) fn limit(params: &Params) -> usize {
    params.get(INLINE).and_then(|text| text.parse().ok()).unwrap_or(usize::MAX)
}

/// Encodes a response as one message, or a referral if its body is chunked and has more than `bytes_max`.
pub async fn encode(response: Response, bytes_max: usize) -> Bytes {
    let mut response = response.buffered(bytes_max).await;
    if matches!(response.body, Body::Chunked(..)) {
        (response.status, response.body) = (REFERRAL, Body::Empty);
    }
    bulk::run_if(response.body.exceeds(4 * bulk::BYTES), || write_answer(response)).await
}

/// Sends a response on a dedicated channel.
pub(crate) async fn send(mut response: Response, reply: Reply) -> Result<(), CutOff> {
    // The data may have shrunk since the referral.
    let (kind, mut chunks) = match response.body {
        Body::Chunked(kind, chunks) => (kind, *chunks),
        other => {
            let (kind, bytes) = content(other);
            (kind, Chunks::of(bytes))
        }
    };
    response.body = Body::Other(kind, Bytes::new());
    let mut channel = reply.upgrade();
    write(&mut channel, MORE, &write_answer(response)).await?;
    loop {
        let chunk = task::select! {
            chunk = chunks.next() => chunk?,
            event = channel.next() => event.map(|_| Some(Bytes::new())).map_err(|_| CutOff)?,
        };
        let Some(chunk) = chunk else { break };
        for piece in chunk.chunks(PART_MAX - 1) {
            write(&mut channel, MORE, piece).await?;
        }
    }
    write(&mut channel, END, &[]).await?;
    channel.closed().await;
    Ok(())
}

async fn write(channel: &mut Channel, mark: u8, bytes: &[u8]) -> Result<(), CutOff> {
    channel.write_marked(mark, bytes).await.map_err(|_| CutOff)
}

/// `None`: the response is complete.
async fn receive(channel: &mut Channel) -> Result<Option<Bytes>, CutOff> {
    loop {
        let Some(part) = channel.next().await.map_err(|_| CutOff)? else { continue };
        channel.confirm();
        return match &part[..] {
            [MORE, ..] => Ok(Some(part.slice(1..))),
            [END] => Ok(None),
            _ => Err(CutOff),
        };
    }
}

/// Waits until this agent may start another download.
pub(super) async fn permit(permits: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, StoreError> {
    let busy = "this agent is forwarding too many large reads; try again when some have finished";
    timeout(QUEUE_TIME, Arc::clone(permits).acquire_owned())
        .await
        .ok()
        .and_then(Result::ok)
        .ok_or_else(|| StoreError::Busy(busy.to_owned()))
}

/// Sends a request that has [`DOWNLOAD`], and returns as soon as its response has started.
pub(super) async fn open(
    node: &Handle,
    tls: &StoreTls,
    host: &str,
    request: Bytes,
    permit: OwnedSemaphorePermit,
) -> Result<Response, RequestError> {
    let mut channel = tls.open(node, host, request).await?;
    let head = receive(&mut channel).await.ok().flatten().and_then(|head| read_answer(&head).ok());
    let mut response = head.ok_or_else(|| lost(host, CutOff))?;
    let kind = match response.body {
        Body::Written(_) => JSON,
        Body::Other(kind, _) => kind,
        Body::Text(_) => TEXT,
        _ => return Ok(response),
    };
    let chunks = Chunks::spawn(async move |sink| {
        let _permit = permit;
        while let Some(piece) = receive(&mut channel).await? {
            timeout(STALL_MAX, sink.send(piece)).await.map_err(|_| CutOff)??;
        }
        Ok(())
    });
    response.body = Body::Chunked(kind, Box::new(chunks));
    Ok(response)
}
