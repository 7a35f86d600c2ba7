//! Sends the log to syslog.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use socket2::{Domain, SockAddr, Socket, Type};
use tokio::time::timeout;

use super::logger::{Format, Level, Line, Log, Subscription};
use crate::util::errors::reason;

/// The usual paths of the syslog socket.
const SOCKETS: [&str; 3] = ["/dev/log", "/var/run/syslog", "/var/run/log"];
/// Messages kept while the system log is unavailable; the oldest are dropped.
const QUEUE_MAX: usize = 512;
/// Time between attempts to connect.
const RETRY: Duration = Duration::from_secs(1);
/// Time between attempts to write to a socket that is full.
const RETRY_FULL: Duration = Duration::from_millis(50);
const FACILITIES: [&str; 24] = [
    "KERN", "USER", "MAIL", "DAEMON", "AUTH", "SYSLOG", "LPR", "NEWS", "UUCP", "CRON", "AUTHPRIV", "FTP", "",
    "", "", "", "LOCAL0", "LOCAL1", "LOCAL2", "LOCAL3", "LOCAL4", "LOCAL5", "LOCAL6", "LOCAL7",
];

/// A syslog facility.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Facility(u8);

impl Facility {
    /// The facility with this name, such as `LOCAL0`, in any letter case.
    #[must_use]
    pub fn parse(name: &str) -> Option<Facility> {
        let number = FACILITIES.iter().position(|it| !it.is_empty() && it.eq_ignore_ascii_case(name))?;
        u8::try_from(number).ok().map(Facility)
    }
}

/// A connection to the system's log, which may start later than the agent, and restart.
pub struct Syslog {
    facility: Facility,
    sockets: Vec<PathBuf>,
    socket: Option<Socket>,
    queue: VecDeque<String>,
    /// Bytes of the first message that a stream has taken.
    sent: usize,
}

impl Syslog {
    pub fn new(facility: Facility) -> Syslog {
        Syslog::at(facility, SOCKETS.map(PathBuf::from).to_vec())
    }

    fn at(facility: Facility, sockets: Vec<PathBuf>) -> Syslog {
        Syslog { facility, sockets, socket: None, queue: VecDeque::new(), sent: 0 }
    }

    /// Whether there is a system log now.
    pub fn is_listening(&self) -> bool {
        self.connect().is_ok()
    }

    /// journald and rsyslog have a datagram socket; syslog-ng often has a stream socket.
    fn connect(&self) -> io::Result<Socket> {
        let connect = |path: &Path, kind| {
            let socket = Socket::new(Domain::UNIX, kind, None)?;
            // The daemon may be stuck, and the agent must not wait for it.
            socket.set_nonblocking(true)?;
            socket.connect(&SockAddr::unix(path)?).map(|()| socket)
        };
        let mut attempts = self
            .sockets
            .iter()
            .map(|path| connect(path, Type::DGRAM).or_else(|_| connect(path, Type::STREAM)));
        let first = attempts.next().unwrap_or_else(|| Err(io::ErrorKind::NotFound.into()));
        first.or_else(|error| attempts.find_map(Result::ok).ok_or(error))
    }

    /// Forwards lines at the log's level, and logs when forwarding fails or recovers.
    pub async fn follow(mut self, log: Log) {
        let format = log.format();
        let Subscription { backlog, mut live } = log.subscribe_as(format, Level::Trace, "syslog".into());
        for line in backlog.iter().filter(|line| log.shows(line.level)) {
            self.push(line, format);
        }
        let mut is_failing = false;
        loop {
            // The second attempt reaches a daemon that has restarted.
            let flushed = self.flush().or_else(|_| self.flush());
            match (&flushed, is_failing) {
                (Err(error), false) => log.warn(
                    "agent",
                    format_args!(
                        "Cannot write to the system log at {}: {}; retrying",
                        SOCKETS[0],
                        reason(error)
                    ),
                ),
                (Ok(()), true) => log.info("agent", format_args!("Connected to the system log")),
                _ => {}
            }
            is_failing = flushed.is_err();
            let next = if self.queue.is_empty() {
                Ok(live.recv().await)
            } else {
                timeout(if is_failing { RETRY } else { RETRY_FULL }, live.recv()).await
            };
            match next {
                Ok(None) => return,
                Ok(Some(line)) if log.shows(line.level) => self.push(&line, format),
                _ => {}
            }
        }
    }

