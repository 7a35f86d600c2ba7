//! The permission that each command needs (`adapters/agent/docs/access.md#permissions`).

use bytes::Bytes;
use tidings_agent_access::Need::{self, InHandler, Nothing, Read, Write};
use tidings_agent_access::Resource::Agent;
use tidings_agent_access::{Caller, Denied, Identity, Scope};
use tidings_client::protocol::{
    CallResponse, Command, Coordinate, CoordinateResponse, JoinResponse, KeyResponse, Message as _, Request,
    Router, StatsResponse,
};

use super::auth::Admission;
use super::connection::{Close, Connection};
use super::records::Record;
use crate::control_api::{self, authorize, members};

const KEY_NOT_IN_EFFECT: &str = "Permission denied: this RPC key is in the agent's configuration files, but is not \
    in effect yet; run `tidings reload` with this key to apply it";

/// A command's permission, and whether it changes something or reveals a secret. Serf's commands take both from the
/// operation of the same name.
fn permission(command: Command) -> (Need, bool) {
    let name = match command {
        Command::Handshake | Command::Auth | Command::Stop => return (Nothing, false),
        Command::UpdateRouters => return (Write(Agent), true),
        Command::Call => return (InHandler, true),
        Command::MembersFiltered => "members",
        other => other.as_str(),
    };
    let operation = control_api::find(name).expect("a test checks that every command has a permission");
    (operation.need, !operation.reads)
}

/// Logs a command, or an operation of `call`.
pub(super) fn record(caller: &Caller, command: &str, name: &str, is_change: bool) {
    let gap = if name.is_empty() { "" } else { " " };
    caller.record(format_args!("{command}{gap}{name}"), format_args!(" (RPC)"), is_change, &"allowed");
}

impl Connection<'_> {
    /// Executes a request with the client's current rights, or refuses it.
    pub(super) fn execute_if_allowed(&mut self, seq: u64, request: Request) -> Result<(), Close> {
        let command = request.command();
        let (need, is_change) = permission(command);
        if need == Nothing {
            return self.execute(seq, request);
        }
        let name = match &request {
            Request::Event(body) => body.name.clone(),
            Request::Query(body) => body.name.clone(),
            Request::GetCoordinate(body) => body.node.clone(),
            Request::ForceLeave(body) => body.node.clone(),
            Request::Call(body) => body.name.clone(),
            _ => String::new(),
        };
        let scope = control_api::scope_of(if command == Command::Call { &name } else { command.as_str() });
        self.caller = self.shared.control.gate().identify_for(self.credentials, scope);
        if matches!(self.admission, Admission::NextKey(_)) && command != Command::Reload {
            self.respond(seq, KEY_NOT_IN_EFFECT);
            self.append(&empty_body(command));
            return Ok(());
        }
        let result = match self.authorize(need, &request, &name) {
            // Its operation is authorized and logged when it runs.
            Ok(()) if command == Command::Call => return self.execute(seq, request),
            Ok(()) => self.execute(seq, request),
            Err(denied) => {
                self.respond(seq, &denied.to_string());
                self.append(&empty_body(command));
                Ok(())
            }
        };
        record(&self.caller, command.as_str(), &name, is_change);
        result
    }

    fn authorize(&self, need: Need, request: &Request, name: &str) -> Result<(), Denied> {
        let caller = &self.caller;
        // The operation checks its own permission, and those on the agent itself need no server.
        if caller.bypasses_servers() && matches!(request, Request::Call(_)) {
            return Ok(());
        }
        caller.check_command(need, name)?;
        self.check_token()?;
        match request {
            Request::Event(_) => authorize::require_event(caller, name),
            Request::Query(_) => authorize::require_query(caller, name),
            Request::GetCoordinate(_) => authorize::require_coordinate(caller, name),
            Request::Stream(_) => authorize::require_stream(caller),
            Request::Respond(body) => self
                .queries
                .get(body.id)
                .map_or(Ok(()), |id| authorize::require_response(caller, &self.shared.hub, id)),
            _ => Ok(()),
        }
    }

    /// In audit mode, a token stands in for `rpc_auth` only as long as it is valid.
    fn check_token(&self) -> Result<(), Denied> {
        let has_secret = matches!(self.credentials.identity, Identity::Proof(_));
        let is_revoked = has_secret && self.caller.token().is_none() && self.shared.has_key();
        if is_revoked { Err(Denied::Unknown) } else { Ok(()) }
    }

    /// Closes a connection with streams if its token was revoked. Any other change applies to the next record.
    pub(super) fn on_token_change(&mut self) -> Result<(), Close> {
        self.caller = self.shared.control.gate().identify(self.credentials);
        let valid = self.caller.check(InHandler, "").and_then(|()| self.check_token());
        valid.map_err(|denied| self.close_on(format_args!("closing a stream: {denied}")))
    }

    /// What the client is shown of a record, under the rules in force now.
    ///
    /// # Errors
    /// It has lost the right to the stream. The protocol cannot report that, except by closing the connection.
    pub(super) fn visible(&mut self, record: Record) -> Result<Option<Record>, Close> {
        self.follow_key();
        if !self.is_admitted() {
            return Ok(None);
        }
        if self.caller.is_outdated() || self.caller.scope() != Scope::Full {
            self.caller = self.shared.control.gate().identify(self.credentials);
        }
        let allowed = match &record {
            Record::Event(_) => authorize::require_stream(&self.caller),
            Record::Line(_) => self.caller.check(Read(Agent), ""),
            Record::Answer(_) => Ok(()),
        };
        let allowed = allowed.and_then(|()| self.check_token());
        allowed.map_err(|denied| self.close_on(format_args!("closing a stream: {denied}")))?;
        Ok(match record {
            Record::Event(event) => authorize::visible(&self.caller, event).map(Record::Event),
            other => Some(other),
        })
    }
}

/// Clients read a command's body after an error, too.
fn empty_body(command: Command) -> Vec<u8> {
    let mut out = Vec::new();
    match command {
        Command::Members | Command::MembersFiltered => return members::encode(0, std::iter::empty()),
        Command::Join => JoinResponse { num: 0 }.encode(&mut out),
        Command::InstallKey | Command::UseKey | Command::RemoveKey | Command::ListKeys => {
            KeyResponse::default().encode(&mut out);
        }
        Command::Stats => StatsResponse::default().encode(&mut out),
        Command::GetCoordinate => {
            CoordinateResponse { coord: Coordinate::default(), ok: false }.encode(&mut out)
        }
        Command::ListMicroApps | Command::ListRouters => Vec::<Router>::new().encode(&mut out),
        Command::Call => CallResponse { body: Bytes::new() }.encode(&mut out),
        _ => {}
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_commands_that_manage_the_connection_need_no_permission() {
        let open = Command::ALL.iter().filter(|command| permission(**command).0 == Nothing);
        let mut names: Vec<&str> = open.map(|command| command.as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, ["auth", "handshake", "stop"]);
    }
}
