//! Flow control for a request that has become a long-lived, two-way channel.
//!
//! Each side may have [`WINDOW`] parts in flight that the other application has not read. One `read` frame confirms
//! [`BATCH`] parts, so that a small request and its response do not each cost another packet.

use alloc::string::ToString;

use bytes::Bytes;

use super::frames::{FrameBody, PART};
use super::open::{OpenRequest, Stage};
use super::{RequestError, RequestEvent, emit};
use crate::context::Context;
use crate::interface::time::Time;
use crate::rng::Rng;
use crate::transport::Transport;

/// Maximum unread parts in flight in each direction.
const WINDOW: usize = 16;
/// Number of parts that are confirmed at a time.
const BATCH: usize = WINDOW / 2;

#[derive(Clone, Copy, Debug)]
pub(super) struct Windows {
    /// Parts that this side may still send.
    credit: usize,
    /// Received parts that the application has not read.
    unread: usize,
    /// Parts that the application has read, and that the peer still counts as in flight.
    unconfirmed: usize,
}

impl OpenRequest {
    /// Turns the request into a channel, which has no time limit.
    pub(super) fn become_channel(&mut self, cx: &mut Context) {
        self.stage = Stage::Channel(Windows { credit: WINDOW, unread: 0, unconfirmed: 0 });
        self.until = Time::MAX;
        emit(cx, self.id, RequestEvent::Upgraded);
        emit(cx, self.id, RequestEvent::Credit(WINDOW));
    }

    /// Handles a frame on a channel. Returns `false` if the peer has broken the protocol.
    pub(super) fn on_channel_frame(
        &mut self,
        cx: &mut Context,
        transport: &Transport,
        rng: &mut Rng,
        frame: FrameBody<'_>,
    ) -> bool {
        let Stage::Channel(windows) = &mut self.stage else { return false };
        let event = match frame {
            FrameBody::Part { bytes, last: false }
                if bytes.len() <= PART && windows.unread + windows.unconfirmed < WINDOW =>
            {
                windows.unread += 1;
                RequestEvent::Part(Bytes::copy_from_slice(bytes))
            }
            FrameBody::Read if windows.credit + BATCH <= WINDOW => {
                windows.credit += BATCH;
                RequestEvent::Credit(BATCH)
            }
            FrameBody::Alive => {
                if !self.id.stream.is_accepted() {
                    self.send(cx, transport, rng, FrameBody::Alive);
                }
                RequestEvent::Alive
            }
            _ => return false,
        };
        emit(cx, self.id, event);
        true
    }

    /// The application has read a part from a channel.
    pub(super) fn on_channel_read(&mut self, cx: &mut Context, transport: &Transport, rng: &mut Rng) {
        let Stage::Channel(windows @ Windows { unread: 1.., .. }) = &mut self.stage else { return };
        windows.unread -= 1;
        windows.unconfirmed += 1;
        if windows.unconfirmed == BATCH {
            windows.unconfirmed = 0;
            self.send(cx, transport, rng, FrameBody::Read);
        }
    }

    /// Sends a part on a channel.
    ///
    /// # Errors
    /// The part cannot be sent. The caller must end the stream, which would otherwise have a gap.
    pub(super) fn write(
        &mut self,
        cx: &mut Context,
        transport: &Transport,
        rng: &mut Rng,
        bytes: &[u8],
    ) -> Result<(), RequestError> {
        match &mut self.stage {
            Stage::Channel(Windows { credit: credit @ 1.., .. }) if bytes.len() <= PART => *credit -= 1,
            _ => {
                let reason = "the application wrote more than the channel allows".to_string();
                return Err(RequestError::AnswerLost { member: self.peer.to_string(), reason });
            }
        }
        self.send(cx, transport, rng, FrameBody::Part { bytes, last: false });
        Ok(())
    }
}
