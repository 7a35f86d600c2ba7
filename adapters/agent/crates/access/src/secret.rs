//! Secrets, and the credentials that a client presented (`adapters/agent/docs/access.md#tokens`).
//!
//! A client shows a secret. Agents pass on its proof, and the configuration has the hash of that. So a file opens
//! nothing, and a proof that is read between two agents is of no use at HTTP and RPC. Secrets are random, and need no
//! slow hash.

use std::fmt;
use std::net::IpAddr;
use std::sync::Mutex;

use ring::digest::{Context, SHA256};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::text::constant_time_eq;

/// Bytes of a secret.
pub const SECRET_MAX: usize = 255;
const VERSION: &str = "v1:";

pub fn sha256(parts: &[&[u8]]) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    parts.iter().for_each(|part| context.update(part));
    let mut digest = [0; 32];
    digest.copy_from_slice(context.finish().as_ref());
    digest
}

/// What agents pass on in place of a secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Proof {
    bytes: [u8; 32],
    hash: Hash,
}

impl Proof {
    pub fn new(bytes: [u8; 32]) -> Proof {
        Proof { bytes, hash: Hash(sha256(&[&bytes])) }
    }

    /// A secret that is too long is not hashed: it gets a proof that no secret has.
    pub fn of(secret: &str) -> Proof {
        Proof::new(if secret.len() > SECRET_MAX {
            [0; 32]
        } else {
            sha256(&[b"tidings1:", secret.as_bytes()])
        })
    }

    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.bytes
    }

    pub fn hash(&self) -> Hash {
        self.hash
    }
}

/// The last secret of a connection, and its proof: the two hashes cost more than the rest of an authorization. The token is
/// still looked up for each request, so a reload applies at once.
#[derive(Default)]
pub struct ProofCache(Mutex<Option<(Box<str>, Proof)>>);

impl ProofCache {
    pub fn proof_of(&self, secret: &str) -> Proof {
        match &mut *lock(&self.0) {
            // A proxy sends the requests of several clients on one connection.
            Some((last, proof)) if constant_time_eq(last, secret) => *proof,
            _ if secret.len() > SECRET_MAX => Proof::of(secret),
            last => last.insert((secret.into(), Proof::of(secret))).1,
        }
    }
}

/// What the configuration has in place of a secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hash([u8; 32]);

impl Hash {
    /// Stands for the store's anonymous token. No secret has this hash.
    pub const ANONYMOUS: Hash = Hash([0; 32]);

    pub fn parse(text: &str) -> Option<Hash> {
        let digits = text.strip_prefix(VERSION)?.chars().map(|digit| digit.to_digit(16));
        let digits = digits.collect::<Option<Vec<u32>>>().filter(|digits| digits.len() == 64)?;
        Some(Hash(std::array::from_fn(|at| (digits[2 * at] << 4 | digits[2 * at + 1]) as u8)))
    }

    pub fn render(&self) -> String {
        self.0.iter().fold(VERSION.to_owned(), |text, byte| format!("{text}{byte:02x}"))
    }
}

impl fmt::Debug for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Proof(..)")
    }
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hash(..)")
    }
}

/// Who a client claims to be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Identity {
    #[default]
    Anonymous,
    /// It has shown a secret.
    Proof(Proof),
    /// It has shown a trusted certificate and no secret. Another agent cannot verify that, and takes it for anonymous.
    Certificate,
    /// It asks by DNS.
    Dns,
    /// It has the key in `rpc_auth`, or may open RPC's socket file. Never passed on.
    Host,
}

/// What a request carries for its authorization, also from agent to agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    pub identity: Identity,
    /// The client's address, for the log.
    pub from: Option<IpAddr>,
}

impl Credentials {
    pub const DNS: Credentials = Credentials { identity: Identity::Dns, from: None };

    /// ` from ADDRESS` for a log line, or nothing if the address is unknown.
    pub fn origin(self) -> impl fmt::Display {
        FromAddress(self)
    }
}

struct FromAddress(Credentials);

impl fmt::Display for FromAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.from.map_or(Ok(()), |from| write!(f, " from {}", from.to_canonical()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_secret_on_a_connection_has_its_own_proof() {
        let (cache, long) = (ProofCache::default(), "a".repeat(SECRET_MAX + 1));
        for secret in ["one", "one", "two", "one", "on", "", &long, "", "one"] {
            assert_eq!(cache.proof_of(secret), Proof::of(secret), "{secret}");
        }
    }

    #[test]
    fn a_hash_is_what_other_programs_compute() {
        // printf tidings1:secret | openssl sha256 -binary | openssl sha256
        let text = "v1:b206461b036e2743f8851da06dbd21b2765a7490bc7a022cc369ed093adc46c5";
        assert_eq!(Proof::of("secret").hash().render(), text);
        assert_eq!(Hash::parse(text), Some(Proof::of("secret").hash()));
        for wrong in
            ["", "secret", &text[3..], &text[..66], &format!("{text}0"), &text.replace("v1:", "v1:+")[..67]]
        {
            assert_eq!(Hash::parse(wrong), None, "{wrong}");
        }
    }
}
