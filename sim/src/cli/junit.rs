//! JUnit XML output, with one test case per seed.

use std::fmt::Write as _;

use crate::run::Outcome;
use crate::util::xml::escape;

/// The outcomes as a test suite named after the script. Each error of `--strict` is one more failed test case.
pub(super) fn write(suite: &str, outcomes: &[Outcome], errors: &[String]) -> String {
    let failures = outcomes.iter().filter(|outcome| outcome.violation.is_some()).count() + errors.len();
    let time: f64 = outcomes.iter().map(|outcome| outcome.wall_time.as_secs_f64()).sum();
    let mut xml = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    // Writing to a string cannot fail.
    let _ = writeln!(
        xml,
        "<testsuite name=\"{}\" tests=\"{}\" failures=\"{failures}\" time=\"{time:.3}\">",
        attribute(suite),
        outcomes.len() + errors.len()
    );
    let build = crate::build::id();
    let _ = writeln!(xml, "  <properties><property name=\"build\" value=\"{build}\"/></properties>");
    for outcome in outcomes {
        let seconds = outcome.wall_time.as_secs_f64();
        let _ = write!(xml, "  <testcase name=\"seed {}\" time=\"{seconds:.3}\"", outcome.seed);
        let _ = match &outcome.violation {
            None => writeln!(xml, "/>"),
            Some(found) => writeln!(
                xml,
                "><failure type=\"{}\" message=\"{}\">{}</failure></testcase>",
                attribute(&found.invariant),
                attribute(&found.to_string()),
                escape(&outcome.packets.join("\n"))
            ),
        };
    }
    for (number, error) in (1..).zip(errors) {
        let _ = writeln!(
            xml,
            "  <testcase name=\"strict {number}\"><failure type=\"strict\" message=\"{}\"/></testcase>",
            attribute(error)
        );
    }
    xml.push_str("</testsuite>\n");
    xml
}

/// Escapes an attribute value. Parsers preserve newlines only as character references.
fn attribute(text: &str) -> String {
    escape(text).replace('\n', "&#10;")
}

#[cfg(test)]
mod tests {
    use super::attribute;

    #[test]
    fn an_attribute_keeps_its_lines() {
        assert_eq!(attribute("a<b>&\"c\"\n\u{7}"), "a&lt;b&gt;&amp;&quot;c&quot;&#10;\u{fffd}");
    }
}
