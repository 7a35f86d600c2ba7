//! HTTPS next to HTTP.
