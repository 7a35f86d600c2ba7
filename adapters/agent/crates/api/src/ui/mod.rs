//! `/ui/`: the web UI (`adapters/agent/docs/monitoring.md#web-ui`). It is static, and calls the API like any client, with the token
//! that the user enters. Its modules begin at `ui/page.js`.

use http::StatusCode;
use tidings_agent_web::paths::redirect;
use tidings_agent_web::response::{Body, Response};

const HOME: &str = "/ui/";
const INDEX: &str = include_str!("assets/page.html");

macro_rules! files {
    ($($path:literal,)*) => { &[$(($path, include_str!(concat!("assets/", $path)))),*] };
}

/// Path below [`HOME`] and content of the other files.
const FILES: &[(&str, &str)] = files![
    "api.js",
    "bad.svg",
    "cluster.js",
    "datacenter.js",
    "dom.js",
    "feed.js",
    "format.js",
    "good.svg",
    "history.js",
    "journal.js",
    "network.js",
    "page.css",
    "page.js",
    "parts.css",
    "problems.js",
    "routes.js",
    "search.js",
    "store.js",
    "timeline.js",
    "widgets.js",
    "views/acls.js",
    "views/commands.js",
    "views/doctor.js",
    "views/editor.js",
    "views/events.js",
    "views/instances.js",
    "views/keys.js",
    "views/locks.js",
    "views/nodes.js",
    "views/overview.js",
    "views/send.js",
    "views/services.js",
    "views/verdict.js",
];
/// Forbids external resources, inline scripts and styles, parsing of markup by scripts, and framing.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'none'; frame-ancestors 'none'; base-uri 'none'; require-trusted-types-for 'script'";

/// Whether a path belongs to the web UI.
pub(crate) fn has(path: &str) -> bool {
    path == "/" || path == "/ui" || path.starts_with(HOME)
}

/// Serves a file. Links into Consul's UI are redirected to the equivalent view.
pub(crate) fn answer(path: &str) -> Response {
    let inside = path.strip_prefix(HOME);
    match (inside.and_then(file), inside) {
        (Some((kind, text)), _) => Response::new(StatusCode::OK, Body::Other(kind, text.as_bytes().into()))
            .with("content-security-policy", POLICY)
            .with("x-content-type-options", "nosniff")
            .with("referrer-policy", "no-referrer")
            .with("cache-control", "no-cache"),
        (None, Some(inside)) => redirect(&format!("{HOME}#/{inside}")),
        (None, None) => redirect(HOME),
    }
}

/// The content type and content of a file.
fn file(path: &str) -> Option<(&'static str, &'static str)> {
    if path.is_empty() {
        return Some(("text/html; charset=utf-8", INDEX));
    }
    let (_, text) = FILES.iter().find(|(name, _)| *name == path)?;
    let kind = match path.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some((kind, text))
}
