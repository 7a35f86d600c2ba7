//! The commands about apps and routers (`adapters/agent/docs/rpc.md#apps-and-routers`).

use tidings_client::protocol::{Message as _, Request};

use super::connection::Connection;
use crate::catalog::join_state::NotJoined;
use crate::operations::apps::{OFF, visible_apps, visible_routers};

impl Connection<'_> {
    /// Handles a command. Clients always read a list after the header, so one is sent even with an error.
    pub(super) fn discover(&mut self, seq: u64, request: Request) {
        let blued = self.shared.blued.clone();
        let mut body = Vec::new();
        let is_early = matches!(request, Request::ListRouters)
            && blued.as_ref().is_some_and(|it| it.catalog().awaits_join());
        let blued = blued.filter(|_| !is_early);
        match request {
            Request::ListMicroApps => {
                blued.as_ref().map(|it| visible_apps(it, &self.caller)).unwrap_or_default().encode(&mut body);
            }
            Request::ListRouters => {
                blued
                    .as_ref()
                    .map(|it| visible_routers(it, &self.caller))
                    .unwrap_or_default()
                    .encode(&mut body);
            }
            Request::UpdateRouters(routers) => {
                if let Some(blued) = &blued {
                    blued.replace_routers(routers);
                }
            }
            other => unreachable!("{other:?} is about neither apps nor routers"),
        }
        let error = if is_early { &NotJoined.to_string() } else { OFF };
        self.respond(seq, if blued.is_some() { "" } else { error });
        self.append(&body);
    }
}
