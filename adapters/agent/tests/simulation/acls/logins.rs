//! The `jwt` auth method with a static key. `tests/acl/jwts.py` covers the other algorithms and JWKS.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey as _};
use serde_json::{Value, json};

use super::{A, B, Token, assert_error, cluster};
use crate::harness::http::Reply;
use crate::harness::{World, secs};

fn create_method(world: &mut World, ttl: &str) -> KeyPair {
    let key = KeyPair::generate_for(&PKCS_ED25519).unwrap();
    let config = json!({
        "JWTValidationPubKeys": [key.public_key_pem()], "JWTSupportedAlgs": ["EdDSA"],
        "BoundAudiences": ["tidings"], "BoundIssuer": "ci", "ClaimMappings": {"sub": "name"},
    });
    world.put_acl("auth-method", json!({"Name": "ci", "Type": "jwt", "MaxTokenTTL": ttl, "Config": config}));
    world.put_acl(
        "binding-rule",
        json!({"AuthMethod": "ci", "BindType": "policy", "BindName": "global-management${value.name}"}),
    );
    key
}

fn login(world: &mut World, key: &KeyPair, header: Value, changes: Value) -> Reply {
    let mut claims = json!({"iss": "ci", "aud": "tidings", "sub": "", "iat": 1, "exp": 1e11});
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let text = [header, claims].map(|it| URL_SAFE_NO_PAD.encode(it.to_string())).join(".");
    let jwt = format!("{text}.{}", URL_SAFE_NO_PAD.encode(key.sign(text.as_bytes()).unwrap()));
    world.request(B, "POST", "/v1/acl/login", json!({"AuthMethod": "ci", "BearerToken": jwt}).to_string())
}

