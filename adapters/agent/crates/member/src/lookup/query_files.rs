//! Prepared queries on disk.
//!
//! `queries.json` and `shared-queries.json` each hold a JSON list of queries. Rewriting a long list for every change
//! would be slow, so changes to a long `shared-queries.json` are appended to `shared-queries.log`, one JSON object per
//! line. The log's first line is the hash of the list that it applies to. That makes the log obsolete as soon as the
//! list is replaced, even by an earlier release that does not know about the log.

use std::fs;
use std::path::{Path, PathBuf};

use ring::digest::{SHA256, digest};
use serde_json::Value;
use tidings_agent_runtime::files::{self, write_in_background};
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_web::response;

use super::query_set::{Changes, QuerySet};

/// A list of up to this many bytes is rewritten for each change, which takes no longer than syncing an append.
const SHORT_LIST_BYTES: usize = 64 << 10;

/// Parses the queries one by one, so that a query that was edited by hand cannot hide the others.
pub(super) fn parse_list(json: &[u8]) -> QuerySet {
    let list = serde_json::from_slice::<Vec<Value>>(json).unwrap_or_default();
    list.into_iter().filter_map(|query| serde_json::from_value(query).ok()).collect()
}

pub(super) fn encode_list(queries: &QuerySet) -> Vec<u8> {
    response::written(&queries.iter().collect::<Vec<_>>()).into()
}

fn log_header(list: &[u8]) -> Vec<u8> {
    let hash: String = digest(&SHA256, list).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{hash}\n").into_bytes()
}

/// `shared-queries.json` and its log.
pub(super) struct SharedFiles {
    list: PathBuf,
    /// Bytes that may still be appended. The log grows no larger than the list, which bounds the amortized cost of a
    /// change. Zero if the log is missing, obsolete or incomplete.
    log_room: usize,
}

impl SharedFiles {
    /// Reads the list, and replays its log up to the first incomplete line.
    pub(super) fn open(list: PathBuf) -> (SharedFiles, QuerySet) {
        let json = fs::read(&list).unwrap_or_default();
        let mut queries = parse_list(&json);
        let log = fs::read(list.with_extension("log")).unwrap_or_default();
        let is_intact = log.strip_prefix(&*log_header(&json)).is_some_and(|lines| {
            lines.split_inclusive(|byte| *byte == b'\n').all(|line| {
                let changes = line.strip_suffix(b"\n").and_then(|line| serde_json::from_slice(line).ok());
                changes.map(|changes| queries.apply(changes)).is_some()
            })
        });
        let log_room = if is_intact { json.len().saturating_sub(log.len()) } else { 0 };
        (SharedFiles { list, log_room }, queries)
    }

    /// Saves changes. `encode_all` encodes the list after the changes, and is called only if the list is rewritten.
    ///
    /// # Errors
    /// An I/O error. The next call rewrites the list.
    pub(super) async fn save(
        &mut self,
        changes: &Changes,
        encode_all: impl FnOnce() -> Vec<u8>,
    ) -> Result<(), FileError> {
        let line = [&response::written(changes)[..], b"\n"].concat();
        // Stays zero if the write fails or is canceled.
        if let Some(room) = std::mem::take(&mut self.log_room).checked_sub(line.len()) {
            let append = move |path: &Path| {
                let appended = files::open_for_append(path)?.append(&line, true);
                appended.map_err(|error| FileError::new("write", path, error.source))
            };
            if write_in_background(self.list.with_extension("log"), append).await.is_ok() {
                self.log_room = room;
                return Ok(());
            }
        }
        let json = encode_all();
        let room = if json.len() > SHORT_LIST_BYTES { json.len() } else { 0 };
        let rewrite = move |list: &Path| {
            files::replace_now(list, &json)?;
            let log = list.with_extension("log");
            // An existing log is always reset, because a later list could have the same hash again.
            if room > 0 || log.exists() { files::replace_now(&log, &log_header(&json)) } else { Ok(()) }
        };
        write_in_background(self.list.clone(), rewrite).await?;
        self.log_room = room;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lookup::query::PreparedQuery;
    use crate::lookup::query_set::by_id;

    fn query(id: usize, name: &str) -> PreparedQuery {
        PreparedQuery { id: id.to_string(), name: name.into(), ..PreparedQuery::default() }
    }

    /// Opens the files, and saves a change.
    async fn save(list: &Path, changes: Changes) {
        let (mut files, mut queries) = SharedFiles::open(list.to_owned());
        queries.apply(changes.clone());
        files.save(&changes, || encode_list(&queries)).await.unwrap();
    }

    #[tokio::test]
    async fn changes_to_a_long_list_are_logged_and_replayed() {
        let dir = tempfile::tempdir().unwrap();
        let (list, log) = (dir.path().join("shared-queries.json"), dir.path().join("shared-queries.log"));
        let name_of = |id| SharedFiles::open(list.clone()).1.get(id).map(|query| query.name.clone());
        save(&list, by_id((0..300).map(|id| query(id, "old")))).await;
        let before = fs::read(&list).unwrap();
        save(&list, by_id([query(1, "new")])).await;
        save(&list, Changes::from([("2".to_owned(), None)])).await;
        assert!(fs::read(&list).unwrap() == before && fs::read(&log).unwrap().len() < 1000);
        assert_eq!(["0", "1", "2"].map(name_of), [Some("old".into()), Some("new".into()), None]);

        // A crash leaves half a line. Later changes must not be appended behind it.
        fs::write(&log, [&fs::read(&log).unwrap()[..], b"{\"0\":nu"].concat()).unwrap();
        save(&list, by_id([query(3, "new")])).await;
        assert_eq!(["0", "1", "3"].map(name_of), ["old", "new", "new"].map(|name| Some(name.into())));

        // An earlier release replaces the list, and leaves the log alone.
        save(&list, by_id([query(1, "logged")])).await;
        fs::write(&list, r#"[{"ID": "1", "Name": "replaced"}]"#).unwrap();
        assert_eq!(["0", "1"].map(name_of), [None, Some("replaced".into())]);
    }
}
