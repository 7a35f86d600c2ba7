//! The advice for hosts from `tidings setup`. Their bundles control the certificates, the gossip key, the ACLs and the store,
//! so an operator who followed the usual advice would get a conflict, or lose the change at the next `setup`.

use tidings_agent_member::control::Control;
use tidings_agent_runtime::env;

use super::bundles::stamp_of;
use super::finding::Finding;
use super::node_ids::node_info;

const INSTALL_CURRENT: &str = "Run `tidings init -update DIR`, and install the current bundle with `tidings setup` on \
                               each host that lacks it.";
const REPLACE_CA: &str = "The cluster's CA is due for replacement. Run `tidings init -replace-ca=install DIR`, then \
                          `-replace-ca=use`, then `-replace-ca=remove`. After each stage, install the new bundles on \
                          every host with `tidings setup`. If the CA has already expired, the first stage is enough.";
const RENEW: &str =
    "Run `tidings init -renew DIR`, and install the new bundles on every host with `tidings setup`.";
const RENEW_HTTPS: &str =
    "Run `tidings init -renew-https DIR`, and install the new bundles on the servers with `tidings setup`.";
const OFFLINE: &str = "If `init` cannot connect, add -offline.";
const OWN_HTTPS: &str =
    "If you have set `http_cert_file` yourself, renew that certificate and reload instead.";
const SERVERS: &str =
    "With bundles, leave -store as it is, and add or remove servers with `tidings init` and `tidings setup`.";

/// Rewrites the advice if this agent is from `setup`. Findings that are only about hosts that were set up by hand keep theirs.
pub(crate) fn apply<'a>(control: &Control, findings: impl IntoIterator<Item = &'a mut Finding>) {
    let registry = control.node().registry();
    let is_from_setup = |name: &str| node_info(&registry, name).map(|_| stamp_of(&registry, name).is_some());
    if is_from_setup(&control.node().config().name) != Some(true) {
        return;
    }
    let replace_ca_by = control.store().tls().expiry().and_then(|it| it.replace_ca_by);
    let is_ca_due = replace_ca_by.is_some_and(|time| env::now() >= time);
    for finding in findings {
        if !finding.members.is_empty() && finding.members.iter().all(|it| is_from_setup(it) == Some(false)) {
            continue;
        }
        if let Some(advice) = advice(finding, is_ca_due) {
            finding.advice = advice;
        }
    }
}

fn advice(Finding { trouble, seen, advice: usual, .. }: &Finding, is_ca_due: bool) -> Option<String> {
    // The protocol and the replicas know nothing of bundles, and name flags in some of their texts.
    let mentions = |flag| seen.contains(flag) || usual.contains(flag);
    // No certificate outlasts its CA.
    let [renew, renew_https] = if is_ca_due { [REPLACE_CA; 2] } else { [RENEW, RENEW_HTTPS] };
    Some(match &**trouble {
        "certificate-expiry" => format!("{renew_https} {OWN_HTTPS}"),
        "certificate" => format!("Check this host's clock. {renew_https} {OFFLINE} {OWN_HTTPS}"),
        "store-tls-expiry" => renew.to_owned(),
        "store-tls" => format!(
            "Check the clocks. {INSTALL_CURRENT} Remove a member that wrongly claims to be a server. If a certificate \
             has expired: {renew} {OFFLINE}"
        ),
        "access" | "store-acls" => format!(
            "{INSTALL_CURRENT} If your own files have `access` blocks, deploy the same ones to every host, and reload."
        ),
        "join" => format!("{usual} If the servers or the gossip key have changed: {INSTALL_CURRENT}"),
        "keys" if mentions("-encrypt") => format!(
            "If that host belongs to this cluster, one side has an outdated gossip key. {INSTALL_CURRENT}"
        ),
        "isolated" if mentions("-encrypt") => {
            format!(
                "Check whether the other agents are hung, or log that they cannot decrypt gossip. In that case: {INSTALL_CURRENT}"
            )
        }
        "address" => format!("{usual} After a change of address, run `tidings setup` again."),
        _ if mentions(" -store") => format!("{usual} {SERVERS}"),
        _ => return None,
    })
}
