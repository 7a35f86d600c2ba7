//! Embedded members inside turmoil, through the `turmoil` feature of `tidings-tokio`.

mod api;
mod guide;
mod hits;
mod member;
mod rate_limiter;
mod replay;
mod services;
mod shards;

use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tidings_core::Config;
use tidings_sim::Digest;
use turmoil::{Protocol, Segment, Sim};

const GOSSIP_PORT: u16 = 7946;
const TICK: Duration = Duration::from_millis(10);

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

fn config(name: &str) -> Config {
    Config::lan(name, ([0, 0, 0, 0], GOSSIP_PORT).into())
}

fn builder(seed: u64) -> turmoil::Builder {
    let mut builder = turmoil::Builder::new();
    // Every message is still in flight at the end of the step that sent it, where `hash_in_flight` sees it.
    builder.rng_seed(seed).tick_duration(TICK).min_message_latency(Duration::from_millis(1));
    builder.max_message_latency(Duration::from_millis(60)).simulation_duration(secs(600));
    builder
}

fn run_for(sim: &mut Sim<'_>, seconds: u64) {
    let end = sim.elapsed() + secs(seconds);
    while sim.elapsed() < end {
        sim.step().expect("no host fails");
    }
}

/// Runs the simulation until `future` is ready. The future runs on no host, so it can use handles but not timers.
#[track_caller]
fn block_on<T>(sim: &mut Sim<'_>, future: impl Future<Output = T>) -> T {
    let (mut future, deadline) = (pin!(future), sim.elapsed() + secs(60));
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return output;
        }
        assert!(sim.elapsed() < deadline, "no result within a minute");
        sim.step().expect("no host fails");
    }
}

/// Hashes the time and all messages in flight. It skips the content of HTTP, whose `Date` header has the real time.
fn hash_in_flight(sim: &Sim<'_>, digest: &mut Digest) {
    digest.word(sim.elapsed().as_millis() as u64);
    sim.links(|links| {
        for sent in links.flatten() {
            let (from, to) = sent.pair();
            digest.addr(from);
            digest.addr(to);
            let is_gossip = from.port() == GOSSIP_PORT || to.port() == GOSSIP_PORT;
            match sent.protocol() {
                Protocol::Udp(datagram) => digest.bytes(&datagram.0),
                Protocol::Tcp(Segment::Data(_, bytes)) if is_gossip => digest.bytes(bytes),
                Protocol::Tcp(Segment::Data(sequence, _)) => digest.word(*sequence),
                Protocol::Tcp(other) => digest.bytes(other.to_string().as_bytes()),
            }
        }
    });
}
