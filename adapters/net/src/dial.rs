//! Connections to a host that may have several addresses, of which some may be silent.
//!
//! Attempts run concurrently with staggered starts (RFC 8305), and the first to succeed wins.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::errors::reason;
use crate::text::is_numeric;
use crate::tls::Connection;

/// How long an address may be silent until the next one is tried as well; RFC 8305, section 8.
const HEAD_START: Duration = Duration::from_millis(250);

/// Connects to a `host:port` before the deadline.
///
/// # Errors
/// Why none of the host's addresses can be reached, in the words of Go's dialler.
pub async fn connect(address: &str, deadline: Instant) -> Result<TcpStream, String> {
    let Some((host, port)) = address.rsplit_once(':').filter(|(host, _)| !host.ends_with(':')) else {
        return Err(format!("dial tcp: address {address}: missing port in address"));
    };
    if port.parse::<u16>().is_err() {
        return Err(format!("dial tcp: address {port}: invalid port"));
    }
    // Go takes brackets around any host, and some of its programs write them around IPv4 addresses.
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let host = bare.filter(|host| !host.contains(':')).unwrap_or(host);
    if is_numeric(host) && host.parse::<IpAddr>().is_err() {
        return Err(format!("dial tcp: lookup {host}: no such host"));
    }
    let found: Vec<SocketAddr> = match timeout_at(deadline, lookup_host(format!("{host}:{port}"))).await {
        Ok(Ok(found)) => found.collect(),
        Ok(Err(error)) => return Err(format!("dial tcp: lookup {host}: {}", unknown(&error))),
        Err(_) => return Err(format!("dial tcp: lookup {host}: i/o timeout")),
    };
    if found.is_empty() {
        return Err(format!("dial tcp: lookup {host}: no such host"));
    }
    race(interleave(found), deadline).await
}

/// Connects to a socket file.
#[cfg(unix)]
pub(crate) async fn connect_unix(path: &str) -> Result<Connection, String> {
    match tokio::net::UnixStream::connect(path).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) => Err(format!("dial unix {path}: connect: {}", reason(&error))),
    }
}

#[cfg(not(unix))]
pub(crate) async fn connect_unix(path: &str) -> Result<Connection, String> {
    Err(format!("dial unix {path}: this system has no socket files"))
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
async fn race(addrs: Vec<SocketAddr>, deadline: Instant) -> Result<TcpStream, String> {
    let time_left = deadline.saturating_duration_since(Instant::now());
    // Each has half of the time at least.
    let head_start = HEAD_START.min(time_left / (2 * addrs.len().max(1)) as u32);
    let mut errors: Vec<(SocketAddr, String)> = Vec::new();
    let mut silent: Vec<SocketAddr> = Vec::new();
    let mut attempts = JoinSet::new();
    let mut rest = addrs.into_iter().peekable();
    let mut next = Instant::now();
    while rest.peek().is_some() || !attempts.is_empty() {
        tokio::select! {
            biased;
            Some(tried) = attempts.join_next() => {
                let (addr, outcome): (SocketAddr, io::Result<TcpStream>) = tried.map_err(|error| error.to_string())?;
                match outcome {
                    Ok(stream) => return Ok(stream),
                    Err(error) => {
                        silent.retain(|it| *it != addr);
                        errors.push((addr, format!("connect: {}", reason(&error))));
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
    errors.extend(silent.into_iter().map(|addr| (addr, "i/o timeout".to_owned())));
    let texts: Vec<String> = errors.iter().map(|(addr, error)| format!("dial tcp {addr}: {error}")).collect();
    Err(texts.join("; "))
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
        let expected =
            format!("dial tcp {refusing}: connect: connection refused; dial tcp {silent}: i/o timeout");
        assert_eq!(error, expected);
    }

    #[tokio::test]
    async fn an_ipv4_address_may_have_brackets() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let stream = connect(&format!("[127.0.0.1]:{}", addr.port()), soon(20_000)).await.unwrap();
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
            assert_eq!(connect(address, soon(1000)).await.unwrap_err(), expected);
        }
    }
}
