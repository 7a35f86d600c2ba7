//! Delivers events to a webhook.

use std::time::Duration;

use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method};
use tidings_net::http::Client;
use tidings_net::http::HttpError;
use tidings_net::tls::Security;
use url::{Position, Url};

use super::outcome::{NotStarted, Outcome};
use crate::catalog::NonstandardIpv4;
use crate::checks::http as web;
use crate::util::masked_url::MaskedUrl;
use crate::util::output::OutputTail;

/// A webhook's URL, which remembers a nonstandard IPv4 address as it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WebhookUrl {
    url: Url,
    pub(super) nonstandard: Option<NonstandardIpv4>,
}

impl WebhookUrl {
    pub(super) fn parse(text: &str) -> Result<WebhookUrl, String> {
        Ok(WebhookUrl { url: web::parse(text)?, nonstandard: NonstandardIpv4::in_url(text) })
    }

    /// The text that parses back to this URL, including its password.
    pub(super) fn text(&self) -> String {
        let host = self
            .nonstandard
            .as_ref()
            .map_or(&self.url[Position::BeforeHost..Position::AfterHost], |it| it.as_str());
        format!("{}{host}{}", &self.url[..Position::BeforeHost], &self.url[Position::AfterHost..])
    }

    pub(super) fn shown(&self) -> String {
        MaskedUrl::without_path(&self.text()).to_string()
    }

    /// Whether two URLs are equal apart from their passwords.
    pub(super) fn has_same_target(&self, other: &WebhookUrl) -> bool {
        let (ours, theirs) = (&self.url, &other.url);
        ours[..Position::AfterUsername] == theirs[..Position::AfterUsername]
            && ours[Position::BeforeHost..] == theirs[Position::BeforeHost..]
    }
}

/// A webhook's client and path. Connections are reused.
pub(super) struct Webhook {
    client: Client,
    method: Method,
    path: String,
    /// An address that may belong to another host than the author meant, so nothing is sent to it.
    ambiguous: Option<NonstandardIpv4>,
}

impl Webhook {
    /// Responses of more than `answer_max` bytes are errors.
    pub(super) fn new(target: &WebhookUrl, answer_max: usize) -> Webhook {
        let (url, ambiguous) =
            (&target.url, target.nonstandard.clone().filter(NonstandardIpv4::is_ambiguous));
        let host = url.host_str().unwrap_or_default();
        let port = url.port_or_known_default().unwrap_or_default();
        let security = (url.scheme() == "https").then(Security::default);
        let json = HeaderValue::from_static("application/json");
        let mut client =
            Client::new(format!("{host}:{port}"), security, answer_max).with_header(CONTENT_TYPE, json);
        if !url.username().is_empty() || url.password().is_some() {
            let basic = HeaderValue::from_str(&web::basic(url)).expect("base64 fits a header");
            client = client.with_header(AUTHORIZATION, basic);
        }
        Webhook {
            client,
            method: Method::POST,
            path: url[Position::BeforePath..Position::AfterQuery].to_owned(),
            ambiguous,
        }
    }

    /// Changes the method and adds headers. With `skips_verification`, any server certificate is accepted.
    pub(super) fn customized(self, method: Method, headers: HeaderMap, skips_verification: bool) -> Webhook {
        let client = self.client.with_headers(headers);
        Webhook {
            client: if skips_verification { client.without_verification() } else { client },
            method,
            ..self
        }
    }

    /// Like [`send`](Self::send), but only the status counts. The output is the end of the response body, which may have any
    /// size or be cut short.
    pub(super) async fn notify(
        &self,
        body: Vec<u8>,
        timeout: Duration,
        output_max: usize,
    ) -> Result<Outcome, NotStarted> {
        if let Some(address) = &self.ambiguous {
            return Ok(Outcome::failed(address.to_string()));
        }
        let start = tokio::time::Instant::now();
        let mut reply = match self.client.stream(self.method.clone(), &self.path, body, timeout).await {
            Ok(reply) => reply,
            Err(HttpError::Dial(error)) => return Err(NotStarted(error.to_string())),
            Err(error) => return Ok(Outcome::failed(error.to_string())),
        };
        let mut output = OutputTail::new(output_max);
        let read = async {
            while let Ok(Some(chunk)) = reply.chunk().await {
                output.push(&chunk);
            }
        };
        let _ = tokio::time::timeout_at(start + timeout, read).await;
        let status = reply.status();
        Ok(Outcome { output, failure: (!status.is_success()).then(|| format!("status {status}")) })
    }

    /// Sends an event; the output is the response body.
    pub(super) async fn send(&self, body: Vec<u8>, timeout: Duration) -> Outcome {
        if let Some(address) = &self.ambiguous {
            return Outcome::failed(address.to_string());
        }
        match self.client.send(self.method.clone(), &self.path, body, timeout).await {
            Ok(reply) => {
                let failure = (!reply.status.is_success()).then(|| format!("status {}", reply.status));
                Outcome { output: OutputTail::complete(reply.body.into()), failure }
            }
            Err(error) => Outcome::failed(error.to_string()),
        }
    }
}
