//! The workload of one member process, which is the same for both libraries.
//!
//! A member reads commands from its standard input, and replies with timestamps:
//!
//! - `preload` copies the other members' properties into the node, if the library allows that.
//! - `join N` joins through member N, and replies when the member has all properties.
//! - `change` changes a property of this member. The reply is the time before the write.
//! - `watch N` replies immediately, and again when the change from member N has arrived.

use std::time::{Duration, UNIX_EPOCH};

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::Result;
use crate::systems::{Chitchat, Node, System, Tidings};

/// Number of members that own properties. Members that join later own none.
pub const MEMBERS: usize = 20;
/// Properties of each member. A key and its value add up to 100 bytes.
const KEYS: usize = 5_000;
/// An additional property of each member, which the `change` command overwrites.
pub const STATUS: &str = "status";
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(180);

/// Reads the system clock, because an `Instant` cannot be passed between processes.
pub fn now_ms() -> f64 {
    UNIX_EPOCH.elapsed().expect("the clock is after 1970").as_secs_f64() * 1e3
}

pub fn run(system: System, index: usize) -> Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        match system {
            System::Tidings => serve(Tidings::start(index)?, index).await,
            System::Chitchat(interval) => serve(Chitchat::start(index, interval).await?, index).await,
        }
    })
}

async fn serve(mut node: impl Node, index: usize) -> Result<()> {
    if index < MEMBERS {
        for (key, value) in initial_properties(index) {
            node.set(&key, &value).await?;
        }
    }
    let (sender, mut commands) = mpsc::channel(1);
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|line| sender.blocking_send(line)));
    println!("{}", now_ms());
    while let Some(command) = commands.recv().await.transpose()? {
        let reply = timeout(COMMAND_TIMEOUT, execute(&mut node, &command)).await;
        println!("{}", reply.map_err(|_| format!("member {index}: `{command}` timed out"))??);
    }
    Ok(())
}

async fn execute(node: &mut impl Node, command: &str) -> Result<f64> {
    match command.split_once(' ') {
        None if command == "preload" => {
            for owner in 0..MEMBERS {
                node.preload(owner, initial_properties(owner)).await;
            }
            Ok(now_ms())
        }
        Some(("join", seed)) => {
            node.join(seed.parse()?).await?;
            Ok(wait_for_everything(node).await)
        }
        None if command == "change" => {
            let start = now_ms();
            node.set(STATUS, "ready").await?;
            Ok(start)
        }
        Some(("watch", owner)) => {
            println!("{}", now_ms());
            while !node.has_all([(owner.parse()?, [(STATUS.into(), "ready".into())])]).await {
                node.changed().await?;
            }
            Ok(now_ms())
        }
        _ => Err(format!("unknown command `{command}`").into()),
    }
}

/// Returns the time at which the node had all properties, excluding the time that it took to verify them.
async fn wait_for_everything(node: &impl Node) -> f64 {
    loop {
        if node.count().await >= MEMBERS * (KEYS + 1) {
            let time = now_ms();
            if node.has_all((0..MEMBERS).map(|owner| (owner, properties(owner)))).await {
                return time;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn initial_properties(owner: usize) -> impl Iterator<Item = (String, String)> {
    properties(owner).chain([(STATUS.into(), "starting".into())])
}

/// Generates a member's properties on demand, so that the expected data takes no memory.
///
/// Each one is an indexing task with a random ID, which names one of 100 indexes and a shard. chitchat compresses its
/// messages, so constant values would favor it, and completely random values would penalize it.
fn properties(owner: usize) -> impl Iterator<Item = (String, String)> {
    let mut rng = SmallRng::seed_from_u64(1_000 + owner as u64);
    (0..KEYS).map(move |_| {
        let (index, shard) = (rng.random_range(0..100), rng.random_range(0..100_000));
        let index_id = random_id(&mut SmallRng::seed_from_u64(index));
        let key = format!("indexer.task:{}", random_id(&mut rng));
        let value = format!("logs-{index:04}:{index_id}:ingest:{shard:017}");
        assert_eq!(key.len() + value.len(), 100);
        (key, value)
    })
}

/// As long as a ULID, and with the same 80 random bits.
fn random_id(rng: &mut SmallRng) -> String {
    format!("01JG8Z{:020X}", rng.random::<u128>() >> 48)
}
