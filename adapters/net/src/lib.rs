//! Networking code shared by the Tidings agent and client library.
//!
//! This crate is intended only for the Tidings crates. Other programs should use a general-purpose HTTP or etcd client.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`dial`] | Connects to a host that has several addresses, some of which may not respond |
//! | [`tls`] | Verifies server certificates, and loads certificates from files |
//! | [`http`] | HTTP/1.1 client for a single server |
//! | [`grpc`] | gRPC message framing |
//! | [`etcd`] | etcd client that fails over between etcd members |
//! | [`errors`] | Formats operating system errors |
//! | [`text`] | Decodes UTF-8 and UTF-16 text, with or without a byte-order mark |
#![forbid(unsafe_code)]

pub mod dial;
pub mod errors;
#[cfg(feature = "clients")]
pub mod etcd;
#[cfg(feature = "clients")]
pub mod grpc;
#[cfg(feature = "clients")]
pub mod http;
#[doc(hidden)]
pub mod resolve;
pub mod text;
pub mod tls;

/// An `async fn` is compiled again in each crate and codegen unit that awaits it. A function that returns this type, and
/// is neither generic nor inlined, is compiled once.
#[cfg(feature = "clients")]
type BoxFuture<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>>;
