//! The HTTP fuzz targets: request bodies, query strings, and events from other agents.

use std::time::Duration;

use serde_json::Value;
use tidings_agent_catalog::decode::Fields;
use tidings_agent_catalog::filter::{Filter, selectors};
use tidings_agent_catalog::registration::{Allowed, lone_check, own_service};
use tidings_agent_store::api::session::{self, New};
use tidings_agent_store::transaction;
use tidings_agent_web::params::{Params, argument};

use super::agent::services;
use super::catalog::{coordinates, registration};
use super::{event_log, query as prepared};

/// Fuzzes a request body. The low three bits of the first byte select the endpoint; the fifth bit selects the store's.
pub fn body(bytes: &[u8]) {
    let Some((&call, body)) = bytes.split_first() else { return };
    if call & 16 != 0 {
        match call % 8 {
            0 => {
                if let Ok(New { session, is_lease, .. }) = session::read(body) {
                    let least = Duration::from_millis(if is_lease { 500 } else { 10_000 });
                    assert!(session.ttl.is_zero() || session.ttl >= least, "{:?}", session.ttl);
                }
            }
            _ => drop(transaction::read(body)),
        }
        return;
    }
    let allowed = Allowed { scripts: call & 8 != 0, ..Allowed::default() };
    let fields = || Fields::parse(body);
    match call % 8 {
        0 => {
            if let Ok(Ok(registration)) = fields().map(|fields| own_service(fields, allowed)) {
                assert!(!registration.service.name.is_empty(), "a service without a name");
            }
        }
        1 => {
            if let Ok(Ok((spec, _))) = fields().map(|fields| lone_check(fields, allowed)) {
                assert!(!spec.id.is_empty() && !spec.name.is_empty(), "a check without a name");
            }
        }
        2 => {
            if let Ok(registration::WriteRequest { write, .. }) = registration::read_write(body) {
                assert!(!write.node.is_empty(), "a write about no node");
            }
        }
        3 => {
            if let Ok((_, erase)) = registration::read_erase(body) {
                assert!(!erase.node.is_empty(), "no node is to be erased");
            }
        }
        4 => {
            if let Ok(query) = prepared::read(body) {
                assert_ne!(query.service.service, "", "a query for no service");
            }
        }
        5 => drop(coordinates::read(body)),
        6 => drop(services::read_report(body)),
        // The eighth is Blued's.
        _ => {}
    }
}

/// Fuzzes an event from another agent: once decoded, it must round-trip.
pub fn event(payload: &[u8]) {
    event_log::reread(payload);
}

/// Fuzzes a path and query string: parameters, blocking options, and a filter, which is applied to an object without
/// its fields and to the JSON after a zero byte.
pub fn query(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let (text, object) = text.split_once('\0').unwrap_or((text, ""));
    let (path, query) = text.split_once('?').unwrap_or(("", text));
    let _ = argument(path);
    let params = Params::parse(query);
    let named = params.name("/v1", &[]);
    let again = Params::parse(named.strip_prefix("/v1?").unwrap_or_default());
    assert_eq!(again, params, "parameters are not read as they are written");
    let _ = (params.waiting(), params.consistency(), params.has("pretty"));
    if let Ok(header) = object.parse() {
        let headers = [(http::header::CACHE_CONTROL, header)].into_iter().collect();
        let _ = Params::parse("cached&dc=a").with_cache_control(&headers);
    }
    let object = serde_json::from_str(object).unwrap_or(Value::Null);
    for fields in [selectors::HEALTH_SERVICE, selectors::NODE, selectors::SERVICE, selectors::CHECK] {
        for text in params.all("filter") {
            if let Ok(filter) = Filter::new(text, fields) {
                let _ = (filter.matches(&Value::Null), filter.matches(&object));
            }
        }
    }
}
