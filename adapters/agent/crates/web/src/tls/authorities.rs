//! Verifies the certificates of agents against the cluster's CAs.
//!
//! As in Consul, only the name in a certificate makes an agent a server. Clients' certificates allow server
//! authentication too, for their HTTPS port.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError as Bad, RootCertStore};
use thiserror::Error;
use tidings_agent_runtime::util::errors::FileError;
use tidings_net::tls::{PemError, certificates, provider};

use super::algorithms::explain;
use super::profile::Profile;
use super::validity::{Expiry, Validity};

/// Maximum length of a chain, and number of listed CAs that it is verified against.
const CHAIN_MAX: usize = 8;

/// What a certificate must prove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Server,
    Client,
}

/// Why a certificate is rejected. The text follows "the certificate".
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Distrust {
    #[error("is missing")]
    Missing,
    #[error("is not signed by a CA in 'store_tls_ca_file'")]
    Ca,
    #[error("is not for the name {0}")]
    Name(String),
    #[error("{0}, or the clock is wrong")]
    Clock(String),
    #[error("is unusable: {0}")]
    Other(String),
}

#[derive(Debug)]
pub struct Authorities {
    listed: Vec<Authority>,
    server_name: ServerName<'static>,
}

#[derive(Debug)]
struct Authority {
    certificate: CertificateDer<'static>,
    profile: Profile,
    roots: Arc<RootCertStore>,
    clients: Arc<dyn ClientCertVerifier>,
}

impl Authorities {
    /// Reads a file, or all files in a directory.
    ///
    /// # Errors
    /// There is no CA, or a file cannot be used.
    pub fn read(path: &Path, server_name: ServerName<'static>) -> Result<Authorities, PemError> {
        let mut listed = Vec::new();
        for path in files(path)? {
            for certificate in certificates(&path)? {
                let invalid = || PemError::Content {
                    path: path.clone(),
                    reason: "cannot parse a certificate".to_owned(),
                };
                listed.push(Authority::new(certificate).ok_or_else(invalid)?);
            }
        }
        // rustls would let any listed certificate sign others.
        listed.retain(|it| it.profile.is_ca);
        if listed.is_empty() {
            let reason =
                "no CA certificate found; a CA needs CA:TRUE and the key usage keyCertSign".to_owned();
            return Err(PemError::Content { path: path.to_owned(), reason });
        }
        Ok(Authorities { listed, server_name })
    }

    pub fn server_name(&self) -> &ServerName<'static> {
        &self.server_name
    }

    pub(super) fn certificates(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.listed.iter().map(|it| &it.certificate)
    }

    /// The period of the CA that expires last.
    pub(super) fn validity(&self) -> Option<Validity> {
        self.listed.iter().map(|it| it.profile.validity).max_by_key(|it| it.not_after)
    }

    /// Returns when the chain or its CA expires. It does not check that the peer has the private key.
    ///
    /// # Errors
    /// Why the chain does not prove this role now.
    pub fn verify(&self, chain: &[CertificateDer<'_>], role: Role) -> Result<Expiry, Distrust> {
        let (chain, now) = (&chain[..chain.len().min(CHAIN_MAX)], UnixTime::now());
        let (leaf, others) = chain.split_first().ok_or(Distrust::Missing)?;
        let own = Profile::of(leaf).ok_or_else(|| Distrust::Other("it cannot be parsed".to_owned()))?;
        if own.is_version_1 {
            return Err(Distrust::Other(
                "it has X.509 version 1; issue it again with a subjectAltName".to_owned(),
            ));
        }
        if own.is_ca {
            return Err(Distrust::Other(
                "it is a CA; issue it again with basicConstraints=CA:FALSE".to_owned(),
            ));
        }
        own.validity.check(now).map_err(|period| Distrust::Clock(period.to_string()))?;
        let profiles: Vec<Profile> = others.iter().filter_map(|it| Profile::of(it)).chain([own]).collect();
        let issuers =
            self.listed.iter().filter(|ca| profiles.iter().any(|it| it.issuer == ca.profile.subject));
        // A renewed CA may be listed together with its expired certificate.
        let results = issuers.take(CHAIN_MAX).map(|ca| ca.verify(leaf, others, role, now));
        let best = results.max_by_key(|result| (result.clone().ok(), *result != Err(Distrust::Ca)));
        let expiry = best.unwrap_or(Err(Distrust::Ca))?;
        if role == Role::Server {
            verify_server_name(&leaf.try_into()?, &self.server_name)
                .map_err(|_| Distrust::Name(self.server_name.to_str().into_owned()))?;
        }
        Ok(profiles.iter().map(|it| it.validity.expiry()).fold(expiry, Expiry::earliest))
    }
}

impl Authority {
    fn new(certificate: CertificateDer<'static>) -> Option<Authority> {
        let mut roots = RootCertStore::empty();
        roots.add(certificate.clone()).ok()?;
        let roots = Arc::new(roots);
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider()).build().ok()?;
        Some(Authority { profile: Profile::of(&certificate)?, certificate, roots, clients })
    }

    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<Expiry, Distrust> {
        if self.profile.has_p521_key {
            let reason = "its CA has a P-521 key, which is not supported; use P-256, P-384, Ed25519 or RSA";
            return Err(Distrust::Other(reason.to_owned()));
        }
        let others = &self.profile.intermediates(leaf, others);
        let algorithms = provider().signature_verification_algorithms.all;
        let is_allowed = match role {
            Role::Server => {
                verify_server_cert_signed_by_trust_anchor(
                    &leaf.try_into()?,
                    &self.roots,
                    others,
                    now,
                    algorithms,
                )?;
                self.profile.allows_servers
            }
            Role::Client => {
                self.clients.verify_client_cert(leaf, others, now).map(|_| self.profile.allows_clients)?
            }
        };
        if !is_allowed {
            return Err(Distrust::Other("the extended key usage of its CA excludes this role".to_owned()));
        }
        self.profile
            .validity
            .check(now)
            .map_err(|period| Distrust::Clock(format!("has a CA that {period}")))?;
        Ok(self.profile.validity.expiry_of_ca())
    }
}

impl From<rustls::Error> for Distrust {
    fn from(error: rustls::Error) -> Distrust {
        match error {
            rustls::Error::InvalidCertificate(cause) => match cause {
                Bad::UnknownIssuer | Bad::BadSignature => Distrust::Ca,
                Bad::ExpiredContext { .. } | Bad::NotValidYetContext { .. } => {
                    Distrust::Clock("has an intermediate CA that is not valid now".to_owned())
                }
                Bad::Other(other) => {
                    other.0.downcast_ref().cloned().unwrap_or_else(|| Distrust::Other(other.to_string()))
                }
                other => Distrust::Other(explain(&other)),
            },
            other => Distrust::Other(other.to_string()),
        }
    }
}

fn files(path: &Path) -> Result<Vec<PathBuf>, FileError> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = path.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut files: Vec<PathBuf> = entries.map_err(|error| FileError::new("open", path, error))?;
    files.retain(|file| !file.is_dir());
    files.sort();
    Ok(files)
}
