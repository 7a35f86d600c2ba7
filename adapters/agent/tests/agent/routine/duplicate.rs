//! An embedded member that keeps running after it has lost its name. The simulator always stops such a member.

use tidings_core::{Config, Event};
use tidings_tokio::{Notice, Options, spawn};

use crate::support::wait::{TIMEOUT, until_async};

#[tokio::test]
async fn a_member_that_ignores_its_lost_name_does_not_overwrite_properties() {
    let [peer, holder, duplicate] = ["peer", "n1", "n1"].map(|name| {
        let mut config = Config::lan(name, "127.0.0.1:0".parse().unwrap());
        config.registry.enabled = true;
        spawn(config, Options::default()).unwrap()
    });
    let (seed, mut seen, mut own) =
        (vec![peer.local_addr().to_string()], peer.subscribe(), duplicate.subscribe());
    holder.set_property("key", "first").await.unwrap();
    holder.join(seed.clone(), false).await.unwrap();
    until_async("the property arrives", async || peer.registry().property("n1", "key").is_some()).await;

    duplicate.set_property("key", "before the vote").await.unwrap();
    duplicate.join(seed.clone(), false).await.unwrap_err();
    let values = tokio::time::timeout(TIMEOUT, async {
        while !matches!(own.next().await.unwrap(), Notice::Event(event) if matches!(*event, Event::NameLost { .. }))
        {
        }
        let error = duplicate.set_property("key", "after the vote").await.unwrap_err();
        assert!(error.to_string().contains("already named"), "{error}");
        duplicate.join(seed, false).await.unwrap_err();
        holder.set_property("key", "last").await.unwrap();
        let mut values = Vec::new();
        while values.len() < 2 {
            if let Notice::Event(event) = seen.next().await.unwrap()
                && let Event::Property { value, .. } = &*event
            {
                values.push(value.clone());
            }
        }
        values
    });
    assert_eq!(values.await.unwrap(), [Some("first".into()), Some("last".into())]);
}
