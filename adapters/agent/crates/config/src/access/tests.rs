use quickcheck::quickcheck;
use serde_json::json;
use tidings_agent_access::{Level, Resource, Rights};

use super::super::Flags;
use super::*;

const SECRET: &str = "6f1c1a52-8d0e-4c7b-9a55-0b1f6e2d3c4a";

/// Reads files with these names and texts, in which `HASH` stands for that of [`SECRET`].
fn read(files: &[(&str, &str)]) -> Result<AccessConfig, String> {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(dir.path().join(name), text.replace("HASH", &Proof::of(SECRET).hash().render()))
            .unwrap();
    }
    let settings = Flags::parse([format!("-config-dir={}", dir.path().display())]).unwrap().read().unwrap();
    let shown = |error: ConfigError| error.to_string().replace(&format!("{}/", dir.path().display()), "");
    AccessConfig::new(&settings).map_err(shown)
}

#[test]
fn a_fault_is_refused_with_its_line_and_without_a_secret() {
    let before = "access {\n  token \"p\" { hash = \"HASH\" policies = [\"ok\"] }\n  policy \"ok\" { key \"a\" { policy = \"read\" } }\n";
    let other = Proof::of("other").hash().render();
    for (text, line, reason) in [
        (
            "policy \"p\" {\nkye \"a\" { policy = \"read\" } }",
            5,
            "policy \"p\": unknown rule type \"kye\"; valid types are key,",
        ),
        (
            "policy \"p\" {\nkey \"a\" {\npolicy = \"raed\" } }",
            6,
            "key \"a\": unknown access level \"raed\"; valid levels are read,",
        ),
        ("policy \"p\" {\nnode \"a\" { policy = \"list\" } }", 5, "unknown access level \"list\""),
        ("policy \"p\" {\nkey \"a\" { polcy = \"read\" } }", 5, "unknown key \"polcy\""),
        ("policy \"p\" {\nkey \"a\" { } }", 5, "needs an access level"),
        ("policy \"p\" {\nservice { policy = \"read\" } }", 5, "'service' needs a name"),
        ("policy \"p\" {\nacl_prefix \"\" { policy = \"read\" } }", 5, "unknown rule type"),
        (
            "policy \"p\" { rules = <<E\nacl = \"read\"\nnamespace \"x\" { policy = \"read\" }\nE\n}",
            6,
            "\"namespace\"",
        ),
        ("policy \"p\" {\nrules = \"key \\\"a\\\" {\" }", 5, "in 'rules': missing '}'"),
        ("\npolicy \"ok\" { }", 5, "another policy already has this name"),
        ("policy \"global-management\" { }", 4, "a built-in policy"),
        ("policy \"a.b\" { }", 4, "letters, digits"),
        ("token \"t\" {\nhash = \"HASH\" }", 5, "token \"t\": token \"p\" has the same secret"),
        ("token \"t\" {\nhash = \"SECRET\" }", 5, "Do not put the secret itself in a file"),
        ("token \"t\" {\nsecret = \"SECRET\" }", 5, "unknown key \"secret\""),
        ("token \"SECRET\" { }", 4, "may be a token secret"),
        ("token \"t\" { hash = \"OTHER\"\npolicies = [\"SECRET\"] }", 5, "may be a token secret"),
        (
            "token \"t\" { hash = \"OTHER\"\npolicies = [\"ok\",\n\"ko\"] }",
            6,
            "token \"t\": policy \"ko\" is not defined",
        ),
        ("token \"t\" { }", 4, "'hash' is missing"),
        ("token \"p\" { hash = \"OTHER\" }", 4, "another token already has this name"),
        ("token \"anonymous\" {\nhash = \"OTHER\" }", 5, "cannot have a 'hash'"),
        ("token \"http_token\" { hash = \"OTHER\" }", 4, "reserved for the 'http_token' setting"),
        ("token \"t\" { hash = \"OTHER\"\nexpires = \"tomorrow\" }", 5, "must be a timestamp"),
        ("token \"t\" { hash = \"OTHER\"\nexpires = \"2999-01-01T00:00:00Z\" }", 5, "10 years"),
        ("enforce = \"no\"", 4, "true or false"),
        ("token_ttl = \"30s\"", 4, "unknown key \"token_ttl\""),
        ("default_policy = \"maybe\"", 4, "deny"),
    ] {
        let text = format!("{before}{}\n}}\n", text.replace("SECRET", SECRET).replace("OTHER", &other));
        let error = read(&[("a.hcl", &text)]).unwrap_err();
        assert!(error.starts_with(&format!("Error in 'a.hcl', line {line}: ")), "{error}\n{text}");
        assert!(error.contains(reason) && !error.contains(SECRET) && !error.contains("v1:0"), "{error}");
    }
}

