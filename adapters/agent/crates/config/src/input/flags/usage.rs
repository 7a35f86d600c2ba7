//! The agent's help text, with its flags grouped by topic.

use tidings_agent_runtime::util::help_text;

use super::Flags;

/// Headings, each with its flags in the order in which they are listed. A test fails if a flag is missing here.
const GROUPS: &[(&str, &str)] = &[
    ("General options", "dev node datacenter data-dir pid-file config-file config-dir check-config"),
    ("Node metadata", "tag tags-file node-meta role"),
    ("Gossip", "bind advertise iface cluster-name profile protocol broadcast-timeout disable-compression"),
    ("Gossip encryption", "encrypt keyring-file"),
    (
        "Joining a cluster",
        "join retry-join retry-interval retry-max snapshot rejoin replay serve-before-join",
    ),
    ("Auto-discovery with mDNS", "discover mdns-iface mdns-disable-ipv4 mdns-disable-ipv6"),
    (
        "HTTP API, web UI and RPC",
        "http-addr https-addr http-cert-file http-key-file http-client-ca-file http-require-client-cert \
         http-token http-open ui rpc-addr",
    ),
    ("DNS", "dns-addr domain recursor"),
    ("KV store", "store store-renamed-from dev-share-store"),
    ("Health checks and event handlers", "enable-local-script-checks enable-script-checks event-handler"),
    ("Multiple datacenters", "wan-bind wan-advertise wan-join wan-encrypt"),
    (
        "Logging",
        "log-level log-json log-file log-rotate-bytes log-rotate-duration log-rotate-max-files syslog",
    ),
    ("Consul's configuration", "consul consul-overlay"),
    ("Blued-compatible apps", "rest-addr service-ttl"),
];

pub(super) fn render() -> String {
    let mut text = help_text::introduction(
        "Usage: tidings agent [options]",
        "Runs the agent until it is interrupted, then leaves the cluster gracefully.",
    );
    let flags = Flags::all();
    for (heading, names) in GROUPS {
        text += &format!("\n{heading}:\n\n");
        for flag in names.split(' ').filter_map(|name| flags.iter().find(|flag| flag.name == name)) {
            let label = match flag.value {
                "" => format!("-{}", flag.name),
                value => format!("-{}={value}", flag.name),
            };
            text += &help_text::flag(&label, &flag.help);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flag_is_in_exactly_one_group() {
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.split(' ')).collect();
        grouped.sort_unstable();
        assert_eq!(grouped, Flags::all().iter().map(|flag| flag.name).collect::<Vec<_>>());
    }
}
