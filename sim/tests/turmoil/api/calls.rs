//! A task that calls random methods of a `Handle`, and checks what each result promises by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use futures_util::future::join_all;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::Service;
use tidings_core::{Command, CommandError, KeyCommand, QueryParams, RequestError, Seeds, Status};
use tidings_sim::SeededRng;
use tidings_tokio::{Error, Handle, QueryItem};
use tokio::time::{sleep, timeout};

use super::members::{CHURNING, Run, WITNESSES, response_to};
use super::ms;
use super::trace::Trace;
use crate::turmoil::secs;

pub(super) struct Caller {
    run: Rc<Run>,
    rng: SeededRng,
    trace: Trace,
    count: u32,
}

fn is_alive(node: &Handle) -> bool {
    node.view().local().unwrap().status() == Status::Alive
}

impl Caller {
    pub(super) const fn new(run: Rc<Run>, rng: SeededRng, trace: Trace) -> Self {
        Caller { run, rng, trace, count: 0 }
    }

    pub(super) async fn run(mut self) {
        let (node, trace) = (&self.run.node.clone(), &self.trace.clone());
        while !self.run.is_over.get() {
            match self.rng.index(40) {
                0..9 => self.write(node, trace).await,
                9 if self.rng.chance(0.2) => self.write_burst().await,
                9..14 => self.read(node, trace).await,
                // Most of these waits are canceled.
                14..24 => drop(timeout(self.rng.between(ms(0), secs(1)), self.wait(node, trace)).await),
                24..32 => self.request(node, trace).await,
                32..37 => self.broadcast(node, trace).await,
                _ => drop(timeout(secs(3), self.manage(node, trace)).await),
            }
            sleep(self.rng.between(ms(0), ms(400))).await;
        }
    }

    /// A text that no other call uses.
    fn unique(&mut self, kind: &str) -> String {
        self.count += 1;
        format!("{kind}{}/{}", self.trace.task, self.count)
    }

