//! The report as a self-contained HTML file.

use std::fmt::Write as _;

use tidings_core::Time;

use super::charts::median;
use super::svg::{clock, number, seconds};
use super::{Report, sequence, services, strip_chart};
use crate::timeline::{Kind, Timeline};
use crate::util::xml::escape;

const STYLE: &str = include_str!("page.css");
/// Maximum number of faults listed on the page. The CSV file lists all of them.
const FAULTS_MAX: usize = 200;

pub(super) fn page(report: &Report) -> String {
    let recording = &report.recording;
    let mut html = String::with_capacity(256 * 1024);
    // Writing to a string cannot fail.
    let _ = write!(
        html,
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n<title>{}</title>\n\
         <style>\n{STYLE}</style>\n</head>\n<body>\n<main>\n",
        escape(&format!("{}, seed {}", report.title(), report.seed)),
    );
    header(report, &mut html);
    verdict(report, &mut html);
    let events = recording.timeline.until(report.violation.as_ref().map_or(Time::MAX, |it| it.at));
    // What led to a failure comes before the statistics.
    if let Some(found) = &report.violation {
        let (entries, about) = match &recording.timeline.packets[..] {
            [] => (&events.entries[..], "The last calls, requests and writes of the actors."),
            packets => (packets, "The last packets that the members involved sent to or about each other."),
        };
        let headline = format!("{}: {}", found.invariant, found.what.lines().next().unwrap_or_default());
        html.push_str("<div class=\"cards first\">\n");
        html.push_str(&sequence::figure(entries, &headline, about));
        timeline(&events, &mut html);
        html.push_str("</div>\n");
    }
    tiles(report, &mut html);
    html.push_str("<div class=\"cards\">\n");
    let violation = report.violation.as_ref().map(|violation| recording.at(violation.at));
    html.push_str(&strip_chart::figure(recording, violation));
    html.push_str(&services::figure(recording, violation));
    if report.violation.is_none() {
        timeline(&events, &mut html);
    }
    for chart in [
        recording.convergence(),
        recording.detection(),
        recording.failures(),
        recording.awareness(),
        recording.traffic(),
        recording.bytes(),
        recording.queues(),
    ] {
        html.push_str(&chart.figure());
    }
    faults(report, &mut html);
    html.push_str("</div>\n");
    footer(report, &mut html);
    html.push_str("</main>\n</body>\n</html>\n");
    html
}

fn header(report: &Report, html: &mut String) {
    let _ = writeln!(
        html,
        "<header><h1>{}</h1><p>{} members · seed {} · {}<br>build {} · digest \
         <code>{}</code> · <code>{}</code></p></header>",
        escape(report.title()),
        report.recording.members,
        report.seed,
        escape(&report.speed),
        crate::build::id(),
        report.digest,
        escape(&report.command),
    );
}

fn verdict(report: &Report, html: &mut String) {
    let _ = match &report.violation {
        None => writeln!(
            html,
            "<section class=\"verdict good\"><strong>No violation</strong><p>Every invariant held.{}</p></section>",
            report.healed_after.map_or_else(String::new, |healed| format!(
                " All members agreed {} after the last fault.",
                seconds(healed.as_secs_f64())
            ))
        ),
        Some(violation) => writeln!(
            html,
            "<section class=\"verdict bad\"><strong>Violation: {}</strong><p>Occurred at virtual time {}. Members involved: {}.</p>\
             <pre>{}</pre>{}</section>",
            escape(&violation.invariant),
            violation.at,
            if violation.members.is_empty() { "all".into() } else { escape(&violation.members.join(", ")) },
            escape(&violation.what),
            match report.command.as_str() {
                "" => String::new(),
                command =>
                    format!("<p>Replay with <code>{}</code>, using the same build.</p>", escape(command)),
            },
        ),
    };
}

fn tiles(report: &Report, html: &mut String) {
    let recording = &report.recording;
    let (datagrams, bytes, member_seconds) = recording.totals();
    let each = |sum: f64| number(sum / f64::max(member_seconds, 1e-9));
    let crashes = &recording.crashes;
    let median_time = |times: &[f64]| median(times).map_or_else(|| "–".into(), seconds);
    let first = median_time(&recording.crash_seconds(|crash| crash.first));
    let full = median_time(&recording.crash_seconds(|crash| crash.full));
    let spread = recording.items.iter().filter(|item| item.news != super::News::Suspicion);
    let spread: Vec<f64> = spread.filter_map(|item| item.times[3]).map(|time| time.as_secs_f64()).collect();
    let copies = &recording.copies;
    let false_ones = recording.false_positives();
    let tiles = [
        ("members", number(recording.members as f64), format!("crashes: {}", crashes.len())),
        ("events handled", number(report.events as f64), number_rate(report)),
        ("first detection", first, "median".into()),
        ("known to all", full, "median".into()),
        (
            "false positives",
            number(false_ones as f64),
            format!("{} suspicions refuted", number(recording.refuted as f64)),
        ),
        ("datagrams per member", format!("{}/s", each(datagrams)), format!("{} total", number(datagrams))),
        ("bytes per member", format!("{}/s", each(bytes)), format!("{} total", number(bytes))),
        ("update propagation", median_time(&spread), "median".into()),
        (
            "hops to last member",
            copies.hops_median().map_or_else(|| "–".into(), |hops| number(hops as f64)),
            format!("median (max {})", copies.hops.len().saturating_sub(1)),
        ),
        ("redundant copies", number(copies.surplus_each()), "per update per member".into()),
        ("datagrams lost", format!("{} %", number(100.0 * recording.loss)), "in the network".into()),
    ];
    html.push_str("<dl class=\"tiles\">");
    for (name, value, more) in tiles {
        let _ = write!(html, "<div><dt>{name}</dt><dd>{value}<small>{more}</small></dd></div>");
    }
    html.push_str("</dl>\n");
}

