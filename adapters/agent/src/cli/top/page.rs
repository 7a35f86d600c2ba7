//! The page as lines of text.

use std::collections::BTreeMap;
use std::time::Duration;

use super::super::tag;
use super::board::{Board, Row};
use crate::operations::traffic::Traffic;
use crate::util::quote::EscapedText;

/// How a piece of text looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    Plain,
    /// Headings.
    Strong,
    Good,
    Bad,
    /// Of less interest.
    Faint,
}

/// A line: pieces side by side.
pub(super) type Line = Vec<(Style, String)>;

/// Lines that the newest events take at the bottom, their heading included.
const EVENT_LINES: usize = 6;
/// Width of the columns before the tags.
const COLUMNS: [(&str, usize); 5] = [("NAME", 24), ("ADDRESS", 22), ("STATUS", 8), ("SINCE", 6), ("RTT", 8)];

/// Renders at most `height` lines of `width` characters.
pub(super) fn render(board: &Board, now: Duration, width: usize, height: usize) -> Vec<Line> {
    let mut lines = head(board);
    let events = if board.events.is_empty() { 0 } else { EVENT_LINES.min(board.events.len() + 1) };
    let room = height.saturating_sub(lines.len() + 1 + events);
    let heading: String = COLUMNS.iter().map(|(name, width)| format!("{name:<width$}  ")).collect();
    lines.push(vec![(Style::Strong, heading + "TAGS")]);
    let shown = board.rows.iter().skip(board.scrolled).take(room);
    lines.extend(shown.map(|row| member(board, row, now)));
    lines.resize(lines.len().max(height.saturating_sub(events)), Line::new());
    if events > 0 {
        lines.push(vec![(Style::Strong, "EVENTS".to_owned())]);
        let newest = board.events.iter().rev().take(events - 1);
        lines.extend(newest.map(|(at, text)| {
            let ago = format!("{:>6} ago  ", span(now.saturating_sub(*at)));
            vec![(Style::Faint, ago), (Style::Plain, EscapedText(text).to_string())]
        }));
    }
    lines.truncate(height);
    lines.iter_mut().for_each(|line| cut(line, width));
    lines
}

/// The lines that it takes to show all members, and no events.
pub(super) fn height(board: &Board) -> usize {
    head(board).len() + 1 + board.rows.len()
}

/// The summary of the cluster and the agent.
fn head(board: &Board) -> Vec<Line> {
    let count = |status: &str| board.rows.iter().filter(|row| row.member.status == status).count();
    let failed = count("failed");
    let keys = match board.takes_keys {
        true => format!("   q quit  s sort by {}  arrows scroll", board.order.as_str()),
        false => String::new(),
    };
    let mut lines = vec![vec![
        (Style::Strong, format!("{}  ", EscapedText(board.stat("agent", "name")))),
        (Style::Plain, format!("{} members: {} alive, ", board.rows.len(), count("alive"))),
        (if failed > 0 { Style::Bad } else { Style::Plain }, format!("{failed} failed")),
        (Style::Plain, format!(", {} leaving, {} left", count("leaving"), count("left"))),
        (Style::Faint, keys),
    ]];
    if let Some(why) = &board.outage {
        lines.push(vec![(Style::Bad, format!("{}; retrying until the agent responds", EscapedText(why)))]);
    }
    let serf = |key: &str| board.stat("serf", key).to_owned();
    let Some(traffic) = &board.traffic else {
        let queues =
            ["intent", "event", "query"].map(|name| format!("{name} {}", serf(&format!("{name}_queue"))));
        let text = format!("health score {}   queues: {}", serf("health_score"), queues.join(", "));
        lines.push(vec![(Style::Plain, text)]);
        return lines;
    };
    let Traffic { health, health_max, queues, queue_max, .. } = traffic;
    let style = if *health > 0 { Style::Bad } else { Style::Good };
    let waiting: Vec<String> = queues.iter().map(|(name, waiting)| format!("{name} {waiting}")).collect();
    lines.push(vec![
        (Style::Plain, "health score ".to_owned()),
        (style, format!("{health} (0 best, {health_max} worst)")),
        (Style::Plain, format!("   queues (limit {queue_max}): {}", waiting.join(", "))),
        (Style::Plain, format!("   encrypted: {}", serf("encrypted"))),
    ]);
    let counted = |name| rate(board, |it| &it.counters, name);
    let bytes = |name| rate(board, |it| &it.bytes, name);
    lines.push(vec![(
        Style::Plain,
        format!(
            "per second: UDP in {} ({} bytes), out {} ({} bytes); TCP streams {}; probes {} ({} failed); rejected {}",
            counted("memberlist.udp.received"),
            bytes("memberlist.udp.received"),
            counted("memberlist.udp.sent"),
            bytes("memberlist.udp.sent"),
            counted("memberlist.tcp.sent"),
            counted("memberlist.probeNode"),
            counted("memberlist.probeFailed"),
            counted("memberlist.refused"),
        ),
    )]);
    lines
}

