//! Closes a connection gracefully while the client still sends.
//!
//! Closing a socket with unread input resets the connection, and the client may lose the response, such as "body too
//! large" or "token missing". So the server sends the response, shuts down its side, and discards input until the
//! client has finished (RFC 9112, section 9.6).

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Sleep, sleep_until};

use super::progress::Progress;

/// Bytes that are read at most. A client that sends more, and reads nothing meanwhile, sees a reset.
const BYTES_MAX: usize = 64 << 20;
/// Bytes that are read at once.
const PIECE: usize = 16 << 10;

/// Reads and discards input.
#[derive(Debug)]
pub(super) struct Drain {
    left: usize,
    progress: Progress,
    timer: Pin<Box<Sleep>>,
}

impl Drain {
    /// The client may pause for so long.
    pub(super) fn new(pause_max: Duration) -> Self {
        let progress = Progress::new(pause_max);
        Drain { left: BYTES_MAX, progress, timer: Box::pin(sleep_until(progress.deadline())) }
    }

    /// Ready once the client has closed its side, or may send no more.
    pub(super) fn poll<S: AsyncRead + Unpin>(&mut self, stream: &mut S, cx: &mut Context<'_>) -> Poll<()> {
        let mut piece = [0; PIECE];
        while self.left > 0 {
            let mut buf = ReadBuf::new(&mut piece);
            match Pin::new(&mut *stream).poll_read(cx, &mut buf) {
                Poll::Ready(Ok(())) if !buf.filled().is_empty() => {
                    self.left = self.left.saturating_sub(buf.filled().len());
                    self.progress.add(buf.filled().len());
                }
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => {
                    self.timer.as_mut().reset(self.progress.deadline());
                    ready!(self.timer.as_mut().poll(cx));
                    return Poll::Ready(());
                }
            }
        }
        Poll::Ready(())
    }
}
