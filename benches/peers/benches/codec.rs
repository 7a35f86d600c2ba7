//! The same messages in the encodings of three libraries.
//!
//! Ours is that of Serf, MessagePack with a name at each field. memberlist's is a binary one of its own
//! with numbered fields; of that crate only this part can be used without a runtime and a transport.
//! foca's is postcard, the smaller and faster of its two, without names or numbers. Its members have no
//! tags and no versions, and updates have no message of their own: they are piggybacked.
//!
//! What is decoded borrows from the bytes, except at foca, which copies.

use std::hint::black_box;
use std::net::SocketAddr;

use bytes::{Buf, BufMut};
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, criterion_group, criterion_main};
use foca::{Codec, Header, Member, PostcardCodec};
use memberlist_proto::{
    Alive, Data, DataRef, Message as Theirs, MessageRef, MessagesDecoder, Meta, Node, Ping, ProtoEncoder,
    PushNodeState, PushPull,
};
use tidings_core::Config;
use tidings_core::wire::Keyring;
use tidings_core::wire::compound::{self, Compound};
use tidings_core::wire::frame::{self, FrameDecoder, Side, StreamMessage};
use tidings_core::wire::message::Message;
use tidings_peers::named::Named;
use tidings_peers::node::{META, address, alive, name, ping};
use tidings_peers::states;

/// Updates in a gossip packet.
const UPDATES: usize = 12;
const MEMBERS: usize = 10_000;

type MemberlistMessage = Theirs<String, SocketAddr>;

/// One library's row for each direction.
fn both(
    group: &mut BenchmarkGroup<'_, WallTime>,
    library: &str,
    encode: impl Fn(&mut Vec<u8>),
    decode: impl Fn(&[u8]),
) {
    let mut out = Vec::new();
    // Here, so that decoding can be chosen alone.
    encode(&mut out);
    group.bench_function(BenchmarkId::new("encode", library), |b| {
        b.iter(|| {
            out.clear();
            encode(black_box(&mut out));
            out.len()
        });
    });
    println!("{library}: {} bytes", out.len());
    group.bench_function(BenchmarkId::new("decode", library), |b| b.iter(|| decode(black_box(&out))));
}

fn memberlist_node(i: usize) -> Node<String, SocketAddr> {
    Node::new(name(i), address(i))
}

fn memberlist_alive(i: usize) -> MemberlistMessage {
    Theirs::Alive(Alive::new(7, memberlist_node(i)).with_meta(Meta::try_from(META).expect("it is short")))
}

fn memberlist_encode(message: &MemberlistMessage, out: &mut Vec<u8>) {
    out.resize(message.encoded_len(), 0);
    message.encode(out).expect("there is room");
}

fn memberlist_decode(bytes: &[u8]) -> MessageRef<'_, &str, SocketAddr> {
    <MessageRef<'_, _, _> as DataRef<MemberlistMessage>>::decode(bytes).expect("a good message").1
}

fn foca_header(message: foca::Message<Named>) -> Header<Named> {
    Header { src: Named::nth(1), src_incarnation: 0, dst: Named::nth(0), message }
}

fn pings(c: &mut Criterion) {
    let mut group = c.benchmark_group("a ping");
    let bytes = ping(1, 7);
    let ours = Message::decode(&bytes).expect("a good message");
    let decode = |bytes: &[u8]| {
        black_box(Message::decode(bytes).expect("a good message"));
    };
    both(&mut group, "Tidings", |out| ours.encode(out), decode);
    let theirs = Theirs::Ping(Ping::new(7, memberlist_node(1), memberlist_node(0)));
    let decode = |bytes: &[u8]| {
        black_box(memberlist_decode(bytes));
    };
    both(&mut group, "memberlist", |out| memberlist_encode(&theirs, out), decode);
    let header = foca_header(foca::Message::Ping(7));
    let encode = |out: &mut Vec<u8>| PostcardCodec.encode_header(&header, out).expect("there is room");
    let decode = |bytes: &[u8]| {
        let header: Header<Named> = PostcardCodec.decode_header(bytes).expect("a good header");
        black_box(header);
    };
    both(&mut group, "foca", encode, decode);
    group.finish();
}

fn one_update(c: &mut Criterion) {
    let mut group = c.benchmark_group("an alive message");
    let bytes = alive(1, 7);
    let ours = Message::decode(&bytes).expect("a good message");
    let decode = |bytes: &[u8]| {
        black_box(Message::decode(bytes).expect("a good message"));
    };
    both(&mut group, "Tidings", |out| ours.encode(out), decode);
    let theirs = memberlist_alive(1);
    let decode = |bytes: &[u8]| {
        black_box(memberlist_decode(bytes));
    };
    both(&mut group, "memberlist", |out| memberlist_encode(&theirs, out), decode);
    let member = Member::new(Named::nth(1), 7, foca::State::Alive);
    let encode = |out: &mut Vec<u8>| PostcardCodec.encode_member(&member, out).expect("there is room");
    let decode = |bytes: &[u8]| {
        let member: Member<Named> = PostcardCodec.decode_member(bytes).expect("a good member");
        black_box(member);
    };
    both(&mut group, "foca", encode, decode);
    group.finish();
}

