//! `/v1/kv/...`: keys and values, and locks on them (`adapters/agent/docs/http.md#store`).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::{Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde::Serialize;
use tidings_agent_access::{Caller, Level, Resource};
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_web::audit::mark_hidden;
use tidings_agent_web::params::Params;
use tidings_agent_web::paths::{cleaned, moved, not_allowed};
use tidings_agent_web::request::{Head, Request};
use tidings_agent_web::response::{self, Body, Response};
use tidings_agent_web::{EncodedJson, Limits};
use tidings_core::store::{Condition, Entry, Failure, Operation, SessionId};

use super::authorize::{self, Visible};
use super::call::Call;
use super::listing::{Form, Listing, is_shown};
use crate::ApiError;
use crate::reads::Entries;
use crate::request::{KEYS, TRANSACTION};
use crate::transaction::NO_UUID;
use crate::{PAGE_BYTES, ReadResult, ReadTarget, page_size};

pub(super) async fn kv(call: &Call<'_>, request: &Request) -> Result<Response, ApiError> {
    let key = key_of(request)?;
    match request.method {
        Method::GET => get(call, request, key).await,
        Method::PUT => put(call, request, key).await,
        Method::DELETE => delete(call, request, key).await,
        _ => Err(not_allowed(request, "OPTIONS,GET,PUT,DELETE").into()),
    }
}

/// The key or prefix in the path of a request.
fn key_of(request: &Request) -> Result<Bytes, Response> {
    let path = request.path.strip_prefix(KEYS).unwrap_or_default();
    if !is_escaped_well(path) {
        return Err(Response::bad(
            "invalid URL escape in the path: '%' must be followed by two hexadecimal digits",
        ));
    }
    if let Some(clean) = hidden(&request.path).and_then(|path| cleaned(&path)) {
        return Err(moved(request, clean));
    }
    Ok(percent_decode_str(path).collect::<Vec<u8>>().into())
}

/// What a blocking read waits for. `None`: the read is going to fail, so it must not wait.
pub(crate) fn watch_target(request: &Request, caller: &Caller) -> Option<ReadTarget> {
    request.params.consistency().ok().filter(|_| request.path.starts_with(KEYS) && !caller.is_rejected())?;
    let (visible, what) = select(&request.params, caller, &key_of(request).ok()?).ok()?;
    Some(visible.target(what))
}

/// Authorizes a read, and returns what it asks for.
fn select(params: &Params, caller: &Caller, key: &Bytes) -> Result<(Visible, ReadTarget), Response> {
    if params.has("keys") {
        Ok((Visible::below(caller, key), ReadTarget::Names(key.clone())))
    } else if params.has("recurse") {
        Ok((Visible::below(caller, key), ReadTarget::Prefix(key.clone())))
    } else if key.is_empty() {
        Err(Response::bad("Missing key name"))
    } else {
        caller.require(Level::Read, Resource::Key, key)?;
        Ok((Visible::All, ReadTarget::Key(key.clone())))
    }
}

/// The path with its slashes and dots unescaped, if any is escaped: they count like others.
fn hidden(path: &str) -> Option<String> {
    let found = |code: &str| path.contains(code);
    let any = found("%2F") || found("%2f") || found("%2E") || found("%2e");
    any.then(|| path.replace("%2F", "/").replace("%2f", "/").replace("%2E", ".").replace("%2e", "."))
}

fn is_escaped_well(path: &str) -> bool {
    let digits = |after: &str| after.len() >= 2 && after.as_bytes()[..2].iter().all(u8::is_ascii_hexdigit);
    path.split('%').skip(1).all(digits)
}

/// Refuses a body that is too large for the store, before it is read.
pub fn refuse_body(head: &Head<'_>, limits: Limits) -> Option<Response> {
    if !head.path.starts_with(KEYS) && head.path != TRANSACTION {
        return None;
    }
    let length: u64 = head.headers.get(http::header::CONTENT_LENGTH)?.to_str().ok()?.parse().ok()?;
    (length > limits.body_max as u64).then(|| {
        let message = format!("Request body({length} bytes) too large, max size: {} bytes.", limits.body_max);
        Response::error(StatusCode::PAYLOAD_TOO_LARGE, message).with("connection", "close")
    })
}

