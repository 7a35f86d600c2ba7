//! Encrypts and authenticates messages between replicas with `store_key`.
//!
//! A sealed message is its AES-256-GCM ciphertext, the tag, and a random salt of 16 bytes. Its key is the HMAC-SHA256
//! of its purpose and its salt, so each key is used once and the nonce can be constant. The purpose of a response
//! includes the salt of its request, so a recorded response never answers another request.

use std::{fmt, io};

use bytes::Bytes;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use tidings_agent_runtime::env;

const SALT_LEN: usize = 16;

/// Without a key, messages pass unchanged.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Seal(Option<Bytes>);

/// What a message is for. It opens only for the purpose that it was sealed for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    Request,
    /// The response to the request with this salt.
    Response([u8; SALT_LEN]),
}

/// A message was not sealed with this key for this purpose.
#[derive(Debug, thiserror::Error)]
#[error("the message was not encrypted with this agent's store_key")]
pub(super) struct WrongKey;

impl Purpose {
    pub(super) fn response_to(sealed: &[u8]) -> Purpose {
        Purpose::Response(sealed.last_chunk().copied().unwrap_or_default())
    }
}

impl Seal {
    pub(super) fn new(key: Option<&[u8]>) -> Seal {
        Seal(key.map(Bytes::copy_from_slice))
    }

    pub(super) const fn has_key(&self) -> bool {
        self.0.is_some()
    }

    /// Identifies the key without revealing it. Empty if there is none.
    pub(super) fn fingerprint(&self) -> String {
        let digest = self.0.as_ref().map(|key| derive(key, &[b"fingerprint"]));
        digest.iter().flat_map(|it| &it.as_ref()[..8]).map(|byte| format!("{byte:02x}")).collect()
    }

    /// # Errors
    /// The system has no random bytes.
    pub(super) fn seal(&self, purpose: Purpose, message: Bytes) -> io::Result<Bytes> {
        let Some(key) = &self.0 else { return Ok(message) };
        let mut sealed = Vec::from(message);
        let salt = env::random().map_err(|error| io::Error::other(error.to_string()))?;
        sealed.reserve_exact(AES_256_GCM.tag_len() + SALT_LEN);
        cipher(key, purpose, &salt)
            .seal_in_place_append_tag(nonce(), Aad::empty(), &mut sealed)
            .map_err(|_| io::Error::other("the message is too long to encrypt"))?;
        sealed.extend_from_slice(&salt);
        Ok(sealed.into())
    }

    /// # Errors
    /// See [`WrongKey`].
    pub(super) fn open(&self, purpose: Purpose, sealed: Bytes) -> Result<Bytes, WrongKey> {
        let Some(key) = &self.0 else { return Ok(sealed) };
        let mut bytes = Vec::from(sealed);
        let (message, salt) = bytes.split_last_chunk_mut::<SALT_LEN>().ok_or(WrongKey)?;
        let opened = cipher(key, purpose, salt).open_in_place(nonce(), Aad::empty(), message);
        let len = opened.map_err(|_| WrongKey)?.len();
        bytes.truncate(len);
        Ok(bytes.into())
    }
}

fn derive(key: &[u8], parts: &[&[u8]]) -> hmac::Tag {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key));
    context.update(b"tidings replica 1 ");
    parts.iter().for_each(|part| context.update(part));
    context.sign()
}

fn cipher(key: &[u8], purpose: Purpose, salt: &[u8; SALT_LEN]) -> LessSafeKey {
    let key = match &purpose {
        Purpose::Request => derive(key, &[b"request", salt]),
        Purpose::Response(request) => derive(key, &[b"response", request, salt]),
    };
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key.as_ref()).expect("the digest has 32 bytes"))
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

impl fmt::Debug for Seal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Seal").field(&self.fingerprint()).finish()
    }
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    #[test]
    fn a_message_opens_only_with_its_key_and_for_its_purpose() {
        let (seal, other) = (Seal::new(Some(&[1; 32])), Seal::new(Some(&[2; 32])));
        let sealed = |purpose| seal.seal(purpose, "secret".into()).unwrap();
        let (first, second) = (sealed(Purpose::Request), sealed(Purpose::Request));
        assert!(first != second && !first.windows(6).any(|part| part == b"secret"));
        assert_eq!(seal.open(Purpose::Request, first.clone()).unwrap(), "secret");
        assert!(other.open(Purpose::Request, first.clone()).is_err());
        assert!(seal.open(Purpose::response_to(&first), first.clone()).is_err(), "an echo is no response");
        let response = sealed(Purpose::response_to(&first));
        assert_eq!(seal.open(Purpose::response_to(&first), response.clone()).unwrap(), "secret");
        assert!(seal.open(Purpose::response_to(&second), response).is_err());
        assert_ne!(seal.fingerprint(), other.fingerprint());
    }

    quickcheck! {
        fn any_change_is_detected(message: Vec<u8>, position: usize) -> bool {
            let seal = Seal::new(Some(&[1; 16]));
            let mut sealed = Vec::from(seal.seal(Purpose::Request, message.clone().into()).unwrap());
            let position = position % sealed.len();
            let truncated = sealed[..position].to_vec();
            sealed[position] ^= 1;
            [sealed, truncated, message].into_iter().all(|it| seal.open(Purpose::Request, it.into()).is_err())
        }
    }
}
