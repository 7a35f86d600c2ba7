//! Clients' requests. They enter an agent's HTTP API right after the point where its server has parsed them.

use std::sync::Arc;

use bytes::Bytes;
use http::HeaderMap;
use serde_json::Value;
use tidings_agent_access::{Credentials, Identity, Proof};
use tidings_agent_runtime::task;
use tidings_agent_web::params::Params;
use tidings_agent_web::{Api, Body, Request, Response};
use tokio::sync::{mpsc, oneshot};

use super::process::Shared;
use super::{World, secs};

pub(super) type Exchange = (Request, oneshot::Sender<Reply>);
/// Dropping it hangs up. It fails if the agent ends first.
pub(crate) type Pending = oneshot::Receiver<Reply>;

#[derive(Debug, Default)]
pub(crate) struct Reply {
    /// 0 if the connection was refused.
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Reply {
    fn of(response: Response) -> Reply {
        let body = match response.body {
            Body::Empty => Bytes::new(),
            Body::Text(text) => text.into(),
            Body::Json(value) => value.to_string().into(),
            Body::Written(json) => json.plain().clone(),
            Body::Other(_, bytes) => bytes,
            Body::Chunked(..) | Body::Lines(_) | Body::Log { .. } => {
                panic!("simulated clients read no streams")
            }
        };
        Reply { status: response.status.as_u16(), headers: response.headers.into_iter().collect(), body }
    }

    pub(crate) fn text(&self) -> &str {
        str::from_utf8(&self.body).unwrap()
    }

    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("not JSON: {self:?}"))
    }

    pub(crate) fn number(&self, header: &str) -> u64 {
        self.headers[header].to_str().unwrap().parse().unwrap()
    }

    pub(crate) fn index(&self) -> u64 {
        self.number("x-consul-index")
    }

    /// The ID of a new session.
    #[track_caller]
    pub(crate) fn id(&self) -> String {
        self.json()["ID"].as_str().unwrap().to_owned()
    }

    /// Whether a write may or may not have been applied.
    pub(crate) fn is_unknown(&self) -> bool {
        self.body.starts_with(b"it is not known whether")
    }
}

pub(super) async fn serve(api: Arc<impl Api>, mut exchanges: mpsc::UnboundedReceiver<Exchange>) {
    while let Some((request, mut client)) = exchanges.recv().await {
        let api = Arc::clone(&api);
        task::spawn(async move {
            // With this parameter, the client waits for so many seconds before it reads a chunked body.
            let stall = request.params.get("stall").map(|text| secs(text.parse().unwrap()));
            let read = async {
                let response = api.answer(request).await;
                if let Some(time) = stall {
                    tokio::time::sleep(time).await;
                }
                response.buffered(usize::MAX).await
            };
            tokio::select! {
                biased;
                response = read => drop(client.send(Reply::of(response))),
                () = client.closed() => {}
            }
        });
    }
}

impl Shared {
    pub(crate) fn send(&self, host: usize, method: &str, target: &str, body: impl Into<Vec<u8>>) -> Pending {
        let ((path, query), (sender, pending)) =
            (target.split_once('?').unwrap_or((target, "")), oneshot::channel());
        let request = Request {
            credentials: Credentials {
                identity: Params::parse(query)
                    .non_empty("token")
                    .map_or(Identity::Anonymous, |it| Identity::Proof(Proof::of(it))),
                from: None,
            },
            as_metrics: query == "format=prometheus",
            ..Request::of_agent(method.parse().unwrap(), path.to_owned())
        };
        match self.process(host).as_ref().and_then(|process| process.clients.get()) {
            Some(server) => drop(
                server.send((Request { params: Params::parse(query), body: body.into(), ..request }, sender)),
            ),
            None => drop(sender.send(Reply::default())),
        }
        pending
    }
}

impl World {
    /// Starts a read without waiting for it.
    pub(crate) fn watch(&self, host: usize, target: &str) -> Pending {
        self.shared.send(host, "GET", target, "")
    }

    #[track_caller]
    pub(crate) fn reply(&mut self, pending: Pending) -> Reply {
        self.wait(secs(90), pending).expect("the agent has not responded")
    }

    #[track_caller]
    pub(crate) fn request(
        &mut self,
        host: usize,
        method: &str,
        target: &str,
        body: impl Into<Vec<u8>>,
    ) -> Reply {
        self.reply(self.shared.send(host, method, target, body))
    }

    #[track_caller]
    pub(crate) fn get(&mut self, host: usize, target: &str) -> Reply {
        self.request(host, "GET", target, "")
    }

    #[track_caller]
    pub(crate) fn put(&mut self, host: usize, target: &str, body: impl ToString) -> Reply {
        self.request(host, "PUT", target, body.to_string())
    }

    /// Writes a key, which must succeed.
    #[track_caller]
    pub(crate) fn set(&mut self, host: usize, key: &str, value: &str) {
        assert_eq!(self.put(host, &format!("/v1/kv/{key}"), value).text(), "true");
    }

    /// The value of a key, or the error.
    #[track_caller]
    pub(crate) fn value(&mut self, host: usize, key: &str) -> String {
        self.get(host, &format!("/v1/kv/{key}?raw")).text().to_owned()
    }

    /// Runs `tidings leave`, and waits until the agent has exited.
    #[track_caller]
    pub(crate) fn leave(&mut self, host: usize) {
        assert_eq!(self.put(host, "/v1/agent/leave", "").status, 200);
        self.await_exit(host);
    }
}
