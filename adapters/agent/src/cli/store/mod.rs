//! Keys and sessions as the commands use them, over an agent's HTTP interface.

pub(crate) mod backup;
pub(crate) mod recover;
pub(crate) mod session;
pub(crate) mod status;

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use http::{Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};
use tidings_agent_command::connection::web::{HttpClient, REQUEST_TIMEOUT, Reply, RequestError, part};
use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_client::consul::KvEntry;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Time-out of requests with many keys or a large value.
const BULK_TIMEOUT: Duration = Duration::from_secs(600);
/// How long requests are retried while the store is unavailable.
const STORE_WAIT: Duration = Duration::from_secs(30);
/// Pause before it is repeated.
const RETRY: Duration = Duration::from_millis(500);
/// The value size that every agent accepts.
pub(super) const VALUE_MAX: usize = 512 << 10;
/// Bytes of a key in a path: agents take URLs of 64 KiB.
const PATH_MAX: usize = 60_000;
/// Characters to percent-encode in a path.
const IN_PATHS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');

/// The value of an entry.
pub(super) fn decode_value(entry: &KvEntry) -> Result<Vec<u8>, RequestError> {
    let decoded = BASE64_STANDARD.decode(entry.value.as_deref().unwrap_or_default());
    decoded.map_err(|error| {
        RequestError::Refused(format!("the value of '{}' is not valid base64: {error}", entry.key))
    })
}

/// Entries that were read at one moment.
pub(super) struct Page {
    pub(super) entries: Vec<KvEntry>,
    /// No change below the prefix had a greater index then.
    pub(super) index: u64,
    /// The cursor of the next page, if there is one.
    pub(super) next: Option<String>,
}

