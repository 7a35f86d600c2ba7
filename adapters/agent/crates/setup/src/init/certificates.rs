//! Issues a cluster's certificates (`adapters/agent/docs/security.md#certificate-lifetimes`).

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};
use tidings_agent_command::certificates::{Issued, NewCa, NewCertificate};
use tidings_agent_command::terminal::{Context as _, Failure};
use tidings_agent_runtime::env;
use tidings_agent_web::tls::Validity;

use crate::address::Address;
use crate::error;

/// Ten years, with their leap days.
pub(super) const DAYS_MAX: u32 = 3653;
/// Apple's systems reject a server's certificate that is valid for more than 825 days, and a new one is backdated.
pub(super) const HTTPS_DAYS_MAX: u32 = 824;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Lifetimes {
    pub(super) ca_days: u32,
    /// The limit for the hosts' certificates.
    pub(super) certificate_days: u32,
}

impl Default for Lifetimes {
    fn default() -> Lifetimes {
        Lifetimes { ca_days: DAYS_MAX, certificate_days: DAYS_MAX }
    }
}

impl Lifetimes {
    pub(super) fn is_default(&self) -> bool {
        *self == Lifetimes::default()
    }

    pub(super) fn is_valid(self) -> bool {
        [self.ca_days, self.certificate_days].iter().all(|days| (1..=DAYS_MAX).contains(days))
    }
}

pub(super) fn new_ca(lifetimes: Lifetimes) -> Result<Issued, Failure> {
    NewCa { common_name: None, days: lifetimes.ca_days, permitted: Vec::new(), uri: None }
        .create()
        .context("Error creating the CA")
}

pub(super) fn validity(issued: &Issued) -> Option<Validity> {
    Validity::of(&issued.chain().ok()?)
}

pub(super) fn has_expired(issued: &Issued) -> bool {
    validity(issued).is_none_or(|it| it.not_after <= env::now())
}

/// Whether the agents warn about this certificate.
pub(super) fn is_due(issued: &Issued) -> bool {
    validity(issued).is_none_or(|it| it.expiry().renew_by <= env::now())
}

/// Whole days until a certificate expires.
pub(super) fn days_left(issued: &Issued) -> i64 {
    validity(issued).map_or(0, |it| (it.not_after - env::now()).num_days())
}

/// A certificate for up to `days`, as far as the CA allows.
///
/// All clients share their certificate, so it has no address, and cannot authenticate a server of any kind.
pub(super) fn issue(
    ca: &Issued,
    datacenter: &str,
    server: Option<&Address>,
    days: u32,
) -> Result<Issued, Failure> {
    let Ok(days @ 1..) = u32::try_from(days_left(ca).min(days.into())) else {
        return Err(error(
            "the CA has expired, or is about to. Replace it, starting with -replace-ca=install",
        ));
    };
    let name = format!("{}.{datacenter}.consul", server.map_or("client", |_| "server"));
    let mut new = NewCertificate {
        name,
        more_names: Vec::new(),
        addresses: Vec::new(),
        days,
        is_for_agent: server.is_some(),
    };
    if let Some(server) = server {
        for address in BTreeSet::from([
            server.clone(),
            Address::Name("localhost".to_owned()),
            Address::Ip(Ipv4Addr::LOCALHOST.into()),
        ]) {
            match address {
                Address::Ip(ip) => new.addresses.push(ip),
                Address::Name(name) => new.more_names.push(name),
            }
        }
    }
    new.sign_with(ca).context("Error creating a certificate")
}