/// Without checksum, compression and encryption, which foca has not and memberlist can do without.
fn gossip_packet(c: &mut Criterion) {
    let mut group = c.benchmark_group(format!("a packet of {UPDATES} updates"));
    let bytes: Vec<_> = (1..=UPDATES).map(|i| alive(i, 7)).collect();
    let ours: Vec<_> = bytes.iter().map(|bytes| Message::decode(bytes).expect("a good message")).collect();
    let encode = |out: &mut Vec<u8>| {
        let mut parts = Compound::new();
        ours.iter().for_each(|message| assert!(parts.push_with(|out| message.encode(out))));
        parts.encode(out);
    };
    let decode = |bytes: &[u8]| {
        for part in compound::parts(&bytes[1..]).expect("a good packet") {
            black_box(Message::decode(part.expect("a whole part")).expect("a good message"));
        }
    };
    both(&mut group, "Tidings", encode, decode);

    let theirs: Vec<_> = (1..=UPDATES).map(memberlist_alive).collect();
    let encode = |out: &mut Vec<u8>| {
        for packet in ProtoEncoder::new(1_400).with_messages(&theirs).encode() {
            out.extend_from_slice(packet.expect("good messages").as_slice());
        }
    };
    let decode = |bytes: &[u8]| {
        let messages = MessagesDecoder::<String, SocketAddr, _>::new(bytes).expect("a good packet");
        assert_eq!(messages.num_msgs(), UPDATES);
        for message in messages.iter() {
            black_box(message.expect("a good message"));
        }
    };
    both(&mut group, "memberlist", encode, decode);

    let header = foca_header(foca::Message::Gossip);
    let members: Vec<_> = (1..=UPDATES).map(|i| Member::new(Named::nth(i), 7, foca::State::Alive)).collect();
    let encode = |out: &mut Vec<u8>| {
        PostcardCodec.encode_header(&header, &mut *out).expect("there is room");
        out.put_u16(members.len() as u16);
        for member in &members {
            PostcardCodec.encode_member(member, &mut *out).expect("there is room");
        }
    };
    let decode = |mut bytes: &[u8]| {
        let header: Header<Named> = PostcardCodec.decode_header(&mut bytes).expect("a good header");
        black_box(header);
        for _ in 0..bytes.get_u16() {
            let member: Member<Named> = PostcardCodec.decode_member(&mut bytes).expect("a good member");
            black_box(member);
        }
    };
    both(&mut group, "foca", encode, decode);
    group.finish();
}

/// A full state. foca has no message for it: it sends as many members as fit a packet.
fn push_pull(c: &mut Criterion) {
    let mut group = c.benchmark_group(format!("a push/pull of {MEMBERS} members"));
    group.sample_size(20);
    let mut config = Config::lan(name(0), address(0));
    config.packet.compression = false;
    let names: Vec<_> = (1..=MEMBERS).map(name).collect();
    let encode = |out: &mut Vec<u8>| frame::encode_push_pull(false, states::nodes(&names), b"", out);
    let decode = |bytes: &[u8]| {
        let mut decoder = FrameDecoder::new(Side::Accepted);
        let frame =
            decoder.feed(bytes, &config, &Keyring::default()).expect("a good frame").expect("all of it");
        let Ok(StreamMessage::PushPull(state)) = frame.message() else { panic!("another message") };
        assert_eq!(state.nodes.inspect(|node| assert!(black_box(node).is_ok())).count(), MEMBERS);
    };
    both(&mut group, "Tidings", encode, decode);

    let node = |i| PushNodeState::new(1, name(i), address(i), memberlist_proto::State::Alive);
    let meta = Meta::try_from(META).expect("it is short");
    let nodes = (1..=MEMBERS).map(|i| node(i).with_meta(meta.clone()));
    let theirs = Theirs::PushPull(PushPull::new(false, nodes));
    let decode = |bytes: &[u8]| {
        let MessageRef::PushPull(state) = memberlist_decode(bytes) else { panic!("another message") };
        let nodes = state.states().iter::<PushNodeState<String, SocketAddr>>();
        assert_eq!(nodes.inspect(|node| assert!(black_box(node).is_ok())).count(), MEMBERS);
    };
    both(&mut group, "memberlist", |out| memberlist_encode(&theirs, out), decode);
    group.finish();
}

criterion_group!(benches, pings, one_update, gossip_packet, push_pull);
criterion_main!(benches);
