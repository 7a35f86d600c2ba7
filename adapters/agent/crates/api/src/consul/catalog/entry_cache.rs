//! A cache of encoded health entries: an instance with its node and checks.
//!
//! When one instance changes, or a request differs slightly from the last, the response is assembled from cached
//! entries: copying one costs a fraction of encoding it. The entries of removed instances are dropped each time a shard
//! has doubled.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hasher as _};
use std::io::Write as _;
use std::sync::Mutex;

use bytes::Bytes;
use foldhash::fast::RandomState;
use tidings_agent_catalog::json::{self, Entry as _};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_web::response::WRITABLE;
use tidings_core::registry::catalog::{Catalog, Instance};
use tidings_core::registry::service::Text;

/// Bytes of all entries.
const BYTES_MAX: usize = 8 << 20;
/// Each has its own lock, so that lookups on several threads rarely wait for each other.
const SHARDS: usize = 32;
/// A longer list does not fit, and would only evict the entries of other services.
const INSTANCES_MAX: usize = 4096;
/// The entries of removed instances stay while a shard has fewer bytes.
const SWEEP_MIN: usize = 4 << 10;

#[derive(Default)]
pub(crate) struct EntryCache {
    shards: [Mutex<CachedEntries>; SHARDS],
    hashes: RandomState,
}

#[derive(Default)]
struct CachedEntries {
    /// By the hash of node and ID.
    entries: HashMap<u64, Part, RandomState>,
    bytes: usize,
    /// The bytes that the last sweep has kept.
    kept: usize,
}

impl CachedEntries {
    fn sweep_if_due(&mut self, catalog: &Catalog) {
        if self.bytes >= SWEEP_MIN.max(2 * self.kept) {
            self.entries
                .retain(|_, it| catalog.node(&it.node).is_some_and(|node| node.service(&it.id).is_some()));
            self.bytes = self.entries.values().map(|it| it.json.len()).sum();
            self.kept = self.bytes;
        }
    }
}

struct Part {
    node: Text,
    id: Text,
    version: u64,
    json: Bytes,
}

impl EntryCache {
    /// The health of these instances, as a list in JSON. `with_times`: each entry has `RegisteredAt` as well.
    /// `translates`: they have their WAN addresses, and are not cached.
    pub(crate) fn health(
        &self,
        catalog: &Catalog,
        instances: &[Instance<'_>],
        datacenter: &str,
        with_times: bool,
        translates: bool,
    ) -> Bytes {
        let mut out = Vec::with_capacity(2048 * instances.len() + 2);
        out.push(b'[');
        for instance in instances {
            if out.len() > 1 {
                out.push(b',');
            }
            if translates || instances.len() > INSTANCES_MAX {
                let mut entry = json::health(instance, datacenter);
                if translates {
                    entry.use_wan_addresses();
                }
                serde_json::to_writer(&mut out, &entry).expect(WRITABLE);
            } else {
                self.write(&mut out, catalog, instance, datacenter);
            }
            if with_times {
                // Replace the entry's closing brace, so that both forms share the cached entries.
                out.pop();
                write!(out, r#","RegisteredAt":{}}}"#, instance.shown.record().registered_at())
                    .expect(WRITABLE);
            }
        }
        out.push(b']');
        out.into()
    }

    fn write(&self, out: &mut Vec<u8>, catalog: &Catalog, instance: &Instance<'_>, datacenter: &str) {
        let (node, id) = (instance.node.name(), instance.shown.id());
        let (key, version) = (self.hashes.hash_one((&**node, &**id)), self.version(instance));
        let is_it = |part: &&Part| part.version == version && part.node == *node && part.id == *id;
        let shard = &self.shards[key as usize % SHARDS];
        if let Some(part) = lock(shard).entries.get(&key).filter(is_it) {
            out.extend_from_slice(&part.json);
            return;
        }
        let begin = out.len();
        serde_json::to_writer(&mut *out, &json::health(instance, datacenter)).expect(WRITABLE);
        let json = Bytes::copy_from_slice(&out[begin..]);
        let mut cached = lock(shard);
        cached.sweep_if_due(catalog);
        if cached.bytes + json.len() > BYTES_MAX / SHARDS {
            // Entries in demand are soon cached again.
            *cached = CachedEntries::default();
        }
        cached.bytes += json.len();
        let part = Part { node: node.clone(), id: id.clone(), version, json };
        if let Some(before) = cached.entries.insert(key, part) {
            cached.bytes -= before.json.len();
        }
    }

    /// Differs after every change of the node, the instance, or a check of either. Each change has its own index.
    fn version(&self, instance: &Instance<'_>) -> u64 {
        let Instance { node, shown, .. } = instance;
        let mut hasher = self.hashes.build_hasher();
        for count in [node.created, node.modified, node.status_modified, shown.created, shown.modified] {
            hasher.write_u64(count);
        }
        for checks in ["", &**shown.id()] {
            node.checks_of(checks).for_each(|check| hasher.write_u64(check.modified));
            // Ends the node's part: 0 is never an index.
            hasher.write_u64(0);
        }
        hasher.finish()
    }
}
