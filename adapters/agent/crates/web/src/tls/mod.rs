//! TLS of the HTTP server: its certificate, and those of its clients.

mod clients;
mod der;
mod error;
mod profile;
mod server;
mod validity;

pub use tidings_net::tls::PemError;

pub(crate) use self::clients::rejection_reason;
pub use self::error::CertificateError;
pub use self::server::Certificates;
pub use self::server::Loaded;
pub use self::validity::Validity;
