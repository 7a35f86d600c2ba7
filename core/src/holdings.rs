//! Usage of a bounded resource, with its limit.

use core::fmt;

/// A node's usage of a resource that peers or the application can make grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceUsage {
    /// The resource: `members`, `event queue`.
    pub what: &'static str,
    /// The current amount.
    pub held: usize,
    /// The configured limit.
    pub most: usize,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ResourceUsage`")]
pub type Holding = ResourceUsage;

impl ResourceUsage {
    pub(crate) const fn new(what: &'static str, held: usize, most: usize) -> Self {
        ResourceUsage { what, held, most }
    }

    /// Whether the amount exceeds the limit.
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
