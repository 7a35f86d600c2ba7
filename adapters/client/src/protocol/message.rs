//! The trait of all protocol objects, and the macro that defines their layout.

use tidings_core::wire::msgpack::{Dialect, Reader, Writer};

use super::value::Value;
use crate::protocol::Malformed;

/// An RPC header, body or streamed record that can be encoded to and decoded from MessagePack.
pub trait Message: Sized {
    /// Appends the message's MessagePack encoding to `out`. The bytes are identical to Serf's, except that maps such as
    /// tags are sorted by key, whereas Serf writes them in random order.
    fn encode(&self, out: &mut Vec<u8>);

    /// Decodes a message from one MessagePack object. Unknown fields are ignored, and missing or nil fields become zero
    /// or empty. A struct can be encoded as either a map or an array.
    ///
    /// # Errors
    /// Fails if `object` is not a valid encoding of this type, or has trailing bytes.
    fn decode(object: &[u8]) -> Result<Self, Malformed>;
}

impl<T: Value> Message for T {
    fn encode(&self, out: &mut Vec<u8>) {
        self.write(&mut Writer::new(out, Dialect::Rpc));
    }

    fn decode(object: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::strict(object);
        let message = Self::read(&mut reader)?;
        if reader.is_empty() { Ok(message) } else { Err(Malformed::Type) }
    }
}

/// Defines structs of the protocol.
///
/// Fields are listed in the order they are written in: sorted by key. The number behind a key is the field's index when
/// the struct comes as an array: Serf declares some structs in another order than it writes them.
macro_rules! messages {
    ($(
        $(#[$attr:meta])*
        $vis:vis struct $name:ident {
            $($(#[$field_attr:meta])* $field:ident: $type:ty = $key:literal @ $position:literal,)*
        }
    )*) => {$(
        $(#[$attr])*
        #[derive(Clone, Debug, PartialEq)]
        $vis struct $name {
            $($(#[$field_attr])* $vis $field: $type,)*
        }

        impl $name {
            /// The keys in array order.
            const KEYS: [&'static str; [$($position),*].len()] = {
                let mut keys = [""; [$($position),*].len()];
                $(keys[$position] = $key;)*
                keys
            };
        }

        impl Default for $name {
            fn default() -> Self {
                $name { $($field: $crate::protocol::value::Value::zero(),)* }
            }
        }

        impl $crate::protocol::value::Value for $name {
            fn zero() -> Self {
                Self::default()
            }

            fn write(&self, writer: &mut $crate::protocol::value::RpcWriter<'_>) {
                writer.map(Self::KEYS.len());
                $(
                    writer.str($key);
                    $crate::protocol::value::Value::write(&self.$field, writer);
                )*
            }

            fn read(
                reader: &mut tidings_core::wire::msgpack::Reader<'_>,
            ) -> Result<Self, $crate::protocol::Malformed> {
                let mut message = Self::default();
                reader.fields(&Self::KEYS, |index, reader| {
                    match index {
                        $($position => {
                            message.$field = $crate::protocol::value::Value::read(reader)?;
                        })*
                        _ => unreachable!("KEYS has no such index"),
                    }
                    Ok(())
                })?;
                Ok(message)
            }
        }
    )*};
}
pub(super) use messages;
