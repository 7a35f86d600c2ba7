//! Findings about stores, and copies of the store, that exist next to the one that the cluster uses.

use super::finding::Finding;
use crate::control::Control;
use crate::store::tracker::{Stray, StrayKind};

pub(super) fn findings(control: &Control) -> Vec<Finding> {
    control.store().strays().into_iter().map(stray).collect()
}

fn stray(Stray { host, kind }: Stray) -> Finding {
    let (what, advice) = match kind {
        StrayKind::Unrelated => (
            "a second store",
            format!("Restart {host} without -store. If it is gone, run `tidings force-leave {host}`."),
        ),
        StrayKind::OldCopy => (
            "an old copy of the store",
            format!(
                "Stop the agent on {host}, and move store.log, replica.log and known-store.json out of its data \
                 directory. Then start it with the same -store setting as the replicas."
            ),
        ),
    };
    let seen =
        format!("{host} hosts {what}, which the other agents ignore. Its own clients cannot use any store.");
    Finding::new("store-stray", vec![host], seen, advice)
}
