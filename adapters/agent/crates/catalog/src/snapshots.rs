//! Updates the catalog without making its readers wait, or waiting for them.

use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::mutex::lock;
use tidings_core::registry::RegistryView;
use tidings_core::registry::catalog::{Catalog, Changes};
use tidings_core::{Status, View};
use tidings_tokio::Handle;

/// An update of more records is large.
const INLINE_RECORDS_MAX: usize = 64;

type Views = Arc<(Arc<View>, Arc<RegistryView>)>;

pub(super) struct Snapshots {
    catalog: RwLock<Catalog>,
    /// A clone for all readers, made on demand. Without one, an update can change the catalog in place.
    latest: Mutex<Option<Arc<Catalog>>>,
    /// What the catalog reflects. Held during an update.
    source: Mutex<Views>,
}

impl Snapshots {
    pub(super) fn new(catalog: Catalog) -> Snapshots {
        Snapshots { catalog: RwLock::new(catalog), latest: Mutex::default(), source: Mutex::default() }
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

    /// Applies the node's current state, and returns the changes. `None`: the update is large, which was not allowed.
    pub(super) fn update(&self, node: &Handle, allows_large: bool) -> Option<Changes> {
        let (mut source, views) = (lock(&self.source), node.views());
        let (view, registry) = &*views;
        let is_leaving =
            || view.local().is_some_and(|own| matches!(own.status(), Status::Leaving | Status::Left));
        if Arc::ptr_eq(&source, &views) || is_leaving() {
            return Some(Changes::default());
        }
        let changes = if is_large(&source, &views) {
            let old = allows_large.then(|| self.latest())?;
            let mut catalog = Catalog::clone(&old);
            let changes = catalog.update(view, registry.records());
            *self.write() = catalog;
            changes
        } else {
            self.write().update(view, registry.records())
        };
        *source = views;
        Some(changes)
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
