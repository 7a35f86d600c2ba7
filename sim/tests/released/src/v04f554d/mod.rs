//! Programs against the API of commit 04f554d, which is release 0.2.0.

mod docs;
mod hits;
mod lease;
mod turmoil;

use tidings_core::Config;
use tidings_tokio::{Options, spawn_actor};

/// `actor.log` is the storage of this release's `Hits` after three hits of `/home` and one of `/about`.
#[tokio::test]
async fn an_actor_continues_with_its_released_storage() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("actor.log");
    std::fs::write(&file, include_bytes!("actor.log")).unwrap();
    let mut config = Config::local("a", "127.0.0.1:0".parse().unwrap());
    config.tags.insert("app", "hits");
    let mut options = Options::default();
    options.actor_storage = Some(file);
    let actor = spawn_actor(config, options, hits::Hits { size: 1, ..Default::default() }).unwrap();
    for (page, hits) in [("/home", 4), ("/about", 2), ("/new", 1)] {
        assert_eq!(actor.call(page.to_owned()).await.unwrap(), Some(hits), "{page}");
    }
}
