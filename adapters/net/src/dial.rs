//! Connections to a host that may have several addresses, of which some may be silent.
//!
//! Attempts run concurrently with staggered starts (RFC 8305), and the first to succeed wins.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use thiserror::Error;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::errors::reason;
use crate::resolve::lookup_host;
use crate::text::is_numeric;
#[cfg(feature = "clients")]
use crate::tls::Connection;

/// How long an address may be silent until the next one is tried as well; RFC 8305, section 8.
const HEAD_START: Duration = Duration::from_millis(250);

/// Why no connection was made. The texts are those of Go's dialer.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DialError {
    /// The address is malformed.
    #[error("dial tcp: address {address}: {problem}")]
    Address {
        /// The address, or its invalid part.
        address: String,
        /// What is wrong with it.
        problem: &'static str,
    },
    /// The host name was not resolved.
    #[error("dial tcp: lookup {host}: {reason}")]
    Lookup {
        /// The host name.
        host: String,
        /// The resolver's reason.
        reason: String,
    },
    /// None of the host's addresses accepted the connection. An address without an error has timed out.
    #[error("{}", describe(.0))]
    Connect(Vec<(SocketAddr, Option<io::Error>)>),
    /// The socket file did not accept the connection.
    #[error("dial unix {path}: connect: {}", reason(source))]
    Unix {
        /// The file.
        path: String,
        /// The OS error.
        source: io::Error,
    },
}

impl DialError {
    /// Whether connecting to any of the addresses failed with an OS error of this kind.
    #[must_use]
    pub fn has_kind(&self, kind: io::ErrorKind) -> bool {
        match self {
            DialError::Connect(errors) => {
                errors.iter().flat_map(|(_, error)| error).any(|it| it.kind() == kind)
            }
            DialError::Unix { source, .. } => source.kind() == kind,
            DialError::Address { .. } | DialError::Lookup { .. } => false,
        }
    }
}

/// For callers that only print the error.
impl From<DialError> for String {
    fn from(error: DialError) -> String {
        error.to_string()
    }
}

fn describe(errors: &[(SocketAddr, Option<io::Error>)]) -> String {
    let one = |(addr, error): &(SocketAddr, Option<io::Error>)| match error {
        Some(error) => format!("dial tcp {addr}: connect: {}", reason(error)),
        None => format!("dial tcp {addr}: i/o timeout"),
    };
    errors.iter().map(one).collect::<Vec<_>>().join("; ")
}

/// Like [`tcp`], with the error as text.
///
/// # Errors
/// None of the host's addresses can be reached.
#[deprecated(note = "use `tcp`, which returns a `DialError`")]
pub async fn connect(address: &str, deadline: Instant) -> Result<TcpStream, String> {
    Ok(tcp(address, deadline).await?)
}

/// Connects to a `host:port` before the deadline.
///
/// # Errors
/// None of the host's addresses can be reached.
pub async fn tcp(address: &str, deadline: Instant) -> Result<TcpStream, DialError> {
    race(interleave(addresses(address, deadline).await?), deadline).await
}

/// Resolves a `host:port` as [`tcp`] does.
///
/// # Errors
/// The address is malformed, or the host was not found before the deadline.
#[doc(hidden)]
pub async fn addresses(address: &str, deadline: Instant) -> Result<Vec<SocketAddr>, DialError> {
    let Some((host, port)) = address.rsplit_once(':').filter(|(host, _)| !host.ends_with(':')) else {
        return Err(DialError::Address { address: address.to_owned(), problem: "missing port in address" });
    };
    if port.parse::<u16>().is_err() {
        return Err(DialError::Address { address: port.to_owned(), problem: "invalid port" });
    }
    // Go takes brackets around any host, and some of its programs write them around IPv4 addresses.
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let host = bare.filter(|host| !host.contains(':')).unwrap_or(host);
    let unresolved =
        |reason: &str| Err(DialError::Lookup { host: host.to_owned(), reason: reason.to_owned() });
    if is_numeric(host) && host.parse::<IpAddr>().is_err() {
        return unresolved("no such host");
    }
    let found = match timeout_at(deadline, lookup_host(&format!("{host}:{port}"))).await {
        Ok(Ok(found)) => found,
        Ok(Err(error)) => return unresolved(&unknown(&error)),
        Err(_) => return unresolved("i/o timeout"),
    };
    if found.is_empty() {
        return unresolved("no such host");
    }
    Ok(found)
}

/// Connects to a socket file.
#[cfg(feature = "clients")]
pub(crate) async fn connect_unix(path: &str) -> Result<Connection, DialError> {
    #[cfg(unix)]
    let connected = tokio::net::UnixStream::connect(path).await.map(|stream| Box::new(stream) as Connection);
    #[cfg(not(unix))]
    let connected =
        Err(io::Error::new(io::ErrorKind::Unsupported, "Unix sockets are not supported on this platform"));
    connected.map_err(|source| DialError::Unix { path: path.to_owned(), source })
}

/// Why a name has no address.
fn unknown(error: &io::Error) -> String {
    let reason = reason(error);
    match reason.rsplit_once(": ") {
        // A temporary resolver failure does not mean that the name is unknown.
        Some((_, cause)) if cause.contains("emporary") => cause.to_lowercase(),
        _ => "no such host".to_owned(),
    }
}

