//! Commands and requests.

use super::discovery::Router;
use super::request::{
    Auth, Call, Event, ForceLeave, GetCoordinate, Handshake, Join, KeyRequest, MembersFiltered, Monitor,
    Query, RequestHeader, Respond, Stop, Stream, Tags,
};
use super::{Malformed, Message};

/// Lists each command once: its word, its name, and the body it has, if any.
macro_rules! commands {
    ($($(#[$attr:meta])* $word:literal $name:ident $(($body:ty))?,)*) => {
        /// An RPC command, without its arguments. [`Request`] combines a command with its arguments.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Command {
            $($(#[$attr])* $name,)*
        }

        impl Command {
            /// Every RPC command.
            pub const ALL: &'static [Command] = &[$(Command::$name),*];

            /// Returns the command's name as sent in the request header, such as `force-leave`.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Command::$name => $word,)*
                }
            }

            /// Decodes `body` as this command's arguments, and returns the complete request. Ignores `body` if the
            /// command takes no arguments.
            ///
            /// # Errors
            /// Fails if `body` is not a valid body for this command.
            pub fn decode_request(self, body: &[u8]) -> Result<Request, Malformed> {
                Ok(match self {
                    $(Command::$name => commands!(@decode $name body $($body)?),)*
                })
            }

            /// Returns whether a request for this command has a body after its header.
            #[must_use]
            pub const fn has_body(self) -> bool {
                match self {
                    $(Command::$name => commands!(@has $($body)?),)*
                }
            }
        }

        /// An RPC request from a client to an agent: a [`Command`] with its arguments.
        #[derive(Clone, Debug, PartialEq)]
        #[non_exhaustive]
        pub enum Request {
            $($(#[$attr])* $name $(($body))?,)*
        }

        impl Request {
            /// The command of this request.
            #[must_use]
            pub const fn command(&self) -> Command {
                match self {
                    $(Request::$name { .. } => Command::$name,)*
                }
            }

            fn encode_body(&self, out: &mut Vec<u8>) {
                match self {
                    $(commands!(@bind $name body $($body)?) => commands!(@encode body out $($body)?),)*
                }
            }
        }
    };
    (@decode $name:ident $bytes:ident) => { Request::$name };
    (@decode $name:ident $bytes:ident $body:ty) => { Request::$name(<$body>::decode($bytes)?) };
    (@has) => { false };
    (@has $body:ty) => { true };
    (@bind $name:ident $bound:ident) => { Request::$name };
    (@bind $name:ident $bound:ident $body:ty) => { Request::$name($bound) };
    (@encode $bound:ident $out:ident) => { {} };
    (@encode $bound:ident $out:ident $body:ty) => { $bound.encode($out) };
}

commands! {
    /// Agree on the protocol version. This must be the first request on a connection.
    "handshake" Handshake(Handshake),
    /// Authenticate with the agent's RPC auth key.
    "auth" Auth(Auth),
    /// Broadcast a user event (an application-defined name and payload) to the cluster.
    "event" Event(Event),
    /// Change a member's status from `failed` to `left`, so that the cluster stops trying to reconnect to it.
    "force-leave" ForceLeave(ForceLeave),
    /// Join a cluster.
    "join" Join(Join),
    /// List the members.
    "members" Members,
    /// List the members that match a filter on name, status and tags.
    "members-filtered" MembersFiltered(MembersFiltered),
    /// Subscribe to membership events, user events and queries.
    "stream" Stream(Stream),
    /// Subscribe to the agent's log.
    "monitor" Monitor(Monitor),
    /// Cancel a `stream` or `monitor` subscription.
    "stop" Stop(Stop),
    /// Make the agent leave the cluster and exit.
    "leave" Leave,
    /// Change the agent's tags.
    "tags" Tags(Tags),
    /// Send a query to the cluster's members, and stream back their responses.
    "query" Query(Query),
    /// Respond to a query received on an event stream.
    "respond" Respond(Respond),
    /// Install a gossip encryption key on all members.
    "install-key" InstallKey(KeyRequest),
    /// Change the key that all members use to encrypt gossip.
    "use-key" UseKey(KeyRequest),
    /// Remove a gossip encryption key from all members.
    "remove-key" RemoveKey(KeyRequest),
    /// List the gossip encryption keys of all members.
    "list-keys" ListKeys,
    /// Get the agent's statistics.
    "stats" Stats,
    /// Get a member's network coordinate, which is used to estimate round-trip times.
    "get-coordinate" GetCoordinate(GetCoordinate),
    /// List the applications registered through the agent's REST API. See [`MicroApp`](super::MicroApp).
    "list-microapps" ListMicroApps,
    /// List the agent's routing table: one [`Router`] per service, with the addresses of the service's providers.
    "list-routers" ListRouters,
    /// Import entries into the agent's routing table, which maps service names to their providers' addresses. The
    /// entries typically come from another agent's `list-routers` response.
    "update-routers" UpdateRouters(Vec<Router>),
    /// Reload the agent's configuration.
    "reload" Reload,
    /// Run an operation of the agent's control API (its JSON management interface), such as `members`. Serf agents do
    /// not support this command.
    "call" Call(Call),
}

impl Command {
    /// Returns the command with the given name, such as `force-leave`, or `None` if the name is unknown.
    #[must_use]
    pub fn from_word(word: &str) -> Option<Command> {
        Command::ALL.iter().copied().find(|command| command.as_str() == word)
    }
}

impl Request {
    /// Encodes the request's header and body with the sequence number `seq`, and appends them to `out`.
    pub fn encode(&self, seq: u64, out: &mut Vec<u8>) {
        RequestHeader { command: self.command().as_str().to_owned(), seq }.encode(out);
        self.encode_body(out);
    }
}
