//! What the agent counts, sent to statsd and statsite once a second.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tidings_net::dial;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::Agent;
use super::metrics::Counted;
use crate::config::AgentConfig;
use crate::errors::reason;
use crate::log::Log;

const INTERVAL: Duration = Duration::from_secs(1);
/// Bytes of a datagram: what no network splits.
const DATAGRAM_MAX: usize = 1400;
/// How long a host that has nothing listening may take to say so.
const REFUSAL: Duration = Duration::from_millis(50);
/// How long statsite may take to take something.
const PATIENCE: Duration = Duration::from_secs(5);

/// Sends until it is dropped. Without an address for it, it does nothing.
pub(super) async fn send(agent: &Agent, config: &AgentConfig) {
    // Each has its own schedule: one that does not answer does not hold up the other.
    tokio::join!(
        feed(agent, "statsd", config.statsd.as_deref()),
        feed(agent, "statsite", config.statsite.as_deref())
    );
}

async fn feed(agent: &Agent, name: &'static str, addr: Option<&str>) {
    let Some(addr) = addr else { return std::future::pending().await };
    let mut sink = Sink::new(name, addr.to_owned());
    let (mut ticks, mut told) = (interval(INTERVAL), LastSent::default());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let lines = lines(&agent.counted().await, &mut told);
        sink.send(&lines, agent.control().log()).await;
    }
}

/// What was told last.
#[derive(Default)]
struct LastSent {
    counters: HashMap<&'static str, u64>,
    /// How often, and all of the time.
    times: HashMap<String, (u64, Duration)>,
}

/// `name:value|type`: gauges as they stand, counters as far as they have moved since they were told, and the mean of the
/// times since then.
fn lines(counted: &Counted, told: &mut LastSent) -> Vec<String> {
    let host = &counted.host;
    let gauges = counted.gauges.iter().map(|(name, value)| format!("serf-agent.{host}.{name}:{value}|g"));
    let counters = counted.counters.iter().filter_map(|(name, _, sum)| {
        let before = told.counters.insert(name, *sum).unwrap_or(0);
        let moved = sum.saturating_sub(before);
        (moved > 0).then(|| format!("serf-agent.{name}:{moved}|c"))
    });
    let times = counted.times.iter().filter_map(|(name, count, time)| {
        let (before, spent) = told.times.get(name).copied().unwrap_or_default();
        // A handler that was removed and added again counts from zero.
        let count = u32::try_from(count.checked_sub(before)?).ok().filter(|count| *count > 0)?;
        let mean = time.saturating_sub(spent) / count;
        Some(format!("serf-agent.{name}:{:.3}|ms", mean.as_secs_f64() * 1e3))
    });
    let lines = gauges.chain(counters).chain(times).collect();
    told.times = counted.times.iter().map(|(name, count, time)| (name.clone(), (*count, *time))).collect();
    lines
}

/// Lines in as few datagrams as it takes.
fn datagrams(lines: &[String]) -> Vec<String> {
    let mut datagrams = vec![String::new()];
    for line in lines {
        if let Some(last) = datagrams.last_mut().filter(|last| last.len() + line.len() < DATAGRAM_MAX) {
            last.push_str(line);
            last.push('\n');
        } else {
            datagrams.push(format!("{line}\n"));
        }
    }
    datagrams
}

struct Sink {
    name: &'static str,
    addr: String,
    stream: Option<TcpStream>,
    /// The log says that it is out of reach.
    outage_logged: bool,
}

impl Sink {
    fn new(name: &'static str, addr: String) -> Sink {
        Sink { name, addr, stream: None, outage_logged: false }
    }

    async fn send(&mut self, lines: &[String], log: &Log) {
        let sent = timeout(PATIENCE, self.try_send(lines)).await;
        let sent = sent.unwrap_or_else(|_| Err("i/o timeout".to_owned()));
        let (name, addr) = (self.name, &self.addr);
        if let Err(error) = &sent {
            self.stream = None;
            if !self.outage_logged {
                log.error("agent", format_args!("Error sending metrics to {name} at {addr}: {error}"));
            }
        } else if self.outage_logged {
            log.info("agent", format_args!("Metrics are sent to {name} at {addr} again"));
        }
        self.outage_logged = sent.is_err();
    }

    async fn try_send(&mut self, lines: &[String]) -> Result<(), String> {
        let text = |error: io::Error| reason(&error);
        if self.name == "statsd" {
            // The name is looked up each time, and no port is kept for it.
            let addrs = tokio::net::lookup_host(&self.addr).await.map_err(text)?;
            let mut sent = Err("no such host".to_owned());
            for addr in addrs {
                sent = send_datagrams(addr, lines).await.map_err(text);
                if sent.is_ok() {
                    break;
                }
            }
            return sent;
        }
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => self.stream.insert(dial::connect(&self.addr, Instant::now() + PATIENCE).await?),
        };
        let text_of_all: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
        stream.write_all(text_of_all.as_bytes()).await.map_err(text)
    }
}

/// Sends lines to one address of a host.
///
/// # Errors
/// Nothing listens there, as far as the system says so at once: a name may have an IPv4 and an IPv6 address, and statsd only
/// one of them.
async fn send_datagrams(addr: SocketAddr, lines: &[String]) -> io::Result<()> {
    let any = if addr.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(addr).await?;
    for datagram in datagrams(lines) {
        socket.send(datagram.as_bytes()).await?;
    }
    // The refusal of a port comes as an answer.
    match timeout(REFUSAL, socket.recv(&mut [0])).await {
        Ok(Err(error)) => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_told_as_far_as_they_have_moved() {
        let mut told = LastSent::default();
        let mut counted = Counted {
            host: "h".into(),
            gauges: vec![("a", 7)],
            counters: vec![("b", 2, 30), ("c", 0, 0)],
            times: Vec::new(),
        };
        assert_eq!(lines(&counted, &mut told), ["serf-agent.h.a:7|g", "serf-agent.b:30|c"]);
        assert_eq!(lines(&counted, &mut told), ["serf-agent.h.a:7|g"]);
        counted.counters[1] = ("c", 1, 5);
        assert_eq!(lines(&counted, &mut told), ["serf-agent.h.a:7|g", "serf-agent.c:5|c"]);
        for (count, millis, expected) in [(1, 10, Some("10.000")), (3, 40, Some("15.000")), (3, 40, None)] {
            counted.times = vec![("t".into(), count, Duration::from_millis(millis))];
            let told = lines(&counted, &mut told).get(1).cloned();
            assert_eq!(told, expected.map(|mean| format!("serf-agent.t:{mean}|ms")));
        }
    }

    #[tokio::test]
    async fn a_port_where_nothing_listens_is_noticed() {
        let statsd = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let addr = statsd.local_addr().unwrap();
        let lines = ["a:1|g".to_owned()];
        send_datagrams(addr, &lines).await.unwrap();
        drop(statsd);
        assert!(send_datagrams(addr, &lines).await.is_err());
    }

    #[test]
    fn datagrams_are_small_and_hold_all_lines() {
        let lines: Vec<String> = (0..200).map(|n| format!("serf-agent.some.name.{n}:1|c")).collect();
        let sent = datagrams(&lines);
        assert!(sent.len() > 3 && sent.iter().all(|datagram| datagram.len() <= DATAGRAM_MAX));
        assert!(sent.concat().lines().eq(lines.iter()));
    }
}
