//! The servers of a ZooKeeper ensemble, and their errors.

use std::io::ErrorKind;
use std::time::Duration;

use futures_util::future::join_all;
use tidings_net::dial;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout, timeout_at};
use zookeeper_client::Error as Reason;

use crate::discovery::address::Address;
use crate::discovery::error::Error;
use crate::discovery::store::exhibitor::Exhibitor;

/// ZooKeeper's own port.
const PORT: u16 = 2181;
/// Time-out for diagnosing why no server answers.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(1);
/// A server closes a connection over its limit within this time, before any request.
const CLOSING: Duration = Duration::from_millis(300);
/// Bytes of a record. A server takes requests of 1,048,575 bytes (`jute.maxbuffer`), and closes the connection if one is larger.
const DATA_MAX: usize = 1_000_000;
/// Above this size, a lost connection may mean that the server has a lower limit.
const DATA_USUAL: usize = 4 << 10;

pub(super) struct Servers {
    source: Source,
    /// As in the URL, without secrets.
    pub(super) name: String,
    /// `user:password`
    login: Option<String>,
}

enum Source {
    Given(Vec<String>),
    Exhibitor(Exhibitor),
}

impl Servers {
    /// The servers in a URL, whose parameters have been taken.
    pub(super) fn of(address: &Address) -> Result<Servers, Error> {
        let name = format!("{}://{}", address.scheme, address.hosts.join(","));
        if address.scheme == "exhibitor" {
            return Ok(Servers { source: Source::Exhibitor(Exhibitor::new(address)?), name, login: None });
        }
        let given = address.hosts.iter().map(|host| with_port(host, PORT)).collect::<Result<Vec<_>, _>>()?;
        if given.is_empty() {
            return Err(Error::Invalid(
                "zookeeper:// URL is missing a server: use zookeeper://HOST:2181".to_owned(),
            ));
        }
        let login = (!address.user.is_empty()).then(|| format!("{}:{}", address.user, address.password));
        Ok(Servers { source: Source::Given(given), name, login })
    }

    pub(super) fn login(&self) -> Option<&str> {
        self.login.as_deref()
    }

    /// `host:port` of the first server.
    pub(super) fn first(&self) -> Option<String> {
        match &self.source {
            Source::Given(given) => given.first().cloned(),
            Source::Exhibitor(exhibitor) => Some(exhibitor.addr().to_owned()),
        }
    }

    /// All servers there are now.
    pub(super) async fn list(&self) -> Result<Vec<String>, Error> {
        match &self.source {
            Source::Given(given) => Ok(given.clone()),
            Source::Exhibitor(exhibitor) => exhibitor.fetch().await,
        }
    }

    /// Refreshes the server list while the connection is healthy.
    pub(super) fn refresh(&self) {
        if let Source::Exhibitor(exhibitor) = &self.source {
            exhibitor.refresh();
        }
    }

    pub(super) fn unreachable(&self, reason: &str) -> Error {
        Error::unreachable(&*self.name, reason)
    }

    pub(super) fn refused(&self, reason: impl Into<String>) -> Error {
        Error::refused(&*self.name, reason)
    }

    /// Why none of them answers.
    pub(super) async fn silent(&self, servers: &[String]) -> Error {
        let deadline = Instant::now() + DIAGNOSIS_TIMEOUT;
        let reasons = join_all(servers.iter().map(|server| examine(server, deadline))).await;
        self.unreachable(&reasons.join("; "))
    }

