//! Routes the requests that other members of this cluster send to the gossip port.

use std::sync::Arc;

use tidings_agent_member::control::Control;
use tidings_agent_member::federation::{self, Federation};
use tidings_agent_runtime::log::ConditionLog;
use tidings_agent_runtime::task::{self, BoxFuture};
use tidings_agent_runtime::util::listen;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_store::forward::{frames, leader_search, read_request, write_answer};
use tidings_agent_store::replicated::{status, transport};
use tidings_agent_store::serve::StoreServer;
use tidings_agent_store::serve::channel;
use tidings_agent_store::statement::{self, Statement};
use tidings_agent_store::tls::{Denied, Reply, Role};
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Response};
use tidings_core::federation::Fetch;
use tidings_tokio::{MemberReply, MemberRequest};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};
use tokio::task::JoinSet;

use crate::control_api::examine::self_check;
use crate::control_api::{Operator, datacenters, examine};

/// Serves each request in a task of its own, until aborted.
pub(crate) async fn serve_all<F>(
    mut requests: mpsc::Receiver<MemberRequest>,
    serve: impl Fn(MemberRequest) -> F,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let mut under_way = JoinSet::new();
    loop {
        task::select! {
            request = requests.recv() => match request {
                Some(request) => drop(under_way.spawn(task::boxed(serve(request)))),
                None => return,
            },
            Some(_) = under_way.join_next() => {}
        }
    }
}

/// Serves an agent that neither hosts the store nor is a gateway, until aborted.
pub fn serve_self_checks(
    requests: mpsc::Receiver<MemberRequest>,
    operator: Operator,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let serve = |MemberRequest { body, reply, .. }| {
            let operator = operator.clone();
            async move {
                if body == self_check::REQUEST {
                    self_check::answer(&operator, reply).await;
                } else {
                    reply.refuse("it neither hosts the store nor is a gateway");
                }
            }
        };
        serve_all(requests, serve).await;
    })
}

pub(crate) struct Peers {
    operator: Option<Operator>,
    control: Control,
    federation: Federation,
    store: Arc<StoreServer>,
    /// Limits the requests for remote datacenters, and from them. Each holds a connection open.
    wan: (usize, Semaphore),
    conditions: ConditionLog,
}

impl Peers {
    pub(crate) fn new(
        control: Control,
        federation: Federation,
        store: Arc<StoreServer>,
        operator: Option<Operator>,
    ) -> Peers {
        let max = listen::member_connections_max(federation::SERVED_MAX);
        let conditions = ConditionLog::new(control.log().clone(), "store");
        Peers { operator, control, federation, store, wan: (max, Semaphore::new(max)), conditions }
    }

    pub(crate) async fn answer(self: Arc<Self>, MemberRequest { from, body, reply, .. }: MemberRequest) {
        if let Some(operator) = self.operator.as_ref().filter(|_| body == self_check::REQUEST) {
            return self_check::answer(operator, reply).await;
        }
        if let Ok(Some(fetch)) = Fetch::decode(&body) {
            return self.fetch_remotely(fetch, reply).await;
        }
        let request = match read_request(&body, &from) {
            Ok(request) => request,
            Err(error) => return reply.refuse(format!("cannot decode the request: {error}")),
        };
        let (node, tls) = (self.control.node(), self.control.store().tls());
        if request.path == datacenters::FINDINGS && self.federation.gateway().is_some() {
            let found = datacenters::own_findings(&self.federation, node, request.params.has("pool"));
            return reply.answer(write_answer(Response::written(response::written(&found.await))));
        }
        drop(body);
        let Some(incoming) = tls.accept(&node.config().name, from, request, reply).await else { return };
        let is_replication =
            [transport::CHANNEL_PATH, transport::STREAM_PATH].contains(&&*incoming.request.path);
        let from = Arc::clone(&incoming.from);
        match incoming.admit(if is_replication { Role::Server } else { Role::Client }) {
            Ok((request, reply)) => self.serve_store(from, request, reply).await,
            Err(Denied::Plain) => self
                .conditions
                .on_refusal(&format!("{} does not use TLS, which 'store_tls' requires", Quoted(&from))),
            Err(Denied::Certificate(why)) => {
                self.conditions.on_refusal(&format!("the certificate of {} {why}", Quoted(&from)))
            }
        }
    }

    async fn serve_store(&self, from: Arc<str>, request: Request, reply: Reply) {
        let node = self.control.node();
        match (&*request.path, self.store.replica()) {
            (statement::PATH, _) => {
                reply.answer(response::written(&Statement::of(&node.registry(), &node.config().name)))
            }
            (examine::store::PATH, _) => {
                let found = examine::store::own_finding(&self.control);
                reply.answer(write_answer(Response::written(response::written(&found))));
            }
            (frames::CHANNEL_PATH, _) => channel::serve(&self.store, from, &request, reply).await,
            (leader_search::PATH, Some(replica)) => {
                self.store.serve_leader_search(replica, &request, reply).await
            }
            (status::PATH, Some(replica)) => reply.answer(response::written(&replica.status())),
            (transport::CHANNEL_PATH | transport::STREAM_PATH, Some(replica)) => {
                replica.serve_replica(from, request, reply).await
            }
            (leader_search::PATH | status::PATH | transport::CHANNEL_PATH | transport::STREAM_PATH, None) => {
                reply.refuse("it was not started with -store=3 or -store=5");
            }
            // A client's request, or one at `store::request::QUERIES`.
            _ => self.store.serve_stream(request, reply).await,
        }
    }

    async fn fetch_remotely(&self, fetch: Fetch, mut reply: MemberReply) {
        let _permit = match self.wan_permit() {
            Ok(_) if self.federation.gateway().is_none() => return reply.refuse("it is not a gateway"),
            Ok(permit) => permit,
            Err(reason) => return reply.refuse(reason),
        };
        task::select! {
            Some(fetched) = self.federation.serve(fetch) => reply.answer(fetched.encode()),
            () = reply.withdrawn() => {}
        }
    }

    /// The permit for a request to or from a remote datacenter.
    ///
    /// # Errors
    /// There are too many.
    pub(crate) fn wan_permit(&self) -> Result<SemaphorePermit<'_>, String> {
        let (max, permits) = &self.wan;
        permits.try_acquire().map_err(|_| {
            let reason = format!(
                "this gateway has reached its limit of {max} pending requests: add a gateway, or raise this gateway's \
                 open file limit (LimitNOFILE)"
            );
            self.conditions.on_refusal(&reason);
            reason
        })
    }
}
