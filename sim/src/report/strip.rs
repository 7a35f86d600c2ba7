//! The members' views of each other over time, beside their real condition.

use std::collections::BTreeMap;

use tidings_core::{Decision, State};

use super::alarm::entry;
use super::names::Names;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

/// Maximum number of views tracked; larger clusters are sampled evenly.
const HOLDERS_MAX: usize = 256;
/// Maximum number of members whose states other than alive are recorded.
const ROWS_MAX: usize = 2_000;
/// Up to this cluster size, every member gets a row.
const ROWS_ALL: usize = 100;

/// How the rest of the cluster sees one member: as alive, left, suspect or failed, in order from best to worst.
///
/// If the other members disagree, the worst status is used. [`Share`] says roughly how many of them see that status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Held {
    /// No other member considers the member suspect, failed or left.
    #[default]
    Alive,
    /// The given share of the other members has marked the member as left.
    Left(Share),
    /// The given share of the other members suspects that the member has failed.
    Suspect(Share),
    /// The given share of the other members considers the member failed.
    Failed(Share),
}

/// Roughly how many of the other members see a member in a given state. See [`Held`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Share {
    /// Fewer than a third of the other members.
    Few,
    /// At least a third of the other members, but fewer than 90%.
    Many,
    /// At least 90% of the other members.
    Nearly,
}

impl Share {
    fn of(part: usize, all: usize) -> Share {
        if 3 * part < all {
            Share::Few
        } else if 10 * part < 9 * all {
            Share::Many
        } else {
            Share::Nearly
        }
    }
}

/// A member's real condition, regardless of how other members see it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Truth {
    /// The member's process is running normally.
    #[default]
    Up,
    /// The member's process is running, but a fault freezes it, slows it or blocks its I/O.
    Hampered,
    /// The member's process is not running.
    Down,
}

/// One row of a report's timeline chart. It shows how one member's state changed during the run.
#[derive(Clone, Debug)]
pub struct Row {
    /// The name of the member.
    pub name: String,
    pub(super) host: HostId,
    /// One entry per time step of the recording (see [`Sample`](super::Sample)). Each entry says how the other members
    /// saw this member, and what condition this member was really in.
    pub cells: Vec<(Held, Truth)>,
    /// For each cell, the percentage of the other members that saw the member in that state.
    pub(super) percents: Vec<u8>,
    /// Number of tracked views that have the member in each state, indexed by [`opinion`]. `most` is the peak of each
    /// count during the current step.
    counts: [usize; 4],
    most: [usize; 4],
}

impl Row {
    /// The row of a member that was up, and alive in all views, for `steps` steps.
    pub(super) fn calm(name: String, steps: usize) -> Row {
        Row {
            name,
            host: 0,
            cells: vec![Default::default(); steps],
            percents: vec![0; steps],
            counts: [0; 4],
            most: [0; 4],
        }
    }
}

const ALIVE: u8 = 0;
const LEFT: u8 = 1;
const SUSPECT: u8 = 2;
const FAILED: u8 = 3;

/// Maps a state to its index. `Forgotten` has none, because the Serf layer keeps the member's previous status.
const fn opinion(state: State) -> Option<u8> {
    match state {
        State::Alive => Some(ALIVE),
        State::Suspect => Some(SUSPECT),
        State::Dead => Some(FAILED),
        State::Left => Some(LEFT),
        State::Forgotten => None,
    }
}

#[derive(Debug, Default)]
pub(super) struct Strip {
    pub(super) rows: Vec<Row>,
    pub(super) left_out: bool,
    by_name: BTreeMap<String, usize>,
    /// For each tracked view, the state it has for each row's member.
    opinions: Vec<Vec<u8>>,
    /// Only the views of hosts whose index is a multiple of this are tracked.
    stride: usize,
    steps: usize,
}

impl Strip {
    pub(super) fn new(hosts: usize) -> Self {
        Strip { stride: hosts.div_ceil(HOLDERS_MAX).max(1), ..Strip::default() }
    }

    /// Whether only a sample of the views is tracked.
    pub(super) fn is_sampled(&self) -> bool {
        self.stride > 1
    }

    fn row(&mut self, names: &Names, name: &str) -> Option<usize> {
        if let Some(row) = self.by_name.get(name) {
            return Some(*row);
        }
        let host = names.host(name)?;
        if self.rows.len() >= ROWS_MAX {
            self.left_out = true;
            return None;
        }
        self.by_name.insert(name.to_owned(), self.rows.len());
        self.rows.push(Row { host, ..Row::calm(name.to_owned(), self.steps) });
        Some(self.rows.len() - 1)
    }

