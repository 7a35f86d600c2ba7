//! Lays out help text for a terminal that is 80 columns wide.

/// Maximum characters per line.
pub const WIDTH: usize = 80;
/// The column at which the description of a flag starts.
const DESCRIPTION_COLUMN: usize = 30;

/// Breaks text into lines of at most `width` characters. A longer word, such as a URL, gets its own line.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut words = text.split_whitespace();
    while let Some(word) = words.next() {
        // Keep a default value next to its label.
        let value = if word == "[default:" { words.next() } else { None };
        let word = value.map_or_else(|| word.to_owned(), |value| format!("{word} {value}"));
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                line.push(' ');
                line.push_str(&word);
            }
            _ => lines.push(word),
        }
    }
    lines
}

/// The usage line and the description of a command. Blank lines separate the paragraphs of `description`.
pub fn introduction(usage: &str, description: &str) -> String {
    let mut text = format!("{}\n", usage.trim_end());
    for paragraph in description.split("\n\n") {
        text.push('\n');
        text.extend(wrap(paragraph, WIDTH - 2).iter().map(|line| format!("  {line}\n")));
    }
    text
}

/// A flag with its description beside it, or below it if the flag is too long.
pub fn flag(label: &str, description: &str) -> String {
    let (mut text, mut left) = (String::new(), format!("  {label}"));
    let lines = wrap(description, WIDTH - DESCRIPTION_COLUMN);
    if lines.is_empty() || left.chars().count() + 2 > DESCRIPTION_COLUMN {
        text = std::mem::take(&mut left) + "\n";
    }
    for line in lines {
        text += &format!("{:<DESCRIPTION_COLUMN$}{line}\n", std::mem::take(&mut left));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_break_between_words() {
        for (text, width, expected) in [
            ("one two three", 7, &["one two", "three"][..]),
            ("one\n  two", 80, &["one two"]),
            ("é é é", 3, &["é é", "é"]),
            ("a https://example.com b", 5, &["a", "https://example.com", "b"]),
            ("Log level [default: info]", 20, &["Log level", "[default: info]"]),
            (" ", 5, &[]),
        ] {
            assert_eq!(wrap(text, width), expected, "{text:?}");
        }
    }

    #[test]
    fn a_long_flag_has_its_description_on_the_next_line() {
        assert_eq!(flag("-ui", "Serve the UI"), "  -ui                         Serve the UI\n");
        assert_eq!(
            flag("-enable-local-script-checks", "Allow scripts"),
            "  -enable-local-script-checks\n                              Allow scripts\n"
        );
    }
}
