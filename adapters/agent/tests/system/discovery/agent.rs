//! Agents as the store.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use serde_json::json;
use tidings_client::discovery::{Discovery, Error, Registration};
use tokio::time::timeout;

use crate::discovery::suite::{self, Place, Trouble};
use crate::support::wait::{TIMEOUT, until_async};
use crate::support::{Agent, Http as _, own_addr, tidings};

/// TTL of registrations that must not expire during a test.
const LONG: Duration = Duration::from_secs(600);

/// Starts an agent that hosts the store, and keeps its HTTP address when it restarts.
fn store_host() -> Agent {
    Agent::named("alpha").store().arg(format!("-http-addr={}", own_addr())).start()
}

impl Place for Agent {
    fn discovery(&self) -> Discovery {
        Discovery::open(&self.url().unwrap()).unwrap()
    }

    fn url(&self) -> Option<String> {
        Some(format!("tidings://{}", self.http()))
    }

    fn seat_ttl(&self) -> Option<Duration> {
        Some(Duration::from_secs(10))
    }

    fn keeps_critical_instances(&self) -> bool {
        true
    }

    fn suffer(&mut self, trouble: Trouble) -> bool {
        match trouble {
            Trouble::Stop => self.signal("STOP"),
            Trouble::GoOn => self.signal("CONT"),
            Trouble::Kill => self.kill(),
            Trouble::Start => self.start(),
            Trouble::StartEmpty => {
                std::fs::remove_dir_all(self.path(&self.name)).unwrap();
                self.start();
            }
        }
        true
    }
}

/// The ports of a service's instances that can be used.
async fn ports(discovery: &Discovery, service: &str) -> Vec<u16> {
    let view = discovery.list(service).await.unwrap();
    let mut ports: Vec<u16> = view.available().iter().map(|instance| instance.port).collect();
    ports.sort_unstable();
    ports
}

#[tokio::test]
async fn an_agent_is_a_store() {
    suite::all(store_host()).await;
}

