//! Blued's gossip protocol: events that announce and withdraw an app, and the query for an agent's RPC address.

use std::net::SocketAddr;

use bytes::Bytes;
use tidings_core::wire::msgpack::{Dialect, Reader, Writer};
use tidings_core::{Event, LamportTime, Malformed, MemberEventKind, UserEvent};
use tidings_tokio::{Events, Notice};

use super::app::App;
use super::names::{REGISTER, RPC_ADDR, UNREGISTER};
use super::{Blued, address};

/// The payload of the event `rs`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Announcement {
    node: String,
    addr: String,
    services: Vec<String>,
}

impl Announcement {
    fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        let mut w = Writer::new(&mut out, Dialect::Gossip);
        w.map(2).str("NodeAddr").map(2).str("Addr").str(&self.addr).str("Node").str(&self.node);
        w.str("Services").array(self.services.len());
        for service in &self.services {
            w.str(service);
        }
        out.into()
    }

    fn decode(payload: &[u8]) -> Result<Announcement, Malformed> {
        let mut announcement = Announcement::default();
        Reader::new(payload).fields(&["NodeAddr", "Services"], |index, r| {
            if index == 1 {
                // An element takes a byte at least.
                let len = r.array_len()?;
                announcement.services =
                    (0..len).map(|_| r.str().map(str::to_owned)).collect::<Result<_, _>>()?;
                return Ok(());
            }
            r.fields(&["Addr", "Node"], |index, r| {
                let field = if index == 0 { &mut announcement.addr } else { &mut announcement.node };
                *field = r.str()?.to_owned();
                Ok(())
            })
        })?;
        Ok(announcement)
    }
}

/// For the fuzz target: a decodable payload survives a round trip.
pub fn reread(payload: &[u8]) {
    if let Ok(announcement) = Announcement::decode(payload) {
        assert_eq!(Announcement::decode(&announcement.encode()), Ok(announcement));
    }
}

impl Blued {
    /// Announces an app to Blued agents. Tidings agents use the registry, so a failure does not fail the registration.
    pub(super) async fn announce(&self, app: &App) {
        if self.0.apps.is_read_only(&app.addr) {
            return;
        }
        let services = app.providers.clone();
        let announcement = Announcement { node: self.name().to_owned(), addr: app.addr.clone(), services };
        self.send_event(REGISTER, announcement.encode(), &app.addr).await;
    }

    /// Withdraws an address from Blued agents.
    pub(super) async fn withdraw_address(&self, addr: &str) {
        let mut payload = Vec::new();
        Writer::new(&mut payload, Dialect::Gossip).str(addr);
        self.send_event(UNREGISTER, payload.into(), addr).await;
    }

    async fn send_event(&self, name: &str, payload: Bytes, addr: &str) {
        // Receivers must not coalesce it: see `EVENTS`.
        let sent = self.0.control.node().user_event(name, payload, false).await;
        if let Err(error) = sent {
            let problem = "failed to notify Blued agents about the app at";
            self.warn(format_args!("{problem} '{addr}': {error}"));
        }
    }

    /// Handles events until the node stops.
    pub(super) async fn listen(self, mut events: Events) {
        while let Some(notice) = events.next().await {
            match notice {
                Notice::Event(event) => self.on_event(&event).await,
                Notice::Missed(count) => self.warn(format_args!(
                    "{count} events dropped, so this agent may not know about some services \
                        that are registered on Blued agents"
                )),
                _ => {}
            }
        }
    }

    async fn on_event(&self, event: &Event) {
        match event {
            Event::User(event) => self.on_user_event(event).await,
            Event::Members(change)
                if !matches!(change.kind, MemberEventKind::Join | MemberEventKind::Update) =>
            {
                for member in &change.members {
                    self.0.routers.remote.forget_node(member.name());
                }
            }
            // Only a TCP address is useful to a remote caller.
            Event::Query(query) if &*query.name == RPC_ADDR && self.rpc_addr().port() != 0 => {
                let answer = reachable(self.rpc_addr(), self.0.control.node().advertised());
                // The query is over, or a script has answered it.
                let _ = self.0.control.node().respond(query.id, answer.to_string()).await;
            }
            _ => {}
        }
    }

