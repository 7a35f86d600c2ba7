//! An agent's certificate and CAs, as rustls needs them for connections to and from the store.

use std::path::Path;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::version::TLS13;
use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, OtherError, PeerIncompatible, ServerConfig,
    SignatureScheme,
};
use tidings_net::tls::provider;

use super::authorities::{Authorities, Distrust, Role};
use super::error::CertificateError;
use super::server::read_pair;
use super::validity::{Expiry, Validity};

/// The contents of the files at one time.
#[derive(Debug)]
pub struct AgentIdentity {
    pub authorities: Arc<Authorities>,
    /// Empty if this agent has no certificate.
    chain: Vec<CertificateDer<'static>>,
    pub client: Arc<ClientConfig>,
    /// `None` without a certificate. It accepts any chain whose key the client holds, so **verify the chain after the
    /// handshake.** That way, a rejected client learns the reason.
    pub server: Option<Arc<ServerConfig>>,
}

impl AgentIdentity {
    /// `own`: the files with the certificate and its key.
    ///
    /// # Errors
    /// Which file cannot be used, and why.
    pub fn read(ca: &Path, own: Option<(&Path, &Path)>, server_name: &str) -> Result<Self, CertificateError> {
        let name = ServerName::try_from(server_name.to_owned()).map_err(|_| {
            rustls::Error::General(format!("{server_name} is not a valid name for a certificate"))
        })?;
        let authorities = Arc::new(Authorities::read(ca, name).map_err(CertificateError::Certificate)?);
        let verifier = Arc::new(Verifier(Arc::clone(&authorities)));
        let client = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13])?;
        let client = client.dangerous().with_custom_certificate_verifier(verifier.clone());
        let (chain, mut client, server) = match own {
            None => (Vec::new(), client.with_no_client_auth(), None),
            Some((cert, key)) => {
                let (chain, private) = read_pair(cert, key)?;
                let mut server = ServerConfig::builder_with_provider(provider())
                    .with_protocol_versions(&[&TLS13])?
                    .with_client_cert_verifier(verifier)
                    .with_single_cert(chain.clone(), private.clone_key())
                    .map_err(|error| CertificateError::Mismatch {
                        cert: cert.into(),
                        key: key.into(),
                        error,
                    })?;
                server.send_tls13_tickets = 0;
                (chain.clone(), client.with_client_auth_cert(chain, private)?, Some(Arc::new(server)))
            }
        };
        // A resumed session would skip the verification.
        client.resumption = Resumption::disabled();
        Ok(AgentIdentity { authorities, chain, client: Arc::new(client), server })
    }

    /// Why peers with the same CAs and the same time reject this agent's certificate, if it has one.
    pub fn problem(&self, role: Role) -> Option<Distrust> {
        self.authorities.verify(&self.chain, role).err().filter(|it| *it != Distrust::Missing)
    }

    /// When this agent's certificate or its CA expires.
    pub fn expiry(&self, role: Role) -> Option<Expiry> {
        let own = Validity::of(&self.chain).map(Validity::expiry);
        let ca = self.authorities.validity().map(Validity::expiry_of_ca);
        self.authorities
            .verify(&self.chain, role)
            .ok()
            .or_else(|| own.into_iter().chain(ca).reduce(Expiry::earliest))
    }
}

impl PartialEq for AgentIdentity {
    fn eq(&self, other: &Self) -> bool {
        self.chain == other.chain && self.authorities.certificates().eq(other.authorities.certificates())
    }
}

#[derive(Debug)]
struct Verifier(Arc<Authorities>);

/// The methods that both of rustls's traits have.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            Err(PeerIncompatible::Tls12NotOfferedOrEnabled.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            cert: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            verify_tls13_signature(message, cert, signature, &provider().signature_verification_algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            provider().signature_verification_algorithms.supported_schemes()
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let chain: Vec<CertificateDer<'_>> = [leaf].into_iter().chain(others).cloned().collect();
        match self.0.verify(&chain, Role::Server) {
            Ok(_) => Ok(ServerCertVerified::assertion()),
            Err(distrust) => Err(rustls::CertificateError::Other(OtherError(Arc::new(distrust))).into()),
        }
    }

    verify_signatures!();
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    verify_signatures!();
}