#[test]
fn files_add_up_and_an_empty_block_turns_rules_on() {
    assert_eq!(read(&[("a.json", "{}")]).unwrap().tokens, None);
    assert!(read(&[("a.hcl", "access {}")]).unwrap().is_enforced());
    let token = r#"{"access": {"enforce": false, "token": {"ci": {"hash": ["HASH"], "policies": ["p"]}}}}"#;
    let policy = "access { policy \"p\" { operator = \"read\" } }";
    let tokens = read(&[("a.json", token), ("b.hcl", policy)]).unwrap().tokens.unwrap();
    assert!(!tokens.enforce && tokens.by_name["ci"].rights.allows(Level::Read, Resource::Operator, b""));
    assert!(
        read(&[("a.hcl", policy), ("b.hcl", policy)]).unwrap_err().starts_with("Error in 'b.hcl', line 1")
    );
    assert!(read(&[("a.hcl", "access {} http_open = true")]).unwrap_err().contains("cannot be combined"));
    assert!(read(&[("a.hcl", "http_hosts = [\"http://a\"]")]).unwrap_err().contains("without a scheme"));
}

#[test]
fn limits_are_exact() {
    let rules = |from: usize, count: usize| -> Value {
        (from..from + count).map(|n| (n.to_string(), json!({"policy": "read"}))).collect()
    };
    let is_taken = |access: Value| read(&[("a.json", &json!({"access": access}).to_string())]).is_ok();
    for (more, expected) in [(0, true), (1, false)] {
        assert_eq!(is_taken(json!({"policy": {"p": {"key": rules(0, 1024 + more)}}})), expected);
        assert_eq!(is_taken(json!({"policy": {"p": {"rules": " ".repeat(65_536 + more)}}})), expected);
        assert_eq!(is_taken(json!({"policy": {"p".repeat(128 + more): {}}})), expected);
        let policies = |count: usize| -> Value { (0..count).map(|n| (format!("p{n}"), json!({}))).collect() };
        assert_eq!(is_taken(json!({"policy": policies(4096 + more)})), expected);
        let names: Vec<String> = (0..64 + more).map(|n| format!("p{n}")).collect();
        assert_eq!(
            is_taken(json!({"policy": policies(65), "token": {"dns": {"policies": names}}})),
            expected
        );
        let nodes: Vec<String> = (0..4095 + more).map(|n| n.to_string()).collect();
        assert_eq!(is_taken(json!({"token": {"dns": {"nodes": nodes}}})), expected);
        let token = |n: usize| (format!("t{n}"), json!({"hash": format!("v1:{n:064x}")}));
        assert_eq!(is_taken(json!({"token": (0..4096 + more).map(token).collect::<Value>()})), expected);
    }
}

#[test]
fn a_reload_neither_opens_the_agent_nor_brings_an_expired_token() {
    let of = |text: &str| read(&[("a.hcl", text)]).unwrap();
    let (off, on) = (of(""), of("access {}"));
    let expired = of("access { token \"t\" { hash = \"HASH\"\nexpires = \"2020-01-01T00:00:00Z\" } }");
    let reload = |from: &AccessConfig, to: &AccessConfig| to.check_reload(from.tokens.as_deref());
    assert!(reload(&off, &off).is_ok() && reload(&off, &on).is_ok() && reload(&expired, &expired).is_ok());
    assert!(reload(&on, &off).unwrap_err().to_string().contains("only a restart"));
    assert!(reload(&on, &expired).unwrap_err().to_string().contains("line 2: token \"t\" has expired"));
}

