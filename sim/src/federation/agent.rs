//! An agent's process: it drives its border with requests between members, as the real agent does.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::federation::{
    Border, BorderError, BorderOutput, Fetch, GatewayPolicy, Limits, ReaderId, Reading, Routes, SendId,
};
use tidings_core::registry::RegistryView;
use tidings_core::registry::catalog::Catalog;
use tidings_core::requests::{RequestCommand, RequestError, RequestEvent, RequestId};
use tidings_core::{Command, CommandError, Node, Reply, Seeds, Time, Token, View};

use super::gateway::Gateway;
use super::layout::Layout;
use super::mailbox::Notice;
use crate::net::HostId;
use crate::script::federation::Control;

/// Time in which a member must accept a request.
const WITHIN: Duration = Duration::from_secs(3);
/// A request that is not a `Fetch`, like the agent's KV requests: an empty MessagePack map.
const LOCAL_QUESTION: &[u8] = b"\x80";
/// This bit is set in the reader IDs of other members, and clear in those of clients.
const MEMBER: u64 = 1 << 63;

/// One of the two nodes of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pool {
    Lan,
    Wan,
}

/// What an outgoing request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Border(SendId),
    Local(ReaderId),
}

/// The commands that an agent has for its nodes.
#[derive(Debug, Default)]
pub(super) struct Commands {
    pub(super) pending: Vec<(Pool, Token, Command)>,
    tokens: u64,
}

impl Commands {
    pub(super) fn push(&mut self, pool: Pool, command: Command) -> Token {
        self.tokens += 1;
        self.pending.push((pool, Token(self.tokens), command));
        Token(self.tokens)
    }

    pub(super) fn request(&mut self, pool: Pool, command: RequestCommand) -> Token {
        self.push(pool, Command::Request(command))
    }
}

/// The reply to a client.
#[derive(Debug)]
pub(super) enum ClientReply {
    Foreign(Result<Reading, BorderError>),
    Local(Result<Bytes, RequestError>),
}

#[derive(Debug)]
pub(super) struct Agent {
    pub(super) border: Border,
    pub(super) commands: Commands,
    pub(super) replies: Vec<(ReaderId, ClientReply)>,
    gateway: Option<Gateway>,
    catalog: Catalog,
    /// The member and registry views that the catalog was built from.
    source: Option<(View, RegistryView)>,
    /// Outgoing requests to which the node has not yet assigned an ID.
    starting: BTreeMap<Token, Purpose>,
    /// This agent's open requests, each with the part of its response received so far.
    outgoing: BTreeMap<(Pool, RequestId), (Purpose, Vec<u8>)>,
    /// Requests from other members of this cluster that the border is handling.
    incoming: BTreeMap<ReaderId, RequestId>,
    members_served: u64,
    control: Option<Control>,
}

impl Agent {
    pub(super) fn new(layout: &Layout, agent: HostId, now: Time) -> Agent {
        let gateway = layout.wan_host(agent).map(|_| Gateway::new(layout, agent, now));
        let mut commands = Commands::default();
        if layout.control == Some(Control::AllDial) {
            commands.push(Pool::Lan, Command::Seek(Seeds::new(layout.seeds(), GatewayPolicy::SEEK_INTERVAL)));
        }
        Agent {
            border: Border::new(if gateway.is_some() { Limits::GATEWAY } else { Limits::AGENT }, 1),
            commands,
            replies: Vec::new(),
            gateway,
            catalog: Catalog::new(1),
            source: None,
            starting: BTreeMap::new(),
            outgoing: BTreeMap::new(),
            incoming: BTreeMap::new(),
            members_served: 0,
            control: layout.control,
        }
    }

    /// Handles a notice from the node in `pool`.
    pub(super) fn handle(
        &mut self,
        now: Time,
        (lan, wan): (&Node, Option<&Node>),
        pool: Pool,
        notice: Notice,
    ) {
        match notice {
            Notice::Input | Notice::Failed(_) if pool == Pool::Lan => self.on_lan_input(now, lan),
            Notice::Input | Notice::Failed(_) => {}
            Notice::Timeout if self.control == Some(Control::NoHedging) => {}
            Notice::Timeout => self.border.handle_timeout(now),
            Notice::Reply(token, result) => self.on_reply(now, pool, token, result),
            Notice::Request(id, event) => self.on_request_event(now, pool, id, event),
        }
        if let (Some(gateway), Some(wan)) = (&mut self.gateway, wan)
            && let Some(routes) = gateway.poll_routes(now, wan, &mut self.commands)
        {
            self.border.handle_routes(now, routes);
        }
    }

    /// Sends a client's query to another member of this cluster.
    pub(super) fn ask_locally(&mut self, client: ReaderId, member: &str) {
        self.ask(Pool::Lan, Purpose::Local(client), member, Bytes::from_static(LOCAL_QUESTION));
    }

