//! Delivers events to a Unix socket, one line each.
//!
//! Connections are reused. After a disconnect the agent reconnects until the event's time-out, so a listener that
//! restarts misses nothing.

use std::io;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use tidings_agent_runtime::util::duration;
use tidings_agent_runtime::util::errors::reason;
use tidings_agent_runtime::util::mutex::lock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout_at};

/// The first reconnect delay; it doubles up to [`LONGEST_GAP`].
const FIRST_GAP: Duration = Duration::from_millis(50);
const LONGEST_GAP: Duration = Duration::from_secs(1);
/// Bytes read at a time.
const CHUNK: usize = 4096;
/// Maximum chunks of unsolicited input to discard; after more, no response could be found.
const UNSOLICITED_MAX: usize = 16;

pub(super) struct Socket {
    path: PathBuf,
    answer_max: usize,
    idle: Mutex<Vec<UnixStream>>,
}

impl Socket {
    /// Responses of more than `answer_max` bytes are errors.
    pub(super) const fn new(path: PathBuf, answer_max: usize) -> Socket {
        Socket { path, answer_max, idle: Mutex::new(Vec::new()) }
    }

    /// Sends a line. If a response is expected, returns it without its line feed.
    ///
    /// # Errors
    /// Connecting, writing or reading fails or times out.
    pub(super) async fn send(
        &self,
        line: &[u8],
        expects_answer: bool,
        timeout: Duration,
    ) -> Result<Vec<u8>, String> {
        let deadline = Instant::now() + timeout;
        loop {
            let (mut stream, is_new) = match self.idle() {
                Some(stream) => (stream, false),
                None => (self.connect(deadline).await?, true),
            };
            let delivery = async {
                stream.write_all(line).await?;
                if expects_answer { self.answer(&mut stream).await } else { Ok(Vec::new()) }
            };
            let delivery = timeout_at(deadline, delivery).await;
            match delivery {
                Ok(Ok(answer)) => {
                    lock(&self.idle).push(stream);
                    return Ok(answer);
                }
                // The listener has closed the connection since the last event, and has not read all of this one.
                Ok(Err(error)) if !is_new && is_disconnect(&error) => {}
                Ok(Err(error)) => return Err(reason(&error)),
                Err(_) => {
                    let what = if expects_answer { "no response" } else { "the event was not read" };
                    return Err(format!("{what} within {}", duration::format(timeout)));
                }
            }
        }
    }

    /// An idle connection that is still open.
    fn idle(&self) -> Option<UnixStream> {
        let mut idle = lock(&self.idle);
        std::iter::from_fn(|| idle.pop()).find(is_quiet)
    }

    async fn connect(&self, deadline: Instant) -> Result<UnixStream, String> {
        let mut gap = FIRST_GAP;
        loop {
            let error = match UnixStream::connect(&self.path).await {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            // The last error means that the listener's backlog is full.
            let is_unavailable =
                [io::ErrorKind::NotFound, io::ErrorKind::ConnectionRefused, io::ErrorKind::WouldBlock]
                    .contains(&error.kind());
            if !is_unavailable || Instant::now() + gap >= deadline {
                return Err(format!("connect: {}", reason(&error)));
            }
            sleep(gap).await;
            gap = LONGEST_GAP.min(2 * gap);
        }
    }

    async fn answer(&self, stream: &mut UnixStream) -> io::Result<Vec<u8>> {
        let mut answer = Vec::new();
        let mut chunk = [0; CHUNK];
        loop {
            let len = stream.read(&mut chunk).await?;
            if len == 0 {
                return Err(io::Error::other("the connection was closed without a response"));
            }
            let end = chunk[..len].iter().position(|byte| *byte == b'\n');
            answer.extend_from_slice(&chunk[..end.unwrap_or(len)]);
            if answer.len() > self.answer_max {
                return Err(io::Error::other(format!("the response exceeds {} bytes", self.answer_max)));
            }
            if end.is_some() {
                return Ok(answer);
            }
        }
    }
}

/// Discards unsolicited input, which must not be mistaken for the next response. Returns `false` if the connection is
/// unusable.
fn is_quiet(stream: &UnixStream) -> bool {
    let mut chunk = [0; CHUNK];
    for _ in 0..UNSOLICITED_MAX {
        match stream.try_read(&mut chunk) {
            Ok(1..) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return true,
            _ => return false,
        }
    }
    false
}

fn is_disconnect(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, BufReader};
    use tokio::net::UnixListener;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    async fn line(stream: &mut BufReader<UnixStream>) -> String {
        let mut line = String::new();
        stream.read_line(&mut line).await.unwrap();
        line
    }

    #[tokio::test]
    async fn lines_share_a_connection_and_unsolicited_input_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s");
        let listener = UnixListener::bind(&path).unwrap();
        let socket = Socket::new(path, 100);
        let server = async {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            assert_eq!(line(&mut stream).await, "event\n");
            stream.write_all(b"thanks\n").await.unwrap();
            stream
        };
        let (delivery, mut stream) = tokio::join!(socket.send(b"event\n", false, LONG), server);
        assert_eq!(delivery, Ok(Vec::new()));
        // The unsolicited input has arrived when the connection can be read.
        let idle = socket.idle.lock().unwrap().pop().unwrap();
        idle.readable().await.unwrap();
        socket.idle.lock().unwrap().push(idle);
        let server = async {
            assert_eq!(line(&mut stream).await, "query\n");
            stream.write_all(b"yes\nand more").await.unwrap();
        };
        let (delivery, ()) = tokio::join!(socket.send(b"query\n", true, LONG), server);
        assert_eq!(delivery, Ok(b"yes".to_vec()));
    }

    #[tokio::test]
    async fn a_restarted_listener_is_reconnected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s");
        let socket = Socket::new(path.clone(), 100);
        for _ in 0..2 {
            let late = async {
                // The sender retries meanwhile.
                sleep(2 * FIRST_GAP).await;
                let listener = UnixListener::bind(&path).unwrap();
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                assert_eq!(line(&mut stream).await, "event\n");
                std::fs::remove_file(&path).unwrap();
            };
            let (delivery, ()) = tokio::join!(socket.send(b"event\n", false, LONG), late);
            assert_eq!(delivery, Ok(Vec::new()));
        }
    }

    #[tokio::test]
    async fn who_hangs_or_floods_costs_the_time_of_one_event() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s");
        let socket = Socket::new(path.clone(), 100);
        let short = Duration::from_millis(100);
        let delivery = socket.send(b"query\n", true, short).await;
        assert_eq!(delivery.unwrap_err(), "connect: no such file or directory");
        let listener = UnixListener::bind(&path).unwrap();
        assert_eq!(socket.send(b"query\n", true, short).await.unwrap_err(), "no response within 100ms");
        let large = vec![b'x'; 8 << 20];
        assert_eq!(
            socket.send(&large, false, short).await.unwrap_err(),
            "the event was not read within 100ms"
        );
        let flood = async {
            // The earlier connections were abandoned.
            for _ in 0..2 {
                drop(listener.accept().await.unwrap());
            }
            let (mut stream, _) = listener.accept().await.unwrap();
            while stream.write_all(&[b'x'; 4096]).await.is_ok() {}
        };
        let (delivery, ()) = tokio::join!(
            async {
                let delivery = socket.send(b"query\n", true, LONG).await;
                // The connection is closed, which ends the flood.
                assert!(socket.idle.lock().unwrap().is_empty());
                delivery
            },
            flood
        );
        assert_eq!(delivery.unwrap_err(), "the response exceeds 100 bytes");
    }
}
