//! Splits certificates into their fields (RFC 5280, section 4.1), which rustls does not expose.

use yasna::Tag;
use yasna::models::TaggedDerValue;

/// The fields of a certificate that its signature covers.
pub(super) struct Fields {
    /// Version 1 certificates have no version field.
    pub(super) is_version_1: bool,
    pub(super) issuer: TaggedDerValue,
    pub(super) validity: TaggedDerValue,
    pub(super) subject: TaggedDerValue,
    pub(super) public_key: TaggedDerValue,
    pub(super) extensions: Vec<TaggedDerValue>,
}

impl Fields {
    /// `None` if the certificate cannot be parsed.
    pub(super) fn of(certificate: &[u8]) -> Option<Fields> {
        let mut fields = elements(sequence(certificate)?.first()?)?.into_iter().peekable();
        let is_version_1 = fields.next_if(|it| it.tag() == Tag::context(0)).is_none();
        // The serial number and the signature algorithm come first.
        let mut fields = fields.skip(2);
        Some(Fields {
            is_version_1,
            issuer: fields.next()?,
            validity: fields.next()?,
            subject: fields.next()?,
            public_key: fields.next()?,
            extensions: match fields.find(|it| it.tag() == Tag::context(3)) {
                Some(extensions) => sequence(extensions.value())?,
                None => Vec::new(),
            },
        })
    }
}

pub(super) fn sequence(der: &[u8]) -> Option<Vec<TaggedDerValue>> {
    yasna::parse_der(der, |reader| reader.collect_sequence_of(|element| element.read_tagged_der())).ok()
}

pub(super) fn elements(value: &TaggedDerValue) -> Option<Vec<TaggedDerValue>> {
    sequence(&yasna::construct_der(|writer| writer.write_tagged_der(value)))
}
