//! Clients that wait for one change.

use std::time::{Duration, Instant};

use tidings_benches::fleet::Failure;
use tokio::sync::mpsc;

use crate::report::Row;
use crate::{Bench, FILES, broken};

/// What is waited for: paths, and bodies to be put there.
pub(crate) struct Change<'a> {
    /// Makes it.
    pub(crate) before: (&'a str, &'a str),
    /// Shows it, with its index.
    pub(crate) read: &'a str,
    /// Changes it.
    pub(crate) change: (&'a str, &'a str),
}

/// Waiters that are connected before the first of them must be answered.
const AT_A_TIME: usize = 64;

/// Time from a change until the last of many waiters has its answer.
pub(crate) async fn wake(
    bench: &Bench,
    count: usize,
    what: &'static str,
    Change { before, read, change }: &Change<'_>,
) -> Result<Row, Failure> {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    if limit.is_some_and(|limit| limit < FILES.min(count as u64 + 200)) {
        return Err(format!("{count} waiters need as many open files; see ulimit -n"));
    }
    let mut changer = bench.connect(0).await?;
    let put = changer.call("PUT", before.0, before.1).await.map_err(broken)?;
    let now = changer.call("GET", read, "").await.map_err(broken)?;
    if put.status != 200 || now.index == 0 {
        return Err(format!("{} cannot be written or read", before.0));
    }
    let path = format!("{read}?index={}&wait=60s", now.index);
    let (notify, mut woken) = mpsc::unbounded_channel();
    let mut waiters = Vec::new();
    for i in 0..count {
        let mut waiter = bench.connect(i + 1).await?;
        waiter.send("GET", &path, "").await.map_err(broken)?;
        waiters.push(waiter);
        if i % AT_A_TIME == 0 {
            // They are all one client to the agent's queue of connections.
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    for mut waiter in waiters {
        let notify = notify.clone();
        tokio::spawn(async move {
            let _ = notify.send((waiter.answer().await, waiter));
        });
    }
    drop(notify);
    // Until the agent has nothing to do: all of them wait.
    let mut cpu = bench.server.usage()?.cpu;
    loop {
        tokio::time::sleep(Duration::from_millis(300)).await;
        let now = bench.server.usage()?.cpu;
        if now.saturating_sub(cpu) < Duration::from_millis(20) {
            break;
        }
        cpu = now;
    }
    let before = bench.server.usage()?.cpu;
    let start = Instant::now();
    changer.send("PUT", change.0, change.1).await.map_err(broken)?;
    // Closing a connection costs as much as a response, and only some servers would get to it during the measurement.
    let mut open = Vec::with_capacity(count);
    for _ in 0..count {
        let (answered, waiter) = woken.recv().await.ok_or("a waiter was lost")?;
        let answered = answered.map_err(broken)?;
        open.push(waiter);
        if answered.status != 200 || answered.index <= now.index {
            return Err(format!(
                "a blocking query returned no change: status {}, index {}",
                answered.status, answered.index
            ));
        }
    }
    let measured = start.elapsed().as_secs_f64() * 1000.0;
    changer.answer().await.map_err(broken)?;
    let each = bench.server.usage()?.cpu.saturating_sub(before) / count as u32;
    Ok(Row { what, measured, unit: "ms", each: Some(each) })
}
