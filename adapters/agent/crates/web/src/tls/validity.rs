//! The validity period of certificates, which rustls does not expose.

use chrono::{DateTime, TimeDelta, Utc};
use rustls::pki_types::{CertificateDer, UnixTime};
use thiserror::Error;
use x509_parser::certificate::X509Certificate;
use x509_parser::time::ASN1Time;

use super::profile::parse;

#[derive(Debug, Error)]
pub(super) enum OutsidePeriod {
    #[error("expired on {0}")]
    Expired(DateTime<Utc>),
    #[error("is not valid until {0}")]
    NotYetValid(DateTime<Utc>),
}

/// The period in which every certificate of a chain is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    not_before: DateTime<Utc>,
    pub not_after: DateTime<Utc>,
}

/// The end of a certificate's validity, or the earliest end in a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry {
    pub at: DateTime<Utc>,
    /// From then on, operators are warned.
    pub renew_by: DateTime<Utc>,
    /// The same for the CA alone, if it is known. From then on, a new certificate from that CA does not help.
    pub replace_ca_by: Option<DateTime<Utc>>,
}

impl Expiry {
    pub(super) fn earliest(self, other: Expiry) -> Expiry {
        Expiry {
            at: self.at.min(other.at),
            renew_by: self.renew_by.min(other.renew_by),
            replace_ca_by: self.replace_ca_by.into_iter().chain(other.replace_ca_by).min(),
        }
    }
}

impl Validity {
    /// Nobody expects a renewal after years without one, so the warning comes early: 90 days ahead, or when a third of a
    /// shorter lifetime is left.
    pub fn expiry(self) -> Expiry {
        let notice = ((self.not_after - self.not_before) / 3).min(TimeDelta::days(90));
        Expiry { at: self.not_after, renew_by: self.not_after - notice, replace_ca_by: None }
    }

    pub(super) fn expiry_of_ca(self) -> Expiry {
        let expiry = self.expiry();
        Expiry { replace_ca_by: Some(expiry.renew_by), ..expiry }
    }

    /// `None` if no certificate can be parsed.
    pub fn of(chain: &[CertificateDer<'_>]) -> Option<Validity> {
        let period = |certificate: &CertificateDer<'_>| Validity::of_parsed(&parse(certificate)?);
        chain.iter().filter_map(period).reduce(|a, b| Validity {
            not_before: a.not_before.max(b.not_before),
            not_after: a.not_after.min(b.not_after),
        })
    }

    pub(super) fn of_parsed(certificate: &X509Certificate<'_>) -> Option<Validity> {
        let time = |time: ASN1Time| DateTime::from_timestamp(time.timestamp(), 0);
        let period = certificate.validity();
        Some(Validity { not_before: time(period.not_before)?, not_after: time(period.not_after)? })
    }

    pub(super) fn check(self, now: UnixTime) -> Result<(), OutsidePeriod> {
        match now.as_secs().cast_signed() {
            now if now > self.not_after.timestamp() => Err(OutsidePeriod::Expired(self.not_after)),
            now if now < self.not_before.timestamp() => Err(OutsidePeriod::NotYetValid(self.not_before)),
            _ => Ok(()),
        }
    }

    /// Why peers reject the chain right now. `key` is the setting that names its file.
    pub fn problem(self, key: &str) -> Option<String> {
        let what = self.check(UnixTime::now()).err()?;
        Some(format!("A certificate in '{key}' {what}, so TLS connections that verify it fail"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_start_90_days_ahead_or_at_a_third_of_a_shorter_lifetime() {
        for (lifetime, notice) in [(3650, 90), (824, 90), (270, 90), (90, 30), (3, 1)] {
            let not_before = DateTime::UNIX_EPOCH;
            let expiry = Validity { not_before, not_after: not_before + TimeDelta::days(lifetime) }.expiry();
            assert_eq!(expiry.at - expiry.renew_by, TimeDelta::days(notice), "{lifetime} days");
        }
    }
}
