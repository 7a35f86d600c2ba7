//! Helpers of the `doctor::settings` tests that both programs use.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::{CertificateParams, KeyPair};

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
