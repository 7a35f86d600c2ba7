//! Prepared queries: their fields, templates, DNS names and cost.
