//! Parses integers and booleans as Go does, with Go's error messages.

use tidings_agent_runtime::util::go;
use tidings_agent_runtime::util::quote::Quoted;

/// Parses an integer.
///
/// # Errors
/// Go's message for the invalid input.
pub(super) fn number(text: &str) -> Result<i64, String> {
    go::parse_int(text).map_err(|error| format!("strconv.ParseInt: parsing {}: {error}", Quoted(text)))
}

/// Reads true or false.
///
/// # Errors
/// Go's message for the invalid input.
pub(super) fn boolean(text: &str) -> Result<bool, String> {
    go::parse_bool(text).ok_or_else(|| format!("strconv.ParseBool: parsing {}: invalid syntax", Quoted(text)))
}

#[cfg(test)]
mod tests {
    use super::{boolean, number};

    #[test]
    fn errors_are_worded_as_in_go() {
        let error = |function: &str, text: &str, reason: &str| {
            format!("strconv.{function}: parsing {text:?}: {reason}")
        };
        assert_eq!(number("0x1f41"), Ok(8_001));
        assert_eq!(number("1.5"), Err(error("ParseInt", "1.5", "invalid syntax")));
        let much = "9223372036854775808";
        assert_eq!(number(much), Err(error("ParseInt", much, "value out of range")));
        assert_eq!(boolean("T"), Ok(true));
        assert_eq!(boolean("yes"), Err(error("ParseBool", "yes", "invalid syntax")));
    }
}
