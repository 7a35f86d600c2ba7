//! A polling driver that can make one mistake on request.

use std::error::Error;
use std::net::{SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::time::{Duration, Instant, UNIX_EPOCH};
use std::{iter, thread};

use tidings_conformance::Application;
use tidings_core::{Command, Event, Input, Node, Output, Persist, Reply, ResolveId, Time};

use crate::bugs::Bug;
use crate::files::Files;
use crate::streams::Streams;

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const TICK: Duration = Duration::from_millis(10);

struct Driver<'a> {
    app: &'a Application,
    bug: Bug,
    node: Node,
    start: Instant,
    /// When the node got its last input.
    last: Time,
    last_tick: Instant,
    sender: UdpSocket,
    streams: Streams,
    files: Files,
    resolved: Option<Vec<SocketAddr>>,
}

pub(crate) fn drive(app: &Application, bug: Bug) -> Outcome {
    let mut config = app.config();
    let (udp, streams) = (UdpSocket::bind(config.advertise)?, Streams::new(config.advertise, bug)?);
    udp.set_read_timeout(Some(if bug == Bug::TimeoutsOnlyWhenIdle { TICK * 10 } else { TICK }))?;
    let mut seed = [7; 32];
    match bug {
        Bug::ConstantSeed => {}
        Bug::SeedFromAddress => seed[..2].copy_from_slice(&config.advertise.port().to_le_bytes()),
        Bug::SeedFromSeconds => {
            seed[..8].copy_from_slice(&(UNIX_EPOCH.elapsed()?.as_secs() / 10).to_le_bytes())
        }
        _ => getrandom::fill(&mut seed)?,
    }
    let (files, restored) = Files::load(app.data_dir(), &mut config, bug)?;
    let node = Node::restore(config, seed, Time::ZERO, &restored)?;
    let sender =
        if bug == Bug::SendsFromAnotherPort { UdpSocket::bind("127.0.0.1:0") } else { udp.try_clone() }?;
    let (start, last) = (Instant::now(), Time::ZERO);
    let mut driver =
        Driver { app, bug, node, start, last, last_tick: start, sender, streams, files, resolved: None };
    let buffer_len = match bug {
        Bug::SmallBuffer => 1500,
        Bug::MediumBuffer => 16 << 10,
        _ => 65_535,
    };
    let (mut buffer, mut backlog) = (vec![0; buffer_len], Vec::new());
    while app.is_running() {
        let is_idle = if bug == Bug::LeavesDatagramsWaiting {
            driver.receive_some(&udp, &mut buffer, &mut backlog)?
        } else {
            driver.receive(&udp, &mut buffer)?
        };
        driver.take_commands()?;
        for (id, notice) in driver.streams.poll()? {
            driver.input(Input::Stream { id, event: notice.event() })?;
        }
        if driver.passes_timeout(is_idle) {
            driver.input(Input::Timeout)?;
        }
        driver.execute_outputs()?;
    }
    driver.files.close()
}

