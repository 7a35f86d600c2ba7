//! Finds certificates of the store that do not work, or will soon expire.

use tidings_agent_member::control::Control;
use tidings_agent_runtime::env;
use tidings_agent_store::tls::{Distrust, Problem, TlsError};

use super::finding::Finding;

pub(super) const EXPIRING: &str = "store-tls-expiry";
pub(super) const INVALID: &str = "store-tls";
/// Any member can claim to be a server.
const FINDINGS_MAX: usize = 16;
const RENEW: &str = "Renew the certificate, and run `tidings reload` on its host.";

pub(super) fn findings(control: &Control) -> Vec<Finding> {
    let (tls, own) = (control.store().tls(), &control.node().config().name);
    let own_result =
        tls.policy().own_problem().map(|it| Err(Problem::Certificate(it))).or(tls.expiry().map(Ok));
    let results = own_result.map(|result| (own.clone(), result)).into_iter().chain(tls.peers());
    let findings = results.filter_map(|(member, result)| match result {
        Ok(expiry) if env::now() < expiry.renew_by => None,
        Ok(expiry) => {
            let seen =
                format!("The store certificate of {member}, or its CA, is valid only until {}.", expiry.at);
            Some(Finding::new(EXPIRING, vec![member], seen, RENEW))
        }
        Err(problem) => {
            let seen = match &problem {
                Problem::Certificate(why) if member == *own => format!("{}.", TlsError::Own(why.clone())),
                _ if tls.is_required() => {
                    format!("{member} claims to be a server, but {own} does not use it: {problem}.")
                }
                _ => {
                    format!("{member} claims to be a server, but {own} cannot use TLS with it: {problem}.")
                }
            };
            Some(Finding::new(INVALID, vec![member], seen, advice(&problem)))
        }
    });
    findings.take(FINDINGS_MAX).collect()
}

const fn advice(problem: &Problem) -> &'static str {
    match problem {
        Problem::NotOffered => {
            "If it is a server, upgrade it and set `store_tls` there. Otherwise, remove it."
        }
        Problem::Certificate(Distrust::Ca) => {
            "Give all agents the same `store_tls_ca_file`, and certificates from those CAs."
        }
        Problem::Certificate(Distrust::Name(_)) => {
            "If it is a server, give it a certificate from `tidings tls cert create -server`. Otherwise, remove it."
        }
        Problem::Certificate(Distrust::Clock(_)) => {
            "Correct this host's clock, or renew the certificate and reload."
        }
        Problem::Certificate(_) => RENEW,
        Problem::Rejected(_) => {
            "Check `store_tls_cert_file` on this agent, and the CAs and the clock of the server."
        }
    }
}
