//! What a client cannot do to an agent.

use std::net::SocketAddr;

use serde_json::json;
use tidings_client::protocol::{Event, Handshake, Message as _, Request, ResponseHeader, Stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Command, needs};

fn encoded(requests: impl IntoIterator<Item = Request>) -> Vec<u8> {
    let mut out = Vec::new();
    for (seq, request) in requests.into_iter().enumerate() {
        request.encode(seq as u64, &mut out);
    }
    out
}

fn handshake() -> Request {
    Request::Handshake(Handshake { version: 1 })
}

/// Sends bytes and returns all that comes back until the agent closes.
async fn talk(rpc: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut socket = TcpStream::connect(rpc).await.unwrap();
    // The agent may close before it has all: then writing fails, and reading may too.
    let _ = socket.write_all(bytes).await;
    let mut answer = Vec::new();
    let _ = tokio::time::timeout(TIMEOUT, socket.read_to_end(&mut answer)).await.unwrap();
    answer
}

#[tokio::test]
async fn a_client_that_claims_too_much_is_cut_off_at_once() {
    let alpha = Agent::named("alpha").without("-http-addr").start_in_process().await;
    let rpc = alpha.rpc();
    // A text of 4 GiB, an array of as many, nesting without end.
    for start in [&b"\x81\xa7Version\xdb\xff\xff\xff\xff"[..], b"\xdd\xff\xff\xff\xff\x01", &[0x91; 100_000]]
    {
        assert_eq!(talk(rpc, start).await, b"");
    }
}

#[tokio::test]
async fn a_client_that_does_not_shake_hands_is_cut_off() {
    let alpha = Agent::named("alpha")
        .without("-http-addr")
        .config(&json!({"rpc_auth": "s3cret"}))
        .start_in_process()
        .await;
    let rpc = alpha.rpc();
    let started = std::time::Instant::now();
    // One sends almost nothing, the other does not authenticate.
    let shaken = encoded([handshake()]);
    let (nothing, shaken) = tokio::join!(talk(rpc, b"\x82"), talk(rpc, &shaken));
    assert_eq!((nothing.len(), shaken.len()), (0, 13));
    let waited = started.elapsed();
    assert!((9..40).contains(&waited.as_secs()), "{waited:?}");
}

#[test]
fn an_agent_that_left_for_a_client_ends_though_the_client_has_disconnected() {
    let mut agent = Agent::named("alpha").without("-http-addr").start();
    // Closed with an answer unread, the connection is reset.
    let mut socket = std::net::TcpStream::connect(agent.rpc()).unwrap();
    std::io::Write::write_all(&mut socket, &encoded([handshake(), Request::Leave])).unwrap();
    socket.peek(&mut [0]).unwrap();
    drop(socket);
    agent.end().succeeds();
}

#[tokio::test]
async fn an_unread_stream_loses_events_and_blocks_no_others() {
    let alpha = Agent::named("alpha").without("-http-addr").start_in_process().await;
    let rpc = alpha.rpc();
    let mut warnings = alpha.control().log().subscribe(tidings::log::Level::Warn, "test".into());
    let mut slow = TcpStream::connect(rpc).await.unwrap();
    let stream = Request::Stream(Stream { event_type: "user".into() });
    slow.write_all(&encoded([handshake(), stream])).await.unwrap();
    let mut answers = [0; 26];
    slow.read_exact(&mut answers).await.unwrap();

    let mut busy = TcpStream::connect(rpc).await.unwrap();
    busy.write_all(&encoded([handshake()])).await.unwrap();
    busy.read_exact(&mut [0; 13]).await.unwrap();
    let event = Event { coalesce: false, name: "e".into(), payload: vec![b'x'; 400].into() };
    let mut request = Vec::new();
    Request::Event(event).encode(7, &mut request);
    // Far more than socket buffers, the connection and its queue can hold.
    for _ in 0..400 {
        busy.write_all(&request.repeat(50)).await.unwrap();
        let mut answers = [0; 13 * 50];
        busy.read_exact(&mut answers).await.unwrap();
        assert_eq!(ResponseHeader::decode(&answers[..13]).unwrap().error, "");
    }
    // On a slow machine the check of the queues, every 30 s, warns of their depth too.
    let warnings = std::iter::from_fn(|| warnings.live.try_recv().ok()).map(|line| line.text);
    let warnings: Vec<_> = warnings.filter(|text| !text.contains("queue depth")).collect();
    assert!(matches!(&warnings[..], [once] if once.contains("Dropping event to 127.0.0.1:")), "{warnings:?}");
}

#[tokio::test]
async fn requests_before_the_end_of_input_are_all_answered() {
    let alpha = Agent::named("alpha").without("-http-addr").start_in_process().await;
    let mut socket = TcpStream::connect(alpha.rpc()).await.unwrap();
    let events = (0..100).map(|n| {
        Request::Event(Event { coalesce: false, name: format!("e{n}"), payload: vec![b'x'; 10].into() })
    });
    socket.write_all(&encoded(std::iter::once(handshake()).chain(events))).await.unwrap();
    socket.shutdown().await.unwrap();
    let mut answers = Vec::new();
    socket.read_to_end(&mut answers).await.unwrap();
    assert_eq!(answers.len(), 101 * 13, "each answer is a header of 13 bytes");
}

#[tokio::test]
async fn idle_clients_block_no_others() {
    needs!(PRLIMIT);
    let agent = Agent::named("alpha").without("-http-addr").start();
    let rpc = agent.rpc();
    // It may open so few files that 200 clients are too many.
    Command::new("prlimit").line(&format!("--pid={} --nofile=256", agent.process().id())).succeeds();
    let client = async |requests: Vec<Request>| {
        let mut socket = TcpStream::connect(rpc).await.unwrap();
        socket.write_all(&encoded(requests.clone())).await.unwrap();
        socket.read_exact(&mut vec![0; 13 * requests.len()]).await.unwrap();
        socket
    };
    let stream = Request::Stream(Stream { event_type: "user".into() });
    let mut waiting = client(vec![handshake(), stream]).await;
    let mut idle = Vec::new();
    for nth in 0..200 {
        // Every other one does not even shake hands.
        idle.push(client(if nth % 2 == 0 { vec![handshake()] } else { vec![] }).await);
    }
    assert_eq!(idle[0].read(&mut [0]).await.unwrap(), 0, "the longest idle connection is closed");
    let event = Event { coalesce: false, name: "e".into(), payload: vec![].into() };
    client(vec![handshake(), Request::Event(event)]).await;
    waiting.read_exact(&mut [0; 13]).await.unwrap();
}
