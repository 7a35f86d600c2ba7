//! What stores of the client library have in common, as far as elections need it.

pub(crate) mod agent;

use std::pin::Pin;
use std::time::Duration;

use super::error::Error;

/// Those of the library can be sent to other threads, which streams of the simulator cannot.
pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + 'a>>;

/// What a store needs to find a seat again.
#[derive(Clone, Debug)]
pub(crate) struct Lease(String);

impl Lease {
    pub(crate) fn new(text: String) -> Lease {
        Lease(text)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

/// A state of the store: the index that an agent has returned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Version(pub(crate) u64);

#[allow(dead_code, reason = "nobody looks on here")]
pub(crate) struct Leader {
    pub(crate) proposal: Vec<u8>,
    pub(crate) token: u64,
}

/// The same as in the library, where it is documented.
pub(crate) trait Elections {
    fn stand<'a>(&'a self, election: &'a str, proposal: &'a [u8], ttl: Duration) -> Boxed<'a, Lease>;

    fn turn<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, u64>;

    fn hold<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    fn resign<'a>(&'a self, seat: &'a Lease) -> Boxed<'a, ()>;

    fn safe_time(&self, ttl: Duration) -> Duration;

    #[allow(dead_code, reason = "nobody looks on here")]
    fn leader<'a>(
        &'a self,
        election: &'a str,
        after: Option<Version>,
    ) -> Boxed<'a, (Option<Leader>, Version)>;
}
