use super::*;
use crate::{Proof, TokenSpec};

fn hash(number: usize) -> Hash {
    Proof::of(&number.to_string()).hash()
}

fn found(number: usize) -> Update {
    let token = CachedToken::new(
        number.to_string(),
        TokenSpec::default(),
        Default::default(),
        vec!["policy".into()],
        true,
    );
    Update { tokens: vec![(hash(number), Ok(token))], ..Update::default() }
}

#[test]
fn a_response_that_was_in_flight_does_not_undo_a_revocation() {
    let cache = TokenCache::default();
    let _batch = cache.next_batch(vec![hash(1)]);
    cache.revoke("1");
    cache.apply(found(1));
    assert!(cache.get(hash(1), Scope::Full).is_err());
}

#[test]
fn a_full_cache_keeps_the_tokens_that_are_in_use() {
    let cache = TokenCache::default();
    (0..3).for_each(|number| cache.apply(found(number)));
    let streaming = cache.get(hash(0), Scope::Full).unwrap();
    for number in 3..50_000 {
        cache.apply(found(number));
        assert!(cache.get(hash(1), Scope::Full).is_ok() && lock(&cache.state).entries.len() <= TOKENS_MAX);
    }
    assert!(!streaming.is_replaced() && cache.needs_fetch(hash(2), Scope::Full));
}

#[test]
fn unknown_secrets_are_limited_and_do_not_delay_changes() {
    let cache = TokenCache::default();
    cache.apply(found(0));
    assert_eq!((1..5000).filter_map(|number| cache.enqueue(hash(number))).count(), QUEUED_MAX);
    cache.apply(Update { changed_sources: ["policy".into()].into(), ..Update::default() });
    let Batch { hashes, .. } = cache.next_batch(Vec::new());
    assert!(hashes.len() == BATCH_MAX && hashes.contains(&hash(0)));
}

#[test]
fn only_a_leader_undoes_a_revocation() {
    let cache = TokenCache::default();
    cache.revoke("1");
    for (scope, is_valid) in [(Scope::Status, false), (Scope::Status, false), (Scope::Full, true)] {
        let _batch = cache.next_batch(vec![hash(1)]);
        cache.apply(Update { scope, ..found(1) });
        assert_eq!(cache.get(hash(1), Scope::Discovery).is_ok(), is_valid);
    }
}
