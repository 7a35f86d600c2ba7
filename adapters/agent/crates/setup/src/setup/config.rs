//! Turns a bundle into the text of a configuration file.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use serde_json::{Value, json};
use tidings_agent_access::rules::quote;
use tidings_agent_command::terminal::{Failure, Terminal};

use super::layout::Layout;
use super::network::{GOSSIP_PORT, Network};
use super::own_files::OwnFiles;
use crate::address::HTTPS_PORT;
use crate::bundle::{Bundle, CA, GENERATION_META, IDENTITY};
use crate::error;
use crate::files::with_checksum;

/// Configuration keys and their values. Null: the key is not set.
type Settings = Vec<(&'static str, Value)>;

fn text(path: &Path) -> Value {
    path.display().to_string().into()
}

/// The settings on which the cluster's security and later changes depend.
fn fixed(bundle: &Bundle, layout: &Layout) -> Settings {
    let on_server = |value| if bundle.server.is_some() { value } else { Value::Null };
    let identity = text(&layout.certificates().join(IDENTITY));
    vec![
        ("datacenter", json!(bundle.datacenter)),
        ("domain", json!("consul")),
        ("keyring_file", text(&layout.keyring())),
        ("rpc_addr", json!(format!("unix://{}", layout.socket().display()))),
        ("store", on_server(json!(bundle.voters))),
        ("store_bootstrap_file", on_server(text(&layout.bootstrap_file()))),
        ("store_tls", json!("require")),
        ("store_tls_ca_file", text(&layout.certificates().join(CA))),
        ("store_tls_cert_file", identity.clone()),
        ("store_tls_key_file", identity),
        ("store_tls_require_client_cert", on_server(json!(true))),
        ("encrypt_key", Value::Null),
        ("rpc_auth", Value::Null),
    ]
}

/// The settings that the operator's files may replace.
fn defaults(bundle: &Bundle, layout: &Layout, network: &Network) -> Settings {
    let Network { loopback, ref advertise, is_ipv6 } = *network;
    let listen = |ip: IpAddr, port| json!(SocketAddr::new(loopback.unwrap_or(ip), port));
    let mut settings = vec![
        ("node_name", json!(loopback.map(|ip| format!("host-{ip}").replace(['.', ':'], "-")))),
        ("bind", json!(loopback.map(|ip| SocketAddr::new(ip, GOSSIP_PORT)))),
        ("advertise", json!(advertise)),
        ("snapshot_path", text(&layout.data.join("snapshot"))),
        ("rejoin_after_leave", json!(true)),
        ("http_addr", listen(Ipv4Addr::LOCALHOST.into(), 8500)),
        ("dns_addr", listen(Ipv4Addr::LOCALHOST.into(), 8600)),
    ];
    if bundle.server.is_some() {
        let any = if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
        let identity = text(&layout.certificates().join(IDENTITY));
        settings.extend([
            ("https_addr", listen(any, HTTPS_PORT)),
            ("http_cert_file", identity.clone()),
            ("http_key_file", identity),
            ("ui", json!(true)),
            ("backup_dir", text(&layout.backups)),
        ]);
    }
    settings
}

pub(super) fn check_conflicts(bundle: &Bundle, layout: &Layout, own: &OwnFiles) -> Result<(), Failure> {
    for (key, value) in fixed(bundle, layout) {
        // A copy of `store` would keep the next bundle from changing it.
        if let Some((file, _)) = own.get(key).filter(|(_, theirs)| **theirs != value || key == "store") {
            return Err(error(format_args!(
                "{} sets '{key}', which the bundle controls. Unless this host belongs to another cluster, remove that setting and try again",
                file.display()
            )));
        }
    }
    Ok(())
}

/// The operator may need these during a migration, but must not keep them by accident.
pub(super) fn warn_if_open(own: &OwnFiles, terminal: &mut Terminal<'_>) {
    for (key, open) in [
        ("access.default_policy", json!("allow")),
        ("access.enforce", json!(false)),
        ("encrypt_verify_incoming", json!(false)),
        ("encrypt_verify_outgoing", json!(false)),
    ] {
        if let Some((file, _)) = own.get(key).filter(|(_, value)| **value == open) {
            terminal.warn(format_args!(
                "{} sets '{key}' to {open}, which turns off a protection of this cluster",
                file.display()
            ));
        }
    }
}

pub(super) fn render(bundle: &Bundle, layout: &Layout, network: &Network, own: &OwnFiles) -> String {
    let lines = |settings: Settings| -> String {
        let line = |(key, value): (&str, Value)| {
            format!("{key:<29} = {}\n", value.as_str().map_or(value.to_string(), quote))
        };
        settings.into_iter().filter(|(_, value)| !value.is_null()).map(line).collect()
    };
    let mut defaults = defaults(bundle, layout, network);
    // The agent warns about files that disagree.
    defaults.retain(|(key, value)| own.get(key).is_none_or(|(_, theirs)| theirs == value));
    let (fixed, defaults, seeds) = (lines(fixed(bundle, layout)), lines(defaults), json!(bundle.servers));
    let anonymous = if own.has("access.token.anonymous") {
        ""
    } else {
        "  token \"anonymous\" { policies = [\"setup-lookup\"] }\n"
    };
    let Bundle { generation, operator_token_hash, prometheus_token_hash, .. } = bundle;
    // Hosts with different releases must get the same ACLs from a bundle, so this block is part of its format.
    with_checksum(&format!(
        r#"# Written by `tidings setup`. Do not edit this file. Put your settings in another file in this directory.
retry_join = {seeds}
node_meta  = {{ "{GENERATION_META}" = "{generation}" }}

{fixed}
# Your files can replace these settings.
{defaults}
# By default, everything else is denied.
access {{
  api = true
  policy "setup-lookup" {{
    node_prefix ""    {{ policy = "read" }}
    service_prefix "" {{ policy = "read" }}
  }}
  policy "setup-metrics" {{
    agent_prefix "" {{ policy = "read" }}
  }}
{anonymous}  token "operator" {{
    hash     = "{operator_token_hash}"
    policies = ["global-management"]
  }}
  token "prometheus" {{
    hash     = "{prometheus_token_hash}"
    policies = ["setup-lookup", "setup-metrics"]
  }}
}}
"#
    ))
}
