//! A packet through a node: ours and foca's, among ever more members.
//!
//! foca's identities are a name and an address, as ours are, or an address alone, the leanest that
//! works. Messages are encoded with postcard, the smaller and faster of its codecs.

use std::hint::black_box;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use bytes::BufMut;
use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, criterion_group, criterion_main};
use foca::{
    AccumulatingRuntime, Codec, Config, Foca, Header, Identity, Member, Message, NoCustomBroadcast,
    PostcardCodec, State,
};
use rand::SeedableRng;
use rand::rngs::StdRng;
use serde::{Serialize, de::DeserializeOwned};
use tidings_peers::named::Named;
use tidings_peers::node::{Bench, address};
use tidings_peers::packets::{self, sender};

const SIZES: [usize; 4] = [100, 1_000, 5_000, 10_000];
const PACKETS: usize = 1_024;
/// New updates per batch. All are gossiped before the next batch.
const AT_ONCE: usize = 64;

/// A node of foca that knows many others and has no pending broadcasts.
struct Peer<T: Identity> {
    foca: Foca<T, PostcardCodec, StdRng, NoCustomBroadcast>,
    runtime: AccumulatingRuntime<T>,
    id: fn(usize) -> T,
}

impl<T: Identity + Serialize + DeserializeOwned + 'static> Peer<T> {
    fn quiet(members: usize, id: fn(usize) -> T) -> Self {
        let config = Config::new_lan(NonZeroU32::new(members as u32).expect("not zero"));
        let foca = Foca::new(id(0), config, StdRng::seed_from_u64(7), PostcardCodec);
        let mut peer = Peer { foca, runtime: AccumulatingRuntime::new(), id };
        peer.foca
            .apply_many((1..members).map(|i| Member::alive(id(i))), false, &mut peer.runtime)
            .expect("members are taken");
        peer.hush();
        assert_eq!(peer.foca.num_members(), members - 1);
        peer
    }

    fn hush(&mut self) {
        while self.foca.updates_backlog() > 0 {
            self.foca.gossip(&mut self.runtime).expect("gossip is sent");
            self.drain();
        }
        self.drain();
    }

    /// The bytes sent for a datagram.
    fn datagram(&mut self, payload: &[u8]) -> usize {
        self.foca.handle_data(payload, &mut self.runtime).expect("a good packet");
        self.drain()
    }

    fn drain(&mut self) -> usize {
        let mut sent = 0;
        while let Some((_, packet)) = self.runtime.to_send() {
            sent += packet.len();
        }
        while self.runtime.to_schedule().is_some() {}
        while self.runtime.to_notify().is_some() {}
        sent
    }

    /// A packet to this node from the `from`-th member, with updates on it.
    fn packet(&self, from: usize, message: Message<T>, updates: &[Member<T>]) -> Vec<u8> {
        let header = Header { src: (self.id)(from), src_incarnation: 0, dst: (self.id)(0), message };
        let mut packet = Vec::new();
        PostcardCodec.encode_header(&header, &mut packet).expect("there is room");
        if !updates.is_empty() {
            packet.put_u16(updates.len() as u16);
        }
        for update in updates {
            PostcardCodec.encode_member(update, &mut packet).expect("there is room");
        }
        packet
    }
}

/// A ping comes in, its ack goes out. Senders change with each packet.
fn ping_to_ack(c: &mut Criterion) {
    let mut group = c.benchmark_group("a ping and its ack");
    for members in SIZES {
        let mut bench = Bench::quiet(members);
        let pings = packets::pings(PACKETS, members);
        let mut next = 0;
        group.bench_function(BenchmarkId::new("Tidings", members), |b| {
            b.iter(|| {
                next = (next + 1) % PACKETS;
                let (from, packet) = &pings[next];
                assert!(bench.datagram(*from, black_box(packet)) > 0);
            });
        });
        foca_pings(&mut group, "foca, name and address", members, Named::nth);
        foca_pings(&mut group, "foca, address", members, address);
    }
    group.finish();
}

fn foca_pings<T>(group: &mut BenchmarkGroup<'_, WallTime>, kind: &str, members: usize, id: fn(usize) -> T)
where
    T: Identity + Serialize + DeserializeOwned + 'static,
{
    let mut peer = Peer::quiet(members, id);
    let ping = |k| peer.packet(sender(k, members), Message::Ping(k as u8), &[]);
    let pings: Vec<_> = (0..PACKETS).map(ping).collect();
    let mut next = 0;
    group.bench_function(BenchmarkId::new(kind, members), |b| {
        b.iter(|| {
            next = (next + 1) % PACKETS;
            assert!(peer.datagram(black_box(&pings[next])) > 0);
        });
    });
}

/// A packet with one new update, until the node has queued it for others. Ours sends it on at
/// once, too, and has the tags and versions of the member to compare.
fn news(c: &mut Criterion) {
    let mut group = c.benchmark_group("a new membership update");
    for members in SIZES {
        let mut bench = Bench::quiet(members);
        let mut incarnation = 1;
        group.bench_function(BenchmarkId::new("Tidings", members), |b| {
            b.iter_custom(|rounds| {
                in_batches(rounds, |some| {
                    incarnation += 1;
                    let updates = packets::new_updates(some, incarnation);
                    let start = Instant::now();
                    for (from, update) in &updates {
                        bench.datagram(*from, black_box(update));
                    }
                    let spent = start.elapsed();
                    bench.hush();
                    spent
                })
            });
        });
        let mut peer = Peer::quiet(members, Named::nth);
        let mut incarnation = 1;
        group.bench_function(BenchmarkId::new("foca, name and address", members), |b| {
            b.iter_custom(|rounds| {
                in_batches(rounds, |some| {
                    // Its incarnations have 16 bits.
                    if incarnation == u16::MAX {
                        (peer, incarnation) = (Peer::quiet(members, Named::nth), 1);
                    }
                    incarnation += 1;
                    let update = |i| Member::new(Named::nth(i), incarnation, State::Alive);
                    let packet = |i| peer.packet(1, Message::Gossip, &[update(i)]);
                    let updates: Vec<_> = (2..2 + some).map(packet).collect();
                    let start = Instant::now();
                    for update in &updates {
                        peer.datagram(black_box(update));
                    }
                    let spent = start.elapsed();
                    assert_eq!(peer.foca.updates_backlog(), some, "all are new");
                    peer.hush();
                    spent
                })
            });
        });
    }
    group.finish();
}

/// The time of so many rounds, of which only some come at once.
fn in_batches(rounds: u64, mut batch: impl FnMut(usize) -> Duration) -> Duration {
    let (whole, rest) = (rounds / AT_ONCE as u64, rounds as usize % AT_ONCE);
    let spent: Duration = (0..whole).map(|_| batch(AT_ONCE)).sum();
    if rest > 0 { spent + batch(rest) } else { spent }
}

criterion_group!(benches, ping_to_ack, news);
criterion_main!(benches);
