//! The bytes on the wire: laws, oracles and recorded traffic.

mod frame;
mod laws;
mod lzw;
mod msgpack;
mod packet;
mod recorded;
mod reference_codec;
mod seal;
mod vectors;

use tidings_test_support::reference;
