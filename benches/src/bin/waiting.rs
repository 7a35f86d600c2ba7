//! `waiting [CLIENTS] [KEYS]`: how long a write takes at an agent without a store while many clients wait there.
//!
//! One agent has the store, another one passes requests on to it. The clients, 100 from each address, wait at the second one
//! for changes of so many keys. Then each key is written there: shown are the times until the write is answered, and until
//! the last client that waits for the key has the change.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use tidings_benches::fleet::{self, Agent, Directory, Failure, Options, Spread};
use tidings_benches::web::Connection;
use tokio::task::JoinSet;

/// Clients that connect before the agent has a moment for what else there is.
const AT_A_TIME: usize = 64;
/// The agent has nothing to do if it takes less than this of a core.
const IDLE: f64 = 0.05;

fn main() -> ExitCode {
    fleet::raise_open_files();
    fleet::measure(Duration::from_secs(240), &[5_000, 100], run)
}

async fn run(options: Options) -> Result<(), Failure> {
    let (clients, keys) = (options.numbers[0].max(1), options.numbers[1].max(1));
    let dir = Directory::new("waiting")?;
    let data = dir.path().display();
    let start = async |i: usize, more: &[String]| {
        let mut options = options.clone();
        options.flags.push(format!("-http-addr={}", fleet::address(i, 8500)));
        options.flags.extend_from_slice(more);
        Agent::start(options, i).await
    };
    let holder = start(0, &["-store".to_owned(), format!("-data-dir={data}")]).await?;
    let agent = start(1, &[format!("-join={}", holder.gossip)]).await?;
    let http = fleet::address(1, 8500);
    let connect = async |i| Connection::open(http, i).await.map_err(broken);

    let mut writer = connect(0).await?;
    let mut waiting = Vec::with_capacity(keys);
    for key in 0..keys {
        let path = format!("/v1/kv/waiting/{key}");
        expect(200, writer.call("PUT", &path, "0").await.map_err(broken)?.status)?;
        let index = writer.call("GET", &path, "").await.map_err(broken)?.index;
        waiting.push((format!("{path}?index={index}&wait=5m"), JoinSet::new()));
    }
    for i in 0..clients {
        let mut client = connect(i + 1).await?;
        let (path, readers) = &mut waiting[i % keys];
        client.send("GET", path, "").await.map_err(broken)?;
        readers.spawn(async move { client.answer().await.map(|answer| (answer.status, Instant::now())) });
        if i % AT_A_TIME == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    while fraction_of_core(&agent).await? > IDLE {}

    let (mut answered, mut woken) = (Vec::new(), Vec::new());
    for (key, (_, mut readers)) in waiting.into_iter().enumerate() {
        let begun = Instant::now();
        let answer = writer.call("PUT", &format!("/v1/kv/waiting/{key}"), "1").await.map_err(broken)?;
        answered.push(begun.elapsed());
        expect(200, answer.status)?;
        let mut last = begun;
        while let Some(reader) = readers.join_next().await {
            let (status, at) = reader.map_err(|error| error.to_string())?.map_err(broken)?;
            expect(200, status)?;
            last = last.max(at);
        }
        woken.push(last - begun);
    }
    let memory = agent.usage()?.resident >> 20;
    println!(
        "{clients} clients wait for {keys} keys on an agent that does not host the store; it uses {memory} MiB"
    );
    println!("write latency:               {}", Spread::of(answered));
    println!("until the last client wakes: {}", Spread::of(woken));
    Ok(())
}

/// How much of a core an agent takes at the moment.
async fn fraction_of_core(agent: &Agent) -> Result<f64, Failure> {
    const SPAN: Duration = Duration::from_millis(500);
    let before = agent.usage()?.cpu;
    tokio::time::sleep(SPAN).await;
    Ok(agent.usage()?.cpu.saturating_sub(before).as_secs_f64() / SPAN.as_secs_f64())
}

fn expect(expected: u16, status: u16) -> Result<(), Failure> {
    if status == expected { Ok(()) } else { Err(format!("a request failed with status {status}")) }
}

fn broken(error: std::io::Error) -> Failure {
    format!("the agent's HTTP: {error}")
}