fn rate(board: &Board, of: fn(&Traffic) -> &BTreeMap<String, u64>, name: &str) -> String {
    board.rate(of, name).map_or_else(|| "-".to_owned(), short)
}

fn member(board: &Board, Row { member, since }: &Row, now: Duration) -> Line {
    let style = match member.status.as_str() {
        "alive" => Style::Good,
        "failed" => Style::Bad,
        _ => Style::Faint,
    };
    let since = since.map_or_else(|| "-".to_owned(), |since| span(now.saturating_sub(since)));
    let trip = board.round_trips.get(&member.name);
    let trip = trip.map_or_else(|| "-".to_owned(), |trip| format!("{:.1} ms", trip.as_secs_f64() * 1e3));
    let cells = [member.name.clone(), member.gossip_addr().to_string(), member.status.clone(), since, trip];
    let styles = [Style::Plain, Style::Plain, style, Style::Plain, Style::Plain];
    let columns = COLUMNS.iter().zip(cells).zip(styles);
    let mut line: Line = columns
        .map(|(((_, width), cell), style)| (style, fit(&EscapedText(&cell).to_string(), *width)))
        .collect();
    line.push((Style::Faint, EscapedText(&tag::joined(&member.tags)).to_string()));
    line
}

/// A cell of its column's width, with the gap behind it.
fn fit(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return format!("{text:<width$}  ");
    }
    let prefix: String = text.chars().take(width - 1).collect();
    format!("{prefix}…  ")
}

/// Cuts a line off at a width.
fn cut(line: &mut Line, width: usize) {
    let mut room = width;
    for (_, text) in line {
        if let Some((end, _)) = text.char_indices().nth(room) {
            text.truncate(end);
        }
        room -= text.chars().count();
    }
}

/// A time in its largest unit.
fn span(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..60 => format!("{seconds}s"),
        seconds @ 60..3600 => format!("{}m", seconds / 60),
        seconds => format!("{}h", seconds / 3600),
    }
}

/// A number in at most five characters.
fn short(number: f64) -> String {
    match number {
        0.0 => "0".to_owned(),
        ..10.0 => format!("{number:.1}"),
        ..1e4 => format!("{number:.0}"),
        ..1e7 => format!("{:.0}k", number / 1e3),
        _ => format!("{:.0}M", number / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::super::board::tests::sample;
    use super::*;

    fn text(lines: &[Line]) -> Vec<String> {
        let line = |line: &Line| line.iter().map(|(_, text)| text.as_str()).collect::<String>();
        lines.iter().map(line).collect()
    }

    #[test]
    fn a_page_fits_its_terminal_and_shows_trouble_first() {
        let mut board = Board::default();
        let many: Vec<String> = (0..40).map(|n| format!("web-{n:02}")).collect();
        let mut members: Vec<(&str, &str)> = many.iter().map(|name| (name.as_str(), "alive")).collect();
        board.update(Duration::ZERO, sample(&members, 0));
        members[7].1 = "failed";
        board.update(Duration::from_secs(2), sample(&members, 50));
        for (width, height) in [(80, 24), (200, 60), (10, 3), (1, 1), (0, 0)] {
            let page = text(&render(&board, Duration::from_secs(90), width, height));
            assert_eq!(page.len(), height);
            assert!(page.iter().all(|line| line.chars().count() <= width), "{page:#?}");
        }
        let page = text(&render(&board, Duration::from_secs(90), 120, 24));
        assert!(page[0].starts_with("a  40 members: 39 alive, 1 failed, 0 leaving, 0 left"), "{}", page[0]);
        assert!(page[2].contains("out 25 "), "{}", page[2]);
        assert!(
            page[4].starts_with("web-07                    10.0.0.1:7946           failed    1m "),
            "{}",
            page[4]
        );
    }

    #[test]
    fn what_others_named_cannot_steer_the_terminal() {
        let mut board = Board::default();
        board.update(Duration::ZERO, sample(&[("a\u{1b}[2J\n", "alive")], 0));
        let page = text(&render(&board, Duration::ZERO, 120, 24));
        assert!(page.iter().all(|line| !line.contains(char::is_control)), "{page:#?}");
    }

    #[test]
    fn numbers_stay_short() {
        for (number, expected) in [(0.0, "0"), (0.25, "0.2"), (12.4, "12"), (25_400.0, "25k"), (3e7, "30M")] {
            assert_eq!(short(number), expected);
        }
        assert_eq!([59, 61, 7300].map(|seconds| span(Duration::from_secs(seconds))), ["59s", "1m", "2h"]);
    }
}
