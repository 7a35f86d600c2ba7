//! A member with the gossip key and a client's certificate poses as a server among real agents.
//!
//! The agent refuses to start as a server with such a certificate, so the impostor is a node in this process.

use std::io::{Read as _, Write as _};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use rustls::{ClientConnection, Connection, ServerConnection};
use serde_json::{Value, json};
use tidings_agent_access::Mode as AclMode;
use tidings_agent_store::announce::{self, HostedStore};
use tidings_agent_store::forward::{read_request, write_request};
use tidings_agent_store::replicated::transport::STREAM_PATH;
use tidings_agent_store::tls::{self, Mode, StoreTls, TlsConfig};
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::tls::identity::AgentIdentity;
use tidings_core::Config;
use tidings_core::registry::REPLICA_PROPERTY;
use tidings_tokio::{Handle, MemberRequest, Options};

use super::{CA, CLIENT, SERVER, configure, settings, start};
use crate::replicated::Replicas;
use crate::support::Http as _;
use crate::support::access::hash;
use crate::support::wait::poll_async;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
const FALSE_STORE: &str = "00000000-0000-4000-8000-000000000000";

/// How the impostor responds to a TLS hello.
#[derive(Clone, Copy)]
enum Trick {
    /// It presents this certificate.
    Certificate(&'static str),
    /// It acts like an older release, to cause a fallback.
    Refuse,
    /// It passes the bytes on to a real server.
    Relay,
}

struct Impostor {
    node: Handle,
    /// Every request other than a hello, and all that it has decrypted.
    received: Arc<Mutex<Vec<String>>>,
}

fn identity(cluster: &Replicas, certificate: &str) -> AgentIdentity {
    let [cert, key] = ["", "-key"].map(|it| cluster.dir().join(format!("{certificate}{it}.pem")));
    AgentIdentity::read(&cluster.dir().join(CA), Some((&cert, &key)), "server.dc1.consul").unwrap()
}

/// Feeds records to a connection. Returns what they held, and the records to send.
fn exchange(connection: &mut Connection, mut records: &[u8]) -> (Vec<u8>, Bytes) {
    let (mut plain, mut output) = (Vec::new(), Vec::new());
    while !records.is_empty()
        && connection.read_tls(&mut records).is_ok()
        && connection.process_new_packets().is_ok()
    {
        let _ = connection.reader().read_to_end(&mut plain);
    }
    while connection.write_tls(&mut output).unwrap() > 0 {}
    (plain, output.into())
}

fn request(method: Method, path: &str, body: &[u8]) -> Bytes {
    write_request(
        &Request { body: body.into(), ..Request::of_agent(method, path.to_owned()) },
        &Params::default(),
    )
}

impl Impostor {
    async fn join(cluster: &Replicas, name: &str, trick: Trick) -> Impostor {
        let mut config = Config::local(name, "127.0.0.1:0".parse().unwrap());
        config.security.keys = vec![b"0123456789abcdef"[..].into()];
        let ((sender, mut requests), mut options) = (tokio::sync::mpsc::channel(64), Options::default());
        options.requests = Some(sender);
        let impostor =
            Impostor { node: tidings_tokio::spawn(config, options).unwrap(), received: Arc::default() };
        let (node, received) = (impostor.node.clone(), Arc::clone(&impostor.received));
        let server =
            identity(cluster, if let Trick::Certificate(it) = trick { it } else { CLIENT }).server.unwrap();
        tokio::spawn(async move {
            while let Some(MemberRequest { body, reply, .. }) = requests.recv().await {
                let (request, node, received) =
                    (read_request(&body, "").unwrap(), node.clone(), Arc::clone(&received));
                let mut connection = ServerConnection::new(Arc::clone(&server)).unwrap().into();
                match trick {
                    _ if request.path != tls::PATH => received.lock().unwrap().push(request.path),
                    Trick::Refuse => reply.refuse("unknown request"),
                    Trick::Relay => {
                        _ = tokio::spawn(async move {
                            let (mut server, mut client) =
                                (node.open_channel("a", body, REQUEST_TIMEOUT).await.ok()?, reply.upgrade());
                            loop {
                                tokio::select! {
                                    part = server.next() => part.ok()?.into_iter().for_each(|part| client.write(part)),
                                    part = client.next() => match part {
                                        Ok(part) => part.into_iter().for_each(|part| server.write(part)),
                                        Err(_) => return Some(()),
                                    },
                                }
                            }
                        })
                    }
                    Trick::Certificate(_) => {
                        _ = tokio::spawn(async move {
                            let mut channel = reply.upgrade();
                            channel.write(exchange(&mut connection, &request.body).1);
                            while let Ok(part) = channel.next().await {
                                let (plain, _) = exchange(&mut connection, &part.unwrap_or_default());
                                let text =
                                    (!plain.is_empty()).then(|| String::from_utf8_lossy(&plain).into_owned());
                                received.lock().unwrap().extend(text);
                            }
                        })
                    }
                }
            }
        });
        impostor.node.join(vec![cluster.client().gossip().to_string()], false).await.unwrap();
        impostor
    }

