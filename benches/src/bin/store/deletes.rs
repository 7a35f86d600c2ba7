//! Deletes a tree from three servers, while another client writes.

use std::path::Path;
use std::time::Duration;

use tidings_benches::fleet::{Failure, Options, Spread};
use tidings_benches::results::record_time;
use tokio::time::sleep;

use crate::ROUNDS;
use crate::client::call;
use crate::clusters::{self, Cluster};
use crate::large::{ALL, connect, repeat};

/// The CPU time includes this long after the response, in which the servers free memory and compact their logs.
const CLEANUP_TIME: Duration = Duration::from_secs(2);

pub(crate) async fn run(
    options: &Options,
    dir: &Path,
    consul: Option<&Path>,
    keys: usize,
) -> Result<(), Failure> {
    let mut clusters = vec![clusters::tidings(options, dir)?];
    clusters.extend(consul.map(|program| clusters::consul(program, dir)).transpose()?);
    let mut results = vec![Vec::new(); clusters.len()];
    for _ in 0..ROUNDS {
        for (cluster, results) in clusters.iter().zip(&mut results) {
            results.push(delete(cluster, keys).await?);
        }
    }
    for (cluster, results) in clusters.iter().zip(results) {
        let (cpu, delays): (Vec<_>, Vec<_>) = results.into_iter().unzip();
        println!("{}, deleting {keys} keys", cluster.version);
        let (cpu, delays) = (Spread::of(cpu), Spread::of(delays));
        println!("  CPU time of all servers: {cpu}\n  Slowest other write: {delays}");
        record_time(cluster.name(), &format!("Deleting {keys} keys: CPU time of all servers"), cpu.median);
        record_time(cluster.name(), &format!("Deleting {keys} keys: slowest other write"), delays.median);
    }
    Ok(())
}

/// Returns the CPU time beyond that of idle servers, and the duration of the slowest other write.
async fn delete(cluster: &Cluster, keys: usize) -> Result<(Duration, Duration), Failure> {
    let leader = cluster.servers[cluster.roles().await?.0].addr;
    let mut connection = connect(leader).await?;
    connection.fill(keys, 100).await.map_err(|error| error.to_string())?;
    let cpu =
        || cluster.servers.iter().map(|it| Ok(it.process.usage()?.cpu)).sum::<Result<Duration, Failure>>();
    let mut idle = Duration::MAX;
    for _ in 0..4 {
        let before = cpu()?;
        sleep(CLEANUP_TIME).await;
        idle = idle.min(cpu()? - before);
    }
    let (before, writes) = (cpu()?, repeat(leader, "PUT", "/v1/kv/small".to_owned()));
    call(&mut connection, "DELETE", ALL, "").await?;
    // The writes that have finished, and the one that may still be waiting.
    let finished = writes.try_iter().collect::<Vec<_>>().into_iter().chain(writes.into_iter().next());
    let slowest = finished.collect::<Result<Vec<_>, _>>()?.into_iter().max().unwrap_or_default();
    sleep(CLEANUP_TIME).await;
    Ok(((cpu()? - before).saturating_sub(idle), slowest))
}
