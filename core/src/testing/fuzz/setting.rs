//! The fuzzed node: its configuration, and the key that both sides have.

use core::net::{Ipv4Addr, SocketAddr};

use crate::config::Config;
use crate::wire::Keyring;

/// The key of all that is encrypted.
pub(super) const KEY: [u8; 16] = *b"0123456789abcdef";
/// Bytes of a stream's message at most, small enough for a fuzzer to reach.
const MESSAGE_MAX: usize = 64 << 10;

pub(super) fn address(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(10, 0, 0, 1), port))
}

pub(super) fn config() -> Config {
    let mut config = Config::lan("fuzzed", address(7946));
    config.stream.message_max = MESSAGE_MAX;
    config.stream.decompressed_max = 2 * MESSAGE_MAX;
    config.stream.buffered_max = 4 * MESSAGE_MAX;
    config
}

pub(super) fn keyring() -> Keyring {
    Keyring::new([KEY]).expect("a key of 16 bytes")
}
