//! Discovery on the local network by mDNS: sends queries, answers those of other agents, and joins unknown responders.
//!
//! Before each query the sockets are reopened if the interface has changed or they have failed. The network may thus come
//! up late, have outages and change its addresses.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::future::{pending, poll_fn};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::task::Poll;
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use tidings_agent_catalog::join_state::JoinMethod;
use tidings_agent_config::SeedList;
use tidings_agent_config::{AgentConfig, MdnsConfig};
use tidings_agent_dns::multicast::{Announced, Cluster, PORT};
use tidings_agent_member::control::Control;
use tidings_agent_runtime::os;
use tidings_agent_runtime::util::errors::reason;
use tidings_core::{JoinFailure, Status};
use tidings_tokio::{Error, Joined};
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

const GROUP_V4: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 251);
const GROUP_V6: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0xfb);

/// The query interval, as in Serf.
const INTERVAL: Duration = Duration::from_secs(60);
/// The initial interval, short because a datagram may be lost. It doubles each time.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
/// Between attempts while there is no network.
const RETRY: Duration = Duration::from_secs(5);
/// Responses are batched into one join until none has arrived for this long.
const QUIET: Duration = Duration::from_millis(100);
/// Maximum age of a batch.
const GATHER_MAX: Duration = Duration::from_secs(1);
/// Bounds the sets of responders and of failed addresses.
const ADDRS_MAX: usize = 1024;
/// Addresses per join. A few suffice, because each member knows all others.
const JOIN_MAX: usize = 32;
/// Maximum back-off for an address that could not be joined.
const BACKOFF_MAX: Duration = Duration::from_secs(3600);
/// Consecutive queries without a response after which there is no other agent to join. One response may be lost.
const UNANSWERED_QUERIES: u32 = 2;
/// Bytes of a message (RFC 6762, section 17).
const MESSAGE_MAX: usize = 9000;

/// Discovers members until it is dropped. Idles if mDNS is off.
pub(crate) async fn discover(control: &Control, config: &AgentConfig) {
    let Some(mdns) = &config.mdns else { return pending().await };
    let node = control.node().config();
    // The configuration was checked for this.
    let Some(cluster) = Cluster::new(&mdns.cluster) else { return pending().await };
    let Some(own) = cluster.announce(&node.name, node.advertise) else { return pending().await };
    let search = Search {
        control,
        mdns,
        cluster,
        own,
        addr: node.advertise,
        replay: config.replay_on_join,
        responders: Responders::default(),
        failed: BTreeMap::new(),
        joining: JoinSet::new(),
        unanswered_queries: 0,
    };
    search.run().await;
}

struct Search<'a> {
    control: &'a Control,
    mdns: &'a MdnsConfig,
    cluster: Cluster,
    own: Announced,
    addr: SocketAddr,
    replay: bool,
    responders: Responders,
    /// Addresses that could not be joined: the failure count, and the time of the next attempt.
    failed: BTreeMap<SocketAddr, (u32, Instant)>,
    joining: JoinSet<Result<Joined, Error>>,
    /// Queries sent since another agent last responded.
    unanswered_queries: u32,
}

/// The batch of responders for the next join.
#[derive(Debug, Default)]
struct Responders {
    addrs: BTreeSet<SocketAddr>,
    /// The arrival of the first and the last response.
    span: Option<(Instant, Instant)>,
}

impl Responders {
    fn put(&mut self, addr: SocketAddr, now: Instant) {
        if self.addrs.len() < ADDRS_MAX && self.addrs.insert(addr) {
            let first = self.span.map_or(now, |(first, _)| first);
            self.span = Some((first, now));
        }
    }

    /// When they are to be joined.
    fn due(&self) -> Option<Instant> {
        self.span.map(|(first, last)| (last + QUIET).min(first + GATHER_MAX))
    }

    fn take(&mut self) -> BTreeSet<SocketAddr> {
        std::mem::take(self).addrs
    }
}

