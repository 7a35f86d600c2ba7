//! Tags on the command line and in their file.

use std::collections::BTreeMap;
use std::path::Path;

use tidings_agent_runtime::files;
use tidings_agent_runtime::util::text;
use tidings_core::Tags;

use super::salvage::{self, FileContent};

/// Splits `key=value` at the first `=`; the key must not be empty.
pub(super) fn parse_tag(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err(format!("Invalid tag: '{text}'")),
    }
}

/// Recovers from an interrupted write, then reads the tags file.
///
/// # Errors
/// As for [`read_tags`].
pub(super) fn load_tags(path: &Path) -> Result<FileContent<BTreeMap<String, String>>, String> {
    files::restore(path, |text| decode(text).is_ok());
    read_tags(path)
}

/// Reads a tags file; a missing one holds no tags, and a damaged one those that can be read.
///
/// # Errors
/// The file is unreadable, or is not a JSON object of strings.
pub(super) fn read_tags(path: &Path) -> Result<FileContent<BTreeMap<String, String>>, String> {
    if !path.exists() {
        return Ok(FileContent::intact(BTreeMap::new()));
    }
    let (text, no_text) =
        salvage::text_of(path).map_err(|error| format!("Failed to read tags file: {error}"))?;
    let fault = match (decode(&text), no_text) {
        (Ok(tags), None) => return Ok(FileContent::intact(tags)),
        (Err(error), _) if error.is_data() => {
            return Err(format!("Failed to decode tags file {}: {error}", path.display()));
        }
        // Complete JSON in another encoding comes from an editor, not from a crash.
        (Ok(_), Some(no_text)) => {
            return Err(format!("Failed to decode tags file {}: {no_text}", path.display()));
        }
        (Err(_), Some(no_text)) => no_text,
        (Err(_), None) if text.trim().is_empty() => "it is empty".to_owned(),
        (Err(error), None) if !salvage::is_damage(&text, &error) => {
            let error = text::explained(&text, &error);
            return Err(format!("Failed to decode tags file {}: {error}", path.display()));
        }
        (Err(error), None) => error.to_string(),
    };
    let value: BTreeMap<String, String> =
        salvage::texts(&text).into_iter().filter(|(key, _)| !key.is_empty()).collect();
    let damage = Some(format!("the file is damaged: {fault}; {} of its tags can be recovered", value.len()));
    Ok(FileContent { value, damage })
}

fn decode(text: &str) -> serde_json::Result<BTreeMap<String, String>> {
    // The first pass finds duplicate keys; the second reports the line of a value that is not a string.
    text::json(text)?;
    serde_json::from_str(text)
}

/// The text of a tags file.
#[must_use]
pub fn render_tags<'a>(tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let tags: BTreeMap<&str, &str> = tags.into_iter().collect();
    serde_json::to_string_pretty(&tags).expect("texts are always JSON")
}

pub(super) fn to_core(tags: &BTreeMap<String, String>) -> Tags {
    let mut out = Tags::new();
    for (key, value) in tags {
        out.insert(key, value);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_needs_a_key_but_no_value() {
        assert_eq!(parse_tag("a=b=c"), Ok(("a".into(), "b=c".into())));
        assert_eq!(parse_tag("a="), Ok(("a".into(), String::new())));
        assert_eq!(parse_tag("zzz"), Err("Invalid tag: 'zzz'".into()));
        assert_eq!(parse_tag("=x"), Err("Invalid tag: '=x'".into()));
    }

    #[test]
    fn a_tags_file_is_written_as_serf_writes_it_and_read_back() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tags.json");
        assert_eq!(load_tags(&path), Ok(FileContent::intact(BTreeMap::new())), "it may be missing");
        let text = render_tags([("b", "2"), ("a", "1")]);
        assert_eq!(text, "{\n  \"a\": \"1\",\n  \"b\": \"2\"\n}");
        std::fs::write(&path, text).unwrap();
        let tags = load_tags(&path).unwrap().value;
        assert_eq!(tags.len(), 2);
        assert_eq!(tags["b"], "2");
    }

    #[test]
    fn of_a_damaged_tags_file_the_tags_that_are_left_are_used() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tags.json");
        for (text, expected) in [
            (&b"{\"a\": \"1\", \"b\": \"2"[..], Ok(1)),
            (b"{\"a\": \"1\", \"b\": \"\xff\"}", Err(())),
            (b"\0\0\0\0\0\0", Ok(0)),
            (b"", Ok(0)),
            (b"{\"tags\": {\"a\": \"1\"}}", Err(())),
            (b"// ours\n{\"a\": \"1\"}", Err(())),
            (b"{\"a\": \"1\" \"b\": \"2\"}", Err(())),
            (b"[\"a\"]", Err(())),
        ] {
            std::fs::write(&path, text).unwrap();
            let loaded = read_tags(&path);
            let is_damaged = loaded.as_ref().is_ok_and(|loaded| loaded.damage.is_some());
            assert_eq!(loaded.map(|loaded| loaded.value.len()).map_err(drop), expected, "{text:?}");
            assert_eq!(is_damaged, expected.is_ok(), "{text:?}");
        }
    }

    #[test]
    fn what_an_editor_got_wrong_is_refused_with_its_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tags.json");
        for bytes in [&b"{\n\"zone\": \"s\xfcd\"}"[..], b"{\n\"rack\": 7}"] {
            std::fs::write(&path, bytes).unwrap();
            let error = read_tags(&path).unwrap_err();
            assert!(error.contains("line 2"), "{error}");
        }
    }
}
