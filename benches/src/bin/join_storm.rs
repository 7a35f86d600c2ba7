//! How long a join storm takes, in the cluster's time and in ours:
//! `cargo run --release -p tidings-benches --bin join_storm -- 5000 [seed]`.

use std::time::{Duration, Instant};

use tidings_sim::Cluster;

fn main() {
    let number = |at| std::env::args().nth(at).map(|n| n.parse::<u64>().expect("a number"));
    let (n, seed) = (number(1).unwrap_or(1000) as usize, number(2).unwrap_or(1));
    let wall = Instant::now();
    let mut cluster = Cluster::lan(n).seed(seed).keep_events(false).alone().start();
    let storm = Duration::from_secs(1);
    let took = storm + cluster.join_storm(storm).eventually(Duration::from_secs(600), |c| c.missing() == 0);
    println!(
        "{n} nodes: converged after {took:?} of virtual time, {:.1?} of wall time; \
         {} datagrams, {} bytes",
        wall.elapsed(),
        cluster.net().datagrams,
        cluster.net().datagram_bytes,
    );
}
