//! Programs that end or stand still without a word.

use tokio::time::sleep;

use super::{Place, SHORT, first, next, patiently, until};
use crate::discovery::process;

pub(crate) async fn one_that_is_killed_is_forgotten(place: &impl Place) {
    let Some(url) = place.url() else { return };
    let mut watch = place.discovery().watch("killed");
    assert_eq!(first(&mut watch).await, "current");
    let killed = process::registers(&url, "killed", SHORT);
    assert_eq!(next(&mut watch).await, "+killed");
    killed.signal("KILL");
    assert_eq!(next(&mut watch).await, "-killed");
    let observer = place.discovery();
    until("it is listed no more", async || {
        patiently(async || observer.list("killed").await).await.available().is_empty()
    })
    .await;
}

pub(crate) async fn one_that_stood_still_is_back(place: &impl Place) {
    let Some(url) = place.url() else { return };
    let mut watch = place.discovery().watch("stopped");
    assert_eq!(first(&mut watch).await, "current");
    let stopped = process::registers(&url, "stopped", SHORT);
    assert_eq!(next(&mut watch).await, "+stopped");
    stopped.signal("STOP");
    sleep(SHORT * 2).await;
    assert_eq!(next(&mut watch).await, "-stopped");
    stopped.signal("CONT");
    assert_eq!(next(&mut watch).await, "+stopped");
}
