//! Nodes in the same process as the store.

use std::time::Duration;

use tidings_client::discovery::store::member::Member;
use tidings_client::discovery::{Discovery, Error, Registration, RegistrationStatus};
use tidings_core::Config;
use tidings_tokio::{Handle, Options, spawn};

use crate::discovery::suite::{self, Place, Trouble};
use crate::support::wait::TIMEOUT;

fn node(name: &str) -> Handle {
    let mut config = Config::local(name, "127.0.0.1:0".parse().unwrap());
    config.registry.enabled = true;
    spawn(config, Options::default()).unwrap()
}

impl Place for Member {
    fn discovery(&self) -> Discovery {
        Discovery::with_store(self.clone())
    }

    fn seat_ttl(&self) -> Option<Duration> {
        None
    }

    fn keeps_critical_instances(&self) -> bool {
        true
    }

    fn suffer(&mut self, _: Trouble) -> bool {
        false
    }
}

#[tokio::test]
async fn a_member_is_a_store() {
    suite::all(Member::new(node("alpha"))).await;
}

#[tokio::test]
async fn members_see_what_others_have_registered() {
    let (alpha, beta) = (node("alpha"), node("beta"));
    beta.join(vec![alpha.local_addr().to_string()], false).await.unwrap();
    let (one, other) = (Discovery::with_store(Member::new(alpha)), Discovery::with_store(Member::new(beta)));
    let mut watch = other.watch("web");
    let service =
        |name| Registration::new(name, 80).id("host-1").attribute("a b", "ü").ttl(Duration::from_secs(3));
    let (web, db) = (one.register(service("web")).unwrap(), one.register(service("db")).unwrap());
    let view = watch.wait_for_instances(1, TIMEOUT).await.unwrap();
    let found = &view.available()[0];
    assert_eq!(
        (found.addr(), found.node.as_deref(), &*found.id),
        ("127.0.0.1:80".into(), Some("alpha"), "host-1")
    );
    assert_eq!(found.attributes["a b"], "ü");
    other.watch("db").wait_for_instances(1, TIMEOUT).await.unwrap();
    assert_eq!(one.local().await.unwrap().len(), 2);
    web.leave().await.unwrap();
    while !watch.view().available().is_empty() {
        tokio::time::timeout(TIMEOUT, watch.next()).await.unwrap();
    }
    assert_eq!(other.list("db").await.unwrap().available().len(), 1);
    db.leave().await.unwrap();
}

#[tokio::test]
async fn a_member_probes_health_and_reports_what_is_unsupported() {
    let node = node("alpha");
    let discovery = Discovery::with_store(Member::new(node.clone()));
    let web = Registration::new("web", 80).ttl(Duration::from_secs(1)).health("127.0.0.1:0".parse().unwrap());
    let web = discovery.register(web).unwrap();
    web.accepted().await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    let is_up = |link: &RegistrationStatus| matches!(link, RegistrationStatus::Up);
    tokio::time::timeout(TIMEOUT, web.link().wait_for(is_up)).await.expect("it is asked").unwrap();
    let error = discovery.election("e").lead().await.unwrap_err();
    assert!(matches!(error, Error::Unsupported(_)), "{error}");
    node.shutdown().await.unwrap();
    let error = discovery.list("web").await.unwrap_err();
    assert!(error.to_string().contains("shut down"), "{error}");

    let config = Config::local("bare", "127.0.0.1:0".parse().unwrap());
    let bare = Discovery::with_store(Member::new(spawn(config, Options::default()).unwrap()));
    let error = bare.list("web").await.unwrap_err().to_string();
    assert!(error.contains("registry.enabled"), "{error}");
}
