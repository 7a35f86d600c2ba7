//! Full-state exchange of a large cluster: a push/pull arrives, is merged, and is answered.

use std::hint::black_box;
use std::time::{Duration, Instant};

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use tidings_benches::node::Bench;
use tidings_benches::states::{exchange, push_pull};

/// What a push/pull that brings nothing new costs the member that accepts it, its answer included.
fn known(c: &mut Criterion) {
    let mut group = c.benchmark_group("sync/push-pull, nothing new");
    group.sample_size(10);
    for members in [1_000, 10_000] {
        for compression in [false, true] {
            let mut bench = Bench::alone(|config| config.packet.compression = compression);
            let state = push_pull(members, bench.node.config());
            exchange(&mut bench, 0, &state);
            bench.hush();
            assert_eq!(bench.node.view().len(), members);
            let mut streams = 0;
            group.throughput(Throughput::Elements(members as u64));
            let kind = if compression { "compressed" } else { "plain" };
            group.bench_function(BenchmarkId::new(kind, members), |b| {
                b.iter(|| {
                    streams += 1;
                    exchange(&mut bench, streams, black_box(&state));
                });
            });
        }
    }
    group.finish();
}

/// What it costs a newcomer to learn all members.
fn newcomer(c: &mut Criterion) {
    let mut group = c.benchmark_group("sync/push-pull, everything new");
    group.sample_size(10);
    for members in [1_000, 10_000] {
        let state = push_pull(members, Bench::alone(|_| {}).node.config());
        group.throughput(Throughput::Elements(members as u64));
        group.bench_function(BenchmarkId::from_parameter(members), |b| {
            b.iter_custom(|rounds| {
                let mut spent = Duration::ZERO;
                for _ in 0..rounds {
                    let mut bench = Bench::alone(|_| {});
                    let start = Instant::now();
                    exchange(&mut bench, 0, black_box(&state));
                    spent += start.elapsed();
                    assert_eq!(bench.node.view().len(), members);
                }
                spent
            });
        });
    }
    group.finish();
}

criterion_group!(benches, known, newcomer);
criterion_main!(benches);
