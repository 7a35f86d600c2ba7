//! Checks that the store makes progress: requests succeed, and the lock of a failed holder is released.

use std::time::Duration;

use serde_json::json;

use crate::harness::http::Reply;
use crate::harness::{World, millis, secs};

/// After a fault, the time until all healthy agents serve again. A silent connection takes 6 s to fail, and may be
/// followed by an election, and by a request that has already been sent to the wrong replica.
pub(super) const RECOVERY_MAX: Duration = secs(20);
/// From the failure of a check to the release of its session's lock.
pub(super) const CHECK_RELEASE_MAX: Duration = secs(5);
/// The same, if the leader fails at that moment. Its successor first checks the holder's node.
pub(super) const REVIEW_MAX: Duration = secs(10);
/// From the loss of a host to the release of its lock. In the `lan` profile, a suspicion that no other member confirms
/// lasts for 24 s.
pub(super) const HOST_RELEASE_MAX: Duration = secs(30);

/// Waits until writes and reads have succeeded through all these agents three times in a row.
pub(super) fn await_service(world: &mut World, agents: &[usize], within: Duration) -> Result<(), String> {
    await_slow_service(world, agents, within, secs(2))
}

/// As [`await_service`], with this much time for each request.
pub(super) fn await_slow_service(
    world: &mut World,
    agents: &[usize],
    within: Duration,
    patience: Duration,
) -> Result<(), String> {
    let (end, mut successes) = (world.shared.now() + within, 0);
    while successes < 3 {
        let mut pending = Vec::new();
        for (host, method) in agents.iter().flat_map(|host| [(*host, "PUT"), (*host, "GET")]) {
            pending.push((host, world.shared.send(host, method, "/v1/kv/progress", "")));
        }
        let failed = pending.into_iter().find_map(|(host, pending)| match world.wait(patience, pending) {
            Some(Reply { status: 200 | 404, .. }) => None,
            reply => {
                Some(format!("progress: after {within:?}, {} responds {reply:?}", world.hosts[host].name))
            }
        });
        successes = match failed {
            Some(error) if world.shared.now() >= end => return Err(error),
            Some(_) => 0,
            None => successes + 1,
        };
        world.run(millis(300));
    }
    Ok(())
}

/// A lock whose session depends on its node and on one check.
pub(crate) struct Holder {
    host: usize,
    /// The name of the key and of the check.
    name: String,
}

impl Holder {
    pub(crate) fn acquire(world: &mut World, host: usize) -> Result<Holder, String> {
        let name = format!("job-{}", world.shared.now().as_millis());
        let check = json!({"Name": name, "TTL": "1h", "Status": "passing"});
        assert_eq!(world.put(host, "/v1/agent/check/register", check).status, 200);
        let (body, mut last) = (json!({"NodeChecks": ["serfHealth", name]}), Reply::default());
        // Gossip may take a while to bring the check, or the news that the node is back.
        let acquired = world.run_until(RECOVERY_MAX, "a holder has its lock", |world| {
            last = world.put(host, "/v1/session/create", &body);
            if last.status == 200 {
                last = world.put(host, &format!("/v1/kv/{name}?acquire={}", last.id()), "");
            }
            last.text() == "true"
        });
        acquired.map(|()| Holder { host, name }).map_err(|error| format!("{error}: {last:?}"))
    }

    pub(crate) fn fail_check(&self, world: &mut World) {
        assert_eq!(world.put(self.host, &format!("/v1/agent/check/fail/{}", self.name), "").status, 200);
    }

    /// Watches the lock through the agent on `observer`, and returns the time until it was free.
    pub(crate) fn await_release(
        &self,
        world: &mut World,
        observer: usize,
        within: Duration,
    ) -> Result<Duration, String> {
        let (started, mut index) = (world.shared.now(), 0);
        world.run_until(within, "the lock of a failed holder is released", |world| {
            let reply = world.get(observer, &format!("/v1/kv/{}?index={index}&wait=1s", self.name));
            index = if reply.status == 200 { reply.index() } else { 0 };
            reply.status == 200 && reply.json()[0]["Session"].is_null()
        })?;
        Ok(world.shared.now() - started)
    }
}
