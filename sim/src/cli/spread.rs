//! `tidings-sim spread`: cost and latency of dissemination.

use std::time::Duration;

use clap::Args;

use super::{Failure, print_line};
use crate::spread::{Spread, Spreading};

/// Measure the latency and cost of gossiping user events and member failures to the whole cluster.
///
/// The `copies`, `packets` and `bytes` columns show how many copies of an event, packets and bytes each member receives
/// per event. The `half`, `99 %` and `last` columns show how long an event takes to reach 50%, 99% and all of the
/// members. The `late` column counts deliveries that took more than two seconds or never happened.
#[derive(Debug, Args)]
pub(super) struct SpreadArgs {
    /// Cluster sizes to measure, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "100", value_parser = clap::value_parser!(u32).range(2..=1_000_000))]
    members: Vec<u32>,
    /// Fraction of datagrams to drop, from 0 to 0.9.
    #[arg(long, default_value_t = 0.0, value_parser = share)]
    loss: f64,
    /// Number of user events to send.
    #[arg(long, default_value_t = 100)]
    events: u32,
    /// Interval between user events.
    #[arg(long, default_value = "50ms", value_parser = crate::span::parse)]
    every: Duration,
    /// Fraction of members to crash after the events are sent, from 0 to 0.9.
    #[arg(long, default_value_t = 0.0, value_parser = share)]
    crash: f64,
    /// Fraction of members that do not support ring gossip, from 0 to 1. With `--old 1`, all members gossip to random
    /// peers, as in Serf.
    #[arg(long, default_value_t = 0.0, value_parser = part)]
    old: f64,
    /// The RNG seed.
    #[arg(long, default_value_t = 1, value_parser = super::seed, allow_hyphen_values = true)]
    seed: u64,
}

fn part(text: &str) -> Result<f64, String> {
    let part = text.parse().map_err(|_| "not a number".to_owned())?;
    if (0.0..=1.0).contains(&part) { Ok(part) } else { Err("must be in the range 0 to 1".into()) }
}

pub(super) fn share(text: &str) -> Result<f64, String> {
    part(text)
        .and_then(|share| if share <= 0.9 { Ok(share) } else { Err("must be in the range 0 to 0.9".into()) })
}

impl SpreadArgs {
    pub(super) fn run(&self) -> Result<(), Failure> {
        print_line("members  loss   copies  packets   bytes   half     99 %     last    late");
        for members in &self.members {
            let spread = Spread {
                members: *members as usize,
                loss: self.loss,
                events: self.events as usize,
                every: self.every,
                crash: self.crash,
                rings: self.old < 1.0,
                old: self.old,
            };
            let measured = spread.measure(self.seed);
            print_line(row(&spread, &measured));
            if self.crash > 0.0 {
                print_line(crashes(&measured));
            }
        }
        Ok(())
    }
}

fn millis(time: Duration) -> String {
    format!("{:.1} ms", time.as_secs_f64() * 1000.0)
}

fn row(spread: &Spread, measured: &Spreading) -> String {
    let [half, most, last] = measured.reached.map(millis);
    let (late, all) = measured.late;
    format!(
        "{:>7} {:>4.0} % {:>8.2} {:>8.2} {:>7.0} {half:>8} {most:>8} {last:>8}  {late} of {all}",
        spread.members,
        spread.loss * 100.0,
        measured.copies,
        measured.packets,
        measured.bytes,
    )
}

fn crashes(measured: &Spreading) -> String {
    format!(
        "        {} crashed: first detected after {:.2} s, known to all members {} later, {:.1} packets per member \
         per crash, {:.2} s of wall-clock time per virtual second",
        measured.crashed,
        measured.noticed.as_secs_f64(),
        millis(measured.known),
        measured.crash_packets,
        measured.crash_time,
    )
}
