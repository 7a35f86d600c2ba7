//! A sharded cache. Each member publishes the shards that it holds, and routes each request to the shard's owner.
//!
//! ```text
//! cargo run --example shards -- a 127.0.0.1:7946
//! cargo run --example shards -- b 127.0.0.1:7947 127.0.0.1:7946
//! ```
//!
//! Type `put KEY VALUE`, `get KEY`, `shards` or `remove MEMBER` into either one. Press Ctrl-D to leave the cluster.
//!
//! Data is never copied. When a member leaves, its data is lost, and its shards start empty on their new owners. So do
//! the shards that a new member takes over. A failed member keeps its shards, because it may only be cut off, and
//! requests for them fail until it returns or you remove it. While news of a join or a removal spreads, members can
//! disagree about an owner, so a request may fail or read an old value.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::{Config, Status};
use tidings_tokio::{Handle, MemberRequest, Options, SpawnError, mpsc};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const SHARDS: u32 = 64;
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the name of a key's shard. Unlike the standard library's hash, this one is the same in every build.
pub(crate) fn shard_of(key: &str) -> String {
    let hash = key.bytes().fold(0_u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    format!("shard/{:02}", hash % SHARDS)
}

#[derive(Clone)]
pub(crate) struct Cache {
    pub(crate) node: Handle,
}

impl Cache {
    /// Starts a member, and joins `seeds` if there are any. A test passes a `spawn` that uses a simulated network.
    pub(crate) async fn start(
        mut config: Config,
        seeds: Vec<String>,
        spawn: impl FnOnce(Config, Options) -> std::result::Result<Handle, SpawnError>,
    ) -> Result<Cache> {
        config.tags.insert("app", "cache");
        let (sender, requests) = mpsc::channel(1024);
        let mut options = Options::default();
        options.requests = Some(sender); // also turns on properties
        let cache = Cache { node: spawn(config, options)? };
        if !seeds.is_empty() {
            // Until it has joined, a member considers itself the owner of every shard.
            cache.node.join(seeds, false).await?;
            cache.node.synced().await?;
        }
        let server = cache.clone();
        tokio::spawn(async move {
            if let Err(error) = server.serve(requests).await {
                eprintln!("the cache has stopped: {error}");
            }
        });
        Ok(cache)
    }

    pub(crate) fn owner(&self, shard: &str) -> Option<String> {
        let view = self.node.view();
        let owner = view.owner(shard.as_bytes(), |member| member.tags().get("app") == Some("cache"))?;
        Some(owner.name().to_owned())
    }

    fn owns(&self, shard: &str) -> bool {
        self.owner(shard).is_some_and(|owner| owner == self.node.config().name)
    }

    /// Returns each member's shards and the number of keys in each, without sending a request.
    pub(crate) fn holdings(&self) -> BTreeMap<String, Vec<(String, String)>> {
        let view = self.node.view();
        // A member's properties remain for a while after it has left.
        let names = view.iter().filter(|member| member.status() != Status::Left).map(|member| member.name());
        names.map(|name| (name.to_owned(), self.node.list_properties(name, "shard/"))).collect()
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Option<String>> {
        Ok(self.send(key, "").await?.strip_prefix('=').map(str::to_owned))
    }

    pub(crate) async fn put(&self, key: &str, value: &str) -> Result<()> {
        self.send(key, &format!("={value}")).await.map(drop)
    }

    /// Sends `KEY` or `KEY=VALUE` to the owner, which may be this member. The response is `=VALUE` or empty.
    async fn send(&self, key: &str, suffix: &str) -> Result<String> {
        if key.contains('=') {
            return Err("a key cannot contain `=`".into());
        }
        let owner = self.owner(&shard_of(key)).ok_or("all members have left")?;
        let response = self.node.request(&owner, format!("{key}{suffix}"), TIMEOUT).await?;
        Ok(String::from_utf8(response.into())?)
    }

    /// Stores this member's shards until the node stops.
    async fn serve(&self, mut requests: mpsc::Receiver<MemberRequest>) -> Result<()> {
        let mut shards = BTreeMap::<String, BTreeMap<String, String>>::new();
        let mut changes = self.node.changes();
        loop {
            let request = tokio::select! {
                biased; // a random order would keep a simulation from replaying
                Ok(()) = changes.changed() => None,
                Some(request) = requests.recv() => Some(request),
                else => return Ok(()),
            };
            let Some(MemberRequest { body, reply, .. }) = request else {
                // Drop the shards that have moved. If one came back later, its values would be out of date.
                let moved: Vec<_> = shards.keys().filter(|shard| !self.owns(shard)).cloned().collect();
                for shard in moved {
                    shards.remove(&shard);
                    self.node.delete_property(shard).await?;
                }
                continue;
            };
            let body = String::from_utf8_lossy(&body);
            let (key, value) = body.split_once('=').map_or((&*body, None), |(key, value)| (key, Some(value)));
            let shard = shard_of(key);
            if !self.owns(&shard) {
                reply.refuse(format!("{shard} is moving; try again"));
            } else if let Some(value) = value {
                let entries = shards.entry(shard.clone()).or_default();
                if entries.insert(key.to_owned(), value.to_owned()).is_none() {
                    self.node.set_property(shard, entries.len().to_string()).await?;
                }
                reply.answer("");
            } else {
                let value = shards.get(&shard).and_then(|entries| entries.get(key));
                reply.answer(value.map(|value| format!("={value}")).unwrap_or_default());
            }
        }
    }
}

async fn execute(cache: &Cache, line: &str) -> Result<()> {
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["put", key, value] => cache.put(key, value).await?,
        ["get", key] => println!("{}", cache.get(key).await?.as_deref().unwrap_or("(not found)")),
        ["shards"] => cache.holdings().iter().for_each(|(member, shards)| println!("{member}: {shards:?}")),
        ["remove", member] => println!("{member}: {:?}", cache.node.remove(member, false).await?.status),
        _ => return Err("commands: put KEY VALUE, get KEY, shards, remove MEMBER".into()),
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, addr, seeds @ ..] = &arguments[..] else {
        return Err("usage: shards NAME ADDRESS [JOIN...]".into());
    };
    let cache =
        Cache::start(Config::lan(name.as_str(), addr.parse()?), seeds.to_vec(), tidings_tokio::spawn).await?;
    while let Some(line) = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await? {
        if let Err(error) = execute(&cache, &line?).await {
            eprintln!("{error}");
        }
    }
    Ok(cache.node.leave_and_shutdown().await?)
}
