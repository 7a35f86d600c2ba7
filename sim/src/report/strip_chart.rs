//! The chart of each member's state over time.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::markup::{Svg, clip};
use super::recorder::Recording;
use super::strip::{Held, Row, Truth};
use super::svg::{Axis, clock, seconds};

pub(super) const WIDTH: f64 = 1200.0;
pub(super) const LEFT: f64 = 88.0;
/// Right margin, which leaves room for half of the last axis label.
const RIGHT: f64 = 24.0;
/// Maximum number of rows shown. The most eventful are chosen.
const ROWS_MAX: usize = 100;
const LANES_MAX: usize = 10;
const LANE: f64 = 17.0;
/// Width of a letter in a fault's label.
const LETTER: f64 = 6.4;
const LABEL_LETTERS: usize = 44;

/// A fault's position above the strip.
struct Bar {
    lane: usize,
    left: f64,
    right: f64,
    label: String,
    /// Where the label starts.
    label_x: f64,
    title: String,
}

/// Renders the strip chart as an HTML figure. `violation` is the time of the invariant violation, in seconds.
pub(super) fn figure(recording: &Recording, violation: Option<f64>) -> String {
    let rows = chosen(recording);
    let (bars, hidden) = lanes(recording);
    let lanes = bars.iter().map(|bar| bar.lane + 1).max().unwrap_or(0);
    let height = if rows.len() <= 30 {
        18.0
    } else if rows.len() <= 60 {
        13.0
    } else {
        11.0
    };
    let top = 8.0 + lanes as f64 * LANE + if lanes > 0 { 8.0 } else { 0.0 };
    let bottom = top + rows.len() as f64 * height;
    let mut html = String::new();
    // Writing to a string cannot fail.
    let _ = write!(
        html,
        "<figure class=\"card wide\"><figcaption><h2>Members over time</h2><p>{}</p></figcaption>\n\
         <svg viewBox=\"0 0 {WIDTH} {:.0}\" role=\"img\" aria-labelledby=\"strip-t strip-d\">\
         <title id=\"strip-t\">Members over time</title>\
         <desc id=\"strip-d\">One row per member, showing its state as seen by the other members, \
         with its actual state underneath. Faults are shown at the top.</desc>\n",
        about(recording, rows.len(), hidden),
        bottom + 26.0,
    );
    let mut svg = Svg::default();
    draw_faults(&bars, bottom, &mut svg);
    draw_axis(recording, (top, bottom), &mut svg);
    draw_rows(recording, &rows, (top, height), &mut svg);
    draw_violation(recording, violation, (top, bottom), &mut svg);
    html.push_str(&svg.0);
    html.push_str("</svg>\n");
    html.push_str(LEGEND);
    html.push_str("</figure>\n");
    html
}

pub(super) fn draw_axis(recording: &Recording, (top, bottom): (f64, f64), svg: &mut Svg) {
    for (value, text) in Axis::time("", recording.length()).ticks {
        let x = x_of(recording, value);
        svg.path("grid", format_args!("M{x:.1} {:.1}V{:.1}", top - 3.0, bottom + 4.0), "");
        svg.text("tick mid", (x, bottom + 18.0), &text);
    }
}

pub(super) fn draw_violation(
    recording: &Recording,
    violation: Option<f64>,
    (top, bottom): (f64, f64),
    svg: &mut Svg,
) {
    if let Some(at) = violation {
        let line = format!("M{:.1} {:.1}V{bottom:.1}", x_of(recording, at), top - 6.0);
        svg.path("violation", line, &format!("violation at {}", clock(at)));
    }
}

const LEGEND: &str = "<ul class=\"legend\"><li><i class=\"box alive\"></i>seen as alive by all</li>\
    <li><i class=\"box suspect k3\"></i>suspected</li><li><i class=\"box failed k3\"></i>marked as failed</li>\
    <li><i class=\"box left k3\"></i>marked as left</li>\
    <li><i class=\"box failed k1\"></i><i class=\"box failed k3\"></i>\
    by a minority or a majority of the others; the height is their share</li><li><i class=\"box down\"></i>actually down</li>\
    <li><i class=\"box hampered\"></i>actually frozen, blocked or slow</li></ul>\n";