impl Driver<'_> {
    /// Returns whether the wait timed out.
    fn receive(&mut self, udp: &UdpSocket, buffer: &mut [u8]) -> Outcome<bool> {
        let Ok((len, from)) = udp.recv_from(buffer) else { return Ok(true) };
        if len > 0 && self.bug != Bug::IgnoresDatagrams {
            self.input(Input::Datagram { from, payload: &buffer[..len] })?;
        }
        Ok(false)
    }

    /// Acts like an edge-triggered loop that reads at most 64 datagrams for each wake-up.
    fn receive_some(
        &mut self,
        udp: &UdpSocket,
        buffer: &mut [u8],
        backlog: &mut Vec<(SocketAddr, Vec<u8>)>,
    ) -> Outcome<bool> {
        let before = backlog.len();
        backlog.extend(iter::from_fn(|| {
            udp.recv_from(buffer).ok().map(|(len, from)| (from, buffer[..len].to_vec()))
        }));
        let count = if backlog.len() > before { backlog.len().min(64) } else { 0 };
        for (from, payload) in backlog.drain(..count) {
            self.input(Input::Datagram { from, payload: &payload })?;
        }
        Ok(count == 0)
    }

    fn take_commands(&mut self) -> Outcome {
        let mut commands = Vec::from_iter(iter::from_fn(|| self.app.poll_command()));
        // These bugs need a whole burst in one turn.
        let collects = self.bug == Bug::DropsCommandsInBursts
            || self.bug == Bug::ReordersWrites && matches!(commands.first(), Some((_, Command::Registry(_))));
        if collects && !commands.is_empty() {
            thread::sleep(TICK * 10);
            commands.extend(iter::from_fn(|| self.app.poll_command()));
            commands.truncate(64);
        }
        for (token, command) in commands {
            match command {
                Command::Leave if self.bug == Bug::SkipsLeave && !self.node.config().snapshot => {
                    self.app.handle_output(Output::Reply { token, result: Ok(Reply::Done) })
                }
                command => self.input(Input::Command { token, command })?,
            }
        }
        Ok(())
    }

    fn passes_timeout(&mut self, is_idle: bool) -> bool {
        match self.bug {
            Bug::NoTimeouts => false,
            Bug::TimeoutsOnlyWhenIdle => is_idle,
            Bug::FixedTick if self.last_tick.elapsed() < Duration::from_millis(500) => false,
            Bug::FixedTick => {
                self.last_tick = Instant::now();
                true
            }
            _ => self.node.poll_timeout().is_some_and(|due| due <= self.now()),
        }
    }

    fn now(&self) -> Time {
        Time::ZERO
            + match self.bug {
                Bug::FastClock => self.start.elapsed() * 1000,
                Bug::SlowClock => self.start.elapsed() / 2,
                _ => self.start.elapsed(),
            }
    }

    fn input(&mut self, input: Input<'_>) -> Outcome {
        let is_stale = match input {
            Input::Command { .. } => self.bug == Bug::StaleTime,
            Input::Datagram { .. } => self.bug == Bug::StaleTimeForDatagrams,
            Input::Stream { .. } => self.bug == Bug::StaleTimeForStreams,
            _ => false,
        };
        if !is_stale {
            self.last = self.now();
        }
        self.node.handle_input(self.last, input)?;
        // Only the driver that limits its outputs handles them after each input.
        if self.bug == Bug::LimitsOutputs { self.execute_at_most(64) } else { Ok(()) }
    }

    fn execute_outputs(&mut self) -> Outcome {
        if self.bug == Bug::ReordersWrites {
            let (writes, others): (Vec<_>, Vec<_>) = iter::from_fn(|| self.node.poll_output())
                .partition(|it| matches!(it, Output::Persist(Persist::Registry { .. })));
            others.into_iter().chain(writes.into_iter().rev()).try_for_each(|it| self.execute(it))?;
        }
        if self.bug == Bug::LimitsOutputs { Ok(()) } else { self.execute_at_most(usize::MAX) }
    }

    fn execute_at_most(&mut self, limit: usize) -> Outcome {
        for _ in 0..limit {
            let Some(output) = self.node.poll_output() else { break };
            self.execute(output)?;
        }
        Ok(())
    }

    fn execute(&mut self, output: Output) -> Outcome {
        match output {
            Output::Datagram { to, payload } => match self.sender.send_to(&payload, to) {
                Err(error) if self.bug == Bug::StopsOnSendError => return Err(error.into()),
                _ => {}
            },
            Output::Stream { id, action } => self.streams.execute(id, action),
            Output::Resolve { id, host, port } => self.resolve(id, &host, port)?,
            Output::Persist(write) => {
                if let Some(persisted) = self.files.save(write)? {
                    self.input(persisted)?;
                }
            }
            Output::ReadClock if self.bug == Bug::WrongWallClock => {
                self.input(Input::Clock(self.start.elapsed() + TICK))?
            }
            Output::ReadClock => self.input(Input::Clock(UNIX_EPOCH.elapsed()?))?,
            Output::Reply { result: Err(_), .. } if self.bug == Bug::DropsErrorReplies => {}
            Output::Event(_) if self.bug == Bug::DropsEvents => {}
            Output::Event(Event::Query(_)) if self.bug == Bug::DropsQueries => {}
            Output::Event(_) if self.bug == Bug::RepeatsEvents => {
                self.app.handle_output(output.clone());
                self.app.handle_output(output);
            }
            other => self.app.handle_output(other),
        }
        Ok(())
    }

    fn resolve(&mut self, id: ResolveId, host: &str, port: u16) -> Outcome {
        let mut result = (host, port).to_socket_addrs().map(Vec::from_iter).map_err(|it| it.to_string());
        match (self.bug, &mut result) {
            (Bug::IgnoresResolve, _) | (Bug::HidesResolveErrors, Err(_)) => return Ok(()),
            (Bug::CachesResolvedPort, Ok(addrs)) => {
                *addrs = self.resolved.get_or_insert(addrs.clone()).clone()
            }
            _ => {}
        }
        self.input(Input::Resolved { id, result })
    }
}
