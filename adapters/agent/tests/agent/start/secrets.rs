//! Mistyped settings must not put secrets into errors, logs or DNS queries. Every secret here contains `S3CR`.

use super::host::{self, VETH};
use crate::support::{Agent, Http as _, assert_contains, needs};

#[tokio::test]
async fn the_agent_rejects_invalid_addresses_from_any_client() {
    let agent = Agent::named("a").start_in_process().await;
    let error = agent.control().join(vec!["user:S3CRET@127.0.0.1".into()], false).await.unwrap_err();
    let response = agent.put("/v1/agent/join/user:S3CRET@127.0.0.1", "").await.text();
    for text in [error.to_string(), response] {
        assert!(text.contains("Cannot join address 1: it is a URL") && !text.contains("S3CR"), "{text}");
    }
}

#[test]
fn seeds_that_can_never_be_valid_reach_neither_the_log_nor_dns() {
    needs!(IP, VETH);
    let script = r#"
seed='provider=aws tag_key=a secret_access_key=S3CR/S3CRET'
tidings agent -node=a -bind=127.0.0.1 -log-level=trace -http-addr=127.0.0.1 -retry-join="$seed" -retry-interval=1s \
    -datacenter=x -wan-bind=127.0.0.1 -wan-join="$seed" > a.log &
await 'Log data' a.log
tidings doctor > doctor.txt; echo "doctor: $? $(grep -c "address 1 of 'retry_join'" doctor.txt)"; cat doctor.txt
tidings agent -node=b -bind=127.0.0.2 -rpc-addr=off -log-level=trace -join="$seed" -join=127.0.0.1 > b.log &
await 'Join completed' b.log
tidings join "$seed"; echo "join: $?"
tidings join -wan "$seed"; echo "join -wan: $?"
tidings join "$seed" 127.0.0.2; echo "partly valid: $?"
alone="agent -node=c -bind=127.0.0.3 -rpc-addr=off"
tidings $alone -join="$seed"; echo "start_join: $?"
tidings $alone -retry-join="$seed" -retry-max=1 -retry-interval=1s; echo "retry_max: $?"
tidings $alone -retry-join="$seed" -check-config; echo "check: $?"
cat a.log b.log; echo "warnings: $(grep -c "'retry_join'" a.log)"
dns_queries
tidings join seed.invalid > /dev/null; dns_queries | sed 's/: [1-9].*/ are counted/'
"#;
    let output = host::run(script);
    assert!(!output.contains("S3CR"), "{output}");
    assert_contains(
        &output,
        &[
            "Warning: Cannot join address 1 of 'retry_join': cloud auto-join (provider=...) is not supported",
            "Warning: Cannot join address 1 of 'wan_join'",
            "Warning: Cannot join address 1 of 'start_join'",
            "doctor: 1 1\n",
            "\njoin: 1\n",
            "\njoin -wan: 1\n",
            "\npartly valid: 0\n",
            "\nstart_join: 1\n",
            "\nretry_max: 1\n",
            "\ncheck: 0\n",
            "\nwarnings: 1\n",
            "\nDNS queries: 0\nDNS queries are counted\n",
        ],
    );
}

#[test]
fn errors_give_advice_without_quoting_a_secret() {
    needs!(IP, VETH);
    const KEY: &str = "S3CRETaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaA=";
    let mut files: Vec<(String, &str)> = [
        (r#"store = "etcd:/user:S3CRET@host:2379""#, "begins with etcd://"),
        (r#"store = "user:S3CRET@host://""#, "begins with etcd://"),
        (r#"store = ["etcd://user:S3CRET@host"]"#, "'store' expected type"),
        (r#"store = "etcd://host?password=S3CRET""#, "HOST:PORT"),
        (r#"store = "etcd://user:a@S3CR/ET@host""#, "%2F"),
        (r#"store { endpoints = ["host"] user = "root:S3CRET" }"#, "separately"),
        (r#"store { password = "S3CRET" } store { user = "a" }"#, "'store' expected type"),
        (r#"retry_join = [{ provider = "aws", secret_access_key = "S3CRET" }]"#, "'retry_join[0]' expected"),
        (r#"retry_join = ["https://user:S3CRET@host"]"#, "it is a URL"),
        (r#"wan_encrypt = [["S3CRET"]]"#, "'wan_encrypt[0]' expected"),
        (r#"rpc_auth = 1S3CRET"#, "strings must be quoted"),
        (r#"statsd_addr = "udp://user:S3CRET@host:8125""#, "'statsd_addr' is ignored"),
        (r#"statsite_addr = "user:S3CRET@host""#, "must be HOST:PORT"),
        (r#"http_hosts = ["https://user:S3CRET@host"]"#, "must be a hostname"),
        (r#"dns_addr = "127.0.0.1" recursors = ["user:S3CRET@host"]"#, "without credentials"),
        (r#"event_handlers = ["htps://host/hook?token=S3CRET"]"#, "Event '...'"),
        (r#"event_handlers = ["usr=curl -d token=S3CRET host"]"#, "Event 'usr'"),
        (r#"check { name = "a" http = "htp://user:S3CRET@host" interval = "1s" }"#, "can never pass"),
    ]
    .map(|(text, advice)| (text.to_owned(), advice))
    .into();
    files.push((format!("keyring_file = \"{KEY}\""), "looks like a key"));
    files.push((KEY.to_owned(), "needs a value at line"));
    files.push((format!("{KEY}\nui = true"), "line 2"));
    for key in [
        "advertise",
        "rpc_addr",
        "http_addr",
        "https_addr",
        "rest_addr",
        "dns_addr",
        "wan_bind",
        "wan_advertise",
    ] {
        files.push((format!("{key} = \"http://user:S3CRET@host:1\""), "without credentials"));
    }
    let flags = [
        ("-store etcd://user:S3CRET@host", "use -store=..."),
        ("-http-token= S3CRET", "Unexpected argument"),
        ("-retry-join provider=aws secret_access_key=S3CRET", "Unexpected argument"),
        ("\u{2013}encrypt=S3CRET", "typographic dash"),
        ("---encrypt=S3CRET", "bad flag syntax"),
        ("'-encrypt S3CRET'", "not defined: -encrypt ..."),
    ];
    let check = "tidings agent -check-config -bind=127.0.0.1";
    let of_files = files.iter().map(|(text, advice)| {
        (format!("cat > a.hcl <<'EOF'\n{text}\nEOF\n{check} -config-file=a.hcl"), *advice)
    });
    let cases: Vec<_> =
        of_files.chain(flags.map(|(flags, advice)| (format!("{check} {flags}"), advice))).collect();
    let script: String = cases.iter().map(|(command, _)| format!("{command}\necho NEXT\n")).collect();
    let output = host::run(&format!("{script}dns_queries"));
    let outputs: Vec<&str> = output.split("NEXT\n").collect();
    assert_eq!(outputs.get(cases.len()), Some(&"DNS queries: 0\n"), "{output}");
    for ((command, advice), output) in cases.iter().zip(outputs) {
        assert!(output.contains(advice) && !output.to_uppercase().contains("S3CR"), "{command}\n{output}");
    }
}
