//! An instance's `ContentHash`. It equals that of Consul 1.8, which hashes the names and values of a Go struct's fields.

use serde_json::{Value, json};

/// FNV-1 with 64 bits. The `fnv` crate has only FNV-1a.
fn fnv(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| hash.wrapping_mul(0x100_0000_01b3) ^ u64::from(*byte))
}

fn pair(first: u64, second: u64) -> u64 {
    fnv([first.to_le_bytes(), second.to_le_bytes()].as_flattened())
}

/// `struct_name` is `None` for a map.
fn hash(value: &Value, struct_name: Option<&str>) -> u64 {
    match value {
        Value::Null | Value::Number(_) => fnv(&value.as_i64().unwrap_or(0).to_le_bytes()),
        Value::Bool(flag) => fnv(&[u8::from(*flag)]),
        Value::String(text) => fnv(text.as_bytes()),
        Value::Array(items) => items.iter().fold(0, |sum, item| pair(sum, hash(item, None))),
        Value::Object(fields) => {
            fields.iter().fold(struct_name.map_or(0, |it| fnv(it.as_bytes())), |sum, (key, value)| {
                let inner = if struct_name.is_none() {
                    Some("ServiceAddress")
                } else {
                    (key == "Weights").then_some("AgentWeights")
                };
                sum ^ pair(fnv(key.as_bytes()), hash(value, inner))
            })
        }
    }
}

/// The hash of a response of `/v1/agent/service/ID`.
pub(super) fn of(service: &Value) -> String {
    // The JSON omits these fields of the struct.
    let mut all = json!({
        "Kind": "", "TaggedAddresses": {}, "CreateIndex": 0, "ModifyIndex": 0, "ContentHash": "",
        "Proxy": null, "Connect": null,
    });
    for (key, value) in service.as_object().into_iter().flatten() {
        all[key] = value.clone();
    }
    format!("{:x}", hash(&all, Some("AgentService")))
}
