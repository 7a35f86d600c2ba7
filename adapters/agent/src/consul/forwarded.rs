//! Serves store requests that agents without a store forward to this one (`store::forward`).

use std::sync::Arc;

use tidings_tokio::MemberRequest;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;

use super::{ConsulApi, dispatch, routes};
use crate::log::ConditionLog;
use crate::store::StoreError;
use crate::store::forward::{read_request, waiting_max, write_answer};

/// Forwarded blocking queries. Their limit always leaves room for non-blocking requests.
struct WaitLimit {
    max: usize,
    permits: Semaphore,
    conditions: ConditionLog,
}

/// Serves requests until aborted. They are judged like those of this agent's own clients.
pub(super) async fn answer_all(api: Arc<ConsulApi>, mut requests: mpsc::Receiver<MemberRequest>) {
    let max = waiting_max(api.catalog.node().config().requests.open_max);
    let conditions = ConditionLog::new(api.control.log().clone(), "store");
    let limit = Arc::new(WaitLimit { max, permits: Semaphore::new(max), conditions });
    let mut under_way = JoinSet::new();
    loop {
        tokio::select! {
            request = requests.recv() => match request {
                Some(request) => drop(under_way.spawn(answer(Arc::clone(&api), Arc::clone(&limit), request))),
                None => return,
            },
            Some(_) = under_way.join_next() => {}
        }
    }
}

async fn answer(api: Arc<ConsulApi>, limit: Arc<WaitLimit>, request: MemberRequest) {
    let MemberRequest { from, body, mut reply, .. } = request;
    let request = match read_request(&body, &from) {
        Ok(request) => request,
        Err(error) => return reply.refuse(format!("the request cannot be read: {error}")),
    };
    if !api.announces() || !routes::find(&request.path).is_some_and(|(endpoint, _)| endpoint.stored) {
        return reply.refuse("it has no store for that");
    }
    let waits = matches!(request.params.waiting(), Ok(Some(_)));
    let permit = if waits { limit.permits.try_acquire().ok() } else { None };
    if waits && permit.is_none() {
        let reason = format!(
            "{} requests of other agents wait for changes at the agent with the store, which takes no more \
             (timings.requests.open_max)",
            limit.max
        );
        limit.conditions.on_refusal(&reason);
        return reply.answer(write_answer(StoreError::Busy(reason).into()));
    }
    tokio::select! {
        answer = dispatch::answer(&api, request) => reply.answer(write_answer(answer)),
        // The client has hung up, or its agent is unavailable.
        () = reply.withdrawn() => {}
    }
}