impl Search<'_> {
    async fn run(mut self) {
        let log = self.control.log();
        let (mut interval, mut is_unavailable) = (FIRST_INTERVAL, false);
        let mut network = Network::default();
        loop {
            self.follow_address();
            let wait = match self.send_query(&mut network).await {
                Ok(()) => {
                    if std::mem::take(&mut is_unavailable) {
                        log.info("agent.mdns", format_args!("Resumed mDNS discovery"));
                        interval = FIRST_INTERVAL;
                    }
                    self.unanswered_queries = self.unanswered_queries.saturating_add(1);
                    if self.unanswered_queries > UNANSWERED_QUERIES && self.joining.is_empty() {
                        self.control.join_state().set_failures(JoinMethod::Mdns, &[]);
                    }
                    let wait = interval;
                    interval = (interval * 2).min(INTERVAL);
                    wait
                }
                Err(problem) => {
                    network = Network::default();
                    let reason = format!("Cannot discover members on the local network: {problem}");
                    if !std::mem::replace(&mut is_unavailable, true) {
                        log.warn("agent.mdns", format_args!("{reason}; retrying every 5s"));
                    }
                    self.unanswered_queries = 0;
                    let failure = JoinFailure { address: self.mdns.cluster.clone(), reason };
                    self.control.join_state().set_failures(JoinMethod::Mdns, &[failure]);
                    RETRY
                }
            };
            if self.listen(&network.sockets, Instant::now() + wait).await.is_err() {
                network = Network::default();
            }
        }
    }

    /// Announces the address that the node advertises now.
    fn follow_address(&mut self) {
        let node = self.control.node();
        let addr = node.advertised();
        if addr != self.addr
            && let Some(own) = self.cluster.announce(&node.config().name, addr)
        {
            (self.addr, self.own) = (addr, own);
        }
    }

    /// Sends a query.
    ///
    /// # Errors
    /// Both IPv4 and IPv6 failed.
    async fn send_query(&self, network: &mut Network) -> Result<(), String> {
        let interface = NetworkInterface::find(self.mdns.interface.as_deref(), self.addr.ip())?;
        // The system's default interface may have changed.
        if network.interface != Some(interface) || interface.index == 0 {
            *network = Network { interface: Some(interface), sockets: self.open(&interface)? };
        }
        let (question, mut sent) = (self.cluster.question(), Err(String::new()));
        for it in &network.sockets {
            match it.querier.send_to(&question, it.group).await {
                Ok(_) => sent = Ok(()),
                Err(error) => sent = sent.map_err(|_| reason(&error)),
            }
        }
        sent
    }

    /// Opens sockets for each enabled IP version.
    ///
    /// # Errors
    /// None could be opened.
    fn open(&self, interface: &NetworkInterface) -> Result<Vec<Sockets>, String> {
        let v6 = self.mdns.ipv6.then(|| Sockets::open_v6(interface));
        let v4 = self.mdns.ipv4.then(|| Sockets::open_v4(interface));
        let (mut opened, mut problem) = (Vec::new(), String::new());
        for sockets in v6.into_iter().chain(v4) {
            match sockets {
                Ok(sockets) => opened.push(sockets),
                Err(error) => problem = reason(&error),
            }
        }
        if opened.is_empty() { Err(problem) } else { Ok(opened) }
    }

    /// Answers queries, collects responses and joins, until `end`.
    ///
    /// # Errors
    /// A socket has failed.
    async fn listen(&mut self, sockets: &[Sockets], end: Instant) -> io::Result<()> {
        let mut buffer = vec![0; MESSAGE_MAX];
        loop {
            let due = self.responders.due().filter(|_| self.joining.is_empty());
            tokio::select! {
                () = sleep_until(end) => return Ok(()),
                () = sleep_until(due.unwrap_or(end)), if due.is_some() => self.join(),
                Some(joined) = self.joining.join_next() => self.log_join(joined.unwrap_or(Err(Error::Stopped))),
                received = receive(sockets, &mut buffer) => {
                    let Datagram { by, is_answer, len, from } = received?;
                    let message = &buffer[..len];
                    self.follow_address();
                    if is_answer {
                        if let Some(addr) = self.cluster.member(message) {
                            self.responders.put(addr, Instant::now());
                        }
                    } else if let Some(answer) = self.cluster.answer(&self.own, message, from.port()) {
                        let to = if answer.is_for_all { by.group } else { from };
                        // A send error is like a lost datagram.
                        if let Some(listener) = &by.listener {
                            let _ = listener.send_to(&answer.message, to).await;
                        }
                    }
                }
            }
        }
    }

    /// Joins the responders that are not members yet.
    fn join(&mut self) {
        let (now, view) = (Instant::now(), self.control.node().view());
        let members =
            view.iter().filter(|member| member.status() == Status::Alive).map(|member| member.addr());
        let members: HashSet<SocketAddr> = members.collect();
        self.failed.retain(|addr, (_, again)| !members.contains(addr) && now < *again + BACKOFF_MAX);
        let mut candidates: Vec<SocketAddr> = self.responders.take().into_iter().collect();
        // Another host's loopback address is unreachable.
        candidates
            .retain(|addr| *addr != self.addr && (self.addr.ip().is_loopback() || !addr.ip().is_loopback()));
        if !candidates.is_empty() {
            self.unanswered_queries = 0;
        }
        candidates.retain(|addr| {
            let is_put_off = self.failed.get(addr).is_some_and(|(_, again)| now < *again);
            !members.contains(addr) && !is_put_off
        });
        // A flood of responses must not starve the other candidates.
        fastrand::shuffle(&mut candidates);
        candidates.truncate(JOIN_MAX);
        if candidates.is_empty() {
            return;
        }
        if self.failed.len() > ADDRS_MAX {
            self.failed.clear();
        }
        for addr in &candidates {
            let (times, again) = self.failed.entry(*addr).or_insert((0, now));
            *again = now + (INTERVAL * 2_u32.saturating_pow(*times)).min(BACKOFF_MAX);
            *times = (*times + 1).min(6);
        }
        let (control, replay) = (self.control.clone(), self.replay);
        let seeds = SeedList::of_command(&candidates.iter().map(SocketAddr::to_string).collect::<Vec<_>>());
        self.joining.spawn(async move { control.join_by(JoinMethod::Mdns, seeds, replay).await });
    }

    fn log_join(&self, joined: Result<Joined, Error>) {
        let log = self.control.log();
        match joined {
            Ok(joined) => log.info("agent.mdns", format_args!("Joined {} hosts", joined.contacted)),
            Err(error) => log.error("agent.mdns", format_args!("Failed to join: {error}")),
        }
    }
}

