//! TLS clients: certificate verification and the handshake.

use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, InvalidMessage, RootCertStore, SignatureScheme,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::{Connection, certificates, private_key, provider};

/// Which server certificates are accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust<'a> {
    /// Those signed by a CA of the system: from `SSL_CERT_FILE`, or else from the Windows certificate store or one of the
    /// usual bundles on Unix.
    System,
    /// The same, where the certificate must be for this name and not for that of the address.
    Named(&'a str),
    /// Those signed by a CA in this PEM file.
    File(&'a Path),
    /// Any certificate, without verification.
    Anybody,
}

/// A client certificate.
#[derive(Clone, Copy, Debug)]
pub struct Identity<'a> {
    /// PEM file with the certificate, followed by its chain.
    pub cert: &'a Path,
    /// PEM file with the certificate's key.
    pub key: &'a Path,
}

/// The TLS settings of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Security {
    /// PEM file of the authorities to trust, or a directory of such files; `None`: the system's.
    pub ca: Option<PathBuf>,
    /// PEM files with the client certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

impl Security {
    /// Performs the TLS handshake with `host`; `protocol` is offered by ALPN, unless it is empty.
    ///
    /// # Errors
    /// As for [`connect_as`].
    pub async fn connect(
        &self,
        stream: TcpStream,
        host: &str,
        protocol: &[u8],
    ) -> Result<Connection, String> {
        let trust = self.ca.as_deref().map_or(Trust::System, Trust::File);
        let identity = self.identity.as_ref().map(|(cert, key)| Identity { cert, key });
        connect_as(stream, host, trust, identity, protocol).await
    }
}

/// Performs the TLS handshake with `host`; `protocol` is offered by ALPN.
///
/// # Errors
/// No CA can be loaded, or the server's certificate is rejected.
pub async fn connect(
    stream: TcpStream,
    host: &str,
    trust: Trust<'_>,
    protocol: &[u8],
) -> Result<Connection, String> {
    connect_as(stream, host, trust, None, protocol).await
}

/// Like [`connect`], with a client certificate.
///
/// # Errors
/// As for [`connect`]; or the client certificate cannot be used.
pub async fn connect_as(
    stream: TcpStream,
    host: &str,
    trust: Trust<'_>,
    identity: Option<Identity<'_>>,
    protocol: &[u8],
) -> Result<Connection, String> {
    connect_with(stream, host, trust, None, identity, protocol).await
}

/// `given` replaces the CAs of `trust`.
pub(crate) async fn connect_with(
    stream: TcpStream,
    host: &str,
    trust: Trust<'_>,
    given: Option<Arc<RootCertStore>>,
    identity: Option<Identity<'_>>,
    protocol: &[u8],
) -> Result<Connection, String> {
    let mut config = config(trust, given, identity)?;
    config.alpn_protocols = if protocol.is_empty() { Vec::new() } else { vec![protocol.to_vec()] };
    let host = if let Trust::Named(name) = trust { name } else { host };
    let host = host.trim_start_matches('[').trim_end_matches(']').trim_end_matches('.');
    let name = match (ServerName::try_from(host.to_owned()), trust) {
        (Ok(name), _) => name,
        // The name does not matter, and an IP address is not sent as SNI.
        (Err(_), Trust::Anybody) => ServerName::IpAddress(Ipv4Addr::UNSPECIFIED.into()),
        (Err(_), _) => return Err(format!("tls: {host:?} is not a valid host name")),
    };
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    Ok(Box::new(stream.map_err(|error| failure(&error))?))
}

/// Describes a failed handshake.
fn failure(error: &io::Error) -> String {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    match inner {
        Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "tls: the server does not speak TLS".to_owned()
        }
        Some(rustls::Error::InvalidCertificate(why)) => {
            let why = distrust(why)
                .map_or_else(|| error.to_string(), |why| format!("invalid peer certificate: {why}"));
            format!("tls: {why}")
        }
        _ => format!("tls: {error}"),
    }
}

/// Explains certificate errors for which rustls has no readable text.
fn distrust(error: &CertificateError) -> Option<&'static str> {
    match error {
        CertificateError::UnknownIssuer => {
            Some("its issuer is not trusted; add the issuer to the trusted CA certificates")
        }
        CertificateError::BadSignature => {
            Some("a signature is invalid, or was made with an RSA key shorter than 2048 bits")
        }
        CertificateError::Other(other) => match other.0.to_string().as_str() {
            "CaUsedAsEndEntity" => {
                Some("it is self-signed and not trusted; add it to the trusted CA certificates")
            }
            "UnsupportedCertVersion" => {
                Some("X.509 version 1 is not supported; reissue the certificate as version 3")
            }
            _ => None,
        },
        _ => None,
    }
}