/// What must hold for a value to be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition<'a> {
    Always,
    /// The last change has this index; 0: there is no such key.
    Index(u64),
    /// The key is unlocked, or held by this session.
    Acquire(&'a str),
    /// This session holds the key, and releases it.
    Release(&'a str),
}

/// The store behind an agent.
///
/// It may start after its clients, and restart: a request that finds no store is repeated for 30 s.
#[derive(Debug)]
pub(super) struct Store {
    client: HttpClient,
    /// Why the first request had to be repeated.
    missing: watch::Sender<Option<String>>,
    retries_rate_limits: bool,
}

/// Encodes a key for a URL. `None`: path cleaning would alter it, or it is too long; it then needs a transaction.
pub(super) fn in_path(bytes: impl AsRef<[u8]>) -> Option<String> {
    let key = String::from_utf8_lossy(bytes.as_ref());
    let is_changed = key.starts_with('/')
        || key.contains("//")
        || key.split('/').any(|part| part == "." || part == "..")
        || key.chars().any(char::is_control);
    (!is_changed)
        .then(|| percent_encode(bytes.as_ref(), IN_PATHS).to_string())
        .filter(|path| path.len() <= PATH_MAX)
}

impl Store {
    pub(super) fn new(client: HttpClient) -> Store {
        Store { client, missing: watch::Sender::new(None), retries_rate_limits: false }
    }

    /// Also repeats requests that get status 429.
    pub(super) fn retrying_rate_limits(self) -> Store {
        Store { retries_rate_limits: true, ..self }
    }

    /// Waits for the outcome of requests to this store, and warns if they have to be repeated: once for each command.
    pub(super) async fn wait<T>(&self, terminal: &mut Terminal<'_>, outcome: impl Future<Output = T>) -> T {
        let mut missing = self.missing.subscribe();
        let warn = async {
            if missing.changed().await.is_ok() {
                let why = missing.borrow().clone().unwrap_or_default();
                let wait = STORE_WAIT.as_secs();
                terminal.warn(format_args!("{}; retrying for up to {wait} s", EscapedText(&why)));
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            outcome = outcome => outcome,
            never = warn => never,
        }
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        body: impl Into<Bytes>,
        limit: Duration,
    ) -> Result<Reply, RequestError> {
        let (body, end) = (body.into(), Instant::now() + STORE_WAIT);
        loop {
            let begun = Instant::now();
            let reply = self.client.request(method.clone(), path, body.clone(), limit).await?;
            let is_limited = self.retries_rate_limits && reply.status == StatusCode::TOO_MANY_REQUESTS;
            // The next attempt may take as long as this one.
            if !(is_limited || reply.has_missed_store()) || Instant::now() + RETRY + begun.elapsed() > end {
                return Ok(reply);
            }
            self.missing.send_if_modified(|missing| missing.replace(reply.error_text()).is_none());
            sleep(RETRY).await;
        }
    }

    pub(super) async fn get(&self, key: &str) -> Result<Option<KvEntry>, RequestError> {
        match in_path(key) {
            Some(path) => Ok(self.read(&format!("{path}?")).await?.entries.pop()),
            None => match self.transact(&[json!({ "Verb": "get", "Key": key })]).await? {
                Ok(mut entries) => Ok(entries.pop()),
                Err(_) => Ok(None),
            },
        }
    }

    /// All entries with this prefix.
    pub(super) async fn below(&self, prefix: &str) -> Result<Vec<KvEntry>, RequestError> {
        let (mut entries, mut next) = (Vec::new(), Some(String::new()));
        while let Some(cursor) = next {
            let page = self.page(prefix, &cursor).await?;
            entries.extend(page.entries);
            next = page.next;
        }
        Ok(entries)
    }

    /// The same in one response, because an agent does not cache pages for stale reads.
    pub(super) async fn below_unpaged(&self, prefix: &str) -> Result<Vec<KvEntry>, RequestError> {
        match in_path(prefix) {
            Some(path) => Ok(self.read(&format!("{path}?recurse=")).await?.entries),
            None => self.below(prefix).await,
        }
    }

    /// A page of those entries; the cursor of the first is empty. Consul has no pages, and sends all as one.
    pub(super) async fn page(&self, prefix: &str, cursor: &str) -> Result<Page, RequestError> {
        if let Some(path) = in_path(prefix) {
            return self.read(&format!("{path}?recurse=&page={cursor}")).await;
        }
        // The prefix cannot be put in a URL: read a shorter one and filter.
        let plain: String = prefix.chars().take_while(|c| c.is_alphanumeric()).take(100).collect();
        let mut page = self.read(&format!("{}?recurse=&page={cursor}", part(&plain))).await?;
        page.entries.retain(|entry| entry.key.starts_with(prefix));
        Ok(page)
    }

    /// The index of the last change to any key, which is what a missing key reports. That one is below this prefix, since the
    /// client may be allowed to read nothing else.
    pub(super) async fn last_index(&self, prefix: &str) -> Result<u64, RequestError> {
        let path = in_path(prefix).unwrap_or_default();
        Ok(self.read(&format!("{path}.no-such-key?")).await?.index)
    }

    /// Makes all later indexes exceed this one. Returns the store's index, or 0 if it does not support the request.
    pub(super) async fn raise(&self, index: u64) -> Result<u64, RequestError> {
        let path = format!("/v1/txn?above={index}");
        Ok(self.request(Method::PUT, &path, "[]", REQUEST_TIMEOUT).await?.success()?.index)
    }

    /// Requests a backup (`GET`), or restores one (`PUT`).
    pub(super) async fn snapshot(
        &self,
        method: Method,
        query: &str,
        file: Bytes,
    ) -> Result<Reply, RequestError> {
        self.request(method, &format!("/v1/snapshot{query}"), file, BULK_TIMEOUT).await?.success()
    }

    /// Reads a path that includes its query string.
    async fn read(&self, path: &str) -> Result<Page, RequestError> {
        let reply = self.request(Method::GET, &format!("/v1/kv/{path}"), "", BULK_TIMEOUT).await?;
        require_read_permission(&reply)?;
        let (index, next) = (reply.index, reply.next_page.clone());
        // An agent without a store returns 501, and a 404 for an unknown path has a body.
        let is_empty = reply.status == StatusCode::NOT_FOUND && reply.body.is_empty();
        let entries = if is_empty { Vec::new() } else { reply.success()?.json()? };
        Ok(Page { entries, index, next })
    }

    /// The keys with this prefix, each truncated after the next separator.
    pub(super) async fn keys(&self, prefix: &str, separator: &str) -> Result<Vec<String>, RequestError> {
        let Some(path) = in_path(prefix) else {
            let mut keys: Vec<String> = self
                .below(prefix)
                .await?
                .into_iter()
                .map(|entry| cut(entry.key, prefix, separator))
                .collect();
            keys.dedup();
            return Ok(keys);
        };
        let path = format!("/v1/kv/{path}?keys=&separator={}", part(separator));
        let reply = self.request(Method::GET, &path, "", BULK_TIMEOUT).await?;
        require_read_permission(&reply)?;
        if reply.status == StatusCode::NOT_FOUND && reply.body.is_empty() {
            return Ok(Vec::new());
        }
        reply.success()?.json()
    }

    /// Writes a value; false: the condition does not hold, and nothing was written.
    pub(super) async fn put(
        &self,
        key: &[u8],
        value: Vec<u8>,
        flags: u64,
        condition: Condition<'_>,
    ) -> Result<bool, RequestError> {
        let Some(path) = in_path(key) else {
            let key = str::from_utf8(key)
                .map_err(|_| RequestError::Refused("the key is not valid UTF-8".to_owned()))?;
            return self.put_by_transaction(key, &value, flags, condition).await;
        };
        let condition = match condition {
            Condition::Always => String::new(),
            Condition::Index(index) => format!("&cas={index}"),
            Condition::Acquire(session) => format!("&acquire={}", part(session)),
            Condition::Release(session) => format!("&release={}", part(session)),
        };
        let size = value.len();
        match self
            .request(Method::PUT, &format!("/v1/kv/{path}?flags={flags}{condition}"), value, BULK_TIMEOUT)
            .await
        {
            // An agent may refuse the value and close the connection before the upload ends.
            Err(RequestError::Unavailable(why)) if size > VALUE_MAX => Err(RequestError::Refused(format!(
                "{why}; the value is {size} bytes, which exceeds the limit of {VALUE_MAX}"
            ))),
            reply => reply?.success()?.json(),
        }
    }

    async fn put_by_transaction(
        &self,
        key: &str,
        value: &[u8],
        flags: u64,
        condition: Condition<'_>,
    ) -> Result<bool, RequestError> {
        let mut operation = set(key, &BASE64_STANDARD.encode(value), flags);
        let (verb, name, argument) = match condition {
            Condition::Always => ("set", "Index", json!(0)),
            Condition::Index(index) => ("cas", "Index", json!(index)),
            Condition::Acquire(session) => ("lock", "Session", json!(session)),
            Condition::Release(session) => ("unlock", "Session", json!(session)),
        };
        operation["Verb"] = json!(verb);
        operation[name] = argument;
        self.holds(operation).await
    }

    /// Deletes a key; false: it has changed since this index.
    pub(super) async fn delete(&self, key: &str, index: Option<u64>) -> Result<bool, RequestError> {
        let Some(path) = in_path(key) else {
            let operation = match index {
                Some(index) => json!({ "Verb": "delete-cas", "Key": key, "Index": index }),
                None => json!({ "Verb": "delete", "Key": key }),
            };
            return self.holds(operation).await;
        };
        let condition = index.map(|index| format!("?cas={index}")).unwrap_or_default();
        let path = format!("/v1/kv/{path}{condition}");
        self.request(Method::DELETE, &path, "", REQUEST_TIMEOUT).await?.success()?.json()
    }

    /// Deletes all keys with this prefix.
    pub(super) async fn delete_below(&self, prefix: &str) -> Result<bool, RequestError> {
        let Some(path) = in_path(prefix) else {
            return self.holds(json!({ "Verb": "delete-tree", "Key": prefix })).await;
        };
        self.request(Method::DELETE, &format!("/v1/kv/{path}?recurse="), "", BULK_TIMEOUT)
            .await?
            .success()?
            .json()
    }

    /// Carries out one operation; false: its condition does not hold.
    async fn holds(&self, operation: Value) -> Result<bool, RequestError> {
        // Consul's API reports why an operation failed only as text, and this command also runs against Consul.
        const UNMET: [&str; 4] = ["index is stale", "already held", "lock delay", "lock isn't held"];
        match self.transact(&[operation]).await? {
            Ok(_) => Ok(true),
            Err(errors) if errors.iter().any(|error| UNMET.iter().any(|words| error.contains(words))) => {
                Ok(false)
            }
            Err(errors) => Err(RequestError::Refused(errors.join("; "))),
        }
    }

    /// Runs operations atomically. Returns their entries, or their errors.
    pub(super) async fn transact(
        &self,
        operations: &[Value],
    ) -> Result<Result<Vec<KvEntry>, Vec<String>>, RequestError> {
        let body: Vec<Value> = operations.iter().map(|operation| json!({ "KV": operation })).collect();
        let reply = self.request(Method::PUT, "/v1/txn", Value::from(body).to_string(), BULK_TIMEOUT).await?;
        if reply.status == StatusCode::CONFLICT {
            let Refusal { errors } = reply.json()?;
            return Ok(Err(errors.into_iter().map(|error| error.what).collect()));
        }
        let Outcome { results } = reply.success()?.json()?;
        Ok(Ok(results.into_iter().flatten().filter_map(|result| result.kv).collect()))
    }

    pub(super) async fn session(
        &self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<Reply, RequestError> {
        self.request(method, &format!("/v1/session/{path}"), body, REQUEST_TIMEOUT).await
    }

    pub(super) async fn sessions(&self, method: Method, path: &str) -> Result<Vec<Value>, Failure> {
        let found: Option<Vec<Value>> = self.session(method, path, String::new()).await?.success()?.json()?;
        Ok(found.unwrap_or_default())
    }
}

/// Fails if ACLs hide every key that a request lists. The API reports an empty list, which a script would take to mean
/// that there are no keys.
fn require_read_permission(reply: &Reply) -> Result<(), RequestError> {
    if reply.hides_all_keys {
        return Err(RequestError::Refused(
            "permission denied: cannot read any of these keys; pass a token that has key:read with -token-file"
                .to_owned(),
        ));
    }
    Ok(())
}

/// An operation that writes a value, given in base64.
pub(super) fn set(key: &str, value: &str, flags: u64) -> Value {
    json!({ "Verb": "set", "Key": key, "Value": value, "Flags": flags })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Outcome {
    results: Option<Vec<OperationResult>>,
}

#[derive(Deserialize)]
struct OperationResult {
    #[serde(rename = "KV")]
    kv: Option<KvEntry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Refusal {
    errors: Vec<OperationError>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct OperationError {
    what: String,
}

/// Truncates a key after the first separator that follows the prefix.
fn cut(mut key: String, prefix: &str, separator: &str) -> String {
    let rest = key.get(prefix.len()..).unwrap_or_default();
    if !separator.is_empty()
        && let Some(at) = rest.find(separator)
    {
        key.truncate(prefix.len() + at + separator.len());
    }
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_stands_in_a_path_only_if_it_stays_the_same_key() {
        for (key, path) in [
            ("a/b-c_d.e/", Some("a/b-c_d.e/")),
            ("50% off? #1 + ü", Some("50%25%20off%3F%20%231%20%2B%20%C3%BC")),
            ("a/...", Some("a/...")),
            ("", Some("")),
            ("/a", None),
            ("a//b", None),
            ("a/../b", None),
            (".", None),
            ("a\nb", None),
        ] {
            assert_eq!(in_path(key).as_deref(), path, "{key:?}");
        }
    }

    #[test]
    fn keys_are_cut_as_agents_cut_them() {
        for (key, prefix, separator, expected) in [
            ("/a/b/c", "/a", "/", "/a/"),
            ("/a/b/c", "/a/", "/", "/a/b/"),
            ("/a/b", "/a/", "/", "/a/b"),
            ("/a/b", "/", "", "/a/b"),
            ("/a--b", "/", "--", "/a--"),
        ] {
            assert_eq!(cut(key.to_owned(), prefix, separator), expected);
        }
    }
}
