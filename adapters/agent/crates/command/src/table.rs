//! Text tables.

use std::collections::BTreeMap;

use tidings_agent_runtime::util::quote::EscapedText;

use crate::style::{self, Style};

/// Like [`render`], but on a terminal with headings, which are separated by spaces, and with a colored `STATUS` column.
pub fn with_headings(headings: &str, rows: &[Vec<String>]) -> String {
    let Some(columns) = rows.iter().map(Vec::len).max().filter(|_| style::is_interactive()) else {
        return render(rows);
    };
    let headings: Vec<String> = headings.split(' ').take(columns).map(str::to_owned).collect();
    let status = headings.iter().position(|it| it == "STATUS");
    layout(&[&[headings], rows].concat(), |row, column, cell| match row {
        0 => Some(Style::Bold),
        _ => (Some(column) == status).then(|| Style::of_status(cell)),
    })
}

/// Like [`with_headings`], for rows whose order means nothing. On a terminal, they are sorted.
pub fn sorted(headings: &str, rows: &[Vec<String>]) -> String {
    let mut rows = rows.to_vec();
    if style::is_interactive() {
        rows.sort();
    }
    with_headings(headings, &rows)
}

/// Renders rows in left-aligned columns with two spaces between them.
///
/// Every cell but a row's last is padded to its column's width. The output is trimmed, as in Serf's commands, so
/// trailing empty cells stay padded except in the last row. Cells are escaped, since names and tags are untrusted.
pub fn render(rows: &[Vec<String>]) -> String {
    layout(rows, |_, _, _| None)
}

/// Formats a map as one cell of `key=value` pairs.
pub fn pairs(map: &BTreeMap<String, String>, separator: &str) -> String {
    map.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(separator)
}

fn layout(rows: &[Vec<String>], style_of: impl Fn(usize, usize, &str) -> Option<Style>) -> String {
    let tame = |cell: &String| EscapedText(cell).to_string();
    let rows: Vec<Vec<String>> = rows.iter().map(|row| row.iter().map(tame).collect()).collect();
    let mut widths = Vec::new();
    for row in &rows {
        widths.resize(widths.len().max(row.len()), 0);
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }
    let mut text = String::new();
    for (number, row) in rows.iter().enumerate() {
        for (index, cell) in row.iter().enumerate() {
            text.push_str(
                style_of(number, index, cell).map(|style| style.paint(cell)).as_ref().unwrap_or(cell),
            );
            if index + 1 < row.len() {
                let padding = widths[index] - cell.chars().count() + 2;
                text.extend(std::iter::repeat_n(' ', padding));
            }
        }
        text.push('\n');
    }
    text.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(rows: &[&[&str]]) -> Vec<Vec<String>> {
        rows.iter().map(|row| row.iter().map(|cell| (*cell).to_owned()).collect()).collect()
    }

    #[test]
    fn cells_are_padded_to_the_widest_of_their_column() {
        let rows = rows(&[&["a", "alive", ""], &["längst", "left", "x=y"]]);
        assert_eq!(render(&rows), "a       alive  \nlängst  left   x=y");
    }

    #[test]
    fn no_cell_forges_a_row_or_steers_the_terminal() {
        let rows = rows(&[&["a\nb  critical", "x"], &["\u{1b}[31mred\u{9b}0m", "y"]]);
        assert_eq!(render(&rows), "a\\nb  critical       x\n\\x1b[31mred\\u009b0m  y");
    }

    #[test]
    fn the_output_is_trimmed() {
        assert_eq!(render(&rows(&[&["a", ""], &["b", ""]])), "a  \nb");
        assert_eq!(render(&[]), "");
    }
}
