use std::sync::mpsc;

use tidings_agent_runtime::log::Level;
use tidings_core::store::{Condition, Operation};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::*;

#[tokio::test]
async fn only_writes_wait_for_a_large_write() {
    let (local, id) = (Local::in_memory(), SessionId::from_bytes([1; 16]));
    let put = |key: &'static str| {
        local.write(false, move |store, now, _| {
            store.transact(
                now,
                &[Operation::Put {
                    key: key.into(),
                    value: "".into(),
                    flags: 0,
                    condition: Condition::Always,
                }],
            )
        })
    };
    let keys = || local.read(|store| Vec::from_iter(store.with_prefix(b"").map(|it| it.key.clone())));
    let session = Session { ttl: Duration::from_secs(3600), ..Session::new(id) };
    local.write(false, |store, now, _| ((), store.create_session(now, session).ok())).await.unwrap();
    put("old").await.unwrap().unwrap();

    let ((started, has_started), (finish, finished)) = (oneshot::channel(), mpsc::channel());
    let large = local.write(true, move |store, now, _| {
        let result = store.transact(now, &[Operation::DeleteTree { prefix: "".into() }]);
        started.send(()).unwrap();
        finished.recv_timeout(Duration::from_secs(60)).unwrap();
        result
    });
    let meanwhile = async {
        has_started.await.unwrap();
        assert_eq!(keys(), ["old"]);
        assert!(local.renew(id).await.unwrap().is_some());
        let expiry = local.read(Store::next_expiry);
        finish.send(()).unwrap();
        expiry
    };
    let (deleted, written, expiry) = tokio::join!(large, put("new"), meanwhile);
    assert!(deleted.is_ok() && written.is_ok());
    assert_eq!((keys(), local.read(Store::next_expiry)), (vec!["new".into()], expiry));
}

#[test]
fn a_hung_disk_does_not_keep_the_store_from_closing() {
    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).enable_time().build();
    runtime.unwrap().block_on(async {
        let dir = tempfile::tempdir().unwrap();
        let lock = Flock::lock(tempfile::tempfile().unwrap(), nix::fcntl::FlockArg::LockExclusive).unwrap();
        let local = Local::open(dir.path(), Arc::new(lock), Log::new(Level::Err, None)).unwrap();
        // Writes to the disk wait for the only blocking thread.
        let (_release, released) = mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || released.recv());
        let session = Session::new(SessionId::from_bytes([1; 16]));
        let write = local.write(false, |store, now, _| ((), store.create_session(now, session).ok()));
        assert!(timeout(Duration::from_millis(100), write).await.is_err());
        assert!(timeout(Duration::from_secs(60), local.close()).await.is_ok());
    });
}
