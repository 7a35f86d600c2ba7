//! Advice for unknown keys and flags, which Serf's error texts only name.

use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_runtime::util::spelling::{did_you_mean, nearest};

use crate::consul::table as consul;
use crate::settings::row;

/// Unknown keys of a file that get a line of advice.
const ADVISED_MAX: usize = 200;

/// A line for each unknown key that is Consul's or mistyped. If there are others, the keys that are allowed in their objects
/// follow.
pub(crate) fn keys_hint(unknown_keys: &[String]) -> Option<String> {
    let mut known: Vec<&str> = row::keys().chain(row::groups()).collect();
    known.sort_unstable();
    known.dedup();
    let (mut lines, mut objects) = (Vec::new(), Vec::new());
    for name in unknown_keys.iter().take(ADVISED_MAX) {
        let key = name.to_ascii_lowercase();
        match key_advice(&key, &known) {
            Some(advice) => lines.push(format!("`{}`: {advice}", EscapedText(name))),
            None => objects.push(object_of(&key).to_owned()),
        }
    }
    known.retain(|key| objects.iter().any(|object| object == object_of(key)));
    if !known.is_empty() {
        lines.push(format!("Allowed keys are {}", known.join(", ")));
    }
    Some(lines.join("\n")).filter(|hint| !hint.is_empty())
}

fn key_advice(key: &str, known: &[&str]) -> Option<String> {
    if let Some(advice) = consul::advice_for_key(key) {
        return Some(advice);
    }
    let flag = key.replace('_', "-");
    let of_flag = row::all().find(|setting| setting.flag.is_some_and(|(name, _)| name == flag));
    let meant = of_flag.map(|setting| setting.key).or_else(|| nearest(key, known.iter().copied()))?;
    Some(format!("did you mean `{meant}`?"))
}

fn object_of(key: &str) -> &str {
    key.rsplit_once('.').map_or("", |(object, _)| object)
}

/// Go's error for an unknown flag of the agent, followed by advice if there is any.
pub(crate) fn flag_error(name: &str, known: impl Iterator<Item = &'static str>) -> String {
    let setting = row::find(&name.replace('-', "_"));
    let advice = match (consul::advice_for_flag(name), setting.map(|it| (it.key, it.flag))) {
        (Some(advice), _) => format!("; this is a Consul flag: {advice}"),
        (None, Some((_, Some((flag, _))))) => format!("; did you mean -{flag}?"),
        (None, Some((key, None))) => format!("; set `{key}` in a configuration file instead"),
        (None, None) => did_you_mean(name, "-", known),
    };
    format!("flag provided but not defined: -{name}{advice}")
}

#[cfg(test)]
mod tests {
    use super::super::file::{SettingsError, settings_of};
    use super::*;

    #[test]
    fn each_unknown_key_gets_its_own_advice() {
        for (text, expected) in [
            (
                r#"{"bind_addr": "a", "Encrypt": "k"}"#,
                "`Encrypt`: use `encrypt_key`\n`bind_addr`: use `bind`",
            ),
            (r#"{"raft_protocol": 3}"#, "`raft_protocol`: remove it; Tidings has no Raft settings"),
            (r#"{"node": "a"}"#, "`node`: did you mean `node_name`?"),
            (
                r#"{"dns_config": {"node_tll": "1s"}}"#,
                "`dns_config.node_tll`: did you mean `dns_config.node_ttl`?",
            ),
            (
                r#"{"bind_addr": "a", "mdns": {"zzzzzz": 1}}"#,
                "`bind_addr`: use `bind`\nAllowed keys are mdns.disable_ipv4, mdns.disable_ipv6, mdns.interface",
            ),
        ] {
            let error = settings_of(&serde_json::from_str(text).unwrap()).unwrap_err();
            let SettingsError::Fields { unknown_keys, .. } = error else { panic!("{error}") };
            assert_eq!(keys_hint(&unknown_keys).unwrap(), expected);
        }
    }

    #[test]
    fn an_unknown_flag_is_answered_with_ours() {
        for (name, advice) in [
            (
                "http-port",
                "; this is a Consul flag: give each port in its address: -http-addr, -https-addr, -dns-addr, -bind or -wan-bind",
            ),
            ("retry-jion", "; did you mean -retry-join?"),
            ("node_name", "; did you mean -node?"),
            ("rpc-auth", "; set `rpc_auth` in a configuration file instead"),
            ("zzz", ""),
        ] {
            assert_eq!(
                flag_error(name, ["retry-join"].into_iter()),
                format!("flag provided but not defined: -{name}{advice}")
            );
        }
    }
}
