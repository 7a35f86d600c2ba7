//! Checks that load alone never causes an election.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidings_benches::fleet::{Failure, Options};
use tidings_benches::web::Connection;

use crate::client::{call, rate};
use crate::clusters::{self, Cluster, Endpoint};

/// Together these values almost reach the size limit of a backup.
const VALUES: usize = 1020;
const VALUE_BYTES: usize = 512 << 10;

static IS_BUSY: AtomicBool = AtomicBool::new(true);

/// Writes with 16 clients for `span` while a thread spins on every core. Then fills the store, takes a backup, empties
/// the store, and restores the backup.
pub(crate) async fn run(options: &Options, dir: &Path, span: Duration) -> Result<(), Failure> {
    let cluster = clusters::tidings(options, dir)?;
    let (_, follower) = cluster.roles().await?;
    let Endpoint::Http(addr) = follower else { return Err("Tidings serves HTTP".to_owned()) };
    let first = term(&cluster).await?;
    let report = async |step: String| match term(&cluster).await? {
        term if term == first => {
            println!("{step}: no election");
            Ok(())
        }
        term => Err(format!("{step}: the term went from {first} to {term}")),
    };
    for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
        std::thread::spawn(|| {
            while IS_BUSY.load(Ordering::Relaxed) {
                std::hint::spin_loop();
            }
        });
    }
    let writes = rate(follower, 16, true, span).await;
    IS_BUSY.store(false, Ordering::Relaxed);
    let writes = match writes {
        Ok(writes) => writes,
        Err(error) => {
            let election = report("When the write failed".to_owned()).await.err().unwrap_or_default();
            return Err(format!("{error}\n{election}"));
        }
    };
    report(format!("{writes} writes per second for {span:?} on busy cores")).await?;

    let mut connection = Connection::open(addr, 0).await.map_err(|error| error.to_string())?;
    write_large_values(&mut connection).await?;
    report(format!("Writing {} MiB, with snapshots", (VALUES * VALUE_BYTES) >> 20)).await?;
    let command = |verb: &str| {
        let start = Instant::now();
        run_command(options, dir, addr, verb).map(|()| format!("The {verb}, in {:.1?}", start.elapsed()))
    };
    report(command("backup")?).await?;
    let mut connection = Connection::open(addr, 0).await.map_err(|error| error.to_string())?;
    call(&mut connection, "DELETE", "/v1/kv/service/?recurse", "").await?;
    report(command("restore")?).await?;
    rate(follower, 16, true, Duration::from_secs(20)).await?;
    report("Writing for 20 s after the restore".to_owned()).await
}

async fn term(cluster: &Cluster) -> Result<u64, Failure> {
    let (leader, _) = cluster.roles().await?;
    let metrics =
        cluster.servers[leader].get("/v1/agent/metrics?format=prometheus").await.unwrap_or_default();
    let term = metrics.lines().find_map(|line| line.strip_prefix("tidings_store_leader_term ")?.parse().ok());
    term.ok_or_else(|| "the leader does not report its term".to_owned())
}

pub(crate) async fn write_large_values(connection: &mut Connection) -> Result<(), Failure> {
    let mut state = 1_u64;
    for key in 0..VALUES {
        // A backup is compressed, and these characters hardly can be.
        let character = |_| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            char::from((state >> 57) as u8)
        };
        let value: String = (0..VALUE_BYTES).map(character).collect();
        call(connection, "PUT", &format!("/v1/kv/service/{key}"), &value).await?;
    }
    Ok(())
}

/// Runs `tidings backup` or `tidings restore`.
pub(crate) fn run_command(
    options: &Options,
    dir: &Path,
    addr: SocketAddr,
    verb: &str,
) -> Result<(), Failure> {
    let status = Command::new(options.program(0))
        .arg(verb)
        .arg(format!("-http-addr={addr}"))
        .arg(dir.join("backup"))
        .status();
    if status.is_ok_and(|status| status.success()) { Ok(()) } else { Err(format!("the {verb} failed")) }
}
