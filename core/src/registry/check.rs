//! Health checks: the replicated record, and the definition that its owner runs.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use super::service::Text;

/// The status of a check, or the worst of several. The worse one is greater.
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
    /// The lower-case name of the status.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Health::Passing => "passing",
            Health::Warning => "warning",
            Health::Critical => "critical",
        }
    }

    /// Parses the lower-case name of a status.
    #[must_use]
    pub fn from_word(word: &str) -> Option<Self> {
        [Health::Passing, Health::Warning, Health::Critical]
            .into_iter()
            .find(|health| health.as_str() == word)
    }

    /// The status that this number stands for on the wire.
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

/// A check as all members know it. Its ID is in the record's key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Check {
    /// A human-readable name.
    pub name: Text,
    /// The current status.
    pub status: Health,
    /// Human-readable notes.
    pub notes: Text,
    /// The output of the last probe or report. If only this changes, other members receive it late
    /// ([`output_interval`](crate::config::Registry::output_interval)).
    pub output: Text,
    /// The ID of the instance that is checked; empty for the node.
    pub service_id: Text,
    /// The name of that instance's service.
    pub service_name: Text,
    /// That instance's tags when the check was registered.
    pub service_tags: Box<[Text]>,
    /// `ttl`, `http`, `tcp`, `udp`, `script`, `grpc`, `alias`, `maintenance`, or nothing.
    pub kind: Text,
    /// The definition, for programs that probe external nodes.
    pub definition: Option<Box<Definition>>,
}

/// How another program is to carry out a check, as written to the catalog. What was left out is empty or
/// zero.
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
    /// The time that a probe may take.
    pub timeout: Duration,
    /// How long the check may be critical before its instance is deregistered.
    pub deregister_after: Duration,
}

/// The default of [`CheckSpec::output_max`], in bytes.
pub const OUTPUT_MAX: usize = 4096;

/// A check as it is registered at the agent that carries it out.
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
    /// The ID of the instance that is checked; empty for the node.
    pub service_id: Text,
    /// The status until the first result. If this is `None`, a check that replaces one of the same ID and kind
    /// takes over its status, and any other starts critical.
    pub status: Option<Health>,
    /// How the status is found out.
    pub probe: Probe,
    /// How many results in a row have to be passing before the check is. 0 means 1.
    pub success_before_passing: u32,
    /// How many results in a row have to be critical before the check is. 0 means 1.
    pub failures_before_critical: u32,
    /// The instance is deregistered when the check has been critical for so long; zero means never.
    pub deregister_after: Duration,
    /// Bytes of output that are kept; zero means [`OUTPUT_MAX`].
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

/// How the status of a check is found out.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub enum Probe {
    /// A TTL check: the program reports the status. Without a report for this time it turns critical.
    Ttl(Duration),
    /// The adapter probes it.
    Run {
        /// The time from the end of one probe to the start of the next.
        interval: Duration,
        /// The time that a probe may take.
        timeout: Duration,
        /// What the adapter does.
        action: Arc<Action>,
    },
    /// The status stays as it was written.
    #[default]
    Fixed,
    /// The check exists, and is critical, during maintenance.
    Maintenance,
}

impl Probe {
    /// The kind of check that listings show; empty for [`Probe::Fixed`].
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Probe::Ttl(_) => "ttl",
            Probe::Run { action, .. } => action.kind(),
            Probe::Fixed => "",
            Probe::Maintenance => "maintenance",
        }
    }
}

/// What an adapter does for a check (`adapters/agent/docs/http.md#checks`).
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
    /// Takes over the status of another node or instance.
    Alias {
        /// The node's name; empty for the check's own node.
        node: String,
        /// The instance's ID; empty for the node itself.
        service: String,
    },
    /// An [`Http`](Self::Http) or [`Grpc`](Self::Grpc) action with further options.
    Tuned {
        /// One of those two.
        action: Box<Action>,
        /// The name that the server's certificate must have; empty for that of the address.
        tls_server_name: String,
        /// An HTTP redirect is not followed: its own status counts.
        disable_redirects: bool,
    },
    /// Sends a UDP datagram.
    Udp {
        /// The address as `host:port`.
        address: String,
    },
    /// Opens a TCP connection and completes a TLS handshake.
    TcpTls {
        /// The address as `host:port`.
        address: String,
        /// The name that the server's certificate must have; empty for that of the address.
        tls_server_name: String,
        /// Accept any TLS certificate.
        tls_skip_verify: bool,
    },
    /// Any other action, for a check that turns to warning before it turns critical. The core applies the threshold,
    /// and the adapter only runs the inner action.
    WarnFirst {
        /// What the adapter does.
        action: Box<Action>,
        /// Number of consecutive failures after which the check is a warning. It has no effect unless it is less than
        /// [`CheckSpec::failures_before_critical`].
        failures_before_warning: u32,
    },
}

impl Action {
    /// The kind of check that listings show.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Action::Tuned { action, .. } | Action::WarnFirst { action, .. } => (**action).kind(),
            Action::Http { .. } => "http",
            Action::Tcp { .. } | Action::TcpTls { .. } => "tcp",
            Action::Udp { .. } => "udp",
            Action::Script { .. } => "script",
            Action::Grpc { .. } => "grpc",
            Action::Alias { .. } => "alias",
        }
    }
}
