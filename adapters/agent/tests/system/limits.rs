//! The `limits` tests that need other programs, root or long timers.

use std::net::SocketAddr;
use std::process::Command;

use tidings_client::protocol::{Event, Request, Stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::limits::{encoded, handshake};
use crate::support::{is_here, own_addr, start_alpha};

#[tokio::test]
async fn idle_clients_block_no_others() {
    if !is_here("prlimit", "--version", "util-linux") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let agent = start_alpha(dir.path(), &[&format!("-rpc-addr={}", own_addr())]);
    let rpc: SocketAddr = agent.shown("RPC addr");
    // It may open so few files that 200 clients are too many.
    let words = [format!("--pid={}", agent.id()), "--nofile=256".to_owned()];
    assert!(Command::new("prlimit").args(words).status().unwrap().success());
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
