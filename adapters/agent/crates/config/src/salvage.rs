//! Recovers files that the agent writes itself after damage by a crash, a full disk or an editor. The readable part is
//! used, and the damaged file is saved with the suffix `.damaged`.

use std::fmt;
use std::path::Path;

use serde::de::{Deserializer as _, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use tidings_agent_runtime::files;
use tidings_agent_runtime::util::text;

use super::input::file;

/// A file's content, with a report of any damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileContent<T> {
    pub(super) value: T,
    /// The damage, and how much was recovered; `None`: the file is intact.
    pub(super) damage: Option<String>,
}

impl<T> FileContent<T> {
    pub(super) const fn intact(value: T) -> FileContent<T> {
        FileContent { value, damage: None }
    }

    /// Backs up a damaged file and replaces it with the recovered content. Returns the line to log.
    pub(super) fn set_aside(&self, path: &Path, used: &str) -> Option<String> {
        let damage = self.damage.as_ref()?;
        let backup = files::set_aside(path).and_then(|backup| {
            files::replace_now(path, used.as_bytes())?;
            Ok(backup)
        });
        Some(match backup {
            Ok(backup) => {
                format!("{}: {damage}; the original file was saved as {}", path.display(), backup.display())
            }
            Err(error) => format!("{}: {damage}; could not repair the file: {error}", path.display()),
        })
    }
}

/// A file's text, decoded lossily if necessary, and the encoding error in that case.
///
/// # Errors
/// It cannot be read.
pub(super) fn text_of(path: &Path) -> Result<(String, Option<String>), String> {
    file::read_text(path).map(|text| (text, None)).or_else(|reason| match file::read_bytes(path) {
        Ok(bytes) => Ok((text::decode_lossy(&bytes).into_owned(), Some(reason))),
        Err(_) => Err(reason),
    })
}

/// Whether a crash or a full disk may be the cause: the text is truncated or contains zeros. Other faults are typing
/// errors, which the user can fix.
pub(super) fn is_damage(text: &str, error: &serde_json::Error) -> bool {
    error.is_eof() || text.contains('\0')
}

/// The strings of a JSON list or object, with their keys, up to the damage.
pub(super) fn texts(text: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    // The caller already has the error.
    let _ = serde_json::Deserializer::from_str(text).deserialize_any(Texts(&mut found));
    found
}

struct Texts<'a>(&'a mut Vec<(String, String)>);

impl Texts<'_> {
    fn put(&mut self, name: String, value: Value) {
        if let Value::String(text) = value {
            self.0.push((name, text));
        }
    }
}

impl<'de> Visitor<'de> for Texts<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or an object")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<(), A::Error> {
        while let Some(item) = items.next_element()? {
            self.put(String::new(), item);
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<(), A::Error> {
        while let Some((name, value)) = entries.next_entry()? {
            self.put(name, value);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_stands_before_the_damage_is_found() {
        let found = |text| texts(text).into_iter().map(|(name, text)| name + "=" + &text).collect::<Vec<_>>();
        assert_eq!(found(r#"{"a": "1", "n": 2, "b": "2", "c": "3"#), ["a=1", "b=2"]);
        assert_eq!(found("[\"x\", \"y\",\0\0\0"), ["=x", "=y"]);
        assert_eq!(found("\0\0\0\0"), [""; 0]);
        assert_eq!(found(""), [""; 0]);
    }
}