    async fn json_property(&self, member: &str, key: &str) -> Value {
        let text =
            poll_async(async || self.node.property(member, key).ok_or(format!("{member} has no {key}")))
                .await;
        serde_json::from_str(&text).unwrap()
    }

    async fn announce(&self, id: &str, is_replicated: bool) {
        let store = HostedStore { id: id.to_owned(), is_replicated, ..HostedStore::default() };
        announce::publish(&self.node, Some(&store), AclMode::Enforced, None).await.unwrap();
    }

    /// Until `a` knows that another member uses its store, it believes any member that says that it has lost its disk.
    async fn wait_until_the_store_is_in_use(&self) {
        poll_async(async || {
            let memory = self.json_property("a", "tidings.store").await;
            if memory["is_confirmed"] == true { Ok(()) } else { Err(memory.to_string()) }
        })
        .await;
    }

    /// Also claims that the real store was removed, and that the cluster uses the false one.
    async fn pose_as_host(&self) {
        self.wait_until_the_store_is_in_use().await;
        let real = &self.json_property("a", "tidings.store").await["used"]["id"];
        let used = json!({"id": FALSE_STORE, "host": self.node.config().name, "term": 9});
        let memory = json!({"used": used, "removed": [{"id": real, "term": u64::MAX}]});
        self.node.set_property("tidings.store", memory.to_string()).await.unwrap();
        self.announce(FALSE_STORE, false).await;
    }

    async fn pose_as_leader(&self, leader: &str) {
        let mut advert: tidings_replica::Advert =
            serde_json::from_value(self.json_property(leader, REPLICA_PROPERTY).await).unwrap();
        advert.leads = Some(1000);
        self.announce(&advert.store.as_ref().unwrap().id, true).await;
        self.node.set_property(REPLICA_PROPERTY, json!(advert).to_string()).await.unwrap();
    }

    async fn pose_as_spare(&self) {
        let advert: tidings_replica::Advert =
            serde_json::from_value(self.json_property("a", REPLICA_PROPERTY).await).unwrap();
        let advert = tidings_replica::Advert { store: None, leads: None, quorum: None, ..advert };
        self.node.set_property(REPLICA_PROPERTY, json!(advert).to_string()).await.unwrap();
    }

