//! The page as lines of text.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_agent_api::control_api::traffic::Traffic;
use tidings_agent_command::table;
use tidings_agent_runtime::util::help_text;
use tidings_agent_runtime::util::quote::EscapedText;

use super::board::{Board, Row};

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
/// Headings of the columns before the tags.
const HEADINGS: [&str; 5] = ["NAME", "ADDRESS", "STATUS", "SINCE", "RTT"];
const TAGS: &str = "TAGS";
/// Spaces between columns.
const GAP: usize = 2;
/// Names are shortened to make room for the other columns, but not below this width.
const NAME_WIDTH_MIN: usize = 12;

/// Renders at most `height` lines of `width` characters. A `width` of `usize::MAX` is for output that is not a terminal.
pub(super) fn render(board: &Board, now: Duration, width: usize, height: usize) -> Vec<Line> {
    let mut lines = head(board, width);
    let events = if board.events.is_empty() { 0 } else { EVENT_LINES.min(board.events.len() + 1) };
    let room = height.saturating_sub(lines.len() + 1 + events);
    let widths = column_widths(board, width);
    let heading: String = HEADINGS.iter().zip(widths).map(|(name, width)| fit(name, width)).collect();
    lines.push(vec![(Style::Strong, heading + TAGS)]);
    let shown = board.rows.iter().skip(board.scrolled).take(room);
    lines.extend(shown.map(|row| member(board, row, now, widths)));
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
    head(board, usize::MAX).len() + 1 + board.rows.len()
}

/// The summary of the cluster and the agent. It wraps, so that a narrow terminal hides none of it.
fn head(board: &Board, width: usize) -> Vec<Line> {
    // Piped output usually ends up on a terminal too.
    let width = if width == usize::MAX { help_text::WIDTH } else { width };
    let mut lines = flow(summary(board), "  ", width);
    if let Some(why) = &board.outage {
        let text = format!("{}; retrying until the agent responds", EscapedText(why));
        lines.extend(help_text::wrap(&text, width).into_iter().map(|line| vec![(Style::Bad, line)]));
    }
    let mut state = vec![health(board), plain(queues(board))];
    if board.traffic.is_some() {
        state.insert(1, plain(format!("encrypted: {}", EscapedText(board.stat("serf", "encrypted")))));
    }
    lines.extend(flow(state, "   ", width));
    if board.traffic.is_some() {
        lines.extend(rates(board).map(plain));
    }
    lines
}

fn plain(text: String) -> Line {
    vec![(Style::Plain, text)]
}

/// The number of characters in a line.
pub(super) fn length(line: &Line) -> usize {
    line.iter().map(|(_, text)| text.chars().count()).sum()
}

/// Joins items with a separator, and starts a new line for an item that does not fit.
fn flow(items: impl IntoIterator<Item = Line>, separator: &str, width: usize) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    for item in items {
        match lines.last_mut() {
            Some(line) if length(line) + separator.len() + length(&item) <= width => {
                line.push((Style::Plain, separator.to_owned()));
                line.extend(item);
            }
            _ => lines.push(item),
        }
    }
    lines
}

/// The agent's name, the number of members with each status, and the keyboard shortcuts.
fn summary(board: &Board) -> Vec<Line> {
    let count = |status: &str| board.rows.iter().filter(|row| row.member.status == status).count();
    let failed = count("failed");
    let mut items = vec![
        vec![(Style::Strong, EscapedText(board.stat("agent", "name")).to_string())],
        vec![
            (Style::Plain, format!("{} members: {} alive, ", board.rows.len(), count("alive"))),
            (if failed > 0 { Style::Bad } else { Style::Plain }, format!("{failed} failed")),
            (Style::Plain, format!(", {} leaving, {} left", count("leaving"), count("left"))),
        ],
    ];
    if board.takes_keys {
        items
            .push(vec![(Style::Faint, format!("q quit  s sort by {}  arrows scroll", board.order.as_str()))]);
    }
    items
}

/// The agent's health in a word, since a score of 0 is easily mistaken for the worst.
fn health(board: &Board) -> Line {
    let (score, worst) = match &board.traffic {
        Some(traffic) => (Some(traffic.health), format!(", {} worst", traffic.health_max)),
        None => (board.stat("serf", "health_score").parse().ok(), String::new()),
    };
    // During an outage, the last score is out of date.
    let Some(score) = score.filter(|_| board.outage.is_none()) else {
        return plain("agent health: unknown".to_owned());
    };
    let (style, word) = if score == 0 { (Style::Good, "healthy") } else { (Style::Bad, "degraded") };
    vec![
        (Style::Plain, "agent health: ".to_owned()),
        (style, word.to_owned()),
        (Style::Plain, format!(" (score {score}; 0 best{worst})")),
    ]
}

fn queues(board: &Board) -> String {
    let Some(Traffic { queues, queue_max, .. }) = &board.traffic else {
        let depth = |name| format!("{name} {}", EscapedText(board.stat("serf", &format!("{name}_queue"))));
        return format!("queues: {}", ["intent", "event", "query"].map(depth).join(", "));
    };
    let depths: Vec<String> = queues.iter().map(|(name, depth)| format!("{name} {depth}")).collect();
    format!("queues (limit {queue_max}): {}", depths.join(", "))
}

