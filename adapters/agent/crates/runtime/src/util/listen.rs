//! Opens ports and socket files, and stops clients from exhausting the file descriptors.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, ToSocketAddrs as _};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::sys::resource::{Resource, getrlimit};
use socket2::{Domain, SockAddr, SockRef, Socket, Type};
use tidings_client::socket_path;
use tidings_net::text::is_numeric;

use super::errors::ListenError;

/// Connections that may wait to be accepted.
const BACKLOG: i32 = 1024;
/// Maximum file descriptors reserved for gossip, checks, scripts and data files.
const RESERVED_FDS: u64 = 128;
/// File descriptors that blocking queries must leave for other requests.
const FILES_FOR_SHORT: u64 = 64;

/// The placeholder address of a listener without a port.
pub const NOWHERE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// Where RPC or HTTP is served.
pub enum RpcListener {
    Tcp(TcpListener),
    Unix(UnixListener, SocketFile),
}

impl RpcListener {
    /// Its port; 0: it has none.
    ///
    /// # Errors
    /// The socket has no address any more.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            RpcListener::Tcp(listener) => listener.local_addr(),
            RpcListener::Unix(..) => Ok(NOWHERE),
        }
    }
}

/// Opens the RPC listener: `host:port`, a socket file with these permissions, or none for `off`.
///
/// # Errors
/// Why it cannot be opened.
pub fn rpc(address: &str, mode: u32) -> Result<Option<RpcListener>, ListenError> {
    if is_off(address) {
        return Ok(None);
    }
    Ok(Some(match socket_path(address) {
        Some(path) => unix(path, mode)?,
        None => RpcListener::Tcp(tcp(address)?),
    }))
}

/// Whether an address disables the listener.
pub fn is_off(address: &str) -> bool {
    matches!(address, "off" | "none")
}

/// Resolves `host:port`. An empty host means all addresses.
///
/// # Errors
/// The address is malformed, or the host does not resolve.
pub fn look_up(address: &str) -> Result<SocketAddr, ListenError> {
    let full = if address.starts_with(':') { format!("0.0.0.0{address}") } else { address.to_owned() };
    let Some((host, _)) = full.rsplit_once(':') else {
        return Err(ListenError::MissingPort { address: full });
    };
    if is_numeric(host) && host.parse::<IpAddr>().is_err() {
        return Err(ListenError::UnknownHost { host: host.to_owned() });
    }
    let found = full.to_socket_addrs().map_err(|error| match error.kind() {
        ErrorKind::InvalidInput => ListenError::InvalidPort { address: address.to_owned() },
        _ => ListenError::UnknownHost { host: host.to_owned() },
    })?;
    let unknown = || ListenError::UnknownHost { host: address.to_owned() };
    // IPv4 first, as in Serf: `localhost` may begin with ::1, and clients default to 127.0.0.1.
    found.min_by_key(SocketAddr::is_ipv6).ok_or_else(unknown)
}

/// Whether two sockets cannot listen at the same time.
pub fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    let covers = |a: SocketAddr, b: SocketAddr| a.ip().is_unspecified() && (a.is_ipv6() || b.is_ipv4());
    a.port() != 0 && a.port() == b.port() && (a.ip() == b.ip() || covers(a, b) || covers(b, a))
}

/// Opens a TCP listener.
///
/// # Errors
/// Why it cannot be opened, worded as in Serf: `listen tcp 127.0.0.1:7373: bind: ...`.
pub fn tcp(address: &str) -> Result<TcpListener, ListenError> {
    let addr = look_up(address)?;
    let listener =
        TcpListener::bind(addr).map_err(|source| ListenError::Bind { protocol: "tcp", addr, source })?;
    // The standard library's backlog is so short that many clients at once would have to connect again, a second later.
    SockRef::from(&listener).listen(BACKLOG)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Removes a socket file on drop, unless another listener has taken the path. Must be dropped after its listener.
pub struct SocketFile {
    path: PathBuf,
    mode: u32,
}

impl SocketFile {
    /// Recreates the socket if the file was removed, as cleaners of /tmp do: no client could connect again.
    ///
    /// # Errors
    /// Why it cannot be opened.
    pub(crate) fn restored(&self) -> Result<Option<(UnixListener, SocketFile)>, ListenError> {
        let is_stale =
            fs::symlink_metadata(&self.path).is_err_and(|error| error.kind() == ErrorKind::NotFound);
        if !is_stale {
            return Ok(None);
        }
        match unix(&self.path, self.mode)? {
            RpcListener::Unix(listener, file) => Ok(Some((listener, file))),
            RpcListener::Tcp(_) => Ok(None),
        }
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        let _ = clear(&self.path);
    }
}

/// Opens a socket file with these permissions.
///
/// # Errors
/// Why it cannot be opened.
pub fn unix(path: &Path, mode: u32) -> Result<RpcListener, ListenError> {
    let failed = |source| ListenError::Unix { path: path.to_owned(), source };
    let open = || {
        if !path.is_absolute() {
            let message = "the socket path must be absolute, as in unix:///run/tidings.sock";
            return Err(io::Error::new(ErrorKind::InvalidInput, message));
        }
        clear(path)?;
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.bind(&SockAddr::unix(path)?)?;
        let file = SocketFile { path: path.to_owned(), mode };
        // Before a client can connect.
        fs::set_permissions(path, Permissions::from_mode(mode))?;
        socket.listen(BACKLOG)?;
        socket.set_nonblocking(true)?;
        Ok(RpcListener::Unix(OwnedFd::from(socket).into(), file))
    };
    open().map_err(failed)
}

/// Removes a stale socket file.
///
/// # Errors
/// The file is not a socket, or a process listens on it.
fn clear(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
        Ok(found) if !found.file_type().is_socket() => {
            return Err(io::Error::new(ErrorKind::AlreadyExists, "the path exists and is not a socket"));
        }
        Ok(_) => {}
    }
    if has_listener(path)? { Err(Errno::EADDRINUSE.into()) } else { fs::remove_file(path) }
}

