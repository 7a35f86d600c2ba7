//! A sharded rate limiter. Each key has one owner, which counts the key's requests per minute.
//!
//! ```text
//! cargo run --example rate_limiter -- a 127.0.0.1:7946 /tmp/a 127.0.0.1:7946
//! cargo run --example rate_limiter -- b 127.0.0.1:7947 /tmp/b 127.0.0.1:7946
//! ```
//!
//! Type `take KEY`, `limit` or `limit NUMBER` into either one. Press Ctrl-D to drain the member and leave.
//!
//! The limit is durable, but the counts are in memory. They follow their keys when a member joins or drains, and start again
//! after a crash. While a key moves, or on both sides of a partition, it can therefore get more than its limit.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tidings_tokio::core::{Config, Event, Member, Seeds, Status};
use tidings_tokio::{Handle, MemberRequest, Notice, Options, SpawnError, mpsc};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;
/// A version, its author and the requests per window. The highest version wins, and the author's name breaks a tie.
type Limit = (u64, String, u32);

const WINDOW: Duration = Duration::from_secs(60);
const DEFAULT_LIMIT: u32 = 10;
const KEYS_MAX: usize = 100_000;
const TIMEOUT: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_millis(250);
/// How long a restarted member looks for its cluster before it serves alone.
const REJOIN_TIME: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(crate) struct Limiter {
    pub(crate) node: Handle,
    /// Each key's count, and the end of its window.
    counts: Arc<Mutex<BTreeMap<String, (u32, Instant)>>>,
    /// Held while this member writes its copy of the limit, so that an older one cannot overwrite a newer one.
    writing: Arc<Mutex<()>>,
}

/// Tags are not saved, so a restarted member owns no keys until it is ready again.
fn is_serving(member: &Member) -> bool {
    member.status() == Status::Alive && member.tags().get("limiter") == Some("serving")
}

/// Reads `NUMBER NUMBER TEXT`, the format of both a limit and a moved count.
fn parse(text: &str) -> Option<(u64, String, u32)> {
    let mut words = text.splitn(3, ' ');
    let (first, second) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
    Some((first, words.next()?.to_owned(), second))
}

impl Limiter {
    /// Starts a member. A test passes a `spawn` that uses a simulated network.
    pub(crate) async fn start(
        config: Config,
        data_dir: PathBuf,
        seeds: Vec<String>,
        spawn: impl FnOnce(Config, Options) -> std::result::Result<Handle, SpawnError>,
    ) -> Result<Limiter> {
        let (sender, requests) = mpsc::channel(1024);
        let mut options = Options::default();
        (options.requests, options.data_dir) = (Some(sender), Some(data_dir));
        let limiter =
            Limiter { node: spawn(config, options)?, counts: Arc::default(), writing: Arc::default() };
        tokio::spawn(watch_notices(limiter.node.clone()));
        limiter.node.seek(Seeds::new(seeds, Duration::from_secs(10))).await?;
        tokio::spawn(limiter.clone().serve(requests));
        tokio::spawn(limiter.clone().follow_limit());
        tokio::spawn(limiter.clone().follow_owners());
        Ok(limiter)
    }

    pub(crate) fn owner(&self, key: &str) -> Option<String> {
        Some(self.node.view().owner(key.as_bytes(), is_serving)?.name().to_owned())
    }

    fn owns(&self, key: &str) -> bool {
        self.owner(key).is_some_and(|owner| owner == self.node.config().name)
    }

