//! The URLs of webhooks and HTTP checks.

use std::borrow::Cow;
use std::net::Ipv4Addr;

use tidings_agent_catalog::{NonstandardIpv4, with_default_host};
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use url::{ParseError, Position, Url};

/// A webhook's URL, which remembers a nonstandard IPv4 address as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookUrl {
    pub url: Url,
    pub nonstandard: Option<NonstandardIpv4>,
}

impl WebhookUrl {
    pub(crate) fn parse(text: &str) -> Result<WebhookUrl, String> {
        Ok(WebhookUrl { url: parse(text)?, nonstandard: NonstandardIpv4::in_url(text) })
    }

    /// The text that parses back to this URL, including its password.
    pub fn text(&self) -> String {
        let host = self
            .nonstandard
            .as_ref()
            .map_or(&self.url[Position::BeforeHost..Position::AfterHost], |it| it.as_str());
        format!("{}{host}{}", &self.url[..Position::BeforeHost], &self.url[Position::AfterHost..])
    }

    pub fn shown(&self) -> String {
        MaskedUrl::without_path(&self.text()).to_string()
    }

    /// Whether two URLs are equal apart from their passwords.
    pub(crate) fn has_same_target(&self, other: &WebhookUrl) -> bool {
        let (ours, theirs) = (&self.url, &other.url);
        ours[..Position::AfterUsername] == theirs[..Position::AfterUsername]
            && ours[Position::BeforeHost..] == theirs[Position::BeforeHost..]
    }
}

/// Parses an HTTP or HTTPS URL. The scheme is optional, as in `localhost:8000/health`.
pub fn parse(text: &str) -> Result<Url, String> {
    let text = &*with_default_host(&unbracketed(text.trim()));
    let scheme = text.split(':').next().unwrap_or_default();
    let has_scheme =
        text.contains("://") || ["http", "https"].iter().any(|it| scheme.eq_ignore_ascii_case(it));
    let url = if has_scheme { Url::parse(text) } else { Url::parse(&format!("http://{text}")) };
    require_http(url)
}

/// A URL without the brackets around an IPv4 address, which Go's clients write and read, though only IPv6 ones have them.
fn unbracketed(text: &str) -> Cow<'_, str> {
    match text.split_once('[').and_then(|(before, rest)| Some((before, rest.split_once(']')?))) {
        Some((before, (host, behind))) if host.parse::<Ipv4Addr>().is_ok() => {
            format!("{before}{host}{behind}").into()
        }
        _ => text.into(),
    }
}

pub fn require_http(url: Result<Url, ParseError>) -> Result<Url, String> {
    let url = url.map_err(|error| format!("invalid URL: {error}"))?;
    match url.scheme() {
        "http" | "https" => Ok(url),
        other => Err(format!("unsupported protocol scheme {other:?}")),
    }
}
