//! The charts of a run.

use std::fmt::Write as _;
use std::time::Duration;

use tidings_core::Time;

use super::alarm::Alarm;
use super::detect::Crash;
use super::estimate::Estimate;
use super::markup::table;
use super::recorder::Recording;
use super::sample::Sample;
use super::spread::{Curve, FIRST_POINT, News, SHARES};
use super::svg::{Axis, Bar, Chart, Series, Shape, clock, number, seconds};

/// Minimum loss rate at which a second estimate that accounts for loss is drawn.
const LOSS_TO_SHOW: f64 = 0.005;
/// Maximum number of crashes listed individually.
const CRASHES_MAX: usize = 8;
/// Approximate number of bins in a histogram.
const BINS: f64 = 24.0;

impl Recording {
    /// Seconds since the recording began.
    pub(super) fn at(&self, time: Time) -> f64 {
        time.since(self.from).as_secs_f64()
    }

    pub(super) fn length(&self) -> f64 {
        self.at(self.to).max(1e-3)
    }

    /// The intervals in which faults were active, merged so that none overlap.
    fn shades(&self) -> Vec<(f64, f64)> {
        let mut shades: Vec<(f64, f64)> = Vec::new();
        for span in &self.faults {
            let (from, to) = (self.at(span.from), span.to.map_or(self.length(), |to| self.at(to)));
            match shades.last_mut() {
                Some(last) if from <= last.1 => last.1 = last.1.max(to),
                _ => shades.push((from, to)),
            }
        }
        shades
    }

    fn line(&self, name: &str, class: &'static str, value: impl Fn(&Sample) -> f64) -> Series {
        let points = self.samples.iter().map(|sample| {
            // Plot each sample at the midpoint of its interval.
            let middle = self.at(sample.at) - sample.span.as_secs_f64() / 2.0;
            (middle, value(sample))
        });
        Series { name: name.into(), class, shape: Shape::Line(points.collect()) }
    }

    /// A chart of a peak and a mean against the run's time.
    fn over_time(
        &self,
        id: &'static str,
        title: &'static str,
        about: &str,
        unit: &str,
        (peak_name, peak): (&str, fn(&Sample) -> f64),
        mean: fn(&Sample) -> f64,
    ) -> Chart {
        let series = vec![self.line(peak_name, "s2 thin", peak), self.line("mean", "s1", mean)];
        let most = self.samples.iter().map(|sample| peak(sample).max(mean(sample))).fold(0.0, f64::max);
        Chart {
            id,
            title,
            about: about.into(),
            x: Axis::time("virtual time", self.length()),
            y: Axis::numbers(unit, if most > 0.0 { most } else { 1.0 }),
            series,
            shades: self.shades(),
            below: String::new(),
        }
    }

    pub(super) fn traffic(&self) -> Chart {
        self.over_time(
            "messages",
            "Messages per member",
            "Datagrams sent per member per second. An idle member sends one ping and one ack.",
            "datagrams per second",
            ("busiest member", |sample| sample.datagram_rate_max),
            Sample::datagram_rate,
        )
    }

    pub(super) fn bytes(&self) -> Chart {
        self.over_time(
            "bytes",
            "Bytes per member",
            "Bytes sent per member per second, in datagrams and on streams, excluding IP headers.",
            "bytes per second",
            ("busiest member", |sample| sample.byte_rate_max),
            Sample::byte_rate,
        )
    }

    pub(super) fn queues(&self) -> Chart {
        self.over_time(
            "queues",
            "Queue depth",
            "Messages waiting to be gossiped: member updates, intents, events and queries.",
            "messages",
            ("longest queue", |sample| f64::from(sample.queue_max)),
            |sample| sample.queue_mean,
        )
    }

    pub(super) fn awareness(&self) -> Chart {
        self.over_time(
            "awareness",
            "Awareness",
            "Each member's local health score, as defined by Lifeguard. A score of 0 is healthy. A higher score means \
             that the member has seen signs of its own slowness, so it waits longer before it suspects other \
             members.",
            "health score",
            ("worst member", |sample| f64::from(sample.health_max)),
            |sample| sample.health_mean,
        )
    }

