//! HTTPS next to HTTP.

use std::io::Read as _;
use std::net::TcpListener;

use super::certificates::{install, make, make_client};
use super::with_certificate;
use crate::support::wait::until;
use crate::support::{Agent, AgentBuilder, Command, Http as _, needs};

fn with_https() -> AgentBuilder {
    with_certificate().arg("-https-addr=127.0.0.1:0")
}

/// Installs `first.crt` as the server certificate, but does not start the agent.
fn prepare(builder: AgentBuilder) -> Agent {
    let agent = builder.build();
    make(agent.dir(), "first");
    install(agent.dir(), "first");
    agent
}

/// The response body, followed by the status. The status is `000` if there was no HTTP response.
fn curl(agent: &Agent, url: &str, more: &[&str]) -> String {
    let curl = Command::new("curl").line("-s --noproxy * --cacert first.crt -w %{http_code}");
    curl.arg(url).args(more).dir(agent.dir()).run().stdout
}

#[test]
fn both_listeners_serve_one_api_and_a_reload_replaces_the_certificate() {
    needs!(CURL);
    let mut agent = prepare(with_https().flags("-ui -store -data-dir=data"));
    agent.start();
    let (http, https) = (agent.http(), agent.https());
    assert!(agent.printed().contains(&format!("Web UI: http://{http}/ui/")), "{}", agent.printed());
    assert_eq!(curl(&agent, &format!("http://{http}/v1/kv/a"), &["-XPUT", "-dvalue"]), "true200");
    let key = format!("https://{https}/v1/kv/a?raw");
    assert_eq!(curl(&agent, &key, &[]), "value200");
    assert!(curl(&agent, &format!("https://{https}/ui/"), &[]).ends_with("200"));
    assert!(!curl(&agent, &format!("http://{https}/v1/kv/a?raw"), &[]).contains("value"));
    assert_eq!(curl(&agent, &format!("https://{http}/v1/kv/a?raw"), &["--max-time", "1"]), "000");

    make(agent.dir(), "second");
    install(agent.dir(), "second");
    agent.signal("HUP");
    until("the second certificate is served", || {
        curl(&agent, &key, &["--cacert", "second.crt"]) == "value200"
    });
    assert_eq!(curl(&agent, &key, &[]), "000", "the first certificate is no longer served");
}

#[test]
fn https_works_alone_and_next_to_a_unix_socket() {
    needs!(CURL);
    let mut agent = prepare(with_https().flags("-ui"));
    let socket = agent.path("http.sock").display().to_string();
    for http in ["-http-addr=".to_owned(), format!("-http-addr=unix://{socket}")] {
        agent.set_flags([&http]);
        agent.start();
        let https = agent.https();
        assert_eq!(curl(&agent, &format!("https://{https}/v1/catalog/datacenters"), &[]), r#"["dc1"]200"#);
        let printed = agent.printed();
        assert!(printed.contains(&format!("Web UI: https://{https}/ui/")), "{printed}");
        let has_socket = http.contains("unix:");
        assert_eq!(printed.contains("HTTP addr"), has_socket, "{printed}");
        let response = curl(&agent, "http://localhost/v1/status/peers", &["--unix-socket", &socket]);
        assert_eq!(response.ends_with("200"), has_socket);
    }
}

#[test]
fn both_listeners_require_the_token_unless_the_client_has_a_certificate() {
    needs!(CURL);
    let mut agent = prepare(with_https().flags("-http-token=s3cret -http-client-ca-file=known-ca.crt"));
    make_client(agent.dir(), "known");
    agent.start();
    let (http, https) = (agent.http(), agent.https());
    let status = |origin: &str, more: &[&str]| {
        curl(&agent, &format!("{origin}/v1/agent/services"), &[&["-o", "body"], more].concat())
    };
    let (http, https) = (format!("http://{http}"), format!("https://{https}"));
    for origin in [&http, &https] {
        assert_eq!([status(origin, &[]), status(origin, &["-HX-Consul-Token: s3cret"])], ["403", "200"]);
    }
    assert_eq!(status(&https, &["--cert", "known.pem"]), "200");
}

#[test]
fn blocking_queries_on_both_listeners_share_one_limit() {
    needs!(CURL);
    let mut agent = prepare(with_https().flags("-config-file=a.hcl"));
    agent.write("a.hcl", "limits { http_max_conns_per_client = 1 }");
    agent.start();
    let https = agent.https();
    let mut monitor = agent.get("/v1/agent/monitor").header("Connection", "keep-alive").open();
    let mut status = [0; 12];
    monitor.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    let response = curl(&agent, &format!("https://{https}/v1/agent/monitor"), &["--max-time", "30"]);
    assert!(response.ends_with("429"), "{response}");
}

#[test]
fn errors_name_the_https_setting() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let busy = format!("-https-addr={}", taken.local_addr().unwrap());
    let cases = [
        (&*busy, "choose another port with -https-addr"),
        ("-check-config -http-cert-file= -http-key-file=", "-https-addr requires a certificate"),
        ("-check-config -http-cert-file=missing.crt", "missing.crt"),
        (
            "-check-config -https-addr=127.0.0.1 -http-addr=127.0.0.1:8501",
            "and 'https_addr' (127.0.0.1:8501) use the same",
        ),
        ("-check-config -https-addr=0.0.0.0 -http-addr=0.0.0.0", "HTTP on 0.0.0.0:8500 can be reached"),
        ("-check-config -config-file=consul.hcl", "`addresses`: use `http_addr`, `https_addr`"),
        ("-https-port=8501", "use -https-addr=HOST:PORT"),
    ];
    for (flags, expected) in cases {
        let mut agent =
            prepare(with_https().without("-node -profile -http-addr").flags("-rpc-addr=off").flags(flags));
        agent.write("consul.hcl", "ports { https = 8501 }\naddresses { https = \"0.0.0.0\" }");
        agent.spawn();
        agent.end().fails_with(1).stdout_has(expected);
    }
}