#[derive(Default)]
struct Network {
    interface: Option<NetworkInterface>,
    sockets: Vec<Sockets>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct NetworkInterface {
    /// Its IPv4 address; unspecified: the system chooses.
    v4: Ipv4Addr,
    /// Its number; 0: the system chooses.
    index: u32,
}

impl NetworkInterface {
    /// Finds an interface by name, or else by address.
    ///
    /// # Errors
    /// There is none of this name, or it has no address yet.
    fn find(name: Option<&str>, own: IpAddr) -> Result<NetworkInterface, String> {
        let all = if_addrs::get_if_addrs().map_err(|error| reason(&error))?;
        let found = match name {
            Some(name) => all.iter().find(|it| it.name == name),
            None => all.iter().find(|it| it.ip() == own),
        };
        let Some(found) = found else {
            return match name {
                Some(name) => Err(format!("interface '{name}' does not exist or has no address")),
                // The advertised address is not local, as behind NAT.
                None => Ok(NetworkInterface { v4: Ipv4Addr::UNSPECIFIED, index: 0 }),
            };
        };
        let mut addrs = all.iter().filter(|it| it.name == found.name).map(|it| it.ip());
        let v4 = addrs.find_map(|ip| if let IpAddr::V4(ip) = ip { Some(ip) } else { None });
        Ok(NetworkInterface { v4: v4.unwrap_or(Ipv4Addr::UNSPECIFIED), index: found.index.unwrap_or(0) })
    }
}

/// The sockets of one protocol.
struct Sockets {
    /// The multicast group.
    group: SocketAddr,
    /// Receives queries. `None`: another program has bound the port exclusively, so this agent only sends queries.
    listener: Option<UdpSocket>,
    /// Sends queries and receives their responses, on an ephemeral port.
    querier: UdpSocket,
}

impl Sockets {
    fn open_v4(interface: &NetworkInterface) -> io::Result<Sockets> {
        let socket = |at: SocketAddr| {
            let socket = Socket::new(Domain::IPV4, Type::DGRAM, Some(Protocol::UDP))?;
            socket.set_multicast_if_v4(&interface.v4)?;
            socket.set_multicast_ttl_v4(255)?;
            if at.port() != 0 {
                os::share_port(&socket)?;
                socket.join_multicast_v4(&GROUP_V4, &interface.v4)?;
            }
            ready(socket, at)
        };
        // Binding to the group leaves unicast traffic to other mDNS responders on this host.
        let group = SocketAddr::from((GROUP_V4, PORT));
        let querier = socket(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)))?;
        Ok(Sockets { group, listener: unless_taken(socket(group))?, querier })
    }

    fn open_v6(interface: &NetworkInterface) -> io::Result<Sockets> {
        let socket = |at: SocketAddr| {
            let socket = Socket::new(Domain::IPV6, Type::DGRAM, Some(Protocol::UDP))?;
            socket.set_only_v6(true)?;
            socket.set_multicast_if_v6(interface.index)?;
            socket.set_multicast_hops_v6(255)?;
            if at.port() != 0 {
                os::share_port(&socket)?;
                socket.join_multicast_v6(&GROUP_V6, interface.index)?;
            }
            ready(socket, at)
        };
        let group = SocketAddr::from(SocketAddrV6::new(GROUP_V6, PORT, 0, interface.index));
        // Binding to a link-local group requires an interface.
        let at = if interface.index == 0 { SocketAddr::from((Ipv6Addr::UNSPECIFIED, PORT)) } else { group };
        let querier = socket(SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)))?;
        Ok(Sockets { group, listener: unless_taken(socket(at))?, querier })
    }
}