fn about(recording: &Recording, shown: usize, hidden: usize) -> String {
    let mut text = String::from(
        "Each row shows a member’s state as seen by the other members. The thin line under it shows the member’s \
         actual state. Faults are shown at the top.",
    );
    if recording.rows.is_empty() {
        let _ = write!(
            text,
            " <b>All {} members</b> were alive in all views for the entire run, so they are shown as a single row.",
            recording.members
        );
    } else if shown < recording.members {
        let _ = write!(
            text,
            " <b>{shown} of {} members are shown</b>: {}.",
            recording.members,
            if shown < recording.rows.len() || recording.rows_left_out {
                "the members that spent the most time being unhealthy or being seen as unhealthy"
            } else {
                "the others were alive in all views for the entire run"
            }
        );
    }
    if recording.holders_sampled {
        text.push_str(
            " The states come from the views of a sample of at most 256 members, spread evenly across the cluster."
        );
    }
    if hidden > 0 {
        let _ = write!(text, " {hidden} more faults are in the list below.");
    }
    text
}

/// How eventful a row is.
fn weight(row: &Row) -> usize {
    row.cells.iter().filter(|(held, truth)| *held != Held::Alive || *truth != Truth::Up).count()
}

/// The rows to show, in host order. Small clusters are shown in full; a large, uneventful one gets a single row.
fn chosen(recording: &Recording) -> Vec<Row> {
    if recording.rows.is_empty() {
        return vec![Row::calm(format!("all {}", recording.members), recording.samples.len())];
    }
    let mut rows: Vec<Row> = recording.rows.clone();
    rows.sort_by_key(|row| std::cmp::Reverse(weight(row)));
    rows.truncate(ROWS_MAX);
    rows.sort_by_key(|row| (row.host, row.name.clone()));
    rows
}

fn x_of(recording: &Recording, at: f64) -> f64 {
    LEFT + (at / recording.length()).clamp(0.0, 1.0) * (WIDTH - LEFT - RIGHT)
}

/// Assigns faults to lanes so that neither bars nor labels overlap. Also returns the number of faults that did not fit.
fn lanes(recording: &Recording) -> (Vec<Bar>, usize) {
    let mut ends: Vec<f64> = Vec::new();
    let (mut bars, mut hidden) = (Vec::new(), 0);
    for span in &recording.faults {
        let (from, to) = (recording.at(span.from), span.to.map_or(recording.length(), |to| recording.at(to)));
        let (left, right) = (x_of(recording, from), x_of(recording, to).max(x_of(recording, from) + 2.0));
        // A label is either inside its bar or beside it.
        let room = ((right - left - 10.0) / LETTER) as usize;
        let label = clip(&span.what, room.max(LABEL_LETTERS));
        let wide = LETTER * label.chars().count() as f64;
        let label_x = match label.chars().count() {
            letters if letters <= room => left + 5.0,
            _ if right + 5.0 + wide <= WIDTH => right + 5.0,
            _ => left - 5.0 - wide,
        };
        let lane = ends.iter().position(|end| *end < left.min(label_x)).unwrap_or(ends.len());
        if lane >= LANES_MAX {
            hidden += 1;
            continue;
        }
        if lane == ends.len() {
            ends.push(0.0);
        }
        ends[lane] = right.max(label_x + wide) + 4.0;
        let title = format!("{}, {} to {}", span.what, clock(from), clock(to));
        bars.push(Bar { lane, left, right, label, label_x, title });
    }
    (bars, hidden)
}

fn draw_faults(bars: &[Bar], bottom: f64, svg: &mut Svg) {
    for Bar { lane, left, right, label, label_x, title } in bars {
        let y = 6.0 + *lane as f64 * LANE;
        let foot = y + LANE - 3.0;
        svg.group(title, |svg| {
            let ends = format!("M{left:.1} {foot:.1}V{bottom:.1}M{right:.1} {foot:.1}V{bottom:.1}");
            svg.path("drop", ends, "");
            svg.rect("fault", [*left, y, right - left, LANE - 3.0], "");
            let (class, x) =
                if label_x < left { ("faultname end", left - 5.0) } else { ("faultname", *label_x) };
            svg.text(class, (x, y + LANE - 6.5), label);
        });
    }
}

