//! Moving from one store to another while everything runs: services are registered in both, and watched in both.
//!
//! ```text
//! etcd &
//! tidings agent -dev
//! cargo run --example moving -- etcd://127.0.0.1:2379 tidings://127.0.0.1:8500
//! ```
//!
//! 1. Give programs both URLs, in any order and as slowly as you like: a program with one is still found by all others.
//! 2. Once all have both, remove the old URL from them, again one by one.
//! 3. Stop the old store.

use std::collections::BTreeMap;

use tidings_client::discovery::{Discovery, Registration, Watch};
use tokio::signal::ctrl_c;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let stores = std::env::args().skip(1).map(|url| Discovery::open(&url)).collect::<Result<Vec<_>, _>>()?;
    let [old, new] = &stores[..] else { return Err("usage: moving URL URL".into()) };

    // The same ID and the same host in both, so that others see one instance.
    let id = format!("web-{}", std::process::id());
    let web = || Registration::new("web", 8080).host("127.0.0.1").id(&id);
    let registered = [old.register(web())?, new.register(web())?];

    let (mut in_old, mut in_new) = (old.watch("web"), new.watch("web"));
    let mut last = String::new();
    loop {
        // An error is the end of one watch only: the other one still has all instances.
        tokio::select! {
            Some(event) = in_old.next() => drop(event.inspect_err(|error| println!("the old store: {error}"))),
            Some(event) = in_new.next() => drop(event.inspect_err(|error| println!("the new store: {error}"))),
            _ = ctrl_c() => break,
        }
        let now = known(&[&in_old, &in_new]);
        if now != last {
            println!("{now}");
            last = now;
        }
    }
    for registered in registered {
        registered.leave().await?;
    }
    Ok(())
}

/// All instances that are in at least one store.
fn known(watches: &[&Watch]) -> String {
    let mut places = BTreeMap::new();
    for watch in watches {
        places.extend(watch.view().available().iter().map(|instance| (instance.id.clone(), instance.addr())));
    }
    format!("{places:?}")
}
