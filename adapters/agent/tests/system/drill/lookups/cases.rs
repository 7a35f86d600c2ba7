//! Fixed plans: faults that once led to wrong answers, and single faults whose times the manual states.

use super::fault::{Binding, Fault, Firewall};
use super::plan::{Change, HOSTS, Plan, Slot};
use crate::support::sandbox::Cut;

const FAIL: Change = Change::Fail { output_len: 20 };

pub(super) fn all() -> Vec<(&'static str, Plan)> {
    vec![
        // The slowest comes first, so that the others run next to it.
        ("suspension-past-fixed-timers", resumed_after_power_loss(190)),
        ("resumed-20s-after-power-loss", resumed_after_power_loss(20)),
        ("resumed-50s-after-power-loss", resumed_after_power_loss(50)),
        ("resumed-after-three-left", resumed_after_three_left()),
        ("new-address-literal", single(Fault::NewAddress(Binding::Literal), None)),
        ("new-address-template", single(Fault::NewAddress(Binding::Template), None)),
        ("bridge-address", single(Fault::BridgeAddress, None)),
        ("second-nic", single(Fault::SecondNic, None)),
        ("outgoing-only-reject", single(Fault::OutgoingOnly(Firewall::Reject), Some(55))),
        ("outgoing-only-drop", single(Fault::OutgoingOnly(Firewall::Drop), Some(55))),
        ("restart-after-full-disk", restart_after_full_disk()),
        ("tunnel", tunnel()),
        ("hung-disk", single(Fault::HungDisk, None).with_change(15, 1, Slot::Updated, FAIL)),
        ("silent-name-server", single(Fault::SilentNameServer, None)),
        (
            "restart-after-clock-step",
            single(Fault::ClockStep(600), None).with_fault(1, Fault::Restart, 25, Some(25)),
        ),
        ("no-udp", single(Fault::NoUdp(Cut::All), None)),
        ("cut-off", single(Fault::CutOff, Some(65))),
        ("crash", single(Fault::Crash, None)),
        ("power-loss", single(Fault::PowerLoss, None)),
    ]
}

/// One fault on `h1`. Meanwhile, instances of other hosts change, which shows whether `h1` keeps a current catalog.
fn single(fault: Fault, end: Option<u64>) -> Plan {
    Plan::default()
        .with_fault(1, fault, if fault.is_from_start() { 0 } else { 10 }, end)
        .with_change(17, 2, Slot::Updated, FAIL)
        .with_change(32, 3, Slot::Probed, Change::Drain)
        .with_change(36, 2, Slot::Updated, Change::Recover)
        .with_change(40, 4, Slot::Spare, Change::Register { tags: 0 })
}

fn resumed_after_power_loss(delay: u64) -> Plan {
    let suspension = if delay > 60 { Fault::LongSuspension } else { Fault::Suspension };
    Plan::default()
        .with_fault(1, suspension, 10, Some(20 + delay))
        .with_fault(2, Fault::PowerLoss, 20, None)
        .with_change(22, 3, Slot::Updated, Change::Deregister)
}

fn resumed_after_three_left() -> Plan {
    let plan = Plan::default().with_fault(1, Fault::Suspension, 10, Some(76));
    (2..HOSTS).fold(plan, |plan, host| plan.with_fault(host, Fault::Leave, 14 + 3 * host as u64, None))
}

fn restart_after_full_disk() -> Plan {
    Plan::default()
        .with_change(2, 1, Slot::Spare, Change::Register { tags: 0 })
        .with_fault(1, Fault::FullDisk, 12, None)
        .with_change(14, 1, Slot::Spare, Change::Deregister)
        .with_change(15, 1, Slot::Probed, Change::Drain)
        .with_change(16, 1, Slot::Updated, FAIL)
        .with_fault(1, Fault::Restart, 30, Some(30))
}

/// Checks fail with output that fits in one of our packets, but not in the tunnel's.
fn tunnel() -> Plan {
    let plan = Plan::default().with_fault(1, Fault::Tunnel, 10, None);
    [(16, 0, 1100), (22, 2, 1130), (28, 3, 1160), (34, 4, 1190)]
        .into_iter()
        .fold(plan, |plan, (at, host, output_len)| {
            plan.with_change(at, host, Slot::Updated, Change::Fail { output_len })
        })
}
