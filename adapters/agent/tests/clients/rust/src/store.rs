//! Keys, sessions and locks, as the manuals of the crates have them.

use batata_consul_client::Client;
use batata_consul_client::api::kv::KVPair;
use batata_consul_client::api::session::{SessionBehavior, SessionRequest};
use rs_consul::Consul;
use rs_consul::types::{LockRequest, ReadKeyRequest};

use super::since;

pub async fn at_agents(alpha: &Client, bravo: &Client) {
    let (mine, other) = (alpha.kv(), bravo.kv());
    assert!(mine.put(&KVPair::new_string("app/db", "one").with_flags(7), None).await.unwrap().0);
    let (found, _) = other.get("app/db", None).await.unwrap();
    let found = found.unwrap();
    assert_eq!((found.value_string().as_deref(), found.flags), (Some("one"), 7));
    assert!(other.get("nothing", None).await.unwrap().0.is_none());
    assert_eq!(other.keys("app", Some("/"), None).await.unwrap().0, ["app/"]);

    // A write wakes a blocking query at the other agent.
    let options = since(found.modify_index);
    let (woken, written) =
        tokio::join!(other.get("app/db", Some(&options)), mine.put_string("app/db", "two", None));
    assert!(written.unwrap().0);
    assert_eq!(woken.unwrap().0.unwrap().value_string().as_deref(), Some("two"));
    assert!(!mine.cas(&found, None).await.unwrap().0, "it has changed since");
    assert!(!mine.delete_cas(&found, None).await.unwrap().0);

    let request = SessionRequest::new().with_name("one").with_ttl("10s").with_lock_delay("0s");
    let (session, _) =
        alpha.session().create(&request.with_behavior(SessionBehavior::Delete), None).await.unwrap();
    let (rival, _) = bravo.session().create_named("two", None).await.unwrap();
    let leader = |session: &str| KVPair::new_string("leader", "me").with_session(session);
    assert!(mine.acquire(&leader(&session), None).await.unwrap().0);
    assert!(!other.acquire(&leader(&rival), None).await.unwrap().0);
    // The crate cannot read a session without service checks, whose list is null: Consul's answers neither.
    assert!(alpha.session().destroy(&session, None).await.unwrap().0);
    assert!(other.get("leader", None).await.unwrap().0.is_none());
    assert!(other.acquire(&leader(&rival), None).await.unwrap().0);
    assert!(other.release(&leader(&rival), None).await.unwrap().0);
    bravo.session().destroy(&rival, None).await.unwrap();
    assert!(mine.delete_tree("", None).await.unwrap().0);
}

pub async fn with_locks(alpha: &Consul, bravo: &Consul) {
    let request = LockRequest { key: "job", ..LockRequest::default() };
    let lock = alpha.get_lock(request, b"alpha").await.unwrap();
    assert!(bravo.get_lock(request, b"bravo").await.is_err());
    let held = bravo.read_key(ReadKeyRequest { key: "job", ..ReadKeyRequest::default() }).await.unwrap();
    assert_eq!(held.response[0].session.as_ref(), Some(&lock.session_id));
    assert_eq!(held.response[0].value.as_deref(), Some("alpha"));
    // It frees the lock where it ends.
    drop(lock);
    bravo.get_lock(request, b"bravo").await.unwrap();
}
