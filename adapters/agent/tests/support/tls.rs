//! Helpers of the `tls` tests that both programs use.

use std::fs;
use std::path::Path;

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
