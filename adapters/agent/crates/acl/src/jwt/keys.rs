//! Fetches and caches the keys of auth methods. Anyone can attempt a login, so attempts must not translate into fetches.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{Method, StatusCode};
use jsonwebtoken::DecodingKey;
use rustls::RootCertStore;
use serde::Deserialize as _;
use serde_json::Value;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_agent_runtime::util::mutex::lock;
use tidings_net::http::Client;
use tidings_net::tls::Security;
use tokio::time::Instant;
use url::{Position, Url};

use super::config::{KEYS_MAX, Key, KeySource};
use super::verify::{Claims, Jwt, JwtError};
use crate::model::Metadata;

/// The pause between two fetches for one method.
const PAUSE: Duration = Duration::from_secs(10);
/// How long a key works after its issuer has withdrawn it.
const AGE_MAX: Duration = Duration::from_secs(10 * 60);
const TIMEOUT: Duration = Duration::from_secs(5);
const JWKS_BYTES_MAX: usize = 256 << 10;
/// Twice the number of auth methods, because each version of one has an entry.
const ENTRIES_MAX: usize = 256;

/// By a method's modify index and issuer.
#[derive(Default)]
pub(crate) struct KeyCache(Mutex<BTreeMap<(u64, String), Arc<Entry>>>);

#[derive(Default)]
struct Entry {
    keys: Mutex<Option<(Instant, Arc<[Key]>)>>,
    /// Locked during a fetch.
    last_attempt: tokio::sync::Mutex<Option<Instant>>,
}

impl KeyCache {
    fn entry(&self, method: &Metadata) -> Arc<Entry> {
        let mut entries = lock(&self.0);
        if entries.len() >= ENTRIES_MAX {
            entries.clear();
        }
        Arc::clone(entries.entry((method.modify_index, method.issuer.clone())).or_default())
    }

    pub(crate) async fn verify(
        &self,
        method: &Metadata,
        jwt: &Jwt<'_>,
        log: &Log,
    ) -> Result<Claims, JwtError> {
        let (url, roots) = match &jwt.config.keys {
            KeySource::Static(keys) => return jwt.verify(keys),
            KeySource::Jwks(url, roots) => (url.clone(), roots.clone()),
        };
        let entry = self.entry(method);
        match entry.verify(jwt) {
            Err(JwtError::Signature | JwtError::NoKeys) => {
                // A separate task, or a client that hangs up could cancel every fetch.
                let _ = task::spawn(Arc::clone(&entry).refresh(url, roots, log.clone())).await;
                entry.verify(jwt)
            }
            result => result,
        }
    }
}

impl Entry {
    fn verify(&self, jwt: &Jwt<'_>) -> Result<Claims, JwtError> {
        let (_, keys) =
            lock(&self.keys).clone().filter(|(time, _)| time.elapsed() < AGE_MAX).ok_or(JwtError::NoKeys)?;
        jwt.verify(&keys)
    }

    async fn refresh(self: Arc<Self>, url: Url, roots: Option<RootCertStore>, log: Log) {
        let mut last_attempt = self.last_attempt.lock().await;
        if last_attempt.is_some_and(|time| time.elapsed() < PAUSE) {
            return;
        }
        match fetch(&url, roots).await {
            Ok(keys) => *lock(&self.keys) = Some((Instant::now(), keys.into())),
            Err(why) => log.warn(
                "access",
                format_args!("Failed to fetch the JWKS at {}: {why}", MaskedUrl::new(url.as_str())),
            ),
        }
        *last_attempt = Some(Instant::now());
    }
}

async fn fetch(url: &Url, roots: Option<RootCertStore>) -> Result<Vec<Key>, String> {
    let addr =
        format!("{}:{}", url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
    let client = Client::new(addr, (url.scheme() == "https").then(Security::default), JWKS_BYTES_MAX);
    let client = roots.map(|roots| client.with_roots(roots)).unwrap_or(client);
    let reply = client.send(Method::GET, &url[Position::BeforePath..Position::AfterQuery], "", TIMEOUT).await;
    match reply.map_err(|error| error.to_string())? {
        reply if reply.status != StatusCode::OK => Err(format!("status {}", reply.status)),
        reply => parse_jwks(&reply.body)
            .ok_or_else(|| format!("the response is not a set of at most {KEYS_MAX} keys")),
    }
}

/// Skips keys of unknown types, as RFC 7517 requires, and keys for encryption.
pub(crate) fn parse_jwks(json: &[u8]) -> Option<Vec<Key>> {
    let set: Value = serde_json::from_slice(json.strip_prefix(b"\xef\xbb\xbf").unwrap_or(json)).ok()?;
    let keys =
        set["keys"].as_array().filter(|it| it.len() <= KEYS_MAX)?.iter().filter(|it| it["use"] != "enc");
    let decode = |key| {
        let jwk = jsonwebtoken::jwk::Jwk::deserialize(key).ok()?;
        Some(Key { key: DecodingKey::from_jwk(&jwk).ok()?, id: jwk.common.key_id })
    };
    Some(keys.filter_map(decode).collect())
}
