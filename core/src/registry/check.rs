//! Health checks: their definitions ([`CheckSpec`]) and their replicated results ([`Check`]).

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use super::service::Text;

/// The status of a health check. Statuses are ordered from best to worst, so `max` returns the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Health {
    /// Healthy.
    Passing = 0,
    /// Usable, but needs attention.
    Warning = 1,
    /// Unhealthy: must not receive traffic.
    #[default]
    Critical = 2,
}

impl Health {
    /// Returns the lower-case name of the status.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Health::Passing => "passing",
            Health::Warning => "warning",
            Health::Critical => "critical",
        }
    }

    /// Parses `passing`, `warning` or `critical`. Returns `None` for any other string.
    #[must_use]
    pub fn from_word(word: &str) -> Option<Self> {
        [Health::Passing, Health::Warning, Health::Critical]
            .into_iter()
            .find(|health| health.as_str() == word)
    }

    /// Converts a wire value (0 to 2) to a status. Returns `None` for any other value.
    #[must_use]
    pub const fn from_u8(byte: u8) -> Option<Self> {
        Some(match byte {
            0 => Health::Passing,
            1 => Health::Warning,
            2 => Health::Critical,
            _ => return None,
        })
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The state of a health check, as replicated to all members. The check's ID is stored separately, in
/// [`Key::id`](super::record::Key::id).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Check {
    /// A human-readable name.
    pub name: Text,
    /// The current status.
    pub status: Health,
    /// Human-readable notes.
    pub notes: Text,
    /// The text that came with the check's latest result, such as a script's output. If only this text changes and the
    /// status does not, replication may be delayed by [`output_interval`](crate::config::Registry::output_interval).
    pub output: Text,
    /// The ID of the service instance being checked. Empty for a node-level check.
    pub service_id: Text,
    /// The name of the service being checked. Empty for a node-level check.
    pub service_name: Text,
    /// The tags of the service instance being checked.
    pub service_tags: Box<[Text]>,
    /// The check's type: `ttl`, `http`, `tcp`, `udp`, `script`, `grpc`, `alias`, `maintenance`, or empty.
    pub kind: Text,
    /// Optional settings, such as a URL and an interval, that tell an external monitoring program how to run this
    /// check. Tidings stores these settings but does not act on them.
    pub definition: Option<Box<Definition>>,
}

/// As much of a text as fits into `max` bytes, cut between characters.
pub(super) fn cut(text: &str, max: usize) -> &str {
    let mut end = max.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}

/// Maximum length in bytes of an output that always travels with its status.
const SHORT_OUTPUT_MAX: usize = 256;

impl Check {
    pub(super) fn has_long_output(&self) -> bool {
        self.output.len() > SHORT_OUTPUT_MAX
    }

    /// A copy with only the start of a long output.
    pub(super) fn with_short_output(&self) -> Check {
        const SUFFIX: &str = " ... (truncated)";
        let start = cut(&self.output, SHORT_OUTPUT_MAX - SUFFIX.len());
        Check { output: [start, SUFFIX].concat().into(), ..self.clone() }
    }
}

/// Instructions for an external monitoring program that runs a check. Tidings only stores them in the catalog. Omitted
/// fields are empty or zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Definition {
    /// The URL of an HTTP check.
    pub http: Text,
    /// The HTTP method.
    pub method: Text,
    /// HTTP headers, each with its values.
    pub header: Box<[(Text, Box<[Text]>)]>,
    /// The body of the HTTP request.
    pub body: Text,
    /// Accept any TLS certificate.
    pub tls_skip_verify: bool,
    /// The `host:port` of a TCP check.
    pub tcp: Text,
    /// The time from one probe to the next.
    pub interval: Duration,
    /// Maximum time that one probe may take.
    pub timeout: Duration,
    /// How long the check may be critical before its instance is deregistered.
    pub deregister_after: Duration,
}

/// Default limit on the stored output of a health check, in bytes. See [`CheckSpec::output_max`].
pub const OUTPUT_MAX: usize = 4096;

/// The definition of a health check, registered on the agent that runs it.
///
/// ```
/// use core::time::Duration;
/// use tidings_core::registry::check::{CheckSpec, Probe};
///
/// // Turns critical unless the program reports every ten seconds.
/// let probe = Probe::Ttl(Duration::from_secs(10));
/// let alive = CheckSpec { id: "web-alive".into(), name: "alive".into(), probe, ..CheckSpec::default() };
/// assert_eq!(alive.status, None);
/// ```
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CheckSpec {
    /// The check's ID, unique at its agent.
    pub id: Text,
    /// A human-readable name.
    pub name: Text,
    /// Human-readable notes.
    pub notes: Text,
    /// The ID of the service instance being checked. Empty for a node-level check.
    pub service_id: Text,
    /// The check's initial status, used until its first result arrives. `None` means critical for a new check. When an
    /// existing check is registered again with the same ID and type (such as HTTP), `None` keeps its current status.
    pub status: Option<Health>,
    /// How the check's status is determined.
    pub probe: Probe,
    /// Number of consecutive passing results required before the check becomes passing. 0 (default) is treated as 1.
    pub success_before_passing: u32,
    /// Number of consecutive critical results required before the check becomes critical. 0 (default) is treated as 1.
    pub failures_before_critical: u32,
    /// How long the check may stay critical before its service instance is deregistered. Zero (default) means never.
    pub deregister_after: Duration,
    /// Maximum number of bytes of check output to keep. Zero (default) means [`OUTPUT_MAX`].
    pub output_max: usize,
}

