//! Connecting to `host:port` or to a socket file, with the checks and texts of Go's dialler.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use crate::error::DialError;

/// The read and write halves of a connection.
pub(crate) type Halves = (Box<dyn AsyncRead + Send + Unpin>, Box<dyn AsyncWrite + Send + Unpin>);

/// Returns the Unix socket path in an agent address, or `None` if the address is not a Unix socket. Accepts a `unix://`
/// URL or an absolute path.
///
/// ```
/// use std::path::Path;
/// use tidings_client::socket_path;
///
/// let path = Path::new("/run/tidings.sock");
/// assert_eq!(socket_path("unix:///run/tidings.sock"), Some(path));
/// assert_eq!(socket_path("/run/tidings.sock"), Some(path));
/// assert_eq!(socket_path("127.0.0.1:7373"), None);
/// ```
#[must_use]
pub fn socket_path(addr: &str) -> Option<&Path> {
    // A host may be called `unix`, too.
    let path = addr.strip_prefix("unix:").unwrap_or(addr);
    path.starts_with('/').then(|| Path::new(path.strip_prefix("//").unwrap_or(path)))
}

pub(crate) async fn dial(addr: &str, time_limit: Duration) -> Result<Halves, DialError> {
    if let Some(path) = socket_path(addr) {
        return dial_unix(path, time_limit).await;
    }
    let (read, write) = dial_tcp(addr, time_limit).await?.into_split();
    Ok((Box::new(read), Box::new(write)))
}

#[cfg(unix)]
async fn dial_unix(path: &Path, time_limit: Duration) -> Result<Halves, DialError> {
    let failed = |problem| DialError::Unix { path: path.to_owned(), problem };
    if !path.is_absolute() {
        return Err(failed("the socket path must be absolute, as in unix:///run/tidings.sock".to_owned()));
    }
    let connected = timeout(time_limit, tokio::net::UnixStream::connect(path)).await;
    let stream = connected.map_err(|_| failed("i/o timeout".to_owned()))?;
    let (read, write) = stream.map_err(|error| failed(problem(&error)))?.into_split();
    Ok((Box::new(read), Box::new(write)))
}

#[cfg(not(unix))]
async fn dial_unix(path: &Path, _: Duration) -> Result<Halves, DialError> {
    let problem = "Unix sockets are not supported on this platform".to_owned();
    Err(DialError::Unix { path: path.to_owned(), problem })
}

