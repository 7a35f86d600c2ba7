//! `random.exclude`: the kinds of faults that a random script must not generate.

use super::Random;
use super::demand::{Checked, demand};
use crate::faults::{FaultKind, Group, RestartMode};
use crate::streams::kind;

/// Stands for every fault after which a host's disk is empty or outdated, except the opt-in `replace`.
const LOST_DISK: &str = "lost-disk";
/// The values of `return` that can be excluded. `with-state` cannot, so that a crash can always be generated.
const RESTART_MODES: [(&str, RestartMode); 5] = [
    ("afresh", RestartMode::Afresh),
    ("old-state", RestartMode::OldState),
    ("new-address", RestartMode::NewAddress),
    ("new-name", RestartMode::NewName),
    ("never", RestartMode::Never),
];
/// The faults that only `random.accidents` generates.
const ACCIDENTS: [&str; 3] = ["reject", "restart-alone", "reuse-address"];

/// The faults that `random.faults` generates for a group.
const fn generated(group: Group) -> &'static [&'static str] {
    match group {
        Group::Packets => &["loss", "burst", "duplicate", "reorder", "replay", "drop-nth", "drop-type"],
        Group::Delay => &["delay", "rate", "mtu"],
        Group::Links => &["block", "clog", "swizzle-clog", "slow-streams", "reset-streams"],
        Group::Partitions => &["partition", "flap", "mend"],
        Group::Process => &["crash", "crash-at", "power-loss", "crash-at-write", "crash-at-reply"],
        Group::Slowness => &["freeze", "freeze-at", "block-io", "pauses", "naps", "slow-cpu"],
        Group::Clocks => {
            &["clock-jump", "clock-back", "clock-drift", "coarse-timers", "late-timers", "suspend"]
        }
        Group::Resources => &["full-disk", "slow-disk"],
        Group::Damage => &["corrupt", "truncate"],
        Group::Hostile => &["hostile"],
    }
}

impl Random {
    pub(super) fn lists(&self, name: &str) -> bool {
        self.exclude.iter().any(|excluded| excluded == name)
    }

    fn excludes_kind(&self, name: &str) -> bool {
        self.lists(name)
            || match name {
                "restart-alone" | "reuse-address" => self.lists(LOST_DISK),
                "crash-at-write" | "crash-at-reply" => {
                    self.excludes_aimed(false) && self.excludes_aimed(true)
                }
                _ => false,
            }
    }

    /// A service that cannot survive a crash or a power loss cannot survive an aimed one either.
    fn excludes_aimed(&self, power_loss: bool) -> bool {
        self.lists(if power_loss { "power-loss" } else { "crash" })
    }

    pub(super) fn excludes(&self, fault: &FaultKind) -> bool {
        if let FaultKind::Crash { comes_back, .. }
        | FaultKind::CrashAt { comes_back, .. }
        | FaultKind::PowerLoss { comes_back, .. } = fault
        {
            let loses_disk = !matches!(comes_back, RestartMode::WithState | RestartMode::Never);
            let is_listed = RESTART_MODES.iter().any(|(name, mode)| mode == comes_back && self.lists(name));
            if is_listed || loses_disk && self.lists(LOST_DISK) {
                return true;
            }
        }
        if let FaultKind::CrashAtWrite { power_loss, .. } | FaultKind::CrashAtReply { power_loss, .. } = fault
            && self.excludes_aimed(*power_loss)
        {
            return true;
        }
        !self.exclude.is_empty() && self.excludes_kind(&kind(fault))
    }

    /// The selected groups that have a fault that is not excluded.
    pub(super) fn allowed_groups(&self) -> Vec<Group> {
        let selected = self.groups.as_deref().unwrap_or(&Group::ALL).iter().copied();
        selected.filter(|group| !generated(*group).iter().all(|name| self.excludes_kind(name))).collect()
    }

    pub(super) fn allows_accidents(&self) -> bool {
        // The accident that reuses an address also crashes another member.
        ACCIDENTS
            .iter()
            .any(|name| !(self.excludes_kind(name) || *name == "reuse-address" && self.lists("crash")))
    }

