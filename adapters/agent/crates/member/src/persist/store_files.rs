//! What kind of store a data directory holds, and under which IDs it has been known.

use std::fs;
use std::io::{self, Read as _};
use std::path::Path;

use tidings_agent_runtime::util::errors::FileError;
use tidings_replica::{File, check_formats, is_replica_file};

use super::error::DataError;

/// The file with the ID of a recovered store, followed by the IDs of its predecessors, one on each line.
pub(super) const PREDECESSORS: &str = "store-predecessors";
/// The start of a file that tells its format.
const HEAD_BYTES: u64 = 8 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holds {
    Nothing,
    SingleStore,
    Replica,
}

/// Checks that a directory can be used by a replica, or else for a single store.
///
/// # Errors
/// It cannot, or its files are unreadable.
pub fn check(dir: &Path, is_replica: bool) -> Result<Holds, DataError> {
    let (store, log) = (head(dir, File::Store)?, head(dir, File::Log)?);
    let holds = match store.is_empty() {
        true => Holds::Nothing,
        false if is_replica_file(&store) => Holds::Replica,
        false => Holds::SingleStore,
    };
    match is_replica {
        false if holds == Holds::Replica => Err(DataError::Replica(dir.to_owned())),
        false => Ok(holds),
        true => match check_formats(&store, &log) {
            Ok(()) => Ok(holds),
            Err(reason) => {
                Err(DataError::UnusableReplica { path: dir.to_owned(), reason: reason.to_string() })
            }
        },
    }
}

/// Empty if the file does not exist.
fn head(dir: &Path, file: File) -> Result<Vec<u8>, FileError> {
    let (path, mut head) = (dir.join(file.name()), Vec::new());
    match fs::File::open(&path).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(FileError::new("open", path, error)),
        _ => Ok(head),
    }
}

/// The predecessors of the single store with this ID, newest first. A file about another store is left over from it.
pub(super) fn predecessors(dir: &Path, id: &str) -> Vec<String> {
    let text = fs::read_to_string(dir.join(PREDECESSORS)).unwrap_or_default();
    let mut ids = text.lines().filter(|line| line.len() == id.len());
    if ids.next() == Some(id) { ids.take(8).map(str::to_owned).collect() } else { Vec::new() }
}
