//! `spread [AGENTS] [EVENTS] [A SECOND]`: how long a user event takes until the last agent has it. Each event is sent
//! once all agents have the one before, or so many a second whatever has come; then what is not there 10 s after the
//! last one counts as lost. With `--among PATH PERCENT` so many of the agents are of another program.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use tidings_benches::fleet::{self, Agent, Failure, Options, Spread};
use tidings_benches::results::{record, record_time};
use tidings_benches::usage;
use tidings_client::protocol::{Event, StreamRecord};
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::time::{sleep, sleep_until, timeout_at};

/// Between two events, so that each is sent to a quiet cluster.
const PAUSE: Duration = Duration::from_millis(700);
/// After the agents agree, until they have nothing more to gossip.
const SETTLE: Duration = Duration::from_secs(5);
/// What takes longer is lost.
const LOST: Duration = Duration::from_secs(10);

fn main() -> ExitCode {
    fleet::measure(Duration::from_secs(600), &[50, 30, 0], run)
}

/// An event that an agent has delivered, and when; whether that is one of the others.
type Arrivals = UnboundedReceiver<(usize, Instant, bool)>;

async fn run(options: Options) -> Result<(), Failure> {
    let [count, events, a_second] = options.numbers[..] else { unreachable!("there are defaults") };
    let agents = fleet::start(&options, count, 8).await?;
    fleet::agree(&agents).await?;
    sleep(SETTLE).await;
    let mut arrivals = listen(&options, &agents).await?;
    let (before, sent) = (fleet::usage(&agents)?, usage::loopback());
    let mut times: Vec<Times> = Vec::new();
    let start = tokio::time::Instant::now();
    for event in 0..events {
        let next = match a_second {
            0 => tokio::time::Instant::now() + PAUSE,
            _ => start + Duration::from_secs(event as u64) / a_second as u32,
        };
        sleep_until(next).await;
        times.push((Instant::now(), Vec::new()));
        let message =
            Event { name: "spread".into(), payload: event.to_string().into_bytes().into(), coalesce: false };
        let sender = &agents[event * 7 % count].client;
        sender.user_event(message).await.map_err(|error| format!("event: {error}"))?;
        if a_second == 0 {
            collect(&mut arrivals, &mut times, count, event).await;
        }
    }
    collect(&mut arrivals, &mut times, count, 0).await;
    let (after, received) = (fleet::usage(&agents)?, usage::loopback());

    let last = times.iter().filter(|(_, times)| times.len() == count).filter_map(|(_, times)| times.last());
    let last: Vec<Duration> = last.map(|(after, _)| *after).collect();
    let each = times.iter().flat_map(|(_, times)| times.iter().copied());
    let (others, ours): (Vec<_>, Vec<_>) = each.partition(|(_, other)| *other);
    if last.is_empty() {
        return Err("no event was delivered by all agents".into());
    }
    println!("{events} events through {count} agents, from the request to its arrival over RPC");
    let last = Spread::of(last);
    println!("at the last agent: {last}");
    record_time("", &format!("Time until an event reaches all {count} agents, median"), last.median);
    let lost = (count * events).saturating_sub(ours.len() + others.len());
    record("", &format!("Deliveries lost, for {events} events"), lost as f64, "");
    let all_others = agents.iter().filter(|agent| options.is_other(agent.number)).count();
    for (of, all, there) in
        [("", count - all_others, ours), (" that runs the other program", all_others, others)]
    {
        if !there.is_empty() {
            let lost = format!("{} of {} lost", all * events - there.len(), all * events);
            println!(
                "at an agent{of}: {}; {lost}",
                Spread::of(there.into_iter().map(|(after, _)| after).collect())
            );
        }
    }
    let spent: Duration = before.iter().zip(&after).map(|(before, after)| after.cpu - before.cpu).sum();
    println!(
        "CPU time:          {:.1?} per event, all agents together, including idle work",
        spent / events as u32
    );
    record_time("", "CPU time per event, all agents together", spent / events as u32);
    if let (Some(sent), Some(received)) = (sent, received) {
        let kib = (received - sent) / 1024 / events as u64;
        println!("on loopback:       {kib} KiB per event, RPC included");
        record("", "Traffic per event, all agents together", kib as f64, "KiB");
    }
    Ok(())
}

/// When an event was sent, and how long it took to each agent, with whether that is one of the others.
type Times = (Instant, Vec<(Duration, bool)>);

/// Subscribes to the events of each agent.
async fn listen(options: &Options, agents: &[Agent]) -> Result<Arrivals, Failure> {
    let (received, arrivals) = mpsc::unbounded_channel();
    for agent in agents {
        let other = options.is_other(agent.number);
        let mut records =
            agent.client.stream("user:spread").await.map_err(|error| format!("stream: {error}"))?;
        let received = received.clone();
        tokio::spawn(async move {
            while let Ok(Some(record)) = records.next().await {
                if let StreamRecord::User { payload, .. } = record
                    && let Some(event) = str::from_utf8(&payload).ok().and_then(|text| text.parse().ok())
                {
                    let _ = received.send((event, Instant::now(), other));
                }
            }
        });
    }
    Ok(arrivals)
}

/// Collects reports until each of `count` agents has delivered the events from `from` on, or the time is up.
async fn collect(arrivals: &mut Arrivals, times: &mut [Times], count: usize, from: usize) {
    let late = tokio::time::Instant::now() + LOST;
    let mut missing: usize = times[from..].iter().map(|(_, times)| count.saturating_sub(times.len())).sum();
    while missing > 0
        && let Ok(Some((event, at, other))) = timeout_at(late, arrivals.recv()).await
    {
        if let Some((sent, times)) = times.get_mut(event) {
            times.push((at - *sent, other));
            missing -= usize::from(event >= from);
        }
    }
}
