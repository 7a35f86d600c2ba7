//! Persists this agent's apps across restarts.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use tidings_agent_runtime::files;
use tidings_agent_runtime::util::errors::FileError;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::app::{App, Owner};
use super::apps::Apps;

/// An element of the file's list. `A` is an [`App`] or a reference to one.
#[derive(Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct Saved<A = App> {
    #[serde(flatten)]
    pub(super) app: A,
    /// Version 0.2.0 and earlier neither write nor read this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) owner: Option<Owner>,
}

#[derive(Debug, Default)]
pub(super) struct AppFile {
    path: OnceLock<PathBuf>,
    /// Changes so far.
    changes: AtomicU64,
    /// How many of them are on disk. One write at a time.
    written: Mutex<u64>,
}

impl AppFile {
    /// Sets the file's path, and returns the previous run's apps.
    ///
    /// # Errors
    /// The file is unreadable. It stays for inspection until the next change.
    pub(super) fn open(&self, path: PathBuf) -> Result<Vec<Saved>, FileError> {
        let found = read(&path);
        // It is opened once.
        let _ = self.path.set(path);
        found
    }

    /// Writes the current apps durably. Concurrent changes share a write.
    ///
    /// # Errors
    /// They could not be written.
    pub(super) async fn write(&self, apps: &Apps) -> Result<(), FileError> {
        let Some(path) = self.path.get() else { return Ok(()) };
        let change = self.changes.fetch_add(1, Ordering::Relaxed) + 1;
        let mut written = self.written.lock().await;
        if *written >= change {
            return Ok(());
        }
        let so_far = self.changes.load(Ordering::Relaxed);
        let apps: Vec<_> = apps.list(Instant::now());
        let apps: Vec<Saved<&App>> =
            apps.iter().map(|(app, owner)| Saved { app: &**app, owner: owner.clone() }).collect();
        // Serialising strings cannot fail.
        let text = serde_json::to_string(&apps).unwrap_or_default();
        files::replace(path.clone(), text).await?;
        *written = so_far;
        Ok(())
    }
}

fn read(path: &Path) -> Result<Vec<Saved>, FileError> {
    let failed = |error| FileError::new("open", path, error);
    match std::fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| failed(error.into())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(failed(error)),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn what_is_written_is_there_at_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("apps.json");
        let (file, apps) = (AppFile::default(), Apps::default());
        file.write(&apps).await.unwrap();
        assert_eq!(file.open(path.clone()).unwrap(), []);
        let app = App { addr: "a".into(), providers: vec!["x".into()], consumers: vec!["y".into()] };
        let owner =
            Some(Owner { token: "anonymous".into(), address: Some([192, 0, 2, 1].into()), read_only: true });
        apps.put(Arc::new(app.clone()), owner.clone(), Instant::now() + Duration::from_secs(60), 0);
        let (first, second) = tokio::join!(file.write(&apps), file.write(&apps));
        first.and(second).unwrap();
        assert_eq!(AppFile::default().open(path.clone()).unwrap(), [Saved { app: app.clone(), owner }]);
        std::fs::write(&path, r#"[{"addr":"a","providers":["x"],"consumers":["y"]}]"#).unwrap();
        assert_eq!(AppFile::default().open(path.clone()).unwrap(), [Saved { app, owner: None }]);
        std::fs::write(&path, "[{").unwrap();
        assert!(AppFile::default().open(path).is_err());
    }
}
