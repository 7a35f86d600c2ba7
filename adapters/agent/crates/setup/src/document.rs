//! The envelope of the files that `init` and `setup` read back: JSON with a kind, a format version and a checksum.
//!
//! The checksum covers the compact JSON of the content, with its fields in the order of their declaration. A change of
//! encoding, indentation or line endings therefore does no harm. It detects damage, but is no signature.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tidings_agent_runtime::util::errors::reason;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_runtime::util::text;

use crate::damage;
use crate::files::digest;

/// The latest version. Any change to a document's fields needs a new one.
const FORMAT: u64 = 2;
const BYTES_MAX: u64 = 256 << 10;

/// None of these quotes the content, which has secrets.
#[derive(Debug, Error)]
pub(crate) enum DocumentError {
    #[error("{}", reason(.0))]
    Io(#[from] io::Error),
    #[error("it is larger than {} KiB, so it is not a {kind}", BYTES_MAX >> 10)]
    TooLarge { kind: &'static str },
    #[error("it is not a {0}")]
    Foreign(&'static str),
    #[error("it is not a {0}: {1}")]
    ForeignBecause(&'static str, String),
    #[error(
        "it has format version {0}, but this release supports only versions 1 to {FORMAT}. Upgrade Tidings"
    )]
    Format(u64),
    #[error("it is damaged or incomplete (line {0}). Use an intact copy")]
    Syntax(usize),
    #[error("it is damaged (line {0}): {1}")]
    SyntaxBecause(usize, String),
    #[error("its checksum does not match, so it is damaged or was edited. Use an intact copy")]
    Checksum,
    #[error("it contains the unexpected path {}", Quoted(.0))]
    Path(String),
    #[error("its field '{0}' is invalid")]
    Field(&'static str),
}

impl DocumentError {
    /// Takes the names of fields, each with whether the field is valid.
    pub(crate) fn check_fields(fields: &[(&'static str, bool)]) -> Result<(), DocumentError> {
        fields
            .iter()
            .find(|(_, is_valid)| !is_valid)
            .map_or(Ok(()), |(name, _)| Err(DocumentError::Field(name)))
    }
}

#[derive(Deserialize)]
struct Kind {
    #[serde(default)]
    kind: String,
}

#[derive(Deserialize)]
struct Format {
    #[serde(default)]
    format: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Envelope<T> {
    kind: String,
    format: u64,
    sha256: String,
    content: T,
}

pub(crate) trait Document: Serialize + DeserializeOwned {
    const KIND: &'static str;

    fn validate(&self) -> Result<(), DocumentError>;

    /// All fields of format 2 come with a history. A document without one is written exactly as 0.6.0 wrote it.
    fn has_history(&self) -> bool;

    fn checksum(&self) -> String {
        digest(&serde_json::to_string(self).expect("all keys are strings"))
    }

    fn render(&self) -> String {
        let format = if self.has_history() { FORMAT } else { 1 };
        let envelope =
            Envelope { kind: Self::KIND.to_owned(), format, sha256: self.checksum(), content: self };
        serde_json::to_string_pretty(&envelope).expect("all keys are strings") + "\n"
    }

    fn read(source: &mut dyn Read) -> Result<Self, DocumentError> {
        let text = read_text(source, Self::KIND)?;
        let Envelope::<Self> { sha256, content, .. } = parse(&text)?;
        content.validate()?;
        if sha256 == content.checksum() { Ok(content) } else { Err(DocumentError::Checksum) }
    }

    /// `None` if the file does not exist.
    fn load(path: &Path) -> Result<Option<Self>, DocumentError> {
        match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            file => Self::read(&mut file?).map(Some),
        }
    }
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, DocumentError> {
    serde_json::from_str(text).map_err(|error| match damage::of_syntax(text, &error) {
        Some(cause) => DocumentError::SyntaxBecause(error.line(), cause),
        None => DocumentError::Syntax(error.line()),
    })
}

/// Reads a document of this kind, in a supported format.
fn read_text(source: &mut dyn Read, kind: &'static str) -> Result<String, DocumentError> {
    let mut bytes = Vec::new();
    if source.take(BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > BYTES_MAX {
        return Err(DocumentError::TooLarge { kind });
    }
    let text = text::decode_lossy(&bytes);
    let text = damage::undo_python_notation(text::trimmed(&text));
    let foreign = |cause: Option<String>| {
        cause.map_or(DocumentError::Foreign(kind), |cause| DocumentError::ForeignBecause(kind, cause))
    };
    if !text.starts_with('{') {
        return Err(foreign(damage::of_start(&text)));
    }
    let Kind { kind: found } = parse(&text)?;
    if found != kind {
        return Err(foreign(damage::of_kind(&found).map(str::to_owned)));
    }
    match parse(&text)? {
        Format { format: 1..=FORMAT } => Ok(text.into_owned()),
        Format { format } => Err(DocumentError::Format(format)),
    }
}
