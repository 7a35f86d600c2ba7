//! The reserved keys of ACLs that backups, quotas and channels must know about.

pub const PREFIX: &[u8] = b"\0tidings/acl/";
/// Exists if the store has ACLs. Every ACL write replaces it.
pub const STATE: &[u8] = b"\0tidings/acl/state";
/// Changes whenever agents must update their caches. A value that they cannot parse makes them check all tokens.
pub const REVISION: &[u8] = b"\0tidings/acl/revision";
/// Exists if `acl bootstrap` is no longer allowed. Nothing deletes it.
pub const BOOTSTRAP: &[u8] = b"\0tidings/acl/bootstrap";
/// The value of [`BOOTSTRAP`] in a store that was restored, and never had ACLs.
pub const RESTORED: &[u8] = b"restored";
