//! A quick attempt to find a valid order, before the exhaustive search.
//!
//! A member that freezes leaves dozens of calls in progress at once, and the exhaustive search would try their subsets.
//! This takes the calls in the order of their replies instead, and inserts each one into a few orders of the earlier
//! ones. Every order is valid by construction, so success proves linearizability. Failure proves nothing.

use std::collections::{BTreeSet, HashMap};

use super::{CallOutcome, Model, Operation};

/// Maximum number of orders kept, in total and for each state that they end in.
const ORDERS_MAX: usize = 64;
const ORDERS_PER_STATE: usize = 4;

struct Call<'a, M: Model> {
    call: &'a M::Call,
    /// `None` if the outcome is unknown.
    reply: Option<&'a M::Reply>,
    start: u64,
    end: u64,
}

/// The end of a valid order.
#[derive(Clone)]
struct Order<M> {
    /// Indexes of calls. `states[i]` is the model before `calls[i]`, and the last state is the model after all of them.
    calls: Vec<usize>,
    states: Vec<M>,
    /// The calls that were placed before their turn, because another call needed them.
    early: BTreeSet<usize>,
}

struct Guess<'a, M: Model> {
    /// Sorted by their replies, so those with unknown outcomes come last.
    calls: Vec<Call<'a, M>>,
    work_left: usize,
}

pub(super) fn finds_order<M: Model>(
    operations: &[&Operation<M::Call, M::Reply>],
    initial: &M,
    work_max: usize,
) -> bool {
    let mut calls =
        Vec::from_iter(operations.iter().filter_map(|Operation { call, start, reply, .. }| {
            let (reply, end) = match reply.as_ref().map(|(end, reply)| (M::outcome(reply), end, reply)) {
                Some((CallOutcome::Known, end, reply)) => (Some(reply), end.order),
                Some((CallOutcome::NotExecuted, ..)) => return None,
                Some((CallOutcome::Unknown, ..)) | None => (None, u64::MAX),
            };
            Some(Call { call, reply, start: start.order, end })
        }));
    calls.sort_by_key(|call| call.end);
    let mut starts =
        BTreeSet::from_iter(calls.iter().filter(|call| call.reply.is_some()).map(|call| call.start));
    let mut guess = Guess { calls, work_left: work_max };
    let mut orders = vec![Order { calls: Vec::new(), states: vec![initial.clone()], early: BTreeSet::new() }];
    for next in 0..starts.len() {
        let longer = Vec::from_iter(orders.into_iter().flat_map(|order| guess.extend(order, next)));
        starts.remove(&guess.calls[next].start);
        orders = guess.select(longer, starts.first().copied().unwrap_or(u64::MAX));
    }
    !orders.is_empty()
}

impl<M: Model> Guess<'_, M> {
    /// The orders that also contain the call `next`, if necessary after one call that is still in progress.
    fn extend(&mut self, mut order: Order<M>, next: usize) -> Vec<Order<M>> {
        if order.early.remove(&next) {
            return vec![order];
        }
        let mut longer = self.insert(&order, &[next]);
        for other in next + 1..self.calls.len() {
            if !longer.is_empty() || self.spend(1).is_none() {
                break;
            }
            if self.calls[other].start < self.calls[next].end && !order.early.contains(&other) {
                longer = self.insert(&order, &[other, next]);
                longer.iter_mut().for_each(|it| _ = it.early.insert(other));
            }
        }
        longer
    }

    /// Inserts calls at each of the last two positions where they fit. A write, for example, either comes last or is
    /// overwritten.
    fn insert(&mut self, order: &Order<M>, block: &[usize]) -> Vec<Order<M>> {
        let start = block.iter().map(|call| self.calls[*call].start).max().unwrap_or(0);
        let positions = self.first_position(order, start)..=order.calls.len();
        positions.rev().filter_map(|position| self.insert_at(order, block, position)).take(2).collect()
    }

    fn insert_at(&mut self, order: &Order<M>, block: &[usize], position: usize) -> Option<Order<M>> {
        let (before, after) = order.calls.split_at(position);
        let mut states = Vec::new();
        for call in block.iter().chain(after) {
            self.spend(1)?;
            let Call { call, reply, .. } = self.calls[*call];
            states.push(states.last().unwrap_or(&order.states[position]).step(call, reply)?);
        }
        self.spend(position + order.early.len())?;
        states.splice(..0, order.states[..=position].iter().cloned());
        Some(Order { calls: [before, block, after].concat(), states, early: order.early.clone() })
    }

    /// A call that started at `start` must come after all calls that had their replies by then.
    fn first_position(&self, order: &Order<M>, start: u64) -> usize {
        order.calls.iter().rposition(|call| self.calls[*call].end < start).map_or(0, |last| last + 1)
    }

    /// Keeps a variety of orders, without the parts that no call from `start` on can precede.
    fn select(&self, orders: Vec<Order<M>>, start: u64) -> Vec<Order<M>> {
        let (mut kept, mut by_state) = (Vec::new(), HashMap::<_, Vec<_>>::new());
        for mut order in orders {
            let settled = self.first_position(&order, start);
            order.calls.drain(..settled);
            order.states.drain(..settled);
            let similar = by_state.entry(order.states.last().cloned()).or_default();
            // Orders that differ only in the positions of their reads are equally good.
            let mut changes = order.states.clone();
            changes.dedup();
            if similar.len() < ORDERS_PER_STATE && !similar.contains(&changes) {
                similar.push(changes);
                kept.push((similar.len(), order));
            }
        }
        kept.sort_by_key(|(rank, _)| *rank);
        kept.into_iter().take(ORDERS_MAX).map(|(_, order)| order).collect()
    }

    fn spend(&mut self, work: usize) -> Option<()> {
        self.work_left = self.work_left.saturating_sub(work);
        (self.work_left > 0).then_some(())
    }
}
