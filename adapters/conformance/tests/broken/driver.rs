//! A polling driver that can make one mistake on request.

use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::fs::{self, File};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::time::{Duration, Instant};

use tidings_conformance::Application;
use tidings_core::{
    Command, Event, Input, Node, Output, Persist, Reply, Restored, StreamAction, StreamEvent, StreamId, Time,
};

type Outcome = Result<(), Box<dyn Error>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    None,
    IgnoresDatagrams,
    SendsFromAnotherPort,
    SmallBuffer,
    DropsEvents,
    NoTimeouts,
    FastClock,
    ConstantSeed,
    ReusesStreamIds,
    NeverCloses,
    OmitsConnected,
    OmitsClosed,
    IgnoresConnectErrors,
    OmitsRefused,
    ReadsOnce,
    BlocksOnWrites,
    ClosesBeforeFlush,
    IgnoresResolve,
    DropsQueries,
    OmitsPersisted,
    OverwritesRegistrations,
    IgnoresSnapshot,
    SkipsLeave,
}

struct Driver<'a> {
    app: &'a Application,
    bug: Bug,
    node: Node,
    start: Instant,
    sender: UdpSocket,
    links: BTreeMap<StreamId, Link>,
}

struct Link {
    socket: TcpStream,
    unsent: VecDeque<u8>,
    is_reading: bool,
    is_closing: bool,
}

pub(crate) fn drive(app: &Application, bug: Bug) -> Outcome {
    let config = app.config();
    let (udp, tcp) = (UdpSocket::bind(config.advertise)?, TcpListener::bind(config.advertise)?);
    udp.set_read_timeout(Some(Duration::from_millis(10)))?;
    tcp.set_nonblocking(true)?;
    let mut seed = [7; 32];
    if bug != Bug::ConstantSeed {
        getrandom::fill(&mut seed)?;
    }
    let read = |name| fs::read(app.data_dir().join(name)).unwrap_or_default();
    let snapshot = if bug == Bug::IgnoresSnapshot { Vec::new() } else { read("snapshot") };
    let restored = Restored { registrations: read("log").into(), ..Restored::read(&snapshot, false, 100) };
    let node = Node::restore(config, seed, Time::ZERO, &restored)?;
    let sender =
        if bug == Bug::SendsFromAnotherPort { UdpSocket::bind("127.0.0.1:0") } else { udp.try_clone() }?;
    let mut driver = Driver { app, bug, node, start: Instant::now(), sender, links: BTreeMap::new() };
    let (mut accepted, mut buffer) = (0, vec![0; if bug == Bug::SmallBuffer { 1500 } else { 65_535 }]);
    while app.is_running() {
        if let Ok((len, from)) = udp.recv_from(&mut buffer) {
            driver.input_unless(Bug::IgnoresDatagrams, Input::Datagram { from, payload: &buffer[..len] })?;
        }
        while let Ok((socket, from)) = tcp.accept() {
            accepted += u64::from(bug != Bug::ReusesStreamIds);
            let id = StreamId::accepted(accepted);
            driver.add(id, socket)?;
            driver.input(Input::Stream { id, event: StreamEvent::Accepted { from } })?;
        }
        while let Some((token, command)) = app.poll_command() {
            match command {
                Command::Leave if bug == Bug::SkipsLeave => {
                    app.handle_output(Output::Reply { token, result: Ok(Reply::Done) })
                }
                command => driver.input(Input::Command { token, command })?,
            }
        }
        for id in Vec::from_iter(driver.links.keys().copied()) {
            driver.poll_stream(id, &mut buffer)?;
        }
        driver.input_unless(Bug::NoTimeouts, Input::Timeout)?;
        while let Some(output) = driver.node.poll_output() {
            driver.execute(output)?;
        }
    }
    Ok(())
}

