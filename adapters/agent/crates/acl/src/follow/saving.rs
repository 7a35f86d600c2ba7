//! Keeps the cached tokens in the data directory, so that lookups survive a restart without any server.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::mem::discriminant;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use thiserror::Error;
use tidings_agent_access::Gate;
use tidings_agent_access::cache::Version;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::{env, files};
use tokio::time::timeout;

use super::saved::{BYTES_MAX, Owner, Position, Saved, Unusable};
use crate::call::Shared;
use crate::compile::Compiler;

const FILE: &str = "token-cache";
/// The pause after a write. A revocation ends it.
const PAUSE: Duration = Duration::from_secs(1);
/// Seconds after which the file is written again if only the store's index has changed, and if nothing has.
const INDEX_INTERVAL: u64 = 60;
const REFRESH_INTERVAL: u64 = 3600;

fn is_enabled(gate: &Gate) -> bool {
    gate.has_api() && !gate.options().denies_when_down
}

fn owner(shared: &Shared) -> Owner {
    let agent = shared.store.context();
    let config = agent.catalog.node().config();
    Owner {
        node_id: config.registry.node.as_ref().map(|it| it.id.to_string()).unwrap_or_default(),
        datacenter: agent.datacenter.clone(),
        cluster: config.security.label.clone(),
    }
}

/// Fills the cache from the file, if there is a usable one.
pub(super) async fn restore(shared: &Shared, compiler: &mut Compiler) -> Option<Position> {
    let gate = &shared.store.context().gate;
    let path =
        shared.data_dir.as_ref().map(|dir| dir.join(FILE)).filter(|it| is_enabled(gate) && it.exists())?;
    let file = path.clone();
    let text = env::spawn_blocking(|| io::read_to_string(File::open(file)?.take(2 * BYTES_MAX as u64)))
        .await
        .ok()?;
    let result = bulk::run_now_if(true, || {
        let saved = Saved::decode(&text?).ok_or(Unusable::Damaged)?;
        let position = saved.position.clone();
        if saved.owner != owner(shared) || position.store.is_some() && shared.store.uses_etcd() {
            return Err(Unusable::Foreign);
        }
        if position.allows_by_default && !gate.options().allows_by_default {
            return Err(Unusable::DefaultPolicy);
        }
        position.check(None)?;
        gate.cache().restore(saved.into_contents(compiler).ok_or(Unusable::Damaged)?);
        Ok(position)
    });
    let warn = |why: &Unusable| {
        gate.log()
            .warn("access", format_args!("Ignoring the saved tokens in {}, because {why}", path.display()))
    };
    result.inspect_err(warn).ok()
}

#[derive(Debug, Error)]
enum SaveError {
    #[error("Cannot save the cached tokens, so a restart needs the store: {0}")]
    Write(FileError),
    #[error("Delete the saved tokens before a restart, because they may include revoked ones: {0}")]
    Remove(FileError),
}

fn remove(path: &Path) -> Result<(), SaveError> {
    match fs::remove_file(path) {
        Ok(()) => files::sync_directory(path),
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(SaveError::Remove(FileError::new("remove", path, error))),
    }
    Ok(())
}

/// Changes that concern other agents' tokens are saved lazily, because every agent would sync its disk for each of them.
fn is_outdated((old_version, old): &(Version, Position), (version, new): &(Version, Position)) -> bool {
    let (age, has_moved) = (new.seen_at.abs_diff(old.seen_at), new.index != old.index);
    version.changes != old_version.changes
        || new.store != old.store
        || has_moved && (version.rejections != old_version.rejections || age >= INDEX_INTERVAL)
        || age >= REFRESH_INTERVAL
}

/// Runs until it is aborted. No request waits for it.
pub(super) async fn run(shared: &Shared, position: &Mutex<Position>) {
    let Some(path) = shared.data_dir.as_ref().map(|dir| dir.join(FILE)) else { return };
    let gate = &shared.store.context().gate;
    let mut versions = gate.cache().versions();
    let mut written = path.exists().then(|| (Version::default(), lock(position).clone()));
    let mut failure = None;
    while versions.changed().await.is_ok() {
        let current = (*versions.borrow_and_update(), lock(position).clone());
        let (path, rejections, is_failing) = (path.clone(), current.0.rejections, failure.is_some());
        let work = if !is_enabled(gate) {
            if written.take().is_none() && !is_failing {
                continue;
            }
            env::spawn_blocking(move || remove(&path))
        } else if current.1.seen_at > 0
            && (is_failing || written.as_ref().is_none_or(|it| is_outdated(it, &current)))
        {
            let (owner, position, contents) = (owner(shared), current.1.clone(), gate.cache().contents());
            written = Some(current);
            env::spawn_blocking(move || {
                // The old file may have a token that has been revoked.
                files::replace_now(&path, &Saved::encode(owner, position, contents))
                    .or_else(|error| remove(&path).and(Err(SaveError::Write(error))))
            })
        } else {
            continue;
        };
        let error = work.await.ok().and_then(Result::err);
        match error.as_ref().filter(|it| failure != Some(discriminant(*it))) {
            Some(error @ SaveError::Write(_)) => gate.log().warn("access", format_args!("{error}")),
            Some(error) => gate.log().error("access", format_args!("{error}")),
            None => {}
        }
        failure = error.as_ref().map(discriminant);
        let _ = timeout(PAUSE, versions.wait_for(|it| it.rejections != rejections)).await;
        if failure.is_none() {
            versions.mark_changed();
        }
    }
}