    fn member(&mut self) -> &'static str {
        [WITNESSES, CHURNING][self.rng.index(2)][self.rng.index(2)]
    }

    async fn set(&self, key: String, value: String) {
        let node = &self.run.node;
        if seen!(self.trace, node.set_property(&key, &value).await).is_ok() {
            assert_eq!(node.property(&node.config().name, &key).as_ref(), Some(&value));
            self.run.written.borrow_mut().insert(key, value);
        }
    }

    pub(super) async fn write_burst(&mut self) {
        let value = self.unique("");
        join_all(
            (0..150).map(|index| self.set(format!("p{}/burst/{index}", self.trace.task), value.clone())),
        )
        .await;
    }

    async fn write(&mut self, node: &Handle, trace: &Trace) {
        let (key, value) = (format!("p{}/{}", trace.task, self.rng.index(3)), self.unique(""));
        match self.rng.index(7) {
            0 | 1 => self.set(key, value).await,
            // Too large for a datagram.
            2 => self.set(key, value.repeat(200)).await,
            3 => {
                if seen!(trace, node.delete_property(&key).await).is_ok() {
                    self.run.written.borrow_mut().remove(&key);
                }
            }
            4 => {
                let key = self.unique("ttl");
                if seen!(trace, node.set_property_with_ttl(&key, "", secs(2)).await).is_ok() {
                    sleep(ms(1900)).await;
                    assert!(node.property(&node.config().name, &key).is_some(), "{key} has expired early");
                }
            }
            5 => {
                let service = Service { name: "web".into(), ..Service::default() };
                let command = RegistryCommand::Register {
                    id: key.as_str().into(),
                    service,
                    checks: vec![],
                    replace_checks: false,
                };
                if seen!(trace, node.register(command).await).is_ok() {
                    assert!(
                        node.registry()
                            .records()
                            .iter()
                            .any(|it| *it.key().id == key && !it.key().is_property())
                    );
                }
            }
            _ => {
                if seen!(
                    trace,
                    node.update_tags(vec![], vec![(trace.task.clone(), value.clone())], false).await
                )
                .is_ok()
                {
                    assert_eq!(node.view().local().unwrap().tags().get(&trace.task), Some(&*value));
                }
            }
        }
    }

    async fn read(&mut self, node: &Handle, trace: &Trace) {
        let (member, view) = (self.member(), used!(trace, node.view()));
        trace.see("view", (view.iter().collect::<Vec<_>>(), view.owner(member.as_bytes(), |_| true)));
        trace.see("registry", used!(trace, node.registry()).records().digest());
        trace.see("config", used!(trace, node.config()).registry.generation);
        let listed = seen!(trace, node.list_properties(member, "run")).pop().map(|(_, value)| value);
        assert_eq!(seen!(trace, node.property(member, "run")), listed);
        assert_eq!(seen!(trace, node.advertised()), seen!(trace, node.local_addr()));
        seen!(trace, node.generation(member));
        seen!(trace, node.socket_metrics());
        let _ = seen!(trace, node.stats().await);
        let _ = seen!(trace, node.metrics().await);
        let _ = seen!(trace, node.reachable_members().await);
        let _ = seen!(trace, node.inspect(tidings_core::Node::poll_timeout).await);
    }

    async fn wait(&mut self, node: &Handle, trace: &Trace) {
        match self.rng.index(7) {
            0 => {
                if seen!(trace, node.synced().await).is_ok() {
                    assert!(seen!(trace, node.is_synced()));
                    assert!(
                        WITNESSES.iter().any(|it| node.property(it, "witness").is_some()),
                        "{}",
                        trace.task
                    );
                }
            }
            1 => assert_eq!(seen!(trace, node.ended().await), Error::Stopped),
            2 => {
                let mut events = used!(trace, node.subscribe());
                while seen!(trace, events.next().await).is_some() {}
            }
            3 | 4 => {
                let mut changes = used!(trace, node.changes());
                while trace.see("changed", changes.changed().await).is_ok() {}
            }
            _ => {
                let prefix = ["run", "ttl/"][self.rng.index(2)];
                let (mut watch, mut copy) = (used!(trace, node.watch_properties(prefix)), BTreeMap::new());
                while let Some(changes) = seen!(trace, watch.next().await) {
                    copy.extend(changes.into_iter().map(|it| ((it.member, it.key), it.value)));
                    let all =
                        CHURNING.into_iter().chain(WITNESSES).flat_map(|it| node.list_properties(it, prefix));
                    let copied = copy
                        .iter()
                        .filter_map(|((_, key), value)| Some((key.to_string(), value.as_ref()?.to_string())));
                    assert!(copied.eq(all), "{copy:?}");
                }
                assert_eq!(seen!(trace, watch.error()), Some(Error::Stopped));
            }
        }
    }

    async fn request(&mut self, node: &Handle, trace: &Trace) {
        let (kind, count) = match self.rng.index(24) {
            0 => ("long", 1),
            1 => ("fast", 20),
            other => (["fast", "slow", "slow", "deny"][other % 4], 1),
        };
        let (member, is_streamed) = (self.member(), count == 1 && self.rng.chance(0.3));
        let bodies: Vec<Bytes> = (0..count).map(|_| self.unique(kind).into()).collect();
        let send = async |body: Bytes| {
            if !is_streamed {
                return used!(trace, node.request(member, body, secs(20))).await;
            }
            let mut answer = used!(trace, node.ask_member(member, body, secs(2))).await?;
            let first = used!(trace, answer.next()).await?.unwrap_or_default();
            Ok([first, used!(trace, answer.whole()).await?].concat().into())
        };
        let check = async |body: Bytes| {
            let response = send(body.clone()).await;
            let _ = trace.see("response", response.as_ref().map(Bytes::len));
            match response {
                Ok(response) => assert!(kind != "deny" && response == response_to(&body)),
                Err(Error::Stopped) => {}
                Err(error) => {
                    let is_refused =
                        matches!(error, Error::Command(CommandError::Request(RequestError::Refused { .. })));
                    let must_wait =
                        count > 1 && WITNESSES.contains(&member) && WITNESSES.contains(&&*node.config().name);
                    assert!(!(is_refused && must_wait), "{body:?}: {error}");
                    self.run.cluster.failed_requests.borrow_mut().insert(body, error);
                }
            }
        };
        join_all(bodies.into_iter().map(check)).await;
    }

    async fn broadcast(&mut self, node: &Handle, trace: &Trace) {
        let payload = Bytes::from(self.unique(""));
        if self.rng.chance(0.5) {
            let is_member = node.is_synced();
            if seen!(trace, node.user_event("event", payload.clone(), false).await).is_ok() && is_member {
                self.run.cluster.sent_events.borrow_mut().push(payload);
            }
            return;
        }
        let payload = if self.rng.chance(0.3) { Bytes::new() } else { payload };
        let params = QueryParams {
            name: "echo".into(),
            payload: payload.clone(),
            ack: true,
            ..QueryParams::default()
        };
        let Ok(mut stream) = used!(trace, node.query(params)).await else { return };
        let (limit, mut responders) = (seen!(trace, stream.timeout()), BTreeSet::new());
        seen!(trace, stream.id());
        while let Some(item) = seen!(trace, stream.next().await) {
            match item {
                QueryItem::Response { from, payload: echo } => {
                    assert!(echo == payload && responders.insert(from))
                }
                QueryItem::Done { after } => return assert!(after <= limit + ms(20)),
                _ => {}
            }
        }
        assert_eq!(node.stats().await.err(), Some(Error::Stopped), "only a shutdown cuts a query short");
    }

    async fn manage(&mut self, node: &Handle, trace: &Trace) {
        let (witness, target) = (WITNESSES[self.rng.index(2)], ["a", "unknown"][self.rng.index(2)]);
        let could_join = is_alive(node);
        // A join without replay skips the events that are still on their way, and witnesses must get them all.
        let replay = WITNESSES.contains(&&*node.config().name);
        let joined = match self.rng.index(7) {
            0 => seen!(trace, node.join(vec![witness.into()], replay).await),
            1 => seen!(trace, node.rejoin(vec![format!("{witness}/{}", turmoil::lookup(witness))]).await),
            2 => return drop(seen!(trace, node.seek(Seeds::new(WITNESSES, secs(1))).await)),
            // `b` is never removed, which would hide that its leave was taken for a failure.
            3 => return drop(seen!(trace, node.force_leave(target, false).await)),
            4 => return drop(seen!(trace, node.remove(target, false).await)),
            5 => return drop(seen!(trace, node.keys(KeyCommand::List).await)),
            _ => return drop(seen!(trace, node.command(Command::Examine).await)),
        };
        assert!(joined.is_err() || could_join && node.view().get(witness).is_some());
    }
}
