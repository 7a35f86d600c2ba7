//! Writes a request to the audit log.

use std::fmt;
use std::sync::atomic::Ordering;

use tidings_agent_runtime::util::quote::EscapedText;

use super::{Caller, shown};
use crate::gate::Verdict;

impl Caller {
    /// Counts a request and logs it: `WHAT by TOKEN from ADDRESS VIA: OUTCOME`. `what` must not have secrets.
    pub fn record(
        &self,
        what: fmt::Arguments<'_>,
        via: fmt::Arguments<'_>,
        is_change: bool,
        outcome: &dyn fmt::Display,
    ) {
        let (Some(gate), Some(it)) = (&self.gate, &self.authorization) else { return };
        let refused = if it.enforce { "refused" } else { "would be refused" };
        let is_filtered = it.is_filtered.load(Ordering::Relaxed) || it.blind_to.get().is_some();
        let (verdict, remark) = match (&it.invalid, it.lacking.get()) {
            (Some(_), _) => (Verdict::Unknown, Some(refused.to_owned())),
            (None, Some(lacking)) => (Verdict::Refused, Some(format!("{refused}, lacks {lacking}"))),
            _ if is_filtered && !it.enforce => (Verdict::Refused, Some("would be filtered".to_owned())),
            _ => (Verdict::Allowed, None),
        };
        let verdict = if it.enforce || remark.is_none() { verdict } else { Verdict::WouldRefuse };
        let name = it.invalid.as_ref().unwrap_or(&it.token.spec.name);
        let (what, via, from) = (Printable(what), Printable(via), self.credentials.origin());
        let outcome = remark.as_ref().map_or(outcome, |remark| remark as &dyn fmt::Display);
        gate.record(verdict, is_change, format_args!("{what} by {name}{from}{via}: {outcome}"));
    }
}

/// A client's text, cut and escaped only if the line is written.
struct Printable<'a>(fmt::Arguments<'a>);

impl fmt::Display for Printable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", EscapedText(&shown(self.0.to_string())))
    }
}
