//! One client for RPC and the control API, so that commands behave the same over both.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tidings_agent_api::blued::RouterJson;
use tidings_agent_api::control_api::apps::{self, AppJson, AppList, RouterList, SyncReport};
use tidings_agent_api::control_api::{KeyReport, Located, MemberList, payload};
use tidings_client::Error;
use tidings_client::protocol::{
    Coordinate, Event, KeyResponse, LogRecord, Malformed, Member, MembersFiltered, Message, Query,
    QueryRecord, QueryRecordKind, StatsResponse, StreamRecord,
};

use super::control::{ControlApi, Lines};

/// A connected agent. Most methods are those of [`tidings_client::Client`].
#[derive(Clone, Debug)]
pub enum Client {
    Rpc(tidings_client::Client),
    Http(ControlApi),
}

impl Client {
    pub async fn call(&self, operation: &str, body: impl Into<Bytes>) -> Result<Bytes, Error> {
        match self {
            Client::Rpc(rpc) => rpc.call(operation, body).await,
            Client::Http(api) => api.call(operation, body.into()).await,
        }
    }

    pub async fn members(&self) -> Result<Vec<Member>, Error> {
        match self {
            Client::Rpc(rpc) => rpc.members().await,
            Client::Http(_) => self.members_filtered(MembersFiltered::default()).await,
        }
    }

    pub async fn members_filtered(&self, filter: MembersFiltered) -> Result<Vec<Member>, Error> {
        match self {
            Client::Rpc(rpc) => rpc.members_filtered(filter).await,
            Client::Http(api) => {
                let request = json!({"name": filter.name, "status": filter.status, "tags": filter.tags});
                api.run("members", request).await.map(members)
            }
        }
    }

    pub async fn join(&self, addresses: Vec<String>, replay: bool) -> Result<i64, Error> {
        #[derive(Deserialize)]
        struct Joined {
            num: i64,
        }
        match self {
            Client::Rpc(rpc) => rpc.join(addresses, replay).await,
            Client::Http(api) => {
                Ok(api.run::<Joined>("join", json!({"existing": addresses, "replay": replay})).await?.num)
            }
        }
    }

    pub async fn leave(&self) -> Result<(), Error> {
        match self {
            Client::Rpc(rpc) => rpc.leave().await,
            Client::Http(api) => change(api, "leave", json!({})).await,
        }
    }

    pub async fn force_leave(&self, node: &str, prune: bool) -> Result<(), Error> {
        match self {
            Client::Rpc(rpc) => rpc.force_leave(node, prune).await,
            Client::Http(api) => change(api, "force-leave", json!({"node": node, "prune": prune})).await,
        }
    }

    pub async fn update_tags(&self, set: BTreeMap<String, String>, delete: Vec<String>) -> Result<(), Error> {
        match self {
            Client::Rpc(rpc) => rpc.update_tags(set, delete).await,
            Client::Http(api) => change(api, "tags", json!({"tags": set, "delete_tags": delete})).await,
        }
    }

    pub async fn reload(&self) -> Result<(), Error> {
        match self {
            Client::Rpc(rpc) => rpc.reload().await,
            Client::Http(api) => change(api, "reload", json!({})).await,
        }
    }

    pub async fn user_event(&self, event: Event) -> Result<(), Error> {
        match self {
            Client::Rpc(rpc) => rpc.user_event(event).await,
            Client::Http(api) => {
                let request = json!({"name": event.name, "coalesce": event.coalesce});
                change(api, "event", payload::attach(request, &event.payload)).await
            }
        }
    }

    pub async fn stats(&self) -> Result<StatsResponse, Error> {
        match self {
            Client::Rpc(rpc) => rpc.stats().await,
            Client::Http(api) => api.run("stats", json!({})).await,
        }
    }

    pub async fn coordinate(&self, node: &str) -> Result<Option<Coordinate>, Error> {
        match self {
            Client::Rpc(rpc) => rpc.coordinate(node).await,
            Client::Http(api) => {
                Ok(api.run::<Located>("get-coordinate", json!({"node": node})).await?.into())
            }
        }
    }

    pub async fn list_keys(&self) -> Result<KeyResponse, Error> {
        match self {
            Client::Rpc(rpc) => rpc.list_keys().await,
            Client::Http(api) => keys(api, "list-keys", json!({})).await,
        }
    }

    pub async fn install_key(&self, key: &str) -> Result<KeyResponse, Error> {
        match self {
            Client::Rpc(rpc) => rpc.install_key(key).await,
            Client::Http(api) => keys(api, "install-key", json!({"key": key})).await,
        }
    }

    pub async fn use_key(&self, key: &str) -> Result<KeyResponse, Error> {
        match self {
            Client::Rpc(rpc) => rpc.use_key(key).await,
            Client::Http(api) => keys(api, "use-key", json!({"key": key})).await,
        }
    }

    pub async fn remove_key(&self, key: &str) -> Result<KeyResponse, Error> {
        match self {
            Client::Rpc(rpc) => rpc.remove_key(key).await,
            Client::Http(api) => keys(api, "remove-key", json!({"key": key})).await,
        }
    }

    pub async fn apps(&self) -> Result<Vec<AppJson>, Error> {
        match self {
            Client::Rpc(rpc) => Ok(rpc.micro_apps().await?.into_iter().map(AppJson::from).collect()),
            Client::Http(api) => Ok(api.run::<AppList>("list-microapps", json!({})).await?.apps),
        }
    }

    pub async fn routers(&self) -> Result<Vec<RouterJson>, Error> {
        match self {
            Client::Rpc(rpc) => Ok(rpc.routers().await?.into_iter().map(RouterJson::from).collect()),
            Client::Http(api) => Ok(api.run::<RouterList>("list-routers", json!({})).await?.routers),
        }
    }

