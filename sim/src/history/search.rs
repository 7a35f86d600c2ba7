//! Searches for an order of calls that explains their replies.
//!
//! This is Wing and Gong's search, with Lowe's cache of visited states. A call with an unknown outcome, called an open
//! call here, may take effect at any time after it was made, or never. Two rules keep open calls from multiplying the
//! work. Of two paths to the same state, the one that used only some of the other's open calls is enough. And equal open
//! calls are interchangeable, so only their number matters.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::rc::Rc;

use smallvec::SmallVec;
use tidings_core::actor::CallId;

use super::{CallOutcome, Model, Operation, guess};

/// Limit on the work of the exhaustive search. One unit is a step of the model, a comparison or a stored number.
const WORK_MAX: usize = 60_000_000;
/// The units charged for storing a path. This keeps the memory of a search below about 200 MB with a small model.
const PATH_COST: usize = 60;
/// Additional work allowed per call, so that a long history with little overlap is never too large.
const WORK_PER_CALL: usize = 5_000;

/// Why no order was found.
pub(super) struct Failure<M> {
    /// The first call, in the order of the replies, that no valid order includes.
    pub(super) call: CallId,
    /// The model after the longest valid order.
    pub(super) state: M,
    /// The search reached its limit, so an order may exist.
    pub(super) gave_up: bool,
}

/// A call with a known outcome.
struct Completed<'a, M: Model> {
    id: CallId,
    call: &'a M::Call,
    reply: &'a M::Reply,
    start: u64,
    end: u64,
}

/// Open calls that are equal, and when each of them started, in order.
struct OpenCalls<'a, M: Model> {
    call: &'a M::Call,
    starts: Vec<u64>,
}

/// The completed calls that have a place in the order, and the model after them.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Position<M> {
    /// The index of the first completed call without a place.
    next: usize,
    /// The later calls that have a place, sorted.
    ahead: SmallVec<[u32; 4]>,
    state: M,
}

/// How many calls of each group of [`OpenCalls`] a path has used, sorted by the group's index.
type Used = Rc<[(u32, u32)]>;

/// Which path to extend first.
#[derive(Clone, Copy)]
enum Strategy {
    /// Finds an order quickly in most linearizable histories.
    Longest,
    /// Never extends a path that a later one makes unnecessary, which is best if there is no order.
    FewestOpenCalls,
}

/// Which calls to extend a path with. Open calls are tried separately, because most paths never need them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Extension {
    Open,
    Completed,
}

