//! Gossip: packets filled from a long queue, and duplicate events.

use std::hint::black_box;
use std::time::{Duration, Instant};

use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use tidings_benches::node::{Bench, alive};
use tidings_core::serf::dedup::{DedupResult, EVENTS_PER_TIME_MAX, EventBody, EventBuffer, QueryBuffer};
use tidings_core::{Config, Input, LamportTime, Output};

/// One round of gossip to three members, with this many updates waiting.
///
/// Every packet takes the least transmitted updates that fit, so its cost must not follow the queue.
fn fill(c: &mut Criterion) {
    let mut group = c.benchmark_group("gossip/round with queued updates");
    for queued in [10, 100, 1_000, 10_000] {
        let mut bench = Bench::alone(|config| {
            // Never done: the queue keeps its length.
            config.gossip.fixed_limit = Some(u32::MAX);
            config.gossip.eager = false;
        });
        for i in 1..=queued {
            bench.datagram(i, &alive(i, 1));
        }
        group.bench_function(BenchmarkId::from_parameter(queued), |b| {
            b.iter_custom(|rounds| {
                let mut spent = Duration::ZERO;
                let mut done = 0;
                while done < rounds {
                    bench.now = bench.node.poll_timeout().expect("gossip is due").max(bench.now);
                    let start = Instant::now();
                    bench.node.handle_input(bench.now, Input::Timeout).expect("a lawful input");
                    let mut packets = 0;
                    while let Some(output) = bench.node.poll_output() {
                        packets += u64::from(matches!(black_box(output), Output::Datagram { .. }));
                    }
                    // Other deadlines pass as well; only rounds count.
                    if packets == 3 {
                        spent += start.elapsed();
                        done += 1;
                    }
                }
                spent
            });
        });
    }
    group.finish();
}

/// Deciding whether an event was received before, with a full buffer of 512 times.
fn dedup(c: &mut Criterion) {
    let mut group = c.benchmark_group("gossip/event dedup");
    let mut buffer = EventBuffer::new(512, 4 << 20);
    let mut clock = 0;
    for _ in 0..512 {
        assert!(matches!(receive_new(&mut buffer, &mut clock), DedupResult::Fresh(_)));
    }
    group.bench_function("fresh", |b| b.iter(|| receive_new(&mut buffer, &mut clock)));
    let mut back = 0;
    group.bench_function("heard before", |b| {
        b.iter(|| {
            back = (back + 97) % 500;
            let received =
                buffer.offer(LamportTime(clock), LamportTime(clock - 1 - back), black_box(NAME), PAYLOAD);
            assert_eq!(received, DedupResult::Duplicate);
        });
    });
    // Half a cluster sends at the same moment, and each event comes a dozen times.
    let (now, moment) = (LamportTime(clock + 1), LamportTime(clock));
    let names: Vec<_> = (0..EVENTS_PER_TIME_MAX).map(|i| format!("restarted-{i:03}")).collect();
    for name in &names {
        assert!(matches!(buffer.offer(now, moment, name, PAYLOAD), DedupResult::Fresh(_)));
    }
    let mut next = 0;
    group.bench_function(BenchmarkId::new("heard before, of one moment", names.len()), |b| {
        b.iter(|| {
            next = (next + 97) % names.len();
            let received = buffer.offer(now, moment, black_box(&names[next]), PAYLOAD);
            assert_eq!(received, DedupResult::Duplicate);
        });
    });
    group.finish();
}

/// The same for queries, which are known by their numbers.
fn query_dedup(c: &mut Criterion) {
    let mut group = c.benchmark_group("gossip/query dedup");
    let limits = Config::lan("n", ([10, 0, 0, 1], 7946).into()).queries;
    let mut buffer = QueryBuffer::new(limits.buffer, limits.per_time_max);
    let mut clock = 0;
    let mut receive_new = |buffer: &mut QueryBuffer| {
        clock += 1;
        let received = buffer.offer(LamportTime(clock), LamportTime(clock - 1), black_box(clock as u32));
        assert_eq!(received, DedupResult::Fresh(()));
        LamportTime(clock)
    };
    for _ in 0..limits.buffer {
        receive_new(&mut buffer);
    }
    group.bench_function("fresh", |b| b.iter(|| receive_new(&mut buffer)));
    let now = receive_new(&mut buffer);
    let mut back = 0;
    group.bench_function("heard before", |b| {
        b.iter(|| {
            back = (back + 97) % 500;
            let id = (now.0 - back) as u32;
            assert_eq!(
                buffer.offer(now, LamportTime(now.0 - 1 - back), black_box(id)),
                DedupResult::Duplicate
            );
        });
    });
    let crowd = limits.per_time_max as u32;
    for id in 0..crowd {
        assert_eq!(buffer.offer(now.next(), now, id), DedupResult::Fresh(()));
    }
    let mut id = 0;
    group.bench_function(BenchmarkId::new("heard before, of one moment", crowd), |b| {
        b.iter(|| {
            id = (id + 97) % crowd;
            assert_eq!(buffer.offer(now.next(), now, black_box(id)), DedupResult::Duplicate);
        });
    });
    group.finish();
}

const NAME: &str = "deploy";
const PAYLOAD: &[u8] = b"web 2.31.4";

/// An event later than all before.
fn receive_new(buffer: &mut EventBuffer, clock: &mut u64) -> DedupResult<EventBody> {
    *clock += 1;
    buffer.offer(LamportTime(*clock), LamportTime(*clock - 1), black_box(NAME), PAYLOAD)
}

criterion_group!(benches, fill, dedup, query_dedup);
criterion_main!(benches);
