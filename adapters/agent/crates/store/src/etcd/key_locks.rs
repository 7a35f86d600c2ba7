//! Queues this agent's writers of a contended key, because with retries alone some would starve. Agents are few, and do not
//! coordinate.

use tidings_core::store::Operation;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout_at};

/// Number of locks that keys are hashed to.
const QUEUES: usize = 64;

pub(super) struct KeyLocks([Mutex<()>; QUEUES]);

impl Default for KeyLocks {
    fn default() -> Self {
        KeyLocks(std::array::from_fn(|_| Mutex::default()))
    }
}

impl KeyLocks {
    /// Acquires the key's lock if it is held, or after a failed attempt. `None`: not needed, or timed out.
    pub(super) async fn next(
        &self,
        operations: &[Operation],
        has_failed: bool,
        deadline: Instant,
    ) -> Option<MutexGuard<'_, ()>> {
        let queue = &self.0[operations.first().map_or(0, lock_index)];
        if !has_failed && queue.try_lock().is_ok() {
            return None;
        }
        timeout_at(deadline, queue.lock()).await.ok()
    }
}

fn lock_index(operation: &Operation) -> usize {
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
