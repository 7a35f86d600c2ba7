//! Outgoing datagrams: encoded, wrapped, and output as slices of one reused buffer.

use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::{Bytes, BytesMut};

use crate::config::Config;
use crate::context::Context;
use crate::interface::command::{CommandError, Encryption, Reply};
use crate::interface::error::ConfigError;
use crate::members::member::Identity;
use crate::rng::Rng;
use crate::transport::encrypting_peers::EncryptingPeers;
use crate::wire::Keyring;
use crate::wire::compound::Compound;
use crate::wire::frame::{self, Side};
use crate::wire::limits::CRC_OVERHEAD;
use crate::wire::packet::{self, Closer, Opener};

/// First allocation for outgoing packets. It holds an idle node's ping and ack, and is small enough for a hundred
/// thousand nodes in one process.
const CHUNK_MIN: usize = 256;
/// Largest allocation, for a node whose earlier packets are still referenced.
const CHUNK_MAX: usize = 4096;
/// Allocation size when many nodes share the buffer.
const CHUNK_SHARED: usize = 16 << 10;
const _: () = assert!(CHUNK_MIN < CHUNK_MAX && CHUNK_MAX < CHUNK_SHARED);

/// Encodes and closes packets.
#[derive(Clone, Debug)]
pub(crate) struct Packets {
    config: Arc<Config>,
    keyring: Keyring,
    /// The peers that encrypt, while this node has keys but does not.
    in_kind: Option<Box<EncryptingPeers>>,
    /// Allocated on demand. Nodes in one process borrow a shared one per input; no content outlives the input.
    scratch: Option<Box<Scratch>>,
}

/// Buffers in which packets are opened and put together, reused from one to the next.
#[derive(Clone, Debug)]
pub(crate) struct Scratch {
    /// The decrypted content of a received packet.
    pub(crate) plain: Vec<u8>,
    pub(crate) opener: Opener,
    /// The packet being put together.
    pub(crate) parts: Compound,
    /// The answer to the packet being read.
    pub(crate) refutations: PendingRefutations,
    inner: Vec<u8>,
    closer: Closer,
    /// Packets handed out and not yet written are slices of this. Once they are dropped it is
    /// used again.
    out: BytesMut,
    /// Size of the next allocation if they are still referenced; it doubles each time.
    chunk: usize,
    chunk_max: usize,
}

/// Refutations that the sender of the current packet has missed.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingRefutations {
    /// `None`: there are none.
    pub(crate) to: Option<Arc<Identity>>,
    pub(crate) alive: Compound,
}

impl Scratch {
    fn new(chunk: usize, chunk_max: usize) -> Self {
        Scratch {
            plain: Vec::new(),
            opener: Opener::new(),
            parts: Compound::new(),
            refutations: PendingRefutations::default(),
            inner: Vec::new(),
            closer: Closer::new(),
            out: BytesMut::new(),
            chunk,
            chunk_max,
        }
    }

    #[cold]
    fn for_one_node() -> Box<Self> {
        Box::new(Self::new(CHUNK_MIN, CHUNK_MAX))
    }

    /// To be lent to many nodes.
    pub(crate) fn shared() -> Self {
        Self::new(CHUNK_SHARED, CHUNK_SHARED)
    }
}

impl Packets {
    pub(crate) fn new(config: &Arc<Config>) -> Result<Self, ConfigError> {
        let keyring = Keyring::new(&config.security.keys).map_err(|_| ConfigError::KeySize)?;
        Ok(Packets { config: config.clone(), keyring, in_kind: None, scratch: None })
    }

    /// Replaces the configuration by an equal, shared one.
    pub(crate) fn share(&mut self, config: &Arc<Config>) {
        self.config = config.clone();
    }

    /// Changes how this node encrypts.
    pub(crate) fn encrypt(
        &mut self,
        cx: &mut Context,
        encryption: &Encryption,
    ) -> Result<Reply, CommandError> {
        if let (true, Some(key)) = (self.keyring.is_empty(), &encryption.key) {
            self.keyring.add(key).map_err(|error| CommandError::Invalid(error.to_string()))?;
        }
        let mut config = Config::clone(&cx.config);
        config.security.verify_incoming = encryption.verify_incoming;
        config.security.verify_outgoing = encryption.verify_outgoing;
        cx.config = Arc::new(config);
        self.config = cx.config.clone();
        self.in_kind = None;
        Ok(Reply::Done)
    }

    /// Whether this node has keys, but encrypts only to peers that do.
    fn answers_in_kind(&self) -> bool {
        !self.keyring.is_empty() && !self.config.security.verify_outgoing
    }

