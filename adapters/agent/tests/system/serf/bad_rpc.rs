//! Hostile bytes on the RPC port.

use std::io::Write;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use tidings_core::wire::msgpack::{Dialect, Writer};

use crate::serf::hostile::{Draw, Target, many_connections, read_to_end, send};

fn rpc(write: impl FnOnce(&mut Writer<'_, Vec<u8>>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(&mut Writer::new(&mut bytes, Dialect::Rpc));
    bytes
}

fn request(command: &str, seq: u64) -> Vec<u8> {
    rpc(|w| {
        w.map(2).str("Command").str(command).str("Seq").uint(seq);
    })
}

/// The bytes every talk begins with.
fn handshake() -> Vec<u8> {
    let body = rpc(|w| {
        w.map(1).str("Version").uint(1);
    });
    [request("handshake", 0), body].concat()
}

/// Claims of 4 GiB, each of another kind.
const HUGE: [&[u8]; 5] = [
    &[0xdb, 0xff, 0xff, 0xff, 0xff],
    &[0xc6, 0xff, 0xff, 0xff, 0xff],
    &[0xdd, 0xff, 0xff, 0xff, 0xff],
    &[0xdf, 0xff, 0xff, 0xff, 0xff],
    &[0xc9, 0xff, 0xff, 0xff, 0xff, 0x01],
];

/// Reads until the agent closes the connection, and returns the sequence numbers of the requests that succeeded.
fn succeeded(stream: TcpStream) -> Vec<u64> {
    let bytes = read_to_end(stream);
    let mut rest = &bytes[..];
    let objects = std::iter::from_fn(|| rmpv::decode::read_value(&mut rest).ok());
    objects.filter(|it| it["Error"].as_str() == Some("")).filter_map(|it| it["Seq"].as_u64()).collect()
}

/// Sends the bytes and ends the input, so that the agent does not wait for the rest of a request.
fn send_all(addr: SocketAddr, bytes: &[u8]) -> TcpStream {
    let stream = send(addr, bytes);
    let _ = stream.shutdown(Shutdown::Write);
    stream
}

#[test]
fn random_and_damaged_requests_are_rejected() {
    let target = Target::start(&[]);
    let addr = target.victim.rpc();
    let mut draw = Draw::new(3);
    for round in 0..300 {
        let len = draw.below(600);
        let (start, expected) = if round % 2 == 0 { (handshake(), vec![0]) } else { (vec![], vec![]) };
        assert_eq!(succeeded(send_all(addr, &[start, draw.bytes(len)].concat())), expected, "round {round}");
    }
    target.victim.wait_for("failed to decode request", 1);

    let body = rpc(|w| {
        w.map(3).str("Name").str("n").str("Payload").bytes(b"p").str("Coalesce").bool(true);
    });
    let requests =
        [handshake(), [request("event", 1), body].concat(), request("members", 2), request("stats", 3)];
    let whole = requests.concat();
    assert_eq!(succeeded(send_all(addr, &whole)), [0, 1, 2, 3]);
    let mut start = 0;
    for (seq, request) in (0..).zip(&requests) {
        let earlier: Vec<u64> = (0..seq).collect();
        for end in start..start + request.len() {
            assert_eq!(succeeded(send_all(addr, &whole[..end])), earlier, "cut off after {end} bytes");
        }
        // MessagePack never uses this byte.
        let mut invalid = whole.clone();
        invalid[start] = 0xc1;
        assert_eq!(succeeded(send(addr, &invalid)), earlier, "request {seq} is invalid");
        start += request.len();
    }
    // A flipped bit can leave a request valid, so these only have to do no harm.
    for _ in 0..300 {
        drop(send(addr, &draw.damaged(&whole)));
    }
    target.has_survived(false);
}

#[test]
fn claims_of_gigabytes_are_not_believed() {
    let target = Target::start(&[]);
    let addr = target.victim.rpc();
    let zeros = vec![0; 8 << 20];
    for huge in HUGE {
        // As a header, as a value of a header, as a body, and as the list of a join.
        let existing = rpc(|w| {
            w.map(1).str("Existing");
        });
        let talks = [
            huge.to_vec(),
            [
                &rpc(|w| {
                    w.map(2).str("Command");
                })[..],
                huge,
            ]
            .concat(),
            [handshake(), request("event", 1), huge.to_vec()].concat(),
            [handshake(), request("join", 1), existing, huge.to_vec()].concat(),
        ];
        for talk in talks {
            let mut stream = send(addr, &talk);
            let _ = stream.write_all(&zeros);
        }
    }
    // Nested values: no stack is deep enough, so the decoder must not follow them.
    for deep in [0x91, 0x81] {
        let mut stream = send(addr, &[handshake(), request("join", 1)].concat());
        let _ = stream.write_all(&vec![deep; 4 << 20]);
    }
    target.has_survived(false);
}

#[test]
fn a_list_of_too_many_addresses_is_rejected() {
    let target = Target::start(&[]);
    // A million empty addresses, which fit within the size limit of a request.
    let mut body = rpc(|w| {
        w.map(1).str("Existing");
    });
    body.extend([0xdd, 0, 0x10, 0, 0]);
    body.extend(std::iter::repeat_n(0xa0, 1 << 20));
    let stream = send(target.victim.rpc(), &[handshake(), request("join", 1), body].concat());
    assert_eq!(succeeded(stream), [0]);
    target.victim.wait_for("decode of join failed", 1);
    target.has_survived(false);
}

#[test]
fn slow_deaf_and_countless_clients_block_no_others() {
    let target = Target::start(&[]);
    let addr = target.victim.rpc();
    let half: Vec<TcpStream> = (0..200).map(|_| send(addr, &handshake()[..9])).collect();
    // They keep sending requests, and never read.
    let deaf: Vec<_> = (0..8)
        .map(|_| {
            std::thread::spawn(move || {
                let mut stream = send(addr, &handshake());
                stream.set_write_timeout(Some(Duration::from_secs(2))).unwrap();
                let requests = request("stats", 7).repeat(20_000);
                let _ = stream.write_all(&requests);
                stream
            })
        })
        .collect();
    let deaf: Vec<TcpStream> = deaf.into_iter().map(|thread| thread.join().unwrap()).collect();
    let crowd = many_connections(addr, 2_000);
    let (half_open, all_deaf) = (half.len(), deaf.len());
    assert_eq!((half_open, all_deaf), (200, 8));
    drop((half, deaf, crowd));
    target.has_survived(false);
    read_to_end(send(addr, &[0xc1]));
}

#[test]
fn members_are_listed_while_the_port_is_crowded() {
    let target = Target::start(&[]);
    let crowd = many_connections(target.victim.rpc(), 2_000);
    target.has_survived(false);
    drop(crowd);
}
