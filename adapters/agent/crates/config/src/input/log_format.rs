//! Finds `log_json` in arguments and files that may be invalid, so that the error about them has the requested format.

use std::path::PathBuf;

use tidings_agent_runtime::util::flag_syntax::{self, Argument};
use tidings_agent_runtime::util::go;

use super::flags::Flags;
use super::sources::{self, Source};

/// The arguments that decide the log format.
#[derive(Default)]
pub struct LogFormatArguments {
    has_json_flag: bool,
    sources: Vec<Source>,
}

impl LogFormatArguments {
    /// Scans the arguments after `agent`, and skips the invalid ones.
    pub fn scan<S: AsRef<str>>(words: impl IntoIterator<Item = S>) -> Self {
        let (mut found, known) = (Self::default(), Flags::all());
        let mut words = words.into_iter();
        while let Some(word) = words.next() {
            let find =
                |name: &str| known.iter().find(|it| it.name == name).map(|it| (it.name, it.value.is_empty()));
            let next = || words.next().map(|value| value.as_ref().to_owned());
            match flag_syntax::read(word.as_ref(), find, next) {
                Ok(Argument::Flag("log-json", value)) => {
                    found.has_json_flag = value.is_none_or(|value| go::parse_bool(&value) == Some(true));
                }
                Ok(Argument::Flag("config-file", Some(path))) => {
                    found.sources.push(Source::File(PathBuf::from(path)))
                }
                Ok(Argument::Flag("config-dir", Some(path))) => {
                    found.sources.push(Source::Dir(PathBuf::from(path)))
                }
                _ => {}
            }
        }
        found
    }

    pub const fn has_json_flag(&self) -> bool {
        self.has_json_flag
    }

    /// Reads the configuration files, and returns whether one of them sets `log_json`.
    pub fn files_ask_for_json(&self) -> bool {
        sources::is_enabled(&self.sources, "log_json")
    }
}
