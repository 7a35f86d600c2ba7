//! The version and the validity period of certificates, which rustls does not expose.

use chrono::{DateTime, NaiveDateTime, Utc};
use rustls::pki_types::CertificateDer;
use yasna::Tag;
use yasna::models::TaggedDerValue;
use yasna::tags::TAG_UTCTIME;

/// The period in which every certificate of a chain is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Validity {
    not_before: DateTime<Utc>,
    pub(crate) not_after: DateTime<Utc>,
}

impl Validity {
    /// `None` if no certificate can be parsed.
    pub(crate) fn of(chain: &[CertificateDer<'_>]) -> Option<Validity> {
        let period = |certificate: &CertificateDer<'_>| {
            // The serial number, the signature algorithm and the issuer come first (RFC 5280, section 4.1).
            let validity = signed_fields(certificate)?.into_iter().filter(|it| !is_version(it)).nth(3)?;
            let times = elements(&validity)?;
            Some(Validity { not_before: time(times.first()?)?, not_after: time(times.get(1)?)? })
        };
        chain.iter().filter_map(period).reduce(|a, b| Validity {
            not_before: a.not_before.max(b.not_before),
            not_after: a.not_after.min(b.not_after),
        })
    }

    /// Why peers reject the chain right now. `key` is the setting that names its file.
    pub(crate) fn problem(self, key: &str) -> Option<String> {
        let what = match Utc::now() {
            now if now > self.not_after => format!("expired on {}", self.not_after),
            now if now < self.not_before => format!("is not valid until {}", self.not_before),
            _ => return None,
        };
        Some(format!("A certificate in '{key}' {what}, so TLS connections that verify it fail"))
    }
}

/// Version 1 certificates have no version field.
pub(super) fn is_version_1(certificate: &[u8]) -> bool {
    signed_fields(certificate).is_some_and(|fields| !fields.iter().any(is_version))
}

fn is_version(field: &TaggedDerValue) -> bool {
    field.tag() == Tag::context(0)
}

fn signed_fields(certificate: &[u8]) -> Option<Vec<TaggedDerValue>> {
    elements(sequence(certificate)?.first()?)
}

fn sequence(der: &[u8]) -> Option<Vec<TaggedDerValue>> {
    yasna::parse_der(der, |reader| reader.collect_sequence_of(|element| element.read_tagged_der())).ok()
}

fn elements(value: &TaggedDerValue) -> Option<Vec<TaggedDerValue>> {
    sequence(&yasna::construct_der(|writer| writer.write_tagged_der(value)))
}

fn time(value: &TaggedDerValue) -> Option<DateTime<Utc>> {
    let text = str::from_utf8(value.value()).ok()?;
    let century = match value.tag() {
        TAG_UTCTIME if text < "50" => "20",
        TAG_UTCTIME => "19",
        _ => "",
    };
    Some(NaiveDateTime::parse_from_str(&format!("{century}{text}"), "%Y%m%d%H%M%SZ").ok()?.and_utc())
}