fn config(
    trust: Trust<'_>,
    given: Option<Arc<RootCertStore>>,
    identity: Option<Identity<'_>>,
) -> Result<ClientConfig, String> {
    let provider = provider();
    let builder = ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| error.to_string())?;
    let verifier: Arc<dyn ServerCertVerifier> = match (trust, given) {
        (_, Some(roots)) => Arc::new(Verifier::new(roots, provider)?),
        (Trust::Anybody, _) => Arc::new(NoVerifier),
        (Trust::File(path), _) => Arc::new(Verifier::new(Arc::new(roots(path)?), provider)?),
        (Trust::System | Trust::Named(_), _) => Arc::new(Verifier::new(system_roots()?, provider)?),
    };
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let Some(Identity { cert, key }) = identity else { return Ok(builder.with_no_client_auth()) };
    let chain = certificates(cert).map_err(|error| format!("tls: {error}"))?;
    let private = private_key(key).map_err(|error| format!("tls: {error}"))?;
    builder.with_client_auth_cert(chain, private).map_err(|error| {
        let (cert, key) = (cert.display(), key.display());
        format!("tls: the certificate in {cert} does not match the key in {key}: {error}")
    })
}

/// The system's CAs, read once because health probes are frequent.
fn system_roots() -> Result<Arc<RootCertStore>, String> {
    static ROOTS: OnceLock<Result<Arc<RootCertStore>, String>> = OnceLock::new();
    let find = || match std::env::var_os("SSL_CERT_FILE").filter(|path| !path.is_empty()) {
        Some(path) => roots(Path::new(&path)),
        None => installed_roots(),
    };
    ROOTS.get_or_init(|| find().map(Arc::new)).clone()
}

/// Reads the first CA bundle that exists. The last path is the one on macOS and the BSDs.
#[cfg(not(windows))]
fn installed_roots() -> Result<RootCertStore, String> {
    const BUNDLES: [&str; 4] = [
        "/etc/ssl/certs/ca-certificates.crt",
        "/etc/pki/tls/certs/ca-bundle.crt",
        "/etc/ssl/ca-bundle.pem",
        "/etc/ssl/cert.pem",
    ];
    let bundle = BUNDLES.into_iter().map(Path::new).find(|path| path.exists());
    roots(bundle.ok_or_else(|| {
        format!(
            "tls: no CA certificates found: none of {} exists, and SSL_CERT_FILE is not set",
            BUNDLES.join(", ")
        )
    })?)
}

#[cfg(windows)]
fn installed_roots() -> Result<RootCertStore, String> {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if store.is_empty() {
        return Err(
            "tls: no CA certificates found in the Windows certificate store, and SSL_CERT_FILE is not set"
                .into(),
        );
    }
    Ok(store)
}

fn roots(path: &Path) -> Result<RootCertStore, String> {
    let mut store = RootCertStore::empty();
    let found = match std::fs::read_dir(path) {
        // Keys and other files may share a directory with the certificates.
        Ok(files) => files
            .flatten()
            .filter(|it| it.path().is_file())
            .flat_map(|it| certificates(&it.path()))
            .flatten()
            .collect(),
        Err(_) => certificates(path).map_err(|error| format!("tls: {error}"))?,
    };
    // System bundles hold old certificates that cannot be parsed any more.
    let (good, _) = store.add_parsable_certificates(found);
    if good == 0 {
        Err(format!(
            "tls: {}: the {} contains no usable CA certificate",
            path.display(),
            if path.is_dir() { "directory" } else { "file" }
        ))
    } else {
        Ok(store)
    }
}

/// Accepts certificates that a trusted CA signed, and those that are themselves trusted: `openssl req -x509` marks
/// self-signed server certificates as CAs.
#[derive(Debug)]
struct Verifier {
    roots: Arc<RootCertStore>,
    usual: Arc<WebPkiServerVerifier>,
}

