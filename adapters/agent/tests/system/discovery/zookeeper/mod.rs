//! ZooKeeper as the store, also behind Exhibitor, and programs that use Curator.

mod server;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tempfile::TempDir;
use tidings_client::discovery::{Discovery, Error, Registration, RegistrationStatus};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use self::server::{Server, ZOOKEEPER, has_jar, java};
use crate::discovery::suite::{self, Place, Trouble};
use crate::discovery::throttle::throttled;
use crate::support::needs::Need;
use crate::support::wait::{TIMEOUT, until_async};
use crate::support::{Process, needs, own_addr};

/// TTL of records that must not expire during a test.
const LONG: Duration = Duration::from_secs(30);

const CURATOR_RECIPES: Need = Need::Capability(
    "libcurator-recipes-java",
    "/usr/share/java/curator-recipes.jar is not installed",
    || has_jar("curator-recipes"),
);
const CURATOR_DISCOVERY: Need = Need::Capability(
    "libcurator-discovery-java",
    "/usr/share/java/curator-x-discovery.jar is not installed",
    || has_jar("curator-x-discovery"),
);

/// One server, and what comes behind its address in the URL.
struct Alone(Server, &'static str);

impl Place for Alone {
    fn discovery(&self) -> Discovery {
        Discovery::open(&self.url().unwrap()).unwrap()
    }

    fn url(&self) -> Option<String> {
        Some(format!("zookeeper://{}{}", self.0.addr, self.1))
    }

    fn suffer(&mut self, trouble: Trouble) -> bool {
        match trouble {
            Trouble::Stop => self.0.signal("STOP"),
            Trouble::GoOn => self.0.signal("CONT"),
            Trouble::Kill => self.0.kill(),
            Trouble::Start => self.0.restart(false),
            Trouble::StartEmpty => self.0.restart(true),
        }
        true
    }
}

fn open(server: &Server, rest: &str) -> Discovery {
    Discovery::open(&format!("zookeeper://{}{rest}", server.addr)).unwrap()
}

#[tokio::test]
async fn zookeeper_is_a_store() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    suite::all(Alone(Server::alone(), "/tidings/test")).await;
}

#[tokio::test]
async fn leaving_does_not_delete_a_node_that_a_newer_registration_is_taking_over() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    let server = Server::alone();
    for rest in ["/own", "/curator?layout=curator"] {
        let discovery = open(&server, rest);
        let register =
            |port| discovery.register(Registration::new("web", port).host("h").id("web").ttl(LONG)).unwrap();
        let mut current = register(1);
        current.accepted().await.unwrap();
        for port in 2..20 {
            std::mem::replace(&mut current, register(port)).leave().await.unwrap();
            current.accepted().await.unwrap();
            assert_eq!(
                discovery.list("web").await.unwrap().get("web").map(|it| it.port),
                Some(port),
                "{rest}"
            );
        }
    }
}

/// A program with Curator.
fn curator(classes: &Path, server: &Server, role: &str, name: &str) -> Process {
    java("java", &["curator-x-discovery", "curator-recipes"], classes)
        .args(["Curator", &server.addr, role, "/apps", name])
        .spawn()
}

