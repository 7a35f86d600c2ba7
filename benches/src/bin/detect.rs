//! `detect [AGENTS] [KILLS] --serf`: how long it takes from `kill -9` of an agent until the last other one reports it failed.
//! Our agents are measured first, then as many of the program that `--serf` or `--agent PATH` names.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use tidings_benches::fleet::{self, Failure, Options, Spread};
use tidings_benches::results::record_time;
use tokio::time::sleep;

/// After the agents agree, until their queues are empty.
const SETTLE: Duration = Duration::from_secs(5);

fn main() -> ExitCode {
    fleet::measure(Duration::from_secs(900), &[50, 10], run)
}

async fn run(options: Options) -> Result<(), Failure> {
    let [count, kills] = options.numbers[..] else { unreachable!("there are defaults") };
    if !(1..count).contains(&kills) {
        return Err(format!("{kills} kills among {count} agents: at least one, and one agent has to remain"));
    }
    println!("{kills} of {count} agents killed one at a time; time until the last agent reports the failure");
    for (label, system, options) in [("Tidings:", "Tidings", options.beside()?), ("peer:", "", options)] {
        let times = measure(&options, count, kills).await?;
        println!("{label:11}{times}");
        let what = format!("Time until all {count} agents have detected a `kill -9`");
        record_time(system, &format!("{what}, median of {kills}"), times.median);
        record_time(system, &format!("{what}, slowest of {kills}"), times.most);
    }
    Ok(())
}

async fn measure(options: &Options, count: usize, kills: usize) -> Result<Spread<Duration>, Failure> {
    let mut agents = fleet::start(options, count, 8).await?;
    fleet::agree(&agents).await?;
    sleep(SETTLE).await;
    let mut times = Vec::new();
    for kill in 0..kills {
        // At another point of the probe interval each time.
        sleep(Duration::from_millis(1000 + kill as u64 * 370 % 1000)).await;
        drop(agents.pop());
        let killed = Instant::now();
        fleet::agree(&agents).await?;
        times.push(killed.elapsed());
    }
    Ok(Spread::of(times))
}
