//! The generic HTTP server that Consul's and Blued's APIs share: connections, requests and responses. The endpoints
//! are in `consul/routes.rs`.

pub(crate) mod access;
mod admission;
pub(crate) mod audit;
pub(crate) mod chunks;
mod drain;
mod endpoint;
mod exchange;
mod half_close;
mod handshake;
mod heads;
mod limits;
pub(crate) mod local;
pub(crate) mod network;
pub(crate) mod params;
pub(crate) mod paths;
mod progress;
pub(crate) mod request;
pub(crate) mod response;
mod rules;
mod server;
mod streaming_body;
mod written;

pub(crate) use self::endpoint::{BoundEndpoint, Endpoint};
pub(crate) use self::exchange::Style;
pub use self::limits::Limits;
pub(crate) use self::request::{Api, Head, Request};
pub(crate) use self::response::{Body, Response};
pub use self::rules::Rules;
pub(crate) use self::server::{Listeners, serve};
pub(crate) use self::written::{EncodedJson, indented};
