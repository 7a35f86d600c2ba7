//! The requests of apps.

use http::{Method, StatusCode};
use serde::Serialize;
use tidings_agent_access::{Caller, Need, Resource, Scope};
use tidings_agent_catalog::decode::{DecodeError, Fields};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_web::access::{Access, load_token};
use tidings_agent_web::{Api, Body, Head, Request, Response};

use super::app::App;
use super::routers::{Checksum, RouterJson};
use super::{Blued, Refusal, address};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call<'a> {
    Register,
    Refresh(&'a str),
    Fetch(&'a str),
}

fn call<'a>(method: &Method, path: &'a str) -> Option<Call<'a>> {
    if path == "/msd/register" {
        return (method == Method::PUT).then_some(Call::Register);
    }
    // Blued serves `fresh`, but documents `refresh`.
    let refresh = path.strip_prefix("/msd/fresh/").or_else(|| path.strip_prefix("/msd/refresh/"));
    let fetch = || path.strip_prefix("/msd/fetch/").map(Call::Fetch);
    let found = refresh.map(Call::Refresh).or_else(fetch);
    found.filter(|_| method == Method::GET)
}

impl Api for Blued {
    fn log(&self) -> &Log {
        self.0.control.log()
    }

    async fn prepare(&self, head: &Head<'_>) {
        load_token(self.0.control.gate(), head).await;
    }

    fn refusal(&self, head: &Head<'_>) -> Option<Response> {
        // Without a token it is served on the loopback only, or was opened to all.
        let (access, gate) =
            (Access { token: self.0.config.token.as_deref(), open: true }, self.0.control.gate());
        access.admit(gate, head).or_else(|| Access { open: false, ..access }.refuse_page(gate, head))
    }

    async fn answer(&self, request: Request) -> Response {
        let Request { method, path, body, credentials, .. } = &request;
        let Some(call) = call(method, path) else {
            return Response::error(StatusCode::NOT_FOUND, "404 page not found");
        };
        let caller = self.0.control.gate().authenticate_for(*credentials, Scope::Discovery).await;
        let answer = Response::from(serve(self, &caller, call, body).await);
        let (is_change, status) = (call == Call::Register, answer.status.as_u16());
        caller.record(format_args!("{method} {path}"), format_args!(" (apps)"), is_change, &status);
        caller.warning().into_iter().fold(answer, |answer, warning| answer.with("x-tidings-warning", warning))
    }
}

async fn serve(blued: &Blued, caller: &Caller, call: Call<'_>, body: &[u8]) -> Result<Response, Response> {
    let is_list = matches!(call, Call::Fetch(_));
    caller.check(
        if is_list { Need::Sees(&[Resource::Service, Resource::Node]) } else { Need::InHandler },
        "",
    )?;
    match call {
        Call::Register => Ok(register(blued, caller, body).await),
        Call::Refresh(part) => {
            let addr = address::from_path(part).ok_or_else(no_address)?;
            blued.require_renewal(caller, &addr)?;
            Ok(refresh(blued, caller, &addr).await)
        }
        Call::Fetch(part) => {
            let addr = address::from_path(part).ok_or_else(no_address)?;
            blued
                .catalog()
                .check_ready()
                .await
                .map_err(|error| problem(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()))?;
            Ok(bulk::run_if(blued.catalog().is_large(), || fetch(blued, caller, &addr)).await)
        }
    }
}

/// A JSON response that preserves the field order.
fn json(status: StatusCode, value: &impl Serialize) -> Response {
    // Maps have text keys, and nothing else can fail.
    let bytes = serde_json::to_vec(value).unwrap_or_default();
    Response::new(status, Body::Other("application/json", bytes.into()))
}

fn problem(status: StatusCode, error: &str) -> Response {
    json(status, &serde_json::json!({ "error": error }))
}

fn no_address() -> Response {
    problem(StatusCode::BAD_REQUEST, "error decoding addr")
}

async fn register(blued: &Blued, caller: &Caller, body: &[u8]) -> Response {
    let Ok((addr, providers, consumers)) = read(body) else {
        return problem(StatusCode::BAD_REQUEST, "problem decoding body");
    };
    let app = match App::new(addr, providers, consumers) {
        Ok(app) => app,
        Err(words) => return problem(StatusCode::BAD_REQUEST, &words),
    };
    match blued.register(caller, app).await {
        Ok(()) => json(StatusCode::CREATED, &()),
        Err(Refusal::Denied(denied)) => denied.into(),
        Err(Refusal::Full(words)) => problem(StatusCode::SERVICE_UNAVAILABLE, &words),
        Err(Refusal::TooLarge(words)) => problem(StatusCode::PAYLOAD_TOO_LARGE, &words),
        Err(Refusal::Failed(words)) => problem(StatusCode::INTERNAL_SERVER_ERROR, &words),
    }
}

/// Address, providers and consumers; what is absent is empty.
pub fn read(body: &[u8]) -> Result<(String, Vec<String>, Vec<String>), DecodeError> {
    let mut fields = Fields::parse(body)?;
    Ok((fields.text(&["addr"])?, fields.texts(&["providers"])?, fields.texts(&["consumers"])?))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct State {
    is_live: bool,
    #[serde(rename = "routerCS")]
    checksum: String,
}

async fn refresh(blued: &Blued, caller: &Caller, addr: &str) -> Response {
    let state = blued.refresh(addr).await;
    let checksum = blued.visible_checksum(caller, addr, state.checksum).hex();
    json(StatusCode::ACCEPTED, &State { is_live: state.live, checksum })
}

#[derive(Serialize)]
struct Fetched {
    routers: Option<Vec<RouterJson>>,
    checksum: String,
}

fn fetch(blued: &Blued, caller: &Caller, addr: &str) -> Response {
    let Some(routers) = blued.fetch_visible(caller, addr) else { return json(StatusCode::OK, &()) };
    if routers.is_empty() {
        return json(StatusCode::OK, &Fetched { routers: None, checksum: String::new() });
    }
    let mut sum = Checksum::default();
    for router in &routers {
        sum.add(Checksum(router.checksum[..].try_into().unwrap_or_default()));
    }
    let shown = routers.into_iter().map(RouterJson::from).collect();
    json(StatusCode::OK, &Fetched { routers: Some(shown), checksum: sum.hex() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_path_has_its_method_and_all_others_lead_nowhere() {
        for (method, path, expected) in [
            (Method::PUT, "/msd/register", Some(Call::Register)),
            (Method::POST, "/msd/register", None),
            (Method::PUT, "/msd/register/", None),
            (Method::GET, "/msd/fresh/YQ==", Some(Call::Refresh("YQ=="))),
            (Method::GET, "/msd/refresh/a/b//c", Some(Call::Refresh("a/b//c"))),
            (Method::GET, "/msd/fetch/", Some(Call::Fetch(""))),
            (Method::PUT, "/msd/fetch/YQ==", None),
            (Method::GET, "/msd/fetch", None),
            (Method::GET, "/msd/router/YQ==", None),
            (Method::GET, "/", None),
        ] {
            assert_eq!(call(&method, path), expected, "{method} {path}");
        }
    }
}