    /// Counts a request for `key` at its owner, and returns whether it is within the limit.
    pub(crate) async fn take(&self, key: &str) -> Result<bool> {
        if key.len() > 256 || key.contains('\n') {
            return Err("a key must be one line of at most 256 bytes".into());
        }
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let error = match self.owner(key) {
                None => "no member is serving yet; a new cluster needs two members, or one that is its own only seed".into(),
                Some(owner) => match self.node.request(&owner, format!("take\n{key}"), TIMEOUT).await {
                    Ok(response) => return Ok(response == "true"),
                    // Members disagree about owners for a moment. A retry may count twice, which errs on the safe side.
                    Err(error) => error.into(),
                },
            };
            if Instant::now() >= deadline {
                return Err(error);
            }
            sleep(RETRY).await;
        }
    }

    /// `None` until this member first serves.
    fn saved_limit(&self) -> Option<Limit> {
        parse(&self.node.property(&self.node.config().name, "limit")?)
    }

    pub(crate) fn limit(&self) -> Limit {
        self.saved_limit().unwrap_or((0, String::new(), DEFAULT_LIMIT))
    }

    /// Changes the limit for the whole cluster. Of two changes at the same time, all members keep the same one.
    pub(crate) async fn set_limit(&self, requests: u32) -> Result<()> {
        if !self.node.view().local().is_some_and(is_serving) {
            return Err("this member does not know the current limit yet, or is draining".into());
        }
        // The generation is the time of this member's start, so a change also beats those that the member missed while it was down.
        let Config { name, registry, .. } = &**self.node.config();
        self.raise_limit(|(version, ..)| (registry.generation.max(version + 1), name.clone(), requests)).await
    }

    async fn raise_limit(&self, next: impl FnOnce(Limit) -> Limit) -> Result<()> {
        let _writing = self.writing.lock().await;
        let limit @ (version, author, requests) = &next(self.limit()).max(self.limit());
        if Some(limit) != self.saved_limit().as_ref() {
            self.node.set_property("limit", format!("{version} {requests} {author}")).await?;
        }
        Ok(())
    }

    /// A property is removed along with its member, so every member publishes and saves its own copy of the newest limit.
    async fn follow_limit(self) {
        // Until then, this member would apply an old limit, and would consider itself the owner of every key. One that has
        // served before may be the last member, so it does not wait forever.
        let patience = self.saved_limit().map_or(Duration::MAX, |_| REJOIN_TIME);
        if let Ok(Err(error)) = timeout(patience, self.node.synced()).await {
            return eprintln!("cannot serve: {error}");
        }
        let (mut watch, mut tags) =
            (self.node.watch_properties("limit"), Some(("limiter".into(), "serving".into())));
        while let Some(changes) = watch.next().await {
            let newest = changes.iter().filter_map(|it| parse(it.value.as_deref()?)).max();
            if let Err(error) = self.raise_limit(|own| newest.unwrap_or(own)).await {
                eprintln!("cannot save the limit: {error}");
            }
            if let Some(tag) = tags.take() {
                // The tag takes effect even if its broadcast times out.
                let _ = self.node.update_tags(vec![], vec![tag], false).await;
            }
        }
    }

    async fn serve(self, mut requests: mpsc::Receiver<MemberRequest>) {
        while let Some(MemberRequest { body, reply, .. }) = requests.recv().await {
            let (body, mut counts, now) =
                (String::from_utf8_lossy(&body), self.counts.lock().await, Instant::now());
            match body.split_once('\n') {
                Some(("take", key))
                    if self.owns(key) && (counts.len() < KEYS_MAX || counts.contains_key(key)) =>
                {
                    let (count, end) = counts.entry(key.to_owned()).or_insert((0, now));
                    (*count, *end) =
                        if *end <= now { (1, now + WINDOW) } else { (count.saturating_add(1), *end) };
                    reply.answer((*count <= self.limit().2).to_string());
                }
                Some(("adopt", lines))
                    if self.node.view().local().is_some_and(is_serving) && counts.len() < KEYS_MAX =>
                {
                    for (millis, key, moved) in lines.split('\n').filter_map(parse) {
                        let (count, end) = counts.entry(key).or_insert((0, now));
                        *count = if *end <= now { moved } else { count.saturating_add(moved) };
                        *end = (*end).max(now + WINDOW.min(Duration::from_millis(millis)));
                    }
                    reply.answer("");
                }
                _ => reply.refuse("the key is moving, or its owner is full; try again"),
            }
        }
    }

    /// Looks for moved keys after each change of the members, and every second, to retry and to drop old windows.
    async fn follow_owners(self) {
        let mut changes = self.node.changes();
        while !matches!(timeout(Duration::from_secs(1), changes.changed()).await, Ok(Err(_))) {
            self.hand_over().await;
        }
    }

    /// Sends the counts of moved keys to their new owners.
    async fn hand_over(&self) {
        let (mut moved, mut counts, now) =
            (BTreeMap::<_, Vec<_>>::new(), self.counts.lock().await, Instant::now());
        counts.retain(|_, (_, end)| *end > now);
        for (key, (count, end)) in &*counts {
            if let Some(owner) = self.owner(key).filter(|owner| *owner != self.node.config().name) {
                moved
                    .entry(owner)
                    .or_default()
                    .push((key.clone(), format!("{} {count} {key}", (*end - now).as_millis())));
            }
        }
        drop(counts);
        for (owner, keys) in &moved {
            for batch in keys.chunks(4096) {
                let body = batch.iter().fold("adopt".to_owned(), |body, (_, line)| body + "\n" + line);
                if self.node.request(owner, body, TIMEOUT).await.is_ok() {
                    let mut counts = self.counts.lock().await;
                    batch.iter().for_each(|(key, _)| _ = counts.remove(key));
                }
            }
        }
    }

    /// Gives up this member's keys, waits up to 10 s for their counts to move, and leaves the cluster.
    pub(crate) async fn drain(&self) -> Result<()> {
        let _ = self.node.update_tags(vec!["limiter".into()], vec![], false).await;
        let deadline = Instant::now() + 5 * TIMEOUT;
        while self.node.view().iter().any(is_serving)
            && !self.counts.lock().await.is_empty()
            && Instant::now() < deadline
        {
            sleep(RETRY).await;
        }
        if let lost @ 1.. = self.counts.lock().await.len() {
            eprintln!("no member has taken over the counts of {lost} keys");
        }
        Ok(self.node.leave_and_shutdown().await?)
    }
}