    fn set(&mut self, holder: HostId, row: usize, opinion: u8) {
        if self.rows[row].host == holder {
            return;
        }
        let own = entry(&mut self.opinions, holder / self.stride);
        if own.len() <= row {
            own.resize(row + 1, ALIVE);
        }
        let before = std::mem::replace(&mut own[row], opinion);
        let row = &mut self.rows[row];
        row.counts[before as usize] = row.counts[before as usize].saturating_sub(1);
        row.counts[opinion as usize] += 1;
        let most = &mut row.most[opinion as usize];
        *most = (*most).max(row.counts[opinion as usize]);
    }

    pub(super) fn on_decision(&mut self, names: &Names, holder: HostId, decision: &Decision) {
        let Decision::State { member, after, .. } = decision else { return };
        let Some(opinion) = opinion(*after).filter(|_| holder.is_multiple_of(self.stride)) else { return };
        let known = self.by_name.contains_key(&**member);
        if (known || opinion != ALIVE)
            && let Some(row) = self.row(names, member)
        {
            self.set(holder, row, opinion);
        }
    }

    /// Loads a host's view when its process starts, and clears the view when the process ends.
    pub(super) fn on_start_or_stop<R: Rider>(
        &mut self,
        world: &World<R>,
        names: &Names,
        host: HostId,
        begins: bool,
    ) {
        if world.hosts().len() <= ROWS_ALL || world.hosts()[host].life() > 0 || !begins {
            self.row(names, world.hosts()[host].name());
        }
        if !host.is_multiple_of(self.stride) {
            return;
        }
        for row in 0..self.rows.len() {
            self.set(host, row, ALIVE);
        }
        let Some(node) = world.hosts()[host].node().filter(|_| begins) else { return };
        for member in node.view().iter() {
            if let Some(opinion) = opinion(member.state()).filter(|opinion| *opinion != ALIVE)
                && let Some(row) = self.row(names, member.name())
            {
                self.set(host, row, opinion);
            }
        }
    }

    /// Adds a row for each host that a fault currently hampers.
    pub(super) fn on_fault<R: Rider>(&mut self, world: &World<R>, names: &Names) {
        for host in world.hosts().iter().filter(|host| host.is_hampered()) {
            self.row(names, host.name());
        }
    }

    pub(super) fn end<R: Rider>(&mut self, world: &World<R>) {
        self.steps += 1;
        let holders: Vec<bool> =
            world.hosts().iter().step_by(self.stride).map(|host| host.node().is_some()).collect();
        let running = holders.iter().filter(|runs| **runs).count();
        for row in &mut self.rows {
            let machine = &world.hosts()[row.host];
            let own = row.host.is_multiple_of(self.stride) && machine.node().is_some();
            let others = (running - usize::from(own)).max(1);
            let share = |opinion: u8| Share::of(row.most[opinion as usize], others);
            let held = if row.most[FAILED as usize] > 0 {
                Held::Failed(share(FAILED))
            } else if row.most[SUSPECT as usize] > 0 {
                Held::Suspect(share(SUSPECT))
            } else if row.most[LEFT as usize] > 0 {
                Held::Left(share(LEFT))
            } else {
                Held::Alive
            };
            let truth = match machine.node() {
                None => Truth::Down,
                // A renamed host continues in another row, so its old name counts as down.
                Some(_) if machine.name() != row.name => Truth::Down,
                Some(_) if machine.is_hampered() => Truth::Hampered,
                Some(_) => Truth::Up,
            };
            row.cells.push((held, truth));
            let worst = row.most[1..].iter().rfind(|count| **count > 0).unwrap_or(&0);
            row.percents.push((100 * worst).div_ceil(others).min(100) as u8);
            row.most = row.counts;
        }
    }

    /// Merges adjacent pairs of steps, keeping the worse state of each pair.
    pub(super) fn halve(&mut self) {
        for row in &mut self.rows {
            let pairs = row.cells.chunks(2).zip(row.percents.chunks(2));
            row.percents = pairs
                .filter_map(|(cells, percents)| Some(*cells.iter().map(|it| it.0).zip(percents).max()?.1))
                .collect();
            row.cells = row
                .cells
                .chunks(2)
                .map(|pair| {
                    let last = pair.last().unwrap_or(&pair[0]);
                    (pair[0].0.max(last.0), pair[0].1.max(last.1))
                })
                .collect();
        }
        self.steps = self.steps.div_ceil(2);
    }
}
