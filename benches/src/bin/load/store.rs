//! Keys and sessions that an agent keeps on its disk.

use tidings_benches::fleet::Failure;
use tokio::task::JoinSet;

use crate::report::Row;
use crate::waiters::{self, Change};
use crate::{Bench, CLIENTS, MakeRequest, broken};

/// Keys of which the agent's memory is shown.
const KEYS: usize = 100_000;
const SESSIONS: usize = 10_000;

pub(crate) async fn run(bench: &Bench) -> Result<Vec<Row>, Failure> {
    let write: MakeRequest = |client, n| ("PUT", format!("/v1/kv/own/{client}"), n.to_string());
    let read: MakeRequest = |client, _| ("GET", format!("/v1/kv/own/{client}"), String::new());
    let mut rows =
        vec![bench.rate("KV writes, synced to disk", write).await?, bench.rate("KV reads", read).await?];
    let change = Change { before: ("/v1/kv/one", "1"), read: "/v1/kv/one", change: ("/v1/kv/one", "2") };
    rows.push(waiters::wake(bench, 100, "waking 100 blocking queries on a key", &change).await?);
    bench.connect(0).await?.fill(KEYS, 100).await.map_err(broken)?;
    rows.push(bench.memory("resident memory with 100,000 keys")?);
    let sessions = sessions(bench).await?;
    let renew = move |client: usize, n: usize| {
        let id = &sessions[(client * (SESSIONS / CLIENTS) + n) % SESSIONS];
        ("PUT", format!("/v1/session/renew/{id}"), String::new())
    };
    rows.push(bench.rate("session renewals, 10,000 sessions", renew).await?);
    Ok(rows)
}

/// Makes many sessions, several at a time, as each waits for the disk; returns their IDs.
async fn sessions(bench: &Bench) -> Result<Vec<String>, Failure> {
    let mut making = JoinSet::new();
    for client in 0..CLIENTS {
        let mut connection = bench.connect(client).await?;
        making.spawn(async move {
            let mut ids = Vec::with_capacity(SESSIONS / CLIENTS);
            while ids.len() < SESSIONS / CLIENTS {
                let made = connection.call("PUT", "/v1/session/create", r#"{"TTL":"1h"}"#).await;
                let status = made.map_err(broken)?.status;
                let text = String::from_utf8_lossy(connection.last());
                // `{"ID":"..."}`
                let id = text.rsplit('"').nth(1).filter(|id| status == 200 && id.len() == 36);
                ids.push(
                    id.ok_or_else(|| format!("creating a session failed with status {status}"))?.to_owned(),
                );
            }
            Ok::<_, Failure>(ids)
        });
    }
    let mut ids = Vec::with_capacity(SESSIONS);
    while let Some(made) = making.join_next().await {
        ids.extend(made.map_err(|error| error.to_string())??);
    }
    Ok(ids)
}
