//! Address templates such as `{{ GetInterfaceIP "eth0" }}`, which Consul evaluates with go-sockaddr
//! (`adapters/agent/docs/configuration.md#address-templates`).
//!
//! Only the host's own interfaces and routing table are read. Nothing is sent over the network.

mod error;
mod host;
mod parse;
mod steps;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::HashSet;
use std::net::IpAddr;

pub(crate) use self::error::TemplateError;
pub(super) use self::host::{HostAddress, is_link_local};
use self::parse::Pipeline;
use crate::util::errors::reason;

/// Replaces a template with the address that it selects: `IP`, `[IPV6]`, or either with the template's port. Text that
/// is not a template is returned unchanged.
///
/// # Errors
/// The template is not supported, or does not select exactly one address.
pub(crate) fn expand(text: &str) -> Result<Cow<'_, str>, TemplateError> {
    if !text.contains("{{") || text.starts_with("unix:/") {
        return Ok(Cow::Borrowed(text));
    }
    Template::parse(text)?.evaluate(&host_addresses()?).map(Cow::Owned)
}

/// Expands a space-separated list, such as `127.0.0.1 {{ GetPrivateIPs }}`, into distinct entries in the forms that
/// [`expand`] returns. As in Consul, a template may select nothing, so that a list can name an interface that only some
/// hosts have.
///
/// # Errors
/// A template is not supported, or the list has only templates that select nothing.
pub(crate) fn expand_all(text: &str) -> Result<Vec<String>, TemplateError> {
    let addresses = if text.contains("{{") { host_addresses()? } else { Vec::new() };
    evaluate_list(text, &addresses)
}

fn host_addresses() -> Result<Vec<HostAddress>, TemplateError> {
    host::addresses().map_err(|error| TemplateError::Interfaces(reason(&error).to_string()))
}

fn evaluate_list(text: &str, addresses: &[HostAddress]) -> Result<Vec<String>, TemplateError> {
    let (mut rest, mut all, mut last_template) = (text.trim_start(), Vec::new(), None);
    while !rest.is_empty() {
        let (word, after_word) = split_word(rest);
        rest = if word.contains("{{") {
            let (template, after_template) = Template::parse_first(rest)?;
            all.extend(template.select(addresses));
            last_template = Some(template);
            after_template.trim_start()
        } else {
            all.push(word.to_owned());
            after_word.trim_start()
        };
    }
    let mut seen = HashSet::new();
    all.retain(|it| seen.insert(it.clone()));
    match last_template {
        Some(template) if all.is_empty() => Err(template.no_address(addresses)),
        _ => Ok(all),
    }
}

fn split_word(text: &str) -> (&str, &str) {
    text.split_at(text.find(char::is_whitespace).unwrap_or(text.len()))
}

#[derive(Debug)]
pub(super) struct Template {
    pipeline: Pipeline,
    port: Option<u16>,
}

impl Template {
    /// Parses `{{ PIPELINE }}` or `[{{ PIPELINE }}]`, with an optional `:PORT`.
    pub(super) fn parse(text: &str) -> Result<Template, TemplateError> {
        match Template::parse_first(text)? {
            (template, "") => Ok(template),
            _ => Err(TemplateError::Unsupported),
        }
    }

    /// Parses the template at the start of a list, and returns the rest of the list.
    fn parse_first(text: &str) -> Result<(Template, &str), TemplateError> {
        let (open, close) = if text.starts_with('[') { ("[{{", "]") } else { ("{{", "") };
        let (pipeline, rest) = parse::pipeline(text.strip_prefix(open).ok_or(TemplateError::Unsupported)?)?;
        let (suffix, rest) = split_word(rest.strip_prefix(close).ok_or(TemplateError::Unsupported)?);
        let port = match suffix.strip_prefix(':') {
            Some(digits) => Some(digits.parse().map_err(|_| TemplateError::Port)?),
            None if suffix.is_empty() => None,
            None => return Err(TemplateError::Unsupported),
        };
        Ok((Template { pipeline, port }, rest))
    }

    /// The one address that the template selects.
    pub(super) fn evaluate(&self, addresses: &[HostAddress]) -> Result<String, TemplateError> {
        let mut selected = self.select(addresses);
        if selected.len() > 1 {
            return Err(TemplateError::Several(selected.len()));
        }
        selected.pop().ok_or_else(|| self.no_address(addresses))
    }

    fn select(&self, addresses: &[HostAddress]) -> Vec<String> {
        let mut list: Vec<&HostAddress> = addresses.iter().collect();
        for step in &self.pipeline.steps {
            step.apply(&mut list);
        }
        let port = self.port.map(|port| format!(":{port}")).unwrap_or_default();
        let format = |address: &HostAddress| match address.ip {
            IpAddr::V4(ip) => format!("{ip}{port}"),
            IpAddr::V6(ip) => format!("[{ip}]{port}"),
        };
        list.into_iter().map(format).collect()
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
