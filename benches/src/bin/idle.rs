//! `idle [AGENTS] [SECONDS]`: memory and processor time of one idle agent among many.

use std::process::ExitCode;
use std::time::Duration;

use tidings_benches::fleet::{self, Agent, Failure, Options, Spread};
use tidings_benches::results::record_idle;

/// After the agents agree, until joining has left no trace.
const SETTLE: Duration = Duration::from_secs(15);

fn main() -> ExitCode {
    fleet::measure(Duration::from_secs(240), &[50, 60], run)
}

async fn run(options: Options) -> Result<(), Failure> {
    let (count, seconds) = (options.numbers[0], options.numbers[1].clamp(1, 180));
    let agents = fleet::start(&options, count, 8).await?;
    fleet::agree(&agents).await?;
    tokio::time::sleep(SETTLE).await;
    let before = fleet::usage(&agents)?;
    tokio::time::sleep(Duration::from_secs(seconds as u64)).await;
    let after = fleet::usage(&agents)?;

    let a_minute = 60.0 / seconds as f64;
    let spent: Vec<Duration> =
        before.iter().zip(&after).map(|(before, after)| (after.cpu - before.cpu).mul_f64(a_minute)).collect();
    let mean = spent.iter().sum::<Duration>() / count as u32;
    println!("{count} idle agents, measured for {seconds} s");
    println!("CPU time per minute:     {mean:.1?} (mean), {}", Spread::of(spent));
    let kib = |bytes: fn(&tidings_benches::usage::Usage) -> u64| {
        Spread::of(after.iter().map(|usage| bytes(usage) >> 10).collect())
    };
    let (resident, private) = (kib(|usage| usage.resident), kib(|usage| usage.anonymous));
    println!("resident, KiB:           {resident}");
    println!("private, KiB:            {private}");
    record_idle(count, mean, resident.median, private.median);
    let proportional = agents.iter().map(Agent::proportional).collect::<Result<Vec<_>, _>>()?;
    let proportional = proportional.into_iter().map(|bytes| bytes >> 10).collect();
    println!("proportional (PSS), KiB: {}", Spread::of(proportional));
    Ok(())
}
