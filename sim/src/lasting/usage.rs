//! Watches how members use the network: their rate of TCP connections (L19), and whether they send batches.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tidings_core::wire::message::Message;
use tidings_core::wire::serf_message::SerfType;
use tidings_core::{Output, StreamAction, Time};

use crate::decode::Decoder;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::World;

const WINDOW: Duration = Duration::from_secs(10);
/// Connections per member and window. Each second may need four comparisons, three probes and eight fetches.
const DIALS_MAX: usize = 150;
/// The byte that marks a registry message as a batch.
const BATCH: u8 = 3;

#[derive(Debug, Default)]
pub(super) struct Usage {
    dials: BTreeMap<HostId, VecDeque<Time>>,
    /// The most connections that one member has opened in a window.
    pub(super) most_dials: usize,
    pub(super) has_batches: bool,
    /// Decoding is expensive, so this is set only around the time of the deploy.
    pub(super) looks_for_batches: bool,
    pub(super) violation: Option<Violation>,
    decoder: Decoder,
}

impl Usage {
    pub(super) fn see<R: Rider>(&mut self, world: &World<R>, host: HostId, observed: &Observation<'_>) {
        match observed {
            Observation::Output(Output::Stream { action: StreamAction::Connect { .. }, .. }) => {
                let (at, dials) = (world.now(), self.dials.entry(host).or_default());
                dials.push_back(at);
                dials.drain(..dials.partition_point(|then| at.since(*then) >= WINDOW));
                self.most_dials = self.most_dials.max(dials.len());
                if dials.len() > DIALS_MAX {
                    let what = format!("the node opened more than {DIALS_MAX} TCP connections in {WINDOW:?}");
                    let members = vec![world.host(host).name().to_owned()];
                    self.violation = Some(Violation { invariant: invariant!(L19).into(), at, members, what });
                }
            }
            Observation::Output(Output::Datagram { payload, .. })
                if self.looks_for_batches && !self.has_batches =>
            {
                self.decoder.read(world.host(host).config(), payload, |message| {
                    self.has_batches |=
                        matches!(message, Ok(Message::User([kind, BATCH, ..])) if *kind == SerfType::Registry as u8);
                });
            }
            _ => {}
        }
    }
}
