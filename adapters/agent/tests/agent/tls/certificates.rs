//! Certificates and keys for the tests of all features.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};

/// Writes a new self-signed certificate for the loopback, and its key.
pub(crate) fn make(dir: &Path, name: &str) {
    let made = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
    fs::write(dir.join(format!("{name}.crt")), made.cert.pem()).unwrap();
    fs::write(dir.join(format!("{name}.key")), made.signing_key.serialize_pem()).unwrap();
}

/// Takes a certificate into use.
pub(crate) fn install(dir: &Path, name: &str) {
    for kind in ["crt", "key"] {
        fs::copy(dir.join(format!("{name}.{kind}")), dir.join(format!("server.{kind}"))).unwrap();
    }
}

/// Writes an authority of this name, and a certificate that it vouches for.
pub(crate) fn make_client(dir: &Path, name: &str) {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().unwrap();
    fs::write(dir.join(format!("{name}-ca.crt")), params.self_signed(&key).unwrap().pem()).unwrap();
    let authority = Issuer::new(params, key);
    let key = KeyPair::generate().unwrap();
    let client = CertificateParams::new([name.to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
    fs::write(dir.join(format!("{name}.pem")), client.pem() + &key.serialize_pem()).unwrap();
}

/// A certificate and its key, in PEM.
pub(crate) fn version_1_certificate() -> (String, String) {
    // rcgen cannot issue one, so this removes the version from a certificate without extensions.
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::default().self_signed(&key).unwrap();
    let split = |der: &[u8]| yasna::parse_der(der, |it| it.collect_sequence_of(|it| it.read_der())).unwrap();
    let join = |parts: &[Vec<u8>]| {
        yasna::construct_der(|it| {
            it.write_sequence(|it| parts.iter().for_each(|part| it.next().write_der(part)))
        })
    };
    let mut parts = split(certificate.der());
    parts[0] = join(&split(&parts[0])[1..7]);
    let pem = format!(
        "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
        BASE64_STANDARD.encode(join(&parts))
    );
    (pem, key.serialize_pem())
}
