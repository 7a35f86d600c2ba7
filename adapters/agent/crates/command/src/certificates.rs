//! Creates CAs and certificates with the same contents as Consul's `tls` commands.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, PublicKeyData, SanType, SignatureAlgorithm,
    SigningKey,
};
use rustls::SignatureScheme;
use rustls::pki_types::{CertificateDer, DnsName, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, Signer};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_web::tls::authorities::{Authorities, Distrust, Role};
use tidings_net::tls::{PemError, certificates, certificates_in, private_key, private_key_in, provider};
use yasna::Tag;

/// A new certificate also works on a host whose clock is this far behind.
const BACKDATED: Duration = Duration::from_secs(5 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

static ALGORITHMS: [(SignatureScheme, &SignatureAlgorithm); 4] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, &rcgen::PKCS_ECDSA_P256_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, &rcgen::PKCS_ECDSA_P384_SHA384),
    (SignatureScheme::ED25519, &rcgen::PKCS_ED25519),
    (SignatureScheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
];

#[derive(Debug, Error)]
pub enum IssueError {
    #[error("{0:?} is not a valid DNS name")]
    Name(String),
    #[error(transparent)]
    File(#[from] PemError),
    #[error("the key does not belong to any certificate in the CA's file")]
    OtherKey,
    #[error("the new certificate {0}")]
    Unusable(#[from] Distrust),
    #[error(transparent)]
    Tls(#[from] rustls::Error),
    #[error(transparent)]
    Encoding(#[from] rcgen::Error),
}

/// A certificate and its private key, in PEM.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

pub struct NewCa {
    /// By default, one that no other CA has.
    pub common_name: Option<String>,
    pub days: u32,
    /// The domains for which it may sign. Empty allows all.
    pub permitted: Vec<String>,
    pub uri: Option<String>,
}

pub struct NewCertificate {
    pub name: String,
    pub more_names: Vec<String>,
    pub addresses: Vec<IpAddr>,
    pub days: u32,
    /// It also allows server authentication.
    pub is_for_agent: bool,
}

/// # Errors
/// It is not a DNS name.
pub fn check_name(name: &str) -> Result<DnsName<'static>, IssueError> {
    DnsName::try_from(name.to_owned())
        .ok()
        .filter(|_| !name.ends_with('.'))
        .ok_or_else(|| IssueError::Name(name.to_owned()))
}

fn params(common_name: &str, days: u32) -> CertificateParams {
    let (mut params, now) = (CertificateParams::default(), SystemTime::now());
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    (params.not_before, params.not_after) = ((now - BACKDATED).into(), (now + DAY * days).into());
    params.use_authority_key_identifier_extension = true;
    params
}

/// A key on the P-256 curve, like Consul's. rcgen's default curve depends on its version.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

impl NewCa {
    /// # Errors
    /// A name is invalid.
    pub fn create(self) -> Result<Issued, IssueError> {
        self.permitted.iter().try_for_each(|name| check_name(name.trim_start_matches('.')).map(drop))?;
        let key = new_key()?;
        let suffix: String = key.der_bytes().iter().rev().take(8).map(|byte| format!("{byte:02x}")).collect();
        let mut params = params(&self.common_name.unwrap_or(format!("Tidings Agent CA {suffix}")), self.days);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages =
            vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.subject_alt_names.extend(self.uri.map(TryInto::try_into).transpose()?.map(SanType::URI));
        params.name_constraints = (!self.permitted.is_empty()).then(|| NameConstraints {
            permitted_subtrees: self.permitted.into_iter().map(GeneralSubtree::DnsName).collect(),
            excluded_subtrees: Vec::new(),
        });
        Ok(Issued {
            certificate: params.self_signed(&key)?.pem(),
            key: sec1_pem(&key).ok_or(rcgen::Error::CouldNotParseKeyPair)?,
        })
    }
}

/// Encodes an ECDSA key as an `EC PRIVATE KEY` (RFC 5915), the only format with which Consul 1.8 can sign.
///
/// PKCS #8 wraps the same structure, but names the curve outside of it.
fn sec1_pem(key: &KeyPair) -> Option<String> {
    let split = |der: &[u8]| yasna::parse_der(der, |it| it.collect_sequence_of(|it| it.read_der())).ok();
    let [_, algorithm, wrapped]: [Vec<u8>; 3] = split(key.serialized_der())?.try_into().ok()?;
    let curve = split(&algorithm)?.pop()?;
    let unwrapped = yasna::parse_der(&wrapped, |it| it.read_bytes()).ok()?;
    let [version, private, public]: [Vec<u8>; 3] = split(&unwrapped)?.try_into().ok()?;
    let der = yasna::construct_der(|writer| {
        writer.write_sequence(|fields| {
            fields.next().write_der(&version);
            fields.next().write_der(&private);
            fields.next().write_tagged(Tag::context(0), |it| it.write_der(&curve));
            fields.next().write_der(&public);
        });
    });
    // 48 bytes fill a line of 64 characters.
    let lines: String = der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    Some(format!("-----BEGIN EC PRIVATE KEY-----\n{lines}-----END EC PRIVATE KEY-----\n"))
}

impl NewCertificate {
    /// # Errors
    /// A name or a file is invalid, or agents with this CA would reject the result.
    pub fn sign(self, ca_file: &Path, key_file: &Path) -> Result<Issued, IssueError> {
        let authorities = Authorities::read(ca_file, ServerName::DnsName(check_name(&self.name)?))?;
        let (der, issued) = self.issue(|| issuer(private_key(key_file)?, certificates(ca_file)?))?;
        authorities.verify(&[der], Role::Client)?;
        Ok(issued)
    }

    /// Signs with a CA from [`NewCa::create`].
    ///
    /// # Errors
    /// A name or the CA is invalid.
    pub fn sign_with(self, ca: &Issued) -> Result<Issued, IssueError> {
        let key = private_key_in(Path::new("CA"), ca.key.clone().into())?;
        Ok(self.issue(|| issuer(key, ca.chain()?))?.1)
    }

    fn issue(
        self,
        issuer: impl FnOnce() -> Result<Issuer<'static, CaKey>, IssueError>,
    ) -> Result<(CertificateDer<'static>, Issued), IssueError> {
        let mut params = params(&self.name, self.days);
        for name in [self.name].into_iter().chain(self.more_names) {
            check_name(name.strip_prefix("*.").unwrap_or(&name))?;
            params.subject_alt_names.push(SanType::DnsName(name.try_into()?));
        }
        params.subject_alt_names.extend(self.addresses.into_iter().map(SanType::IpAddress));
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages.extend(self.is_for_agent.then_some(ExtendedKeyUsagePurpose::ServerAuth));
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        let key = new_key()?;
        let certificate = params.signed_by(&key, &issuer()?)?;
        Ok((certificate.der().clone(), Issued { certificate: certificate.pem(), key: key.serialize_pem() }))
    }
}

fn issuer(
    key: PrivateKeyDer<'static>,
    listed: Vec<CertificateDer<'static>>,
) -> Result<Issuer<'static, CaKey>, IssueError> {
    let key = provider().key_provider.load_private_key(key)?;
    let ca =
        listed.into_iter().find(|ca| CertifiedKey::new(vec![ca.clone()], key.clone()).keys_match().is_ok());
    let signer =
        ALGORITHMS.iter().find_map(|(scheme, algorithm)| Some((key.choose_scheme(&[*scheme])?, *algorithm)));
    let ((ca, (signer, algorithm)), public) =
        ca.zip(signer).zip(key.public_key()).ok_or(IssueError::OtherKey)?;
    let public = rcgen::SubjectPublicKeyInfo::from_der(&public)?;
    Ok(Issuer::from_ca_cert_der(&ca, CaKey { signer, algorithm, public })?)
}

/// rcgen reads only PKCS #8, but Consul and OpenSSL also write older formats.
struct CaKey {
    signer: Box<dyn Signer>,
    algorithm: &'static SignatureAlgorithm,
    public: rcgen::SubjectPublicKeyInfo,
}

impl PublicKeyData for CaKey {
    fn der_bytes(&self) -> &[u8] {
        self.public.der_bytes()
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl SigningKey for CaKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}

impl Issued {
    /// # Errors
    /// The certificate is not in PEM.
    pub fn chain(&self) -> Result<Vec<CertificateDer<'static>>, PemError> {
        certificates_in(Path::new("certificate"), self.certificate.clone().into())
    }

    /// Writes both files or neither, and never replaces one. Only the owner can read the key.
    ///
    /// # Errors
    /// A file exists, or cannot be written.
    pub fn save(&self, [certificate, key]: &[String; 2]) -> Result<(), FileError> {
        create(key, &self.key, 0o600)?;
        create(certificate, &self.certificate, 0o644).inspect_err(|_| _ = fs::remove_file(key))
    }
}

fn create(path: &str, text: &str, mode: u32) -> Result<(), FileError> {
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    let mut file = file.map_err(|error| FileError::new("create", path, error))?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.inspect_err(|_| _ = fs::remove_file(path)).map_err(|error| FileError::new("write", path, error))
}
