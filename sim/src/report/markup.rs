//! Helpers that write HTML and SVG elements and escape their text.

use std::fmt::{Display, Write as _};

use crate::util::xml::escape;

/// The elements of a chart. Positions and sizes are in the units of its `viewBox`.
#[derive(Debug, Default)]
pub(super) struct Svg(pub(super) String);

impl Svg {
    /// Draws a rectangle (left, top, width, height) with `title` as its tooltip.
    pub(super) fn rect(&mut self, class: &str, [x, y, width, height]: [f64; 4], title: &str) {
        self.element(
            "rect",
            format_args!(
                "class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\""
            ),
            title,
        );
    }

    /// Draws a path with `title` as its tooltip.
    pub(super) fn path(&mut self, class: &str, d: impl Display, title: &str) {
        self.element("path", format_args!("class=\"{class}\" d=\"{d}\""), title);
    }

    pub(super) fn text(&mut self, class: &str, (x, y): (f64, f64), text: &str) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.0, "<text class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\">{}</text>", escape(text));
    }

    /// Draws a group of elements that share `title` as their tooltip.
    pub(super) fn group(&mut self, title: &str, draw: impl FnOnce(&mut Svg)) {
        let _ = write!(self.0, "<g><title>{}</title>", escape(title));
        draw(self);
        self.0.push_str("</g>\n");
    }

    fn element(&mut self, name: &str, attributes: impl Display, title: &str) {
        let _ = match title {
            "" => writeln!(self.0, "<{name} {attributes}/>"),
            title => writeln!(self.0, "<{name} {attributes}><title>{}</title></{name}>", escape(title)),
        };
    }
}

/// Formats an HTML table whose first column holds the row headers. `caption` may be empty.
pub(super) fn table<R: AsRef<[String]>>(
    caption: &str,
    columns: &[&str],
    rows: impl IntoIterator<Item = R>,
) -> String {
    let caption = if caption.is_empty() { String::new() } else { format!("<caption>{caption}</caption>") };
    let heads: String = columns.iter().map(|column| format!("<th scope=\"col\">{column}</th>")).collect();
    let mut html = format!("<table>{caption}<thead><tr>{heads}</tr></thead><tbody>");
    for row in rows {
        for (column, cell) in row.as_ref().iter().enumerate() {
            let cell = escape(cell);
            let _ = match column {
                0 => write!(html, "<tr><th scope=\"row\">{cell}</th>"),
                _ => write!(html, "<td>{cell}</td>"),
            };
        }
        html.push_str("</tr>");
    }
    html.push_str("</tbody></table>\n");
    html
}

/// Shortens a label to at most `letters` characters.
pub(super) fn clip(text: &str, letters: usize) -> String {
    if text.chars().count() <= letters {
        return text.to_owned();
    }
    text.chars().take(letters.saturating_sub(1)).chain(['…']).collect()
}
