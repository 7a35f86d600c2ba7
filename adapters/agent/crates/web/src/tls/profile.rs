//! What a certificate may be used for. rustls checks this for the certificates that a peer presents, but not for the
//! trusted ones.

use yasna::models::TaggedDerValue;
use yasna::tags::{TAG_BOOLEAN, TAG_INTEGER};

use super::der::{Fields, elements, sequence};
use super::validity::Validity;

// Object identifiers, in their encoded form.
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 0x13];
const KEY_USAGE: &[u8] = &[0x55, 0x1d, 0x0f];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 0x25];
const ANY_PURPOSE: &[u8] = &[0x55, 0x1d, 0x25, 0x00];
const SERVER_AUTH: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x01];
const CLIENT_AUTH: &[u8] = &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x02];
const P521: &[u8] = &[0x2b, 0x81, 0x04, 0x00, 0x23];
/// In the first byte of the key usage.
const KEY_CERT_SIGN: u8 = 0x04;

#[derive(Debug)]
pub(super) struct Profile {
    pub(super) issuer: TaggedDerValue,
    pub(super) subject: TaggedDerValue,
    pub(super) validity: Validity,
    pub(super) is_version_1: bool,
    pub(super) has_p521_key: bool,
    /// It may sign other certificates.
    pub(super) is_ca: bool,
    /// The maximum number of CAs between this one and a client.
    pub(super) intermediates_max: usize,
    /// Its extended key usage does not exclude client authentication.
    pub(super) allows_clients: bool,
    pub(super) allows_servers: bool,
}

impl Profile {
    /// `None` if the certificate cannot be parsed.
    pub(super) fn of(certificate: &[u8]) -> Option<Profile> {
        let fields = Fields::of(certificate)?;
        // Version 1 has no extensions, so old root certificates cannot say that they are CAs.
        let (mut is_ca, mut may_sign) = (fields.is_version_1, true);
        let (mut intermediates_max, mut allows_clients, mut allows_servers) = (usize::MAX, true, true);
        for extension in &fields.extensions {
            let parts = elements(extension)?;
            let value = parts.last()?.value();
            match parts.first()?.value() {
                BASIC_CONSTRAINTS => {
                    for part in sequence(value)? {
                        match (part.tag(), part.value()) {
                            (TAG_BOOLEAN, flag) => is_ca = flag != [0],
                            (TAG_INTEGER, &[length]) => intermediates_max = length.into(),
                            _ => {}
                        }
                    }
                }
                // The tag, the length and the number of unused bits come first.
                KEY_USAGE => may_sign = value.get(3).is_none_or(|bits| bits & KEY_CERT_SIGN != 0),
                EXTENDED_KEY_USAGE => {
                    let usages = sequence(value)?;
                    [allows_clients, allows_servers] = [CLIENT_AUTH, SERVER_AUTH]
                        .map(|usage| usages.iter().any(|it| [usage, ANY_PURPOSE].contains(&it.value())));
                }
                _ => {}
            }
        }
        let algorithm = elements(elements(&fields.public_key)?.first()?)?;
        Some(Profile {
            validity: Validity::of_fields(&fields)?,
            is_version_1: fields.is_version_1,
            has_p521_key: algorithm.get(1).is_some_and(|curve| curve.value() == P521),
            is_ca: is_ca && may_sign,
            intermediates_max,
            allows_clients,
            allows_servers,
            issuer: fields.issuer,
            subject: fields.subject,
        })
    }
}
