//! Usage of a bounded resource, with its limit.

use core::fmt;

/// The current usage and the limit of one of a node's bounded resources, such as a table or queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceUsage {
    /// The resource's name, such as `members` or `event queue`.
    pub what: &'static str,
    /// The amount in use, in entries or bytes depending on the resource.
    pub held: usize,
    /// The maximum amount allowed, in the same unit as `held`.
    pub most: usize,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ResourceUsage`")]
pub type Holding = ResourceUsage;

impl ResourceUsage {
    pub(crate) const fn new(what: &'static str, held: usize, most: usize) -> Self {
        ResourceUsage { what, held, most }
    }

    /// Returns whether the amount exceeds the limit.
    #[must_use]
    pub const fn is_over(&self) -> bool {
        self.held > self.most
    }
}

impl fmt::Display for ResourceUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} in use (limit: {})", self.what, self.held, self.most)
    }
}
