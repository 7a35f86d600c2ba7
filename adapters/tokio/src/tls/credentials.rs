//! A member's certificate and the CAs that it trusts, which can be replaced while it runs.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwap;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tidings_net::tls::{certificates_in, private_key_in, provider};
use tokio::sync::Notify;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::mutex::lock;

/// How long a connection can outlast its peer's certificate.
const VERIFY_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct Credentials {
    certificate: CertificateDer<'static>,
    verifier: Arc<dyn ClientCertVerifier>,
    pub(super) connector: TlsConnector,
    pub(super) acceptor: TlsAcceptor,
}

fn invalid(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, reason.to_string())
}

impl Credentials {
    pub(super) fn from_pem(ca: &[u8], chain: &[u8], key: &[u8]) -> io::Result<Self> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates_in(Path::new("the CA"), ca.into()).map_err(invalid)? {
            roots.add(certificate).map_err(|error| invalid(format!("the CA: {error}")))?;
        }
        let chain = certificates_in(Path::new("the certificate"), chain.into()).map_err(invalid)?;
        let key = private_key_in(Path::new("the key"), key.into()).map_err(invalid)?;
        let unusable = |error| match error {
            rustls::Error::InconsistentKeys(_) => invalid("the key does not belong to the certificate"),
            error => invalid(format!("the certificate: {error}")),
        };

        let roots = Arc::new(roots);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider())
            .build()
            .map_err(invalid)?;
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(invalid)?
            .with_client_cert_verifier(verifier.clone())
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(unusable)?;
        // A resumed session would skip the check that the certificate has not expired.
        server.send_tls13_tickets = 0;
        let certificate = chain[0].clone();
        check_own(&chain, &roots, &*verifier).map_err(|error| {
            invalid(format!("members with this CA would reject the certificate: {error}"))
        })?;
        let client = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(invalid)?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)
            .map_err(unusable)?;
        Ok(Credentials {
            certificate,
            verifier,
            connector: Arc::new(client).into(),
            acceptor: Arc::new(server).into(),
        })
    }

    /// Every member is also a client, so this applies to both ends of a connection.
    fn verify(&self, chain: &[CertificateDer<'_>]) -> io::Result<()> {
        let (certificate, intermediates) = chain.split_first().ok_or(io::ErrorKind::PermissionDenied)?;
        let verified = self.verifier.verify_client_cert(certificate, intermediates, UnixTime::now());
        verified.map(drop).map_err(|error| io::Error::new(io::ErrorKind::PermissionDenied, error))
    }
}

/// Verifies a member's own certificate in both roles, so that a bad renewal fails instead of isolating the member.
fn check_own(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    verifier: &dyn ClientCertVerifier,
) -> Result<(), rustls::Error> {
    let (certificate, intermediates) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
    let (now, algorithms) = (UnixTime::now(), provider().signature_verification_algorithms.all);
    verifier.verify_client_cert(certificate, intermediates, now)?;
    verify_server_cert_signed_by_trust_anchor(&certificate.try_into()?, roots, intermediates, now, algorithms)
}

pub(super) struct CurrentCredentials {
    current: ArcSwap<Credentials>,
    /// The advertised addresses, which every certificate must cover.
    addresses: Mutex<BTreeSet<IpAddr>>,
    replaced: Notify,
}

impl CurrentCredentials {
    pub(super) fn new(credentials: Credentials) -> Self {
        CurrentCredentials {
            current: ArcSwap::from_pointee(credentials),
            addresses: Mutex::default(),
            replaced: Notify::new(),
        }
    }

    pub(super) fn get(&self) -> Arc<Credentials> {
        self.current.load_full()
    }

    /// Checks that this certificate and all later ones cover an address.
    pub(super) fn require(&self, ip: IpAddr) -> io::Result<()> {
        let mut addresses = lock(&self.addresses);
        check_covers(&self.get().certificate, ip)?;
        addresses.insert(ip);
        Ok(())
    }

    pub(super) fn replace(&self, credentials: Credentials) -> io::Result<()> {
        let addresses = lock(&self.addresses);
        addresses.iter().try_for_each(|ip| check_covers(&credentials.certificate, *ip))?;
        self.current.store(Arc::new(credentials));
        self.replaced.notify_waiters();
        Ok(())
    }

    /// Serves a connection until its peer's certificate expires, or its CA is removed.
    pub(super) async fn while_trusted(
        &self,
        chain: Vec<CertificateDer<'static>>,
        serve: impl Future<Output = io::Result<()>>,
    ) -> io::Result<()> {
        let watch = async {
            loop {
                let replaced = self.replaced.notified();
                // Also at the start, because the CAs may have changed during the handshake.
                self.get().verify(&chain)?;
                let _ = tokio::time::timeout(VERIFY_INTERVAL, replaced).await;
            }
        };
        tokio::select! {
            biased;
            distrusted = watch => distrusted,
            result = serve => result,
        }
    }
}

pub(super) fn check_covers(certificate: &CertificateDer<'_>, ip: IpAddr) -> io::Result<()> {
    ParsedCertificate::try_from(certificate)
        .and_then(|parsed| rustls::client::verify_server_name(&parsed, &ip.into()))
        .map_err(|_| {
            let message =
                format!("the certificate does not cover {ip}; add it as a subject alternative name");
            io::Error::new(io::ErrorKind::PermissionDenied, message)
        })
}
