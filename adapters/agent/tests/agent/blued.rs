//! Apps that register by REST: two agents see each other's, times run out, Blued's agents are understood, and bad
//! requests are refused.

use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE, URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use tidings_client::Client;
use tidings_core::{Event, QueryParams};
use tidings_tokio::{Events, Notice, QueryItem};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::wait::{self, TIMEOUT};
use crate::support::{Agent, AgentBuilder, Cluster, Http as _, InProcessAgent, Response};

const REST: &str = "-rest-addr=127.0.0.1:0";

/// An agent that serves the REST API for apps, but not the HTTP API.
fn rest_only(name: &str) -> AgentBuilder {
    Agent::named(name).arg(REST).without("-http-addr")
}

/// An agent that serves neither API. It stands in for a Blued agent.
fn old_agent() -> AgentBuilder {
    Agent::named("old").without("-http-addr")
}

fn rest(agent: &InProcessAgent) -> SocketAddr {
    agent.rest().unwrap().addr()
}

async fn register(addr: SocketAddr, app: &str, providers: &[&str], consumers: &[&str]) {
    let body = json!({ "addr": app, "providers": providers, "consumers": consumers }).to_string();
    let answer = addr.put("/msd/register", &body).await;
    assert_eq!((answer.status, answer.text().as_str()), (201, "null"));
}

async fn about(addr: SocketAddr, what: &str, app: &str) -> Response {
    addr.get(&format!("/msd/{what}/{}", URL_SAFE.encode(app))).await
}

/// Whether an app is live, and its router checksum.
async fn heartbeat(addr: SocketAddr, app: &str) -> (bool, String) {
    let answer = about(addr, "fresh", app).await;
    assert_eq!(answer.status, 202);
    let value = answer.json();
    (value["isLive"].as_bool().unwrap(), value["routerCS"].as_str().unwrap().to_owned())
}

/// The addresses of a service as an agent routes to them, once there are so many.
async fn routed(agent: &InProcessAgent, service: &str, count: usize) -> Vec<String> {
    wait::poll_async(async || {
        let routers = agent.rest().unwrap().blued().routers();
        let router = routers.iter().find(|router| router.service == service);
        let addrs = router.map(|router| &router.addrs[..]).unwrap_or_default();
        if addrs.len() != count {
            return Err(format!("{service}: not {count} of {routers:?}"));
        }
        Ok(addrs.iter().map(|it| format!("{} {}", it.node, it.addr)).collect())
    })
    .await
}

