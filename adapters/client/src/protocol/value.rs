//! How each type of field looks on the wire.
//!
//! | Type | The agent sends | The agent also accepts |
//! |---|---|---|
//! | Structure | A map with its keys sorted by name | An array, or a map whose keys are in any order. Unknown keys are allowed, and a missing key is read as the zero value |
//! | String | `str` | nil, which is read as the empty string |
//! | Byte string (`Payload`, `Addr`) | `bin`, or nil for an empty payload | `str` |
//! | Integer | The shortest encoding, which is unsigned unless the value is negative | Any integer encoding, if the value fits in the field |
//! | IP address | 4 or 16 bytes | An IPv4 address in 16 bytes |
//!
//! Map keys are case-sensitive. The agent closes the connection if a string or a map key is encoded as `bin`, if a
//! float appears in place of an integer, or if the data is not MessagePack.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use bytes::Bytes;
use tidings_core::wire::msgpack::{Reader, Writer};

use crate::protocol::Malformed;

/// Writes the RPC dialect into a growing buffer.
pub(super) type RpcWriter<'a> = Writer<'a, Vec<u8>>;

/// Elements of a list of texts or numbers: more than any command has use for, and few enough that
/// a list of empty ones does not grow to many times its bytes on the wire.
const LIST_ELEMENTS_MAX: usize = 65_536;

/// A value on the wire.
pub(super) trait Value: Sized {
    /// What a missing field and nil stand for.
    fn zero() -> Self;
    fn write(&self, writer: &mut RpcWriter<'_>);
    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed>;
}

macro_rules! values {
    ($($type:ty: $write:ident($convert:expr), $read:expr;)*) => {$(
        impl Value for $type {
            fn zero() -> Self {
                Self::default()
            }

            fn write(&self, writer: &mut RpcWriter<'_>) {
                writer.$write($convert(self));
            }

            fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
                $read(reader)
            }
        }
    )*};
}

values! {
    bool: bool(|v: &bool| *v), Reader::bool;
    u8: uint(|v: &u8| u64::from(*v)), Reader::u8;
    u16: uint(|v: &u16| u64::from(*v)), Reader::u16;
    u64: uint(|v: &u64| *v), Reader::u64;
    i64: int(|v: &i64| *v), Reader::i64;
    f64: f64(|v: &f64| *v), Reader::f64;
    String: str(String::as_str), read_text;
    // A payload; an empty one is nil, like an unset Go slice.
    Bytes: bytes_or_nil(|v| v), read_payload;
}

/// A text. Go takes any bytes for one, and logs and payloads bring them, so what is not UTF-8 is
/// replaced by marks instead of being refused.
fn read_text(reader: &mut Reader<'_>) -> Result<String, Malformed> {
    let mut ahead = reader.clone();
    match ahead.str() {
        Ok(text) => {
            *reader = ahead;
            Ok(text.to_owned())
        }
        Err(Malformed::Utf8) => reader.bytes().map(|bytes| String::from_utf8_lossy(bytes).into_owned()),
        Err(error) => Err(error),
    }
}

/// Text, bytes, or an array of integers: Go takes each for a field of bytes.
fn read_payload(reader: &mut Reader<'_>) -> Result<Bytes, Malformed> {
    match reader.clone().array_len() {
        Ok(_) => (0..reader.array_len()?).map(|_| reader.u8()).collect(),
        _ => reader.bytes().map(Bytes::copy_from_slice),
    }
}

/// 4 or 16 bytes. Agents of 2015 to 2019 send IPv4 addresses mapped into 16 bytes.
impl Value for IpAddr {
    fn zero() -> Self {
        Ipv4Addr::UNSPECIFIED.into()
    }

    fn write(&self, writer: &mut RpcWriter<'_>) {
        match self {
            IpAddr::V4(ip) => writer.bytes(&ip.octets()),
            IpAddr::V6(ip) => writer.bytes(&ip.octets()),
        };
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let bytes = reader.bytes()?;
        if bytes.is_empty() {
            return Ok(Self::zero());
        }
        if let Ok(octets) = <[u8; 4]>::try_from(bytes) {
            return Ok(Ipv4Addr::from(octets).into());
        }
        match <[u8; 16]>::try_from(bytes) {
            Ok(octets) => Ok(Ipv6Addr::from(octets).to_canonical()),
            Err(_) => Err(Malformed::Address),
        }
    }
}

impl<V: Value> Value for BTreeMap<String, V> {
    fn zero() -> Self {
        BTreeMap::new()
    }

    fn write(&self, writer: &mut RpcWriter<'_>) {
        writer.map(self.len());
        for (key, value) in self {
            writer.str(key);
            value.write(writer);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let len = reader.map_len()?;
        let mut map = BTreeMap::new();
        for _ in 0..len {
            let key = read_text(reader)?;
            map.insert(key, V::read(reader)?);
        }
        Ok(map)
    }
}

/// `None` is nil: Serf distinguishes a nil map from an empty one.
impl<V: Value> Value for Option<BTreeMap<String, V>> {
    fn zero() -> Self {
        None
    }

    fn write(&self, writer: &mut RpcWriter<'_>) {
        match self {
            Some(map) => map.write(writer),
            None => _ = writer.nil(),
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        if reader.take_nil() { Ok(None) } else { BTreeMap::read(reader).map(Some) }
    }
}

/// An element of a list.
pub(super) trait Element: Value {
    /// For structs, fewer bytes than any has on the wire: it keeps a list of empty ones from growing to many times its
    /// size. `None` for texts and numbers, whose lists have a fixed limit and, like unset Go slices, are nil when empty.
    const BYTES_MIN: Option<usize> = None;
}

impl Element for String {}
impl Element for f64 {}

impl<V: Element> Value for Vec<V> {
    fn zero() -> Self {
        Vec::new()
    }

    fn write(&self, writer: &mut RpcWriter<'_>) {
        if self.is_empty() && V::BYTES_MIN.is_none() {
            writer.nil();
        } else {
            writer.array(self.len());
            self.iter().for_each(|value| value.write(writer));
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let max = V::BYTES_MIN.map_or(LIST_ELEMENTS_MAX, |bytes| reader.rest().len() / bytes);
        let len = reader.array_len()?;
        if len > max {
            return Err(Malformed::TooLarge);
        }
        (0..len).map(|_| V::read(reader)).collect()
    }
}