pub(super) fn search<M: Model>(
    operations: &[&Operation<M::Call, M::Reply>],
    initial: &M,
) -> Result<(), Failure<M>> {
    let allowance = WORK_PER_CALL * operations.len();
    if guess::finds_order(operations, initial, WORK_MAX / 10 + allowance) {
        return Ok(());
    }
    let (mut completed, mut open) = (Vec::new(), Vec::<OpenCalls<'_, M>>::new());
    for Operation { id, call, start, reply, .. } in operations {
        match reply.as_ref().map(|(end, reply)| (M::outcome(reply), end.order, reply)) {
            Some((CallOutcome::Known, end, reply)) => {
                completed.push(Completed { id: *id, call, reply, start: start.order, end })
            }
            Some((CallOutcome::NotExecuted, ..)) => {}
            Some((CallOutcome::Unknown, ..)) | None => match open.iter_mut().find(|group| group.call == call)
            {
                Some(group) => group.starts.push(start.order),
                None => open.push(OpenCalls { call, starts: vec![start.order] }),
            },
        }
    }
    completed.sort_by_key(|call| call.end);
    match Search::new(&completed, &open, Strategy::Longest).run(initial, WORK_MAX / 20 + allowance) {
        Err(Failure { gave_up: true, .. }) => {
            Search::new(&completed, &open, Strategy::FewestOpenCalls).run(initial, WORK_MAX + allowance)
        }
        result => result,
    }
}

struct Search<'a, M: Model> {
    /// Sorted by their replies.
    completed: &'a [Completed<'a, M>],
    open: &'a [OpenCalls<'a, M>],
    strategy: Strategy,
    /// The indexes of the completed calls that are in no window yet, the earliest call last.
    unstarted: Vec<u32>,
    /// For each completed call reached so far, the calls that were in progress when it got its reply, including itself.
    windows: Vec<Rc<[u32]>>,
    /// The open calls that were used on the paths to each position.
    visited: HashMap<Rc<Position<M>>, SmallVec<[Used; 1]>>,
    paths: Vec<(Rc<Position<M>>, Used)>,
    /// The work to do, by priority and then by the index in `paths`.
    queue: BinaryHeap<((i64, i64), Extension, Reverse<usize>)>,
    work: usize,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(completed: &'a [Completed<'a, M>], open: &'a [OpenCalls<'a, M>], strategy: Strategy) -> Self {
        let mut unstarted: Vec<u32> = (0..completed.len() as u32).collect();
        unstarted.sort_by_key(|index| Reverse(completed[*index as usize].start));
        let (windows, visited, paths, queue) = Default::default();
        Search { completed, open, strategy, unstarted, windows, visited, paths, queue, work: 0 }
    }

    fn run(mut self, initial: &M, work_max: usize) -> Result<(), Failure<M>> {
        self.add(Position { next: 0, ahead: SmallVec::new(), state: initial.clone() }, Rc::new([]));
        let mut furthest = self.paths[0].0.clone();
        while let Some((_, extension, Reverse(path))) = self.queue.pop() {
            let (position, used) = self.paths[path].clone();
            if position.next == self.completed.len() {
                return Ok(());
            }
            if (position.next, position.ahead.len()) > (furthest.next, furthest.ahead.len()) {
                furthest = position.clone();
            }
            if self.work > work_max {
                break;
            }
            match extension {
                Extension::Completed => self.extend_with_completed(&position, &used),
                Extension::Open => self.extend_with_open(&position, &used),
            }
        }
        let (call, state) = (self.completed[furthest.next].id, furthest.state.clone());
        Err(Failure { call, state, gave_up: self.work > work_max })
    }

    /// The calls that can come next. A call that started after another one's reply must come after that call.
    fn window(&mut self, next: usize) -> Rc<[u32]> {
        while self.windows.len() <= next {
            let index = self.windows.len();
            let earlier = self.windows.last().into_iter().flat_map(|window| window.iter().copied());
            let mut window: Vec<u32> = earlier.filter(|call| *call as usize >= index).collect();
            let has_started =
                |call: &mut u32| self.completed[*call as usize].start < self.completed[index].end;
            window.extend(std::iter::from_fn(|| self.unstarted.pop_if(has_started)));
            window.sort_unstable();
            self.work += window.len();
            self.windows.push(window.into());
        }
        self.windows[next].clone()
    }

    fn extend_with_completed(&mut self, position: &Position<M>, used: &Used) {
        for index in self.window(position.next).iter().copied() {
            self.work += 1;
            let Completed { call, reply, .. } = self.completed[index as usize];
            let Err(slot) = position.ahead.binary_search(&index) else { continue };
            let Some(state) = position.state.step(call, Some(reply)) else { continue };
            let mut ahead = position.ahead.clone();
            ahead.insert(slot, index);
            let in_line =
                ahead.iter().zip(position.next..).take_while(|(call, next)| **call as usize == *next).count();
            ahead.drain(..in_line);
            self.add(Position { next: position.next + in_line, ahead, state }, used.clone());
        }
    }

    fn extend_with_open(&mut self, position: &Position<M>, used: &Used) {
        let end = self.completed[position.next].end;
        for (group, OpenCalls { call, starts }) in
            (0..).zip(self.open).take_while(|(_, calls)| calls.starts[0] < end)
        {
            self.work += 1;
            let found = used.binary_search_by_key(&group, |(group, _)| *group);
            let count = found.map_or(0, |slot| used[slot].1);
            if starts.get(count as usize).is_none_or(|start| *start > end) {
                continue;
            }
            let Some(state) = position.state.step(call, None).filter(|state| *state != position.state) else {
                continue;
            };
            let mut more = used.to_vec();
            match found {
                Ok(slot) => more[slot].1 += 1,
                Err(slot) => more.insert(slot, (group, 1)),
            }
            self.work += more.len();
            self.add(Position { next: position.next, ahead: position.ahead.clone(), state }, more.into());
        }
    }

    /// Queues a path, unless another path reached its position with only some of its open calls.
    fn add(&mut self, position: Position<M>, used: Used) {
        let position = Rc::new(position);
        let known = self.visited.entry(position.clone()).or_default();
        self.work += position.ahead.len() + known.len();
        if known.iter().any(|fewer| is_subset(fewer, &used)) {
            return;
        }
        known.push(used.clone());
        self.work += PATH_COST;
        let placed = (position.next + position.ahead.len()) as i64;
        let open: i64 = used.iter().map(|(_, count)| i64::from(*count)).sum();
        for (extension, open) in [(Extension::Completed, open), (Extension::Open, open + 1)] {
            let priority = match self.strategy {
                Strategy::Longest => (placed, -open),
                Strategy::FewestOpenCalls => (-open, placed),
            };
            self.queue.push((priority, extension, Reverse(self.paths.len())));
        }
        self.paths.push((position, used));
    }
}

fn is_subset(some: &Used, all: &Used) -> bool {
    let is_covered = |(group, count): &(u32, u32)| {
        all.binary_search_by_key(group, |(group, _)| *group).is_ok_and(|slot| all[slot].1 >= *count)
    };
    Rc::ptr_eq(some, all) || some.len() <= all.len() && some.iter().all(is_covered)
}
