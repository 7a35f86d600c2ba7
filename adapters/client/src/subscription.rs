//! The receiving ends of a stream, a monitor and a query.

use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::client::Inner;
use crate::error::Error;
use crate::pending::Tally;
use crate::protocol::{Message, Request, Stop};

/// The events, log lines or query responses that the agent streams for one request, in order of arrival.
///
/// The client buffers unread records, so a slow reader never blocks the agent. When the buffer is full, new records are
/// dropped and counted in [`missed`](Self::missed). Dropping an event or log subscription tells the agent to stop
/// sending.
#[derive(Debug)]
pub struct Subscription<M> {
    records: mpsc::Receiver<Bytes>,
    tally: Arc<Tally>,
    seq: u64,
    /// A query ends by itself; the others must be stopped.
    must_stop: bool,
    client: Arc<Inner>,
    kind: PhantomData<fn() -> M>,
}

impl<M: Message> Subscription<M> {
    pub(crate) fn new(
        records: mpsc::Receiver<Bytes>,
        tally: Arc<Tally>,
        seq: u64,
        must_stop: bool,
        client: Arc<Inner>,
    ) -> Self {
        Subscription { records, tally, seq, must_stop, client, kind: PhantomData }
    }

    /// The agent refused it: there is nothing to stop.
    pub(crate) fn never_started(&mut self) {
        self.must_stop = false;
    }

    /// Waits for the next record. For a query, returns `None` after the query has ended. Cancel safe.
    ///
    /// # Errors
    /// [`Error::Closed`] if the connection has closed. [`Error::Answer`] if a record cannot be decoded, in which case
    /// you can continue with the next record.
    pub async fn next(&mut self) -> Result<Option<M>, Error> {
        match self.records.recv().await {
            Some(record) => Ok(Some(M::decode(&record)?)),
            None if self.tally.ended.load(Ordering::Acquire) => Ok(None),
            None => Err(self.client.table.close_error()),
        }
    }

    /// Returns the number of records dropped so far because this subscription's buffer of unread records was full.
    #[must_use]
    pub fn missed(&self) -> u64 {
        self.tally.missed.load(Ordering::Relaxed)
    }

    /// Stops the subscription and waits for the agent to confirm. A query cannot be canceled, so for a query this only
    /// discards the remaining responses.
    ///
    /// # Errors
    /// [`Error::Closed`] when the connection has ended.
    pub async fn stop(mut self) -> Result<(), Error> {
        if self.must_stop {
            // If this is cancelled, `drop` sends the stop.
            self.client.request(&Request::Stop(Stop { stop: self.seq })).await?;
            self.client.table.end(self.seq);
            self.must_stop = false;
        }
        Ok(())
    }
}

impl<M> Drop for Subscription<M> {
    fn drop(&mut self) {
        if self.must_stop {
            self.client.stop_unattended(self.seq);
        }
    }
}
