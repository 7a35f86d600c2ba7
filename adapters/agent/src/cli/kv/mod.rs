//! `kv`: the keys and values of the store.

pub(super) mod delete;
pub(super) mod export;
pub(super) mod get;
pub(super) mod import;
pub(super) mod list;
pub(super) mod put;

/// Strips one leading slash, as Consul's command does. A key that begins with a slash is written with two.
pub(super) fn key(word: &str) -> &str {
    word.strip_prefix('/').unwrap_or(word)
}
