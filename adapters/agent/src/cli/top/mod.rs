//! `top`: shows members, health and traffic live.

mod board;
mod page;
mod screen;

use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};

use clap::Parser;
use tidings_agent_api::control_api::traffic;
use tidings_agent_command::connection::client::{Client, Subscription};
use tidings_agent_command::connection::rpc::{RpcFlags, operate};
use tidings_agent_command::signals::{self, Signals};
use tidings_agent_command::terminal::{Context as _, Failure, Terminal, no_words};
use tidings_agent_runtime::util::duration;
use tidings_client::Error;
use tidings_client::protocol::StreamRecord;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::board::{Board, Sample};
use self::screen::{Key, Screen};

#[derive(Debug, Parser)]
#[command(
    about = "Shows a live view of members, health, queues, traffic and recent events. Press q to quit. If\n  \
             stdout is not a terminal, prints a single snapshot and exits.",
    override_usage = "tidings top [options]"
)]
pub(crate) struct Flags {
    /// Refresh interval, at least 100ms
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration::parse)]
    interval: Duration,
    #[command(flatten)]
    rpc: RpcFlags,
    #[arg(hide = true)]
    words: Vec<String>,
}

const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Number of top rows for which the round-trip time is requested.
const DISTANCES: usize = 64;

/// A connected agent.
struct Agent {
    client: Client,
    events: Subscription<StreamRecord>,
    /// Serf agents lack the operation, and close the connection on it.
    has_traffic: bool,
}

pub(crate) async fn run(flags: Flags, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
    no_words(&flags.words)?;
    let start = Instant::now();
    let mut agent = Some(connect(&flags.rpc, terminal).await?);
    if !io::stdout().is_terminal() {
        let mut board = Board::default();
        sample(agent.as_mut(), &mut board, start).await.context("Error querying agent")?;
        // Rates need two samples.
        tokio::time::sleep(flags.interval.max(INTERVAL_MIN)).await;
        sample(agent.as_mut(), &mut board, start).await.context("Error querying agent")?;
        let height = page::height(&board);
        for line in page::render(&board, start.elapsed(), usize::MAX, height) {
            let text: String = line.into_iter().map(|(_, text)| text).collect();
            terminal.line(text.trim_end())?;
        }
        return Ok(0);
    }
    // However this ends, the terminal is restored.
    let mut signals = Signals::with_quit()?;
    let screen = Screen::open()?;
    let (keys, quit) = screen::keys();
    // Both work while a request to the agent hangs.
    tokio::select! {
        signal = signals.end() => Ok(signals::status(signal as i32)),
        _ = quit => Ok(0),
        ended = show(&flags, terminal, &screen, keys, agent) => ended,
    }
}

/// Keeps the page up to date.
async fn show(
    flags: &Flags,
    terminal: &Terminal<'_>,
    screen: &Screen,
    mut keys: mpsc::Receiver<Key>,
    mut agent: Option<Agent>,
) -> Result<u8, Failure> {
    let (start, mut board) = (Instant::now(), Board::default());
    board.takes_keys = true;
    let mut ticks = tokio::time::interval(flags.interval.max(INTERVAL_MIN));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                if agent.is_none() {
                    agent = connect(&flags.rpc, terminal).await.ok();
                }
                if agent.is_some() && let Err(error) = sample(agent.as_mut(), &mut board, start).await {
                    board.outage = Some(error.to_string());
                    agent = None;
                }
            }
            key = keys.recv() => match key {
                Some(Key::Quit) | None => return Ok(0),
                Some(Key::Sort) => {
                    board.order = board.order.next();
                    board.sort();
                }
                Some(Key::Scroll(rows)) => board.scroll(rows),
                Some(Key::Redraw) => {}
            },
            event = next_event(agent.as_mut()) => match event {
                Ok(Some(event)) => board.on_event(start.elapsed(), &event),
                Ok(None) | Err(Error::Answer(_)) => {}
                Err(error) => {
                    board.outage = Some(error.to_string());
                    agent = None;
                }
            },
        }
        let (width, height) = Screen::size();
        screen.draw(&page::render(&board, start.elapsed(), width, height))?;
    }
}

async fn connect(rpc: &RpcFlags, terminal: &Terminal<'_>) -> Result<Agent, Failure> {
    let client = rpc.connect(terminal).await?;
    // A separate connection, since a Serf agent closes it.
    let probe = rpc.connect(terminal).await?;
    let traffic: Result<traffic::Traffic, _> = operate(&probe, "traffic", &traffic::Request {}).await;
    let events = client.stream("*").await.context("Error starting stream")?;
    Ok(Agent { client, events, has_traffic: traffic.is_ok() })
}

/// Never completes without an agent.
async fn next_event(agent: Option<&mut Agent>) -> Result<Option<StreamRecord>, Error> {
    match agent {
        Some(agent) => agent.events.next().await,
        None => std::future::pending().await,
    }
}

async fn sample(agent: Option<&mut Agent>, board: &mut Board, start: Instant) -> Result<(), Error> {
    let Some(Agent { client, has_traffic, .. }) = agent else { return Ok(()) };
    let (stats, members) = (client.stats().await?, client.members().await?);
    let traffic = match has_traffic {
        true => operate(client, "traffic", &traffic::Request {}).await.ok(),
        false => None,
    };
    board.update(start.elapsed(), Sample { stats, members, traffic });
    if let Some(own) = client.coordinate(board.stat("agent", "name")).await? {
        board.round_trips.clear();
        let near = board.rows.iter().skip(board.scrolled).take(DISTANCES);
        // All at once: over a slow link each request takes a round trip.
        let mut requests = JoinSet::new();
        for row in near {
            let (client, name) = (client.clone(), row.member.name.clone());
            requests.spawn(async move { (client.coordinate(&name).await, name) });
        }
        for (coordinate, name) in requests.join_all().await {
            let trip = coordinate?.and_then(|other| own.distance(&other));
            board.round_trips.extend(trip.map(|trip| (name, trip)));
        }
    }
    Ok(())
}