/// A JSON response with the index header.
pub(crate) fn with_index(index: u64, list: &impl Serialize) -> Response {
    Response::indexed(index.max(1), Body::Written(EncodedJson::new(response::written(list))))
}

async fn get(call: &Call<'_>, request: &Request, key: Bytes) -> Result<Response, ApiError> {
    let (params, caller) = (&request.params, call.caller);
    let (keys, recurse) = (params.has("keys"), params.has("recurse"));
    let (visible, what) = select(params, caller, &key)?;
    if let Some(cursor) = params.get("page").filter(|_| recurse && !keys) {
        let answer = Box::pin(page(call, request, visible, key.clone(), cursor)).await?;
        return Ok(mark_hidden(caller, &[Resource::Key], &key, answer));
    }
    let (index, entries) = call.list(params, visible.target(what)).await?;
    if params.has("raw")
        && !recurse
        && !keys
        && let Some(entry) = entries.iter().find(|it| is_shown(it))
    {
        let answer = Response::indexed(index.max(1), Body::Other("text/plain", entry.value.clone()));
        // A browser must not execute stored content.
        return Ok(answer
            .with("x-content-type-options", "nosniff")
            .with("content-security-policy", "sandbox"));
    }
    let separator = params.get("separator").unwrap_or_default().to_owned();
    let form = if keys { Form::Names { prefix_len: key.len(), separator } } else { Form::Entries };
    let mut answer = indexed(index, Listing::new(caller, visible, form).respond(call, vec![entries]).await);
    // As in Consul, the root always exists for `?keys`.
    if matches!(&answer.body, Body::Written(json) if json.plain() == "[]") && !(keys && key.is_empty()) {
        (answer.status, answer.body) = (StatusCode::NOT_FOUND, Body::Empty);
    }
    Ok(if keys || recurse { mark_hidden(caller, &[Resource::Key], &key, answer) } else { answer })
}

fn indexed(index: u64, Response { status, body, .. }: Response) -> Response {
    Response { status, ..Response::indexed(index.max(1), body) }
}

/// One page of the entries below a prefix, and the cursor of the next one.
async fn page(
    call: &Call<'_>,
    request: &Request,
    visible: Visible,
    prefix: Bytes,
    cursor: &str,
) -> Result<Response, ApiError> {
    let invalid = |_| {
        Response::bad(
            "the page parameter must be either empty or the X-Tidings-Next-Page value from the previous \
            response",
        )
    };
    let from = URL_SAFE_NO_PAD.decode(cursor).map_err(invalid)?.into();
    let is_full = |entries: &[Entry]| entries.iter().map(page_size).sum::<usize>() >= PAGE_BYTES;
    let target = |from| visible.target(ReadTarget::Page { prefix: prefix.clone(), from });
    let ReadResult { index, entries: mut read, .. } = call.read(&request.params, target(from)).await?;
    let mut entries = Vec::new();
    // Hidden keys do not fill a page: the cursor would show the beginning of one.
    loop {
        let rest = read.last().filter(|_| is_full(&read)).map(|last| [&last.key[..], &[0]].concat());
        visible.retain(call.caller, &mut read);
        entries.append(&mut read);
        let Some(from) = rest.filter(|_| !is_full(&entries)) else { break };
        read = call.backend.read(target(from.into()), None, false).await?.entries;
    }
    let mut cursor = None;
    if let (true, [.., last, next]) = (is_full(&entries), &entries[..]) {
        // The shortest cursor between the two: a key may be longer than a URL.
        let shared = last.key.iter().zip(&next.key).take_while(|(a, b)| a == b).count();
        cursor = Some(URL_SAFE_NO_PAD.encode(&next.key[..=shared]));
        entries.pop();
    }
    let answer = Listing::new(call.caller, Visible::All, Form::Page)
        .respond(call, vec![Entries::Copied(entries)])
        .await;
    let answer = indexed(index, answer);
    Ok(match cursor {
        Some(cursor) => answer.with("x-tidings-next-page", cursor),
        None => answer,
    })
}

