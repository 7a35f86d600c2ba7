//! The core's store: keys, sessions and locks.

use std::time::Duration;

use tidings_core::Time;
use tidings_core::store::{Condition, Failure, Operation, Session, SessionId, Store};

#[test]
fn a_lock_passes_to_the_next_session() {
    let (mut store, now) = (Store::new(), Time::ZERO);
    let [a, b] = [1, 2].map(|byte| SessionId::from_bytes([byte; 16]));
    store.begin_session(now, Session::new(a)).unwrap();
    store.begin_session(now, Session { ttl: Duration::from_secs(10), ..Session::new(b) }).unwrap();
    let lock = |id| {
        [Operation::Put {
            key: "jobs/lock".into(),
            value: "".into(),
            flags: 0,
            condition: Condition::Lock(id),
        }]
    };
    let holder = |store: &Store| store.below(b"jobs/").next().unwrap().session;

    store.transact(now, &lock(a)).0.unwrap();
    assert_eq!(store.transact(now, &lock(b)).0.unwrap_err()[0].failure, Failure::Held("jobs/lock".into()));
    store.end_session(now, a).unwrap();

    let before = store.clone();
    let commit = store.transact(now, &lock(b)).1.unwrap();
    assert_eq!((holder(&store), store.index_below(b"jobs/")), (Some(b), commit.index));
    store.take_back(&before, &[commit]);
    assert_eq!(holder(&store), None);

    store.expire(store.next_end().unwrap()).unwrap();
    assert_eq!(store.sessions().count(), 0);
}