#[tokio::test]
async fn curators_programs_and_ours_find_each_other_and_take_turns() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS, JAVAC, CURATOR_RECIPES, CURATOR_DISCOVERY);
    let classes: TempDir = tempfile::tempdir().unwrap();
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/Curator.java");
    let compiler = java("javac", &["curator-x-discovery", "curator-recipes"], classes.path());
    compiler
        .line("-nowarn -encoding UTF-8 -d")
        .arg(classes.path())
        .arg(source)
        .timeout(5 * TIMEOUT)
        .succeeds();

    let place = Alone(Server::alone(), "/apps?layout=curator");
    suite::quiet(&place).await;
    let (server, ours) = (&place.0, place.discovery());
    let theirs = curator(classes.path(), server, "register", "web");
    let mut watch = ours.watch("web");
    let view = watch.wait_for_instances(1, TIMEOUT).await.unwrap();
    let java = view.get("java").unwrap();
    assert_eq!((java.addr().as_str(), java.attributes["größe"].as_str()), ("java.example:8080", "30"));

    let web =
        Registration::new("web", 80).id("rust").host("h").attribute("farbe", "blau").tag("new").ttl(LONG);
    let web = ours.register(web).unwrap();
    web.accepted().await.unwrap();
    curator(classes.path(), server, "list", "web")
        .end()
        .succeeds()
        .stdout_has("java java.example:8080 {größe=30}\n")
        .stdout_has("rust h:80 {farbe=blau}\n");
    theirs.signal("TERM");
    until_async("Curator's program is gone", async || {
        watch.view().get("java").is_none_or(|_| watch.view().available().len() == 1)
    })
    .await;

    let election = ours.election("boss").proposal("rust").ttl(LONG);
    let first = election.lead().await.unwrap();
    let latch = curator(classes.path(), server, "latch", "boss");
    until_async("both have a seat", async || server.nodes("/apps/boss/").len() == 2).await;
    let next = tokio::spawn(async move { election.lead().await });
    until_async("all have a seat", async || server.nodes("/apps/boss/").len() == 3).await;
    assert_eq!(latch.printed(), "");
    let token = first.token();
    first.resign().await.unwrap();
    until_async("Curator leads", async || latch.printed().contains("leads")).await;
    let leader = ours.election("boss").observe().next().await.unwrap().unwrap().unwrap();
    assert_eq!(leader.proposal, b"java");
    latch.signal("TERM");
    let next = timeout(TIMEOUT, next).await.unwrap().unwrap().unwrap();
    assert!(token < leader.token && leader.token < next.token(), "{token} {leader:?} {next:?}");
}

/// What an Exhibitor answers to everything.
async fn exhibitor(answer: Arc<Mutex<String>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") && stream.read_buf(&mut request).await.unwrap_or(0) > 0 {}
            let answer = answer.lock().unwrap().clone();
            let (status, body) = answer.split_once('\n').unwrap();
            let length = body.len();
            let head = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
            let _ = stream.write_all(format!("{head}{body}").as_bytes()).await;
        }
    });
    format!("{addr}/exhibitor/v1/cluster/list")
}

#[tokio::test]
async fn exhibitor_knows_the_servers() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    let answer = Arc::new(Mutex::new(String::new()));
    let set_answer = |text: &str| text.clone_into(&mut answer.lock().unwrap());
    let url = exhibitor(answer.clone()).await;
    let discovery = Discovery::open(&format!("exhibitor://{url}?prefix=apps")).unwrap();
    for (text, expected) in [
        ("503 Service Unavailable\n", "is unavailable: it returned 503 Service Unavailable"),
        ("404 Not Found\n", "rejected the request: it returned 404 Not Found"),
        ("200 OK\n<html>", "rejected the request: the response is not a server list: "),
        ("200 OK\n{\"servers\":[],\"port\":2181}", "is unavailable: it currently lists no ZooKeeper servers"),
    ] {
        set_answer(text);
        let error = discovery.list("web").await.unwrap_err().to_string();
        assert!(error.starts_with(&format!("http://{url} {expected}")), "{error}");
    }

    let mut server = Server::alone();
    let (ip, port) = server.addr.split_once(':').unwrap();
    set_answer(&format!("200 OK\n{{\"servers\":[\"{ip}\"],\"port\":{port}}}"));
    let web = discovery.register(Registration::new("web", 80).host("h").ttl(LONG)).unwrap();
    web.accepted().await.unwrap();
    assert_eq!(open(&server, "/apps").list("web").await.unwrap().available().len(), 1);

    // It is down, too, when its last list is needed.
    set_answer("500 Internal Server Error\n");
    server.kill();
    server.restart(true);
    let mut watch = discovery.watch("web");
    watch.wait_for_instances(1, TIMEOUT).await.unwrap();
}

