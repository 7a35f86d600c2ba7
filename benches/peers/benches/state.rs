//! What it costs a member to receive a full state: by push/pull with us, by the digests and deltas of
//! Scuttlebutt with chitchat.
//!
//! chitchat's state machine can only be reached through its server, so that one answers on a socket of
//! loopback: two datagrams and a change of task are in its figures, some ten microseconds. It decodes
//! the other side's digest and sends its own, with what the other lacks; we get the other side's members
//! and send ours. Both know a name, an address and two tags of each.
//!
//! chitchat packs each message into one datagram of 64 KiB. The digest of 10,000 members fits only because
//! it is compressed and they are so alike: names that count up, and all versions the same. What a
//! newcomer lacks of so many does not fit beside it, and would take several exchanges.

use std::hint::black_box;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use chitchat::transport::UdpTransport;
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, DeletionStatus, ProtocolVersion, VersionedValue,
    spawn_chitchat,
};
use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use tidings_peers::node::{Bench, address, name};
use tidings_peers::states::{exchange, push_pull};
use tokio::net::UdpSocket;
use tokio::runtime::{Builder, Runtime};

const SIZES: [usize; 3] = [100, 1_000, 10_000];
const TAGS: [(&str, &str); 2] = [("dc", "fra"), ("role", "web")];

/// Members of chitchat on loopback, and what speaks to them.
struct Chat {
    runtime: Runtime,
    socket: UdpSocket,
    buffer: Vec<u8>,
}

impl Chat {
    fn new() -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let socket = runtime.block_on(UdpSocket::bind("127.0.0.1:0")).expect("a free port");
        Chat { runtime, socket, buffer: vec![0; 1 << 16] }
    }

    /// A member that knows so many, itself included, and where it listens.
    fn member(&self, members: usize) -> (ChitchatHandle, SocketAddr) {
        let free = std::net::UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.local_addr());
        let listen_addr = free.expect("a free port");
        let config = ChitchatConfig {
            chitchat_id: ChitchatId::new(name(0), 1, listen_addr),
            cluster_id: "bench".to_owned(),
            // It speaks when it is spoken to.
            gossip_interval: Duration::from_secs(1 << 20),
            listen_addr,
            seed_nodes: Vec::new(),
            failure_detector_config: Default::default(),
            marked_for_deletion_grace_period: Duration::from_secs(1 << 20),
            catchup_callback: None,
            extra_liveness_predicate: None,
            protocol_version: ProtocolVersion::V1,
        };
        let tags = TAGS.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let handle = self.runtime.block_on(async {
            let handle = spawn_chitchat(config, tags.into(), &UdpTransport).await.expect("it starts");
            // Its first round of gossip goes by while it knows no member to send to.
            tokio::task::yield_now().await;
            handle.with_chitchat(|chat| (1..members).for_each(|i| learn(chat, i))).await;
            handle
        });
        (handle, listen_addr)
    }

    /// What a member sends when it begins an exchange.
    fn opening(&mut self, member: &ChitchatHandle) -> Vec<u8> {
        member.gossip(self.socket.local_addr().expect("it is bound")).expect("it runs");
        let len = self.runtime.block_on(self.socket.recv(&mut self.buffer)).expect("a datagram");
        self.buffer[..len].to_vec()
    }

    /// Sends a message to a member; its answer is in the buffer.
    fn ask(&mut self, to: SocketAddr, payload: &[u8]) -> usize {
        let Chat { runtime, socket, buffer } = self;
        runtime.block_on(async {
            socket.send_to(payload, to).await.expect("it fits a datagram");
            socket.recv(buffer).await.expect("an answer")
        })
    }
}

/// The `i`-th member, as if discovered long ago.
fn learn(chat: &mut chitchat::Chitchat, i: usize) {
    let value = |version, value: &str| VersionedValue {
        value: value.to_owned(),
        version,
        status: DeletionStatus::Set,
    };
    let tags = TAGS.iter().zip(1..).map(|((key, text), version)| (key.to_string(), value(version, text)));
    chat.reset_node_state_if_update(&ChitchatId::new(name(i), 1, address(i)), tags, TAGS.len() as u64, 0);
}

fn nothing_new(c: &mut Criterion) {
    let mut group = c.benchmark_group("full state, nothing new");
    group.sample_size(20);
    for members in SIZES {
        let mut bench = Bench::alone(|_| {});
        let state = push_pull(members, bench.node.config());
        exchange(&mut bench, 0, &state);
        bench.hush();
        let mut streams = 0;
        group.bench_function(BenchmarkId::new("Tidings", members), |b| {
            b.iter(|| {
                streams += 1;
                exchange(&mut bench, streams, black_box(&state));
            });
        });
        let mut chat = Chat::new();
        let (member, at) = chat.member(members);
        let opening = chat.opening(&member);
        group.bench_function(BenchmarkId::new("chitchat", members), |b| {
            b.iter(|| chat.ask(at, black_box(&opening)));
        });
    }
    group.finish();
}

fn everything_new(c: &mut Criterion) {
    let mut group = c.benchmark_group("full state, everything new");
    group.sample_size(20);
    for members in [100, 1_000] {
        let state = push_pull(members, Bench::alone(|_| {}).node.config());
        group.bench_function(BenchmarkId::new("Tidings", members), |b| {
            b.iter_custom(|rounds| (0..rounds).map(|_| newcomer(members, &state)).sum());
        });
        let mut chat = Chat::new();
        let (newcomer, _) = chat.member(1);
        let opening = chat.opening(&newcomer);
        let (_member, at) = chat.member(members);
        let len = chat.ask(at, &opening);
        let answer = chat.buffer[..len].to_vec();
        group.bench_function(BenchmarkId::new("chitchat", members), |b| {
            b.iter_custom(|rounds| (0..rounds).map(|_| chat_newcomer(&mut chat, members, &answer)).sum());
        });
    }
    group.finish();
}

fn newcomer(members: usize, state: &[u8]) -> Duration {
    let mut bench = Bench::alone(|_| {});
    let start = Instant::now();
    exchange(&mut bench, 0, black_box(state));
    let spent = start.elapsed();
    assert_eq!(bench.node.view().len(), members);
    spent
}

fn chat_newcomer(chat: &mut Chat, members: usize, answer: &[u8]) -> Duration {
    let (newcomer, at) = chat.member(1);
    let start = Instant::now();
    chat.ask(at, black_box(answer));
    let spent = start.elapsed();
    let known = chat.runtime.block_on(newcomer.with_chitchat(|chat| chat.node_states().len()));
    // Itself, all members that the other knew, and the newcomer to which that answer was first given.
    assert_eq!(known, members + 2, "all fit one datagram");
    spent
}

criterion_group!(benches, nothing_new, everything_new);
criterion_main!(benches);
