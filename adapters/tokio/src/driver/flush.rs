//! Sends the responses that the application has already given, before the node stops.

use std::time::Duration;

use super::{Driver, Wake};
use crate::error::Error;
use crate::runtime::{Alarm as _, Runtime};
use crate::task::round_robin::{RoundRobin, yield_now};

/// How long a peer that does not read its response can delay a shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

impl<R: Runtime> Driver<R> {
    /// # Errors
    /// The actor's storage has failed.
    pub(super) async fn flush(&mut self) -> Result<(), Error> {
        self.between.stop_accepting();
        let mut alarm = self.runtime.alarm();
        alarm.set(self.runtime.now() + FLUSH_TIMEOUT);
        tokio::select! {
            biased;
            () = alarm.rings() => Ok(()),
            result = self.send_responses() => result,
        }
    }

    async fn send_responses(&mut self) -> Result<(), Error> {
        for _ in 0..self.completions.len() {
            let completion = self.completions.recv().await;
            self.on_wake(Wake::Completion(completion))?;
        }
        self.settle();
        // A long response continues only when its receiver has confirmed the first parts.
        let mut turns = RoundRobin::default();
        while self.node.is_responding() {
            let wake = self.wait(&mut turns, false).await;
            self.on_wake(wake)?;
            self.settle();
            yield_now().await;
        }
        self.streams.close_all().await;
        Ok(())
    }
}