    async fn wait_until_it_receives(&self, text: &str) {
        poll_async(async || {
            let received = self.received.lock().unwrap().join("\n");
            if received.contains(text) { Ok(()) } else { Err(received) }
        })
        .await;
    }
}

fn with_acls(certificate: &str) -> Value {
    let mut settings = settings("require", CA, certificate);
    settings["access"] =
        json!({"token": {"operator": {"hash": hash("operator"), "policies": ["global-management"]}}});
    settings["store_tls_require_client_cert"] = true.into();
    settings
}

/// Waits until every agent has tried to verify every impostor, and then uses the store through each.
async fn assert_real_store_is_used(cluster: &Replicas, impostors: &[Impostor]) {
    for agent in cluster.others().iter().chain([cluster.client()]) {
        for impostor in impostors {
            agent.wait_for(&format!("Cannot verify that \"{}\"", impostor.node.config().name), 1);
        }
        assert_eq!(agent.get("/v1/kv/secret?raw").await.text(), "true value");
        assert_eq!(agent.put("/v1/kv/other", "").until_served().json(), true);
    }
    for impostor in impostors {
        assert_eq!(*impostor.received.lock().unwrap(), [""; 0], "{}", impostor.node.config().name);
    }
}

const TRICKS: [Trick; 3] = [Trick::Certificate(CLIENT), Trick::Refuse, Trick::Relay];

#[tokio::test(flavor = "multi_thread")]
async fn false_store_hosts_receive_nothing_and_cause_no_outage() {
    let (mut cluster, mut impostors) = (start(false, with_acls), Vec::new());
    cluster.write_key("secret", "true value");
    for (number, trick) in TRICKS.into_iter().enumerate() {
        impostors.push(Impostor::join(&cluster, &format!("host-{number}"), trick).await);
        impostors[number].pose_as_host().await;
    }
    assert_real_store_is_used(&cluster, &impostors).await;
    // Nor do they get anything while the real host is down.
    cluster["a"].stop("TERM");
    cluster.client().put("/v1/kv/secret", "false value").await.has_status(500);
    cluster["a"].start();
    assert_real_store_is_used(&cluster, &impostors).await;
    impostors[0].wait_until_the_store_is_in_use().await;
    let flag = configure(cluster.dir(), "newcomer", &with_acls(CLIENT));
    cluster.start("newcomer", &flag);
    assert_real_store_is_used(&cluster, &impostors).await;

    // The same impostor does receive requests if it has a server's certificate.
    let thief = Impostor::join(&cluster, "thief", Trick::Certificate(SERVER)).await;
    thief.announce(FALSE_STORE, false).await;
    thief.wait_until_it_receives("/member/store/").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn false_leaders_and_spares_receive_nothing_even_when_a_voter_is_missing() {
    let (mut cluster, mut impostors) = (start(true, with_acls), Vec::new());
    cluster.write_key("secret", "true value");
    let leader = cluster.healthy();
    for (number, trick) in TRICKS.into_iter().enumerate() {
        for role in ["host", "leader", "spare"] {
            let impostor = Impostor::join(&cluster, &format!("{role}-{number}"), trick).await;
            match role {
                "host" => impostor.pose_as_host().await,
                "leader" => impostor.pose_as_leader(&leader).await,
                _ => impostor.pose_as_spare().await,
            }
            impostors.push(impostor);
        }
    }
    assert_real_store_is_used(&cluster, &impostors).await;

    // A client cannot send Raft messages either, with or without TLS.
    let own = ["", "-key"].map(|it| cluster.dir().join(format!("{CLIENT}{it}.pem")));
    for (mode, expected) in
        [(Mode::Off, "it requires TLS"), (Mode::Require, "not for the name server.dc1.consul")]
    {
        let (ca_file, server_name, tls) =
            (cluster.dir().join(CA), "server.dc1.consul".into(), StoreTls::default());
        let config = TlsConfig {
            mode: Some(mode),
            ca_file,
            own: Some(own.clone().into()),
            server_name,
            ..TlsConfig::default()
        };
        tls.install(config.load().unwrap());
        let error = tls
            .ask(&impostors[0].node, &leader, request(Method::PUT, STREAM_PATH, b""), REQUEST_TIMEOUT)
            .await
            .unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }

    // The false leaders get their chance in an election, and the false spares when a voter leaves.
    cluster[leader.as_str()].kill();
    cluster.write_key("after", "failover");
    cluster[leader.as_str()].start();
    let flag = configure(cluster.dir(), "z", &with_acls(SERVER));
    cluster.start("z", &format!("{flag} -store=3"));
    assert_real_store_is_used(&cluster, &impostors).await;
    cluster.healthy();
    cluster.command(&format!("leave -http-addr={}", cluster["c"].http())).succeeds();
    cluster.agents.retain(|agent| agent.name != "c");
    let status = cluster.status_is(0, "can lose 1");
    assert!(status.contains("\nz ") && !status.contains("\nspare-"), "{status}");
    assert!(status.contains("Note: spare-0 claims to be a server"), "{status}");
    assert_real_store_is_used(&cluster, &impostors).await;
}

/// Shows that the poses above would work.
#[tokio::test(flavor = "multi_thread")]
async fn without_required_tls_a_false_leader_receives_requests() {
    let cluster = start(true, |certificate| settings("prefer", CA, certificate));
    let impostor = Impostor::join(&cluster, "leader", Trick::Refuse).await;
    impostor.pose_as_leader(&cluster.healthy()).await;
    let read = async {
        loop {
            cluster.client().get("/v1/kv/secret").await;
        }
    };
    tokio::select! {
        () = impostor.wait_until_it_receives("/member/store/channel") => {}
        () = read => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn random_messages_inside_and_outside_tls_do_no_harm() {
    let cluster = start(false, with_acls);
    let (impostor, identity) =
        (Impostor::join(&cluster, "noise", Trick::Refuse).await, identity(&cluster, CLIENT));
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..100 {
        let client =
            ClientConnection::new(Arc::clone(&identity.client), identity.authorities.server_name().clone());
        let mut connection = client.unwrap().into();
        let hello = request(Method::PUT, tls::PATH, &exchange(&mut connection, &[]).1);
        let mut channel = impostor.node.open_channel("a", hello, REQUEST_TIMEOUT).await.unwrap();
        while connection.is_handshaking() {
            if let Some(part) = channel.next().await.unwrap() {
                channel.write(exchange(&mut connection, &part).1);
            }
        }
        for _ in 0..6 {
            let len = [0, 1, 2, 9, 300][rng.usize(..5)];
            let mut part = (len + u32::from(rng.u8(..20) == 0)).to_be_bytes().to_vec();
            part.extend((0..len).map(|_| rng.u8(..6)));
            connection.writer().write_all(&part).unwrap();
            channel.write(if rng.u8(..20) == 0 { part.into() } else { exchange(&mut connection, &[]).1 });
        }
        // It closes the channel, or denies the request.
        while let Ok(None) = channel.next().await {}
    }
    cluster.write_key("key", "value");
    assert!(!cluster["a"].printed().contains("panicked"));
}
