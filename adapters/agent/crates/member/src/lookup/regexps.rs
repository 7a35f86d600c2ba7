//! A cache of the compiled regular expressions of query templates. Compiling one can take 100 times as long as the rest
//! of a lookup.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use regex::{Error, Regex, RegexBuilder};
use tidings_agent_runtime::util::mutex::lock;

/// The first and last size limit that compilation is tried with. The last is the `regex` crate's default.
const PROGRAM_BYTES: (usize, usize) = (5 << 10, 10 << 20);
/// Maximum [`Compiled::bytes`] of one expression.
const EXPRESSION_BYTES_MAX: usize = 64 << 20;
/// Maximum [`Compiled::bytes`] of all expressions in the cache.
const CACHE_BYTES_MAX: usize = 256 << 20;

struct Compiled {
    regex: Arc<Regex>,
    /// A generous estimate of the memory for the program and for a match, which needs as much again for each group.
    bytes: usize,
}

#[derive(Default)]
struct Cache {
    by_pattern: HashMap<String, Compiled>,
    bytes: usize,
}

#[derive(Default)]
pub(super) struct Regexps(Mutex<Cache>);

impl Regexps {
    /// Returns the compiled expression, from the cache if possible.
    ///
    /// # Errors
    /// The pattern is invalid, or needs too much memory.
    pub(super) fn get(&self, pattern: &str) -> Result<Arc<Regex>, String> {
        if let Some(found) = lock(&self.0).by_pattern.get(pattern) {
            return Ok(Arc::clone(&found.regex));
        }
        let compiled = compile(pattern)?;
        let regex = Arc::clone(&compiled.regex);
        let mut cache = lock(&self.0);
        let Cache { by_pattern, bytes } = &mut *cache;
        *bytes += compiled.bytes;
        if *bytes > CACHE_BYTES_MAX {
            // The map's order is random, so this evicts random entries.
            by_pattern.retain(|_, entry| {
                let stays = *bytes <= CACHE_BYTES_MAX;
                *bytes -= if stays { 0 } else { entry.bytes };
                stays
            });
        }
        *bytes -= by_pattern.insert(pattern.to_owned(), compiled).map_or(0, |replaced| replaced.bytes);
        Ok(regex)
    }
}

/// The `regex` crate does not report a program's size, so this doubles the size limit until the program fits.
fn compile(pattern: &str) -> Result<Compiled, String> {
    let (mut limit, limit_max) = PROGRAM_BYTES;
    let regex = loop {
        match RegexBuilder::new(pattern).size_limit(limit).build() {
            Err(Error::CompiledTooBig(_)) if limit < limit_max => limit *= 2,
            result => break result.map_err(|error| error.to_string())?,
        }
    };
    let bytes = limit.saturating_mul(1 + regex.captures_len()).saturating_add(2 * pattern.len());
    if bytes > EXPRESSION_BYTES_MAX {
        return Err("matching it would need too much memory: use fewer groups or shorter repetitions".into());
    }
    Ok(Compiled { regex: Arc::new(regex), bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_compiled_once() {
        let (regexps, pattern) = (Regexps::default(), r"^geo-(\w{1,63})-(\w{1,63})$");
        assert!(Arc::ptr_eq(&regexps.get(pattern).unwrap(), &regexps.get(pattern).unwrap()));
    }

    #[test]
    fn memory_is_limited_for_one_pattern_and_for_all() {
        let regexps = Regexps::default();
        assert!(regexps.get(&"(a)".repeat(5000)).unwrap_err().contains("too much memory"));
        for n in 0..40 {
            regexps.get(&format!("{n}{}", "(a)".repeat(400))).unwrap();
        }
        let cache = lock(&regexps.0);
        assert!(cache.by_pattern.len() < 40 && cache.bytes <= CACHE_BYTES_MAX);
        assert_eq!(cache.bytes, cache.by_pattern.values().map(|entry| entry.bytes).sum::<usize>());
    }
}