    /// The theoretical estimates to draw next to the measured curves.
    pub(super) fn estimates(&self) -> Vec<(String, Estimate)> {
        let calm = Estimate {
            members: self.members,
            fanout: self.fanout,
            interval: self.gossip_interval,
            loss: 0.0,
            failed: 0.0,
        };
        let mut estimates = vec![("Serf’s estimate".to_owned(), calm)];
        if self.loss >= LOSS_TO_SHOW {
            let lossy = Estimate { loss: self.loss.min(0.99), ..calm };
            estimates.push((format!("Serf’s estimate, {:.1} % loss", 100.0 * self.loss), lossy));
        }
        estimates
    }

    pub(super) fn convergence(&self) -> Chart {
        let mut series = Vec::new();
        for (number, (name, estimate)) in self.estimates().into_iter().enumerate() {
            let points = estimate.curve().into_iter().map(|(time, share)| (time.as_secs_f64(), share));
            let class = if number == 0 { "reference" } else { "reference faint" };
            series.push(Series { name, class, shape: Shape::Line(points.collect()) });
        }
        for (news, curve) in &self.curves {
            let points = curve.shares().enumerate().map(|(point, share)| (Curve::time(point), share));
            let class = match news {
                News::Event => "s1",
                News::Join => "s3",
                News::Gone => "s4",
                News::Suspicion => "s2 thin",
            };
            let name = format!("{} ({})", news.as_str(), number_of(curve.items));
            series.push(Series { name, class, shape: Shape::Line(points.collect()) });
        }
        let x = Axis::decades("time since the update originated", self.curve_start(), self.curve_end());
        for series in &mut series {
            if let Shape::Line(points) = &mut series.shape {
                points.retain(|(time, _)| *time <= x.max + 1e-9);
            }
        }
        let about = format!(
            "How the percentage of reachable members that have received an update grows over time. For comparison, \
             the chart also shows Serf’s published estimate for {} members, a fan-out of {} and a gossip interval of \
             {}. The time axis is logarithmic. Members cut off by a partition are not counted. A curve ends below \
             100% if a newer update superseded the original, for example when a suspicion is refuted.",
            self.members,
            self.fanout,
            seconds(self.gossip_interval.as_secs_f64())
        );
        Chart {
            id: "convergence",
            title: "Convergence",
            about,
            x,
            y: Axis::share("reachable members with the update"),
            series,
            shades: Vec::new(),
            below: self.spread_table(),
        }
    }

    /// Start of the time axis, in seconds. The curves are essentially flat before it.
    fn curve_start(&self) -> f64 {
        let starts = self.curves.iter().filter_map(|(_, curve)| {
            let first = curve.shares().next()?;
            curve.shares().position(|share| share > first + 0.02)
        });
        starts.min().map_or(0.01, Curve::time).clamp(FIRST_POINT, 0.01)
    }

    /// End of the time axis, in seconds: the time by which all measured and estimated curves have leveled off.
    fn curve_end(&self) -> f64 {
        let estimates = self.estimates();
        let estimate = estimates
            .iter()
            .filter_map(|(_, estimate)| estimate.curve().last().map(|(time, _)| time.as_secs_f64()));
        let rest = |curve: &Curve| {
            let shares: Vec<f64> = curve.shares().collect();
            let last = shares.last().copied().unwrap_or(0.0);
            let point = shares.iter().position(|share| *share >= last - 0.002).unwrap_or(0);
            Curve::time(point)
        };
        let measured = self.curves.iter().map(|(_, curve)| rest(curve));
        estimate.chain(measured).fold(0.0, f64::max)
    }