fn unless_taken(socket: io::Result<UdpSocket>) -> io::Result<Option<UdpSocket>> {
    match socket {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
        socket => socket.map(Some),
    }
}

fn ready(socket: Socket, at: SocketAddr) -> io::Result<UdpSocket> {
    socket.bind(&at.into())?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket.into())
}

struct Datagram<'a> {
    by: &'a Sockets,
    is_answer: bool,
    len: usize,
    from: SocketAddr,
}

/// The next datagram on any of the sockets.
///
/// # Errors
/// One of them has failed.
async fn receive<'a>(sockets: &'a [Sockets], buffer: &mut [u8]) -> io::Result<Datagram<'a>> {
    poll_fn(|context| {
        for by in sockets {
            let listener = by.listener.iter().map(|socket| (socket, false));
            for (socket, is_answer) in listener.chain([(&by.querier, true)]) {
                let mut datagram = ReadBuf::new(buffer);
                if let Poll::Ready(from) = socket.poll_recv_from(context, &mut datagram) {
                    let len = datagram.filled().len();
                    return Poll::Ready(from.map(|from| Datagram { by, is_answer, len, from }));
                }
            }
        }
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_gathered_for_one_join_and_bounded() {
        let begun = Instant::now();
        let mut responders = Responders::default();
        assert_eq!(responders.due(), None);
        let addr = |n: usize| SocketAddr::from(([10, 0, (n >> 8) as u8, n as u8], 7946));
        responders.put(addr(1), begun);
        responders.put(addr(2), begun + QUIET / 2);
        responders.put(addr(2), begun + QUIET);
        assert_eq!(responders.due(), Some(begun + QUIET / 2 + QUIET), "a duplicate adds no delay");
        responders.put(addr(3), begun + GATHER_MAX);
        assert_eq!(responders.due(), Some(begun + GATHER_MAX));
        (0..2 * ADDRS_MAX).for_each(|n| responders.put(addr(n), begun));
        assert_eq!(responders.take().len(), ADDRS_MAX);
        assert_eq!(responders.due(), None);
    }

    #[test]
    fn members_are_looked_for_on_the_interface_of_the_own_address() {
        let loopback = Ipv4Addr::LOCALHOST;
        let here = NetworkInterface::find(None, loopback.into()).unwrap();
        assert!(here.v4 == loopback && here.index > 0, "{here:?}");
        let elsewhere = NetworkInterface::find(None, Ipv4Addr::new(192, 0, 2, 1).into()).unwrap();
        assert_eq!(elsewhere, NetworkInterface { v4: Ipv4Addr::UNSPECIFIED, index: 0 });
        assert!(
            NetworkInterface::find(Some("no-such-one"), loopback.into())
                .unwrap_err()
                .contains("'no-such-one'")
        );
    }
}
