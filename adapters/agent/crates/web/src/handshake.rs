//! The TLS handshake, and whether its result still holds after a reload.

use std::future::pending;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::HandshakeKind;
use rustls::pki_types::CertificateDer;
use tidings_agent_runtime::log::{Level, RateLimitedLog};
use tidings_net::tls::Connection;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

use crate::tls::{Loaded, rejection_reason};

/// The TLS state of one connection.
pub(super) struct Tls {
    settings: watch::Receiver<Arc<Loaded>>,
    log: RateLimitedLog,
    from: IpAddr,
    /// The client's certificate, followed by its intermediate CAs.
    chain: Vec<CertificateDer<'static>>,
}

impl Tls {
    pub(super) const fn new(
        settings: watch::Receiver<Arc<Loaded>>,
        log: RateLimitedLog,
        from: IpAddr,
    ) -> Tls {
        Tls { settings, log, from, chain: Vec::new() }
    }

    /// Performs the handshake. Returns `None` on failure or timeout.
    pub(super) async fn accept(&mut self, stream: Connection, timeout: Duration) -> Option<Connection> {
        let settings = Arc::clone(&self.settings.borrow_and_update());
        let accepted =
            tokio::time::timeout(timeout, TlsAcceptor::from(settings.config()).accept(stream)).await.ok()?;
        let stream = match accepted {
            Ok(stream) => stream,
            Err(error) => {
                self.log_rejection("Rejected", error.get_ref()?.downcast_ref()?);
                return None;
            }
        };
        let session = stream.get_ref().1;
        self.chain = session.peer_certificates().unwrap_or_default().to_vec();
        // A resumed session skips the verification, and a certificate may have expired since its first handshake.
        if session.handshake_kind() == Some(HandshakeKind::Resumed) {
            settings
                .check_client(&self.chain)
                .inspect_err(|error| self.log_rejection("Rejected", error))
                .ok()?;
        }
        Some(Box::new(stream))
    }

    /// Whether the client has presented a trusted certificate.
    pub(super) const fn is_certified(&self) -> bool {
        !self.chain.is_empty()
    }

    /// Waits until a reload no longer admits the client.
    pub(super) async fn revoked(&mut self) {
        while self.settings.changed().await.is_ok() {
            let settings = Arc::clone(&self.settings.borrow_and_update());
            if let Err(error) = settings.check_client(&self.chain) {
                return self.log_rejection("Disconnected", &error);
            }
        }
        pending().await
    }

    fn log_rejection(&self, action: &str, error: &rustls::Error) {
        if let Some(reason) = rejection_reason(error) {
            self.log.write(Level::Warn, format_args!("{action} the HTTPS client {}: {reason}", self.from));
        }
    }
}