    /// A table of the median times to reach 50%, 90%, 99% and all members.
    fn spread_table(&self) -> String {
        let none = || "–".to_owned();
        let (name, estimate) = self.estimates().remove(0);
        let rounds = [0.5, 0.9, 0.99].map(|share| estimate.rounds_to(share));
        let [half, most, nearly] =
            rounds.map(|rounds| time(rounds.map(|rounds| self.gossip_interval * rounds)));
        let mut rows = vec![vec![name, half, most, nearly, none(), none()]];
        for news in News::ALL {
            let items: Vec<_> = self.items.iter().filter(|item| item.news == news).collect();
            if items.is_empty() {
                continue;
            }
            let median =
                |index: usize| time(median_reached(items.iter().map(|item| item.times[index]).collect()));
            let all = items.iter().filter(|item| item.times[3].is_some()).count();
            let mut row = vec![news.as_str().to_owned()];
            row.extend((0..SHARES.len()).map(median));
            row.push(format!("{all} of {}", items.len()));
            rows.push(row);
        }
        let columns = ["update", "50 %", "90 %", "99 %", "all", "reached all"];
        table("Median time to reach a given percentage of members", &columns, rows)
    }

    pub(super) fn detection(&self) -> Chart {
        let (first, full) = (self.crash_seconds(|crash| crash.first), self.crash_seconds(|crash| crash.full));
        let most = first.iter().chain(&full).copied().fold(0.0, f64::max);
        let bin = bin_width(if most > 0.0 { most } else { 1.0 });
        let x = Axis::time("time since the crash", bin * ((most / bin).floor() + 1.0));
        let (first_bars, a) = histogram(&first, bin, 0.0, 0.5, "first detection");
        let (full_bars, b) = histogram(&full, bin, 0.5, 1.0, "full dissemination");
        let about = if self.crashes.is_empty() {
            "No process crashed in this run.".into()
        } else {
            self.detection_summary(&first, &full)
        };
        Chart {
            id: "detection",
            title: "Crash detection",
            about,
            x,
            y: Axis::numbers("crashes", a.max(b).max(1.0)),
            series: vec![
                Series { name: "first detection".into(), class: "s1", shape: Shape::Bars(first_bars) },
                Series { name: "full dissemination".into(), class: "s2", shape: Shape::Bars(full_bars) },
            ],
            shades: Vec::new(),
            below: self.crash_table(),
        }
    }

    /// A table of the first `CRASHES_MAX` crashes.
    fn crash_table(&self) -> String {
        if self.crashes.is_empty() {
            return String::new();
        }
        let columns = ["member", "crashed at", "first detection", "known to all", "restarted after"];
        let rows = self.crashes.iter().take(CRASHES_MAX).map(|crash| {
            let at = clock(self.at(crash.at));
            [crash.member.clone(), at, time(crash.first), time(crash.full), time(crash.back)]
        });
        let mut html = table("", &columns, rows);
        if self.crashes.len() > CRASHES_MAX {
            let _ = write!(html, "<p>Showing the first {CRASHES_MAX} of {}.</p>", self.crashes.len());
        }
        html
    }

    fn detection_summary(&self, first: &[f64], full: &[f64]) -> String {
        let back = self.crashes.iter().filter(|crash| crash.first.is_none() && crash.back.is_some()).count();
        let mut about = format!("{} crashed, {} detected", number_of(self.crashes.len() as u64), first.len());
        if back > 0 {
            let _ = write!(about, ", {back} restarted before being detected");
        }
        about.push('.');
        for (values, what) in [(first, "time to first detection"), (full, "time until all members knew")] {
            if let Some(median) = median(values) {
                let _ = write!(about, " Median {what}: {}.", seconds(median));
            }
        }
        about
    }

    pub(super) fn failures(&self) -> Chart {
        let bin = bin_width(self.length());
        let bins = (self.length() / bin - 1e-9).ceil().max(1.0) as usize;
        let x = Axis::time("virtual time", bin * bins as f64);
        let mut floor = vec![0.0; bins];
        let mut series = Vec::new();
        for (kind, class) in Alarm::ALL.into_iter().zip(["s5", "s3", "s6", "s2", "s4"]) {
            let mut counts = vec![0_u32; bins];
            for event in self.failures.iter().filter(|event| event.alarm == kind) {
                counts[((self.at(event.at) / bin) as usize).min(bins - 1)] += 1;
            }
            let mut bars = Vec::new();
            for (index, count) in counts.iter().enumerate().filter(|(_, count)| **count > 0) {
                let (low, from) = (floor[index], index as f64 * bin);
                floor[index] += f64::from(*count);
                let text = format!("{} to {}: {count} {}", seconds(from), seconds(from + bin), kind.as_str());
                bars.push((from, from + bin, low, floor[index], text));
            }
            let total = self.failure_count(kind);
            if total > 0 {
                let name = format!("{} ({})", kind.as_str(), number_of(total));
                series.push(Series { name, class, shape: Shape::Bars(bars) });
            }
        }
        Chart {
            id: "failures",
            title: "Failure events and false positives",
            about: self.failures_summary(),
            x,
            y: Axis::numbers("events", floor.into_iter().fold(1.0, f64::max)),
            series,
            shades: self.shades(),
            below: String::new(),
        }
    }