#[tokio::test]
async fn all_agents_route_to_an_app_registered_at_one() {
    let cluster = Cluster::named(["alpha", "bravo"]).flags(REST).start_in_process().await;
    let (alpha, bravo) = (rest(&cluster[0]), rest(&cluster[1]));
    register(alpha, "http://10.0.0.1:80", &["x.c"], &["y.c", "none.c", "x.c"]).await;
    assert_eq!(about(alpha, "fetch", "unknown").await.text(), "null");
    // Both in the same second.
    register(bravo, "http://10.0.0.2:80/a", &["y.c", "z.c"], &[]).await;
    register(bravo, "free text", &["y.c"], &[]).await;
    assert_eq!(
        routed(&cluster[0], "y.c", 2).await,
        ["bravo free text", "bravo http://10.0.0.2:80/a"],
        "no app is lost"
    );
    let (live, checksum) = heartbeat(alpha, "http://10.0.0.1:80").await;
    let fetched = about(alpha, "fetch", "http://10.0.0.1:80").await;
    // Sums of `md5sum` of the addresses, in base64 and digits.
    let expected = concat!(
        r#"{"routers":[{"service":"y.c","addrs":[{"node":"bravo","addr":"free text"},"#,
        r#"{"node":"bravo","addr":"http://10.0.0.2:80/a"}],"checksum":"xC0yjjFNZY6vhg72tqeduQ=="},"#,
        r#"{"service":"x.c","addrs":[{"node":"alpha","addr":"http://10.0.0.1:80"}],"checksum":"vuQOi8K/YL83i7OYhs+t7A=="}],"#,
        r#""checksum":"82114019f30cc54de611c18e3c764aa5"}"#
    );
    assert_eq!((fetched.status, fetched.text().as_str()), (200, expected));
    assert_eq!((live, checksum.as_str()), (true, "82114019f30cc54de611c18e3c764aa5"));
    let nothing = about(bravo, "fetch", "free text").await;
    assert_eq!(nothing.text(), r#"{"routers":null,"checksum":""}"#);
    assert_eq!(heartbeat(bravo, "free text").await, (true, "0".repeat(32)));

    register(bravo, "free text", &["z.c"], &[]).await;
    assert_eq!(routed(&cluster[0], "y.c", 1).await, ["bravo http://10.0.0.2:80/a"]);
    assert_eq!(routed(&cluster[0], "z.c", 2).await.len(), 2, "a registration replaces the one before");
    assert_ne!(heartbeat(alpha, "http://10.0.0.1:80").await, (true, checksum), "what it uses has changed");
}

#[tokio::test]
async fn apps_and_services_are_one_catalog() {
    let cluster = Cluster::named(["alpha", "bravo"]).flags(REST).start_in_process().await;
    let (alpha, bravo) = (&cluster[0], &cluster[1]);
    let app = "http://10.0.0.1:8081/";
    register(rest(&cluster[0]), app, &["x.c"], &["web"]).await;
    let found =
        bravo.get("/v1/health/service/x.c").watch_async(|it| it.json()[0] != Value::Null).await.json();
    let service = &found[0]["Service"];
    assert_eq!((&service["Address"], &service["Port"]), (&json!("10.0.0.1"), &json!(8081)));
    assert_eq!(service["Meta"], json!({ "msd-addr": app }));
    assert_eq!(found[0]["Checks"][1]["Status"], json!("passing"));
    assert_eq!(found[0]["Checks"][1]["Type"], json!("ttl"));

    let web = r#"{"Name":"web","Port":80,"Address":"10.0.0.9","Check":{"CheckID":"c","TTL":"10m","Status":"passing"}}"#;
    bravo.put("/v1/agent/service/register", web).await.ok();
    assert_eq!(routed(&cluster[0], "web", 1).await, ["bravo 10.0.0.9:80"]);
    let (_, checksum) = heartbeat(rest(&cluster[0]), app).await;
    assert_ne!(checksum, "0".repeat(32));
    bravo.put("/v1/agent/check/fail/c", "").await.ok();
    routed(&cluster[0], "web", 0).await;
    assert_eq!(
        heartbeat(rest(&cluster[0]), app).await,
        (true, "0".repeat(32)),
        "what is critical is not routed to"
    );

    let id = service["ID"].as_str().unwrap();
    alpha.put(&format!("/v1/agent/service/deregister/{id}"), "").await.ok();
    assert!(
        !heartbeat(rest(&cluster[0]), app).await.0,
        "an instance removed otherwise has to register again"
    );
    register(rest(&cluster[0]), app, &["x.c"], &[]).await;
    assert!(heartbeat(rest(&cluster[0]), app).await.0);
}

#[tokio::test]
async fn an_app_expires_unless_it_sends_heartbeats() {
    let short = Agent::named("alpha").config(&json!({"service_ttl": 8}));
    let cluster = Cluster::of([short, Agent::named("bravo")]).flags(REST).start_in_process().await;
    let alpha = rest(&cluster[0]);
    register(alpha, "quiet", &["q.c"], &[]).await;
    register(alpha, "loud", &["l.c"], &[]).await;
    register(alpha, "consumer", &[], &["l.c"]).await;
    cluster[1].get("/v1/health/service/q.c").watch_async(|it| it.json()[0] != Value::Null).await;
    let loud = async {
        loop {
            assert!(heartbeat(alpha, "loud").await.0);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let removal = async {
        cluster[1].get("/v1/health/service/q.c").watch_async(|it| it.json() == json!([])).await;
        cluster[0].get("/v1/health/service/q.c").watch_async(|it| it.json() == json!([])).await;
        // It came a moment later.
        wait::until_async("the consumer is forgotten", async || {
            about(alpha, "fetch", "consumer").await.text() == "null"
        })
        .await;
    };
    tokio::select! {
        () = loud => {}
        () = removal => {}
    }
    for app in ["quiet", "consumer"] {
        assert_eq!(heartbeat(alpha, app).await, (false, "0".repeat(32)));
        assert_eq!(about(alpha, "fetch", app).await.text(), "null");
    }
    assert!(about(alpha, "refresh", "loud").await.json()["isLive"].as_bool().unwrap());
    assert_eq!(cluster[0].rest().unwrap().blued().apps().len(), 1);
    register(alpha, "quiet", &["q.c"], &[]).await;
    cluster[1].get("/v1/health/service/q.c").watch_async(|it| it.json()[0] != Value::Null).await;
}

#[tokio::test]
async fn an_app_that_registers_at_another_agent_has_moved() {
    let cluster = Cluster::named(["alpha", "bravo"]).flags(REST).start_in_process().await;
    let (alpha, bravo) = (rest(&cluster[0]), rest(&cluster[1]));
    for app in ["http://10.0.0.9:80", "http://127.0.0.1:80"] {
        register(alpha, app, &["moving.c"], &[]).await;
    }
    routed(&cluster[1], "moving.c", 2).await;
    register(bravo, "http://10.0.0.9:80", &["moving.c"], &[]).await;
    register(bravo, "http://127.0.0.1:80", &["moving.c"], &[]).await;
    let expected = ["alpha http://127.0.0.1:80", "bravo http://10.0.0.9:80", "bravo http://127.0.0.1:80"];
    for index in [0, 1] {
        wait::until_async("the app has moved", async || {
            routed(&cluster[index], "moving.c", 3).await == expected
        })
        .await;
    }
    assert!(
        !heartbeat(alpha, "http://10.0.0.9:80").await.0 && heartbeat(bravo, "http://10.0.0.9:80").await.0
    );
    assert!(heartbeat(alpha, "http://127.0.0.1:80").await.0, "each host has that address");
}

#[tokio::test]
async fn an_address_is_found_in_every_form_of_base64() {
    let agent = rest_only("alpha").start_in_process().await;
    let alpha = rest(&agent);
    // Its base64 has both letters that the alphabets differ in, and padding.
    let app = "http://ü?>~?~>>??x";
    register(alpha, app, &["x.c"], &[]).await;
    let standard = STANDARD.encode(app);
    assert!(standard.contains('/') && standard.contains('+') && standard.ends_with('='), "{standard}");
    let escaped = standard.replace('/', "%2F").replace('+', "%2B").replace('=', "%3d");
    for form in
        [standard, STANDARD_NO_PAD.encode(app), URL_SAFE.encode(app), URL_SAFE_NO_PAD.encode(app), escaped]
    {
        for call in ["fresh", "refresh"] {
            let answer = alpha.get(&format!("/msd/{call}/{form}")).await;
            assert_eq!((answer.status, &answer.json()["isLive"]), (202, &json!(true)), "{call} {form}");
        }
        let answer = alpha.get(&format!("/msd/fetch/{form}")).await;
        assert_eq!(answer.text(), r#"{"routers":null,"checksum":""}"#, "{form}");
    }
}

#[tokio::test]
async fn bad_requests_are_refused_and_leave_nothing_behind() {
    let agent = Agent::named("alpha").arg(REST).start_in_process().await;
    let alpha = rest(&agent);
    let decoding = r#"{"error":"problem decoding body"}"#;
    let names = |count: usize| json!({ "addr": "a", "providers": (0..count).map(|n| n.to_string()).collect::<Vec<_>>() });
    for (body, status, words) in [
        ("", 400, decoding),
        ("{", 400, decoding),
        ("[]", 400, decoding),
        ("\"x\"", 400, decoding),
        (r#"{"addr":7}"#, 400, decoding),
        (r#"{"addr":"a","providers":"x"}"#, 400, decoding),
        (r#"{"addr":"a","providers":[1]}"#, 400, decoding),
        (r#"{"addr":"a"} x"#, 400, decoding),
        (&"[".repeat(100_000), 400, decoding),
        ("{}", 400, r#"{"error":"addr must not be empty"}"#),
        ("null", 400, r#"{"error":"addr must not be empty"}"#),
        (
            r#"{"addr":"a","providers":["x",""]}"#,
            400,
            r#"{"error":"providers has a service without a name"}"#,
        ),
        (
            &json!({ "addr": "a".repeat(513) }).to_string(),
            400,
            r#"{"error":"addr has 513 bytes; at most 512 are allowed"}"#,
        ),
        (&names(257).to_string(), 400, r#"{"error":"providers has 257 services; at most 256 are allowed"}"#),
        (
            &json!({ "addr": "a".repeat(1 << 20) }).to_string(),
            413,
            "Request body too large, max size: 524288 bytes",
        ),
    ] {
        let answer = alpha.put("/msd/register", body).await;
        assert_eq!((answer.status, answer.text().as_str()), (status, words), "{body:.80}");
    }
    let long = STANDARD.encode("x".repeat(513));
    for (method, path, status, words) in [
        ("GET", "/msd/fresh/*", 400, r#"{"error":"error decoding addr"}"#),
        ("GET", "/msd/refresh/a", 400, r#"{"error":"error decoding addr"}"#),
        ("GET", "/msd/fetch/%ff%00", 400, r#"{"error":"error decoding addr"}"#),
        ("GET", "/msd/fetch/%2e%2e", 400, r#"{"error":"error decoding addr"}"#),
        ("GET", &format!("/msd/fetch/{long}"), 400, r#"{"error":"error decoding addr"}"#),
        ("POST", "/msd/register", 404, "404 page not found"),
        ("GET", "/msd/register", 404, "404 page not found"),
        ("PUT", "/msd/fresh/YQ==", 404, "404 page not found"),
        ("GET", "/msd/router/YQ==", 404, "404 page not found"),
        ("GET", "/", 404, "404 page not found"),
        ("GET", "/v1/agent/services", 404, "404 page not found"),
    ] {
        let answer = alpha.request(method, path).await;
        assert_eq!((answer.status, answer.text().as_str()), (status, words), "{method} {path:.80}");
    }
    assert_eq!(agent.get("/v1/agent/services").await.json(), json!({}));
    // What is left out is empty, in capital or small letters.
    alpha.put("/msd/register", r#"{"Addr":"a","providers":null,"other":1}"#).await.has_status(201);
}

#[tokio::test]
async fn the_token_of_http_is_required_here_too() {
    let agent = rest_only("alpha").arg("-http-token=s3cret").start_in_process().await;
    let alpha = rest(&agent);
    alpha.get("/msd/fetch/YQ==").await.has_status(403);
    alpha.get("/msd/fetch/YQ==?token=wrong").await.has_status(403);
    alpha.get("/msd/fetch/YQ==?token=s3cret").await.ok();
}

/// Waits for the next user event of one of these names.
async fn next_event(events: &mut Events, names: [&str; 2]) -> (String, Vec<u8>, bool) {
    let next = async {
        loop {
            if let Some(Notice::Event(event)) = events.next().await
                && let Event::User(event) = &*event
                && names.contains(&&*event.name)
            {
                return (event.name.to_string(), event.payload.to_vec(), event.coalesce);
            }
        }
    };
    tokio::time::timeout(TIMEOUT, next).await.expect("the event")
}

#[tokio::test]
async fn blued_agents_learn_of_apps_by_events() {
    let short = rest_only("alpha").arg("-service-ttl=6");
    let cluster = Cluster::of([short, rest_only("bravo"), old_agent()]).start_in_process().await;
    let mut events = cluster[2].control().node().subscribe();
    register(rest(&cluster[0]), "http://a", &["x.c", "y.c"], &["z.c"]).await;
    let rs = b"\x82\xa8NodeAddr\x82\xa4Addr\xa8http://a\xa4Node\xa5alpha\xa8Services\x92\xa3x.c\xa3y.c";
    assert_eq!(next_event(&mut events, ["rs", "us"]).await, ("rs".to_owned(), rs.to_vec(), false));
    // It moves: what alpha gives up is bravo's by now, and its removal is not reported.
    register(rest(&cluster[1]), "http://a", &["y.c"], &[]).await;
    let rs = b"\x82\xa8NodeAddr\x82\xa4Addr\xa8http://a\xa4Node\xa5bravo\xa8Services\x91\xa3y.c";
    assert_eq!(next_event(&mut events, ["rs", "us"]).await, ("rs".to_owned(), rs.to_vec(), false));
    wait::until_async("the app has moved", async || {
        routed(&cluster[0], "y.c", 1).await == ["bravo http://a"]
    })
    .await;
    register(rest(&cluster[0]), "b", &[], &[]).await;
    let rs = b"\x82\xa8NodeAddr\x82\xa4Addr\xa1b\xa4Node\xa5alpha\xa8Services\x90";
    assert_eq!(next_event(&mut events, ["rs", "us"]).await, ("rs".to_owned(), rs.to_vec(), false));
    assert_eq!(next_event(&mut events, ["rs", "us"]).await, ("us".to_owned(), b"\xa1b".to_vec(), false));
}

/// An event `rs` as Blued sends it.
fn announcement(node: &str, addr: &str, services: &[&str]) -> Vec<u8> {
    let map = |pairs: Vec<(&str, rmpv::Value)>| {
        rmpv::Value::Map(pairs.into_iter().map(|(key, value)| (key.into(), value)).collect())
    };
    let services = services.iter().map(|service| rmpv::Value::from(*service)).collect();
    let value = map(vec![
        ("NodeAddr", map(vec![("Node", node.into()), ("Addr", addr.into())])),
        ("Services", rmpv::Value::Array(services)),
    ]);
    let mut out = Vec::new();
    rmpv::encode::write_value(&mut out, &value).unwrap();
    out
}

#[tokio::test]
async fn apps_of_blued_agents_are_listed_until_those_depart() {
    let cluster = Cluster::of([rest_only("alpha"), rest_only("bravo"), old_agent()]).start_in_process().await;
    let old = cluster[2].control().node();
    // Within a second, and with folding allowed.
    for (addr, services) in [("a1", &["x.c"][..]), ("a2", &["x.c", "y.c"]), ("a3", &["x.c"])] {
        old.user_event("rs", announcement("old", addr, services), true).await.unwrap();
    }
    old.user_event("rs", "nonsense", true).await.unwrap();
    // For an agent with a registry, the registry is authoritative.
    old.user_event("rs", announcement("bravo", "a4", &["x.c"]), true).await.unwrap();
    for index in [0, 1] {
        assert_eq!(routed(&cluster[index], "x.c", 3).await, ["old a1", "old a2", "old a3"]);
    }
    old.user_event("us", &b"\xa2a1"[..], true).await.unwrap();
    assert_eq!(routed(&cluster[0], "x.c", 2).await, ["old a2", "old a3"]);
    assert_eq!(routed(&cluster[1], "y.c", 1).await, ["old a2"]);
    old.leave().await.unwrap();
    for index in [0, 1] {
        routed(&cluster[index], "x.c", 0).await;
        routed(&cluster[index], "y.c", 0).await;
    }
}

#[tokio::test]
async fn a_query_returns_the_rpc_address() {
    let cluster =
        Cluster::of([rest_only("alpha").arg("-rpc-addr=127.0.0.1:0"), old_agent()]).start_in_process().await;
    let params = QueryParams { name: "qr".into(), ..QueryParams::default() };
    let mut answers = cluster[1].control().node().query(params).await.unwrap();
    let first = async {
        loop {
            if let QueryItem::Response { from, payload } = answers.next().await.expect("an answer") {
                return (from.to_string(), String::from_utf8(payload.to_vec()).unwrap());
            }
        }
    };
    let expected = ("alpha".to_owned(), cluster[0].rpc().to_string());
    assert_eq!(tokio::time::timeout(TIMEOUT, first).await.unwrap(), expected);
}

/// Sends all of it and reads the expected number of bytes.
async fn exchange(agent: SocketAddr, sent: &[u8], expected: &[u8]) {
    let mut socket = TcpStream::connect(agent).await.unwrap();
    socket.write_all(sent).await.unwrap();
    let mut received = vec![0; expected.len()];
    let read = tokio::time::timeout(TIMEOUT, socket.read_exact(&mut received)).await;
    read.expect("the answer").unwrap();
    assert_eq!(received.escape_ascii().to_string(), expected.escape_ascii().to_string());
}

/// A request's header; the answer's.
fn rpc_header(command: &str, seq: u8) -> Vec<u8> {
    let len = u8::try_from(command.len()).unwrap();
    [b"\x82\xa7Command", &[0xa0 | len][..], command.as_bytes(), b"\xa3Seq", &[seq]].concat()
}

fn answered(seq: u8) -> Vec<u8> {
    [&b"\x82\xa5Error\xa0\xa3Seq"[..], &[seq]].concat()
}

#[tokio::test]
async fn the_commands_of_rpc_have_the_names_of_go() {
    let agent = rest_only("alpha").start_in_process().await;
    register(rest(&agent), "a", &["x.c"], &["y.c"]).await;
    let shaken = [&rpc_header("handshake", 0)[..], b"\x81\xa7Version\x01"].concat();
    let router = |service: &[u8], node: &[u8], addr: &[u8], checksum: &[u8]| {
        let addrs = [b"\x91\x82\xa4Addr", addr, b"\xa4Node", node].concat();
        [b"\x83\xa5Addrs", &addrs[..], b"\xa8Checksum", checksum, b"\xa7Service", service].concat()
    };
    // `printf a | md5sum`, `printf b | md5sum`
    let a = b"\xc4\x10\x0c\xc1\x75\xb9\xc0\xf1\xb6\xa8\x31\xc3\x99\xe2\x69\x77\x26\x61";
    let b = b"\xc4\x10\x92\xeb\x5f\xfe\xe6\xae\x2f\xec\x3a\xd7\x1c\x77\x75\x31\x57\x8f";
    let own = router(b"\xa3x.c", b"\xa5alpha", b"\xa1a", a);
    let other = router(b"\xa3y.c", b"\xa3foo", b"\xa1b", b);
    let sent = [
        &shaken,
        &rpc_header("list-microapps", 1),
        &rpc_header("update-routers", 2),
        &[b"\x91", &other[..]].concat(),
        &rpc_header("list-routers", 3),
        &rpc_header("update-routers", 4),
        &b"\x90".to_vec(),
        &rpc_header("list-routers", 5),
    ]
    .map(Vec::as_slice)
    .concat();
    let apps = b"\x91\x83\xa4Addr\xa1a\xa9Consumers\x91\xa3y.c\xa9Providers\x91\xa3x.c";
    let expected = [
        &answered(0),
        &answered(1),
        &apps.to_vec(),
        &answered(2),
        &answered(3),
        &[b"\x92", &own[..], &other].concat(),
        &answered(4),
        &answered(5),
        &[b"\x91", &own[..]].concat(),
    ]
    .map(Vec::as_slice)
    .concat();
    exchange(agent.rpc(), &sent, &expected).await;
}

#[tokio::test]
async fn an_agent_without_rest_reports_it_and_goes_on() {
    let agent = Agent::named("alpha").without("-http-addr").start_in_process().await;
    let client = Client::connect(&agent.rpc().to_string(), None).await.unwrap();
    for error in [
        client.micro_apps().await.unwrap_err(),
        client.routers().await.unwrap_err(),
        client.update_routers(Vec::new()).await.unwrap_err(),
    ] {
        assert_eq!(
            error.to_string(),
            "the REST API for apps is not enabled on this agent; start it with -rest-addr"
        );
    }
    assert_eq!(client.members().await.unwrap().len(), 1);
}

#[tokio::test]
async fn apps_and_routers_are_shown_on_the_command_line() {
    let cluster = Cluster::of([rest_only("alpha"), rest_only("bravo")]).start_in_process().await;
    let [alpha, bravo] = [&cluster[0], &cluster[1]];
    assert_eq!(alpha.command("apps").merged().run_async().await.succeeds().stdout, "[]\n");
    assert_eq!(alpha.command("routers").merged().run_async().await.succeeds().stdout, "[]\n");
    register(rest(&cluster[0]), "a", &["x.c", "y.c"], &["z.c"]).await;
    register(rest(&cluster[0]), "bb", &[], &[]).await;
    let apps = r#"[
  {
    "addr": "a",
    "providers": [
      "x.c",
      "y.c"
    ],
    "consumers": [
      "z.c"
    ]
  },
  {
    "addr": "bb",
    "providers": [],
    "consumers": []
  }
]
"#;
    assert_eq!(alpha.command("apps").merged().run_async().await.succeeds().stdout, apps);
    let text = "a   provides: x.c,y.c  consumes: z.c\nbb  provides:          consumes:\n";
    assert_eq!(alpha.command("apps -format=text").merged().run_async().await.succeeds().stdout, text);
    assert_eq!(
        bravo.command("apps").merged().run_async().await.stdout,
        "[]\n",
        "apps are known where they registered"
    );
    routed(&cluster[1], "y.c", 1).await;
    let router = |service| {
        format!(
            "  {{\n    \"service\": \"{service}\",\n    \"addrs\": [\n      {{\n        \"node\": \"alpha\",\n        \
             \"addr\": \"a\"\n      }}\n    ],\n    \"checksum\": \"DMF1ucDxtqgxw5niaXcmYQ==\"\n  }}"
        )
    };
    let routers = format!("[\n{},\n{}\n]\n", router("x.c"), router("y.c"));
    assert_eq!(bravo.command("routers").merged().run_async().await.succeeds().stdout, routers);
    let text = "x.c  alpha  a\ny.c  alpha  a\n";
    assert_eq!(bravo.command("routers -format=text").merged().run_async().await.succeeds().stdout, text);
    alpha.command("routers -format=yaml").run_async().await.fails_with(1);
}

#[tokio::test]
async fn routers_are_taken_over_from_the_command_line() {
    let cluster = Cluster::of([rest_only("alpha"), rest_only("bravo"), old_agent()]).start_in_process().await;
    let [alpha, bravo, old] = [&cluster[0], &cluster[1], &cluster[2]];
    register(rest(&cluster[0]), "a", &["x.c"], &[]).await;
    routed(&cluster[1], "x.c", 1).await;
    // Only bravo receives it, forwarded by another member.
    let client = Client::connect(&bravo.rpc().to_string(), None).await.unwrap();
    let mut listed = client.routers().await.unwrap();
    listed[0].service = "w.c".into();
    listed[0].addrs[0].node = "old".into();
    client.update_routers(listed).await.unwrap();
    let unknown = "Warning: ignoring \"nobody\": `tidings members` lists no such node\n";
    let sent = format!("{unknown}Successfully sync router table from {}\n", bravo.rpc());
    assert_eq!(alpha.command("sync nobody bravo").merged().run_async().await.succeeds().stdout, sent);
    let text = "w.c  old    a\nx.c  alpha  a\n";
    assert_eq!(alpha.command("routers -format=text").merged().run_async().await.succeeds().stdout, text);

    assert_eq!(
        alpha.command("sync nobody").merged().run_async().await.succeeds().stdout,
        format!("{unknown}No router table is sync\n")
    );
    let sent = alpha.command("sync").merged().run_async().await.fails_with(1).stdout;
    assert!(
        sent.starts_with("Usage: tidings sync")
            && sent.ends_with("\n\nAt least one member to sync must be specified.\n"),
        "{sent}"
    );
    let sent = old.command("apps").merged().run_async().await.fails_with(1).stdout;
    let expected = "Error retrieving apps: the REST API for apps is not enabled on this agent; start it with -rest-addr\n";
    assert_eq!(sent, expected);
}
