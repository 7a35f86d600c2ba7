//! TLS of the HTTP server: its certificate, and those of its clients.

mod clients;
mod error;
mod server;
mod validity;

pub use tidings_net::tls::PemError;

pub use self::error::CertificateError;
pub use self::server::Certificates;
pub(crate) use self::validity::Validity;
