//! The rights for prepared queries. Executing one needs no right: it finds what
//! its caller may see.

use tidings_agent_access::{Caller, Denied, Level, Resource};
use tidings_agent_member::lookup::query::PreparedQuery;
use tidings_agent_web::response::Response;

/// Authorizes a query that is to be stored.
///
/// # Errors
/// The client lacks the right, or the query has a secret.
pub(in crate::consul) fn require_new(caller: &Caller, query: &PreparedQuery) -> Result<(), Response> {
    // A template answers for all names that begin with its own.
    match query.is_template() {
        true => caller.require_all(Level::Write, Resource::Query, &query.name)?,
        false => caller.require(Level::Write, Resource::Query, &query.name)?,
    }
    if !query.token.is_empty() && caller.is_enforced() {
        let message = "a prepared query cannot include a Token, because the secret would be stored: omit Token, and \
            the query will run with the caller's permissions";
        return Err(Response::bad(message));
    }
    Ok(())
}

/// Authorizes the stored query that the client has named by `id`, if there is one.
///
/// # Errors
/// The client lacks the right.
pub(in crate::consul) fn require(
    caller: &Caller,
    level: Level,
    query: Option<&PreparedQuery>,
    id: &str,
) -> Result<(), Denied> {
    caller.require_by_id(level, Resource::Query, query.map(|query| &*query.name), id)
}

/// A query as this client is shown it; `None`: it is hidden. One from before the rules may have a secret.
pub(in crate::consul) fn shown(caller: &Caller, mut query: PreparedQuery) -> Option<PreparedQuery> {
    if caller.is_enforced() {
        query.hide_token();
    }
    caller.sees(Resource::Query, &query.name).then(|| query.into_client_form())
}
