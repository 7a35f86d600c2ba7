//! The commands about apps and routers (`adapters/agent/docs/control.md#commands`).

use tidings_agent_access::Caller;
use tidings_client::protocol::{Message as _, Request};

use super::connection::{Connection, Done};
use crate::blued::Blued;
use crate::control_api::apps::{OFF, visible_apps, visible_routers};

impl Connection<'_> {
    /// Handles a command. Clients always read a list after the header, so one is sent even with an error.
    pub(super) fn discover(&mut self, seq: u64, request: Request) {
        let blued = self.shared.blued.clone();
        let mut body = Vec::new();
        match request {
            Request::ListMicroApps => {
                blued.as_ref().map(|it| visible_apps(it, &self.caller)).unwrap_or_default().encode(&mut body);
            }
            Request::ListRouters => return self.later(seq, list_routers(blued, self.caller.clone())),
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

async fn list_routers(blued: Option<Blued>, caller: Caller) -> Done {
    let routers = match blued {
        Some(blued) => visible_routers(&blued, &caller).await.map_err(|error| error.to_string()),
        None => Err(OFF.to_owned()),
    };
    let mut done = Done { error: routers.as_ref().err().cloned().unwrap_or_default(), ..Done::default() };
    routers.unwrap_or_default().encode(&mut done.body);
    done
}
