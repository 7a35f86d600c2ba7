//! A cache of encoded responses, each valid until its part of the catalog changes.
//!
//! Many clients send the same request, and building a response costs many times a look-up. Each entry carries the index
//! of its part of the catalog, so that unrelated changes do not invalidate it. Outdated entries are removed each time the
//! cache has doubled, because nobody may ever ask for a replaced service again.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use http::{HeaderName, HeaderValue, StatusCode};
use tidings_agent_catalog::Watch;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_web::EncodedJson;
use tidings_agent_web::response::{Body, Response};

const ENTRIES_MAX: usize = 4096;
/// Total bytes of compact responses. Their indented and compressed forms add up to about four times as much.
const BYTES_MAX: usize = 16 << 20;
/// Maximum bytes of a cached response.
const ANSWER_MAX: usize = 1 << 20;

/// Maximum bytes of a cache key.
const KEY_MAX: usize = 1 << 10;

/// Outdated entries stay while there are fewer entries and bytes than this.
const SWEEP_MIN: (usize, usize) = (64, 128 << 10);

#[derive(Default)]
pub(crate) struct Cache(Mutex<CachedAnswers>);

#[derive(Default)]
struct CachedAnswers {
    answers: HashMap<String, Entry>,
    bytes: usize,
    /// The entries and bytes that the last sweep has kept.
    kept: (usize, usize),
}

impl CachedAnswers {
    fn sweep_if_due(&mut self, stamp_of: impl Fn(&Watch) -> u64) {
        if self.answers.len() >= SWEEP_MIN.0.max(2 * self.kept.0)
            || self.bytes >= SWEEP_MIN.1.max(2 * self.kept.1)
        {
            self.answers.retain(|_, it| it.stamp >= stamp_of(&it.part));
            self.bytes = self.answers.values().map(|it| it.body.plain().len()).sum();
            self.kept = (self.answers.len(), self.bytes);
        }
    }
}

struct Entry {
    part: Watch,
    /// The index of its part of the catalog, read before the response was built.
    stamp: u64,
    headers: Vec<(HeaderName, HeaderValue)>,
    body: Arc<EncodedJson>,
}

impl Cache {
    /// The cached response, if it is still current.
    pub(crate) fn get(&self, stamp: u64, key: &str) -> Option<Response> {
        let cached = lock(&self.0);
        let Entry { headers, body, .. } = cached.answers.get(key).filter(|it| it.stamp == stamp)?;
        Some(Response {
            headers: headers.clone(),
            ..Response::new(StatusCode::OK, Body::Written(body.clone()))
        })
    }

    /// Stores a response that was built at this index or later, if it is cacheable. `stamp_of` returns a part's current index.
    pub(crate) fn put(
        &self,
        part: &Watch,
        stamp: u64,
        key: String,
        answer: &Response,
        stamp_of: impl Fn(&Watch) -> u64,
    ) {
        let Body::Written(body) = &answer.body else { return };
        let len = body.plain().len();
        if answer.status != StatusCode::OK || len > ANSWER_MAX || key.len() > KEY_MAX {
            return;
        }
        let entry = Entry { part: part.clone(), stamp, headers: answer.headers.clone(), body: body.clone() };
        let mut cached = lock(&self.0);
        if cached.answers.get(&key).is_some_and(|it| it.stamp > stamp) {
            return;
        }
        cached.sweep_if_due(stamp_of);
        if cached.answers.len() >= ENTRIES_MAX || cached.bytes + len > BYTES_MAX {
            // Entries in demand are soon cached again.
            *cached = CachedAnswers::default();
        }
        cached.bytes += len;
        if let Some(before) = cached.answers.insert(key, entry) {
            cached.bytes -= before.body.plain().len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(text: &str) -> Response {
        Response::written(text.to_owned().into())
    }

    /// Every part stays at index 1.
    fn put(cache: &Cache, stamp: u64, key: String, answer: &Response) {
        cache.put(&Watch::Nodes, stamp, key, answer, |_| 1);
    }

    fn text(answer: Option<Response>) -> Option<String> {
        match answer?.body {
            Body::Written(it) => Some(String::from_utf8_lossy(it.plain()).into_owned()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_response_is_cached_until_its_content_changes() {
        let cache = Cache::default();
        put(&cache, 1, "a".into(), &answer("[1]"));
        put(&cache, 1, "b".into(), &Response::bad("no"));
        assert_eq!(text(cache.get(1, "a")).as_deref(), Some("[1]"));
        assert!(cache.get(1, "b").is_none(), "errors are not kept");
        assert!(cache.get(2, "a").is_none(), "it may have changed");
        put(&cache, 2, "a".into(), &answer("[2]"));
        put(&cache, 1, "a".into(), &answer("[1]"));
        assert_eq!(text(cache.get(2, "a")).as_deref(), Some("[2]"), "what is older does not come back");
    }

    #[test]
    fn responses_about_replaced_services_do_not_pile_up() {
        for body in ["[]".to_owned(), "x".repeat(100_000)] {
            let (cache, stable) = (Cache::default(), Watch::Service("stable".into()));
            cache.put(&stable, 1, "stable".into(), &answer(&body), |_| 1);
            for index in 2..1000 {
                let stamp_of = |part: &Watch| if *part == stable { 1 } else { index };
                cache.put(
                    &Watch::Service(index.to_string().into()),
                    index,
                    index.to_string(),
                    &answer(&body),
                    stamp_of,
                );
                let cached = cache.0.lock().unwrap();
                assert!(cached.answers.len() <= SWEEP_MIN.0 && cached.bytes <= 3 * SWEEP_MIN.1);
            }
            assert_eq!(text(cache.get(1, "stable")), Some(body));
        }
    }

    #[test]
    fn there_is_room_for_so_much() {
        let cache = Cache::default();
        for n in 0..3 * ENTRIES_MAX {
            put(&cache, 2, n.to_string(), &answer("1"));
            assert!(cache.0.lock().unwrap().answers.len() <= ENTRIES_MAX);
        }
        let large = "x".repeat(ANSWER_MAX);
        for n in 0..40 {
            // Each key twice: the second entry replaces the first.
            put(&cache, 2, format!("large {}", n / 2), &answer(&large));
            let cached = cache.0.lock().unwrap();
            assert!(cached.bytes <= BYTES_MAX);
            assert_eq!(cached.bytes, cached.answers.values().map(|it| it.body.plain().len()).sum::<usize>());
        }
        put(&cache, 2, "too large".into(), &answer(&format!("{large}x")));
        assert!(cache.get(2, "too large").is_none());
        let long = "x".repeat(KEY_MAX + 1);
        put(&cache, 2, long.clone(), &answer("1"));
        assert!(cache.get(2, &long).is_none());
    }
}