    async fn on_user_event(&self, event: &UserEvent) {
        let decoded = match &*event.name {
            REGISTER => match Announcement::decode(&event.payload) {
                Ok(announcement) => {
                    self.on_announcement(event, &announcement);
                    self.remove_if_moved(event.ltime, &announcement).await;
                    Ok(())
                }
                Err(error) => Err(error),
            },
            UNREGISTER => Reader::new(&event.payload)
                .str()
                .map(|addr| self.0.routers.remote.withdraw(addr, event.ltime)),
            _ => return,
        };
        if let Err(error) = decoded {
            let name = &event.name;
            self.warn(format_args!("malformed event '{name}': {error}"));
        }
    }

    fn on_announcement(&self, event: &UserEvent, announcement: &Announcement) {
        let counts = super::routers::uses_announcements(&self.0.directory.snapshot(), &announcement.node);
        let Announcement { node, addr, services } = announcement;
        if counts && !self.0.routers.remote.announce(node, addr, services, event.ltime) {
            self.warn(format_args!(
                "the table of apps on Blued agents is full: ignoring some services of '{addr}' on '{node}'"
            ));
        }
    }

    /// Removes a local app that another agent has announced more recently: it has moved. A loopback address is a different
    /// app on each host.
    async fn remove_if_moved(&self, at: LamportTime, announcement: &Announcement) {
        if announcement.node == self.name() {
            return self.0.apps.announced(&announcement.addr, at);
        }
        if address::is_loopback(&announcement.addr) {
            return;
        }
        let _guard = self.address_lock(&announcement.addr).lock().await;
        if self.0.apps.has_older(&announcement.addr, at) {
            self.remove(&announcement.addr).await;
        }
    }
}

/// Replaces a wildcard address with the advertised one.
fn reachable(listening: SocketAddr, advertised: SocketAddr) -> SocketAddr {
    if listening.ip().is_unspecified() {
        SocketAddr::new(advertised.ip(), listening.port())
    } else {
        listening
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_announcement_is_read_as_it_is_written_in_either_dialect() {
        let announcement = Announcement {
            node: "foo".into(),
            addr: "http://127.0.0.1:8081".into(),
            services: vec!["x.c".into(), "y.c".into()],
        };
        let bytes = announcement.encode();
        assert!(bytes.starts_with(b"\x82\xa8NodeAddr\x82\xa4Addr\xb5http:"));
        assert_eq!(Announcement::decode(&bytes), Ok(announcement));
        let nothing =
            Announcement::decode(b"\x82\xa8NodeAddr\x82\xa4Node\xa1n\xa4Addr\xd9\x01a\xa8Services\xc0");
        let expected = Announcement { node: "n".into(), addr: "a".into(), services: Vec::new() };
        assert_eq!(nothing, Ok(expected), "nil is an empty list");
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        for payload in
            [&b""[..], b"\x81", b"\x81\xa8Services\xdd\xff\xff\xff\xff", b"\xa1x", b"\x81\xa8NodeAddr\x01"]
        {
            assert!(Announcement::decode(payload).is_err(), "{payload:?}");
        }
    }

    #[test]
    fn a_wildcard_address_becomes_the_advertised_one() {
        let addr = |text: &str| text.parse::<SocketAddr>().unwrap();
        let own = addr("10.0.0.7:7946");
        assert_eq!(reachable(addr("0.0.0.0:7373"), own), addr("10.0.0.7:7373"));
        assert_eq!(reachable(addr("127.0.0.1:7373"), own), addr("127.0.0.1:7373"));
    }
}
