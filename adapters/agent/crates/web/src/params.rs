//! Query parameters, including those for blocking queries and consistency modes
//! (`adapters/agent/docs/http.md#blocking-queries`).

use std::time::Duration;

use http::HeaderMap;
use http::header::CACHE_CONTROL;
use tidings_agent_runtime::env;
use tidings_agent_runtime::util::duration;
use tokio::time::Instant;

/// Parameters in the order they were given, decoded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Params(Vec<(String, String)>);

/// The default `wait`.
const WAIT: Duration = Duration::from_secs(5 * 60);
/// The maximum `wait`.
const WAIT_MAX: Duration = Duration::from_secs(10 * 60);

/// The parameter that carries the limit from a `Cache-Control` header, in seconds.
pub const MAX_AGE: &str = "cache-max-age";

/// What a client waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Since {
    /// An index above this one.
    Index(u64),
    /// A content whose hash is not this one.
    Hash(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockingQuery {
    pub since: Since,
    pub wait: Duration,
}

impl BlockingQuery {
    /// The index that the client knows, unless it waits on a hash.
    pub const fn index(&self) -> Option<u64> {
        if let Since::Index(index) = self.since { Some(index) } else { None }
    }

    /// The deadline, with a jitter of up to a sixteenth, so that clients that began together do not return together.
    pub fn end(&self) -> Instant {
        let spread = match env::random() {
            Ok(bytes) => (self.wait / 16).mul_f64(f64::from(u32::from_le_bytes(bytes)) / f64::from(u32::MAX)),
            Err(_) => Duration::ZERO,
        };
        Instant::now() + self.wait + spread
    }
}

impl Params {
    /// Parses a query string.
    pub fn parse(query: &str) -> Self {
        Params(form_urlencoded::parse(query.as_bytes()).into_owned().collect())
    }

    /// Adds [`MAX_AGE`] if the request accepts a cached response from another datacenter and limits its age.
    pub fn with_cache_control(self, headers: &HeaderMap) -> Params {
        let header = headers.get(CACHE_CONTROL).filter(|_| self.has("cached") && self.has("dc"));
        match header.and_then(|it| max_age(it.to_str().ok()?)) {
            Some(seconds) => self.with(MAX_AGE, seconds),
            None => self,
        }
    }

    /// The limit that `max_stale` sets on the age of a response. Zero sets none.
    pub fn max_stale(&self) -> Option<Duration> {
        let nanos = duration::parse_nanos(self.non_empty("max_stale")?).ok()?;
        u64::try_from(nanos).ok().filter(|nanos| *nanos > 0).map(Duration::from_nanos)
    }

    /// The first value of a parameter.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Names and values, in the order they were given.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Appends these parameters to a path.
    pub(crate) fn behind(&self, path: String) -> String {
        if self.0.is_empty() { path } else { self.name(&path, &[]) }
    }

    /// A cache key of the path and all parameters except `but`.
    pub fn name(&self, path: &str, but: &[&str]) -> String {
        let mut name = String::with_capacity(path.len() + 64);
        name.push_str(path);
        name.push('?');
        let mut name = form_urlencoded::Serializer::for_suffix(name, path.len() + 1);
        name.extend_pairs(self.0.iter().filter(|(key, _)| !but.contains(&key.as_str()))).finish()
    }

    /// All of them, in the order of their names.
    pub fn sorted(&self) -> String {
        let mut pairs = self.0.clone();
        pairs.sort_by(|(one, _), (other, _)| one.cmp(other));
        form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
    }

    pub fn without(mut self, names: &[&str]) -> Params {
        self.0.retain(|(key, _)| !names.contains(&key.as_str()));
        self
    }

    /// With one more parameter.
    pub fn with(mut self, name: &str, value: impl ToString) -> Params {
        self.0.push((name.to_owned(), value.to_string()));
        self
    }

    /// Whether a parameter is there, with whatever value.
    pub fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// The first value of a parameter, unless it is empty.
    pub fn non_empty(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|value| !value.is_empty())
    }

    /// The blocking query that the parameters request, if any.
    ///
    /// # Errors
    /// A parameter is invalid.
    pub fn waiting(&self) -> Result<Option<BlockingQuery>, String> {
        let wait = match self.non_empty("wait") {
            None => WAIT,
            Some(text) => {
                let nanos = duration::parse_nanos(text).map_err(|_| "Invalid wait time".to_owned())?;
                Duration::from_nanos(u64::try_from(nanos).unwrap_or(0))
            }
        };
        // Zero means the default.
        let wait = if wait.is_zero() { WAIT } else { wait.min(WAIT_MAX) };
        if let Some(hash) = self.non_empty("hash") {
            return Ok(Some(BlockingQuery { since: Since::Hash(hash.to_owned()), wait }));
        }
        let index = match self.non_empty("index") {
            None => 0,
            Some(text) => text.parse().map_err(|_| "Invalid index".to_owned())?,
        };
        Ok((index > 0).then_some(BlockingQuery { since: Since::Index(index), wait }))
    }

    /// The requested consistency mode. All reads are local, so all modes behave alike.
    ///
    /// # Errors
    /// The parameters contradict each other.
    pub fn consistency(&self) -> Result<&'static str, String> {
        let (stale, consistent, cached) = (self.has("stale"), self.has("consistent"), self.has("cached"));
        if stale && consistent {
            return Err("Cannot specify ?stale with ?consistent, conflicting semantics.".into());
        }
        if cached && consistent {
            return Err("Cannot specify ?cached with ?consistent, conflicting semantics.".into());
        }
        if let Some(text) = self.non_empty("max_stale") {
            duration::parse_nanos(text).map_err(|_| format!("Invalid max_stale value {text:?}"))?;
        }
        Ok(if consistent {
            "consistent"
        } else if stale {
            "stale"
        } else {
            "leader"
        })
    }
}

