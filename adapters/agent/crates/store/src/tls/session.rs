//! Puts the parts of a channel into TLS records.
//!
//! Each part starts with its length, so that a member that relays the connection cannot split or join parts.

use std::io::{ErrorKind, Read as _, Write as _};

use bytes::Bytes;
use rustls::{Connection, Error};

use super::Chain;

pub(super) struct Session(Connection);

fn broken(reason: impl ToString) -> Error {
    Error::General(reason.to_string())
}

impl Session {
    pub(super) fn new(connection: impl Into<Connection>) -> Box<Session> {
        let mut connection = connection.into();
        // The channel's credit bounds the output.
        connection.set_buffer_limit(None);
        Box::new(Session(connection))
    }

    pub(super) fn is_handshaking(&self) -> bool {
        self.0.is_handshaking()
    }

    pub(super) fn peer_chain(&self) -> Chain {
        self.0.peer_certificates().unwrap_or_default().to_vec()
    }

    /// The records that are ready to be sent.
    pub(super) fn output(&mut self) -> Bytes {
        let mut records = Vec::new();
        while self.0.write_tls(&mut records).is_ok_and(|written| written > 0) {}
        records.into()
    }

    pub(super) fn seal(&mut self, part: &[u8]) -> Bytes {
        let framed = [&(part.len() as u32).to_be_bytes(), part].concat();
        self.0.writer().write_all(&framed).expect("the buffer has no limit");
        self.output()
    }

    /// `None` if the records hold only messages of TLS itself.
    pub(super) fn open(&mut self, mut records: &[u8]) -> Result<Option<Bytes>, Error> {
        let mut plain = Vec::with_capacity(records.len());
        while !records.is_empty() {
            self.0.read_tls(&mut records).map_err(broken)?;
            self.0.process_new_packets()?;
            match self.0.reader().read_to_end(&mut plain) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                _ => return Err(broken("the peer has closed the session")),
            }
        }
        match plain.split_first_chunk() {
            _ if plain.is_empty() => Ok(None),
            Some((len, part)) if u32::from_be_bytes(*len) as usize == part.len() => {
                Ok(Some(Bytes::from(plain).slice(4..)))
            }
            _ => Err(broken("a part has the wrong length")),
        }
    }
}
