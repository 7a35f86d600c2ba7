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
        (Registration::new("", 80), "the service name is missing"),
        (Registration::new("a/b", 80), r#"the service name "a/b" is invalid"#),
        (Registration::new("..", 80), r#"the service name ".." is invalid"#),
        (Registration::new(&long, 80), "the service name is 201 bytes long; at most 200"),
        (web().id("a\nb"), r#"the instance ID "a\nb" is invalid"#),
        (web().host("h/x"), "use an IP address or a host name, without a port"),
        (web().host("h:80"), "use an IP address or a host name, without a port"),
        (web().host("[::1]"), "write an IPv6 address without brackets"),
        (web().check_interval(Duration::ZERO), "the check interval must be between 1 s and 8 hours, got 0ns"),
        (web().check_interval(Duration::MAX), "the check interval must be between 1 s and 8 hours"),
        (
            web().check_interval(Duration::from_secs(6)).ttl(Duration::from_secs(17)),
            "a third of the TTL (17s)",
        ),
        (
            web().deregister_after(Duration::ZERO),
            "the deregistration timeout must be between 1 s and 30 days",
        ),
        (web().ttl(Duration::from_millis(999)), "the TTL must be between 1 s and 1 day, got 999ms"),
        (web().ttl(Duration::from_secs(86_401)), "the TTL must be between 1 s and 1 day"),
        (web().attribute("", "x"), "attribute names must not be empty"),
        (web().attribute("k", "x".repeat(64 << 10)), "total 65537 bytes; at most 65536"),
        (web().tag("x".repeat((64 << 10) + 1)), "total 65537 bytes; at most 65536"),
        (web().health(taken.local_addr().unwrap()), "cannot serve the health endpoint on 127.0.0.1:"),
    ] {
        let error = discovery.register(service).map(drop).unwrap_err();
        let is_invalid = matches!(error, Error::Invalid(_));
        assert!(is_invalid && error.to_string().contains(expected), "{error} for {expected}");
    }
    let kept = discovery.register(web()).unwrap();
    let other = kept.replace(Registration::new("db", 80).host("h")).unwrap_err().to_string();
    assert_eq!(other, r#"cannot change the service name from "web" to "db": register "db" separately"#);
    assert!(kept.replace(web().attribute("k", "x".repeat(64 << 10))).is_err());
    for update in [Registration::check_interval, Registration::deregister_after] {
        let error = kept.replace(update(web().attribute("k", "v"), Duration::from_secs(2))).unwrap_err();
        assert!(error.to_string().ends_with("register the instance again instead"), "{error}");
    }
    assert!(kept.instance().attributes.is_empty(), "nothing has changed");
    for host in ["::1", "fe80::1%eth0", "::ffff:10.0.0.1"] {
        kept.replace(web().host(host)).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn invalid_elections_report_the_reason() {
    let discovery = Discovery::with_store(Memory::new());
    for (election, expected) in [
        (discovery.election(""), "the election name is missing"),
        (discovery.election("a/b"), r#"the election name "a/b" is invalid"#),
        (discovery.election("a").ttl(Duration::from_secs(1)), "must be between 2 s and 1 hour, got 1s"),
        (discovery.election("a").ttl(Duration::from_secs(3601)), "must be between 2 s and 1 hour, got 3601s"),
        (discovery.election("a").attribute("k", "v"), "has attributes but no address"),
        (discovery.election("a").address("h", 80).proposal("me"), "both a proposal and an address"),
        (discovery.election("a").address("", 80), "the candidate's host is missing"),
        (discovery.election("a").address("h:80", 80), "without a port"),
        (discovery.election("a").address("h", 80).attribute("k", "x".repeat(64 << 10)), "at most 65536"),
    ] {
        let error = election.lead().await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_url_that_leads_nowhere_is_refused_without_its_secrets() {
    for (url, expected) in [
        ("", "must begin with"),
        ("localhost:2379", "must begin with"),
        ("redis://me:s3cret@localhost", "unknown store scheme redis://"),
        ("etcd://me:s3/cret@localhost", "encode '/' in a password as %2F"),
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
    assert!(error.starts_with("DISCOVERD: etcd:// URL has an unknown parameter"), "{error}");
}

#[test]
fn without_a_runtime_nothing_is_kept_alive() {
    let discovery = Discovery::with_store(Memory::new());
    let error = discovery.register(Registration::new("web", 80).host("h")).map(drop).unwrap_err();
    assert!(error.to_string().contains("tokio runtime"), "{error}");
}