async fn watch_notices(node: Handle) {
    let mut notices = node.subscribe();
    while let Some(notice) = notices.next().await {
        match notice {
            Notice::DataDirWarning(text) => eprintln!("{text}"),
            Notice::Event(event) => match &*event {
                Event::SeedsTried(tried) if tried.alone && tried.retries == 1 => {
                    eprintln!("found no other member yet; seeds that failed: {:?}", tried.failures);
                }
                Event::NameLost { .. } => {
                    eprintln!("another member has this name; stopping");
                    let _ = node.shutdown().await;
                }
                _ => {}
            },
            _ => {}
        }
    }
}

async fn execute(limiter: &Limiter, line: &str) -> Result<String> {
    Ok(match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["take", key] => if limiter.take(key).await? { "allowed" } else { "denied" }.to_owned(),
        ["limit"] => format!("{} per minute", limiter.limit().2),
        ["limit", requests] => limiter.set_limit(requests.parse()?).await.map(|()| "changed".to_owned())?,
        _ => return Err("commands: take KEY, limit, limit NUMBER".into()),
    })
}

pub(crate) async fn run(arguments: &[String]) -> Result<()> {
    let [name, addr, data_dir, _, ..] = arguments else {
        return Err("usage: rate_limiter NAME ADDRESS DIRECTORY SEED...".into());
    };
    let (config, seeds) = (Config::lan(name.as_str(), addr.parse()?), arguments[3..].to_vec());
    let limiter = Limiter::start(config, data_dir.into(), seeds, tidings_tokio::spawn).await?;
    while let Some(line) = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await? {
        println!("{}", execute(&limiter, &line?).await.unwrap_or_else(|error| format!("error: {error}")));
    }
    limiter.drain().await
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    if let Err(error) = run(&Vec::from_iter(std::env::args().skip(1))).await {
        eprintln!("error: {error}");
        // Returning would wait for a write to a disk that hangs.
        std::process::exit(1);
    }
}