    /// Copies the routers of the agent whose RPC listens at `addr`. The inner error says why that agent could not be read.
    pub async fn sync_routers(&self, addr: &str, key: Option<&str>) -> Result<Result<(), String>, Error> {
        match self {
            Client::Rpc(rpc) => match apps::read_routers(addr, key).await {
                Ok(routers) => rpc.update_routers(routers).await.map(Ok),
                Err(reason) => Ok(Err(reason)),
            },
            // The agent reads the source, because this host may be unable to reach it.
            Client::Http(api) => {
                let report: SyncReport =
                    api.run("sync-routers", json!({"addr": addr, "rpc_auth": key})).await?;
                Ok(report.error.map_or(Ok(()), Err))
            }
        }
    }

    pub async fn stream(&self, event_type: &str) -> Result<Subscription<StreamRecord>, Error> {
        match self {
            Client::Rpc(rpc) => rpc.stream(event_type).await.map(Subscription::Rpc),
            Client::Http(api) => {
                Ok(Subscription::Http(api.stream("stream", json!({"type": event_type})).await?, event))
            }
        }
    }

    pub async fn monitor(&self, log_level: &str) -> Result<Subscription<LogRecord>, Error> {
        match self {
            Client::Rpc(rpc) => rpc.monitor(log_level).await.map(Subscription::Rpc),
            Client::Http(api) => {
                let lines = api.stream("monitor", json!({"log_level": log_level})).await?;
                Ok(Subscription::Http(lines, |record| Decoded::Record(LogRecord { log: record.log })))
            }
        }
    }

    pub async fn query(&self, query: Query) -> Result<Subscription<QueryRecord>, Error> {
        match self {
            Client::Rpc(rpc) => rpc.query(query).await.map(Subscription::Rpc),
            Client::Http(api) => {
                let request = json!({
                    "name": query.name,
                    "filter_nodes": query.filter_nodes,
                    "filter_tags": query.filter_tags.unwrap_or_default(),
                    "request_ack": query.request_ack,
                    "relay_factor": query.relay_factor,
                    "timeout": format!("{}ns", query.timeout.max(0)),
                });
                Ok(Subscription::Http(
                    api.stream("query", payload::attach(request, &query.payload)).await?,
                    reply,
                ))
            }
        }
    }
}

/// Runs an operation that has no result.
async fn change(api: &ControlApi, operation: &str, request: Value) -> Result<(), Error> {
    api.run::<IgnoredAny>(operation, request).await.map(drop)
}

fn members(list: MemberList) -> Vec<Member> {
    list.members.into_iter().map(Member::from).collect()
}

async fn keys(api: &ControlApi, operation: &str, request: Value) -> Result<KeyResponse, Error> {
    let mut report: KeyReport = api.run(operation, request).await?;
    let error = std::mem::take(&mut report.error);
    let report = report.into_response(operation == "list-keys");
    if error.is_empty() { Ok(report) } else { Err(Error::Keys { error, report }) }
}

/// The records of an event stream, the log or a query.
#[derive(Debug)]
pub enum Subscription<M> {
    Rpc(tidings_client::Subscription<M>),
    Http(Lines, fn(Record) -> Decoded<M>),
}

impl<M: Message> Subscription<M> {
    /// As [`tidings_client::Subscription::next`]. Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<M>, Error> {
        match self {
            Subscription::Rpc(records) => records.next().await,
            Subscription::Http(lines, decode) => loop {
                let line = lines.next().await.ok_or(Error::Closed)?;
                match decode(serde_json::from_slice(&line).map_err(|_| Malformed::Type)?) {
                    Decoded::Record(record) => return Ok(Some(record)),
                    Decoded::End => return Ok(None),
                    Decoded::Other => {}
                }
            },
        }
    }

    pub async fn stop(self) -> Result<(), Error> {
        match self {
            Subscription::Rpc(records) => records.stop().await,
            // Dropping the response closes its connection.
            Subscription::Http(..) => Ok(()),
        }
    }
}

/// A line of any streaming operation.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Record {
    log: String,
    event: String,
    members: Vec<tidings_agent_api::control_api::Member>,
    name: String,
    ltime: u64,
    coalesce: bool,
    /// `LTIME-ID`
    id: String,
    r#type: String,
    from: String,
    payload: String,
    payload_base64: String,
}

pub enum Decoded<M> {
    Record(M),
    End,
    /// A line that has no equivalent in RPC.
    Other,
}

fn event(record: Record) -> Decoded<StreamRecord> {
    let Record { event, name, ltime, coalesce, .. } = record;
    let Ok(payload) = payload::read(record.payload, &record.payload_base64) else { return Decoded::Other };
    Decoded::Record(match event.as_str() {
        "user" => StreamRecord::User { coalesce, ltime, name, payload },
        "query" => {
            let id = record.id.split_once('-').and_then(|(_, id)| id.parse().ok()).unwrap_or(0);
            StreamRecord::Query { id, ltime, name, payload }
        }
        _ => StreamRecord::Members { event, members: members(MemberList { members: record.members }) },
    })
}

fn reply(record: Record) -> Decoded<QueryRecord> {
    let kind = match record.r#type.as_str() {
        "ack" => QueryRecordKind::Ack,
        "response" => QueryRecordKind::Response,
        "done" => return Decoded::End,
        _ => return Decoded::Other,
    };
    let Ok(payload) = payload::read(record.payload, &record.payload_base64) else { return Decoded::Other };
    Decoded::Record(QueryRecord { from: record.from, kind, payload })
}
