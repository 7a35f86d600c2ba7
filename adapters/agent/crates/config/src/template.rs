//! Address templates such as `{{ GetInterfaceIP "eth0" }}`, which Consul evaluates with go-sockaddr
//! (`adapters/agent/docs/configuration.md#address-templates`).
//!
//! Only the host's own interfaces and routing table are read. Nothing is sent over the network.

mod error;
mod followed;
mod host;
mod interface;
mod parse;
mod steps;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::HashSet;
use std::net::IpAddr;

use tidings_agent_runtime::util::errors::reason;
use tidings_client::socket_path;

pub(crate) use self::error::TemplateError;
pub use self::followed::{AddressOrigins, AddressTemplate};
pub(super) use self::host::{HostAddress, Up, is_link_local};
pub use self::interface::{names_existing_interface, template_for};
use self::parse::Pipeline;

/// Replaces a template with the address that it selects: `IP`, `[IPV6]`, or either with the template's port. Text that
/// is not a template is returned unchanged.
///
/// # Errors
/// The template is not supported, or does not select exactly one address.
pub fn expand(text: &str) -> Result<Cow<'_, str>, TemplateError> {
    if !text.contains("{{") || text.starts_with("unix:/") {
        return Ok(Cow::Borrowed(text));
    }
    // Consul mode has already replaced a list that selects one address. For other lists, the count is the real problem.
    if is_list(text)
        && let count @ 2.. = expand_all(text, Up::ByFlag)?.len()
    {
        return Err(TemplateError::Several(count));
    }
    let template = Template::parse(text)?;
    // An idle bridge must not take the place of a working interface, but a template may name it.
    let selected = match template.evaluate(&host_addresses(Up::WithCarrier)?) {
        Err(TemplateError::NoAddress { .. }) => template.evaluate(&host_addresses(Up::ByFlag)?),
        selected => selected,
    };
    selected.map(Cow::Owned)
}

/// Expands a space-separated list, such as `127.0.0.1 {{ GetPrivateIPs }}`, into distinct entries in the forms that
/// [`expand`] returns. As in Consul, a template may select nothing, so that a list can name an interface that only some
/// hosts have.
///
/// # Errors
/// A template is not supported, or the list has only templates that select nothing.
pub(super) fn expand_all(text: &str, up: Up) -> Result<Vec<String>, TemplateError> {
    let addresses = if text.contains("{{") { host_addresses(up)? } else { Vec::new() };
    evaluate_list(text, &addresses)
}

/// Whether the text consists of several templates.
pub(super) fn is_list(text: &str) -> bool {
    let entries = split_addresses(text);
    entries.len() > 1 && entries.iter().all(|entry| entry.contains("{{"))
}

fn host_addresses(up: Up) -> Result<Vec<HostAddress>, TemplateError> {
    host::addresses(up).map_err(|error| TemplateError::Interfaces(reason(&error).to_string()))
}

fn evaluate_list(text: &str, addresses: &[HostAddress]) -> Result<Vec<String>, TemplateError> {
    let (mut all, mut last_template) = (Vec::new(), None);
    for entry in split_addresses(text) {
        if entry.contains("{{") {
            all.extend(last_template.insert(Template::parse(entry)?).select(addresses));
        } else {
            all.push(entry.to_owned());
        }
    }
    let mut seen = HashSet::new();
    all.retain(|it| seen.insert(it.clone()));
    match last_template {
        Some(template) if all.is_empty() => Err(template.no_address(addresses)),
        _ => Ok(all),
    }
}

/// Splits a list of addresses at whitespace outside `{{ }}`. The path of a Unix socket may contain spaces, so it extends
/// to the next word that is clearly an address.
pub(crate) fn split_addresses(text: &str) -> Vec<&str> {
    let is_address = |word: &str| {
        word.contains(':')
            || word.starts_with(['/', '{'])
            || word == "localhost"
            || word.parse::<IpAddr>().is_ok()
    };
    let mut found: Vec<std::ops::Range<usize>> = Vec::new();
    let (mut start, mut template_end) = (0, 0);
    for (at, c) in text.char_indices().chain([(text.len(), ' ')]) {
        if let Some(inside) = text[at..].strip_prefix("{{").filter(|_| at >= template_end) {
            template_end = text.len() - parse::skip_pipeline(inside).len();
        }
        if at < template_end || !c.is_ascii_whitespace() {
            continue;
        }
        match found.last_mut() {
            _ if start == at => {}
            Some(last) if socket_path(&text[last.clone()]).is_some() && !is_address(&text[start..at]) => {
                last.end = at
            }
            _ => found.push(start..at),
        }
        start = at + 1;
    }
    found.into_iter().map(|range| &text[range]).collect()
}

#[derive(Debug)]
pub(super) struct Template {
    pipeline: Pipeline,
    port: Option<u16>,
}

impl Template {
    /// Parses `{{ PIPELINE }}` or `[{{ PIPELINE }}]`, with an optional `:PORT`.
    pub(super) fn parse(text: &str) -> Result<Template, TemplateError> {
        let (open, close) = if text.starts_with('[') { ("[{{", "]") } else { ("{{", "") };
        let (pipeline, rest) = parse::pipeline(text.strip_prefix(open).ok_or(TemplateError::Unsupported)?)?;
        let suffix = rest.strip_prefix(close).ok_or(TemplateError::Unsupported)?;
        let port = match suffix.strip_prefix(':') {
            Some(digits) => Some(digits.parse().map_err(|_| TemplateError::Port)?),
            None if suffix.is_empty() => None,
            None => return Err(TemplateError::Unsupported),
        };
        Ok(Template { pipeline, port })
    }

    /// The one address that the template selects.
    pub(super) fn evaluate(&self, addresses: &[HostAddress]) -> Result<String, TemplateError> {
        let mut selected = self.select(addresses);
        if selected.len() > 1 {
            return Err(TemplateError::Several(selected.len()));
        }
        selected.pop().ok_or_else(|| self.no_address(addresses))
    }

    fn select_ips(&self, addresses: &[HostAddress]) -> Vec<IpAddr> {
        let mut list: Vec<&HostAddress> = addresses.iter().collect();
        for step in &self.pipeline.steps {
            step.apply(&mut list);
        }
        list.into_iter().map(|it| it.ip).collect()
    }

    fn select(&self, addresses: &[HostAddress]) -> Vec<String> {
        let port = self.port.map(|port| format!(":{port}")).unwrap_or_default();
        let format = |ip| match ip {
            IpAddr::V4(ip) => format!("{ip}{port}"),
            IpAddr::V6(ip) => format!("[{ip}]{port}"),
        };
        self.select_ips(addresses).into_iter().map(format).collect()
    }

    fn no_address(&self, addresses: &[HostAddress]) -> TemplateError {
        const LISTED_MAX: usize = 10;
        let describe = |it: &HostAddress| {
            format!("{} ({}{})", it.ip, it.interface, if it.is_up { "" } else { ", down" })
        };
        let usable = addresses.iter().filter(|it| host::is_forwardable(it.ip));
        let listed: Vec<String> = usable.take(LISTED_MAX).map(describe).collect();
        let mut advice = if listed.is_empty() {
            "this host has only loopback, link-local or reserved addresses, which most templates skip"
                .to_owned()
        } else {
            format!("this host's usable addresses include {}", listed.join(", "))
        };
        let function = self.pipeline.label.clone();
        if function.contains("GetPublic") {
            advice.push_str(". If the host is behind NAT, specify its public IP address instead");
        }
        TemplateError::NoAddress { function, advice }
    }
}
