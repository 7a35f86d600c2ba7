//! A client's credentials, and who is admitted without ACLs (`adapters/agent/docs/security.md#who-can-call-what`).

use http::header::{AUTHORIZATION, HOST, ORIGIN};
use http::{HeaderMap, Method, StatusCode};
use tidings_agent_access::{ANONYMOUS, Credentials, Gate, HTTP_TOKEN, Identity, Mode};
use tidings_agent_runtime::util::text::constant_time_eq;

use super::params::Params;
use super::request::Head;
use super::response::Response;

/// The credentials that a server requires.
#[derive(Clone, Copy, Debug)]
pub struct Access<'a> {
    /// Required from clients without a certificate.
    pub token: Option<&'a str>,
    /// If no token is set, allows writes from any host, not only from this one.
    pub open: bool,
}

const LOCAL_ONLY: &str = "Permission denied: without a token or a client certificate, writes are accepted only from \
    this host. To accept writes from other hosts, set -http-token or -http-client-ca-file. To accept them without \
    authentication, set -http-open";

/// Whether a method changes nothing.
pub const fn reads(method: &Method) -> bool {
    matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS)
}

impl Access<'_> {
    /// The error response, if the request is not admitted. Rules that are enforced decide alone, and later. Beside rules
    /// on trial these settings still hold, but any valid token counts as `http_token`.
    pub fn admit(self, gate: &Gate, head: &Head<'_>) -> Option<Response> {
        match gate.mode() {
            Mode::Off => self.refusal(head),
            Mode::Trial if !self.has_token(gate, head) => {
                let is_required = gate.tokens().is_some_and(|tokens| tokens.by_name.contains_key(HTTP_TOKEN));
                // No client can show the empty token.
                let refusal = Access { token: is_required.then_some(""), ..self }.refusal(head)?;
                // A client would take the refusal for a revocation.
                let shown = Some(credentials(head)).filter(|it| matches!(it.identity, Identity::Proof(_)));
                Some(shown.and_then(|it| gate.identify(it).unavailable()).map_or(refusal, Response::from))
            }
            Mode::Trial | Mode::Enforced => None,
        }
    }

    /// Whether a request that is admitted has a valid token, which a page of another site cannot have.
    pub fn has_token(self, gate: &Gate, head: &Head<'_>) -> bool {
        if gate.mode() == Mode::Off {
            self.token.is_some()
        } else {
            gate.is_valid(credentials(head).identity)
        }
    }

    /// Refuses a change without a token that comes from a page of another site. Its name may lead to this host (DNS
    /// rebinding), and then it looks like the agent's own page.
    pub fn refuse_page(self, gate: &Gate, head: &Head<'_>) -> Option<Response> {
        let origin =
            String::from_utf8_lossy(head.headers.get(ORIGIN).filter(|_| !reads(head.method))?.as_bytes());
        let authority =
            origin.split_once("://").and_then(|(_, rest)| rest.parse::<http::uri::Authority>().ok());
        let is_allowed = authority.is_some_and(|authority| gate.is_own_host(authority.host()))
            || head.from.certified
            || self.open && gate.mode() != Mode::Enforced
            || self.has_token(gate, head);
        let message = || {
            format!(
                "Permission denied: a web page from {origin:?} cannot make changes without a token; if you trust the \
                 page, add its hostname to 'http_hosts'"
            )
        };
        (!is_allowed).then(|| Response::error(StatusCode::FORBIDDEN, message()))
    }

    /// The error response, if the request is not allowed.
    fn refusal(self, head: &Head<'_>) -> Option<Response> {
        let denied = |message: &str| Some(Response::error(StatusCode::FORBIDDEN, message));
        if head.from.certified {
            return None;
        }
        let Some(token) = self.token else {
            let allowed = self.open || reads(head.method) || head.from.addr.to_canonical().is_loopback();
            return if allowed { None } else { denied(LOCAL_ONLY) };
        };
        match presented_token(head.headers, head.params) {
            Some(shown) if constant_time_eq(shown, token) => None,
            None | Some(ANONYMOUS) => denied("Permission denied"),
            Some(_) => denied("ACL not found"),
        }
    }
}