/// Interleaves IPv4 and IPv6 addresses, since usually an entire family is unreachable.
fn interleave(found: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let first = found.first().is_some_and(SocketAddr::is_ipv6);
    let (one, other): (Vec<_>, Vec<_>) = found.into_iter().partition(|addr| addr.is_ipv6() == first);
    let (mut one, mut other) = (one.into_iter(), other.into_iter());
    let mut mixed = Vec::new();
    loop {
        let pair = [one.next(), other.next()];
        if pair == [None, None] {
            return mixed;
        }
        mixed.extend(pair.into_iter().flatten());
    }
}

/// Returns the first connection that succeeds.
async fn race(addrs: Vec<SocketAddr>, deadline: Instant) -> Result<TcpStream, DialError> {
    let time_left = deadline.saturating_duration_since(Instant::now());
    // Each has half of the time at least.
    let head_start = HEAD_START.min(time_left / (2 * addrs.len().max(1)) as u32);
    let mut errors = Vec::new();
    let mut silent: Vec<SocketAddr> = Vec::new();
    let mut attempts = JoinSet::new();
    let mut rest = addrs.into_iter().peekable();
    let mut next = Instant::now();
    while rest.peek().is_some() || !attempts.is_empty() {
        tokio::select! {
            biased;
            Some(tried) = attempts.join_next() => {
                // An attempt is canceled only when the runtime shuts down.
                let Ok((addr, outcome)) = tried else { break };
                match outcome {
                    Ok(stream) => return Ok(stream),
                    Err(error) => {
                        silent.retain(|it| *it != addr);
                        errors.push((addr, Some(error)));
                        next = Instant::now();
                    }
                }
            }
            () = sleep_until(next), if rest.peek().is_some() => {
                if let Some(addr) = rest.next() {
                    silent.push(addr);
                    attempts.spawn(async move { (addr, TcpStream::connect(addr).await) });
                }
                next = Instant::now() + head_start;
            }
            () = sleep_until(deadline) => break,
        }
    }
    errors.extend(silent.into_iter().map(|addr| (addr, None)));
    Err(DialError::Connect(errors))
}

#[cfg(test)]
mod tests {
    use socket2::{Domain, Socket, Type};
    use tokio::net::TcpListener;

    use super::*;

    fn soon(millis: u64) -> Instant {
        Instant::now() + Duration::from_millis(millis)
    }

    /// A port whose queue of connections is full, so that the system drops what else comes.
    fn silent() -> (Socket, Vec<Socket>, SocketAddr) {
        let socket = || Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        let listener = socket();
        listener.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
        listener.listen(0).unwrap();
        let addr = listener.local_addr().unwrap();
        let waiting = (0..4).map(|_| {
            let client = socket();
            client.set_nonblocking(true).unwrap();
            let _ = client.connect(&addr);
            client
        });
        (listener, waiting.collect(), addr.as_socket().unwrap())
    }

    #[tokio::test]
    async fn a_live_address_is_found_behind_silent_ones() {
        let (_listener, _waiting, silent) = silent();
        // Bound, but not listening.
        let taken = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        taken.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
        let refusing = taken.local_addr().unwrap().as_socket().unwrap();
        let good = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = good.local_addr().unwrap();
        let start = Instant::now();
        let stream = race(vec![silent, refusing, addr], soon(20_000)).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), addr);
        assert!(start.elapsed() < Duration::from_secs(10), "{:?}", start.elapsed());
        // With little time, too.
        assert!(race(vec![silent, silent, silent, addr], soon(600)).await.is_ok());
        let error = race(vec![silent, refusing], soon(600)).await.unwrap_err();
        assert!(error.has_kind(io::ErrorKind::ConnectionRefused));
        let error = error.to_string();
        let expected =
            format!("dial tcp {refusing}: connect: connection refused; dial tcp {silent}: i/o timeout");
        assert_eq!(error, expected);
    }

    #[tokio::test]
    async fn an_ipv4_address_may_have_brackets() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let stream = tcp(&format!("[127.0.0.1]:{}", addr.port()), soon(20_000)).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), addr);
    }

    #[test]
    fn address_families_alternate() {
        let parse = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect::<Vec<_>>();
        let found = parse(&["[::1]:1", "[::2]:1", "[::3]:1", "10.0.0.1:1"]);
        assert_eq!(interleave(found), parse(&["[::1]:1", "10.0.0.1:1", "[::2]:1", "[::3]:1"]));
        assert_eq!(interleave(Vec::new()), []);
    }

    #[tokio::test]
    async fn addresses_that_are_none_are_named() {
        for (address, expected) in [
            ("127.0.0.1", "dial tcp: address 127.0.0.1: missing port in address"),
            ("127.0.0.1:x", "dial tcp: address x: invalid port"),
            ("127.0.0.1:99999", "dial tcp: address 99999: invalid port"),
        ] {
            assert_eq!(tcp(address, soon(1000)).await.unwrap_err().to_string(), expected);
        }
    }
}
