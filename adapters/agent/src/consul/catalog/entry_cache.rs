//! A cache of encoded health entries: an instance with its node and checks.
//!
//! When one instance changes, or a request differs slightly from the last, the response is assembled from cached
//! entries: copying one costs a fraction of encoding it.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hasher as _};
use std::io::Write as _;
use std::sync::Mutex;

use bytes::Bytes;
use foldhash::fast::RandomState;
use tidings_core::registry::catalog::Instance;
use tidings_core::registry::service::Text;

use crate::catalog::json::{self, Entry as _};
use crate::util::mutex::lock;
use crate::web::response::WRITABLE;

/// Bytes of all entries.
const BYTES_MAX: usize = 8 << 20;

#[derive(Default)]
pub(crate) struct EntryCache(Mutex<CachedEntries>);

#[derive(Default)]
struct CachedEntries {
    /// By the hash of node and ID.
    entries: HashMap<u64, Part, RandomState>,
    bytes: usize,
    hashes: RandomState,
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
        instances: &[Instance<'_>],
        datacenter: &str,
        with_times: bool,
        translates: bool,
    ) -> Bytes {
        let mut cached = lock(&self.0);
        let mut out = Vec::with_capacity(2048 * instances.len() + 2);
        out.push(b'[');
        for instance in instances {
            if out.len() > 1 {
                out.push(b',');
            }
            if translates {
                let mut entry = json::health(instance, datacenter);
                entry.use_wan_addresses();
                serde_json::to_writer(&mut out, &entry).expect(WRITABLE);
            } else {
                cached.write(&mut out, instance, datacenter);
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
}

impl CachedEntries {
    fn write(&mut self, out: &mut Vec<u8>, instance: &Instance<'_>, datacenter: &str) {
        let (node, id) = (instance.node.name(), instance.shown.id());
        let (key, version) = (self.hashes.hash_one((&**node, &**id)), self.version(instance));
        let is_it = |part: &&Part| part.version == version && part.node == *node && part.id == *id;
        if let Some(part) = self.entries.get(&key).filter(is_it) {
            out.extend_from_slice(&part.json);
            return;
        }
        let begin = out.len();
        serde_json::to_writer(&mut *out, &json::health(instance, datacenter)).expect(WRITABLE);
        let json = Bytes::copy_from_slice(&out[begin..]);
        if self.bytes + json.len() > BYTES_MAX {
            // Entries in demand are soon cached again.
            (self.entries, self.bytes) = (HashMap::default(), 0);
        }
        self.bytes += json.len();
        let part = Part { node: node.clone(), id: id.clone(), version, json };
        if let Some(before) = self.entries.insert(key, part) {
            self.bytes -= before.json.len();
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
