//! Delivers events to a webhook.

use std::time::Duration;

use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method};
use tidings_net::http::Client;
use tidings_net::tls::Security;
use url::{Position, Url};

use super::outcome::Outcome;
use crate::checks::http as web;
use crate::util::output::OutputTail;

/// A webhook's client and path. Connections are reused.
pub(super) struct Webhook {
    client: Client,
    path: String,
}

impl Webhook {
    /// Responses of more than `answer_max` bytes are errors.
    pub(super) fn new(url: &Url, answer_max: usize) -> Webhook {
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
        Webhook { client, path: url[Position::BeforePath..Position::AfterQuery].to_owned() }
    }

    /// Sends an event; the output is the response body.
    pub(super) async fn send(&self, body: Vec<u8>, timeout: Duration) -> Outcome {
        match self.client.send(Method::POST, &self.path, body, timeout).await {
            Ok(reply) => {
                let failure = (!reply.status.is_success()).then(|| format!("status {}", reply.status));
                Outcome { output: OutputTail::complete(reply.body.into()), failure }
            }
            Err(error) => Outcome::failed(error.to_string()),
        }
    }
}
