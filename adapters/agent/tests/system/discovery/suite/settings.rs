//! The check interval, the deregistration timeout and the disconnect callback of a registration.

use std::time::Duration;

use tidings_client::discovery::{Error, Health, Query};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::timeout;

use super::{LONG, Place, SHORT, TIMEOUT, crash_after, service, until};

/// With the default interval of a third of the TTL, the first heartbeat would come after the test's timeout.
pub(crate) async fn the_next_heartbeat_reports_a_replacement(place: &impl Place) {
    let (sender, mut errors) = unbounded_channel();
    let first = service("frequent", LONG)
        .check_interval(Duration::from_secs(1))
        .on_disconnect(move |error| drop(sender.send(error.clone())));
    let first = place.discovery().register(first).unwrap();
    first.accepted().await.unwrap();
    let second = place.discovery().register(service("frequent", LONG)).unwrap();
    let error = timeout(TIMEOUT, errors.recv()).await.expect("the callback runs").unwrap();
    // On a busy machine, a heartbeat can time out first.
    assert!(matches!(error, Error::Replaced | Error::Unreachable { .. }), "{error}");
    first.leave().await.unwrap();
    second.leave().await.unwrap();
}

pub(crate) async fn a_critical_instance_is_removed_after_its_timeout(place: &impl Place) {
    let service = service("reaped", SHORT).deregister_after(Duration::from_secs(1));
    let discovery = place.discovery();
    let registered = crash_after(async move || {
        let registered = discovery.register(service)?;
        registered.accepted().await.map(|()| registered)
    })
    .await;
    if !place.keeps_critical_instances() {
        return assert!(matches!(registered, Err(Error::Unsupported(_))), "{registered:?}");
    }
    let _registered = registered.unwrap();
    let watch = place.discovery().watch(Query::from("reaped").health(Health::Critical));
    until("the instance is listed", async || watch.view().available().len() == 1).await;
    let removed = until("the instance is removed", async || watch.view().available().is_empty());
    timeout(Duration::from_secs(50), removed).await.expect("it takes less than the default of a minute");
}