fn number_rate(report: &Report) -> String {
    format!("{} per virtual second", number(report.events as f64 / report.recording.length()))
}

fn timeline(timeline: &Timeline, html: &mut String) {
    if timeline.entries.is_empty() {
        return;
    }
    html.push_str(
        "<section class=\"card wide\"><h2>Actor timeline</h2><p>Everything that the actors received and did, with \
         the latest at the bottom. A request has the same number on its sender and on its receiver.",
    );
    if timeline.omitted > 0 {
        let _ = write!(html, " Earlier events omitted: {}.", timeline.omitted);
    }
    html.push_str(
        "</p><div class=\"timeline\" tabindex=\"0\"><table><thead><tr><th scope=\"col\">time</th>\
         <th scope=\"col\">member</th><th scope=\"col\">event</th></tr></thead><tbody>\n",
    );
    let mut entries = Vec::from_iter(timeline.idle_timers.iter().chain(&timeline.entries));
    entries.sort_by_key(|entry| entry.at);
    for entry in entries {
        let class = match entry.kind {
            Kind::Normal | Kind::Timer => "",
            Kind::Log => " class=\"logged\"",
            Kind::Fault => " class=\"injected\"",
            Kind::Failure => " class=\"failure\"",
        };
        let (member, text) = (escape(entry.member_name()), escape(&entry.text));
        let _ = writeln!(html, "<tr{class}><td>{}</td><td>{member}</td><td>{text}</td></tr>", entry.at);
    }
    html.push_str("</tbody></table></div></section>\n");
}

fn faults(report: &Report, html: &mut String) {
    let recording = &report.recording;
    html.push_str("<section class=\"card\"><h2>Faults</h2>");
    if recording.faults.is_empty() {
        html.push_str("<p>None.</p></section>\n");
        return;
    }
    if recording.faults.len() > FAULTS_MAX {
        let _ = write!(html, "<p>Showing the first {FAULTS_MAX} of {}.</p>", recording.faults.len());
    }
    html.push_str(
        "<div class=\"scroll\"><table><thead><tr><th scope=\"col\">from</th><th scope=\"col\">to</th>\
         <th scope=\"col\">duration</th><th class=\"text\" scope=\"col\">fault</th></tr></thead><tbody>",
    );
    for span in recording.faults.iter().take(FAULTS_MAX) {
        let clock_of = |time: Time| clock(recording.at(time));
        let (to, lasted) = match span.to {
            Some(to) => (clock_of(to), seconds(to.since(span.from).as_secs_f64())),
            None => ("–".into(), "–".into()),
        };
        let _ = write!(
            html,
            "<tr><td>{}</td><td>{to}</td><td>{lasted}</td><td class=\"text\">{}</td></tr>",
            clock_of(span.from),
            escape(&span.what)
        );
    }
    html.push_str("</tbody></table></div></section>\n");
}

fn footer(report: &Report, html: &mut String) {
    let recording = &report.recording;
    let _ = writeln!(
        html,
        "<footer><p>Metrics were sampled every {}. <b>False positives.</b> Each failure event is classified by what \
         happened since the start of the probe that led to it. The event is a <b>false positive (FP)</b> if the \
         member was healthy and reachable for that whole period. Healthy means that the member was running, and that \
         no fault froze, blocked or slowed it. Reachable means that no partition, blocked link or stalled link \
         separated it from the members that probed or reported it. Events caused by random packet loss count as \
         false positives. A false positive also counts as <b>FP−</b> if the reporting member was not frozen, blocked \
         or slowed in that period either, and its clock was correct. <b>Known to all</b> means known to every other \
         member that is running and is not frozen, blocked or slowed. Serf’s estimate of the fraction of n members \
         that have an update is 1 / (1 + (n+1)·e<sup>−½·f·(1−loss)·x</sup>) after x gossip rounds with fan-out f. \
         The estimate is known to be too low in the middle of the curve. Updates also spread faster than estimated \
         when members use eager gossip, because they send their first packet without waiting for the next \
         round.{}</p></footer>",
        recording.samples.first().map_or_else(|| "–".into(), |sample| seconds(sample.span.as_secs_f64())),
        if recording.items_left_out > 0 {
            format!(
                " The charts leave out {} updates, because the report tracks only a limited \
                 number.",
                number(recording.items_left_out as f64)
            )
        } else {
            String::new()
        }
    );
}
