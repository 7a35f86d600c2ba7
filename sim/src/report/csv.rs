//! The data of the charts, one file each (RFC 4180).

use std::borrow::Cow;
use std::time::Duration;

use super::alarm::{Alarm, FailureEvent};
use super::detect::Crash;
use super::recorder::{FaultSpan, Recording};
use super::sample::Sample;
use super::spread::{Curve, Item};
use super::strip::{Held, Share, Truth};

/// Formats a CSV file: a header line, then one line per row.
fn table<R: AsRef<[String]>>(columns: &[&str], rows: impl IntoIterator<Item = R>) -> String {
    let mut text = columns.join(",") + "\n";
    for row in rows {
        let fields: Vec<Cow<'_, str>> = row.as_ref().iter().map(|field| quoted(field)).collect();
        text.push_str(&fields.join(","));
        text.push('\n');
    }
    text
}

fn quoted(field: &str) -> Cow<'_, str> {
    // Names come from scripts. A leading apostrophe stops spreadsheets from evaluating a field as a formula.
    let is_formula = field.trim_start().starts_with(['=', '+', '-', '@']) && field.parse::<f64>().is_err();
    if is_formula {
        Cow::Owned(format!("\"'{}\"", field.replace('"', "\"\"")))
    } else if field.contains([',', ';', '"', '\t', '\n', '\r']) {
        Cow::Owned(format!("\"{}\"", field.replace('"', "\"\"")))
    } else {
        Cow::Borrowed(field)
    }
}

fn secs(time: Option<Duration>) -> String {
    time.map_or_else(String::new, |time| time.as_secs_f64().to_string())
}

/// The name and contents of each file.
pub(super) fn files(recording: &Recording) -> Vec<(&'static str, String)> {
    vec![
        ("convergence.csv", convergence(recording)),
        ("news.csv", news(recording)),
        ("detection.csv", detection(recording)),
        ("failures.csv", failures(recording)),
        ("traffic.csv", traffic(recording)),
        ("queues.csv", queues(recording)),
        ("awareness.csv", awareness(recording)),
        ("members.csv", members(recording)),
        ("faults.csv", faults(recording)),
    ]
}

/// The measured and estimated convergence curves: the fraction of members that have an update, over time.
fn convergence(recording: &Recording) -> String {
    let estimates = recording.estimates().into_iter().flat_map(|(name, estimate)| {
        let point = move |(time, share): (Duration, f64)| {
            [name.clone(), time.as_secs_f64().to_string(), format!("{share:.6}")]
        };
        estimate.curve().into_iter().map(point)
    });
    let measured = recording.curves.iter().flat_map(|(news, curve)| {
        let time = |point| format!("{:.6}", Curve::time(point));
        let points = curve.shares().enumerate();
        points.map(move |(point, share)| [news.as_str().to_owned(), time(point), format!("{share:.6}")])
    });
    table(&["series", "seconds", "share"], estimates.chain(measured))
}

/// One row per update: when it originated, and how long it took to reach 50%, 90%, 99% and all members.
fn news(recording: &Recording) -> String {
    let columns = ["news", "name", "first_seconds", "population", "reached", "t50", "t90", "t99", "t100"];
    let row = |item: &Item| {
        let (news, first) = (item.news.as_str().to_owned(), recording.at(item.first).to_string());
        let [half, most, nearly, all] = item.times.map(secs);
        let (population, reached) = (item.population.to_string(), item.reached.to_string());
        [news, item.name.clone(), first, population, reached, half, most, nearly, all]
    };
    table(&columns, recording.items.iter().map(row))
}

fn detection(recording: &Recording) -> String {
    let columns = ["member", "crashed_seconds", "first_detection", "full_dissemination", "back_after"];
    let row = |crash: &Crash| {
        let at = recording.at(crash.at).to_string();
        [crash.member.clone(), at, secs(crash.first), secs(crash.full), secs(crash.back)]
    };
    table(&columns, recording.crashes.iter().map(row))
}

