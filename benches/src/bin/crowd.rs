//! `crowd [MEMBERS] [SECONDS]`: memory and processor time of one idle agent in a large cluster, whose
//! other members are nodes in this one process.
//!
//! The agent joins them, and is watched once that has left no trace.
//!
//! The other members have their own sockets, and together constantly need about a fifth of a core. If a busy machine
//! gives them less, they mark each other as failed. The run then fails.

use std::process::ExitCode;
use std::time::Duration;

use tidings_benches::crowd;
use tidings_benches::fleet::{self, Agent, Failure, Options};
use tidings_benches::results::record_idle;
use tidings_benches::usage::Usage;

/// Between two looks at how many members the agent knows.
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// After the agent has joined, until that has left no trace.
const SETTLE: Duration = Duration::from_secs(30);

fn main() -> ExitCode {
    fleet::raise_open_files();
    fleet::measure(Duration::from_secs(300), &[1_000, 60], run)
}

async fn run(options: Options) -> Result<(), Failure> {
    let (members, seconds) = (options.numbers[0].clamp(2, 10_000), options.numbers[1].clamp(1, 180));
    let others = members - 1;
    crowd::gather(others).await?;
    let agent = Agent::start(options, others).await?;
    let joined = agent.client.join(vec![fleet::address(0, 7946).to_string()], false).await;
    joined.map_err(|error| format!("the agent cannot join: {error}"))?;
    while agent.alive().await? != members {
        tokio::time::sleep(LOOK_AGAIN).await;
    }
    tokio::time::sleep(SETTLE).await;

    let before = (agent.usage()?, own_usage()?);
    tokio::time::sleep(Duration::from_secs(seconds as u64)).await;
    let after = (agent.usage()?, own_usage()?);
    let alive = agent.alive().await?;
    if alive != members {
        return Err(format!("only {alive} of {members} members are alive; try again on an idle machine"));
    }
    println!("one agent among {members} members, measured for {seconds} s");
    let share = |before: Usage, after: Usage| (after.cpu - before.cpu).as_secs_f64() / seconds as f64 * 100.0;
    let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    println!("CPU:           {:.2} % of a core", share(before.0, after.0));
    println!("resident:      {:.1} MiB", mib(after.0.resident));
    println!("private:       {:.1} MiB", mib(after.0.anonymous));
    println!("other members: {:.1} % of a core in total", share(before.1, after.1));
    let per_minute = (after.0.cpu - before.0.cpu).mul_f64(60.0 / seconds as f64);
    record_idle(members, per_minute, after.0.resident >> 10, after.0.anonymous >> 10);
    Ok(())
}

fn own_usage() -> Result<Usage, Failure> {
    Usage::of(std::process::id()).map_err(|error| format!("what this process uses: {error}"))
}
