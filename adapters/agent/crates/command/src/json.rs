//! JSON as Go's encoder indents and escapes it.

use serde::Serialize;

/// Renders a value with an indent of two spaces.
pub fn render(value: &impl Serialize) -> String {
    let text = serde_json::to_string_pretty(value).expect("maps have text keys and nothing else can fail");
    // These occur only in strings; Go escapes them so that JSON can be embedded in HTML.
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                escaped.push_str(&format!("\\u{:04x}", u32::from(c)));
            }
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_escaped_as_go_does() {
        assert_eq!(render(&["a<b>&\u{2028}\"\n"]), "[\n  \"a\\u003cb\\u003e\\u0026\\u2028\\\"\\n\"\n]");
        assert_eq!(render(&std::collections::BTreeMap::<String, u8>::new()), "{}");
    }
}
