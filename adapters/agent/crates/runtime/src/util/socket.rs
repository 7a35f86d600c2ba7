//! Listeners and client connections, over TCP or a Unix socket.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, RawFd};
use std::time::Duration;

use bytes::BytesMut;
use socket2::{SockRef, TcpKeepalive};
use tidings_net::tls::Connection;
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

use super::listen::{NOWHERE, RpcListener, SocketFile, has_spare_fds};

/// Idle time before a TCP keep-alive.
const KEEPALIVE: Duration = Duration::from_secs(15);

pub enum Listener {
    Tcp(TcpListener),
    Unix {
        listener: UnixListener,
        /// Removes the file on drop.
        file: SocketFile,
    },
}

/// A client's end of a connection.
pub enum Socket {
    Tcp(TcpStream),
    Unix(UnixStream),
}

/// Runs the same code for both socket types.
macro_rules! either {
    ($socket:expr, $it:ident => $done:expr) => {
        match $socket {
            Socket::Tcp($it) => $done,
            Socket::Unix($it) => $done,
        }
    };
}

impl Listener {
    pub fn new(bound: RpcListener) -> io::Result<Listener> {
        Ok(match bound {
            RpcListener::Tcp(listener) => Listener::Tcp(TcpListener::from_std(listener)?),
            RpcListener::Unix(listener, file) => {
                Listener::Unix { listener: UnixListener::from_std(listener)?, file }
            }
        })
    }

    /// Its address; port 0 for a socket file.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Listener::Tcp(listener) => listener.local_addr(),
            Listener::Unix { .. } => Ok(NOWHERE),
        }
    }

    /// Recreates the socket file if it was removed. Returns whether it was.
    ///
    /// # Errors
    /// It cannot be made.
    pub fn restore(&mut self) -> io::Result<bool> {
        let Listener::Unix { listener, file } = self else { return Ok(false) };
        let Some((next, next_file)) = file.restored().map_err(io::Error::other)? else { return Ok(false) };
        *listener = UnixListener::from_std(next)?;
        // On drop, the old guard finds a live socket at its path, and leaves it.
        *file = next_file;
        Ok(true)
    }

    /// Accepts a client, and returns its name for the log too.
    pub async fn accept(&self) -> io::Result<(Socket, String)> {
        match self {
            Listener::Tcp(listener) => {
                let (socket, from) = listener.accept().await?;
                // Small answers must not wait for more.
                let _ = socket.set_nodelay(true);
                // Clients whose host has vanished must not hold their slot for ever.
                let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
                let _ = SockRef::from(&socket).set_tcp_keepalive(&keepalive);
                Ok((Socket::Tcp(socket), from.to_string()))
            }
            Listener::Unix { listener, .. } => {
                let (socket, _) = listener.accept().await?;
                let process = socket.peer_cred().ok().and_then(|client| client.pid());
                let from = process.map_or_else(|| "unix".to_owned(), |process| format!("process {process}"));
                Ok((Socket::Unix(socket), from))
            }
        }
    }
}

impl AsRawFd for Socket {
    fn as_raw_fd(&self) -> RawFd {
        either!(self, it => it.as_raw_fd())
    }
}

impl Socket {
    /// The client's address. Clients of a socket file count as clients on the loopback.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Socket::Tcp(stream) => stream.peer_addr(),
            Socket::Unix(_) => Ok(([127, 0, 0, 1], 0).into()),
        }
    }

    pub fn into_stream(self) -> Connection {
        either!(self, it => Box::new(it))
    }

    /// Whether the connection leaves enough file descriptors for other uses.
    pub fn has_spare_fds(&self) -> bool {
        either!(self, it => has_spare_fds(it))
    }

    /// Writes what there is room for now.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        either!(self, it => it.try_write(bytes))
    }

    /// Writes as soon as there is room. Cancel safe.
    pub async fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            either!(self, it => it.writable().await)?;
            match self.try_write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return result,
            }
        }
    }

    /// Appends the next bytes; 0 means end of input. Cancel safe.
    pub async fn read(&self, into: &mut BytesMut) -> io::Result<usize> {
        loop {
            either!(self, it => it.readable().await)?;
            match either!(self, it => it.try_read_buf(into)) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return result,
            }
        }
    }
}
