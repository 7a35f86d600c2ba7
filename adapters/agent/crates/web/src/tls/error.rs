//! Why files with certificates and keys cannot be used.

use std::path::PathBuf;

use thiserror::Error;
use tidings_net::tls::PemError;

/// Why a certificate and its key cannot be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CertificateError {
    /// The file with the certificate cannot be used.
    #[error("Invalid certificate file: {0}")]
    Certificate(PemError),
    /// The file with the key cannot be used.
    #[error("Invalid key file: {0}")]
    Key(PemError),
    /// The key is that of another certificate.
    #[error("The certificate in {} does not match the key in {}: {error}", cert.display(), key.display())]
    Mismatch {
        /// The file with the certificate.
        cert: PathBuf,
        /// The file with the key.
        key: PathBuf,
        /// The underlying error.
        error: rustls::Error,
    },
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] rustls::Error),
    /// The certificate in this file has X.509 version 1.
    #[error(
        "The certificate in {} has X.509 version 1, which is not supported, and cannot list the names that clients \
         verify. Issue it again with a subjectAltName extension. With `openssl x509 -req`, pass -extfile with a file \
         that contains subjectAltName=DNS:HOSTNAME",
        .0.display()
    )]
    Version1(PathBuf),
}
