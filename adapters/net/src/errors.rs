//! Errors of files and sockets, in the words that users of Serf and Consul know.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use thiserror::Error;

/// What went wrong with a file: `open tags.json: no such file or directory`.
#[derive(Debug, Error)]
#[error("{operation} {}: {}", path.display(), reason(source))]
pub struct FileError {
    /// What was tried: `open`, `write`, `mkdir` or `lock`.
    pub operation: &'static str,
    /// The file or directory.
    pub path: PathBuf,
    /// The OS error.
    pub source: io::Error,
}

impl FileError {
    /// The error of an operation on a file.
    pub fn new(operation: &'static str, path: impl Into<PathBuf>, source: io::Error) -> FileError {
        FileError { operation, path: path.into(), source }
    }
}

/// The reason alone, in lower case and without its number: `no such file or directory`.
#[must_use]
pub fn reason(error: &io::Error) -> String {
    // Windows has long, localized sentences for these.
    match error.raw_os_error().map(|_| error.kind()) {
        Some(io::ErrorKind::NotFound) => return "no such file or directory".into(),
        Some(io::ErrorKind::ConnectionRefused) => return "connection refused".into(),
        _ => {}
    }
    let text = error.to_string();
    let text = text.split(" (os error ").next().unwrap_or_default();
    let mut chars = text.chars();
    match chars.next() {
        Some(first) => first.to_lowercase().chain(chars).collect(),
        None => String::new(),
    }
}

/// Why a program did not start. If its interpreter is missing, the OS reports the program itself as not found.
#[must_use]
pub fn not_started(program: &Path, error: &io::Error) -> String {
    if error.kind() != io::ErrorKind::NotFound || !program.is_file() {
        return reason(error);
    }
    let mut start = [0; 256];
    let read = std::fs::File::open(program).and_then(|mut file| file.read(&mut start)).unwrap_or(0);
    let line = String::from_utf8_lossy(&start[..read]);
    // For the kernel a carriage return is part of the name.
    let name =
        |rest: &str| rest.trim_start_matches([' ', '\t']).split([' ', '\t', '\n']).next().map(str::to_owned);
    match line.strip_prefix("#!").and_then(name) {
        Some(interpreter) if interpreter.ends_with('\r') => {
            format!("its interpreter {interpreter:?} was not found: save the script with Unix line endings (LF)")
        }
        Some(interpreter) => format!("its interpreter {interpreter} was not found"),
        None => "the file exists, but its dynamic loader was not found: it was built for another system or C library"
            .to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_interpreter_is_named() {
        let dir = std::env::temp_dir().join(format!("tidings-errors-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let script = dir.join("script");
        std::fs::write(&script, "#!/no/such/shell -e\n").unwrap();
        let missing = io::Error::from_raw_os_error(2);
        assert_eq!(not_started(&script, &missing), "its interpreter /no/such/shell was not found");
        std::fs::write(&script, "#! /bin/sh\r\ntrue\r\n").unwrap();
        let text = not_started(&script, &missing);
        assert!(text.contains(r#""/bin/sh\r""#) && text.contains("line endings"), "{text}");
        assert_eq!(not_started(&dir.join("none"), &missing), "no such file or directory");
        std::fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn a_reason_has_neither_capital_nor_number() {
        assert_eq!(reason(&io::Error::from_raw_os_error(2)), "no such file or directory");
        assert_eq!(reason(&io::Error::other("Own words")), "own words");
    }
}