/// Loads a client's token from the store if [`Access`] is going to look at it.
pub async fn load_token(gate: &Gate, head: &Head<'_>) {
    if gate.has_api()
        && (head.headers.contains_key(ORIGIN) || gate.mode() == Mode::Trial)
        && let identity @ Identity::Proof(_) = credentials(head).identity
    {
        gate.load(identity).await;
    }
}

/// Whether a request is cross-site. Browsers send such requests, although the page cannot read the response.
pub fn is_cross_origin(headers: &HeaderMap) -> bool {
    let line = |name| headers.get(name).and_then(|line| line.to_str().ok());
    line(ORIGIN).is_some_and(|origin| origin.split_once("://").map(|(_, host)| host) != line(HOST))
}

/// What a client has shown. A secret counts before a certificate.
pub fn credentials(head: &Head<'_>) -> Credentials {
    // In Consul, `anonymous` is the well-known secret of the anonymous token.
    let identity = match presented_token(head.headers, head.params).filter(|secret| *secret != ANONYMOUS) {
        Some(secret) => Identity::Proof(head.from.proofs.proof_of(secret)),
        None if head.from.certified => Identity::Certificate,
        None => Identity::Anonymous,
    };
    Credentials { identity, from: Some(head.from.addr) }
}

/// The token of a request: as a parameter, in a header of its own, or as a bearer token.
fn presented_token<'a>(headers: &'a HeaderMap, params: &'a Params) -> Option<&'a str> {
    let there = |token: &&str| !token.is_empty();
    // A token may contain non-ASCII characters.
    let line = |name| headers.get(name).and_then(|value| str::from_utf8(value.as_bytes()).ok());
    let bearer = || {
        let (scheme, token) = line(AUTHORIZATION.as_str())?.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
    };
    let own = || line("x-consul-token").filter(there);
    params.get("token").filter(there).or_else(own).or_else(bearer).filter(there)
}

#[cfg(test)]
mod tests {
    use super::super::request::Peer;
    use super::*;

    #[test]
    fn cross_site_requests_are_detected() {
        for (origin, expected) in [
            (None, false),
            (Some("http://localhost:8500"), false),
            (Some("https://localhost:8500"), false),
            (Some("http://evil.example"), true),
            (Some("http://localhost"), true),
            (Some("null"), true),
        ] {
            let mut headers = HeaderMap::from_iter([(HOST, "localhost:8500".parse().unwrap())]);
            headers.extend(origin.map(|origin| (ORIGIN, origin.parse().unwrap())));
            assert_eq!(is_cross_origin(&headers), expected, "{origin:?}");
        }
    }

    #[test]
    fn remote_writes_need_a_token_or_a_certificate() {
        let refused = |from: &str, certified, method: Method, query: &str, token, open| {
            let (headers, params) = (HeaderMap::new(), Params::parse(query));
            let from = &Peer { addr: from.parse().unwrap(), certified, proofs: Default::default() };
            let head = Head { from, method: &method, path: "/", headers: &headers, params: &params };
            Access { token, open }.refusal(&head).is_some()
        };
        let (here, there) = ("127.0.0.1", "192.0.2.7");
        for (from, certified, method, query, token, open, expected) in [
            // No credentials are configured: only this host may write.
            (here, false, Method::PUT, "", None, false, false),
            ("::1", false, Method::PUT, "", None, false, false),
            ("::ffff:127.0.0.1", false, Method::PUT, "", None, false, false),
            (there, false, Method::GET, "", None, false, false),
            (there, false, Method::OPTIONS, "", None, false, false),
            (there, false, Method::PUT, "", None, false, true),
            (there, false, Method::POST, "", None, false, true),
            (there, false, Method::DELETE, "token=x", None, false, true),
            (there, true, Method::PUT, "", None, false, false),
            (there, false, Method::PUT, "", None, true, false),
            // All clients need the token, unless they present a certificate.
            (here, false, Method::GET, "", Some("t"), false, true),
            (there, false, Method::PUT, "", Some("t"), true, true),
            (there, false, Method::PUT, "token=t", Some("t"), false, false),
            (there, false, Method::PUT, "token=s", Some("t"), false, true),
            (there, true, Method::PUT, "", Some("t"), false, false),
        ] {
            let found = refused(from, certified, method.clone(), query, token, open);
            assert_eq!(
                found, expected,
                "{method} {query} from {from}, certified {certified}, {token:?} {open}"
            );
        }
    }
}
