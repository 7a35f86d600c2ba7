//! The rights for prepared queries, which are JSON as the API shows them. Executing one needs no right: it finds what
//! its caller may see.

use serde_json::Value;

use crate::access::{Caller, Denied, Level, Resource};
use crate::lookup::template::is_template;
use crate::web::answer::Answer;

fn name_of(query: &Value) -> &str {
    query["Name"].as_str().unwrap_or_default()
}

fn has_token(query: &Value) -> bool {
    query["Token"].as_str().is_some_and(|token| !token.is_empty())
}

/// Judges a query that is to be stored.
///
/// # Errors
/// The client lacks the right, or the query has a secret.
pub(in crate::consul) fn require_new(caller: &Caller, query: &Value) -> Result<(), Answer> {
    // A template answers for all names that begin with its own.
    match is_template(query) {
        true => caller.require_all(Level::Write, Resource::Query, name_of(query))?,
        false => caller.require(Level::Write, Resource::Query, name_of(query))?,
    }
    if has_token(query) && caller.is_enforced() {
        let message =
            "a prepared query takes no Token, which would be stored: it runs with the rights of its caller";
        return Err(Answer::bad(message));
    }
    Ok(())
}

/// Judges the stored query that the client has named by `id`, if there is one.
///
/// # Errors
/// The client lacks the right.
pub(in crate::consul) fn require(
    caller: &Caller,
    level: Level,
    query: Option<&Value>,
    id: &str,
) -> Result<(), Denied> {
    caller.require_by_id(level, Resource::Query, query.map(name_of), id)
}

/// A query as this client is shown it; `None`: it is hidden. One from before the rules may have a secret.
pub(in crate::consul) fn shown(caller: &Caller, mut query: Value) -> Option<Value> {
    if has_token(&query) && caller.is_enforced() {
        query["Token"] = "<hidden>".into();
    }
    caller.sees(Resource::Query, name_of(&query)).then_some(query)
}
