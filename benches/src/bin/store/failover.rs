//! How long writes pause when the leader is lost.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use tidings_benches::fleet::Failure;
use tokio::time::{sleep, timeout};

use crate::client::KvClient;
use crate::clusters::Cluster;

/// The client gives up on a write after this time and reconnects, since etcd and Consul would hold it for several
/// seconds.
const PATIENCE: Duration = Duration::from_millis(200);
/// The signal is sent after this time. Writes continue for as long after it, and until one has succeeded.
const MARGIN: Duration = Duration::from_secs(1);
const OUTAGE_MAX: Duration = Duration::from_secs(60);
/// Time for a restarted server to catch up. Consul also waits 10 s before it trusts one.
const REST: Duration = Duration::from_secs(12);

/// The longest time between two successful writes through a follower, while the leader gets a signal.
pub(crate) async fn pause(cluster: &mut Cluster, signal: Signal) -> Result<Duration, Failure> {
    let (leader, follower) = cluster.roles().await?;
    let (start, mut is_sent, mut client) = (Instant::now(), false, None);
    let (mut last, mut longest) = (start, Duration::ZERO);
    while last < start + 2 * MARGIN {
        if !is_sent && start.elapsed() >= MARGIN {
            cluster.servers[leader].process.signal(signal)?;
            is_sent = true;
        }
        let write = async {
            let mut connected = match client.take() {
                Some(connected) => connected,
                None => KvClient::connect(follower, 0).await?,
            };
            connected.write(start.elapsed().as_nanos() as u64).await.map(|()| connected)
        };
        client = timeout(PATIENCE, write).await.ok().and_then(Result::ok);
        if client.is_some() {
            longest = longest.max(last.elapsed());
            last = Instant::now();
        } else if last.elapsed() > OUTAGE_MAX {
            return Err(format!("{} did not recover within {OUTAGE_MAX:?}", cluster.version));
        } else {
            sleep(Duration::from_millis(5)).await;
        }
    }
    cluster.servers[leader].restart()?;
    sleep(REST).await;
    Ok(longest)
}
