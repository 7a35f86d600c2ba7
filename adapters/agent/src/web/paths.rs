//! Helpers for routers: path normalisation, redirects, and the response to an unsupported method.

use http::{Method, StatusCode};

use super::answer::{Answer, Body};
use super::request::Request;

/// A 301 with the short page that Go's server sends.
pub(crate) fn redirect(location: &str) -> Answer {
    let link = format!("<a href=\"{location}\">Moved Permanently</a>.\n\n");
    Answer::new(StatusCode::MOVED_PERMANENTLY, Body::Other("text/html; charset=utf-8", link.into()))
        .with("location", location)
}

/// Redirects a request to `path`, with its parameters. Only GET and HEAD get a body.
pub(crate) fn moved(request: &Request, path: String) -> Answer {
    let answer = redirect(&request.params.behind(path));
    if matches!(request.method, Method::GET | Method::HEAD) {
        answer
    } else {
        Answer { body: Body::Empty, ..answer }
    }
}

/// A path without `//`, `.` and `..`, if it has any.
pub(crate) fn cleaned(path: &str) -> Option<String> {
    let odd = |part: &str| part == "." || part == "..";
    if !path.contains("//") && !path.split('/').any(odd) {
        return None;
    }
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/').filter(|part| !part.is_empty() && *part != ".") {
        if part == ".." {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    // `/v1/kv` itself redirects to `/v1/kv/`.
    let slash = if path.ends_with('/') && !parts.is_empty() || parts == ["v1", "kv"] { "/" } else { "" };
    Some(format!("/{}{slash}", parts.join("/")))
}

/// A 405 that lists the allowed methods, or a 200 with that list for OPTIONS.
pub(crate) fn not_allowed(request: &Request, allow: &str) -> Answer {
    if request.method == Method::OPTIONS {
        return Answer::done().with("allow", allow);
    }
    let message = format!("method {} not allowed", request.method);
    Answer::error(StatusCode::METHOD_NOT_ALLOWED, message).with("allow", allow)
}
