//! Who writes what others write just now waits for its turn: of many who would all begin again and again, some would never
//! come to an end. This is for the requests of one agent; agents are few.

use tidings_core::store::Operation;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout_at};

/// Keys that may be fought for side by side.
const QUEUES: usize = 64;

pub(super) struct KeyLocks([Mutex<()>; QUEUES]);

impl Default for KeyLocks {
    fn default() -> Self {
        KeyLocks(std::array::from_fn(|_| Mutex::default()))
    }
}

impl KeyLocks {
    /// Waits if somebody has a turn already, or if the first attempt has failed. `None`: there is no need, or no time.
    pub(super) async fn next(
        &self,
        operations: &[Operation],
        has_failed: bool,
        deadline: Instant,
    ) -> Option<MutexGuard<'_, ()>> {
        let queue = &self.0[operations.first().map_or(0, place)];
        if !has_failed && queue.try_lock().is_ok() {
            return None;
        }
        timeout_at(deadline, queue.lock()).await.ok()
    }
}

fn place(operation: &Operation) -> usize {
    let key: &[u8] = match operation {
        Operation::Put { key, .. }
        | Operation::Delete { key, .. }
        | Operation::Get { key }
        | Operation::CheckIndex { key, .. }
        | Operation::CheckSession { key, .. }
        | Operation::CheckNotExists { key } => key,
        Operation::DeleteTree { prefix } | Operation::GetTree { prefix } => prefix,
        Operation::Invalid(_) => &[],
    };
    key.iter().fold(0, |sum: usize, byte| sum.wrapping_mul(31).wrapping_add((*byte).into())) % QUEUES
}
