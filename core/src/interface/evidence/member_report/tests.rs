//! A member's report: its encoding and its bounds.

use std::format;

use quickcheck_macros::quickcheck;

use super::*;
use crate::interface::evidence::CatalogUsage;

fn sample(peers: usize) -> MemberReport {
    let peer = |n: usize| Peer {
        member: short_hash(format!("n{n}").as_bytes()),
        tries: 3,
        small: 3,
        full: (n % 4) as u8,
        stream: StreamTrial::ALL[n % 5],
        slowest: Duration::from_millis(n as u64),
        heard: n.is_multiple_of(2),
        late: 1,
        by_helper: 2,
        by_stream: 3,
        never: 2,
        accusations: 200,
        connects: n.is_multiple_of(3),
    };
    let refused = |why| Refused {
        source: if why == Mismatch::Key { "[fe80::1]:7946" } else { "10.0.0.9:0" }.parse().unwrap(),
        why,
        about: "b".into(),
        count: 70_000,
    };
    MemberReport {
        health: 2,
        health_max: 7,
        stalled: Duration::from_millis(2300),
        stalls: 5,
        clock: Duration::from_millis(1_798_000_000_123),
        keys: [7, 1 << 31].into(),
        full: [FullResource { what: "event queue".into(), held: 4000, most: 4096 }].into(),
        refused: Mismatch::ALL.map(refused).into(),
        peers: (0..peers).map(peer).collect(),
        left_out: 3,
        network: HostNetwork { lost: Some([10, 0, 0, 9].into()), lacks_ipv6: true, ..HostNetwork::default() },
        catalog: Some(CatalogReport {
            records: CatalogUsage { used: 900, limit: 1 << 20 },
            bytes: CatalogUsage { used: 1 << 33, limit: 1 << 34 },
            own_bytes: CatalogUsage { used: 500, limit: 1 << 32 },
            evicted_records: 4,
            dropped_outputs: 6,
            stale_for: Duration::from_secs(12),
            evicted_owners: [9, 1 << 31].into(),
        }),
    }
}

#[test]
fn what_is_written_is_read() {
    for report in [sample(12), MemberReport { catalog: None, ..sample(12) }] {
        let mut bytes = Vec::new();
        report.encode(&mut bytes);
        assert_eq!(MemberReport::decode(&bytes), Ok(report));
    }
}

/// Entries are ordered by priority.
#[test]
fn what_finds_no_room_is_counted() {
    let report = sample(60);
    let bytes = report.clone().encode_within(900);
    let read = MemberReport::decode(&bytes).unwrap();
    assert!(bytes.len() <= 900 && bytes.len() > 860, "{} bytes", bytes.len());
    assert_eq!(read.peers, report.peers[..read.peers.len()]);
    assert_eq!(read.left_out as usize, 3 + 60 - read.peers.len());
    assert!(sample(5).encode_within(0).len() < 40, "little is left, and it ends");
}

#[quickcheck]
fn no_bytes_make_it_panic_or_grow(bytes: Vec<u8>, at: usize, byte: u8) -> bool {
    let mut damaged = Vec::new();
    sample(9).encode(&mut damaged);
    let at = at % damaged.len();
    damaged[at] = byte;
    [bytes, damaged].iter().all(|bytes| match MemberReport::decode(bytes) {
        Ok(read) => read.peers.len() <= LIST_MAX && read.peers.iter().all(|it| it.trouble() < 1000),
        Err(_) => true,
    })
}
