//! Forwards a body that exceeds a request between members, as that of a restore does.
//!
//! Each part is the client's request with a slice of the body and the parameters `upload`, `offset` and `size`. The agent
//! with the store answers 202 to all but the last, which it handles as the complete request.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::StatusCode;
use tidings_agent_access::Credentials;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::uuid;
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tokio::time::{Instant, sleep_until};

use super::message::{read_answer, write_request_as};
use super::send::{Failure, Progress};
use super::{Forwarder, Outgoing, Reply, StoreHost};
use crate::backup::limits::FILE_BYTES_MAX;
use crate::request::{Kind, StoreRequest};
use crate::types::StoreError;

/// Bytes of a part. A request between members holds 1.5 MiB.
const PART_BYTES: usize = 1 << 20;
/// An upload is dropped after this time without a part.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Whether a request must be sent in parts.
pub(super) fn has_parts(request: &StoreRequest<'_>) -> bool {
    request.is_snapshot() && !request.kind.is_read() && request.http.body.len() > PART_BYTES
}

impl Forwarder {
    /// Sends the parts that earlier attempts have not. Returns the response to the last, or to the first that is refused.
    pub(super) async fn send_in_parts(
        &self,
        host: &StoreHost,
        request: &StoreRequest<'_>,
        params: &Params,
        credentials: Credentials,
        progress: &mut Progress,
    ) -> Reply {
        let (id, mut offset) = match progress.upload.take() {
            Some(upload) => upload,
            None => (
                uuid::random().map_err(|error| Failure::Final(StoreError::NotTaken(error.to_string())))?,
                0,
            ),
        };
        let (http, size) = (&request.http, request.http.body.len());
        let params = params.clone().without(&["upload", "offset", "size"]);
        let params = params.with("upload", &id).with("size", size);
        // A clone would copy the whole body.
        let mut part = Request::of_agent(http.method.clone(), http.path.clone());
        part.as_text = http.as_text;
        loop {
            progress.upload = Some((id.clone(), offset));
            let end = size.min(offset + PART_BYTES);
            part.body = http.body[offset..end].to_vec();
            let message = write_request_as(&part, &params.clone().with("offset", offset), credentials);
            // Any part but the last changes no key, and can be repeated like a read.
            let kind = if end == size { Kind::Write } else { Kind::Read };
            let reply = self.send(Outgoing::new(host, request, message, kind, progress), None).await?;
            if end == size || !read_answer(&reply).is_ok_and(|answer| answer.status == StatusCode::ACCEPTED) {
                return Ok(reply);
            }
            progress.restart_deadline();
            offset = end;
        }
    }
}

/// The one upload that this agent is receiving.
#[derive(Default)]
pub(crate) struct UploadSlot(Arc<Mutex<Option<Upload>>>);

struct Upload {
    id: String,
    bytes: Vec<u8>,
    deadline: Instant,
}

impl UploadSlot {
    /// The complete body of a request, which may be the last part of an upload.
    ///
    /// # Errors
    /// The response to any other part: 202, or a refusal.
    pub(crate) async fn body(&self, request: &Request) -> Result<Vec<u8>, Response> {
        if let Some(id) = request.params.get("upload") {
            return self.add_part(id, request);
        }
        // One large copy would delay other requests.
        let mut body = Vec::with_capacity(request.body.len());
        for part in request.body.chunks(PART_BYTES) {
            body.extend_from_slice(part);
            tokio::task::yield_now().await;
        }
        Ok(body)
    }

    fn add_part(&self, id: &str, request: &Request) -> Result<Vec<u8>, Response> {
        let number =
            |name| request.params.get(name)?.parse::<usize>().ok().filter(|it| *it <= FILE_BYTES_MAX);
        let range = number("offset").zip(number("size"));
        let Some((offset, size)) = range.filter(|(offset, size)| offset + request.body.len() <= *size) else {
            return Err(Response::bad(format!(
                "invalid upload part: 'offset' plus the part's length must not exceed 'size', which can be at most \
                 {FILE_BYTES_MAX} bytes"
            )));
        };
        let (mut slot, deadline) = (lock(&self.0), Instant::now() + PAUSE_MAX);
        if slot.is_none() && offset == 0 {
            *slot = Some(Upload { id: id.to_owned(), bytes: Vec::new(), deadline });
            task::spawn(expire(Arc::clone(&self.0), id.to_owned()));
        }
        let Some(upload) = slot.as_mut().filter(|upload| upload.id == id && offset <= upload.bytes.len())
        else {
            return Err(if offset == 0 {
                busy()
            } else {
                Response::refused("the upload was interrupted and nothing has changed; run the restore again")
            });
        };
        // A repeated part is there already.
        if offset == upload.bytes.len() {
            upload.bytes.extend_from_slice(&request.body);
        }
        upload.deadline = deadline;
        let complete = slot.take_if(|upload| upload.bytes.len() >= size);
        complete.map(|upload| upload.bytes).ok_or_else(|| Response::new(StatusCode::ACCEPTED, Body::Empty))
    }
}

/// The response to a second upload.
pub(crate) fn busy() -> Response {
    StoreError::Busy("another restore is in progress; try again when it has finished".to_owned()).into()
}

/// Drops an upload whose sender has stopped.
async fn expire(slot: Arc<Mutex<Option<Upload>>>, id: String) {
    loop {
        let deadline = {
            let mut slot = lock(&slot);
            slot.take_if(|upload| upload.deadline <= Instant::now());
            slot.as_ref().filter(|upload| upload.id == id).map(|upload| upload.deadline)
        };
        let Some(deadline) = deadline else { return };
        sleep_until(deadline).await;
    }
}
