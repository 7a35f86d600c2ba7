//! What a watch reads, and when its handler runs. The agent's watches and `tidings watch -type` share this.

use http::StatusCode;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tidings_agent_catalog::filter::{Filter, FilterError, selectors};
use tidings_agent_web::paths::cleaned;

const IN_PATHS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');
const STATES: [&str; 4] = ["any", "passing", "warning", "critical"];

/// Why a watch is invalid. It quotes no value except parts of a filter, because the others may be secrets.
#[derive(Debug, Error)]
pub enum InvalidWatch {
    #[error("'{0}' is required")]
    Missing(&'static str),
    #[error("'{0}' must be {1}")]
    Value(&'static str, &'static str),
    #[error("{0:?} is not a parameter of this type of watch")]
    Unknown(String),
    #[error("'service' and 'state' cannot be combined")]
    ServiceAndState,
    #[error(
        "a watch needs exactly one of 'args', 'handler', and handler_type = \"http\" with 'http_handler_config'"
    )]
    Handler,
    #[error("'filter' is invalid: {0}")]
    Filter(#[from] FilterError),
}

/// The parameters that select a watch's data. Empty and `false` mean unset.
pub struct Parameters {
    pub kind: String,
    pub datacenter: String,
    pub key: String,
    pub prefix: String,
    pub service: String,
    pub tags: Vec<String>,
    pub passing_only: bool,
    pub state: String,
    pub name: String,
    pub filter: String,
    pub stale: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    Key,
    Keys,
    Events,
    /// The handler gets the response as it is.
    Catalog,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    shape: Shape,
    /// Percent-encoded, like `params`.
    pub path: String,
    params: String,
}

impl Parameters {
    pub fn query(&self) -> Result<Query, InvalidWatch> {
        let (shape, path, accepted) = match &*self.kind {
            "key" if self.key == "/" => return Err(InvalidWatch::Missing("key")),
            "key" => (Shape::Key, path_to("kv", "key", &self.key)?, "key stale"),
            "keyprefix" => (Shape::Keys, path_to("kv", "prefix", &self.prefix)?, "prefix stale"),
            "services" | "nodes" => (Shape::Catalog, format!("/v1/catalog/{}", self.kind), "filter stale"),
            "service" => {
                let path = path_to("health/service", "service", &self.service)?;
                (Shape::Catalog, path, "service tag passingonly filter stale")
            }
            "checks" => (Shape::Catalog, self.checks_path()?, "service state filter stale"),
            "event" => (Shape::Events, "/v1/event/list".to_owned(), "name"),
            _ => {
                return Err(InvalidWatch::Value(
                    "type",
                    "key, keyprefix, services, nodes, service, checks or event",
                ));
            }
        };
        if let Some(name) = self.given().find(|name| !accepted.split(' ').any(|it| it == *name)) {
            return Err(InvalidWatch::Unknown(name.to_owned()));
        }
        let texts = [("dc", &self.datacenter), ("name", &self.name), ("filter", &self.filter)];
        let texts = texts.into_iter().chain(self.tags.iter().map(|tag| ("tag", tag)));
        let switches =
            [("recurse", shape == Shape::Keys), ("passing", self.passing_only), ("stale", self.stale)];
        let params = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(texts.filter(|(_, value)| !value.is_empty()))
            .extend_pairs(switches.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| (name, "")))
            .append_pair("wait", "60s")
            .finish();
        Ok(Query { shape, path, params })
    }

    /// Checks the filter as this agent's API would. `tidings watch` leaves that to its server, which may know other fields.
    pub(crate) fn check_filter(&self) -> Result<(), InvalidWatch> {
        let fields = match &*self.kind {
            "services" => selectors::CATALOG_SERVICE,
            "nodes" => selectors::NODE,
            "service" => selectors::HEALTH_SERVICE,
            _ => selectors::CHECK,
        };
        Filter::new(&self.filter, fields)?;
        Ok(())
    }

    fn checks_path(&self) -> Result<String, InvalidWatch> {
        match (&*self.service, &*self.state) {
            ("", "") => Ok("/v1/health/state/any".to_owned()),
            ("", state) if STATES.contains(&state) => Ok(format!("/v1/health/state/{state}")),
            ("", _) => Err(InvalidWatch::Value("state", "any, passing, warning or critical")),
            (service, "") => path_to("health/checks", "service", service),
            _ => Err(InvalidWatch::ServiceAndState),
        }
    }

    /// The names of the parameters that are set, among those that only some types have.
    pub fn given(&self) -> impl Iterator<Item = &'static str> {
        let all = [
            ("key", !self.key.is_empty()),
            ("prefix", !self.prefix.is_empty()),
            ("service", !self.service.is_empty()),
            ("tag", !self.tags.is_empty()),
            ("passingonly", self.passing_only),
            ("state", !self.state.is_empty()),
            ("name", !self.name.is_empty()),
            ("filter", !self.filter.is_empty()),
            ("stale", self.stale),
        ];
        all.into_iter().filter_map(|(name, is_set)| is_set.then_some(name))
    }
}