/// Whether a process listens on a socket file.
///
/// # Errors
/// The file is missing or inaccessible.
pub fn has_listener(path: &Path) -> io::Result<bool> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    // A listener that never accepts must not block the start.
    socket.set_nonblocking(true)?;
    match socket.connect(&SockAddr::unix(path)?) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Ok(false),
        Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::NotFound) => Err(error),
        _ => Ok(true),
    }
}

/// How many file descriptors remain after a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Files {
    /// Enough for long-lived connections.
    Enough,
    /// Enough for requests that are answered at once.
    Few,
    /// Only the reserved ones.
    None,
}

/// How many files this process may have open.
pub(crate) fn files_max() -> u64 {
    getrlimit(Resource::RLIMIT_NOFILE).map_or(u64::MAX, |(soft, _)| soft)
}

/// `wanted` connections from other members, or fewer if they would take more than half of the open file limit.
pub fn member_connections_max(wanted: u16) -> usize {
    u16::try_from(files_max() / 2).map_or(wanted, |files| files.min(wanted)).into()
}

/// Estimates the remaining descriptors from that of a new connection, which has the lowest free number.
pub fn files_left(connection: &impl AsRawFd) -> Files {
    let most = files_max();
    let for_clients = most - RESERVED_FDS.min(most / 4);
    match u64::try_from(connection.as_raw_fd()) {
        Ok(number) if number < for_clients - FILES_FOR_SHORT.min(most / 8) => Files::Enough,
        Ok(number) if number < for_clients => Files::Few,
        _ => Files::None,
    }
}

/// Whether the connection leaves enough file descriptors for other uses.
pub(crate) fn has_spare_fds(connection: &impl AsRawFd) -> bool {
    files_left(connection) != Files::None
}

#[cfg(test)]
mod tests {
    use tidings_test_support::process::without_other_tests;

    use super::*;

    #[test]
    fn listen_errors_are_worded_as_in_serf() {
        let taken = tcp("127.0.0.1:0").unwrap();
        let addr = taken.local_addr().unwrap();
        let failed = |address: &str| tcp(address).unwrap_err().to_string();
        assert_eq!(failed(&addr.to_string()), format!("listen tcp {addr}: bind: address already in use"));
        assert_eq!(failed("nonsense"), "listen tcp: address nonsense: missing port in address");
        assert_eq!(failed("127.0.0.1:x"), "listen tcp: address 127.0.0.1:x: invalid port");
    }

    #[test]
    fn only_a_stale_socket_is_replaced() {
        // A child process that another test starts keeps a closed socket listening until the child calls `exec`.
        without_other_tests(replace_sockets);
    }

    fn replace_sockets() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("rpc.sock");
        let address = format!("unix://{}", path.display());
        let open = || rpc(&address, 0o600);
        let refused = || open().map(|_| ()).unwrap_err().to_string();
        let at = format!("listen unix {}: bind: ", path.display());

        let first = open().unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(refused(), format!("{at}address already in use"), "the address has a listener");
        let Some(RpcListener::Unix(listener, file)) = first else { panic!("no socket") };
        drop(listener);
        // As a killed process leaves it.
        let second = open().unwrap();
        drop(file);
        assert!(path.exists(), "the file is the second one's");
        drop(second);
        assert!(!path.exists(), "it goes with its door");

        fs::write(&path, "notes").unwrap();
        assert_eq!(refused(), format!("{at}the path exists and is not a socket"));
        assert_eq!(fs::read(&path).unwrap(), b"notes");
        let missing = format!("{}/no/rpc.sock", dir.path().display());
        let error = rpc(&missing, 0o600).map(|_| ()).unwrap_err().to_string();
        assert_eq!(error, format!("listen unix {missing}: bind: no such file or directory"));
        let error = rpc("unix://run/rpc.sock", 0o600).map(|_| ()).unwrap_err().to_string();
        assert!(error.ends_with("must be absolute, as in unix:///run/tidings.sock"), "{error}");
        assert!(rpc("off", 0o600).unwrap().is_none());
    }

    #[test]
    fn a_connection_leaves_files_while_few_are_open() {
        assert!(has_spare_fds(&tcp("127.0.0.1:0").unwrap()));
        struct Number(i32);
        impl AsRawFd for Number {
            fn as_raw_fd(&self) -> i32 {
                self.0
            }
        }
        let (most, _) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        if let Ok(last) = i32::try_from(most - 1) {
            assert!(!has_spare_fds(&Number(last)));
            let first_reserved = last + 1 - i32::try_from(RESERVED_FDS.min(most / 4)).unwrap();
            assert_eq!(files_left(&Number(first_reserved)), Files::None);
            assert_eq!(files_left(&Number(first_reserved - 1)), Files::Few);
            assert_eq!(files_left(&Number(first_reserved / 2)), Files::Enough);
        }
    }
}