#[test]
fn rules_that_mean_nothing_here_are_taken() {
    let text = r#"mesh = "read" peering = "write" service "x" { policy = "read" intentions = "write" }
                  /* keys */ key_prefix "a" { policy = "list" } # the end"#;
    let expected =
        [Rule::prefix(Resource::Key, "a", Level::Read), Rule::exact(Resource::Service, "x", Level::Read)];
    assert_eq!(Rights::new(parse_rules(text).unwrap()), Rights::new(expected));
}

#[test]
fn a_deny_rule_that_misses_its_target_gets_a_warning() {
    for (rule, expected) in [
        (r#"key_prefix "secret/*""#, Some("'*' is not a wildcard; use key_prefix")),
        (r#"service "*""#, Some("'*' is not a wildcard; use service_prefix")),
        (r#"key_prefix "/secret/""#, Some("remove the extra slash")),
        (r#"key "app//secret""#, Some("remove the extra slash")),
        (r#"key_prefix "/v1/kv/secret/""#, Some("the URL path /v1/kv/")),
        (r#"key "secret/""#, Some("use key_prefix to match the keys under it")),
        (r#"node """#, Some("use node_prefix to match all names")),
        (r#"service "vault ""#, Some("whitespace")),
        (r#"key_prefix "$${team}/secret/""#, Some("not expanded")),
        (r#"key_prefix "secret/""#, None),
        (r#"key_prefix """#, None),
        (r#"key "app/my secret""#, None),
        (r#"event "/deploy/""#, None),
    ] {
        let warnings = |level: &str| {
            let text =
                format!("access {{\npolicy \"p\" {{ {rule} {{ policy = \"{level}\" }} acl = \"deny\" }} }}");
            read(&[("a.hcl", &text)]).unwrap().rule_warnings
        };
        let found = warnings("deny");
        assert_eq!(found.len(), usize::from(expected.is_some()), "{rule}: {found:?}");
        for (warning, expected) in found.iter().zip(expected) {
            assert!(warning.contains(expected) && warning.ends_with("a.hcl', line 2)"), "{warning}");
        }
        assert!(warnings("read").is_empty(), "{rule}");
    }
}

#[test]
fn expired_tokens_cost_about_as_much_as_valid_ones() {
    let load = |expires: &str| {
        let token = |n| format!("token \"t{n}\" {{ hash = \"v1:{n:064x}\"\nexpires = \"{expires}\" }}\n");
        let text = format!("access {{\n{}}}", (0..1000).map(token).collect::<String>());
        // The fastest of several runs is the one least disturbed by other processes.
        let runs = (0..3).map(|_| {
            let start = std::time::Instant::now();
            let config = read(&[("a.hcl", &text)]).unwrap();
            (start.elapsed(), config.expired)
        });
        runs.min().unwrap()
    };
    let tomorrow = chrono::Utc::now() + std::time::Duration::from_secs(24 * 3600);
    let ((valid_time, _), (expired_time, expired)) =
        (load(&tomorrow.to_rfc3339()), load("2020-01-01T00:00:00Z"));
    assert_eq!(expired.len(), 1000);
    assert!(expired[999].1.ends_with("line 2001"), "{:?}", expired[999]);
    assert!(expired_time < 20 * valid_time, "{expired_time:?}, against {valid_time:?}");
}

quickcheck! {
    fn text_and_json_say_the_same(seeds: Vec<(u8, u8, String)>) -> bool {
        let (mut all, mut listed) = (Vec::new(), serde_json::Map::new());
        for (kind, flags, name) in seeds {
            let resource = Resource::ALL[usize::from(kind) % 7];
            let level = [Level::Read, Level::Write, Level::Deny][usize::from(flags % 3)];
            let (is_prefix, name) = (flags & 4 == 0, if flags & 8 == 0 { name } else { format!("{name}${{%{{") });
            let word = format!("{}{}", resource.as_str(), if is_prefix { "_prefix" } else { "" });
            let list = listed.entry(word).or_insert(json!([])).as_array_mut().unwrap();
            list.push(json!({ &name: [{ "policy": level.as_str() }] }));
            all.push(Rule { resource, is_prefix, name: name.into(), level });
        }
        let of = |text: &str| Rights::new(parse_rules(text).unwrap());
        of(&rules::render(&all)) == Rights::new(all.clone()) && of(&json!(listed).to_string()) == Rights::new(all)
    }
}
