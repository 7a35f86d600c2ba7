//! `/ui/`: the web UI for services, nodes, keys and sessions. It is static, and calls the API like any client, with the
//! token that the user enters.

use http::StatusCode;

use crate::web::answer::{Answer, Body};
use crate::web::paths::redirect;

const HOME: &str = "/ui/";
/// Path below [`HOME`], content type and content of each file.
const FILES: [(&str, &str, &str); 5] = [
    ("", "text/html; charset=utf-8", include_str!("ui/page.html")),
    ("page.css", "text/css; charset=utf-8", include_str!("ui/page.css")),
    ("page.js", "text/javascript; charset=utf-8", include_str!("ui/page.js")),
    ("api.js", "text/javascript; charset=utf-8", include_str!("ui/api.js")),
    ("store.js", "text/javascript; charset=utf-8", include_str!("ui/store.js")),
];
/// Forbids external resources, inline scripts and framing.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      form-action 'none'; frame-ancestors 'none'; base-uri 'none'";

/// Whether a path belongs to the web UI.
pub(super) fn has(path: &str) -> bool {
    path == "/" || path == "/ui" || path.starts_with(HOME)
}

/// Serves a file. Links into Consul's UI are redirected to the equivalent view.
pub(super) fn answer(path: &str) -> Answer {
    let inside = path.strip_prefix(HOME);
    let file = inside.and_then(|inside| FILES.iter().find(|(name, ..)| *name == inside));
    match (file, inside) {
        (Some((_, kind, text)), _) => Answer::new(StatusCode::OK, Body::Other(kind, text.as_bytes().into()))
            .with("content-security-policy", POLICY)
            .with("x-content-type-options", "nosniff")
            .with("referrer-policy", "no-referrer")
            .with("cache-control", "no-cache"),
        (None, Some(inside)) => redirect(&format!("{HOME}#/{inside}")),
        (None, None) => redirect(HOME),
    }
}