impl CheckSpec {
    /// The threshold of [`Action::WarnFirst`], if the check has one.
    pub(crate) fn failures_before_warning(&self) -> Option<u32> {
        let Probe::Run { action, .. } = &self.probe else { return None };
        let Action::WarnFirst { failures_before_warning, .. } = **action else { return None };
        Some(failures_before_warning)
    }
}

/// How a health check's status is determined.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub enum Probe {
    /// A TTL check, whose status the application reports. The check becomes critical if no report arrives for this
    /// long.
    Ttl(Duration),
    /// A check that runs periodically, such as an HTTP request or a script. The node requests each run from its driver
    /// (the code that performs its I/O) with [`Output::RunCheck`](crate::Output::RunCheck).
    Run {
        /// The time from the end of one probe to the start of the next.
        interval: Duration,
        /// Maximum time that one probe may take.
        timeout: Duration,
        /// What to do each time the check runs, such as sending an HTTP request.
        action: Arc<Action>,
    },
    /// The check is never probed, and keeps the status that it was registered with.
    #[default]
    Fixed,
    /// A check that marks a node or service instance as under maintenance. It is always critical.
    Maintenance,
}

impl Probe {
    /// Returns the check's type, such as `ttl` or `http`. Returns an empty string for [`Probe::Fixed`].
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Probe::Ttl(_) => "ttl",
            Probe::Run { action, .. } => action.kind(),
            Probe::Fixed => "",
            Probe::Maintenance => "maintenance",
        }
    }

    /// Whether this is the type of a TTL check or of an [`Action`]. Clients may give their own checks any other type.
    pub(crate) fn is_kind(kind: &str) -> bool {
        ["ttl", "http", "tcp", "udp", "script", "docker", "grpc", "alias"].contains(&kind)
    }
}

/// What a periodic health check does each time it runs, such as sending an HTTP request. For how results map to
/// statuses, see `adapters/agent/docs/http.md#checks`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Sends an HTTP request.
    Http {
        /// The URL to request.
        url: String,
        /// The HTTP method; empty means `GET`.
        method: String,
        /// HTTP headers, each with its values.
        header: Vec<(String, Vec<String>)>,
        /// The body of the request.
        body: String,
        /// Accept any TLS certificate.
        tls_skip_verify: bool,
    },
    /// Opens a TCP connection.
    Tcp {
        /// The address as `host:port`.
        address: String,
    },
    /// Runs a program.
    Script {
        /// The program, then its arguments.
        args: Vec<String>,
    },
    /// Calls the gRPC health service.
    Grpc {
        /// The address as `host:port`, or `host:port/service` to check one service.
        target: String,
        /// Connect with TLS.
        tls: bool,
        /// Accept any TLS certificate.
        tls_skip_verify: bool,
    },
    /// Mirrors the health of another node or service instance.
    Alias {
        /// The name of the node to mirror. Empty means the node that the check is registered on.
        node: String,
        /// The ID of the service instance whose health is mirrored. If empty, the check mirrors a node's health
        /// instead.
        service: String,
    },
    /// An [`Http`](Self::Http) or [`Grpc`](Self::Grpc) action with a custom TLS server name or with HTTP redirects
    /// disabled.
    Tuned {
        /// The `Http` or `Grpc` action that the options apply to.
        action: Box<Action>,
        /// The name to verify the server's TLS certificate against. Empty means the host being connected to.
        tls_server_name: String,
        /// Whether to use the status code of an HTTP redirect as the result, instead of following the redirect.
        disable_redirects: bool,
    },
    /// Sends an empty UDP datagram. The check passes if a response arrives, or if no error arrives after a short wait.
    Udp {
        /// The address as `host:port`.
        address: String,
    },
    /// Opens a TCP connection and completes a TLS handshake.
    TcpTls {
        /// The address as `host:port`.
        address: String,
        /// The name to verify the server's TLS certificate against. Empty means the host being connected to.
        tls_server_name: String,
        /// Accept any TLS certificate.
        tls_skip_verify: bool,
    },
    /// Wraps another action so that repeated failures change the check's status to warning first, and to critical
    /// later. Run the inner action as usual and report its result; the node counts the failures.
    WarnFirst {
        /// What to do each time the check runs, such as sending an HTTP request.
        action: Box<Action>,
        /// Number of consecutive failures after which the check's status becomes warning. Has no effect unless it is
        /// less than [`CheckSpec::failures_before_critical`].
        failures_before_warning: u32,
    },
    /// Runs a program inside a Docker container.
    Docker {
        /// The container's ID or name.
        container: String,
        /// The program, then its arguments.
        args: Vec<String>,
    },
}

impl Action {
    /// Returns the check's type, such as `http` or `tcp`.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Action::Tuned { action, .. } | Action::WarnFirst { action, .. } => (**action).kind(),
            Action::Http { .. } => "http",
            Action::Tcp { .. } | Action::TcpTls { .. } => "tcp",
            Action::Udp { .. } => "udp",
            Action::Script { .. } => "script",
            Action::Docker { .. } => "docker",
            Action::Grpc { .. } => "grpc",
            Action::Alias { .. } => "alias",
        }
    }
}