    /// Sends as much as the socket takes. After an error the next call connects again.
    fn flush(&mut self) -> io::Result<()> {
        let socket = match self.socket.take() {
            Some(socket) => socket,
            None => {
                self.sent = 0;
                self.connect()?
            }
        };
        while let Some(message) = self.queue.front() {
            match socket.send(&message.as_bytes()[self.sent..]) {
                Ok(count) => self.sent += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                // No retry would help, and it must not hold up later messages.
                Err(error) if error.raw_os_error() == Some(nix::libc::EMSGSIZE) => self.sent = message.len(),
                Err(error) => return Err(error),
            }
            if self.sent == message.len() {
                self.queue.pop_front();
                self.sent = 0;
            }
        }
        self.socket = Some(socket);
        Ok(())
    }

    fn push(&mut self, line: &Line, format: Format) {
        let severity = match line.level {
            Level::Trace | Level::Debug => 7,
            Level::Info => 5,
            Level::Warn => 4,
            Level::Err => 3,
        };
        let text = match format {
            // The system adds the time, and the severity carries the level.
            Format::Text => line.text.split_once("] ").map_or(&*line.text, |(_, text)| text),
            Format::Json => &*line.text,
        };
        let priority = u16::from(self.facility.0) * 8 + severity;
        let now = chrono::Local::now().format("%b %e %H:%M:%S");
        let message = format!("<{priority}>{now} serf[{}]: {text}\n", std::process::id());
        if self.queue.len() == QUEUE_MAX {
            // A message that was begun is completed.
            self.queue.remove(usize::from(self.sent > 0));
        }
        self.queue.push_back(message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facilities_have_names() {
        let parse = |name| Facility::parse(name).map(|facility| facility.0);
        assert_eq!(
            [parse("LOCAL0"), parse("daemon"), parse(""), parse("nope")],
            [Some(16), Some(3), None, None]
        );
    }

    #[tokio::test]
    async fn lines_arrive_with_their_priority_and_without_their_level() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let facility = Facility::parse("local0").unwrap();
        assert!(!Syslog::at(facility, vec![path.clone()]).is_listening());
        let system = tokio::net::UnixDatagram::bind(&path).unwrap();
        let syslog = Syslog::at(facility, vec![dir.path().join("none"), path]);
        let log = Log::new(Level::Info, None);
        log.warn("serf", format_args!("early"));
        let follower = tokio::spawn(syslog.follow(log.clone()));
        for (level, text, priority) in [(4, "early", "<132>"), (5, "[x] late", "<133>")] {
            if level == 5 {
                log.debug("agent", format_args!("hidden"));
                log.info("serf", format_args!("{text}"));
            }
            let mut message = vec![0; 500];
            let len = system.recv(&mut message).await.unwrap();
            let message = String::from_utf8(message[..len].to_vec()).unwrap();
            assert!(message.starts_with(priority) && message.contains(" serf["), "{message}");
            assert!(message.ends_with(&format!("]: serf: {text}\n")), "{message}");
        }
        follower.abort();
    }

    #[tokio::test]
    async fn json_records_arrive_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let system = tokio::net::UnixDatagram::bind(&path).unwrap();
        let console = crate::log::Console::start(io::sink()).unwrap();
        console.set_format(Format::Json);
        let log = Log::new(Level::Info, Some(console));
        log.warn("serf", format_args!("[x] early"));
        let follower = tokio::spawn(Syslog::at(Facility(16), vec![path]).follow(log));
        let mut message = vec![0; 500];
        let len = system.recv(&mut message).await.unwrap();
        let (_, record) = str::from_utf8(&message[..len]).unwrap().split_once("]: ").unwrap();
        assert_eq!(serde_json::from_str::<serde_json::Value>(record).unwrap()["@message"], "[x] early");
        follower.abort();
    }
}
