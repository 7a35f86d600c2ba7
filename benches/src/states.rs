//! Full states as members exchange them by push/pull.

use bytes::BytesMut;
use tidings_core::wire::Keyring;
use tidings_core::wire::frame::{self, Side};
use tidings_core::wire::message::PushNode;
use tidings_core::wire::serf_message;
use tidings_core::{Config, Input, LamportTime, State, StreamEvent, StreamId, Versions};

use crate::node::{Bench, META, address, name};

/// The push/pull state of members 1 and up, with these names.
pub fn nodes(names: &[String]) -> impl Iterator<Item = PushNode<'_>> + Clone {
    names.iter().enumerate().map(|(i, name)| PushNode {
        name,
        addr: address(i + 1).ip(),
        port: 7946,
        meta: META,
        incarnation: 1,
        state: State::Alive,
        versions: Some(Versions::ours(5)),
    })
}

/// The bytes of a peer's push/pull with members 1 to `members`.
#[must_use]
pub fn push_pull(members: usize, config: &Config) -> Vec<u8> {
    let names: Vec<_> = (1..members).map(name).collect();
    let mut user_state = Vec::new();
    let times = names.iter().map(|name| (name.as_str(), LamportTime(1)));
    let no_events = std::iter::empty::<Option<(LamportTime, std::iter::Empty<(&str, &[u8])>)>>();
    serf_message::encode_push_pull(
        [LamportTime(2); 3],
        times,
        std::iter::empty::<&str>(),
        no_events,
        &[],
        &mut user_state,
    );
    let (mut message, mut out) = (Vec::new(), BytesMut::new());
    frame::encode_push_pull(false, nodes(&names), &user_state, &mut message);
    frame::close(&message, Side::Dialled, config, &Keyring::default(), || [3; 12], &mut out);
    out.to_vec()
}

/// A peer connects and sends its state in pieces as sockets give them; the `stream`-th to do so.
pub fn exchange(bench: &mut Bench, stream: u64, state: &[u8]) {
    let id = StreamId::accepted(stream);
    let mut event = |event| {
        bench.input(Input::Stream { id, event });
    };
    event(StreamEvent::Accepted { from: address(1) });
    state.chunks(64 << 10).for_each(|piece| event(StreamEvent::Data(piece)));
}