async fn put(call: &Call<'_>, request: &Request, key: Bytes) -> Result<Response, ApiError> {
    let params = &request.params;
    if key.is_empty() {
        return Err(Response::bad("Missing key name").into());
    }
    call.caller.require(Level::Write, Resource::Key, &key)?;
    refuse_conflicts(params, &["cas", "acquire", "release"])?;
    let flags = number(params, "flags")?.unwrap_or(0);
    let condition = if let Some(index) = number(params, "cas")? {
        Condition::Index(index)
    } else if let Some(text) = params.get("acquire") {
        Condition::Lock(session(text)?.ok_or_else(|| Response::refused(NO_UUID))?)
    } else if let Some(text) = params.get("release") {
        match session(text)? {
            Some(session) => Condition::Unlock(session),
            // An unknown session holds no lock.
            None => return Ok(Response::json(false.into())),
        }
    } else {
        Condition::Always
    };
    write(call, Operation::Put { key, value: request.body.clone().into(), flags, condition }).await
}

async fn delete(call: &Call<'_>, request: &Request, key: Bytes) -> Result<Response, ApiError> {
    let params = &request.params;
    refuse_conflicts(params, &["recurse", "cas"])?;
    if params.has("recurse") {
        return write(call, Operation::DeleteTree { prefix: key }).await;
    }
    if key.is_empty() {
        return Err(Response::bad("Missing key name").into());
    }
    write(call, Operation::Delete { key, index: number(params, "cas")? }).await
}

/// Writes, and reports whether the condition held.
async fn write(call: &Call<'_>, operation: Operation) -> Result<Response, ApiError> {
    authorize::operation(call.caller, &operation)?;
    let failed = call.backend.transact(vec![operation]).await?.err().unwrap_or_default();
    match failed.into_iter().next().map(|failed| failed.failure) {
        None => Ok(Response::json(true.into())),
        Some(
            Failure::SetStale(_)
            | Failure::DeleteStale(_)
            | Failure::Held(_)
            | Failure::NotHeld(_)
            | Failure::LockDelay(_),
        ) => Ok(Response::json(false.into())),
        Some(failure @ Failure::TooLarge { .. }) => {
            Err(Response::error(StatusCode::PAYLOAD_TOO_LARGE, failure.to_string()).into())
        }
        Some(failure) => Err(Response::refused(failure.to_string()).into()),
    }
}

/// Parses a session parameter; `None` if no session can have this ID.
fn session(text: &str) -> Result<Option<SessionId>, Response> {
    if text.is_empty() { Err(Response::refused("missing session")) } else { Ok(text.parse().ok()) }
}

/// Parses an integer parameter.
pub(crate) fn number(params: &Params, name: &str) -> Result<Option<u64>, Response> {
    let Some(text) = params.get(name) else { return Ok(None) };
    let wrong = |why| Response::refused(format!("strconv.ParseUint: parsing {}: {why}", Quoted(text)));
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(wrong("invalid syntax"));
    }
    text.parse().map(Some).map_err(|_| wrong("value out of range"))
}

/// Refuses a request with more than one of these parameters.
fn refuse_conflicts(params: &Params, names: &[&str]) -> Result<(), Response> {
    if names.iter().filter(|name| params.has(name)).count() < 2 {
        return Ok(());
    }
    Err(Response::bad(format!("Conflicting flags: {}", params.clone().without(&["token"]).sorted())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percent_signs_stand_before_two_digits() {
        for (path, well) in
            [("", true), ("a%2fb%41", true), ("%", false), ("a%ZZ", false), ("a%4", false), ("%25%", false)]
        {
            assert_eq!(is_escaped_well(path), well, "{path}");
        }
    }
}
