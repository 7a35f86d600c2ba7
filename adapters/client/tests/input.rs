//! Invalid input is refused at once, with a message that names the valid values.
#![cfg(feature = "discovery")]

use std::time::Duration;

use tidings_client::discovery::store::memory::Memory;
use tidings_client::discovery::{Discovery, Error, Registration};

#[tokio::test(start_paused = true)]
async fn registrations_that_no_store_could_keep_are_refused() {
    let discovery = Discovery::with_store(Memory::new());
    let web = || Registration::new("web", 80).host("h").id("a");
    let long = "x".repeat(201);
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for (service, expected) in [
        (Registration::new("", 80), "the name of a service is missing"),
        (Registration::new("a/b", 80), r#"the name of a service is "a/b""#),
        (Registration::new("..", 80), r#"the name of a service is "..""#),
        (Registration::new(&long, 80), "the name of a service has 201 bytes, at most 200"),
        (web().id("a\nb"), r#"the ID of an instance is "a\nb""#),
        (web().host("h/x"), "give an address or a name without a port"),
        (web().ttl(Duration::from_millis(999)), "a TTL is 1 s to 1 day, not 999ms"),
        (web().ttl(Duration::from_secs(86_401)), "a TTL is 1 s to 1 day"),
        (web().attribute("", "x"), "an attribute has no name"),
        (web().attribute("k", "x".repeat(64 << 10)), "take 65537 bytes, at most 65536"),
        (web().tag("x".repeat((64 << 10) + 1)), "take 65537 bytes, at most 65536"),
        (web().health(taken.local_addr().unwrap()), "health cannot be served at 127.0.0.1:"),
    ] {
        let error = discovery.register(service).map(drop).unwrap_err();
        let is_invalid = matches!(error, Error::Invalid(_));
        assert!(is_invalid && error.to_string().contains(expected), "{error} for {expected}");
    }
    let kept = discovery.register(web()).unwrap();
    let other = kept.replace(Registration::new("db", 80).host("h")).unwrap_err().to_string();
    assert_eq!(other, r#"this is the service "web": register "db" beside it"#);
    assert!(kept.replace(web().attribute("k", "x".repeat(64 << 10))).is_err());
    assert!(kept.instance().attributes.is_empty(), "nothing has changed");
}

#[tokio::test(start_paused = true)]
async fn invalid_elections_report_the_reason() {
    let discovery = Discovery::with_store(Memory::new());
    for (election, expected) in [
        (discovery.election(""), "the name of an election is missing"),
        (discovery.election("a/b"), r#"the name of an election is "a/b""#),
        (discovery.election("a").ttl(Duration::from_secs(1)), "is 2 s to 1 hour, not 1s"),
        (discovery.election("a").ttl(Duration::from_secs(3601)), "is 2 s to 1 hour, not 3601s"),
    ] {
        let error = election.lead().await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_url_that_leads_nowhere_is_refused_without_its_secrets() {
    for (url, expected) in [
        ("", "begins with"),
        ("localhost:2379", "begins with"),
        ("redis://me:s3cret@localhost", "there is no store redis://"),
        ("etcd://me:s3/cret@localhost", "write '/' in a password as %2F"),
        ("etcd://localhost?tokne=s3cret", "tokne"),
    ] {
        let error = Discovery::open(url).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("s3"), "{url}: {error}");
    }
    let vars = |name: &str| (name == "TIDINGS_DISCOVERY").then(|| "nowhere".to_owned());
    let error = Discovery::from_vars(vars).unwrap_err().to_string();
    assert!(error.starts_with("TIDINGS_DISCOVERY: "), "{error}");
    // The variable of an agent may name another store.
    let vars = |name: &str| (name == "DISCOVERD").then(|| "etcd://h?tokne=x".to_owned());
    let error = Discovery::from_vars(vars).unwrap_err().to_string();
    assert!(error.starts_with("DISCOVERD: etcd:// has no parameter"), "{error}");
}

#[test]
fn without_a_runtime_nothing_is_kept_alive() {
    let discovery = Discovery::with_store(Memory::new());
    let error = discovery.register(Registration::new("web", 80).host("h")).map(drop).unwrap_err();
    assert!(error.to_string().contains("tokio runtime"), "{error}");
}
