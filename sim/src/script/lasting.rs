//! Lasting faults in scripts: their validation, and the random choices that a seed makes for them.

use super::Script;
use super::demand::{Checked, demand};
use crate::faults::{FaultKind, LastingFault, Pick};
use crate::lasting::{self, Setup, WORK_MIN};
use crate::rng::{Purpose, SeededRng};

/// No other part of a script uses this RNG stream.
const STREAM: u64 = 1;
const MEMBERS_MIN: usize = 4;

impl Script {
    pub(crate) fn lasting(&self) -> Option<Setup> {
        Setup::of(&self.fault, self.members)
    }

    /// Replaces random kinds and random hosts, because the members' settings depend on them.
    pub(super) fn expand_lasting(&mut self, seed: u64) {
        if self.lasting().is_none() || self.members < MEMBERS_MIN {
            return;
        }
        let mut rng = SeededRng::of(seed, Purpose::Script, STREAM);
        for mut fault in std::mem::take(&mut self.fault) {
            let FaultKind::Lasting { kind, members } = &mut fault.what else { continue };
            if *kind != LastingFault::Random {
                if *members != Pick::All {
                    *members = Pick::These(members.of(self.members, &self.net_of(seed), &mut rng));
                }
                self.fault.push(fault);
                continue;
            }
            self.fault.extend(lasting::draw(self.members, fault.at, &mut rng));
            if rng.chance(0.3) {
                self.config.keys.get_or_insert(vec![1]);
            }
        }
        self.number_streams();
    }

