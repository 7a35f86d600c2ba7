//! Parses an entry of `watches`.

use std::time::Duration;

use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tidings_agent_runtime::util::duration;

use super::SHELL;
use super::http_url::WebhookUrl;
use super::query::{InvalidWatch, Parameters, Query};

const HTTP_TIMEOUT: Duration = Duration::from_secs(10);

/// A validated entry of `watches` in a configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchConfig {
    #[doc(hidden)]
    pub query: Query,
    #[doc(hidden)]
    pub token: Option<HeaderValue>,
    #[doc(hidden)]
    pub handler: Handler,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Handler {
    Program { program: String, args: Vec<String> },
    Http(Box<HttpHandler>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpHandler {
    pub url: WebhookUrl,
    pub method: Method,
    pub headers: HeaderMap,
    pub timeout: Duration,
    pub skips_verification: bool,
}

/// The shell for a handler's command line. It is `$SHELL` as in Consul, unless that is the placeholder of a service account.
pub fn shell() -> String {
    let is_usable =
        |path: &String| !(path.is_empty() || path.ends_with("/false") || path.ends_with("/nologin"));
    std::env::var("SHELL").ok().filter(is_usable).unwrap_or_else(|| SHELL.to_owned())
}

impl WatchConfig {
    pub(crate) fn parse(value: &Value) -> Result<WatchConfig, InvalidWatch> {
        let mut fields = Fields::of(value).ok_or(InvalidWatch::Value("watches", "a list of objects"))?;
        let parameters = Parameters {
            kind: fields.text("type")?,
            datacenter: fields.text("datacenter")?,
            key: fields.text("key")?,
            prefix: fields.text("prefix")?,
            service: fields.text("service")?,
            tags: fields.texts("tag")?,
            passing_only: fields.switch("passingonly")?,
            state: fields.text("state")?,
            name: fields.text("name")?,
            filter: fields.text("filter")?,
            stale: fields.switch("stale")?,
        };
        let token = match fields.text("token")?.trim() {
            "" => None,
            token => Some(secret(token).ok_or(InvalidWatch::Value("token", "free of control characters"))?),
        };
        let (query, handler) = (parameters.query()?, handler(&mut fields)?);
        fields.finish()?;
        parameters.check_filter()?;
        Ok(WatchConfig { query, token, handler })
    }

    /// The program that the handler runs, if any.
    #[doc(hidden)]
    pub fn program(&self) -> Option<&str> {
        if let Handler::Program { program, .. } = &self.handler { Some(program) } else { None }
    }
}

fn handler(fields: &mut Fields) -> Result<Handler, InvalidWatch> {
    let is_http = match &*fields.text("handler_type")? {
        "" | "script" => false,
        "http" => true,
        _ => return Err(InvalidWatch::Value("handler_type", "script or http")),
    };
    let (args, script, http) =
        (fields.texts("args")?, fields.text("handler")?, fields.block("http_handler_config")?);
    match (args.as_slice(), script.is_empty(), http) {
        ([program, args @ ..], true, None) if !is_http => {
            Ok(Handler::Program { program: program.clone(), args: args.to_vec() })
        }
        ([], false, None) if !is_http => {
            Ok(Handler::Program { program: shell(), args: vec!["-c".to_owned(), script] })
        }
        ([], true, Some(http)) if is_http => Ok(Handler::Http(Box::new(http_handler(http)?))),
        _ => Err(InvalidWatch::Handler),
    }
}

fn http_handler(fields: Fields) -> Result<HttpHandler, InvalidWatch> {
    // Consul ignores the case of these keys, but not that of the watch's own keys.
    let mut fields =
        Fields(fields.0.into_iter().map(|(key, value)| (key.to_ascii_lowercase(), value)).collect());
    let url = match &*fields.text("path")? {
        "" => return Err(InvalidWatch::Missing("path")),
        text => WebhookUrl::parse(text).ok().filter(|_| text.contains("://")),
    };
    let url = url.ok_or(InvalidWatch::Value("path", "an http:// or https:// URL"))?;
    let method = match &*fields.text("method")? {
        "" => Method::POST,
        text => text.parse().map_err(|_| InvalidWatch::Value("method", "an HTTP method"))?,
    };
    let timeout = match &*fields.text("timeout")? {
        "" => Some(HTTP_TIMEOUT),
        text => duration::parse(text).ok().filter(|time| !time.is_zero()),
    };
    let timeout = timeout.ok_or(InvalidWatch::Value("timeout", "a positive duration, such as 10s"))?;
    let headers = fields.block("header")?.map_or(Some(HeaderMap::new()), headers);
    let headers =
        headers.ok_or(InvalidWatch::Value("header", "a map from header names to lists of valid values"))?;
    let skips_verification = fields.switch("tls_skip_verify")?;
    fields.finish()?;
    Ok(HttpHandler { url, method, headers, timeout, skips_verification })
}

fn headers(fields: Fields) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (name, values) in fields.0 {
        let name = HeaderName::try_from(name).ok()?;
        for value in strings(values)? {
            headers.try_append(&name, secret(&value)?).ok()?;
        }
    }
    // The body determines these.
    headers.remove(CONTENT_LENGTH);
    headers.remove(TRANSFER_ENCODING);
    Some(headers)
}

/// A header value that `Debug` hides.
fn secret(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_bytes(text.as_bytes()).ok()?;
    value.set_sensitive(true);
    Some(value)
}

fn strings(value: Value) -> Option<Vec<String>> {
    if let Value::String(one) = value { Some(vec![one]) } else { serde_json::from_value(value).ok() }
}

/// The fields of an object that have not been read yet. `null` counts as absent.
struct Fields(Map<String, Value>);

impl Fields {
    /// HCL that was converted to JSON has each block in a list.
    fn of(value: &Value) -> Option<Fields> {
        let value = if let Some([only]) = value.as_array().map(Vec::as_slice) { only } else { value };
        let mut fields = value.as_object()?.clone();
        fields.retain(|_, value| !value.is_null());
        Some(Fields(fields))
    }

    fn take<T: DeserializeOwned + Default>(&mut self, key: &'static str) -> Option<T> {
        self.0.remove(key).map_or(Some(T::default()), |value| serde_json::from_value(value).ok())
    }

    fn text(&mut self, key: &'static str) -> Result<String, InvalidWatch> {
        self.take(key).ok_or(InvalidWatch::Value(key, "a string"))
    }

    fn switch(&mut self, key: &'static str) -> Result<bool, InvalidWatch> {
        self.take(key).ok_or(InvalidWatch::Value(key, "true or false"))
    }

    fn texts(&mut self, key: &'static str) -> Result<Vec<String>, InvalidWatch> {
        self.0
            .remove(key)
            .map_or(Some(Vec::new()), strings)
            .ok_or(InvalidWatch::Value(key, "a list of strings"))
    }

    fn block(&mut self, key: &'static str) -> Result<Option<Fields>, InvalidWatch> {
        self.0
            .remove(key)
            .map(|value| Fields::of(&value).ok_or(InvalidWatch::Value(key, "an object")))
            .transpose()
    }

    fn finish(self) -> Result<(), InvalidWatch> {
        self.0.into_iter().next().map_or(Ok(()), |(key, _)| Err(InvalidWatch::Unknown(key)))
    }
}
