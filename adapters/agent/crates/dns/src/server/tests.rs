//! Races that a client cannot provoke reliably.

use std::net::Ipv4Addr;
use std::pin::pin;
use std::task::{Context, Waker};

use tidings_agent_config::{Flags, resolve};
use tidings_core::Config;

use super::*;
use crate::name::Name;
use crate::record::kind;
use crate::request::Request;

#[tokio::test]
async fn a_response_is_not_sent_if_the_agent_became_ready_only_after_it_was_computed() {
    let config = Config::local("a", "127.0.0.1:0".parse().unwrap());
    let catalog = LiveCatalog::new(tidings_tokio::spawn(config, Default::default()).unwrap());
    let flags = Flags::parse(["-dns-addr=127.0.0.1:0", "-bind=127.0.0.1:0"].map(str::to_owned)).unwrap();
    let config = resolve(&flags.read().unwrap(), &mut |_| {}).unwrap().registry.dns.unwrap();
    let gate = Gate::new("a", Log::new(Level::Info, None));
    let responder =
        responder(catalog.clone(), config, ("consul", "dc1"), Arc::default(), gate, None).unwrap();
    for name in ["web.service.consul", "1.0.0.10.in-addr.arpa"] {
        catalog.require_join(Arc::default());
        let name = Name::parse(name).unwrap();
        let kind = if responder.zone.labels_before(&name).is_some() { kind::A } else { kind::PTR };
        let request = Request { id: 0, bits: 0, name, kind, class: 1, edns: None };
        // This callback runs after the lookup, and stands for a request on another thread.
        let (response, _) =
            responder.answered(request, Transport::Udp, Ipv4Addr::LOCALHOST.into(), |_, _, _, _| {
                assert!(pin!(catalog.check_ready()).poll(&mut Context::from_waker(Waker::noop())).is_ready());
                assert!(catalog.is_ready());
            });
        assert!(matches!(response, Response::Later(_)));
    }
}
