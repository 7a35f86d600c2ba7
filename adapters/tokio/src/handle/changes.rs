//! Tells readers that the member list or the registry has changed, in an order that replays.
//!
//! A `watch` channel wakes its receivers in a random order, so each reader gets a separate channel.

use std::sync::{Arc, Mutex, Weak};

use tokio::sync::watch;

use crate::mutex::lock;

#[expect(clippy::disallowed_types, reason = "each channel has one receiver")]
type Senders = Mutex<Vec<watch::Sender<()>>>;

/// The node's end. Dropping it closes all channels.
#[derive(Debug, Default)]
pub(crate) struct ChangeNotifier(Arc<Senders>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Changes(Weak<Senders>);

impl ChangeNotifier {
    pub(crate) fn changes(&self) -> Changes {
        Changes(Arc::downgrade(&self.0))
    }

    /// Wakes the readers in the order in which they subscribed.
    pub(crate) fn notify(&self) {
        lock(&self.0).retain(|sender| sender.send(()).is_ok());
    }
}

impl Changes {
    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        #[expect(clippy::disallowed_methods, reason = "the channel has one receiver")]
        let (sender, receiver) = watch::channel(());
        if let Some(senders) = self.0.upgrade() {
            let mut senders = lock(&senders);
            if senders.len() == senders.capacity() {
                // Readers may come and go while nothing changes. Reserving keeps this pass rare.
                senders.retain(|sender| !sender.is_closed());
                let open = senders.len();
                senders.reserve(open);
            }
            senders.push(sender);
        }
        receiver
    }
}
