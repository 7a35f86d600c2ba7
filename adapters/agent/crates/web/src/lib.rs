//! The generic HTTP server that Consul's and Blued's APIs share: connections, requests and responses. The endpoints
//! are in `consul/routes.rs`.
//!
//! This crate is internal to the `tidings` agent, and has no stable API.
#![forbid(unsafe_code)]
#![allow(rustdoc::private_intra_doc_links)]

pub mod access;
mod admission;
pub mod audit;
pub mod chunks;
mod drain;
mod endpoint;
mod exchange;
mod half_close;
mod handshake;
mod heads;
mod limits;
pub mod local;
pub mod network;
pub mod params;
mod parking;
pub mod paths;
mod progress;
pub mod request;
pub mod response;
mod rules;
mod server;
mod streaming_body;
pub mod tls;
mod written;

pub use self::endpoint::{BoundEndpoint, Endpoint};
pub use self::exchange::Style;
pub use self::limits::Limits;
pub use self::request::{Api, Head, Request};
pub use self::response::{Body, Response};
pub use self::rules::Rules;
pub use self::server::{Listeners, serve};
pub use self::written::{EncodedJson, indented};