#[tokio::test]
async fn an_agent_has_what_its_other_clients_expect() {
    let alpha = store_host();
    let discovery = alpha.discovery();
    let web = Registration::new("web", 80).id("web-1").attribute("zone", "süd").tag("blue").ttl(LONG);
    let web = discovery.register(web).unwrap();
    web.accepted().await.unwrap();
    let services = alpha.get("/v1/agent/services").await.json();
    let found = &services["web-1"];
    for (key, expected) in [
        ("Service", json!("web")),
        ("Address", json!("")),
        ("Port", json!(80)),
        ("Tags", json!(["blue"])),
        ("Meta", json!({ "zone": "süd" })),
    ] {
        assert_eq!(found[key], expected, "{found}");
    }
    let view = discovery.list("web").await.unwrap();
    let instance = &view.available()[0];
    assert_eq!((instance.addr(), instance.node.as_deref()), ("127.0.0.1:80".to_owned(), Some("alpha")));
    assert_eq!(discovery.local().await.unwrap()[0].addr(), "127.0.0.1:80");
    web.leave().await.unwrap();
    assert_eq!(alpha.get("/v1/agent/services").await.json(), json!({}));

    // As reception has registered.
    let tags = json!([r#"{"zone":"north"}"#]);
    alpha.put("/v1/agent/service/register", json!({ "ID": "old", "Name": "web", "Tags": tags })).await.ok();
    let view = discovery.list("web").await.unwrap();
    assert_eq!(view.available()[0].attributes["zone"], "north");
}

#[tokio::test]
async fn services_share_an_id_side_by_side() {
    let alpha = store_host();
    let (one, other) = (alpha.discovery(), alpha.discovery());
    let register = |discovery: &Discovery, name: &str, port| {
        discovery.register(Registration::new(name, port).id("host-1").ttl(Duration::from_secs(10))).unwrap()
    };
    let kept = [register(&one, "web", 80), register(&one, "db", 81), register(&other, "mail", 82)];
    for (name, port) in [("web", 80), ("db", 81), ("mail", 82)] {
        until_async(name, async || ports(&one, name).await == [port]).await;
    }
    for registered in &kept {
        let instance = registered.instance();
        // Two that come in the same moment may take the ID from each other, until one has noticed.
        until_async(&instance.service, async || {
            let view = other.list(&instance.service).await.unwrap();
            view.available().first().is_some_and(|it| it.id == "host-1")
        })
        .await;
    }
    let [web, db, mail] = kept;
    web.leave().await.unwrap();
    assert_eq!((ports(&one, "web").await, ports(&one, "db").await), (vec![], vec![81]));
    // The one that registered again may have the ID now.
    db.replace(Registration::new("db", 91)).unwrap();
    until_async("the change", async || ports(&other, "db").await == [91]).await;
    db.leave().await.unwrap();
    mail.leave().await.unwrap();
}

#[tokio::test]
async fn an_agent_probes_health() {
    let alpha = store_host();
    let discovery = alpha.discovery();
    let web = Registration::new("web", 80).ttl(Duration::from_secs(3)).health("127.0.0.1:0".parse().unwrap());
    let web = discovery.register(web).unwrap();
    web.accepted().await.unwrap();
    until_async("a question", async || {
        let checks = alpha.get("/v1/agent/checks").await.json();
        checks.as_object().unwrap().values().any(|check| {
            check["Type"] == "http" && check["Output"].as_str().unwrap().contains(r#"{"alive": true}"#)
        })
    })
    .await;
    let id = web.instance().id.clone();
    alpha.put(&format!("/v1/agent/service/deregister/{id}"), "").await;
    until_async("it is registered again", async || ports(&discovery, "web").await == [80]).await;
    web.leave().await.unwrap();
}

#[tokio::test]
async fn an_agent_probes_at_the_check_interval() {
    async fn wait_for_check(http: SocketAddr, field: &str, text: &str) {
        until_async(text, async || {
            let checks = http.get("/v1/agent/checks").await.json();
            checks.as_object().unwrap().values().any(|check| check[field].as_str().unwrap().contains(text))
        })
        .await;
    }
    let alpha = store_host();
    let (discovery, http) = (alpha.discovery(), alpha.http());
    let _web = suite::crash_after(async move || {
        let web = Registration::new("web", 80).ttl(LONG).check_interval(Duration::from_secs(1));
        let web = discovery.register(web.health("127.0.0.1:0".parse().unwrap())).unwrap();
        wait_for_check(http, "Output", "alive").await;
        web
    })
    .await;
    // By default, the agent would probe every 200 s.
    let failed = wait_for_check(http, "Status", "critical");
    timeout(Duration::from_secs(10), failed).await.expect("the agent probes every second");
}

#[tokio::test]
async fn external_ip_is_the_default_address_at_an_agent() {
    let alpha = store_host();
    for (id, variable, flags, expected) in [
        ("a", "EXTERNAL_IP", &[][..], "192.0.2.7"),
        ("b", "EXTERNAL_IP", &["-address=web.example"], "web.example"),
        ("c", "HOST", &[], ""),
        ("d", "EXTERNAL_IP", &["-keep", "cat"], "192.0.2.7"),
        ("e", "EXTERNAL_IP", &["-keep", "-address=web.example", "cat"], "web.example"),
        ("f", "HOST", &["-keep", "cat"], ""),
    ] {
        let command = tidings(&format!("register -name=web -id={id} -http-addr={}", alpha.http()))
            .args(flags)
            .env(variable, "192.0.2.7");
        let mut child = command.to_std().stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        let find = async || alpha.get("/v1/agent/services").await.json()[id].clone();
        until_async(id, async || !find().await.is_null()).await;
        assert_eq!(find().await["Address"], expected, "{variable} {flags:?}");
        // Waiting closes stdin, which ends `cat`.
        assert!(child.wait().unwrap().success());
    }
}

#[tokio::test]
async fn the_next_agent_is_tried_if_one_is_down() {
    let (mut alpha, beta) = (store_host(), Agent::named("beta").start_in_process().await);
    let beta_addr = beta.http();
    let both = Discovery::open(&format!("tidings://{},{beta_addr}", alpha.http())).unwrap();
    let web = both.register(Registration::new("web", 80).ttl(Duration::from_secs(3))).unwrap();
    web.accepted().await.unwrap();
    let mut watch = both.watch("web");
    watch.wait_for_instances(1, TIMEOUT).await.unwrap();
    alpha.suffer(Trouble::Kill);
    let only = Discovery::open(&format!("tidings://{beta_addr}")).unwrap();
    until_async("it is registered at the next one", async || ports(&only, "web").await == [80]).await;
    until_async("it is seen there", async || {
        let view = watch.view();
        let _ = timeout(Duration::from_millis(100), watch.next()).await;
        view.available().iter().any(|instance| instance.node.as_deref() == Some("beta"))
    })
    .await;
}

#[tokio::test]
async fn what_an_agent_refuses_is_reported_without_the_token() {
    let agent = Agent::named("alpha").flags("-http-token=right").start_in_process().await;
    let addr = agent.http();
    let open = |token: &str| Discovery::open(&format!("consul://{addr}?token={token}")).unwrap();
    let right = open("right");
    assert_eq!(ports(&right, "web").await, [0; 0]);
    let saved_by_notepad = Discovery::from_vars(|name| match name {
        "TIDINGS_HTTP_ADDR" => Some(addr.to_string()),
        "TIDINGS_HTTP_TOKEN" => Some("\u{feff}right\r\n".to_owned()),
        _ => None,
    });
    assert_eq!(ports(&saved_by_notepad.unwrap(), "web").await, [0; 0]);
    let wrong = open("s3cret");
    let refused = wrong.register(Registration::new("web", 80)).unwrap().accepted().await.unwrap_err();
    for error in
        [refused, wrong.list("web").await.unwrap_err(), wrong.watch("web").next().await.unwrap().unwrap_err()]
    {
        assert!(matches!(error, Error::Refused { .. }), "{error}");
        let text = format!("{error} {error:?} {wrong:?}");
        assert!(text.contains(&addr.to_string()) && !text.contains("s3cret"), "{text}");
    }
    // The agent's own, which no client may register.
    let reserved = right.register(Registration::new("tidings-store", 80)).unwrap().accepted().await;
    assert!(matches!(reserved, Err(Error::Refused { .. })), "{reserved:?}");
    // Without a store there are no elections, but there may be one in a moment.
    until_async("the agent says that there is none", async || {
        let error = right.election("e").trouble().await;
        assert!(!error.is_final(), "{error}");
        error.to_string().contains("-store")
    })
    .await;
    let elsewhere = tidings_client::discovery::Query::from("web").datacenter("dc1");
    assert!(right.list(elsewhere.clone()).await.is_ok());
    // It is not waited for.
    let mars = Discovery::open(&format!("consul://{addr}?token=right&dc=mars")).unwrap();
    for error in [
        right.list(elsewhere.datacenter("mars")).await.unwrap_err(),
        mars.watch("web").next().await.unwrap().unwrap_err(),
    ] {
        assert!(matches!(error, Error::Refused { .. }), "{error}");
        assert!(error.to_string().contains(r#"No path to datacenter "mars""#), "{error}");
    }
}

#[tokio::test]
async fn a_token_need_not_be_ascii() {
    let agent = Agent::named("alpha").flags("-http-token=pässwört").start_in_process().await;
    let discovery = Discovery::open(&format!("consul://{}?token=p%C3%A4ssw%C3%B6rt", agent.http())).unwrap();
    assert_eq!(ports(&discovery, "web").await, [0; 0]);
}

#[test]
fn invalid_urls_of_agents_are_explained() {
    for (url, expected) in [
        ("tidings://", "must list 1 to 16 hosts, as in tidings://127.0.0.1:8500"),
        ("consul://s3cret@a", "pass the token as ?token="),
        ("consul://a:x", r#""a" is invalid: use HOST:PORT"#),
        ("consul://::1", "is invalid: use HOST:PORT"),
        ("consul://a?tls=maybe", "tls=true or tls=false"),
        ("consul://a?token=s3%0acret", "token that contains invalid characters"),
        ("consul://a?tokne=s3cret", r#"unknown parameter "tokne"; supported parameters: token, dc, tls, ca"#),
        ("consul://a/b//c", "segments must not be empty"),
    ] {
        let error = Discovery::open(url).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("cret"), "{url}: {error}");
    }
    for url in ["consul://[::1]", "tidings://a,b:1/PREFIX?dc=dc1&token=t&tls=1&ca=x"] {
        Discovery::open(url).unwrap();
    }
}

#[tokio::test]
async fn leaders_and_locks_take_turns() {
    let alpha = store_host();
    let election = alpha.discovery().election("job").ttl(Duration::from_secs(10)).proposal("ours");
    let leadership = election.lead().await.unwrap();
    let first = leadership.token();
    let mut leaders = election.observe();
    let leader = leaders.next().await.unwrap().unwrap().unwrap();
    assert_eq!((&*leader.proposal, leader.token), (&b"ours"[..], first));

    let lock = alpha.command("lock job").arg("echo theirs; sleep 2").env("SHELL", "/bin/sh").spawn();
    alpha.get("/v1/session/list").until_async(|it| it.json().as_array().unwrap().len() == 2).await;
    assert_eq!(lock.printed(), "", "the lock is ours");
    leadership.resign().await.unwrap();
    until_async("it is theirs", async || lock.printed() == "theirs\n").await;
    let second = election.lead();
    // It deletes the key, and with it the count of its holders.
    let second = timeout(TIMEOUT, second).await.unwrap().unwrap();
    lock.end().succeeds();
    assert!(second.token() > first, "{} after {first}", second.token());

    alpha.delete("/v1/kv/job/.lock").await.ok();
    timeout(TIMEOUT, second.lost()).await.expect("the seat was taken by hand");
}

#[tokio::test]
async fn a_key_that_is_no_lock_is_left_alone() {
    let alpha = store_host();
    alpha.put("/v1/kv/job/.lock?flags=7", "mine").await;
    let error = alpha.discovery().election("job").lead().await.unwrap_err();
    assert!(matches!(error, Error::Refused { .. }), "{error}");
    assert!(error.to_string().contains(r#""job/.lock""#), "{error}");
}
