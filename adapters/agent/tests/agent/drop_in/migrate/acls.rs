//! Converted tokens, as an agent authorizes them.

use std::fs;

use chrono::{Days, SecondsFormat, Utc};
use serde_json::{Value, json};

use super::{Pair, identity, store_host, with_status};
use crate::support::{Agent, Http as _, assert_contains};

const POLICIES: [(&str, &str); 7] = [
    ("dollar", r#"key "$${a}" { policy = "read" }"#),
    ("all", r#"key_prefix "" { policy = "write" }"#),
    ("read", r#"{"key_prefix": {"a/": {"policy": "read"}}}"#),
    ("list", r#"key_prefix "a/" { policy = "list" }"#),
    ("remote", r#"key_prefix "" { policy = "write" }"#),
    ("odd", r#"key_prefix "a/\xc3" { policy = "deny" }"#),
    ("capital", r#"service "Vault" { policy = "write" }"#),
];

fn with(policies: &[&str]) -> Value {
    json!({ "Policies": Vec::from_iter(policies.iter().map(|id| json!({ "ID": id }))) })
}

/// The secret of each token is `secret-` followed by its ID.
fn consul_with(tokens: &[(&str, Value)]) -> Pair {
    let pair = Pair::start();
    pair.respond("acl/token/self", [with(&["00000000-0000-0000-0000-000000000001"])]);
    pair.respond("acl/auth-methods", [Value::Null]);
    pair.respond("acl/policies", [json!([])]);
    pair.respond("acl/role/r", [with(&["read", "remote"])]);
    pair.respond("catalog/services", [json!({ "vault": [] })]);
    for (id, rules) in POLICIES {
        let datacenters = (id == "remote").then_some(["dc2"]);
        pair.respond(
            &format!("acl/policy/{id}"),
            [json!({ "Name": id, "Rules": rules, "Datacenters": datacenters })],
        );
    }
    pair.respond("acl/tokens", [tokens.iter().map(|(id, _)| json!({ "AccessorID": id })).collect()]);
    for (id, fields) in tokens {
        let mut token = json!({ "AccessorID": id, "SecretID": format!("secret-{id}") });
        token.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        pair.respond(&format!("acl/token/{id}"), [token]);
    }
    pair
}

/// Starts an agent with the file that `migrate acls a.hcl` has written.
fn with_converted_acls(pair: &Pair) -> Agent {
    store_host().arg(format!("-config-file={}", pair.tidings.path("a.hcl").display())).start()
}

/// `None` if the agent does not know the token.
fn allows(agent: &Agent, token: &str, permission: &str) -> Option<bool> {
    let words = Vec::from_iter(permission.split(':'));
    let body = json!([{ "Resource": words[0], "Access": words[1], "Segment": words[2] }]);
    let response = agent.post("/v1/internal/acl/authorize", body).token(&format!("secret-{token}")).send();
    (response.status != 403).then(|| response.json()[0]["Allow"].as_bool().unwrap())
}

#[test]
fn tokens_keep_their_permissions_and_gain_none() {
    let tomorrow = (Utc::now() + Days::new(1)).to_rfc3339_opts(SecondsFormat::Secs, true);
    let identities = json!({
        "ServiceIdentities": [{ "ServiceName": "web" }, { "ServiceName": "db", "Datacenters": ["dc2"] }],
        "NodeIdentities": [{ "NodeName": "a", "Datacenter": "dc1" }, { "NodeName": "b", "Datacenter": "dc2" }],
        "TemplatedPolicies": [{ "TemplateName": "builtin/service", "TemplateVariables": { "name": "api" } }],
    });
    let legacy = "key \"\" { policy = \"write\" }\nkey \"a/\" { policy = \"deny\" }\nacl = \"write\"";
    let pair = consul_with(&[
        (
            "role",
            json!({ "Roles": [{ "ID": "r" }], "ExpirationTime": tomorrow, "Description": "is secret-role" }),
        ),
        ("identity", identities),
        ("dollar", with(&["dollar"])),
        ("legacy", json!({ "Rules": legacy })),
        ("denied", with(&["all", "odd"])),
        ("case", with(&["capital"])),
        ("expired", json!({ "ExpirationTime": "2020-01-01T00:00:00.5+01:00" })),
        ("login", json!({ "AuthMethod": "kubernetes" })),
        ("hidden", json!({ "SecretID": "<hidden>" })),
    ]);
    let file = pair.tidings.path("a.hcl");
    pair.migrate("acls -dry-run a.hcl").fails_with(2).stdout_has("tokens: 4");
    assert!(!file.exists());
    let listed = [
        "consul-denied",
        "gain service:write on \"vault\"",
        "consul-expired",
        "consul-login",
        "consul-hidden",
    ];
    let printed = pair.migrate("acls a.hcl").fails_with(2).text();
    assert_contains(&printed, &listed);
    let text = fs::read_to_string(&file).unwrap();
    assert!(text.contains(&tomorrow) && !(printed + &text).contains("secret-"), "{text}");
    pair.migrate("acls a.hcl").fails_with(2);
    assert_eq!(fs::read_to_string(&file).unwrap(), text);

    let agent = with_converted_acls(&pair);
    for (token, permission, expected) in [
        ("role", "key:read:a/1", Some(true)),
        ("role", "key:write:b", Some(false)),
        ("identity", "service:write:web", Some(true)),
        ("identity", "service:write:api", Some(true)),
        ("identity", "service:write:db", Some(false)),
        ("identity", "node:write:a", Some(true)),
        ("identity", "node:write:b", Some(false)),
        ("legacy", "key:write:b", Some(true)),
        ("legacy", "key:read:a/1", Some(false)),
        ("legacy", "acl:write:", Some(false)),
        ("dollar", "key:read:$${a}", Some(true)),
        ("dollar", "key:read:${a}", Some(false)),
        ("denied", "key:read:a/1", None),
        ("case", "service:write:vault", None),
    ] {
        assert_eq!(allows(&agent, token, permission), expected, "{token} {permission}");
    }
    fs::write(&file, "access {}").unwrap();
    pair.migrate("acls a.hcl").fails_with(1).stderr_has("did not write it");
}

#[test]
fn settings_that_change_what_rules_mean_are_reported() {
    let pair = consul_with(&[("reader", with(&["read"])), ("lister", with(&["read", "list"]))]);
    let mut agent = identity("dc1", "alpha");
    agent["DebugConfig"] = json!({ "ACLEnableKeyListPolicy": true });
    pair.respond("agent/self", [agent.clone()]);
    pair.migrate("acls a.hcl")
        .fails_with(2)
        .stdout_has("\"consul-reader\": it could list")
        .stdout_has("tokens: 1");
    pair.migrate("acls a.hcl -allow-key-listing").succeeds().stdout_has("tokens: 2");
    agent["DebugConfig"] = json!({ "ACLDefaultPolicy": "allow" });
    pair.respond("agent/self", [agent]);
    pair.migrate("acls a.hcl").fails_with(2).stdout_has("Not converted: default_policy");
}

#[test]
fn tokens_that_changed_after_their_conversion_fail_the_verification() {
    let [admin, app, late] = [1, 2, 3].map(|n| format!("aaaaaaaa-0000-0000-0000-00000000000{n}"));
    let pair = consul_with(&[
        (&admin, with(&["00000000-0000-0000-0000-000000000001"])),
        (&app, with(&["read", "dollar", "remote"])),
        (&late, with(&["all"])),
    ]);
    let list =
        |ids: [&str; 2]| pair.respond("acl/tokens", [json!(ids.map(|id| json!({ "AccessorID": id })))]);
    list([&admin, &app]);
    pair.migrate("acls a.hcl").succeeds();
    pair.tidings.write("token", format!("secret-{admin}"));
    let agent = with_converted_acls(&pair);
    // The simulated Consul enforces no ACLs.
    let verify = format!("verify -skip=http -token-file=token -http-addr={}", agent.http());
    pair.migrate(&verify).succeeds();

    // A short wait reads the tokens only at its start and end, so it never gets the third, matching response.
    pair.respond("acl/policy/read", ["", "", POLICIES[2].1].map(|it| json!({ "Name": "read", "Rules": it })));
    pair.migrate(&format!("{verify} -wait=3s")).fails_with(2).stdout_has("Problems found: 1");

    pair.respond("acl/policy/read", [json!({ "Name": "read", "Rules": "" })]);
    pair.migrate(&verify)
        .fails_with(2)
        .stdout_has(&format!("{app}\" has different permissions"))
        .stdout_has("Problems found: 1");
    pair.respond("acl/policy/read", [json!({ "Name": "read", "Rules": "key {" })]);
    pair.migrate(&verify)
        .fails_with(2)
        .stdout_has(&format!("{app}\" cannot be compared"))
        .stdout_has("Problems found: 1");
    list([&admin, &late]);
    pair.migrate(&verify)
        .fails_with(2)
        .stdout_has(&format!("{app}\" was deleted in Consul"))
        .stdout_has(&format!("{late}\" is missing"));
    pair.migrate(&format!("{verify} -acls=false"))
        .succeeds()
        .stdout_has("Not checked: tokens (skipped with -acls=false)");
}

/// Converts one token with these rules and a rule that lets it read all keys. Returns an agent with the result.
fn convert_with_broad_policy(rules: &str) -> Agent {
    let pair = consul_with(&[("t", with(&["all", "narrow"]))]);
    pair.respond("acl/policy/narrow", [json!({ "Name": "narrow", "Rules": rules })]);
    assert_ne!(pair.migrate("acls a.hcl").run().status, Some(1), "{rules}");
    with_converted_acls(&pair)
}

#[test]
fn a_deny_rule_is_kept_or_its_token_is_left_out() {
    for rules in [
        r#"{"key": {"müll": {"policy": "deny"}}, "key": {"b": {"policy": "read"}}}"#,
        r#"{"key": {"müll": {"policy": "deny"}, "müll": {"policy": "read"}}}"#,
        r#"key = { "müll" = { policy = "deny" } } key = { "b" = { policy = "read" } }"#,
        r#"key = [{ "müll" = { policy = "deny" } }] key = [{ "b" = { policy = "read" } }]"#,
        r#"key "müll" { policy = "deny" } key "müll" { policy = "read" }"#,
        r#"key_prefix "m\xc3" { policy = "deny" }"#,
    ] {
        assert_ne!(allows(&convert_with_broad_policy(rules), "t", "key:read:müll"), Some(true), "{rules}");
    }
}

#[test]
fn capitals_in_a_rule_keep_their_meaning() {
    let agent = convert_with_broad_policy(r#"Key_Prefix "a/" { Policy = "DENY" }"#);
    assert_eq!(allows(&agent, "t", "key:read:a/1"), Some(false));

    let pair = consul_with(&[("alone", with(&["weak"])), ("both", with(&["weak", "read"]))]);
    pair.respond(
        "acl/policy/weak",
        [json!({ "Name": "weak", "Rules": r#"key_prefix "a/" { policy = "WRITE" }"# })],
    );
    pair.migrate("acls a.hcl")
        .fails_with(2)
        .stdout_has("\"consul-both\": it could gain")
        .stdout_has("tokens: 1");
}

#[test]
fn escapes_in_a_rule_are_bytes_as_in_consul() {
    for name in [r"m\xc3\xbcll", r"m\303\274ll", r"m\u00fcll"] {
        let agent = convert_with_broad_policy(&format!(r#"key "{name}" {{ policy = "deny" }}"#));
        assert_eq!(allows(&agent, "t", "key:read:müll"), Some(false), "{name}");
    }
}

#[test]
fn the_dns_template_and_policies_with_identity_rules_are_converted() {
    let template = json!({ "TemplatedPolicies": [{ "TemplateName": "builtin/dns" }] });
    let pair = consul_with(&[("dns", template), ("mesh", with(&["identity"]))]);
    let rules = r#"identity_prefix "" { policy = "read" intentions = "read" } key "a" { policy = "read" }"#;
    pair.respond("acl/policy/identity", [json!({ "Name": "identity", "Rules": rules })]);
    pair.migrate("acls a.hcl")
        .succeeds()
        .stdout_has("tokens: 2")
        .stdout_has("Skipped the service mesh rules of policy \"identity\"");
    let agent = with_converted_acls(&pair);
    for (token, permission, expected) in [
        ("dns", "node:read:a", true),
        ("dns", "service:read:a", true),
        ("dns", "query:read:a", true),
        ("dns", "service:write:a", false),
        ("dns", "key:read:a", false),
        ("mesh", "key:read:a", true),
        ("mesh", "service:read:a", false),
    ] {
        assert_eq!(allows(&agent, token, permission), Some(expected), "{token} {permission}");
    }
}

#[test]
fn a_token_is_skipped_only_if_it_was_deleted_after_the_listing() {
    let pair = consul_with(&[("kept", with(&["read"])), ("gone", with(&["read"]))]);
    let [kept, gone] = ["kept", "gone"].map(|id| json!({ "AccessorID": id }));
    for status in [403, 404] {
        pair.respond("acl/token/gone", [with_status(status, json!("ACL not found"))]);
        pair.respond("acl/tokens", [json!([kept, gone])]);
        pair.migrate("acls a.hcl").fails_with(1).stderr_has("ACL not found");
        pair.respond("acl/tokens", [json!([kept, gone]), json!([kept])]);
        pair.migrate("acls a.hcl").succeeds().stdout_has("tokens: 1");
    }
    pair.respond("acl/policy/old", [with_status(403, json!("ACL not found"))]);
    pair.respond("acl/policies", [json!([{ "ID": "old" }]), json!([])]);
    pair.migrate("acls a.hcl").succeeds().stdout_has("policies: 1");
}

#[test]
fn an_auth_method_that_could_bind_a_skipped_role_is_not_imported() {
    let settings =
        json!({"access": {"api": true}, "initial_management_token": "root", "default_token": "root"});
    let [consul, tidings] = [(); 2].map(|()| store_host().config(&settings).start());
    let mut policy = consul
        .put("/v1/acl/policy", json!({"Name": "p", "Rules": r#"key "a" { policy = "deny" }"#}))
        .send()
        .ok()
        .json();
    consul.put("/v1/acl/role", json!({"Name": "no-secrets", "Policies": [{"Name": "p"}]})).send().ok();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap().public_key_pem();
    for (name, bound) in
        [("exact", "No-Secrets"), ("template", "no-${value.a}"), ("unrelated", "ci-${value.a}")]
    {
        let config = json!({"JWTValidationPubKeys": [key], "JWTSupportedAlgs": ["ES256"], "ClaimMappings": {"sub": "a"}});
        consul.put("/v1/acl/auth-method", json!({"Name": name, "Type": "jwt", "Config": config})).send().ok();
        consul
            .put("/v1/acl/binding-rule", json!({"AuthMethod": name, "BindType": "role", "BindName": bound}))
            .send()
            .ok();
    }
    let pair = Pair::of(consul, tidings);
    pair.migrate("acls -store").succeeds().stdout_has("auth-methods: 3");

    policy["Rules"] = r#"key "a" { policy = "deny" } namespace_prefix "" { acl = "read" }"#.into();
    pair.respond(&format!("acl/policy/{}", policy["ID"].as_str().unwrap()), [policy.clone()]);
    pair.migrate("acls -store")
        .succeeds()
        .stdout_has("namespace_prefix has no effect")
        .stdout_has("auth-methods: 3");

    // Consul Enterprise applies that block.
    pair.respond("namespaces", [json!([{"Name": "default"}])]);
    for (command, remaining) in [("acls -store -dry-run", 3), ("acls -store", 1)] {
        pair.migrate(command)
            .fails_with(2)
            .stdout_has("\"exact\": it can bind")
            .stdout_has("\"template\": it can bind")
            .stdout_has("auth-methods: 1");
        assert_eq!(
            pair.tidings.get("/v1/acl/auth-methods").send().ok().json().as_array().unwrap().len(),
            remaining
        );
    }
}
