//! Tags as arguments: `key=value`.

use std::collections::BTreeMap;

use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_runtime::util::text;

/// Like [`pairs`], for patterns that must all match.
pub(crate) fn patterns(texts: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    collect(texts, "tag", "; to match any of several values, use a single pattern: -tag='KEY=(A|B)'")
}

/// Splits each text at its first `=`. Fails if there is none, or a key has two values; `what` names the pairs.
pub(crate) fn pairs(what: &str, texts: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    collect(texts, what, "")
}

/// Warns of an invalid pattern. Serf's commands send it anyway, and its agents report no reason.
pub(crate) fn warn_of_pattern(terminal: &mut Terminal<'_>, flag: &str, pattern: &str) {
    if let Err(error) = text::check_expression(pattern) {
        terminal.warn(format_args!("{flag}{error}"));
    }
}

pub(crate) fn warn_of_patterns(terminal: &mut Terminal<'_>, tags: &BTreeMap<String, String>) {
    for (key, pattern) in tags {
        warn_of_pattern(terminal, &format!("-tag={key}="), pattern);
    }
}

fn collect(texts: &[String], what: &str, advice: &str) -> Result<BTreeMap<String, String>, Failure> {
    let mut pairs = BTreeMap::new();
    for text in texts {
        let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or_else(|| {
            let error = format!("Error: Invalid {what}: '{text}'");
            if what == "tag" {
                Failure::Hinted(error, "a tag has the form KEY=VALUE, as in role=web")
            } else {
                Failure::Line(format!("{error}: it must be KEY=VALUE"))
            }
        })?;
        if pairs.insert(key.to_owned(), value.to_owned()).is_some_and(|before| before != value) {
            return Err(Failure::Line(format!("Error: Invalid {what}: '{key}' is given twice{advice}")));
        }
    }
    Ok(pairs)
}
