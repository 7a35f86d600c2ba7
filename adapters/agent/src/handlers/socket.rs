//! Events told to somebody who listens at a Unix socket, a line each.
//!
//! Connections are kept from one event to the next. Who has gone is connected to again, and awaited for as long as the
//! event may take: a program that is started anew misses nothing.

use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout_at};

use crate::duration;
use crate::errors::reason;

/// Until it is looked again whether somebody listens; it doubles up to [`LONGEST_GAP`].
const FIRST_GAP: Duration = Duration::from_millis(50);
const LONGEST_GAP: Duration = Duration::from_secs(1);
/// Bytes read at a time.
const CHUNK: usize = 4096;
/// Pieces that are passed over of what nobody asked for; behind more than that no answer would be found.
const UNASKED_MAX: usize = 16;

/// Where somebody listens.
pub(super) struct Socket {
    path: PathBuf,
    answer_max: usize,
    idle: Mutex<Vec<UnixStream>>,
}

impl Socket {
    /// An answer may have `answer_max` bytes.
    pub(super) const fn new(path: PathBuf, answer_max: usize) -> Socket {
        Socket { path, answer_max, idle: Mutex::new(Vec::new()) }
    }

    /// Hands over a line, and gives the one that comes back if one is wanted, without its end.
    ///
    /// # Errors
    /// Nobody listens, takes the line or answers in time.
    pub(super) async fn send(
        &self,
        line: &[u8],
        wants_answer: bool,
        patience: Duration,
    ) -> Result<Vec<u8>, String> {
        let deadline = Instant::now() + patience;
        loop {
            let (mut stream, is_new) = match self.idle() {
                Some(stream) => (stream, false),
                None => (self.connect(deadline).await?, true),
            };
            let told = async {
                stream.write_all(line).await?;
                if wants_answer { self.answer(&mut stream).await } else { Ok(Vec::new()) }
            };
            let told = timeout_at(deadline, told).await;
            match told {
                Ok(Ok(answer)) => {
                    self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(stream);
                    return Ok(answer);
                }
                // It had gone since the last event, and has not read this one to its end.
                Ok(Err(error)) if !is_new && is_gone(&error) => {}
                Ok(Err(error)) => return Err(reason(&error)),
                Err(_) => {
                    let what = if wants_answer { "no answer" } else { "nobody reads" };
                    return Err(format!("{what} within {}", duration::format(patience)));
                }
            }
        }
    }

    /// A connection that is there still.
    fn idle(&self) -> Option<UnixStream> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        std::iter::from_fn(|| idle.pop()).find(is_quiet)
    }

    async fn connect(&self, deadline: Instant) -> Result<UnixStream, String> {
        let mut gap = FIRST_GAP;
        loop {
            let error = match UnixStream::connect(&self.path).await {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            // The last is what a listener with too many clients says.
            let is_away =
                [io::ErrorKind::NotFound, io::ErrorKind::ConnectionRefused, io::ErrorKind::WouldBlock]
                    .contains(&error.kind());
            if !is_away || Instant::now() + gap >= deadline {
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
                return Err(io::Error::other("the connection was closed without an answer"));
            }
            let end = chunk[..len].iter().position(|byte| *byte == b'\n');
            answer.extend_from_slice(&chunk[..end.unwrap_or(len)]);
            if answer.len() > self.answer_max {
                return Err(io::Error::other(format!("the answer has more than {} bytes", self.answer_max)));
            }
            if end.is_some() {
                return Ok(answer);
            }
        }
    }
}

/// Passes over what was said without being asked, which must not be taken for the next answer. False: the connection
/// is of no use any more.
fn is_quiet(stream: &UnixStream) -> bool {
    let mut chunk = [0; CHUNK];
    for _ in 0..UNASKED_MAX {
        match stream.try_read(&mut chunk) {
            Ok(1..) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return true,
            _ => return false,
        }
    }
    false
}

fn is_gone(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, BufReader};
    use tokio::net::UnixListener;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    /// The next line of a connection.
    async fn line(stream: &mut BufReader<UnixStream>) -> String {
        let mut line = String::new();
        stream.read_line(&mut line).await.unwrap();
        line
    }

    #[tokio::test]
    async fn lines_come_by_one_connection_and_only_what_is_asked_for_is_an_answer() {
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
        let (told, mut stream) = tokio::join!(socket.send(b"event\n", false, LONG), server);
        assert_eq!(told, Ok(Vec::new()));
        // What came unasked has arrived when the connection can be read.
        let idle = socket.idle.lock().unwrap().pop().unwrap();
        idle.readable().await.unwrap();
        socket.idle.lock().unwrap().push(idle);
        let server = async {
            assert_eq!(line(&mut stream).await, "query\n");
            stream.write_all(b"yes\nand more").await.unwrap();
        };
        let (told, ()) = tokio::join!(socket.send(b"query\n", true, LONG), server);
        assert_eq!(told, Ok(b"yes".to_vec()));
    }

    #[tokio::test]
    async fn who_is_started_anew_is_found_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s");
        let socket = Socket::new(path.clone(), 100);
        for _ in 0..2 {
            let late = async {
                // It is looked for meanwhile.
                sleep(2 * FIRST_GAP).await;
                let listener = UnixListener::bind(&path).unwrap();
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                assert_eq!(line(&mut stream).await, "event\n");
                std::fs::remove_file(&path).unwrap();
            };
            let (told, ()) = tokio::join!(socket.send(b"event\n", false, LONG), late);
            assert_eq!(told, Ok(Vec::new()));
        }
    }

    #[tokio::test]
    async fn who_hangs_or_floods_costs_the_time_of_one_event() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s");
        let socket = Socket::new(path.clone(), 100);
        let short = Duration::from_millis(100);
        let told = socket.send(b"query\n", true, short).await;
        assert_eq!(told.unwrap_err(), "connect: no such file or directory");
        let listener = UnixListener::bind(&path).unwrap();
        assert_eq!(socket.send(b"query\n", true, short).await.unwrap_err(), "no answer within 100ms");
        let large = vec![b'x'; 8 << 20];
        assert_eq!(socket.send(&large, false, short).await.unwrap_err(), "nobody reads within 100ms");
        let flood = async {
            // Those of before were given up.
            for _ in 0..2 {
                drop(listener.accept().await.unwrap());
            }
            let (mut stream, _) = listener.accept().await.unwrap();
            while stream.write_all(&[b'x'; 4096]).await.is_ok() {}
        };
        let (told, ()) = tokio::join!(
            async {
                let told = socket.send(b"query\n", true, LONG).await;
                // The connection is closed, which ends the flood.
                assert!(socket.idle.lock().unwrap().is_empty());
                told
            },
            flood
        );
        assert_eq!(told.unwrap_err(), "the answer has more than 100 bytes");
    }
}