#[tokio::test]
async fn what_makes_no_sense_is_named() {
    for (url, expected) in [
        ("zookeeper://", "is missing a server: use zookeeper://HOST:2181"),
        ("zookeeper://a:b", r#""a:b" is not a valid address"#),
        ("zookeeper://a/x/../y", "ZooKeeper does not allow '.' or '..'"),
        ("zookeeper://a?layout=java", r#"unknown layout "java""#),
        ("zookeeper://a?layuot=curator", r#"unknown parameter "layuot"; supported parameters: layout"#),
        ("exhibitor://a", "exhibitor://HOST:8080/exhibitor/v1/cluster/list"),
        ("exhibitor://me:s3cret@a/list", "do not accept a user or password"),
    ] {
        let error = Discovery::open(url).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("s3cret"), "{url}: {error}");
    }
    let addr = own_addr();
    let discovery = Discovery::open(&format!("zookeeper://me:s3cret@{addr}/apps")).unwrap();
    let error = discovery.register(Registration::new("web", 80).id("😀")).unwrap_err().to_string();
    assert_eq!(error, "the instance ID contains '😀', which ZooKeeper does not allow in node names");
    let error = discovery.list("web").await.unwrap_err().to_string();
    let expected = format!("zookeeper://{addr} is unavailable: dial tcp {addr}: connect: connection refused");
    assert_eq!(error, expected);
    assert!(!format!("{discovery:?}").contains("s3cret"));
}

#[tokio::test]
async fn a_refusal_explains_what_to_do() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    let server = Server::alone();
    let open = |user: &str| Discovery::open(&format!("zookeeper://{user}{}/apps", server.addr)).unwrap();
    let owner = open("me:s3cret@");
    let web = |id: &str| Registration::new("web", 80).host("h").id(id).ttl(LONG);
    let own = owner.register(web("own")).unwrap();
    own.accepted().await.unwrap();
    for (user, expected) in [
        ("", "add an authorized user to the URL, as in zookeeper://USER:PASSWORD@HOST"),
        ("me:0ther@", "the user in the URL has no permission for /apps/web/"),
    ] {
        let other = open(user);
        assert_eq!(other.list("web").await.unwrap().available().len(), 1, "all may read");
        let refused = other.register(web("other")).unwrap();
        let error = refused.accepted().await.unwrap_err().to_string();
        assert!(
            error.contains("rejected the request") && error.contains(expected) && !error.contains("0ther"),
            "{error}"
        );
    }
    // The seat of a leader would be free long before it knows.
    let error = owner.election("boss").ttl(Duration::from_secs(3600)).lead().await.unwrap_err();
    assert!(
        matches!(error, Error::Refused { .. }) && error.to_string().contains("a TTL of at most 600 s"),
        "{error}"
    );
}

#[tokio::test]
async fn limits_are_named() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    let server = Server::with_connections(2);
    let discovery = open(&server, "/apps");
    let web = discovery.register(Registration::new("web", 80).host("h").ttl(LONG)).unwrap();
    web.accepted().await.unwrap();
    // Sent, it would cut the connection of the service.
    let large = discovery.election("boss").ttl(LONG).proposal(vec![b'x'; 2_000_000]);
    let error = timeout(TIMEOUT, large.lead()).await.unwrap().unwrap_err();
    assert!(matches!(&error, Error::Invalid(words) if words.contains("jute.maxbuffer")), "{error}");
    assert!(matches!(*web.link().borrow(), RegistrationStatus::Up));

    let _other = TcpStream::connect(&server.addr).await.unwrap();
    // The server counts it a moment later, and then closes the next one.
    let is_full = async || {
        let Ok(mut next) = TcpStream::connect(&server.addr).await else { return true };
        timeout(Duration::from_millis(300), next.read_u8()).await.is_ok()
    };
    until_async("the server rejects further connections", is_full).await;
    let error = open(&server, "/apps").list("web").await.unwrap_err().to_string();
    assert!(error.contains("maxClientCnxns"), "{error}");
}