/// The age in seconds up to which a `Cache-Control` header accepts a response that cannot be refreshed.
fn max_age(header: &str) -> Option<u64> {
    let header = header.to_ascii_lowercase();
    let directives = || header.split([',', ' ']);
    let seconds = |prefix: &str| directives().find_map(|it| it.strip_prefix(prefix)?.parse::<u64>().ok());
    let limit = if directives().any(|it| it == "must-revalidate") { 0 } else { seconds("max-age=")? };
    Some(limit.max(seconds("stale-if-error=").unwrap_or(0)))
}

/// Whether a part of a URL is UTF-8 once it is decoded.
pub fn is_utf8(part: &str) -> bool {
    !part.contains('%') || percent_encoding::percent_decode_str(part).decode_utf8().is_ok()
}

/// The first parameter that is not UTF-8, and so would be taken for another name. Notes for people may be anything.
pub(super) fn find_invalid(query: &str) -> Option<&str> {
    let invalid = query.split('&').filter(|pair| !is_utf8(pair));
    invalid.filter_map(|pair| pair.split('=').next()).find(|name| !matches!(*name, "note" | "reason"))
}

/// Percent-decodes a path argument. Invalid escapes are left unchanged.
pub fn argument(path: &str) -> String {
    if !path.contains('%') {
        return path.to_owned();
    }
    percent_encoding::percent_decode_str(path).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_decoded_and_may_repeat() {
        let params = Params::parse("tag=a%20b&tag=c+d&passing&x=%zz&&y=1=2");
        assert_eq!(params.all("tag").collect::<Vec<_>>(), ["a b", "c d"]);
        assert_eq!(
            (params.get("passing"), params.get("x"), params.get("y")),
            (Some(""), Some("%zz"), Some("1=2"))
        );
        assert!(!params.has("Tag"));
        assert_eq!(argument("a%2Fb+c%20%zz"), "a/b+c %zz");
    }

    #[test]
    fn a_blocking_query_has_a_condition_and_a_wait() {
        let index = |index, seconds| {
            Ok(Some(BlockingQuery { since: Since::Index(index), wait: Duration::from_secs(seconds) }))
        };
        for (query, expected) in [
            ("", Ok(None)),
            ("index=0", Ok(None)),
            ("wait=1s", Ok(None)),
            ("index=7", index(7, 300)),
            ("index=7&wait=0s", index(7, 300)),
            ("index=7&wait=2s", index(7, 2)),
            ("index=7&wait=1h", index(7, 600)),
            ("index=7&wait=1", Err("Invalid wait time".to_owned())),
            ("index=zz", Err("Invalid index".to_owned())),
            ("index=-1", Err("Invalid index".to_owned())),
        ] {
            assert_eq!(Params::parse(query).waiting(), expected, "{query}");
        }
        let hash = Params::parse("hash=abc&wait=1s").waiting().unwrap().unwrap();
        assert_eq!(hash.since, Since::Hash("abc".into()));
    }

    #[test]
    fn cache_control_limits_the_age() {
        for (header, expected) in [
            ("max-age=30", Some(30)),
            ("Max-Age=30, stale-if-error=259200", Some(259_200)),
            ("max-age=30 stale-if-error=5", Some(30)),
            ("max-age=30, must-revalidate", Some(0)),
            ("must-revalidate,stale-if-error=5", Some(5)),
            ("stale-if-error=5", None),
            ("no-transform", None),
        ] {
            assert_eq!(max_age(header), expected, "{header}");
        }
    }

    #[test]
    fn contradictions_are_named() {
        for (query, expected) in [
            ("", Ok("leader")),
            ("stale", Ok("stale")),
            ("stale&max_stale=5s", Ok("stale")),
            ("consistent", Ok("consistent")),
            ("stale&consistent", Err("Cannot specify ?stale with ?consistent, conflicting semantics.")),
            ("cached&consistent", Err("Cannot specify ?cached with ?consistent, conflicting semantics.")),
            ("stale&max_stale=zz", Err("Invalid max_stale value \"zz\"")),
        ] {
            assert_eq!(Params::parse(query).consistency(), expected.map_err(str::to_owned), "{query}");
        }
    }
}
