//! Updates the catalog without making its readers wait, or waiting for them.

use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::Status;
use tidings_core::registry::catalog::{Catalog, Changes};
use tidings_tokio::Handle;

use crate::backlog::{Backlog, Views};

/// An update of more records is large.
const INLINE_RECORDS_MAX: usize = 64;

pub(super) struct Snapshots {
    catalog: RwLock<Catalog>,
    /// A clone for all readers, made on demand. Without one, an update can change the catalog in place.
    latest: Mutex<Option<Arc<Catalog>>>,
    /// What the catalog reflects. Held during an update.
    source: Mutex<Views>,
    pub(super) backlog: Mutex<Backlog>,
}

impl Snapshots {
    pub(super) fn new(catalog: Catalog) -> Snapshots {
        Snapshots {
            catalog: RwLock::new(catalog),
            latest: Mutex::default(),
            source: Mutex::default(),
            backlog: Mutex::default(),
        }
    }

    pub(super) fn read(&self) -> RwLockReadGuard<'_, Catalog> {
        self.catalog.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Catalog> {
        let catalog = self.catalog.write().unwrap_or_else(PoisonError::into_inner);
        *lock(&self.latest) = None;
        catalog
    }

    pub(super) fn latest(&self) -> Arc<Catalog> {
        if let Some(latest) = &*lock(&self.latest) {
            return Arc::clone(latest);
        }
        let catalog = self.read();
        Arc::clone(lock(&self.latest).get_or_insert_with(|| Arc::new(catalog.clone())))
    }

    /// Applies the deferred changes, and reports them to `wake`.
    pub(super) fn apply_backlog(&self, wake: impl Fn(&Changes)) {
        // The backlog is empty during a large update, so readers do not wait for one.
        if !lock(&self.backlog).is_empty() {
            self.drain(&mut lock(&self.source), wake);
        }
    }

    fn drain(&self, source: &mut Views, wake: impl Fn(&Changes)) {
        let Some((views, count)) = lock(&self.backlog).peek() else { return };
        let changes = self.write().update(&views.0, views.1.records());
        *source = views;
        lock(&self.backlog).remove(count);
        wake(&changes);
    }

    /// Applies the node's current state, and reports the changes to `wake`. Returns `false` if the update is large, which
    /// was not allowed.
    pub(super) fn update(&self, node: &Handle, allows_large: bool, wake: impl Fn(&Changes)) -> bool {
        let mut source = lock(&self.source);
        lock(&self.backlog).close();
        self.drain(&mut source, &wake);
        let views = node.views();
        let (view, registry) = &*views;
        let changes = if Arc::ptr_eq(&source, &views) {
            Changes::default()
        } else if view.local().is_some_and(|own| matches!(own.status(), Status::Leaving | Status::Left)) {
            return true;
        } else if !is_large(&source, &views) {
            self.write().update(view, registry.records())
        } else if allows_large {
            let old = self.latest();
            let mut catalog = Catalog::clone(&old);
            let changes = catalog.update(view, registry.records());
            *self.write() = catalog;
            changes
        } else {
            return false;
        };
        lock(&self.backlog).reopen(Arc::clone(&views));
        *source = views;
        drop(source);
        wake(&changes);
        true
    }
}

/// A change of a member, a node or a node's check concerns all instances on that node.
fn is_large(old: &Views, new: &Views) -> bool {
    let (before, after) = (old.1.records(), new.1.records());
    if before.len().max(after.len()) + new.0.len() <= bulk::ITEMS {
        return false;
    }
    if !Arc::ptr_eq(&old.0, &new.0) || before.len().abs_diff(after.len()) > INLINE_RECORDS_MAX {
        return true;
    }
    let (mut count, mut concerns_node) = (0, false);
    before.diff(after, |old, new| {
        count += 1;
        concerns_node |= new
            .or(old)
            .is_some_and(|it| it.node().is_some() || it.check().is_some_and(|it| it.service_id.is_empty()));
    });
    concerns_node || count > INLINE_RECORDS_MAX
}