/// The traffic per second, on two lines so that the page does not jump when a number grows.
fn rates(board: &Board) -> [String; 2] {
    let counted = |name| rate(board, |it| &it.counters, name);
    let bytes = |name| rate(board, |it| &it.bytes, name);
    [
        format!(
            "per second: UDP in {} ({} bytes), out {} ({} bytes)",
            counted("memberlist.udp.received"),
            bytes("memberlist.udp.received"),
            counted("memberlist.udp.sent"),
            bytes("memberlist.udp.sent"),
        ),
        format!(
            "per second: TCP streams {}; probes {} ({} failed); rejected {}",
            counted("memberlist.tcp.sent"),
            counted("memberlist.probeNode"),
            counted("memberlist.probeFailed"),
            counted("memberlist.refused"),
        ),
    ]
}

fn rate(board: &Board, of: fn(&Traffic) -> &BTreeMap<String, u64>, name: &str) -> String {
    board.rate(of, name).map_or_else(|| "-".to_owned(), short)
}

/// The widths of the columns under [`HEADINGS`]. They depend on all members, so that scrolling does not shift them.
fn column_widths(board: &Board, width: usize) -> [usize; 5] {
    let longest = |heading: &str, cell: fn(&Row) -> String| {
        board.rows.iter().map(|row| cell(row).chars().count()).fold(heading.len(), usize::max)
    };
    let name = longest(HEADINGS[0], |row| EscapedText(&row.member.name).to_string());
    let address = longest(HEADINGS[1], |row| row.member.gossip_addr().to_string());
    let [status, since, rtt] = ["leaving", "SINCE", "1000.0 ms"].map(str::len);
    let others = address + status + since + rtt + HEADINGS.len() * GAP + TAGS.len();
    [name.min(width.saturating_sub(others).max(NAME_WIDTH_MIN)), address, status, since, rtt]
}

fn member(board: &Board, Row { member, since }: &Row, now: Duration, widths: [usize; 5]) -> Line {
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
    let columns = widths.into_iter().zip(cells).zip(styles);
    let mut line: Line =
        columns.map(|((width, cell), style)| (style, fit(&EscapedText(&cell).to_string(), width))).collect();
    line.push((Style::Faint, EscapedText(&table::pairs(&member.tags, ",")).to_string()));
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

/// Shortens a line that is too long, and marks the cut with an ellipsis.
fn cut(line: &mut Line, width: usize) {
    if length(line) <= width {
        return;
    }
    let mut room = width.saturating_sub(1);
    for (_, text) in line.iter_mut() {
        if let Some((end, _)) = text.char_indices().nth(room) {
            text.truncate(end);
        }
        room -= text.chars().count();
    }
    if width > 0 {
        line.push((Style::Faint, "…".to_owned()));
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
        assert!(page[5].starts_with("web-07  10.0.0.1:7946  failed   1m "), "{}", page[5]);
    }

    #[test]
    fn nothing_is_cut_off_at_80_columns() {
        let mut board = Board::default();
        board.takes_keys = true;
        let name = "ip-10-0-0-1.ec2.internal";
        for (seconds, sent) in [(0, 0), (1, 9999)] {
            let mut sample = sample(&[(name, "alive")], sent);
            sample.stats.get_mut("agent").unwrap().insert("name".into(), name.into());
            sample.stats.insert("serf".into(), [("encrypted".into(), "false".into())].into());
            let traffic = sample.traffic.as_mut().unwrap();
            (traffic.health_max, traffic.queue_max) = (7, 4096);
            traffic.queues =
                ["event", "intent", "member", "query"].map(|name| (name.to_owned(), 4096)).into();
            board.update(Duration::from_secs(seconds), sample);
        }
        board.round_trips.insert(name.into(), Duration::from_micros(1500));
        let page = text(&render(&board, Duration::ZERO, 80, 8));
        assert_eq!(
            page,
            [
                "ip-10-0-0-1.ec2.internal  1 members: 1 alive, 0 failed, 0 leaving, 0 left",
                "q quit  s sort by status  arrows scroll",
                "agent health: healthy (score 0; 0 best, 7 worst)   encrypted: false",
                "queues (limit 4096): event 4096, intent 4096, member 4096, query 4096",
                "per second: UDP in - (- bytes), out 9999 (- bytes)",
                "per second: TCP streams -; probes - (- failed); rejected -",
                "NAME                      ADDRESS        STATUS   SINCE  RTT        TAGS",
                "ip-10-0-0-1.ec2.internal  10.0.0.1:7946  alive    -      1.5 ms     role=web",
            ]
        );
    }

    #[test]
    fn a_long_name_makes_room_for_the_other_columns() {
        let mut board = Board::default();
        let mut sample = sample(&[(&"n".repeat(70), "failed")], 0);
        sample.members[0].addr = "2001:db8:1234:5678::1".parse().unwrap();
        board.update(Duration::ZERO, sample);
        let row = text(&render(&board, Duration::ZERO, 80, height(&board))).pop().unwrap();
        assert_eq!(row, "nnnnnnnnnnnnnnnn…  [2001:db8:1234:5678::1]:7946  failed   -      -          rol…");
    }

    #[test]
    fn health_is_stated_in_a_word() {
        let mut board = Board::default();
        board.traffic = Some(Traffic { health: 3, health_max: 7, ..Traffic::default() });
        assert_eq!(text(&[health(&board)]), ["agent health: degraded (score 3; 0 best, 7 worst)"]);
        // A Serf agent reports only the score.
        board.traffic = None;
        board.stats.insert("serf".into(), [("health_score".into(), "0".into())].into());
        assert_eq!(text(&[health(&board)]), ["agent health: healthy (score 0; 0 best)"]);
        board.outage = Some("connection refused".into());
        assert_eq!(text(&[health(&board)]), ["agent health: unknown"]);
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
