//! Connections to servers, as the agent and the client library make them.
//!
//! It is made for those two crates. Other programs will find a general HTTP or etcd client more useful.
//!
//! | module | purpose |
//! |---|---|
//! | [`dial`] | a host that has several addresses, of which some may be silent |
//! | [`tls`] | verification, and certificates from files |
//! | [`http`] | one server and its HTTP/1.1 |
//! | [`grpc`] | the frames of gRPC |
//! | [`etcd`] | an etcd of several members |
//! | [`errors`], [`text`] | OS errors, and text as editors save it |
#![forbid(unsafe_code)]

pub mod dial;
pub mod errors;
pub mod etcd;
pub mod grpc;
pub mod http;
pub mod text;
pub mod tls;
