//! Lookups that HTTP and DNS share.

pub(crate) mod external_coordinates;
pub(crate) mod queries;
pub(crate) mod template;