    /// Processes the border's outputs, and returns the next deadline.
    pub(super) fn settle(&mut self) -> Option<Time> {
        while let Some(output) = self.border.poll_output() {
            match output {
                BorderOutput::Send { id, gateway, body } => {
                    let pool = if self.gateway.is_some() { Pool::Wan } else { Pool::Lan };
                    self.ask(pool, Purpose::Border(id), &gateway, body);
                }
                BorderOutput::Cancel(send) => self.cancel(Purpose::Border(send)),
                BorderOutput::Reply(client, result) => {
                    self.replies.push((client, ClientReply::Foreign(result)))
                }
                BorderOutput::Respond(reader, fetched) => {
                    let id = self.incoming.remove(&reader).expect("a border responds once to each request");
                    self.commands.request(Pool::Lan, RequestCommand::Answer { id, body: fetched.encode() });
                }
            }
        }
        let border = self.border.poll_timeout().filter(|_| self.control != Some(Control::NoHedging));
        border.into_iter().chain(self.gateway.as_ref().map(Gateway::deadline)).min()
    }

    fn on_lan_input(&mut self, now: Time, lan: &Node) {
        let records = lan.registry();
        if self.source.as_ref().is_some_and(|(view, known)| lan.shows(view) && known.same(&records)) {
            return;
        }
        self.catalog.update(lan.members(), records.records());
        self.source = Some((lan.view(), records));
        match &mut self.gateway {
            Some(gateway) => gateway.on_catalog(lan.members(), &self.catalog, &mut self.commands),
            None => {
                let announced = Routes::announced(lan.members(), &self.catalog);
                self.border.handle_routes(now, Routes::of_announcements(announced));
            }
        }
    }

    fn ask(&mut self, pool: Pool, purpose: Purpose, member: &str, body: Bytes) {
        let ask = RequestCommand::Ask { member: member.into(), body, within: WITHIN };
        self.starting.insert(self.commands.request(pool, ask), purpose);
    }

    fn cancel(&mut self, purpose: Purpose) {
        self.starting.retain(|_, starting| *starting != purpose);
        if let Some((&(pool, id), _)) = self.outgoing.iter().find(|(_, (open, _))| *open == purpose) {
            self.outgoing.remove(&(pool, id));
            self.commands.request(pool, RequestCommand::Drop(id));
        }
    }

    fn on_reply(&mut self, now: Time, pool: Pool, token: Token, result: Result<Reply, CommandError>) {
        match (self.starting.remove(&token), result) {
            (Some(purpose), Ok(Reply::Asked { id })) => {
                drop(self.outgoing.insert((pool, id), (purpose, Vec::new())))
            }
            (Some(purpose), Err(CommandError::Request(error))) => self.end(now, purpose, Err(error)),
            // The request was canceled before the node assigned its ID.
            (None, Ok(Reply::Asked { id })) => _ = self.commands.request(pool, RequestCommand::Drop(id)),
            _ => {}
        }
    }

    fn end(&mut self, now: Time, purpose: Purpose, result: Result<Bytes, RequestError>) {
        match purpose {
            Purpose::Border(send) => self.border.handle_response(now, send, result),
            Purpose::Local(client) => self.replies.push((client, ClientReply::Local(result))),
        }
    }

    fn on_request_event(&mut self, now: Time, pool: Pool, id: RequestId, event: RequestEvent) {
        let error = match (event, &mut self.gateway) {
            (RequestEvent::Asked { body, .. }, _) => return self.on_request(now, pool, id, &body),
            (RequestEvent::Withdrawn, Some(gateway)) if pool == Pool::Wan => return gateway.on_withdrawn(id),
            (RequestEvent::Withdrawn, _) => {
                if let Some((&reader, _)) = self.incoming.iter().find(|(_, open)| **open == id) {
                    self.incoming.remove(&reader);
                    self.border.handle_cancel(now, reader);
                }
                return;
            }
            (RequestEvent::Part(part), _) => {
                if let Some((_, answer)) = self.outgoing.get_mut(&(pool, id)) {
                    answer.extend_from_slice(&part);
                    self.commands.request(pool, RequestCommand::Read(id));
                }
                return;
            }
            (RequestEvent::Answered, _) => None,
            (RequestEvent::Failed(error), _) => Some(error),
            _ => return,
        };
        if let Some((purpose, answer)) = self.outgoing.remove(&(pool, id)) {
            self.end(now, purpose, error.map_or(Ok(answer.into()), Err));
        }
    }

    fn on_request(&mut self, now: Time, pool: Pool, id: RequestId, body: &Bytes) {
        match (Fetch::decode(body).expect("agents send valid requests"), &mut self.gateway) {
            (None, _) => {
                self.commands.request(pool, RequestCommand::Answer { id, body: "here".into() });
            }
            (Some(fetch), Some(gateway)) if pool == Pool::Wan => {
                gateway.on_fetch(id, &fetch, &mut self.commands)
            }
            (Some(fetch), _) => {
                self.members_served += 1;
                let reader = ReaderId(MEMBER | self.members_served);
                self.incoming.insert(reader, id);
                self.border.handle_fetch(now, reader, fetch);
            }
        }
    }
}
