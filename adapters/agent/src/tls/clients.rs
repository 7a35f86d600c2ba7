//! Verification of client certificates.

use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError as Bad, DigitallySignedStruct, DistinguishedName, RootCertStore, SignatureScheme,
};
use tidings_net::tls::{PemError, certificates, provider};

use super::CertificateError;

/// Accepts clients whose certificate is signed by a CA in a file or is itself in it:
/// `openssl req -x509` makes self-signed certificates.
#[derive(Debug)]
pub(super) struct Clients {
    known: Vec<CertificateDer<'static>>,
    usual: Arc<dyn ClientCertVerifier>,
}

impl Clients {
    /// Reads the file. Clients without a certificate are accepted too, unless one `is_required`.
    ///
    /// # Errors
    /// The file has no usable CA certificate.
    pub(super) fn of(path: &Path, is_required: bool) -> Result<Arc<Clients>, CertificateError> {
        let wrong = |error: String| {
            let reason = format!("cannot verify client certificates: {error}");
            CertificateError::Certificate(PemError::Content { path: path.to_owned(), reason })
        };
        let known = certificates(path).map_err(CertificateError::Certificate)?;
        let mut roots = RootCertStore::empty();
        for certificate in &known {
            roots.add(certificate.clone()).map_err(|error| wrong(error.to_string()))?;
        }
        let usual = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider());
        let usual = if is_required { usual } else { usual.allow_unauthenticated() };
        let usual = usual.build().map_err(|error| wrong(error.to_string()))?;
        Ok(Arc::new(Clients { known, usual }))
    }
}

impl ClientCertVerifier for Clients {
    fn client_auth_mandatory(&self) -> bool {
        self.usual.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.usual.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        cert: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        match self.usual.verify_client_cert(cert, others, now) {
            // These errors concern the issuer or the CA flag; the validity period was checked earlier.
            Err(rustls::Error::InvalidCertificate(
                Bad::UnknownIssuer | Bad::BadSignature | Bad::Other(_),
            )) if self.known.contains(cert) => Ok(ClientCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls12_signature(message, cert, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls13_signature(message, cert, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}
