//! Resolves hostnames with the system's resolver, so that a silent name server delays only those who need it.
//!
//! A lookup blocks a thread for 10 s or more if the name server does not respond, and it cannot be canceled. On the runtime's
//! blocking pool, abandoned lookups would pile up until disk writes have to wait for them. Lookups therefore run on
//! separate threads, whose number is limited for the whole process:
//!
//! * Callers that need the same name share one lookup.
//! * Each class of names has its own threads, so names that keep timing out cannot take those of the others.
//!
//! No address is cached, so every result comes from a lookup that was running during the call.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use tokio::sync::{Semaphore, SemaphorePermit, watch};

/// A lookup that takes this long is probably waiting for a response that will not come.
const OVERDUE: Duration = Duration::from_secs(1);
/// Maximum number of names whose class is remembered.
const NAMES_MAX: usize = 16_384;
/// Maximum length of a name in DNS, with its final dot.
const NAME_LEN_MAX: usize = 254;
const HOSTS_FILE: &str = "/etc/hosts";

static SYSTEM: Resolver = Resolver::new(|host| Ok((host, 0).to_socket_addrs()?.collect()), [8, 192, 64]);

/// Resolves a `host:port`. If all threads are busy, callers get the next ones in the order of their calls.
///
/// # Errors
/// The address is malformed, or the host was not found.
pub async fn lookup_host(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(addr) = address.parse() {
        return Ok(vec![addr]);
    }
    let invalid = |problem| io::Error::new(io::ErrorKind::InvalidInput, problem);
    let (host, port) = address.rsplit_once(':').ok_or_else(|| invalid("invalid socket address"))?;
    let port = port.parse().map_err(|_| invalid("invalid port value"))?;
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    if host.len() > NAME_LEN_MAX {
        return Err(invalid("hostname too long"));
    }
    let mut found = SYSTEM.resolve(host).await?;
    found.iter_mut().for_each(|addr| addr.set_port(port));
    Ok(found)
}

/// What the latest lookup of a name suggests about the next one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Class {
    /// The name is `localhost` or is in the hosts file, so it needs no name server.
    Local,
    /// The name is new, has resolved, or has failed promptly.
    Ordinary,
    /// The lookup has timed out.
    Silent,
}

type Outcome = Result<Vec<SocketAddr>, Arc<io::Error>>;

#[derive(Clone)]
struct Lookup {
    started: Instant,
    outcome: watch::Receiver<Option<Outcome>>,
}

struct Names {
    /// The latest lookup of each name, while it runs.
    running: BTreeMap<String, Lookup>,
    classes: BTreeMap<String, Class>,
}

struct Resolver {
    /// Blocks.
    query: fn(&str) -> io::Result<Vec<SocketAddr>>,
    /// One permit for each thread, by [`Class`].
    threads: [Semaphore; 3],
    names: Mutex<Names>,
}

impl Names {
    fn class(&self, host: &str) -> Class {
        let class = self.classes.get(host).copied();
        class.unwrap_or(if host.eq_ignore_ascii_case("localhost") { Class::Local } else { Class::Ordinary })
    }
}