/// Draws one path per color, which keeps thousands of cells small and fast to render.
fn draw_rows(recording: &Recording, rows: &[Row], (top, height): (f64, f64), svg: &mut Svg) {
    let mut paths: BTreeMap<String, String> = BTreeMap::new();
    let line = (height * 0.2).max(2.0);
    let mut names = Svg::default();
    let dense = if height < 13.0 { " dense" } else { "" };
    for (number, row) in rows.iter().enumerate() {
        let y = top + number as f64 * height;
        let (whole, upper) = (height - 2.0, height - 3.0 - line);
        let mut bar = |class: &str, from: f64, to: f64, y: f64, tall: f64| {
            let path = paths.entry(class.to_owned()).or_default();
            let _ = write!(path, "M{from:.1} {y:.1}H{to:.1}v{tall:.1}H{from:.1}Z");
        };
        bar("alive", LEFT, WIDTH - RIGHT, y, upper);
        for (from, to, (&(held, truth), &percent)) in runs(recording, row.cells.iter().zip(&row.percents)) {
            if let Some(class) = held_class(held, percent) {
                let tall = (upper * f64::from(percent) / 100.0).max(2.0);
                bar(&class, from, to, y + upper - tall, tall);
            }
            match truth {
                Truth::Up => {}
                Truth::Down => bar("down", from, to, y + whole - line, line),
                Truth::Hampered => bar("hampered", from, to, y + whole - line, line),
            }
        }
        names.text(&format!("tick end{dense}"), (LEFT - 7.0, y + height / 2.0 + 2.5), &row.name);
        names.rect("hit", [0.0, y, WIDTH, height], &summary(recording, row));
    }
    for (class, path) in paths {
        svg.path(&format!("cell {class}"), path, "");
    }
    svg.0.push_str(&names.0);
}

/// Merges consecutive equal cells into runs of (left x, right x, cell).
pub(super) fn runs<T: PartialEq>(
    recording: &Recording,
    cells: impl Iterator<Item = T>,
) -> Vec<(f64, f64, T)> {
    let mut runs: Vec<(f64, f64, T)> = Vec::new();
    for (cell, sample) in cells.zip(&recording.samples) {
        let to = x_of(recording, recording.at(sample.at));
        let from = x_of(recording, recording.at(sample.at) - sample.span.as_secs_f64());
        match runs.last_mut() {
            Some(last) if last.2 == cell => last.1 = to,
            _ => runs.push((from, to, cell)),
        }
    }
    runs
}

/// In a partition, each side considers the other failed. A pale color for the minority's view tells the sides apart.
fn held_class(held: Held, percent: u8) -> Option<String> {
    let state = match held {
        Held::Alive => return None,
        Held::Left(_) => "left",
        Held::Suspect(_) => "suspect",
        Held::Failed(_) => "failed",
    };
    Some(format!("{state} {}", if percent > 50 { "k3" } else { "k1" }))
}

/// The tooltip of a row.
fn summary(recording: &Recording, row: &Row) -> String {
    let mut spent = [0.0; 5];
    for ((held, truth), sample) in row.cells.iter().zip(&recording.samples) {
        let span = sample.span.as_secs_f64();
        match held {
            Held::Alive => {}
            Held::Suspect(_) => spent[0] += span,
            Held::Failed(_) => spent[1] += span,
            Held::Left(_) => spent[2] += span,
        }
        spent[3] += if *truth == Truth::Down { span } else { 0.0 };
        spent[4] += if *truth == Truth::Hampered { span } else { 0.0 };
    }
    let words = [
        "suspected",
        "marked as failed",
        "marked as left",
        "actually down",
        "actually frozen, blocked or slow",
    ];
    let parts: Vec<String> = spent
        .iter()
        .zip(words)
        .filter(|(time, _)| **time > 0.0)
        .map(|(time, word)| format!("{word} for {}", seconds(*time)))
        .collect();
    if parts.is_empty() { row.name.clone() } else { format!("{}: {}", row.name, parts.join(", ")) }
}