fn token(world: &mut World, key: &KeyPair) -> String {
    let Token { secret, .. } = Token::of(&login(world, key, json!({"alg": "EdDSA"}), json!({})).json());
    assert_eq!([A, B].map(|it| world.status_for(it, &secret)), [200; 2]);
    assert!(world.count_logged(super::HOST, r#"Login with auth method "ci" by """#) > 0);
    secret
}

#[test]
fn only_a_valid_jwt_logs_in() {
    let mut world = cluster(json!({}));
    let (key, header) = (create_method(&mut world, ""), json!({"alg": "EdDSA"}));
    for (claims, status, text) in [
        (json!({"exp": 2}), 500, "expired"),
        (json!({"exp": "2"}), 500, "wrong type"),
        (json!({"nbf": 1e10}), 500, "not valid yet"),
        (json!({"aud": ["other"]}), 500, "BoundAudiences"),
        (json!({"aud": null}), 500, "BoundAudiences"),
        (json!({"iss": "other"}), 500, "BoundIssuer"),
        (json!({"sub": null}), 500, "lacks the claim"),
        (json!({"sub": "${value.name}"}), 500, "is invalid"),
        (json!({"sub": "-other"}), 403, "no binding rule"),
        (json!({"sub": "x".repeat(15_000)}), 500, "limit of 16384"),
        (json!({"sub": "x".repeat(40_000)}), 413, "too large"),
    ] {
        assert_error(&login(&mut world, &key, header.clone(), claims), status, text);
    }
    for header in [json!({"alg": "none"}), json!({"alg": "HS256"}), json!({"alg": "EdDSA", "crit": ["b64"]})]
    {
        assert_error(&login(&mut world, &key, header, json!({})), 500, "invalid JWT");
    }
    assert_error(
        &login(&mut world, &KeyPair::generate_for(&PKCS_ED25519).unwrap(), header, json!({})),
        500,
        "signature",
    );
    world.run(secs(1));
    let flood = Vec::from_iter((0..300).map(|_| world.shared.send(A, "POST", "/v1/acl/login", "{}")));
    assert_eq!(flood.into_iter().map(|it| world.reply(it).status).filter(|it| *it == 429).count(), 200);
    token(&mut world, &key);
}

#[test]
fn a_null_claim_counts_as_missing() {
    let mut world = cluster(json!({}));
    let (key, header) = (create_method(&mut world, ""), json!({"alg": "EdDSA", "kid": null, "other": null}));
    let reply = login(&mut world, &key, header.clone(), json!({"nbf": null, "jti": null}));
    assert_eq!(reply.status, 200, "{}", reply.text());
    for (claims, text) in [
        // Without `exp`, a JWT expires shortly after `iat`. Without `iat`, it is valid only shortly before `exp`.
        (json!({"exp": null}), "expired"),
        (json!({"iat": null}), "not valid yet"),
        (json!({"exp": null, "iat": null, "nbf": null}), "none of the claims"),
        (json!({"iss": null}), "BoundIssuer"),
    ] {
        assert_error(&login(&mut world, &key, header.clone(), claims), 500, text);
    }
}

#[test]
fn a_token_name_format_is_stored_with_a_warning() {
    let mut world = cluster(json!({}));
    create_method(&mut world, "");
    let mut method = world.acl("GET", "auth-method/ci", &Value::Null).json();
    for (format, is_set) in
        [(json!("ci-${auth_method_name}"), true), (json!(""), false), (Value::Null, false)]
    {
        method["TokenNameFormat"] = format.clone();
        let reply = world.acl("PUT", "auth-method/ci", &method);
        assert_eq!(reply.status, 200, "{}", reply.text());
        assert_eq!(reply.headers.contains_key("x-tidings-warning"), is_set);
        let stored = world.acl("GET", "auth-method/ci", &Value::Null).json();
        assert_eq!(stored.get("TokenNameFormat"), is_set.then_some(&format));
    }
}

#[test]
fn tokens_end_with_a_logout_their_method_or_their_ttl() {
    let mut world = cluster(json!({}));
    let key = create_method(&mut world, "");
    let secrets = Vec::from_iter((0..40).map(|_| token(&mut world, &key)));
    assert_eq!(world.request(B, "POST", &format!("/v1/acl/logout?token={}", secrets[0]), "").status, 200);
    assert_eq!([0, 1].map(|it| world.status_for(B, &secrets[it])), [403, 200]);

    world.delete_acl("auth-method/ci");
    let key = create_method(&mut world, "1m");
    let brief = token(&mut world, &key);
    assert_eq!(
        world.status_for(B, &secrets[1]),
        403,
        "a new method with the same name has revived the token"
    );
    assert_eq!(world.acl("GET", "binding-rules", &Value::Null).json().as_array().unwrap().len(), 1);
    world.run(secs(61));
    assert_eq!((world.status_for(B, &brief), world.token_records()), (403, 4));
    world.run(secs(330));
    assert_eq!(world.token_records(), 2);
}

#[test]
fn a_certificate_works_as_a_key_and_an_identity_must_be_lowercase() {
    let (mut world, key) = (cluster(json!({})), KeyPair::generate_for(&PKCS_ED25519).unwrap());
    let params = rcgen::CertificateParams::default();
    let issuer = rcgen::Issuer::from_params(&params, KeyPair::generate().unwrap());
    let mut method = json!({"Name": "ci", "Type": "jwt", "Config": {
        "JWTValidationPubKeys": [params.signed_by(&key, &issuer).unwrap().pem()],
        "BoundAudiences": "tidings", "ClaimMappings": {"sub": "name"},
    }});
    assert_error(&world.acl("PUT", "auth-method", &method), 500, "defaults to RS256");
    method["Config"]["JWTSupportedAlgs"] = json!(["EdDSA"]);
    world.put_acl("auth-method", method);
    world.put_acl(
        "binding-rule",
        json!({"AuthMethod": "ci", "BindType": "service", "BindName": "${value.name}"}),
    );
    let mut log_in_as = |name: &str| login(&mut world, &key, json!({"alg": "EdDSA"}), json!({"sub": name}));
    assert_eq!(log_in_as("web").json()["ServiceIdentities"], json!([{"ServiceName": "web"}]));
    assert_error(&log_in_as("WEB"), 500, "must be lowercase");
}
