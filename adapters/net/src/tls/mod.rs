//! TLS on the client's side, and certificates from files.

mod client;
mod files;

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};
use tokio::io::{AsyncRead, AsyncWrite};

#[cfg(feature = "clients")]
pub(crate) use self::client::connect_with;
pub use self::client::{Identity, Security, Trust, connect, connect_as};
pub use self::files::{PemError, certificates, private_key};
#[doc(hidden)]
pub use self::files::{certificates_in, private_key_in};

/// A byte stream, encrypted or not.
pub trait Bytes: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Bytes for T {}

/// A connection, encrypted or not.
pub type Connection = Box<dyn Bytes>;

/// The cryptography provider.
#[must_use]
#[allow(
    deprecated,
    reason = "`ring` lacks post-quantum key exchange, but aws-lc-rs triples a TLS client's build time and doubles its size"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
