//! Persistence: the node decides what to store, the application writes it.

use tidings_core::{Persist, PersistId};
use tokio::sync::mpsc;

use crate::completion::Completion;

/// Data that the node asks your application to save, through [`Options::persist`](crate::Options::persist).
#[derive(Debug)]
#[non_exhaustive]
pub struct PersistRequest {
    /// The write operation to perform, with its data.
    pub persist: Persist,
    /// Number of earlier `PersistRequest`s that were dropped, since the last delivered one, because the
    /// [`Options::persist`](crate::Options::persist) channel was full. If this is not zero, the membership snapshot
    /// that you have saved may be incomplete until the next [`Persist::Replace`] rewrites it.
    pub lost: u64,
    /// The handle for reporting the result of the write, or `None` if the node does not need the result.
    pub reply: Option<PersistReply>,
}

/// Tells the node whether your application saved the data of a [`PersistRequest`]. Dropping it unused reports a
/// failure.
#[derive(Debug)]
pub struct PersistReply {
    id: PersistId,
    completions: Option<mpsc::UnboundedSender<Completion>>,
}

impl PersistReply {
    /// Tells the node whether your application saved the data. On failure, pass an error message. If the data came from
    /// a command, such as installing a gossip key, that command fails with your message.
    pub fn done(mut self, result: Result<(), String>) {
        self.report(result);
    }

    fn report(&mut self, result: Result<(), String>) {
        if let Some(completions) = self.completions.take() {
            // Fails only if the node has stopped.
            let _ = completions.send(Completion::Persisted { id: self.id, result });
        }
    }
}

impl Drop for PersistReply {
    fn drop(&mut self) {
        self.report(Err(
            "the record was not written: the writer dropped it without reporting a result".into()
        ));
    }
}

/// The node's end: never waits for the writer.
#[derive(Debug)]
pub(crate) struct Records {
    writer: Option<mpsc::Sender<PersistRequest>>,
    completions: mpsc::UnboundedSender<Completion>,
    lost: u64,
}

impl Records {
    pub(crate) fn new(
        writer: Option<mpsc::Sender<PersistRequest>>,
        completions: mpsc::UnboundedSender<Completion>,
    ) -> Self {
        Records { writer, completions, lost: 0 }
    }

    /// Hands a record to the writer. If that cannot take it, it counts as lost, and the dropped reply reports the
    /// failure.
    pub(crate) fn hand_over(&mut self, persist: Persist) {
        let reply = match &persist {
            Persist::Keyring { id, .. } | Persist::Registry { id, .. } | Persist::Events { id, .. } => {
                Some(PersistReply { id: *id, completions: Some(self.completions.clone()) })
            }
            _ => None,
        };
        let request = PersistRequest { persist, lost: self.lost, reply };
        match self.writer.as_ref().map(|writer| writer.try_send(request)) {
            Some(Ok(())) => self.lost = 0,
            Some(Err(_)) | None => self.lost += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn line(text: &'static str) -> Persist {
        Persist::Append { lines: Bytes::from_static(text.as_bytes()), flush: false }
    }

    fn keyring(id: u64) -> Persist {
        Persist::Keyring { id: PersistId(id), keys: Box::new([]) }
    }

    #[test]
    fn a_full_writer_gets_the_number_of_lost_records() {
        let (completions, _) = mpsc::unbounded_channel();
        let (writer, mut written) = mpsc::channel(1);
        let mut records = Records::new(Some(writer), completions);
        for text in ["a\n", "b\n", "c\n"] {
            records.hand_over(line(text));
        }
        assert_eq!(written.try_recv().unwrap().lost, 0);
        records.hand_over(line("d\n"));
        assert_eq!(written.try_recv().unwrap().lost, 2);
        records.hand_over(line("e\n"));
        assert_eq!(written.try_recv().unwrap().lost, 0);
    }

    #[test]
    fn an_unwritten_keyring_is_reported() {
        let (completions, mut outcomes) = mpsc::unbounded_channel();
        let (writer, mut written) = mpsc::channel(1);
        let mut records = Records::new(Some(writer), completions);

        records.hand_over(keyring(1));
        drop(written.try_recv().unwrap());
        assert!(matches!(
            outcomes.try_recv(),
            Ok(Completion::Persisted { id: PersistId(1), result: Err(_) })
        ));

        records.hand_over(keyring(2));
        records.hand_over(keyring(3));
        assert!(matches!(
            outcomes.try_recv(),
            Ok(Completion::Persisted { id: PersistId(3), result: Err(_) })
        ));

        written.try_recv().unwrap().reply.unwrap().done(Ok(()));
        assert!(matches!(
            outcomes.try_recv(),
            Ok(Completion::Persisted { id: PersistId(2), result: Ok(()) })
        ));
        assert!(outcomes.try_recv().is_err());
    }
}