impl Verifier {
    fn new(roots: Arc<RootCertStore>, provider: Arc<CryptoProvider>) -> Result<Verifier, String> {
        let usual = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider).build();
        Ok(Verifier { roots, usual: usual.map_err(|error| error.to_string())? })
    }

    /// Whether this is one of the trusted certificates, by key and subject.
    fn trusts(&self, cert: &CertificateDer<'_>) -> bool {
        let mut own = RootCertStore::empty();
        own.add(cert.clone().into_owned()).is_ok() && own.roots.iter().all(|it| self.roots.roots.contains(it))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        cert: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verified = self.usual.verify_server_cert(cert, others, name, ocsp, now);
        // Errors about issuer or usage; the validity period was checked before them.
        let is_about_issuer = match &verified {
            Err(rustls::Error::InvalidCertificate(error)) => {
                use CertificateError::{BadSignature, Other, UnknownIssuer};
                matches!(error, UnknownIssuer | BadSignature | Other(_))
            }
            _ => false,
        };
        if is_about_issuer && self.trusts(cert) {
            verify_server_name(&ParsedCertificate::try_from(cert)?, name)?;
            return Ok(ServerCertVerified::assertion());
        }
        verified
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

/// Accepts any certificate, including old versions and weak keys.
#[derive(Debug)]
struct NoVerifier;

impl ServerCertVerifier for NoVerifier {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        use SignatureScheme::*;
        vec![
            ECDSA_NISTP256_SHA256,
            ECDSA_NISTP384_SHA384,
            ECDSA_NISTP521_SHA512,
            ED25519,
            ED448,
            RSA_PSS_SHA256,
            RSA_PSS_SHA384,
            RSA_PSS_SHA512,
            RSA_PKCS1_SHA256,
            RSA_PKCS1_SHA384,
            RSA_PKCS1_SHA512,
            RSA_PKCS1_SHA1,
            ECDSA_SHA1_Legacy,
        ]
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};
    use rustls::pki_types::PrivateKeyDer;
    use rustls::server::ServerConfig;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;

    /// Connects to a server on `localhost` that presents this certificate.
    async fn met(cert: &rcgen::Certificate, key: &KeyPair, trust: Trust<'_>) -> Result<(), String> {
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let config =
            ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
        let config = config.with_no_client_auth().with_single_cert(vec![cert.der().clone()], key).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();
        let served =
            tokio::spawn(async move { TlsAcceptor::from(Arc::new(config)).accept(server).await.is_ok() });
        let met = connect(stream, "localhost", trust, b"http/1.1").await;
        let _ = served.await;
        met.map(drop)
    }

    #[tokio::test]
    async fn a_certificate_that_is_trusted_itself_is_good() {
        let dir = tempfile::tempdir().unwrap();
        let trusted = |cert: &rcgen::Certificate| {
            let path = dir.path().join("trusted.pem");
            std::fs::write(&path, cert.pem()).unwrap();
            path
        };
        let params = |host: &str, ca: bool| {
            let mut params = CertificateParams::new(vec![host.to_owned()]).unwrap();
            // As `openssl req -x509` makes them.
            params.is_ca = if ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::NoCa };
            params
        };
        let key = KeyPair::generate().unwrap();
        let own = params("localhost", true).self_signed(&key).unwrap();
        let path = trusted(&own);
        assert_eq!(met(&own, &key, Trust::File(&path)).await, Ok(()));
        // Another's key under the same name, and another name under the same key.
        let other_key = KeyPair::generate().unwrap();
        let forged = params("localhost", true).self_signed(&other_key).unwrap();
        let error = met(&forged, &other_key, Trust::File(&path)).await.unwrap_err();
        assert!(error.starts_with("tls: invalid peer certificate: it is self-signed"), "{error}");
        assert_eq!(met(&forged, &other_key, Trust::Anybody).await, Ok(()));
        let elsewhere = params("elsewhere", true).self_signed(&key).unwrap();
        let path = trusted(&elsewhere);
        let error = met(&elsewhere, &key, Trust::File(&path)).await.unwrap_err();
        assert!(error.contains("not valid for name"), "{error}");
        // Signed by an unknown CA.
        let issuer = Issuer::new(params("ca", true), other_key);
        let signed = params("localhost", false).signed_by(&key, &issuer).unwrap();
        let path = trusted(&signed);
        assert_eq!(met(&signed, &key, Trust::File(&path)).await, Ok(()));
        let mut old = params("localhost", true);
        old.not_after = date_time_ymd(2001, 1, 1);
        let old = old.self_signed(&key).unwrap();
        let path = trusted(&old);
        let error = met(&old, &key, Trust::File(&path)).await.unwrap_err();
        assert!(error.contains("expired"), "{error}");
        assert_eq!(met(&old, &key, Trust::Anybody).await, Ok(()));
    }
}
