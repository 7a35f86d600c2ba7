//! The JSON log format and the startup banner.
