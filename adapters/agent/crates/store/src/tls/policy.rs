//! The `store_tls` settings, and whom they admit.

use std::path::PathBuf;

use rustls::pki_types::CertificateDer;
use thiserror::Error;
use tidings_agent_web::tls::CertificateError;
use tidings_agent_web::tls::authorities::{Distrust, Role};
use tidings_agent_web::tls::identity::AgentIdentity;

/// In the order in which a running cluster turns TLS on. Agents that are one step apart work together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    #[default]
    Off,
    /// Servers accept TLS.
    Accept,
    /// Agents also try it first.
    Prefer,
    /// Nothing else is sent or accepted, and only verified servers can announce a store.
    Require,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsConfig {
    /// `None` if it is not set.
    pub mode: Option<Mode>,
    pub ca_file: PathBuf,
    /// The files with this agent's certificate and its key.
    pub own: Option<(PathBuf, PathBuf)>,
    pub requires_client_cert: bool,
    /// `server.DATACENTER.DOMAIN`
    pub server_name: String,
    /// This agent hosts the store, or is a replica or a spare.
    pub is_server: bool,
}

#[derive(Debug, Error)]
pub enum TlsError {
    #[error("Cannot set up 'store_tls': {0}")]
    Files(#[from] CertificateError),
    #[error("The certificate in 'store_tls_cert_file' {0}")]
    Own(Distrust),
    #[error(
        "'store_tls' is no longer set, but this agent requires TLS. To turn that off, set it to \"prefer\" first"
    )]
    Unset,
}

/// Why the other end of a connection may not use it. The text goes to that agent.
#[derive(Debug, Error)]
pub enum Denied {
    #[error("it requires TLS: set 'store_tls' to \"prefer\" or \"require\" on this agent")]
    Plain,
    #[error("it finds that this agent's certificate {0}")]
    Certificate(#[from] Distrust),
}

/// The settings and the contents of their files at one time.
#[derive(Debug, Default, PartialEq)]
pub struct Policy {
    pub(super) config: TlsConfig,
    /// `None` if TLS is off.
    pub(super) identity: Option<AgentIdentity>,
}

impl TlsConfig {
    /// Reads the files.
    ///
    /// # Errors
    /// A file cannot be used, or no agent would take this one for a server. A wrong time is no error, because the clock
    /// may not have been set yet.
    pub fn load(&self) -> Result<Policy, TlsError> {
        let own = self.own.as_ref().map(|(cert, key)| (&**cert, &**key));
        let identity =
            (self.mode > Some(Mode::Off)).then(|| AgentIdentity::read(&self.ca_file, own, &self.server_name));
        let policy = Policy { config: self.clone(), identity: identity.transpose()? };
        match policy.own_problem() {
            Some(problem) if self.is_server && !matches!(problem, Distrust::Clock(_)) => {
                Err(TlsError::Own(problem))
            }
            _ if self.is_server && own.is_none() && policy.identity.is_some() => {
                Err(TlsError::Own(Distrust::Missing))
            }
            _ => Ok(policy),
        }
    }
}

impl Policy {
    pub(super) fn mode(&self) -> Mode {
        self.config.mode.unwrap_or_default()
    }

    pub(super) const fn role(&self) -> Role {
        if self.config.is_server { Role::Server } else { Role::Client }
    }

    pub fn own_problem(&self) -> Option<Distrust> {
        self.identity.as_ref()?.problem(self.role())
    }

    /// Checks a peer that acts in this role. `chain` is `None` without TLS, and empty without a certificate.
    pub(super) fn admit(&self, chain: Option<&[CertificateDer<'_>]>, role: Role) -> Result<(), Denied> {
        if self.mode() != Mode::Require {
            return Ok(());
        }
        let (chain, identity) = chain.zip(self.identity.as_ref()).ok_or(Denied::Plain)?;
        if role == Role::Server || self.config.requires_client_cert {
            // A server's certificate need not allow client authentication.
            let verify = |role| identity.authorities.verify(chain, role);
            verify(role).or_else(|error| verify(Role::Server).map_err(|_| error))?;
        }
        Ok(())
    }
}