    pub(super) fn validate_exclusions(&self) -> Checked {
        let kinds = Group::ALL.into_iter().flat_map(generated).copied().chain(ACCIDENTS).chain(["replace"]);
        let names: Vec<&str> =
            [LOST_DISK].into_iter().chain(RESTART_MODES.map(|(name, _)| name)).chain(kinds).collect();
        for name in &self.exclude {
            let hint = match Group::ALL.iter().any(|group| group.name() == name) {
                true => "is a group; leave it out of `random.groups` instead".to_owned(),
                false => format!("is unknown; valid names: {}", names.join(", ")),
            };
            demand(names.contains(&name.as_str()), "random.exclude", format!("{name:?} {hint}"))?;
        }
        let has_faults = self.faults == 0 || !self.allowed_groups().is_empty();
        demand(
            has_faults,
            "random.exclude",
            "excludes every fault in `random.groups`; exclude fewer, or set `random.faults` to 0",
        )?;
        demand(
            self.replacements == 0.0 || !self.lists("replace"),
            "random.exclude",
            "excludes every replacement; exclude fewer, or remove `random.replacements`",
        )?;
        let has_accidents = self.accidents == 0.0 || self.allows_accidents();
        demand(
            has_accidents,
            "random.exclude",
            "excludes every accident; exclude fewer, or remove `random.accidents`",
        )
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Script;
    use crate::rng::{Purpose, SeededRng};

    fn script(random: &str) -> Result<Script, String> {
        Script::parse(&format!("members = 9\ntime = '2m'\n[random]\n{random}"))
    }

    #[test]
    fn every_generated_fault_can_be_excluded() {
        let mut rng = SeededRng::of(1, Purpose::Script, 0);
        for group in Group::ALL {
            let drawn: BTreeSet<String> =
                (0..500).map(|_| kind(&group.draw_fault(&mut rng, 9)).to_string()).collect();
            assert_eq!(drawn, generated(group).iter().map(|name| (*name).to_owned()).collect(), "{group:?}");
        }
    }

    #[test]
    fn excluded_faults_never_occur_and_other_faults_stay_the_same() {
        let lost = ["afresh", "old-state", "new-name", "new-address", "restart-alone", "reuse-address"];
        let table: [(&str, &[&str]); 4] = [
            ("'lost-disk'", &lost),
            ("'never', 'clock-back'", &["never", "clock-back"]),
            ("'power-loss', 'freeze'", &["power-loss", "power_loss", "freeze "]),
            ("'loss'", &["loss "]),
        ];
        let all = script("faults = 12\naccidents = 0.5").unwrap();
        for (exclude, words) in table {
            let some = script(&format!("faults = 12\naccidents = 0.5\nexclude = [{exclude}]")).unwrap();
            let is_excluded = |fault: &crate::Fault| {
                let text = format!(" {}", fault.what);
                words.iter().any(|word| text.contains(&format!(" {word}")))
            };
            let mut replaced = 0;
            for seed in 0..300 {
                let (before, after) = (all.expand(seed).fault, some.expand(seed).fault);
                assert!(!after.iter().any(is_excluded), "{exclude}, seed {seed}: {after:?}");
                replaced += before.iter().filter(|fault| is_excluded(fault)).count();
                if !before.iter().any(|fault| some.random.as_ref().unwrap().excludes(&fault.what)) {
                    assert_eq!(before, after, "{exclude}, seed {seed}");
                }
            }
            assert!(replaced > 10, "{exclude}: {replaced}");
        }
    }

    #[test]
    fn a_group_without_faults_is_skipped() {
        let script = script(
            "faults = 5\ngroups = ['resources', 'damage']\nexclude = ['full-disk', 'slow-disk', 'corrupt']",
        )
        .unwrap();
        for seed in 0..50 {
            let faults = script.expand(seed).fault;
            assert!(
                !faults.is_empty()
                    && faults.iter().all(|fault| matches!(fault.what, FaultKind::Truncate { .. }))
            );
        }
    }

    #[test]
    fn impossible_exclusions_are_rejected() {
        for (random, message) in [
            ("exclude = ['lost-disks']", "\"lost-disks\" is unknown; valid names: lost-disk, afresh"),
            ("exclude = ['with-state']", "is unknown"),
            ("exclude = ['clocks']", "is a group; leave it out of `random.groups`"),
            (
                "faults = 1\ngroups = ['resources']\nexclude = ['full-disk', 'slow-disk']",
                "excludes every fault",
            ),
            (
                "faults = 1\ngroups = ['process']\nexclude = ['crash', 'crash-at', 'power-loss']",
                "excludes every fault",
            ),
            ("accidents = 0.1\nexclude = ['lost-disk', 'reject']", "excludes every accident"),
            ("accidents = 0.1\nexclude = ['crash', 'restart-alone', 'reject']", "excludes every accident"),
        ] {
            let error = script(random).unwrap_err();
            assert!(error.contains("random.exclude") && error.contains(message), "{random}: {error}");
        }
    }
}
