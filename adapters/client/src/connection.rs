//! The task of one connection: it writes requests and dispatches responses.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::dial::Halves;
use crate::error::Error;
use crate::pending::{Next, Table};
use crate::protocol::{Malformed, Message, ObjectBuffer, ResponseHeader};

/// Bytes per read.
const READ_BYTES: usize = 64 << 10;

pub(crate) struct Outgoing {
    pub(crate) bytes: Vec<u8>,
    /// Receives a write error; dropped after a successful write.
    pub(crate) failure: Option<oneshot::Sender<Error>>,
}

/// Serves a connection until either side ends it: the agent by closing, we by dropping the last
/// sender of `outgoing`.
pub(crate) async fn drive(
    (read, write): Halves,
    outgoing: mpsc::Receiver<Outgoing>,
    table: Arc<Table>,
    object_bytes_max: usize,
    write_timeout: Duration,
) {
    let read = async {
        // Before the other half ends, so that no caller sees the end without its cause.
        table.close(read_objects(read, &table, object_bytes_max).await.err());
    };
    tokio::select! {
        () = read => {}
        () = write_requests(write, outgoing, write_timeout) => table.close(None),
    }
}

async fn write_requests(
    mut socket: impl AsyncWrite + Unpin,
    mut outgoing: mpsc::Receiver<Outgoing>,
    write_timeout: Duration,
) {
    while let Some(Outgoing { bytes, failure }) = outgoing.recv().await {
        let error = match timeout(write_timeout, socket.write_all(&bytes)).await {
            Ok(Ok(())) => continue,
            Ok(Err(error)) => Error::Write(error),
            Err(_) => Error::WriteTimedOut,
        };
        if let Some(failure) = failure {
            let _ = failure.send(error);
        }
        return;
    }
}

/// Reads until the connection closes or the input is malformed.
async fn read_objects(
    mut socket: impl AsyncRead + Unpin,
    table: &Table,
    object_bytes_max: usize,
) -> Result<(), Malformed> {
    let mut buffer = ObjectBuffer::new(object_bytes_max);
    let mut header = None;
    loop {
        while let Some(object) = buffer.next_object()? {
            match header.take() {
                Some((seq, error)) => table.on_body(seq, error, object),
                None => match table.on_header(ResponseHeader::decode(&object)?)? {
                    Next::Header => {}
                    Next::Body(seq, error) => header = Some((seq, error)),
                },
            }
        }
        let spare = buffer.spare();
        spare.reserve(READ_BYTES);
        if !matches!(socket.read_buf(spare).await, Ok(1..)) {
            return Ok(());
        }
    }
}