    fn failures_summary(&self) -> String {
        let negative = self.failure_count(Alarm::FalseByHealthy);
        let false_ones = self.false_positives();
        format!(
            "Failure events, grouped by the actual condition of the member reported as failed. False positives, in \
             which that member was healthy: <b>FP {}</b>. False positives in which the reporting member was also \
             healthy: <b>FP− {}</b>. Refuted suspicions: {}.",
            number_of(false_ones),
            number_of(negative),
            number_of(self.refuted)
        )
    }

    /// Returns how many times a node reported a member as failed. `kind` selects which reports to count, such as real
    /// crashes or false positives.
    #[must_use]
    pub fn failure_count(&self, kind: Alarm) -> u64 {
        let index = Alarm::ALL.iter().position(|known| *known == kind);
        index.map_or(0, |index| self.failure_counts[index])
    }

    pub(crate) fn false_positives(&self) -> u64 {
        self.failure_count(Alarm::False) + self.failure_count(Alarm::FalseByHealthy)
    }

    /// The duration that `time` selects from each crash, in seconds. Skips crashes for which it returns `None`.
    pub(crate) fn crash_seconds(&self, time: fn(&Crash) -> Option<Duration>) -> Vec<f64> {
        self.crashes.iter().filter_map(time).map(|time| time.as_secs_f64()).collect()
    }

    /// The datagrams sent, the bytes sent, and the seconds that members ran.
    pub(crate) fn totals(&self) -> (f64, f64, f64) {
        let (mut datagrams, mut bytes, mut member_seconds) = (0.0, 0.0, 0.0);
        for sample in &self.samples {
            datagrams += sample.datagrams as f64;
            bytes += (sample.datagram_bytes + sample.stream_bytes) as f64;
            member_seconds += f64::from(sample.living) * sample.span.as_secs_f64();
        }
        (datagrams, bytes, member_seconds)
    }
}

fn number_of(count: u64) -> String {
    number(count as f64)
}

fn time(time: Option<Duration>) -> String {
    time.map_or_else(|| "–".into(), |time| seconds(time.as_secs_f64()))
}

/// The median, treating `None` (never reached) as infinite. Returns `None` if at least half are `None`.
fn median_reached(mut times: Vec<Option<Duration>>) -> Option<Duration> {
    times.sort_by_key(|time| time.unwrap_or(Duration::MAX));
    times.get(times.len() / 2).copied().flatten()
}

/// The median of some numbers.
pub(super) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let upper = *sorted.get(sorted.len() / 2)?;
    let lower = sorted[(sorted.len() - 1) / 2];
    Some(f64::midpoint(lower, upper))
}

fn bin_width(max: f64) -> f64 {
    const WIDTHS: [f64; 14] =
        [0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0];
    WIDTHS.into_iter().find(|width| max / width <= BINS).unwrap_or(max / BINS)
}

/// Returns a histogram's bars and the height of the tallest. Each bar spans `left` to `right`, as fractions of its bin.
fn histogram(values: &[f64], bin: f64, left: f64, right: f64, what: &str) -> (Vec<Bar>, f64) {
    let mut counts = std::collections::BTreeMap::new();
    for value in values {
        *counts.entry((value / bin) as u64).or_insert(0_u32) += 1;
    }
    let most = counts.values().copied().max().unwrap_or(0);
    let bars = counts.into_iter().map(|(index, count)| {
        let from = index as f64 * bin;
        let text = format!("{what} after {} to {}: {count}", seconds(from), seconds(from + bin));
        (from + left * bin, from + right * bin, 0.0, f64::from(count), text)
    });
    (bars.collect(), f64::from(most))
}
