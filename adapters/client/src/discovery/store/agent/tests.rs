//! Bursts of requests to a slow agent, in virtual time.

use bytes::Bytes;
use tidings_net::http::{HttpError, Reply};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::transport::BoxFuture;
use super::*;
use crate::discovery::{Discovery, Registration};

/// Handles one request at a time, even if the client has given up on it.
struct SlowAgent {
    request_time: Duration,
    round_trip: Duration,
    busy_until: Mutex<Instant>,
}

impl Transport for SlowAgent {
    fn send<'a>(
        &'a self,
        _: usize,
        method: Method,
        _: &'a str,
        _: Bytes,
        _: Duration,
    ) -> BoxFuture<'a, Result<Reply, HttpError>> {
        let mut busy_until = self.busy_until.lock().unwrap();
        *busy_until = Instant::now().max(*busy_until) + self.request_time;
        let done = *busy_until + self.round_trip;
        // The only read asks whether an instance's ID is taken.
        let status = if method == Method::GET { StatusCode::NOT_FOUND } else { StatusCode::OK };
        Box::pin(async move {
            sleep_until(done).await;
            Ok(Reply { status, headers: http::HeaderMap::new(), body: Bytes::new() })
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        Box::pin(sleep(duration))
    }

    fn now(&self) -> std::time::Instant {
        Instant::now().into_std()
    }
}

/// Registers instances all at once, and then removes them all at once. Each of the two steps may take `time_max`.
async fn come_and_go(agent: SlowAgent, instances: u32, ttl: Duration, time_max: Duration) {
    let case = format!("{:?} per request", agent.request_time);
    let hosts = Arc::new(AgentPool::with_transport("127.0.0.1:8500".to_owned(), Box::new(agent)));
    let discovery = Discovery::with_store(Agent::of(hosts, None, String::new()));
    let web = |n| Registration::new("web", 80).id(format!("web{n}")).host("h").ttl(ttl);
    let registrations: Vec<_> = (0..instances).map(|n| discovery.register(web(n)).unwrap()).collect();
    let accepted = async {
        for registration in &registrations {
            registration.accepted().await.unwrap();
        }
    };
    timeout(time_max, accepted).await.unwrap_or_else(|_| panic!("not all were registered at {case}"));

    let leaves: JoinSet<_> = registrations.into_iter().map(|it| it.leave()).collect();
    let results = timeout(time_max, leaves.join_all()).await;
    results.unwrap_or_else(|_| panic!("not all were removed at {case}")).into_iter().for_each(Result::unwrap);
}

#[tokio::test(start_paused = true)]
async fn instances_come_and_go_at_the_pace_of_a_busy_agent() {
    for (millis, instances) in
        [(10, 1000), (40, 1000), (70, 300), (100, 200), (200, 100), (500, 50), (900, 30)]
    {
        let request_time = Duration::from_millis(millis);
        let agent =
            SlowAgent { request_time, round_trip: Duration::ZERO, busy_until: Mutex::new(Instant::now()) };
        // A write takes two requests. While the limit oscillates, about half of the writes time out, and so does the
        // first round of 64.
        let time_max = request_time * 2 * (3 * instances + 128);
        come_and_go(agent, instances, Duration::from_secs(3600), time_max).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_thousand_instances_leave_a_distant_agent_within_the_default_ttl() {
    let round_trip = Duration::from_millis(100);
    let agent =
        SlowAgent { request_time: Duration::ZERO, round_trip, busy_until: Mutex::new(Instant::now()) };
    come_and_go(agent, 1000, Duration::from_secs(15), Duration::from_secs(10)).await;
}
