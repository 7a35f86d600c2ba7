//! Keeps the checksums recent, and saves what the reports and the log have shown.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use tokio::time::sleep;

use super::survey::Received;
use crate::evidence::notes::Notes;
use crate::evidence::report::{Comparison, Report};
use crate::host::Level;
use crate::member::Member;
use crate::permissions::names;

/// The interval between two checksums.
const CHECKSUM_INTERVAL: Duration = Duration::from_secs(30);
/// A follower waits this much longer for a marker, and then computes a checksum at whichever position it has.
const MARKER_PATIENCE: Duration = Duration::from_secs(10);

pub(super) async fn run(member: &Member) -> Infallible {
    loop {
        sleep(member.shared.settings.heartbeat * 5).await;
        member.log.save_commit_if_idle();
        let (own, reports) = (member.report(None), member.audit.reports(member));
        if !own.is_hashing {
            refresh_checksum(member, &own, &reports).await;
        }
        // Both are tried again with the next reports.
        let _ = confirm_origin(member, &own, &reports).await;
        let _ = adopt_names(member, &own, &reports).await;
    }
}

async fn refresh_checksum(member: &Member, own: &Report, reports: &[Received]) {
    let (last, age) = (own.checksums.last().map(|it| it.position.index), member.machine.checksums().age());
    // It has started or installed a snapshot since the last marker.
    let needs_marker = |it: &Received| {
        let (other, Some(last)) = (&it.report, last) else { return false };
        let has_missed =
            other.history.committed >= last && other.checksums.iter().all(|it| it.position.index != last);
        has_missed
            && !other.is_hashing
            && it.asked.elapsed() < age
            && own.compare(other) == Comparison::Pending
    };
    let is_wanted = age >= member.shared.settings.current_within() && reports.iter().any(needs_marker);
    let (is_leader, is_due) = (member.leader().is_some(), age >= CHECKSUM_INTERVAL);
    if is_leader && (is_wanted || is_due && last != Some(own.history.committed)) {
        member.propose_marker().await;
    } else if is_leader && is_due || age >= CHECKSUM_INTERVAL + MARKER_PATIENCE {
        // An idle store writes no markers, and all its replicas have the same position.
        member.machine.request_checksum();
    }
}

async fn confirm_origin(member: &Member, own: &Report, reports: &[Received]) -> io::Result<()> {
    let is_news = |it: &&Received| {
        let is_equal = matches!(own.compare(&it.report), Comparison::Equal(_));
        is_equal && own.origin.source.is_some() && !own.origin.confirmed_by.contains(&it.replica)
    };
    let equal: Vec<&Received> = reports.iter().filter(is_news).collect();
    let confirm = |notes: &mut Notes| {
        // A snapshot may have replaced the data that was compared.
        let is_same_copy = notes.origin == own.origin && member.snapshots.try_lock().is_ok();
        equal.iter().filter(|_| is_same_copy).for_each(|it| notes.origin.confirm(it.replica));
        is_same_copy
    };
    if !equal.is_empty() && member.update_notes(confirm).await? {
        for Received { node, .. } in equal {
            member
                .shared
                .log(Level::Info, format_args!("This replica's new copy has the same data as {node}"));
        }
    }
    Ok(())
}

/// Learns of renames that other voters have accepted.
async fn adopt_names(member: &Member, own: &Report, reports: &[Received]) -> io::Result<()> {
    for other in reports {
        if let Some(name) = names::completed(member.witness(own), other.witness(&member.shared.settings)) {
            let is_member = member.is_member();
            member.update_notes(|notes| notes.adopt_name(other.replica, name, is_member)).await?;
        }
    }
    Ok(())
}
