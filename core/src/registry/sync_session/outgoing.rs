//! Cuts the updates of a session into frames.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::{TimeLeft, WINDOW};
use crate::registry::anti_entropy::baseline::Baseline;
use crate::registry::anti_entropy::frames::FRAME_FILL;
use crate::registry::record::Update;
use crate::registry::table::{Deletions, Table};

/// Updates being sent, frame by frame.
#[derive(Clone, Debug, Default)]
pub(super) struct Outgoing {
    /// All records of this baseline, from rank `at` on.
    pub(super) all: Baseline,
    at: usize,
    /// Sent after the records.
    deletions: Deletions,
    /// Sent last.
    pub(super) list: VecDeque<Update>,
    /// Frames that may be sent now.
    pub(super) credit: usize,
}

impl Outgoing {
    pub(super) fn new(list: impl IntoIterator<Item = Update>) -> Self {
        Outgoing { list: list.into_iter().collect(), credit: WINDOW, ..Outgoing::default() }
    }

    /// All records and tombstones, and then `list`.
    pub(super) fn everything(all: Baseline, table: &Table, list: impl IntoIterator<Item = Update>) -> Self {
        Outgoing { all, deletions: table.deletions(), ..Outgoing::new(list) }
    }

    pub(super) fn peek(&self) -> Option<Update> {
        let next = self.all.next(self.at).map(|(_, record)| Update::Put(record.clone()));
        next.or_else(|| self.deletions.peek()).or_else(|| self.list.front().cloned())
    }

    fn advance(&mut self) {
        match self.all.next(self.at) {
            Some((rank, _)) => self.at = rank + 1,
            None => {
                // Behind the last record, the next look costs nothing.
                self.at = self.all.end();
                if !self.deletions.advance() {
                    self.list.pop_front();
                }
            }
        }
    }

    /// The updates of the next frame, and whether they are the last.
    pub(super) fn next_frame(&mut self, table: &Table, time_left: TimeLeft<'_>) -> (Vec<u8>, bool) {
        let mut frame = Vec::new();
        while let Some(update) = self.peek() {
            let before = frame.len();
            let left = if let Update::Put(record) = &update { time_left(record) } else { None };
            if !table.withholds(&update) {
                update.encode_timed(left, &mut frame);
            }
            if before > 0 && frame.len() > FRAME_FILL {
                frame.truncate(before);
                return (frame, false);
            }
            self.advance();
        }
        (frame, true)
    }
}