    /// Checks that a server takes a record: else it would close the connection, which others share, at each attempt.
    pub(super) fn check_size(what: &str, data: &[u8]) -> Result<(), Error> {
        let size = data.len();
        if size <= DATA_MAX {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "{what} is {size} bytes; ZooKeeper accepts at most {DATA_MAX} (jute.maxbuffer)"
        )))
    }

    /// Why a record could not be written.
    pub(super) fn write_error(&self, path: &str, data: &[u8], reason: Reason) -> Error {
        let size = data.len();
        if matches!(reason, Reason::ConnectionLoss) && size > DATA_USUAL {
            return self.unreachable(&format!(
                "the connection was lost while writing {size} bytes to {path}; if this keeps happening, raise \
                 jute.maxbuffer on the server"
            ));
        }
        self.error(path, reason)
    }

    /// Converts a client error about a path.
    pub(super) fn error(&self, path: &str, reason: Reason) -> Error {
        match reason {
            Reason::NoAuth if self.login.is_some() => {
                self.refused(format!("the user in the URL has no permission for {path}"))
            }
            Reason::NoAuth => self.refused(format!(
                "no permission for {path}: add an authorized user to the URL, as in zookeeper://USER:PASSWORD@HOST"
            )),
            Reason::AuthFailed => self.refused("authentication failed: check the user name and password in the URL"),
            Reason::BadArguments(what) => {
                Error::Invalid(format!("invalid ZooKeeper path {path:?}: {what}"))
            }
            Reason::QuotaExceeded | Reason::InvalidAcl | Reason::NoChildrenForEphemerals => {
                self.refused(format!("{path}: {reason}"))
            }
            Reason::Unimplemented => self.refused("the server is too old: ZooKeeper 3.5.3 or later is required"),
            // The next request finds out whether the session is over.
            other => self.unreachable(&other.to_string()),
        }
    }
}

/// Why a server gives no session.
async fn examine(server: &str, deadline: Instant) -> String {
    let closed = || {
        format!(
            "{server} closes connections immediately: this host has reached the server's maxClientCnxns limit (60 \
             by default)"
        )
    };
    let mut stream = match dial::tcp(server, deadline).await {
        Ok(stream) => stream,
        // It was closed before it could be used.
        Err(error) if error.has_kind(ErrorKind::BrokenPipe) || error.has_kind(ErrorKind::ConnectionReset) => {
            return closed();
        }
        Err(error) => return error.to_string(),
    };
    let mut answer = [0; 64];
    if timeout(CLOSING, stream.read(&mut answer)).await.is_ok() {
        return closed();
    }
    let request = async {
        stream.write_all(b"srvr").await?;
        stream.read(&mut answer).await
    };
    let length = timeout_at(deadline, request).await.map_or(0, |read| read.unwrap_or(0));
    let answer = String::from_utf8_lossy(&answer[..length]);
    if answer.contains("not currently serving") {
        format!("{server} has no quorum")
    } else if answer.starts_with("Zookeeper version") || answer.contains("not executed") {
        format!("{server} did not establish a session in time")
    } else {
        format!(
            "{server} accepts connections but does not establish sessions: it is hung, or is \
             not a ZooKeeper server"
        )
    }
}

/// `host:port` of a host that may have no port.
pub(in crate::discovery::store) fn with_port(host: &str, port: u16) -> Result<String, Error> {
    let (name, port) = match host.rsplit_once(':') {
        Some((name, given)) if !host.ends_with(']') => (name, given.parse().unwrap_or(0)),
        _ => (host, port),
    };
    let is_bare = name.contains(':') && !name.starts_with('[');
    if port == 0 || name.is_empty() || is_bare {
        return Err(Error::Invalid(format!(
            "{host:?} is not a valid address: use HOST:PORT, or [ADDRESS]:PORT for IPv6"
        )));
    }
    Ok(format!("{name}:{port}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_have_a_port() {
        for (host, expected) in [
            ("a", Some("a:2181")),
            ("a:1", Some("a:1")),
            ("[::1]", Some("[::1]:2181")),
            ("[::1]:1", Some("[::1]:1")),
            ("::1", None),
            ("a:", None),
            ("a:0", None),
            ("a:99999", None),
            (":1", None),
        ] {
            assert_eq!(with_port(host, PORT).ok().as_deref(), expected, "{host}");
        }
    }
}