fn path_to(route: &str, parameter: &'static str, value: &str) -> Result<String, InvalidWatch> {
    if value.is_empty() {
        return Err(InvalidWatch::Missing(parameter));
    }
    // One leading slash is not part of a KV key.
    let value = value.strip_prefix('/').filter(|_| route == "kv").unwrap_or(value);
    let path = format!("/v1/{route}/{}", utf8_percent_encode(value, IN_PATHS));
    if cleaned(&path).is_some() || value.contains(char::is_control) {
        return Err(InvalidWatch::Value(
            parameter,
            "free of control characters, '//', and '.' or '..' segments",
        ));
    }
    Ok(path)
}

/// A KV entry as Consul's handlers get it. Unlike in the HTTP API, `Session` is always present.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    key: String,
    create_index: u64,
    modify_index: u64,
    lock_index: u64,
    flags: u64,
    value: Option<String>,
    #[serde(default)]
    session: String,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Event {
    #[serde(rename = "ID")]
    id: String,
    name: String,
    payload: Option<String>,
    node_filter: String,
    service_filter: String,
    tag_filter: String,
    version: u64,
    l_time: u64,
}

#[derive(Debug, Error)]
pub enum ReadError {
    #[error("{message} ({status})")]
    Status { status: StatusCode, message: String },
    #[error("unexpected response: {0}")]
    Json(#[from] serde_json::Error),
}

/// The input for one run of a handler.
pub struct Change {
    pub index: u64,
    /// One line of JSON, with its newline.
    pub json: Vec<u8>,
}

/// What a watch has seen so far.
pub struct Cursor<'a> {
    query: &'a Query,
    index: u64,
    /// The handler's last input.
    delivered: Option<Vec<u8>>,
    last_event: Option<String>,
    /// The value of `last_event` before the last input.
    earlier_event: Option<String>,
}

impl<'a> Cursor<'a> {
    pub const fn new(query: &'a Query) -> Cursor<'a> {
        Cursor { query, index: 0, delivered: None, last_event: None, earlier_event: None }
    }

    /// Forgets the last input, so that the handler runs again with current data.
    pub fn rewind(&mut self) {
        (self.index, self.delivered) = (0, None);
        self.last_event.clone_from(&self.earlier_event);
    }

    /// The query string for the next request. If that request fails, the one after it does not block, because a restarted
    /// agent or store may count from a lower index.
    pub fn next_params(&mut self) -> String {
        format!("{}&index={}", self.query.params, std::mem::take(&mut self.index))
    }

    /// Takes a response, and returns the handler's input if the handler has to run.
    pub fn advance(
        &mut self,
        status: StatusCode,
        index: u64,
        body: &[u8],
    ) -> Result<Option<Change>, ReadError> {
        // A 404 for an unknown path has a body, or no index.
        let is_missing = status == StatusCode::NOT_FOUND && body.is_empty() && index > 0;
        let earlier_event = self.last_event.clone();
        let mut json = match self.query.shape {
            Shape::Key | Shape::Keys if is_missing => b"null".to_vec(),
            _ if status != StatusCode::OK => {
                let message = String::from_utf8_lossy(body.trim_ascii_end()).into_owned();
                return Err(ReadError::Status { status, message });
            }
            Shape::Key => serde_json::to_vec(&serde_json::from_slice::<Vec<Entry>>(body)?.first())?,
            Shape::Keys => serde_json::to_vec(&serde_json::from_slice::<Vec<Entry>>(body)?)?,
            Shape::Events => serde_json::to_vec(&self.unseen(serde_json::from_slice(body)?))?,
            Shape::Catalog => compact(body)?,
        };
        // With an index of 0, no request would block.
        self.index = index.max(1);
        let has_no_events = self.query.shape == Shape::Events && json == b"[]";
        if self.delivered.as_ref().is_some_and(|last| has_no_events || *last == json) {
            return Ok(None);
        }
        (self.delivered, self.earlier_event) = (Some(json.clone()), earlier_event);
        json.push(b'\n');
        Ok(Some(Change { index, json }))
    }

    fn unseen(&mut self, mut events: Vec<Event>) -> Vec<Event> {
        if let Some(seen) = events.iter().rposition(|event| Some(&event.id) == self.last_event.as_ref()) {
            events.drain(..=seen);
        }
        if let Some(last) = events.last() {
            self.last_event = Some(last.id.clone());
        }
        events
    }
}

/// Removes the indentation that an agent in development mode adds, and keeps the order of the fields.
fn compact(json: &[u8]) -> serde_json::Result<Vec<u8>> {
    serde_json::from_slice::<serde::de::IgnoredAny>(json)?;
    let (mut is_in_string, mut is_escaped) = (false, false);
    let mut bytes = json.to_vec();
    bytes.retain(|&byte| {
        is_in_string ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_in_string || !byte.is_ascii_whitespace()
    });
    Ok(bytes)
}