fn failures(recording: &Recording) -> String {
    let row = |event: &FailureEvent| {
        let (at, since) = (recording.at(event.at).to_string(), recording.at(event.since).to_string());
        let flag = |set: bool| u8::from(set).to_string();
        let (fp, negative) = (flag(event.alarm.is_false()), flag(event.alarm == Alarm::FalseByHealthy));
        [at, event.by.clone(), event.about.clone(), since, event.alarm.as_str().to_owned(), fp, negative]
    };
    let columns = ["seconds", "by", "about", "since_seconds", "member_was", "fp", "fp_minus"];
    table(&columns, recording.failures.iter().map(row))
}

/// One row per sample: its end time, followed by the values of `figures`.
fn steps<const N: usize>(
    recording: &Recording,
    columns: &[&str],
    figures: impl Fn(&Sample) -> [f64; N],
) -> String {
    let row = |sample: &Sample| {
        let figures = figures(sample).into_iter();
        std::iter::once(recording.at(sample.at)).chain(figures).map(|it| it.to_string()).collect::<Vec<_>>()
    };
    table(columns, recording.samples.iter().map(row))
}

fn traffic(recording: &Recording) -> String {
    let columns = [
        "seconds",
        "span_seconds",
        "running",
        "datagrams",
        "datagram_bytes",
        "stream_bytes",
        "datagrams_per_member_second",
        "bytes_per_member_second",
        "datagrams_per_second_max",
        "bytes_per_second_max",
    ];
    steps(recording, &columns, |sample| {
        let (span, living) = (sample.span.as_secs_f64(), f64::from(sample.living));
        let sent = [sample.datagrams, sample.datagram_bytes, sample.stream_bytes].map(|sent| sent as f64);
        let rates = [sample.datagram_rate(), sample.byte_rate()];
        let most = [sample.datagram_rate_max, sample.byte_rate_max];
        [span, living, sent[0], sent[1], sent[2], rates[0], rates[1], most[0], most[1]]
    })
}

fn queues(recording: &Recording) -> String {
    steps(recording, &["seconds", "mean", "max"], |it| [it.queue_mean, f64::from(it.queue_max)])
}

fn awareness(recording: &Recording) -> String {
    steps(recording, &["seconds", "mean", "max", "members_above_0"], |it| {
        [it.health_mean, f64::from(it.health_max), f64::from(it.unwell)]
    })
}

/// The data of the strip chart, with one row each time a member's cell differs from its previous cell.
fn members(recording: &Recording) -> String {
    let mut lines = Vec::new();
    for row in &recording.rows {
        let mut last = None;
        for (cell, sample) in row.cells.iter().zip(&recording.samples) {
            if last == Some(cell) {
                continue;
            }
            last = Some(cell);
            let from = recording.at(sample.at) - sample.span.as_secs_f64();
            let (held, by) = match cell.0 {
                Held::Alive => ("alive", Share::Nearly),
                Held::Left(by) => ("left", by),
                Held::Suspect(by) => ("suspect", by),
                Held::Failed(by) => ("failed", by),
            };
            let by = match by {
                Share::Few => "few",
                Share::Many => "many",
                Share::Nearly => "nearly all",
            };
            let truth = match cell.1 {
                Truth::Up => "up",
                Truth::Hampered => "hampered",
                Truth::Down => "down",
            };
            lines.push([row.name.clone(), from.to_string(), held.into(), by.into(), truth.into()]);
        }
    }
    table(&["member", "from_seconds", "held", "by", "truth"], lines)
}

fn faults(recording: &Recording) -> String {
    let row = |span: &FaultSpan| {
        let to = span.to.map_or_else(String::new, |to| recording.at(to).to_string());
        [recording.at(span.from).to_string(), to, span.what.clone()]
    };
    table(&["from_seconds", "to_seconds", "what"], recording.faults.iter().map(row))
}

#[cfg(test)]
mod tests {
    use super::table;

    #[test]
    fn fields_with_commas_and_quotes_are_quoted() {
        let text = table(&["a", "b"], [["x, \"y\"".to_owned(), "z".to_owned()]]);
        assert_eq!(text, "a,b\n\"x, \"\"y\"\"\",z\n");
    }

    #[test]
    fn names_are_no_formulas_and_numbers_stay_numbers() {
        let text = table(&["a"], ["=1+1", "@SUM(A1)", "-x", "-1.5"].map(|field| [field.to_owned()]));
        assert_eq!(text, "a\n\"'=1+1\"\n\"'@SUM(A1)\"\n\"'-x\"\n-1.5\n");
    }
}
