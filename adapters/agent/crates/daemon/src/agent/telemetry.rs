//! Sends metrics to statsd and statsite once a second.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tidings_agent_config::AgentConfig;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::errors::reason;
use tidings_net::dial;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::Agent;
use super::metrics::Sample;

const INTERVAL: Duration = Duration::from_secs(1);
/// A datagram size that avoids fragmentation.
const DATAGRAM_MAX: usize = 1400;
/// How long to wait for an ICMP "port unreachable".
const REFUSAL_WAIT: Duration = Duration::from_millis(50);
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends until it is dropped. Idles if no sink is configured.
pub(super) async fn send(agent: &Agent, config: &AgentConfig) {
    // Each sink has its own schedule, so that a stalled one does not delay the other.
    tokio::join!(
        feed(agent, "statsd", config.statsd.as_deref()),
        feed(agent, "statsite", config.statsite.as_deref())
    );
}

async fn feed(agent: &Agent, name: &'static str, addr: Option<&str>) {
    let Some(addr) = addr else { return std::future::pending().await };
    let mut sink = Sink::new(name, addr.to_owned());
    let (mut ticks, mut last_sent) = (interval(INTERVAL), LastSent::default());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let lines = lines(&agent.sample().await, &mut last_sent);
        sink.send(&lines, agent.control().log()).await;
    }
}

#[derive(Default)]
struct LastSent {
    counters: HashMap<&'static str, u64>,
    /// Count and total duration.
    times: HashMap<String, (u64, Duration)>,
}

/// Formats `name:value|type`: current gauges, and counter deltas and mean durations since the last call.
fn lines(sample: &Sample, last_sent: &mut LastSent) -> Vec<String> {
    let host = &sample.host;
    let gauges = sample.gauges.iter().map(|(name, value)| format!("serf-agent.{host}.{name}:{value}|g"));
    let counters = sample.counters.iter().filter_map(|(name, _, sum)| {
        let before = last_sent.counters.insert(name, *sum).unwrap_or(0);
        let delta = sum.saturating_sub(before);
        (delta > 0).then(|| format!("serf-agent.{name}:{delta}|c"))
    });
    let times = sample.times.iter().filter_map(|(name, count, time)| {
        let (before, spent) = last_sent.times.get(name).copied().unwrap_or_default();
        // A handler that was removed and added again counts from zero.
        let count = u32::try_from(count.checked_sub(before)?).ok().filter(|count| *count > 0)?;
        let mean = time.saturating_sub(spent) / count;
        Some(format!("serf-agent.{name}:{:.3}|ms", mean.as_secs_f64() * 1e3))
    });
    let lines = gauges.chain(counters).chain(times).collect();
    last_sent.times =
        sample.times.iter().map(|(name, count, time)| (name.clone(), (*count, *time))).collect();
    lines
}

/// Packs lines into datagrams.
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
    outage_logged: bool,
}

impl Sink {
    fn new(name: &'static str, addr: String) -> Sink {
        Sink { name, addr, stream: None, outage_logged: false }
    }

    async fn send(&mut self, lines: &[String], log: &Log) {
        let sent = timeout(SEND_TIMEOUT, self.try_send(lines)).await;
        let sent = sent.unwrap_or_else(|_| Err("i/o timeout".to_owned()));
        let (name, addr) = (self.name, &self.addr);
        if let Err(error) = &sent {
            self.stream = None;
            if !self.outage_logged {
                log.error("agent", format_args!("Error sending metrics to {name} at {addr}: {error}"));
            }
        } else if self.outage_logged {
            log.info("agent", format_args!("Resumed sending metrics to {name} at {addr}"));
        }
        self.outage_logged = sent.is_err();
    }

    async fn try_send(&mut self, lines: &[String]) -> Result<(), String> {
        let text = |error: io::Error| reason(&error);
        if self.name == "statsd" {
            // Resolves the name each time, and holds no socket in between.
            let addrs = tidings_net::resolve::lookup_host(&self.addr).await.map_err(text)?;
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
            None => self.stream.insert(dial::tcp(&self.addr, Instant::now() + SEND_TIMEOUT).await?),
        };
        let text_of_all: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
        stream.write_all(text_of_all.as_bytes()).await.map_err(text)
    }
}

/// Sends lines to one address of a host.
///
/// # Errors
/// The port is reported as closed. A name may have an IPv4 and an IPv6 address while statsd listens on only one.
async fn send_datagrams(addr: SocketAddr, lines: &[String]) -> io::Result<()> {
    let any = if addr.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(addr).await?;
    for datagram in datagrams(lines) {
        socket.send(datagram.as_bytes()).await?;
    }
    // A closed port shows up as a receive error.
    match timeout(REFUSAL_WAIT, socket.recv(&mut [0])).await {
        Ok(Err(error)) => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_sent_as_deltas() {
        let mut last_sent = LastSent::default();
        let mut sample = Sample {
            host: "h".into(),
            gauges: vec![("a", 7)],
            counters: vec![("b", 2, 30), ("c", 0, 0)],
            times: Vec::new(),
        };
        assert_eq!(lines(&sample, &mut last_sent), ["serf-agent.h.a:7|g", "serf-agent.b:30|c"]);
        assert_eq!(lines(&sample, &mut last_sent), ["serf-agent.h.a:7|g"]);
        sample.counters[1] = ("c", 1, 5);
        assert_eq!(lines(&sample, &mut last_sent), ["serf-agent.h.a:7|g", "serf-agent.c:5|c"]);
        for (count, millis, expected) in [(1, 10, Some("10.000")), (3, 40, Some("15.000")), (3, 40, None)] {
            sample.times = vec![("t".into(), count, Duration::from_millis(millis))];
            let last_sent = lines(&sample, &mut last_sent).get(1).cloned();
            assert_eq!(last_sent, expected.map(|mean| format!("serf-agent.t:{mean}|ms")));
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