    /// The deadlines account only for lasting faults, so nothing else may disturb the run.
    pub(super) fn validate_lasting(&self) -> Checked {
        let random = self.random.clone().unwrap_or_default();
        let has_others = self.lasting().is_none()
            || self.core.is_some()
            || random.faults > 0
            || random.core + random.accidents + random.replacements > 0.0;
        for (number, fault) in self.fault.iter().enumerate() {
            let FaultKind::Lasting { kind, members } = &fault.what else { continue };
            let require = |holds, key: &str, why: &str| demand(holds, format!("fault.{number}.{key}"), why);
            require(
                !has_others,
                "do.lasting",
                "cannot be combined with other kinds of faults, or with `core`",
            )?;
            let has_registry = self.registry.as_ref().is_some_and(|it| it.members == Pick::All);
            require(has_registry, "do.lasting", "requires a `[registry]` section for all members")?;
            let is_cluster = self.converged
                && self.known.is_none()
                && random.members_min.unwrap_or(self.members) >= MEMBERS_MIN;
            require(
                is_cluster,
                "do.lasting",
                &format!("requires at least {MEMBERS_MIN} members that know each other"),
            )?;
            require(
                *kind != LastingFault::Random || *members == Pick::All,
                "do.lasting.members",
                "requires a `kind`",
            )?;
            require(
                !kind.needs_bystanders() || *members != Pick::All,
                "do.lasting.members",
                "must select some of the members, because this fault cannot affect all of them",
            )?;
            let is_pair =
                matches!(members, Pick::These(hosts) if hosts.len() == 2) || *members == Pick::Random(2);
            require(
                *kind != LastingFault::UnreachablePair || is_pair,
                "do.lasting.members",
                "must select two members",
            )?;
            let is_durable = self.registry.as_ref().is_some_and(|it| it.durable);
            require(
                *kind != LastingFault::Reboot || is_durable,
                "do.lasting",
                "requires `registry.durable`",
            )?;
            if kind.is_temporary() {
                require(fault.lasts.is_some(), "for", "must say when the hosts return")?;
            } else if !LastingFault::UNREACHABLE.contains(kind) {
                require(fault.lasts.is_none(), "for", "must be omitted, because this fault never ends")?;
            }
            let onset = self.fault[0].at;
            if kind.is_absence() {
                require(fault.at >= onset, "at", "must not be earlier than that of the first fault")?;
            } else {
                require(fault.at == onset, "at", "must be the same as that of the first fault")?;
            }
            require(
                onset + WORK_MIN <= self.time,
                "at",
                &format!("must be at least {WORK_MIN:?} before `time`"),
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeSet;
    use std::rc::Rc;
    use std::time::Duration;

    use tidings_core::{Input, Reply, StreamEvent};

    use super::*;
    use crate::lasting::{Change, Figures};
    use crate::watch::{Observation, Violation};
    use crate::world::World;

    fn script(members: usize, kinds: &[&str]) -> String {
        let faults =
            kinds.iter().map(|it| format!("[[fault]]\nat = '25s'\ndo.lasting = {{ kind = '{it}' }}\n"));
        format!("members = {members}\ntime = '45s'\n[registry]\n{}", faults.collect::<Vec<_>>().concat())
    }

    fn run(text: &str) -> Result<Figures, Violation> {
        let script = Script::parse(text).unwrap();
        lasting::run(&mut script.start(1), &script.lasting().unwrap(), script.time, Err)
    }

    #[test]
    fn seeds_cover_every_fault_with_and_without_encryption() {
        let script = Script::parse(&script(12, &["random"])).unwrap();
        let mut seen = BTreeSet::new();
        for seed in 0..1000 {
            let expanded = script.expand(seed);
            assert_eq!(Script::parse(&expanded.to_text()).unwrap().expand(seed), expanded);
            for fault in &expanded.fault {
                let FaultKind::Lasting { kind, .. } = fault.what else { panic!("{fault:?}") };
                seen.insert((kind as u8, expanded.config.keys.is_some()));
            }
        }
        assert_eq!(seen.len(), 2 * LastingFault::ShortRetention as usize);
    }

    #[test]
    fn batches_are_in_use_when_the_faults_begin() {
        for (kind, has_batches) in [("none", true), ("no-batches", false)] {
            let figures = run(&script(10, &[kind])).unwrap();
            assert_eq!(figures.has_batches, has_batches);
            assert!(figures.slowest.contains_key(&Change::Crash), "{figures:?}");
        }
    }

    #[test]
    fn a_late_answer_fails_the_run() {
        let slow = "[net]\nlatency.constant = '4s'\n[config]\nprobe_interval = '60s'\nprobe_timeout = '30s'";
        let found = run(&(script(4, &["no-tcp"]) + slow)).unwrap_err();
        assert_eq!(found.invariant, invariant!(L15));
    }

    /// Five members, with faults of one host each that begin at 1 s.
    fn with_faults(faults: &[(&str, usize, Option<u64>)]) -> Script {
        let faults = faults.iter().map(|(kind, host, secs)| {
            let lasts = secs.map(|secs| format!("for = '{secs}s'")).unwrap_or_default();
            format!("[[fault]]\nat = '1s'\n{lasts}\ndo.lasting = {{ kind = '{kind}', members = [{host}] }}\n")
        });
        Script::parse(&format!(
            "members = 5\ntime = '21s'\n[registry]\n{}",
            faults.collect::<Vec<_>>().concat()
        ))
        .unwrap()
    }

    /// The members are right about the actual faults, so they must be wrong about the ones that the checks assume.
    #[test]
    fn answers_and_events_that_contradict_the_faults_fail_the_run() {
        fn only<const NUMBER: u8>(found: Violation) -> Result<(), Violation> {
            if found.invariant.starts_with(&format!("L{NUMBER} ")) { Err(found) } else { Ok(()) }
        }
        let fails = |assumed: &[_], actual: &[_], on_miss: fn(Violation) -> Result<(), Violation>| {
            let (assumed, mut cluster) = (with_faults(assumed), with_faults(actual).start(1));
            lasting::run(&mut cluster, &assumed.lasting().unwrap(), assumed.time, on_miss)
                .unwrap_err()
                .invariant
        };
        let (none, cut, loss) = (("none", 1, None), ("partition", 1, Some(15)), ("power-loss", 0, None));
        assert!(fails(&[("wrong-address", 1, None)], &[none], only::<21>).starts_with("L21"));
        assert!(fails(&[none], &[cut], only::<22>).starts_with("L22"));
        assert!(fails(&[("suspend", 1, Some(90))], &[cut], only::<23>).starts_with("L23"));
        let suspended = |secs| [loss, ("suspend", 1, Some(secs))];
        assert!(fails(&suspended(15), &suspended(25), only::<24>).starts_with("L24"));
    }

    #[test]
    fn hosts_receive_only_what_their_faults_let_through() {
        // Whether the host receives datagrams, accepts connections, and gets data on the connections that it opens.
        for (kind, secs, expected) in [
            ("none", None, [true, true, true]),
            ("only-tcp-out", None, [false, false, true]),
            ("only-tcp-out-rejecting", None, [false, false, true]),
            ("lost-address", None, [false, false, true]),
            ("changed-address", None, [false, false, true]),
            ("suspend-clocks-jump", Some(39), [false, false, false]),
        ] {
            let mut cluster = with_faults(&[(kind, 1, secs)]).start(1);
            let seen = Rc::new(RefCell::new([false; 3]));
            let watcher = Rc::clone(&seen);
            // Anything that had been queued during the suspension would arrive at its very end.
            cluster.run(Duration::from_secs(2)).watch(move |_: &World, host, observed: &Observation<'_>| {
                let index = match observed {
                    Observation::Input(Input::Datagram { .. }) => 0,
                    Observation::Input(Input::Stream { event: StreamEvent::Accepted { .. }, .. }) => 1,
                    Observation::Input(Input::Stream { event: StreamEvent::Data(_), .. }) => 2,
                    _ => return None,
                };
                watcher.borrow_mut()[index] |= host == 1;
                None
            });
            cluster.join(0, &[1]);
            cluster.join(1, &[0]);
            cluster.run(Duration::from_secs(38));
            assert_eq!(*seen.borrow(), expected, "{kind}");
        }
    }

    #[test]
    fn a_tunnel_carries_only_small_writes() {
        for (tag_bytes, succeeds) in [(0, true), (450, false)] {
            let mut cluster = with_faults(&[("tunnel", 1, None)]).start(1);
            for host in 0..5 {
                let mut rng = SeededRng::of(1, Purpose::Work, host as u64);
                let tag: String = (0..tag_bytes).map(|_| char::from(b'!' + rng.below(94) as u8)).collect();
                cluster.set_tags(host, &[("padding", &tag)]);
            }
            let join = cluster.run(Duration::from_secs(2)).join(1, &[0]);
            cluster.run(Duration::from_secs(15));
            let has_joined = matches!(cluster.reply(1, join), Some(Ok(Reply::Joined { contacted: 1, .. })));
            assert_eq!(has_joined, succeeds, "{tag_bytes} bytes");
        }
    }

    #[test]
    fn a_run_without_any_path_fails() {
        assert_eq!(run(&script(4, &["no-udp", "no-tcp"])).unwrap_err().invariant, invariant!(L20));
    }

    #[test]
    fn scripts_whose_deadlines_would_be_meaningless_are_rejected() {
        let valid = script(4, &["loss"]);
        for (text, message) in [
            (script(3, &["loss"]), "at least 4 members"),
            (valid.replace("[registry]", ""), "`[registry]`"),
            (valid.replace("45s", "30s"), "20s before `time`"),
            (format!("{valid}for = '1s'"), "never ends"),
            (format!("{valid}[[fault]]\nat = '1s'\ndo.clog = {{}}"), "other kinds of faults"),
            (script(4, &["wrong-address"]), "some of the members"),
            (valid.replace("'loss'", "'unreachable-pair', members = [1]"), "two members"),
            (valid.replace("'loss'", "'suspend', members = [1]"), "when the hosts return"),
        ] {
            let error = Script::parse(&text).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
    }
}
