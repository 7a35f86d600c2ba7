//! Tests the server for `doctor`, with a query that neither the metrics nor the log record.

use std::net::Ipv4Addr;
use std::time::Duration;

use tidings_agent_member::dns_status::LookupFailure;

use super::name::Name;
use super::record::{Rcode, kind};
use super::request::Request;
use super::respond::{Responder, Response};
use super::truncate::Transport;

/// How long a denied query shows that the server has clients.
const MEMORY: Duration = Duration::from_secs(180);
const CLASS_INTERNET: u16 = 1;

impl Responder {
    /// `None` if the lookup works, or has to wait for the catalog.
    pub(super) fn probe(&self, domain: &str) -> Option<LookupFailure> {
        let name = Name::parse(domain)?.with("service")?;
        let request = Request { id: 0, bits: 0, name, kind: kind::A, class: CLASS_INTERNET, edns: None };
        let (response, _) =
            self.answered(request, Transport::Udp, Ipv4Addr::LOCALHOST.into(), |_, _, _, _| {});
        let Response::Ready(message) = response else { return None };
        let rcode = message.get(3)? & 0xf;
        if rcode == Rcode::Refused as u8 {
            let has_clients = self.counts.last_denied().is_some_and(|at| at.elapsed() < MEMORY);
            return Some(LookupFailure::Refused { has_clients });
        }
        (rcode == Rcode::ServFail as u8).then_some(LookupFailure::Failed)
    }
}
