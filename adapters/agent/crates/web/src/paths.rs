//! Helpers for routers: path normalisation, redirects, and the response to an unsupported method.

use http::{Method, StatusCode};

use super::request::Request;
use super::response::{Body, Response};

/// A 301 with the short page that Go's server sends.
pub fn redirect(location: &str) -> Response {
    let link = format!("<a href=\"{location}\">Moved Permanently</a>.\n\n");
    Response::new(StatusCode::MOVED_PERMANENTLY, Body::Other("text/html; charset=utf-8", link.into()))
        .with("location", location)
}

/// Redirects a request to `path`, with its parameters. Only GET and HEAD get a body.
pub fn moved(request: &Request, path: String) -> Response {
    let answer = redirect(&request.params.behind(path));
    if matches!(request.method, Method::GET | Method::HEAD) {
        answer
    } else {
        Response { body: Body::Empty, ..answer }
    }
}

/// A path without `//`, `.` and `..`, if it has any.
pub fn cleaned(path: &str) -> Option<String> {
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
pub fn not_allowed(request: &Request, allow: &str) -> Response {
    if request.method == Method::OPTIONS {
        return Response::done().with("allow", allow);
    }
    let message = format!("method {} not allowed", request.method);
    Response::error(StatusCode::METHOD_NOT_ALLOWED, message).with("allow", allow)
}
