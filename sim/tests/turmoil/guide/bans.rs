use axum::{Router, extract::Path, extract::State, http::StatusCode, routing::get};
use tidings_core::Config;
use tidings_tokio::{Events, Handle};

pub fn config(name: &str) -> Config {
    let mut config = Config::lan(name, ([0, 0, 0, 0], 7946).into());
    config.registry.enabled = true;
    config
}

pub fn app(member: Handle, _events: Events) -> Router {
    Router::new().route("/bans/{user}", get(is_banned).put(ban)).with_state(member)
}

async fn ban(State(member): State<Handle>, Path(user): Path<String>) -> StatusCode {
    member.set_property(format!("ban/{user}"), "").await.map_or(StatusCode::SERVICE_UNAVAILABLE, |()| StatusCode::OK)
}

async fn is_banned(State(member): State<Handle>, Path(user): Path<String>) -> String {
    let key = format!("ban/{user}");
    member.view().iter().any(|owner| member.property(owner.name(), &key).is_some()).to_string()
}
