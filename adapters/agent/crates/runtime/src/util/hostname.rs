//! The host name.

/// The system's host name; empty if it is unavailable.
pub fn hostname() -> String {
    nix::unistd::gethostname().map_or_else(|_| String::new(), |name| name.to_string_lossy().into_owned())
}
