//! Samples a cluster's metrics at equal intervals.

use std::time::Duration;

use tidings_core::{Output, StreamAction, Time};

use super::alarm::entry;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

/// When there are this many samples, adjacent ones are merged and the interval doubles.
const STEPS_MAX: usize = 800;
/// Initial length of a step, the sampling interval.
const STEP: Duration = Duration::from_millis(500);

/// One point in the time series of a recorded simulation: the cluster's traffic, gossip queue lengths and health scores
/// over a short period, called the sampling interval.
///
/// The interval starts at 500 ms of virtual time. Whenever a recording reaches 800 samples, adjacent samples are merged
/// and the interval doubles.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Sample {
    /// The virtual time at which the sampling interval ended.
    pub at: Time,
    /// The length of the sampling interval.
    pub span: Duration,
    /// Number of running processes at the end of the interval.
    pub living: u32,
    /// Number of datagrams sent by all members during the interval.
    pub datagrams: u64,
    /// Bytes sent in datagrams by all members during the interval.
    pub datagram_bytes: u64,
    /// Bytes sent on streams by all members.
    pub stream_bytes: u64,
    /// Datagrams per second sent by the busiest member.
    pub datagram_rate_max: f64,
    /// Bytes per second sent by the busiest member, in datagrams and on streams.
    pub byte_rate_max: f64,
    /// Mean number of messages queued for gossip per member.
    pub queue_mean: f64,
    /// The largest number of messages queued for gossip on any member.
    pub queue_max: u32,
    /// The members' mean local health score, with which each member rates its own responsiveness. 0 is healthy. Signs
    /// that the member itself is slow, such as missed ping replies, raise the score.
    pub health_mean: f64,
    /// The highest local health score of any member. 0 is healthy, and a higher score means that the member has seen
    /// more signs of its own slowness.
    pub health_max: u32,
    /// Number of members whose local health score is above 0, which means that they have seen signs of their own
    /// slowness.
    pub unwell: u32,
}

impl Sample {
    /// Returns the mean datagrams per second per member.
    #[must_use]
    pub fn datagram_rate(&self) -> f64 {
        self.per_member(self.datagrams)
    }

    /// Returns the mean bytes per second per member, in datagrams and on streams.
    #[must_use]
    pub fn byte_rate(&self) -> f64 {
        self.per_member(self.datagram_bytes + self.stream_bytes)
    }

    fn per_member(&self, count: u64) -> f64 {
        count as f64 / f64::from(self.living.max(1)) / self.span.as_secs_f64().max(1e-9)
    }

    /// Merges this sample with the next one.
    fn join(&self, next: &Sample) -> Sample {
        Sample {
            at: next.at,
            span: self.span + next.span,
            living: next.living,
            datagrams: self.datagrams + next.datagrams,
            datagram_bytes: self.datagram_bytes + next.datagram_bytes,
            stream_bytes: self.stream_bytes + next.stream_bytes,
            datagram_rate_max: self.datagram_rate_max.max(next.datagram_rate_max),
            byte_rate_max: self.byte_rate_max.max(next.byte_rate_max),
            queue_mean: f64::midpoint(self.queue_mean, next.queue_mean),
            queue_max: self.queue_max.max(next.queue_max),
            health_mean: f64::midpoint(self.health_mean, next.health_mean),
            health_max: self.health_max.max(next.health_max),
            unwell: self.unwell.max(next.unwell),
        }
    }
}

/// The completed samples, and the one in progress.
#[derive(Debug)]
pub(super) struct Samples {
    pub(super) done: Vec<Sample>,
    step: Duration,
    began: Time,
    sent: Sample,
    /// Datagrams and bytes of each host in this step.
    by_host: Vec<(u32, u64)>,
}

impl Samples {
    pub(super) fn new(now: Time) -> Self {
        Samples { done: Vec::new(), step: STEP, began: now, sent: Sample::default(), by_host: Vec::new() }
    }

    /// The end time of the current step.
    pub(super) fn due(&self) -> Time {
        self.began + self.step
    }

    /// Counts the traffic in a host's output.
    pub(super) fn on_output(&mut self, host: HostId, output: &Output) {
        let bytes = match output {
            Output::Datagram { payload, .. } => {
                self.sent.datagrams += 1;
                self.sent.datagram_bytes += payload.len() as u64;
                payload.len()
            }
            Output::Stream { action: StreamAction::Send(bytes), .. } => {
                self.sent.stream_bytes += bytes.len() as u64;
                bytes.len()
            }
            _ => return,
        };
        let own = entry(&mut self.by_host, host);
        own.0 += u32::from(matches!(output, Output::Datagram { .. }));
        own.1 += bytes as u64;
    }

    /// Ends the current step at `at`. Returns `true` if samples were merged to make room.
    pub(super) fn end<R: Rider>(&mut self, world: &World<R>, at: Time) -> bool {
        let span = at.since(self.began);
        let seconds = span.as_secs_f64().max(1e-9);
        let mut sample = Sample { at, span, ..self.sent };
        for (datagrams, bytes) in &mut self.by_host {
            sample.datagram_rate_max = sample.datagram_rate_max.max(f64::from(*datagrams) / seconds);
            sample.byte_rate_max = sample.byte_rate_max.max(*bytes as f64 / seconds);
            (*datagrams, *bytes) = (0, 0);
        }
        add_gauges(world, &mut sample);
        self.done.push(sample);
        self.sent = Sample::default();
        self.began = at;
        if self.done.len() < STEPS_MAX {
            return false;
        }
        self.done = self.done.chunks(2).map(|pair| pair[0].join(pair.last().unwrap_or(&pair[0]))).collect();
        self.step *= 2;
        true
    }
}

/// Adds the members' current gauges.
fn add_gauges<R: Rider>(world: &World<R>, sample: &mut Sample) {
    let (mut queued, mut health) = (0, 0);
    for node in world.hosts().iter().filter_map(|host| host.node()) {
        let stats = node.stats();
        let queue = (stats.member_queue + stats.intent_queue + stats.event_queue + stats.query_queue) as u32;
        sample.living += 1;
        queued += u64::from(queue);
        health += u64::from(stats.health_score);
        sample.queue_max = sample.queue_max.max(queue);
        sample.health_max = sample.health_max.max(stats.health_score);
        sample.unwell += u32::from(stats.health_score > 0);
    }
    let living = f64::from(sample.living.max(1));
    sample.queue_mean = queued as f64 / living;
    sample.health_mean = health as f64 / living;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_steps_keep_sums_and_extremes() {
        let step = |datagrams, queue_max, queue_mean| Sample {
            span: Duration::from_secs(1),
            living: 2,
            datagrams,
            queue_max,
            queue_mean,
            ..Sample::default()
        };
        let both = step(10, 3, 1.0).join(&step(20, 9, 2.0));
        assert_eq!((both.datagrams, both.queue_max, both.queue_mean), (30, 9, 1.5));
        assert_eq!(both.datagram_rate(), 30.0 / 2.0 / 2.0);
    }
}
