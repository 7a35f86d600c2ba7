//! The commands about apps and routers (`adapters/agent/docs/rpc.md#apps-and-routers`).

use tidings_client::protocol::{Message as _, MicroApp, Request};

use super::connection::Connection;
use crate::access::{Caller, Level, Resource};
use crate::blued::Blued;

/// The error if the REST interface is off.
const OFF: &str = "the REST API for apps is not enabled on this agent; start it with -rest-addr";

impl Connection<'_> {
    /// Handles a command. Clients always read a list after the header, so one is sent even with an error.
    pub(super) fn discover(&mut self, seq: u64, request: Request) {
        let blued = self.shared.blued.clone();
        let mut body = Vec::new();
        match request {
            Request::ListMicroApps => {
                blued.as_ref().map(|it| micro_apps(it, &self.caller)).unwrap_or_default().encode(&mut body);
            }
            Request::ListRouters => {
                let mut routers = blued.as_ref().map(Blued::routers).unwrap_or_default();
                routers.retain(|router| self.caller.sees(Resource::Service, &router.service));
                routers.encode(&mut body);
            }
            Request::UpdateRouters(routers) => {
                if let Some(blued) = &blued {
                    blued.replace_routers(routers);
                }
            }
            other => unreachable!("{other:?} is about neither apps nor routers"),
        }
        self.respond(seq, if blued.is_some() { "" } else { OFF });
        self.append(&body);
    }
}

/// The apps that provide a service which the client may see, without the others.
fn micro_apps(blued: &Blued, caller: &Caller) -> Vec<MicroApp> {
    let visible =
        |names: &[String]| names.iter().filter(|it| caller.sees(Resource::Service, it)).cloned().collect();
    let app = |app: std::sync::Arc<crate::blued::App>| MicroApp {
        addr: app.addr.clone(),
        consumers: visible(&app.consumers),
        providers: visible(&app.providers),
    };
    let sees_all = caller.may_all(Level::Read, Resource::Service, "");
    blued
        .apps()
        .into_iter()
        .map(app)
        .filter(|it| sees_all || !it.providers.is_empty() || !caller.hide())
        .collect()
}
