//! The driver's TCP connections.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use tidings_core::{StreamAction, StreamEvent, StreamId};

use crate::bugs::Bug;

type Dialed = (StreamId, io::Result<TcpStream>);

pub(crate) struct Streams {
    bug: Bug,
    listener: TcpListener,
    accepted: u64,
    links: BTreeMap<StreamId, Link>,
    connecting: BTreeSet<StreamId>,
    dialed: (Sender<Dialed>, Receiver<Dialed>),
}

struct Link {
    socket: TcpStream,
    unsent: VecDeque<u8>,
    has_sent: bool,
    received: usize,
    last_read: Instant,
    is_reading: bool,
    closed_at: Option<Instant>,
}

pub(crate) enum Notice {
    Data(Vec<u8>),
    Other(StreamEvent<'static>),
}

impl Notice {
    pub(crate) fn event(&self) -> StreamEvent<'_> {
        match self {
            Notice::Data(bytes) => StreamEvent::Data(bytes),
            Notice::Other(event) => *event,
        }
    }
}

impl Streams {
    pub(crate) fn new(addr: SocketAddr, bug: Bug) -> io::Result<Self> {
        let listener = TcpListener::bind(addr)?;
        listener.set_nonblocking(true)?;
        let (links, connecting) = (BTreeMap::new(), BTreeSet::new());
        Ok(Streams { bug, listener, accepted: 0, links, connecting, dialed: channel() })
    }

    pub(crate) fn execute(&mut self, id: StreamId, action: StreamAction) {
        match (action, self.links.get_mut(&id)) {
            (StreamAction::Connect { to }, _) => {
                self.connecting.insert(id);
                let dialed = self.dialed.0.clone();
                if self.bug == Bug::BlocksOnConnect {
                    let _ = dialed.send((id, TcpStream::connect_timeout(&to, Duration::from_millis(200))));
                } else {
                    thread::spawn(move || dialed.send((id, TcpStream::connect(to))));
                }
            }
            (StreamAction::Send(bytes), Some(link)) => {
                if self.bug == Bug::OverwritesUnsent {
                    link.unsent.clear();
                }
                link.unsent.extend(&*bytes);
                if self.bug == Bug::TruncatesRequests && !id.is_accepted() {
                    link.unsent.truncate(1 << 20);
                }
                link.has_sent = true;
            }
            (_, Some(_)) if self.bug == Bug::NeverCloses => {}
            (_, Some(link))
                if self.bug == Bug::ClosesOnlyAfterSending && !link.has_sent && link.is_reading => {}
            (_, Some(link)) => link.closed_at = Some(Instant::now()),
            (_, None) if self.bug == Bug::KeepsLateConnections => {}
            (_, None) => _ = self.connecting.remove(&id),
        }
    }

    /// Moves all bytes that can be moved, and returns what the node must learn.
    pub(crate) fn poll(&mut self) -> io::Result<Vec<(StreamId, Notice)>> {
        let (bug, mut notices) = (self.bug, Vec::new());
        while !(bug == Bug::LimitsConnections && self.links.len() >= 16
            || bug == Bug::LeaksConnections && self.accepted >= 256)
            && let Ok((socket, from)) = self.listener.accept()
        {
            self.accepted += u64::from(bug != Bug::ReusesStreamIds);
            let id = StreamId::accepted(self.accepted);
            let from = if bug == Bug::ReportsOwnAddress { socket.local_addr()? } else { from };
            self.add(id, socket)?;
            notices.push((id, Notice::Other(StreamEvent::Accepted { from })));
        }
        while let Ok((id, result)) = self.dialed.1.try_recv() {
            let event = match result {
                _ if !self.connecting.remove(&id) => None,
                Ok(socket) => {
                    self.add(id, socket)?;
                    (bug != Bug::OmitsConnected).then_some(StreamEvent::Connected)
                }
                Err(_) if bug == Bug::IgnoresConnectErrors => None,
                Err(error) if error.kind() == ErrorKind::ConnectionRefused && bug != Bug::OmitsRefused => {
                    Some(StreamEvent::Refused("cannot connect"))
                }
                Err(_) => Some(StreamEvent::Failed("cannot connect")),
            };
            notices.extend(event.map(|event| (id, Notice::Other(event))));
        }
        for (id, mut link) in std::mem::take(&mut self.links) {
            link.write(bug)?;
            notices.extend(link.read(id, bug).into_iter().map(|notice| (id, notice)));
            if !link.is_done(bug) {
                self.links.insert(id, link);
            }
        }
        Ok(notices)
    }

    fn add(&mut self, id: StreamId, socket: TcpStream) -> io::Result<()> {
        socket.set_nonblocking(true)?;
        let (unsent, last_read) = (VecDeque::new(), Instant::now());
        let link = Link {
            socket,
            unsent,
            has_sent: false,
            received: 0,
            last_read,
            is_reading: true,
            closed_at: None,
        };
        self.links.insert(id, link);
        Ok(())
    }
}

impl Link {
    fn write(&mut self, bug: Bug) -> io::Result<()> {
        self.socket.set_nonblocking(bug != Bug::BlocksOnWrites)?;
        while !self.unsent.is_empty() {
            match self.socket.write(self.unsent.as_slices().0) {
                Ok(written) => drop(self.unsent.drain(..written)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if bug == Bug::StopsOnWriteError => return Err(error),
                Err(_) => self.unsent.clear(),
            }
        }
        self.socket.set_nonblocking(true)
    }

    fn read(&mut self, id: StreamId, bug: Bug) -> Vec<Notice> {
        let (mut notices, mut buffer) = (Vec::new(), [0; 1 << 16]);
        let is_limited =
            bug == if id.is_accepted() { Bug::LimitsIncomingBytes } else { Bug::LimitsOutgoingBytes };
        while self.is_reading && !(is_limited && self.received >= 1 << 16) {
            let end = match self.socket.read(&mut buffer) {
                Ok(len @ 1..) => {
                    (self.received, self.last_read) = (self.received + len, Instant::now());
                    self.is_reading = bug != Bug::ReadsOnce;
                    notices.push(Notice::Data(buffer[..len].into()));
                    continue;
                }
                Ok(_) if bug == Bug::DropsUnsentAtEnd && self.unsent.len() > 1 << 16 => {
                    self.unsent.clear();
                    None
                }
                Ok(_) if bug == Bug::OmitsClosed || bug == Bug::OmitsOutgoingClosed && !id.is_accepted() => {
                    None
                }
                Ok(_) => Some(StreamEvent::Closed),
                Err(_) if bug == Bug::OwnReadTimeout && self.last_read.elapsed().as_secs() >= 5 => {
                    Some(StreamEvent::Failed("timed out"))
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(_) if bug == Bug::IgnoresIncomingResets && id.is_accepted() => None,
                Err(_) if bug == Bug::IgnoresOutgoingResets && !id.is_accepted() => None,
                Err(_) => Some(StreamEvent::Failed("cannot read")),
            };
            self.is_reading = false;
            notices.extend(end.map(Notice::Other));
        }
        if self.closed_at.is_some() { Vec::new() } else { notices }
    }

    fn is_done(&self, bug: Bug) -> bool {
        self.closed_at.is_some_and(|since| {
            let has_expired = since.elapsed().as_secs() >= 10 && bug != Bug::LingersForever;
            self.unsent.is_empty() || has_expired || bug == Bug::ClosesBeforeFlush
        })
    }
}