/// Connects to the first address of `addr` that answers.
async fn dial_tcp(addr: &str, time_limit: Duration) -> Result<TcpStream, DialError> {
    let (host, port) = split(addr)?;
    // Go takes an empty host for this machine, and names it as it was given.
    if host.is_empty() {
        let local = SocketAddr::from(([127, 0, 0, 1], port));
        return connect(local, addr.to_owned(), time_limit).await;
    }
    let lookup = || DialError::Lookup { host: host.to_owned() };
    if is_numeric(host) && host.parse::<IpAddr>().is_err() {
        return Err(lookup());
    }
    let resolved = timeout(time_limit, lookup_host((host, port))).await;
    let addrs = resolved.map_err(|_| lookup())?.map_err(|_| lookup())?;
    let mut failure = lookup();
    for addr in addrs {
        match connect(addr, addr.to_string(), time_limit).await {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Whether the resolver would read a host as an IPv4 address, with octal or hexadecimal parts. `tidings-net` has the
/// same, but depends on TLS and gRPC, which the RPC client is built without.
fn is_numeric(host: &str) -> bool {
    let last = host.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
    match last.strip_prefix("0x").or_else(|| last.strip_prefix("0X")) {
        Some(hex) => hex.bytes().all(|byte| byte.is_ascii_hexdigit()),
        None => !last.is_empty() && last.bytes().all(|byte| byte.is_ascii_digit()),
    }
}

async fn connect(addr: SocketAddr, name: String, time_limit: Duration) -> Result<TcpStream, DialError> {
    let problem = match timeout(time_limit, TcpStream::connect(addr)).await {
        Ok(Ok(stream)) => {
            // Requests are small and wait for their answers.
            let _ = stream.set_nodelay(true);
            return Ok(stream);
        }
        Ok(Err(error)) => problem(&error),
        Err(_) => "i/o timeout".to_owned(),
    };
    Err(DialError::Connect { addr: name, problem })
}

/// Go's text for an OS error.
fn problem(error: &io::Error) -> String {
    use io::ErrorKind;
    let words = match error.kind() {
        ErrorKind::ConnectionRefused => "connection refused",
        ErrorKind::ConnectionReset => "connection reset by peer",
        ErrorKind::NetworkUnreachable => "network is unreachable",
        ErrorKind::HostUnreachable => "no route to host",
        ErrorKind::TimedOut => "connection timed out",
        ErrorKind::PermissionDenied => "permission denied",
        ErrorKind::NotFound => "no such file or directory",
        ErrorKind::InvalidInput => "invalid argument",
        ErrorKind::AddrNotAvailable => "cannot assign requested address",
        _ => return format!("connect: {error}"),
    };
    format!("connect: {words}")
}

/// Splits `host:port`; brackets around an IPv6 address are removed.
fn split(addr: &str) -> Result<(&str, u16), DialError> {
    if addr.is_empty() {
        return Err(DialError::MissingAddress);
    }
    let bad = |problem| DialError::Address { addr: addr.to_owned(), problem };
    let Some((host, port)) = addr.rsplit_once(':') else { return Err(bad("missing port in address")) };
    let host = match host.strip_prefix('[') {
        Some(bracketed) => match bracketed.strip_suffix(']') {
            Some(host) => host,
            // The last colon is inside the brackets, so no port follows them.
            None if addr.ends_with(']') => return Err(bad("missing port in address")),
            None => return Err(bad("missing ']' in address")),
        },
        None if host.contains(':') => return Err(bad("too many colons in address")),
        None => host,
    };
    let invalid = || DialError::Address { addr: port.to_owned(), problem: "invalid port" };
    Ok((host, port.parse().map_err(|_| invalid())?))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{socket_path, split};

    #[test]
    fn a_socket_file_is_distinguished_from_a_host() {
        for (addr, expected) in [
            ("unix:///run/t.sock", Some("/run/t.sock")),
            ("unix:/run/t.sock", Some("/run/t.sock")),
            ("/run/t.sock", Some("/run/t.sock")),
            ("unix://run/t.sock", Some("run/t.sock")),
            ("unix:7373", None),
            ("run/t.sock", None),
            ("localhost:7373", None),
            ("", None),
        ] {
            assert_eq!(socket_path(addr), expected.map(Path::new), "{addr}");
        }
    }

    #[test]
    fn addresses_are_split_or_refused_in_the_words_of_go() {
        let cases = [
            ("127.0.0.1:7373", Ok(("127.0.0.1", 7373))),
            ("[::1]:7373", Ok(("::1", 7373))),
            ("agent:1", Ok(("agent", 1))),
            (":7373", Ok(("", 7373))),
            ("", Err("dial tcp: missing address")),
            ("nonsense", Err("dial tcp: address nonsense: missing port in address")),
            ("[::1]", Err("dial tcp: address [::1]: missing port in address")),
            ("[::1:80", Err("dial tcp: address [::1:80: missing ']' in address")),
            ("::1:80", Err("dial tcp: address ::1:80: too many colons in address")),
            ("127.0.0.1:99999", Err("dial tcp: address 99999: invalid port")),
            ("127.0.0.1:-1", Err("dial tcp: address -1: invalid port")),
        ];
        for (addr, expected) in cases {
            let split = split(addr).map_err(|error| error.to_string());
            assert_eq!(split, expected.map_err(str::to_owned), "{addr}");
        }
    }
}
