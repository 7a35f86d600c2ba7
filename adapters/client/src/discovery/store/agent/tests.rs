//! Bursts of requests to a slow agent, in virtual time.

use bytes::Bytes;
use tidings_net::http::{HttpError, Reply};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::transport::BoxFuture;
use super::*;
use crate::discovery::{Discovery, Registration};

const REQUEST_TIME: Duration = Duration::from_millis(40);

/// Handles one request at a time, even if the client has given up on it.
struct SlowAgent {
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
        *busy_until = Instant::now().max(*busy_until) + REQUEST_TIME;
        let done = *busy_until;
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

#[tokio::test(start_paused = true)]
async fn a_thousand_instances_come_and_go_at_the_pace_of_a_slow_agent() {
    const INSTANCES: u32 = 1000;
    let transport = Box::new(SlowAgent { busy_until: Mutex::new(Instant::now()) });
    let hosts = Arc::new(AgentPool::with_transport("127.0.0.1:8500".to_owned(), transport));
    let discovery = Discovery::with_store(Agent::of(hosts, None, String::new()));
    // A registration and a removal each take two requests. A quarter more allows for the pauses between attempts.
    let time_max = REQUEST_TIME * 2 * INSTANCES * 5 / 4;

    let web = |n| Registration::new("web", 80).id(format!("web{n}")).host("h").ttl(Duration::from_secs(3600));
    let registrations: Vec<_> = (0..INSTANCES).map(|n| discovery.register(web(n)).unwrap()).collect();
    let accepted = async {
        for registration in &registrations {
            registration.accepted().await.unwrap();
        }
    };
    timeout(time_max, accepted).await.expect("all instances are registered");

    let leaves: JoinSet<_> = registrations.into_iter().map(|it| it.leave()).collect();
    let results = timeout(time_max, leaves.join_all()).await.expect("all instances are removed");
    results.into_iter().for_each(Result::unwrap);
}
