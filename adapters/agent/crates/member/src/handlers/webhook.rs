//! Delivers events to a webhook.

use std::time::Duration;

use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method};
use tidings_agent_catalog::NonstandardIpv4;
use tidings_agent_config::handlers::http_url::WebhookUrl;
use tidings_agent_runtime::util::output::OutputTail;
use tidings_net::http::Client;
use tidings_net::http::HttpError;
use tidings_net::tls::Security;
use url::Position;

use super::outcome::{NotStarted, Outcome};
use crate::checks::http as web;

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
