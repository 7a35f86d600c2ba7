//! `/v1/txn`: several operations, all or none (`adapters/agent/docs/http.md#store`).

use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidings_agent_access::{Caller, Resource};
use tidings_agent_runtime::threads::bulk;
use tidings_agent_web::paths::not_allowed;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, INDEX, ReadMetadata, Response};

use super::authorize::{self, Visible};
use super::call::Call;
use super::kv::number;
use super::listing::{Form, Listing, is_shown, result_json};
use crate::reads::{Entries, is_large};
use crate::transaction::{InvalidTransaction, KeyStep, Transaction};
use crate::{ApiError, INDEX_MAX};

/// The results of a committed transaction.
#[derive(Default)]
pub struct Committed {
    pub results: Vec<Value>,
    /// The store's index, if the request has raised it with `?above`.
    reached: Option<u64>,
}

impl Committed {
    /// Reads the store host's response.
    pub(crate) fn decode(response: Response) -> Result<Committed, Response> {
        let reached = response.number(INDEX);
        Ok(Committed { results: response.decode::<Outcome>()?.results.unwrap_or_default(), reached })
    }

    pub fn into_response(self, writes: bool) -> Response {
        let response = Outcome { results: Some(self.results), errors: None }.into_response(writes);
        match self.reached {
            Some(index) => response.with(INDEX, index),
            None => response,
        }
    }
}

pub(super) async fn txn(
    call: &Call<'_>,
    request: &Request,
    parsed: &Result<Transaction, InvalidTransaction>,
) -> Result<Response, ApiError> {
    if request.method != Method::PUT {
        return Ok(not_allowed(request, "OPTIONS,PUT"));
    }
    request.params.consistency().map_err(Response::bad)?;
    let transaction = parsed.as_ref().map_err(Response::from)?;
    let (results, reached) = execute(call, request, transaction).await?;
    let frame = Outcome { results: Some(Vec::new()), errors: None }.into_json(transaction.writes);
    let visible = if call.caller.is_enforced() { Visible::Part } else { Visible::All };
    let listing = Listing::new(call.caller, visible, Form::Results).inside(response::written(&frame));
    Ok(reached
        .into_iter()
        .fold(listing.respond(call, results).await, |response, index| response.with(INDEX, index)))
}

/// Authorizes and applies the operations on keys.
pub(crate) async fn commit(
    call: &Call<'_>,
    request: &Request,
    transaction: &Transaction,
) -> Result<Committed, ApiError> {
    let (results, reached) = execute(call, request, transaction).await?;
    let is_large = is_large(results.iter().flat_map(Entries::iter));
    let encode = move || {
        results
            .iter()
            .flat_map(Entries::iter)
            .filter(|it| is_shown(it) && call.caller.sees(Resource::Key, &it.key))
            .map(result_json)
            .collect()
    };
    Ok(Committed { results: bulk::run_if(is_large, encode).await, reached })
}

/// Also returns the store's index, if the request has raised it.
async fn execute(
    call: &Call<'_>,
    request: &Request,
    transaction: &Transaction,
) -> Result<(Vec<Entries>, Option<u64>), ApiError> {
    let (keys, denied) = authorize_keys(call.caller, transaction);
    if !denied.is_empty() {
        return Err(failure(denied.into_iter(), transaction.writes).into());
    }
    let reached = match number(&request.params, "above")? {
        None => None,
        Some(above) if above <= INDEX_MAX => {
            authorize::raise(call, above).await?;
            Some(call.backend.raise(above).await?)
        }
        Some(above) => {
            return Err(
                Response::bad(format!("above={above} is too large; the maximum is {INDEX_MAX}")).into()
            );
        }
    };
    let or_empty: Vec<usize> = (0..keys.len()).filter(|index| keys[*index].or_empty).collect();
    let operations = keys.iter().map(|step| step.operation.clone()).collect();
    let entries = call.backend.execute(operations, or_empty).await?.map_err(|failed| {
        failure(failed.into_iter().map(|it| (keys[it.at].at, it.failure.to_string())), transaction.writes)
    })?;
    Ok((entries, reached))
}

/// Returns the operations to run, without the reads of hidden keys, and the position and reason of each denied one.
pub(crate) fn authorize_keys<'a>(
    caller: &Caller,
    transaction: &'a Transaction,
) -> (Vec<&'a KeyStep>, Vec<(usize, String)>) {
    let (mut allowed, mut denied) = (Vec::new(), Vec::new());
    for step in &transaction.keys {
        match authorize::operation(caller, &step.operation) {
            Ok(is_visible) => allowed.extend(is_visible.then_some(step)),
            Err(reason) => denied.push((step.at, reason.to_string())),
        }
    }
    (allowed, denied)
}

/// The body of the response to a transaction.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Outcome {
    results: Option<Vec<Value>>,
    errors: Option<Vec<Value>>,
}

impl Outcome {
    fn into_response(self, writes: bool) -> Response {
        Response::json(self.into_json(writes))
    }

    fn into_json(self, writes: bool) -> Value {
        if writes { json!(self) } else { json!(ReadMetadata::of(self, "")) }
    }
}

/// The response to a failed transaction, with the position and reason of each failed operation.
pub fn failure(failed: impl Iterator<Item = (usize, String)>, writes: bool) -> Response {
    let errors = Some(failed.map(|(at, what)| json!({ "OpIndex": at, "What": what })).collect());
    Response { status: StatusCode::CONFLICT, ..Outcome { results: None, errors }.into_response(writes) }
}
