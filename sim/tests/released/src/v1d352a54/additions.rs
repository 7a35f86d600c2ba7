//! Uses the additions of 0.5.0 that its documentation and examples do not show.

use tidings_core::actor::Actor;
use tidings_core::registry::check::Action;
use tidings_core::{CommandError, Config};
use tidings_tokio::{ActorHandle, Error, Options, SpawnError, Tls};

#[tokio::test]
async fn a_property_watch_says_why_it_has_ended() {
    let config = Config::local("a", "127.0.0.1:0".parse().unwrap());
    let node = tidings_tokio::spawn(config, Options::default()).unwrap();
    let mut watch = node.watch_properties("");
    assert!(watch.next().await.is_none());
    let _: Error = watch.error().unwrap();
    assert!(node.synced().await.is_err());
}

fn use_tls<A: Actor>(tls: &Tls, config: Config, actor: A) -> Result<ActorHandle<A>, SpawnError> {
    let _: std::io::Result<()> = tls.clone().reload("ca", b"certificate", vec![0]);
    tls.spawn_actor(config, Options::default(), actor)
}

fn new_variants() -> (Action, CommandError) {
    (Action::Docker { container: String::new(), args: vec![String::new()] }, CommandError::LeaveUnconfirmed)
}
