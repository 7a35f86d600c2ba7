//! A proxy that makes a store slow.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::sleep;

/// Copies a stream, and pauses for `time_per_byte` after each byte. Streams that share a `line` pause one after another.
async fn copy_slowly(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    line: Arc<Mutex<()>>,
    time_per_byte: impl Fn() -> Duration,
) {
    let mut chunk = [0; 100];
    while let Ok(len @ 1..) = from.read(&mut chunk).await
        && to.write_all(&chunk[..len]).await.is_ok()
    {
        let pause = time_per_byte() * len as u32;
        if !pause.is_zero() {
            let _line = line.lock().await;
            sleep(pause).await;
        }
    }
}

/// A proxy that takes `request_time` for each byte of a request. While `has_slow_responses` is set, it also passes on only
/// about 1 kB of responses per second. All connections share these rates.
pub(super) async fn throttled(
    server: String,
    request_time: Duration,
    has_slow_responses: Arc<AtomicBool>,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (request_line, response_line) = (Arc::default(), Arc::default());
        while let Ok((client, _)) = listener.accept().await {
            let (requests, to_client) = client.into_split();
            let (responses, to_server) = TcpStream::connect(&server).await.unwrap().into_split();
            let is_slow = has_slow_responses.clone();
            let response_time = move || Duration::from_millis(is_slow.load(Ordering::Relaxed).into());
            tokio::spawn(copy_slowly(requests, to_server, Arc::clone(&request_line), move || request_time));
            tokio::spawn(copy_slowly(responses, to_client, Arc::clone(&response_line), response_time));
        }
    });
    addr.to_string()
}
