//! An amount of something that others can make grow, beside the bound that no input moves.

use core::fmt;

/// How much a node holds of something that peers or the application can make grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResourceUsage {
    /// What it is: `members`, `event queue`.
    pub what: &'static str,
    /// How much there is of it now.
    pub held: usize,
    /// How much the configuration allows.
    pub most: usize,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ResourceUsage`")]
pub type Holding = ResourceUsage;

impl ResourceUsage {
    pub(crate) const fn new(what: &'static str, held: usize, most: usize) -> Self {
        ResourceUsage { what, held, most }
    }

    /// Whether there is more than allowed.
    #[must_use]
    pub const fn is_over(&self) -> bool {
        self.held > self.most
    }
}

impl fmt::Display for ResourceUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} of at most {}", self.what, self.held, self.most)
    }
}
