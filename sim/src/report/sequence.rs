//! The sequence diagram of the messages that led to a violation.
//!
//! Each event has its own row, with its text beside the lifelines, so no labels can overlap.

use std::collections::BTreeSet;

use super::markup::{Svg, clip};
use crate::timeline::{Entry, Kind, Link};

const WIDTH: f64 = 1200.0;
/// The position of the first lifeline, and the distance between two of them.
const LEFT: f64 = 120.0;
const LANE: f64 = 52.0;
const ROW: f64 = 19.0;
/// Room for the members' names, above and below the rows.
const HEAD: f64 = 26.0;
/// The width of a character in the monospace font.
const LETTER: f64 = 7.0;
const ROWS_MAX: usize = 200;
const LANES_MAX: usize = 12;

/// Draws the last of these events, followed by the violation. `about` says which events they are.
pub(super) fn figure(entries: &[Entry], violation: &str, about: &str) -> String {
    let mut names = BTreeSet::new();
    let fits = |entry: &&Entry| {
        let Some((_, name)) = &entry.member else { return true };
        let name = (name.len(), name.clone());
        names.contains(&name) || names.len() < LANES_MAX && names.insert(name)
    };
    let rows = &entries[entries.len() - entries.iter().rev().take(ROWS_MAX).take_while(fits).count()..];
    if names.is_empty() {
        return String::new();
    }
    let x = |entry: &Entry| {
        names.iter().position(|(_, name)| name == entry.member_name()).map(|lane| LEFT + lane as f64 * LANE)
    };
    let y = |row: usize| HEAD + (row as f64 + 0.5) * ROW;
    let (text_x, bottom) = (LEFT + names.len() as f64 * LANE, y(rows.len()) + ROW / 2.0);
    let letters = ((WIDTH - text_x) / LETTER) as usize;
    let mut svg = Svg::default();
    for (lane, (_, name)) in names.iter().enumerate() {
        let x = LEFT + lane as f64 * LANE;
        svg.path("lifeline", format_args!("M{x} {HEAD}V{bottom}"), "");
        [HEAD - 8.0, bottom + 16.0]
            .into_iter()
            .for_each(|y| svg.text("faultname mid", (x, y), &clip(name, 8)));
    }
    for (row, entry) in rows.iter().enumerate() {
        let class = match (entry.kind, entry.link) {
            (Kind::Failure, _) => "step bad",
            (Kind::Fault, _) => "step injected",
            (_, Some(Link::Call(_) | Link::Reply(_))) => "step client",
            _ => "step",
        };
        let text = format!("{} {}", entry.member_name(), entry.text);
        svg.text("tick end", (LEFT - 36.0, y(row) + 4.0), &entry.at.to_string());
        svg.text(class, (text_x, y(row) + 4.0), &clip(text.trim_start(), letters));
        svg.rect("hit", [0.0, y(row) - ROW / 2.0, WIDTH, ROW], &text);
        let Some(from) = x(entry) else { continue };
        svg.rect(class, [from - 2.5, y(row) - 2.5, 5.0, 5.0], "");
        let Some(Link::Sends(message)) = entry.link else { continue };
        let arrivals = rows.iter().enumerate().filter(|(_, it)| it.link == Some(Link::Receives(message)));
        draw_message(
            (from, y(row)),
            &Vec::from_iter(arrivals.filter_map(|(row, it)| Some((x(it)?, y(row))))),
            &mut svg,
        );
    }
    svg.path("violation", format_args!("M{} {}H{}", LEFT - 20.0, y(rows.len()), text_x - 12.0), "");
    svg.text("step bad client", (text_x, y(rows.len()) + 4.0), &clip(violation, letters));
    format!(
        "<figure class=\"card wide\"><figcaption><h2>Messages before the violation</h2><p>{about} Time runs downward. A cross \
         marks a message that had not arrived by the violation.</p></figcaption>\n<div class=\"timeline sequence\" tabindex=\"0\">\
         <svg viewBox=\"0 0 {WIDTH} {:.0}\" role=\"img\" aria-labelledby=\"sequence-t sequence-d\">\
         <title id=\"sequence-t\">Sequence diagram</title><desc id=\"sequence-d\">{about}</desc>\n{}</svg></div></figure>\n",
        bottom + HEAD,
        svg.0
    )
}

fn draw_message((x, y): (f64, f64), arrivals: &[(f64, f64)], svg: &mut Svg) {
    if arrivals.is_empty() {
        svg.path("message lost", format_args!("M{x} {y}h22m-4 -4l8 8m0 -8l-8 8"), "");
    }
    for &(to_x, to_y) in arrivals {
        // A message to the sender itself curves away from the lifeline.
        let (via_x, via_y) = if to_x == x { (x - 26.0, f64::midpoint(y, to_y)) } else { (x, y) };
        let length = libm::hypot(to_x - via_x, to_y - via_y);
        let (dx, dy) = (9.0 * (via_x - to_x) / length, 9.0 * (via_y - to_y) / length);
        let barbs =
            [0.4, -0.4].map(|side| format!("M{to_x} {to_y}l{:.1} {:.1}", dx - side * dy, dy + side * dx));
        svg.path("message", format_args!("M{x} {y}Q{via_x} {via_y} {to_x} {to_y}{}", barbs.concat()), "");
    }
}
