//! Runs a node over mutual TLS on one TCP port, without UDP.
#![expect(clippy::disallowed_methods, reason = "this transport uses real sockets, so it cannot be simulated")]

mod credentials;
mod datagrams;
mod handshake;
mod listener;
mod stream;
mod transport;

use std::net::SocketAddr;
use std::sync::Arc;
use std::{fmt, io};

use tidings_core::{Actor, Config};

use self::credentials::{Credentials, CurrentCredentials};
use self::transport::{Endpoint, Transport};
use crate::on_tokio::Tokio;
use crate::{ActorHandle, Events, Handle, Options, SpawnError};

type OnError = Arc<dyn Fn(SocketAddr, io::Error) + Send + Sync>;

/// Starts members that send all their traffic over mutual TLS 1.3, on one TCP port. Requires the `tls` feature.
///
/// Each member needs a certificate that lists its advertised IP address, and is valid for both clients and servers.
///
/// ```no_run
/// use std::fs::read;
/// use tidings_core::Config;
/// use tidings_tokio::{Options, Tls};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let tls = Tls::from_pem(read("ca.pem")?, read("a.pem")?, read("a.key")?)?;
/// let (node, events) = tls.spawn(Config::lan("a", "10.0.0.1:7946".parse()?), Options::default())?;
/// # Ok(())
/// # }
/// ```
///
/// All members must use this transport, so they cannot join agents or Serf members. Any holder of a certificate is a
/// full member, so use a dedicated CA. The crate's README lists the other limits.
#[derive(Clone)]
pub struct Tls {
    credentials: Arc<CurrentCredentials>,
    on_error: OnError,
}

impl Tls {
    /// Loads the contents of three PEM files. `ca` holds one or more trusted CAs. `certificate` holds the member's
    /// certificate, followed by any intermediates.
    ///
    /// # Errors
    /// Fails if an argument cannot be parsed, or if the key does not belong to the certificate. It also fails if peers would
    /// reject the certificate, for example because it has expired or none of the CAs has issued it.
    pub fn from_pem(
        ca: impl AsRef<[u8]>,
        certificate: impl AsRef<[u8]>,
        key: impl AsRef<[u8]>,
    ) -> io::Result<Tls> {
        let credentials = Credentials::from_pem(ca.as_ref(), certificate.as_ref(), key.as_ref())?;
        let on_error = Arc::new(|_peer: SocketAddr, _error: io::Error| {
            #[cfg(feature = "tracing")]
            tracing::debug!(peer = %_peer, error = %_error, "a TLS connection has failed");
        });
        Ok(Tls { credentials: Arc::new(CurrentCredentials::new(credentials)), on_error })
    }

    /// Sets a callback for the connection errors that no call returns, such as a peer's rejected certificate. Anyone who
    /// can reach the port can trigger it, so keep it cheap.
    #[must_use]
    pub fn on_error(self, callback: impl Fn(SocketAddr, io::Error) + Send + Sync + 'static) -> Tls {
        Tls { on_error: Arc::new(callback), ..self }
    }

    /// Replaces the CAs, the certificate and the key of all nodes that this value and its clones have started.
    /// Connections stay open, unless the new CAs do not trust the peer.
    ///
    /// To replace a CA, reload all members three times: with both CAs, with new certificates, and with only the new CA.
    ///
    /// # Errors
    /// Fails like [`from_pem`](Self::from_pem), and if the certificate lacks the address of a node. Nothing changes then.
    pub fn reload(
        &self,
        ca: impl AsRef<[u8]>,
        certificate: impl AsRef<[u8]>,
        key: impl AsRef<[u8]>,
    ) -> io::Result<()> {
        self.credentials.replace(Credentials::from_pem(ca.as_ref(), certificate.as_ref(), key.as_ref())?)
    }

    /// Starts a node, like [`spawn_with_events`](crate::spawn_with_events).
    ///
    /// # Errors
    /// See [`SpawnError`]. [`SpawnError::Socket`] also means that the certificate lacks the advertised IP address.
    pub fn spawn(&self, config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
        let transport = self.transport(&config, config.requests.enabled || options.requests.is_some())?;
        let (node, events, task) = crate::node(config, options, transport.clone())?;
        self.run(&transport, &node, task).map(|()| (node, events))
    }

    /// Starts a node with an actor, like [`spawn_actor`](crate::spawn_actor).
    ///
    /// # Errors
    /// The errors of [`spawn`](Self::spawn) and of [`spawn_actor`](crate::spawn_actor).
    pub fn spawn_actor<A: Actor>(
        &self,
        config: Config,
        options: Options,
        actor: A,
    ) -> Result<ActorHandle<A>, SpawnError> {
        let transport = self.transport(&config, true)?;
        let (node, _, task) = crate::actor(config, options, transport.clone(), actor)?;
        self.run(&transport, &node, task).map(|()| node)
    }

    fn transport(&self, config: &Config, has_requests: bool) -> Result<Transport, SpawnError> {
        Tokio::current().ok_or(SpawnError::NoRuntime)?;
        Ok(Transport(Arc::new(Endpoint::new(self, config, has_requests))))
    }

    fn run(
        &self,
        transport: &Transport,
        node: &Handle,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> Result<(), SpawnError> {
        let advertised = transport.0.advertised.get_or_init(|| node.advertised());
        self.credentials.require(advertised.ip()).map_err(SpawnError::Socket)?;
        tokio::spawn(task);
        Ok(())
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}
