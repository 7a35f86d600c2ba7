//! Text tables.

use tidings_agent_runtime::util::quote::EscapedText;

/// Renders rows in left-aligned columns with two spaces between them.
///
/// Every cell but a row's last is padded to its column's width. The output is trimmed, as in Serf's commands, so
/// trailing empty cells stay padded except in the last row. Cells are escaped, since names and tags are untrusted.
pub fn render(rows: &[Vec<String>]) -> String {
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
    for row in &rows {
        for (index, cell) in row.iter().enumerate() {
            text.push_str(cell);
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
