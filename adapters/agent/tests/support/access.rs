//! Tokens and policies for tests of access control. Each secret is derived from the name of its token.

use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

/// The token that every configuration here has, and that may do everything.
pub(crate) const OPERATOR: &str = "operator";

pub(crate) fn secret(token: &str) -> String {
    format!("the-secret-of-{token}-for-tests")
}

pub(crate) fn proof(token: &str) -> Vec<u8> {
    digest(&SHA256, format!("tidings1:{}", secret(token)).as_bytes()).as_ref().to_vec()
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(crate) fn hash(token: &str) -> String {
    format!("v1:{}", hex(digest(&SHA256, &proof(token)).as_ref()))
}

/// A configuration with these tokens, each with a policy of its name that has these rules.
pub(crate) fn config<S: AsRef<str>>(tokens: &[(S, S)]) -> Value {
    let mut access =
        json!({"token": {OPERATOR: {"hash": hash(OPERATOR), "policies": ["global-management"]}}});
    for (name, rules) in tokens.iter().map(|(name, rules)| (name.as_ref(), rules.as_ref())) {
        access["policy"][name] = json!({ "rules": rules });
        access["token"][name] = json!({ "policies": [name] });
        if !["anonymous", "dns", "certificate"].contains(&name) {
            access["token"][name]["hash"] = hash(name).into();
        }
    }
    json!({ "access": access })
}