    /// Records whether a member encrypts.
    pub(crate) fn record_encryption(&mut self, from: SocketAddr, sealed: bool) {
        if self.answers_in_kind() && (sealed || self.in_kind.is_some()) {
            self.in_kind().record(from, sealed);
        }
    }

    fn in_kind(&mut self) -> &mut EncryptingPeers {
        let config = &self.config;
        self.in_kind.get_or_insert_with(|| Box::new(EncryptingPeers::new(config)))
    }

    /// How many members are known to encrypt while this node does not.
    pub(crate) fn encrypting(&self) -> usize {
        self.in_kind.as_ref().map_or(0, |known| known.len())
    }

    /// Whether a member is known to encrypt while this node does not.
    pub(crate) fn is_encrypting(&self, member: SocketAddr) -> bool {
        self.in_kind.as_ref().is_some_and(|known| known.has(member))
    }

    /// Borrows the shared buffers for one input, or returns them.
    pub(crate) fn swap_scratch(&mut self, lent: &mut Option<Box<Scratch>>) {
        core::mem::swap(&mut self.scratch, lent);
    }

    #[inline]
    pub(crate) fn scratch(&mut self) -> &mut Scratch {
        self.scratch.get_or_insert_with(Scratch::for_one_node)
    }

    pub(crate) fn release_memory(&mut self) {
        self.scratch = None;
    }

    pub(crate) fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    pub(crate) fn keyring_mut(&mut self) -> &mut Keyring {
        &mut self.keyring
    }

    /// Bytes of a packet that its wrappers take.
    pub(crate) fn overhead(&self) -> usize {
        // Some may have to be answered encrypted.
        packet::overhead(self.in_kind.as_ref().map_or(&self.config, |known| known.sealing()), &self.keyring)
    }

    /// Encodes a message into its own allocation, for a queue.
    pub(crate) fn encode(&mut self, encode: impl FnOnce(&mut Vec<u8>)) -> Bytes {
        let inner = &mut self.scratch().inner;
        inner.clear();
        encode(inner);
        Bytes::copy_from_slice(inner)
    }

    /// Begins a packet, and returns its empty list of messages.
    pub(crate) fn begin(&mut self) -> &mut Compound {
        let parts = &mut self.scratch().parts;
        parts.clear();
        parts
    }

    /// The messages of the packet begun.
    pub(crate) fn parts(&mut self) -> &mut Compound {
        &mut self.scratch().parts
    }

    /// Sends one message by itself.
    pub(crate) fn send_direct(&mut self, cx: &mut Context, to: SocketAddr, message: &[u8]) {
        self.begin().push(message);
        self.finish(cx, to, false);
    }

    /// A stream's message, wrapped as configured. `sealed`: the other side encrypts.
    pub(crate) fn close_frame(
        &mut self,
        cx: &mut Context,
        message: &[u8],
        side: Side,
        sealed: bool,
    ) -> Bytes {
        let mut out = BytesMut::new();
        if sealed && self.answers_in_kind() {
            self.in_kind();
        }
        let in_kind = self.in_kind.as_ref().filter(|_| sealed);
        let config = in_kind.map_or(&self.config, |known| known.sealing());
        frame::close(message, side, config, &self.keyring, || new_nonce(&mut cx.rng), &mut out);
        out.freeze()
    }

    /// Sends the packet begun.
    pub(crate) fn finish(&mut self, cx: &mut Context, to: SocketAddr, crc: bool) {
        let overhead = self.overhead();
        let Packets { config, keyring, in_kind, scratch } = self;
        let in_kind = in_kind.as_ref().filter(|known| known.has(to));
        let config = in_kind.map_or(&*config, |known| known.sealing());
        debug_assert!(scratch.is_some(), "a packet that is finished was begun");
        let Some(scratch) = scratch else { return };
        let Scratch { parts, inner, closer, out, chunk, chunk_max, .. } = &mut **scratch;
        inner.clear();
        parts.encode(inner);
        #[cfg(all(feature = "testing", debug_assertions))]
        if bug!(cx, GarblesPackets) {
            crate::testing::garble::garble(inner);
        }
        let most = inner.len() + CRC_OVERHEAD + overhead;
        if !out.try_reclaim(most) {
            *out = BytesMut::with_capacity(most.max(*chunk));
            *chunk = (2 * *chunk).min(*chunk_max);
        }
        let nonce = || new_nonce(&mut cx.rng);
        closer.close(inner, crc, config, keyring, nonce, out);
        cx.datagram(to, out.split().freeze());
    }
}

pub(crate) fn new_nonce(rng: &mut Rng) -> [u8; 12] {
    let mut nonce = [0; 12];
    rng.fill(&mut nonce);
    nonce
}