impl Driver<'_> {
    fn input(&mut self, input: Input<'_>) -> Outcome {
        let speed = if self.bug == Bug::FastClock { 1000 } else { 1 };
        Ok(self.node.handle_input(Time::ZERO + self.start.elapsed() * speed, input)?)
    }

    fn input_unless(&mut self, bug: Bug, input: Input<'_>) -> Outcome {
        if self.bug == bug { Ok(()) } else { self.input(input) }
    }

    fn add(&mut self, id: StreamId, socket: TcpStream) -> Outcome {
        socket.set_nonblocking(true)?;
        self.links.insert(id, Link { socket, unsent: VecDeque::new(), is_reading: true, is_closing: false });
        Ok(())
    }

    fn poll_stream(&mut self, id: StreamId, buffer: &mut [u8]) -> Outcome {
        let link = self.links.get_mut(&id).unwrap();
        link.socket.set_nonblocking(self.bug != Bug::BlocksOnWrites)?;
        while let Ok(written @ 1..) = link.socket.write(link.unsent.make_contiguous()) {
            link.unsent.drain(..written);
        }
        link.socket.set_nonblocking(true)?;
        if link.is_closing && (link.unsent.is_empty() || self.bug == Bug::ClosesBeforeFlush) {
            self.links.remove(&id);
            return Ok(());
        }
        match link.is_reading.then(|| link.socket.read(buffer).map_err(|error| error.kind())) {
            None | Some(Err(ErrorKind::WouldBlock)) => Ok(()),
            Some(Ok(len @ 1..)) => {
                link.is_reading = self.bug != Bug::ReadsOnce;
                self.input(Input::Stream { id, event: StreamEvent::Data(&buffer[..len]) })
            }
            Some(_) => {
                link.is_reading = false;
                self.input_unless(Bug::OmitsClosed, Input::Stream { id, event: StreamEvent::Closed })
            }
        }
    }

    fn execute(&mut self, output: Output) -> Outcome {
        match output {
            Output::Datagram { to, payload } => drop(self.sender.send_to(&payload, to)),
            Output::Stream { id, action: StreamAction::Connect { to } } => {
                if let Ok(socket) = TcpStream::connect(to) {
                    self.add(id, socket)?;
                    return self.input_unless(
                        Bug::OmitsConnected,
                        Input::Stream { id, event: StreamEvent::Connected },
                    );
                }
                let event =
                    if self.bug == Bug::OmitsRefused { StreamEvent::Failed } else { StreamEvent::Refused };
                self.input_unless(
                    Bug::IgnoresConnectErrors,
                    Input::Stream { id, event: event("cannot connect") },
                )?;
            }
            Output::Stream { id, action } => match (self.links.get_mut(&id), action) {
                (Some(link), StreamAction::Send(bytes)) => link.unsent.write_all(&bytes)?,
                (Some(link), _) => link.is_closing = self.bug != Bug::NeverCloses,
                (None, _) => {}
            },
            Output::Resolve { id, host, port } => {
                let result = Ok((host, port).to_socket_addrs()?.collect());
                self.input_unless(Bug::IgnoresResolve, Input::Resolved { id, result })?;
            }
            Output::Persist(write) => self.save(write)?,
            Output::Event(_) if self.bug == Bug::DropsEvents => {}
            Output::Event(Event::Query(_)) if self.bug == Bug::DropsQueries => {}
            other => self.app.handle_output(other),
        }
        Ok(())
    }

    fn save(&mut self, write: Persist) -> Outcome {
        let (name, bytes, replace, id) = match write {
            Persist::Append { lines, .. } => ("snapshot", lines, false, None),
            Persist::Replace { lines } => ("snapshot", lines, true, None),
            Persist::Events { lines, id } => ("snapshot", lines, false, Some(id)),
            Persist::Registry { bytes, replace, id } => {
                ("log", bytes, replace || self.bug == Bug::OverwritesRegistrations, Some(id))
            }
            other => panic!("unexpected {other:?}"),
        };
        let path = self.app.data_dir().join(name);
        File::options()
            .create(true)
            .write(true)
            .append(!replace)
            .truncate(replace)
            .open(path)?
            .write_all(&bytes)?;
        id.map_or(Ok(()), |id| {
            self.input_unless(Bug::OmitsPersisted, Input::Persisted { id, result: Ok(()) })
        })
    }
}