impl Resolver {
    const fn new(query: fn(&str) -> io::Result<Vec<SocketAddr>>, threads: [usize; 3]) -> Resolver {
        let [local, ordinary, silent] = threads;
        Resolver {
            query,
            threads: [
                Semaphore::const_new(local),
                Semaphore::const_new(ordinary),
                Semaphore::const_new(silent),
            ],
            names: Mutex::new(Names { running: BTreeMap::new(), classes: BTreeMap::new() }),
        }
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn resolve(&'static self, host: &str) -> io::Result<Vec<SocketAddr>> {
        let mut permit = None;
        let mut lookup = loop {
            match self.join_or_start(host, permit.take())? {
                Ok(lookup) => break lookup,
                Err(class) => {
                    permit = self.threads[class as usize].acquire().await.ok().map(|it| (class, it))
                }
            }
        };
        match lookup.outcome.wait_for(Option::is_some).await.as_deref() {
            Ok(Some(Ok(found))) => Ok(found.clone()),
            Ok(Some(Err(error))) => Err(io::Error::new(error.kind(), Arc::clone(error))),
            _ => Err(io::Error::other("the lookup has panicked")),
        }
    }

    /// Returns the lookup to wait for, or else the class of the permit that the caller has to bring.
    fn join_or_start(
        &'static self,
        host: &str,
        permit: Option<(Class, SemaphorePermit<'static>)>,
    ) -> io::Result<Result<Lookup, Class>> {
        let mut names = self.names();
        let class = names.class(host);
        let permit = match (names.running.get(host), permit) {
            (Some(running), _) if running.started.elapsed() < OVERDUE => return Ok(Ok(running.clone())),
            // If a thread is to spare, try again. Otherwise, one lost packet would fail every caller for 5 s.
            (Some(running), _) => match self.threads[Class::Silent as usize].try_acquire() {
                Ok(permit) => permit,
                Err(_) => return Ok(Ok(running.clone())),
            },
            // The class may have changed while the caller was waiting.
            (None, Some((permitted, permit))) if permitted == class => permit,
            (None, _) => return Ok(Err(class)),
        };
        let (sender, outcome) = watch::channel(None);
        let (name, started) = (host.to_owned(), Instant::now());
        thread::Builder::new().name("resolver".into()).spawn(move || {
            let outcome = (self.query)(&name);
            self.finish(name, started, outcome.is_ok());
            drop(permit);
            sender.send_replace(Some(outcome.map_err(Arc::new)));
        })?;
        let lookup = Lookup { started, outcome };
        names.running.insert(host.to_owned(), lookup.clone());
        Ok(Ok(lookup))
    }

    /// Records the end of a lookup. It may read the hosts file.
    fn finish(&self, host: String, started: Instant, is_found: bool) {
        let known = self.names().classes.get(&host).copied();
        let class = match known {
            _ if !is_found && started.elapsed() >= OVERDUE => Class::Silent,
            Some(class @ (Class::Local | Class::Ordinary)) => class,
            _ if is_local(&host) => Class::Local,
            _ => Class::Ordinary,
        };
        let mut names = self.names();
        if names.running.get(&host).is_some_and(|latest| latest.started == started) {
            names.running.remove(&host);
        }
        if known.is_none() && names.classes.len() >= NAMES_MAX {
            names.classes.pop_first();
        }
        names.classes.insert(host, class);
    }
}

fn is_local(host: &str) -> bool {
    let lists_host = |line: &str| {
        let entry = line.split('#').next().unwrap_or_default();
        entry.split_whitespace().any(|name| name.eq_ignore_ascii_case(host))
    };
    host.eq_ignore_ascii_case("localhost")
        || fs::read(HOSTS_FILE).is_ok_and(|text| String::from_utf8_lossy(&text).lines().any(lists_host))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::time::timeout;

    use super::*;

    const BRIEFLY: Duration = Duration::from_millis(50);
    const EVENTUALLY: Duration = Duration::from_secs(60);

    /// Never returns.
    fn hang() -> ! {
        loop {
            thread::park();
        }
    }

    #[tokio::test]
    async fn addresses_need_no_lookup_and_names_get_the_port() {
        for (address, expected) in
            [("10.0.0.1:80", "10.0.0.1:80"), ("::1:80", "[::1]:80"), ("[fe80::1%2]:80", "[fe80::1%2]:80")]
        {
            assert_eq!(lookup_host(address).await.unwrap(), [expected.parse().unwrap()]);
        }
        let found = lookup_host("localhost:81").await.unwrap();
        assert!(!found.is_empty() && found.iter().all(|it| it.ip().is_loopback() && it.port() == 81));
        for address in ["localhost", "localhost:x", &format!("{}:80", "x".repeat(255))] {
            assert_eq!(lookup_host(address).await.unwrap_err().kind(), io::ErrorKind::InvalidInput);
        }
    }

    #[tokio::test]
    async fn callers_share_a_lookup_and_localhost_has_its_own_threads() {
        static RESOLVER: Resolver =
            Resolver::new(|host| if host.starts_with("silent") { hang() } else { Ok(Vec::new()) }, [1, 2, 0]);
        for _ in 0..5 {
            assert!(timeout(BRIEFLY, RESOLVER.resolve("silent-1")).await.is_err());
        }
        timeout(EVENTUALLY, RESOLVER.resolve("good")).await.unwrap().unwrap();
        assert!(timeout(BRIEFLY, RESOLVER.resolve("silent-2")).await.is_err());
        assert!(timeout(BRIEFLY, RESOLVER.resolve("good")).await.is_err(), "the threads are limited");
        timeout(EVENTUALLY, RESOLVER.resolve("localhost")).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_name_that_has_timed_out_leaves_the_threads_to_the_others() {
        static QUERIES: AtomicUsize = AtomicUsize::new(0);
        static RESOLVER: Resolver = Resolver::new(
            |host| match host {
                "good" => Ok(Vec::new()),
                _ if QUERIES.fetch_add(1, Ordering::Relaxed) > 0 => hang(),
                _ => {
                    thread::sleep(OVERDUE);
                    Err(io::ErrorKind::TimedOut.into())
                }
            },
            [0, 1, 1],
        );
        assert_eq!(RESOLVER.resolve("silent").await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert!(timeout(OVERDUE, RESOLVER.resolve("silent")).await.is_err());
        timeout(EVENTUALLY, RESOLVER.resolve("good")).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_lost_query_does_not_delay_later_callers() {
        static QUERIES: AtomicUsize = AtomicUsize::new(0);
        static RESOLVER: Resolver = Resolver::new(
            |_| if QUERIES.fetch_add(1, Ordering::Relaxed) == 0 { hang() } else { Ok(Vec::new()) },
            [0, 1, 1],
        );
        assert!(timeout(OVERDUE + BRIEFLY, RESOLVER.resolve("db")).await.is_err());
        timeout(EVENTUALLY, RESOLVER.resolve("db")).await.unwrap().unwrap();
    }
}