#[tokio::test]
async fn what_was_written_without_an_answer_does_not_stay() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    let (server, ttl) = (Server::alone(), Duration::from_secs(3));
    let discovery = open(&server, "/apps");
    // There is a connection, and requests go out on it.
    let first = discovery.register(Registration::new("first", 80).host("h").ttl(ttl)).unwrap();
    first.accepted().await.unwrap();
    server.signal("STOP");
    let candidate = discovery.election("boss").ttl(ttl);
    let candidate = tokio::spawn(async move { candidate.lead().await });
    let web = discovery.register(Registration::new("web", 80).host("h").ttl(ttl)).unwrap();
    // Both have given up once at least.
    sleep(ttl / 2).await;
    server.signal("CONT");
    let _leader = timeout(TIMEOUT, candidate).await.unwrap().unwrap().unwrap();
    web.accepted().await.unwrap();
    until_async("one seat is left", async || server.nodes("/apps/boss/").len() == 1).await;
    until_async("one instance is left", async || server.nodes("/apps/web/").len() == 1).await;
    // So does what is withdrawn while no server answers.
    server.signal("STOP");
    let _ = web.leave().await;
    server.signal("CONT");
    until_async("none is left", async || server.nodes("/apps/web/").is_empty()).await;
}

#[tokio::test]
async fn a_server_without_the_others_confirms_no_leader() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    let servers = Server::ensemble(3);
    let discovery = open(&servers[0], "/apps");
    let leader = discovery.election("boss").ttl(Duration::from_secs(5)).lead().await.unwrap();
    servers[1..].iter().for_each(|server| server.signal("STOP"));
    // The one that is left does not know yet, and would answer whatever needs no others.
    timeout(TIMEOUT, leader.lost()).await.unwrap();
}

#[tokio::test]
async fn registrations_end_although_a_slow_server_lets_their_removals_time_out() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    let (server, is_slow) = (Server::alone(), Arc::new(AtomicBool::new(false)));
    let proxy = throttled(server.addr.clone(), Duration::ZERO, is_slow.clone()).await;
    let discovery = Discovery::open(&format!("zookeeper://{proxy}/apps")).unwrap();
    let web = |n| Registration::new("web", 80).id(format!("web{n}")).host("h").ttl(10 * TIMEOUT);
    let registrations: Vec<_> = (0..120).map(|n| discovery.register(web(n)).unwrap()).collect();
    for registration in &registrations {
        timeout(TIMEOUT, registration.accepted()).await.unwrap().unwrap();
    }
    is_slow.store(true, Ordering::Relaxed);
    let leaves: tokio::task::JoinSet<_> = registrations.into_iter().map(|it| it.leave()).collect();
    timeout(2 * TIMEOUT, leaves.join_all()).await.unwrap().into_iter().for_each(Result::unwrap);
    assert_eq!(open(&server, "/apps").list("web").await.unwrap().available().len(), 0);
}

#[tokio::test]
async fn many_registrations_at_once_all_get_through_to_a_slow_server() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    let server = Server::alone();
    let proxy = throttled(server.addr.clone(), Duration::from_micros(100), Arc::default()).await;
    let discovery = Discovery::open(&format!("zookeeper://{proxy}/apps")).unwrap();
    let web = |n| Registration::new("web", 80).id(format!("web{n}")).host("h").ttl(10 * TIMEOUT);
    let registrations: Vec<_> = (0..600).map(|n| discovery.register(web(n)).unwrap()).collect();
    for registration in &registrations {
        timeout(TIMEOUT, registration.accepted()).await.unwrap().unwrap();
    }
    assert_eq!(open(&server, "/apps").list("web").await.unwrap().available().len(), 600);
}

#[tokio::test]
async fn leaving_deletes_a_node_whose_updates_have_failed_for_a_whole_ttl() {
    needs!(JAVA, ZOOKEEPER, MANY_IPS);
    let server = Server::alone();
    let discovery = open(&server, "/apps");
    let web = |port| Registration::new("web", port).id("web").host("h").ttl(LONG / 2);
    let registration = discovery.register(web(1)).unwrap();
    registration.accepted().await.unwrap();
    server.make_read_only(&server.nodes("/apps")[0]);
    registration.replace(web(2)).unwrap();
    let mut status = registration.link();
    timeout(TIMEOUT + LONG, status.wait_for(|it| matches!(it, RegistrationStatus::Gone(_))))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(server.nodes("/apps").len(), 1, "the session keeps the node alive");
    let left = registration.leave().await;
    assert_eq!((server.nodes("/apps"), left), (Vec::new(), Ok(())));
}
