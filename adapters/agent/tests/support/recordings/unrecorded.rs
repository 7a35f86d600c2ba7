//! What happened between the recorded requests of the store, as their answers show.
//!
//! | step | what it does |
//! |---|---|
//! | `METHOD PATH BODY` | asks, and wants status 200 |
//! | `until METHOD PATH BODY` | asks until the answer is `true` |
//! | `ended ID` | waits until the session that the recording knows by this ID has ended |
//! | `session ID BODY` | makes the session that the recording knows by this ID |
//! | `index KEY N` | the last change of this key had this index in the recording |
//! | `sleep MS` | lets time pass |
//! | `ask CASE` | what is recorded later was asked now |
//! | `kill`, `start`, `leave` | what becomes of the second agent |

/// When steps are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum When {
    Before,
    /// While the recorded request waits.
    During,
}

use When::{Before, During};

type Steps = &'static [&'static str];

/// Steps by recording and case.
pub(crate) const UNRECORDED: &[(&str, &str, When, Steps)] = &[
    ("kv", "cas-match", Before, &["index a/new 76"]),
    (
        "kv",
        "acquire",
        Before,
        &[
            r#"session f1d2ab9b-7afd-20e3-78fe-4f24d0395150 {"LockDelay":"3s"}"#,
            r#"session 91130335-e922-57c8-8e9b-4ff13b08a72b {"TTL":"30s"}"#,
        ],
    ),
    ("kv", "acquire-after-lockdelay", Before, &["sleep 3100"]),
    ("kv_store", "keys-odd", Before, &["DELETE /v1/kv/LONG"]),
    (
        "kv_store",
        "list-sep",
        Before,
        &[
            "PUT /v1/kv/l/a x",
            "PUT /v1/kv/l/b/1 x",
            "PUT /v1/kv/l/b/2 x",
            "PUT /v1/kv/l/b x",
            "PUT /v1/kv/l/c/ x",
            "PUT /v1/kv/l-x x",
            "PUT /v1/kv/l/d-1 x",
            "PUT /v1/kv/l/d-2 x",
        ],
    ),
    ("kv_store", "ix-key", Before, &["PUT /v1/kv/ix/a x", "PUT /v1/kv/ix/b x", "PUT /v1/kv/other 1"]),
    ("kv_store", "ix-key-2", Before, &["PUT /v1/kv/other 2"]),
    ("kv_store", "ix-prefix-del-2", Before, &["PUT /v1/kv/other 3"]),
    ("kv_store", "ix-prefix-gone-2", Before, &["PUT /v1/kv/other 4"]),
    ("kv_store", "bl-wake-put", Before, &["PUT /v1/kv/bl/a 1", "index bl/a 51"]),
    ("kv_store", "bl-wake-put", During, &["PUT /v1/kv/bl/a 2"]),
    ("kv_store", "bl-nowake-other", During, &["PUT /v1/kv/bl/b 2", "PUT /v1/kv/bl/a2 2"]),
    ("kv_store", "bl-nowake-equal", During, &["PUT /v1/kv/bl/a 2"]),
    ("kv_store", "bl-wake-delete", During, &["DELETE /v1/kv/bl/a"]),
    ("kv_store", "bl-missing-other", During, &["PUT /v1/kv/zz/1 1", "index zz/1 58"]),
    ("kv_store", "bl-missing-create", During, &["PUT /v1/kv/bl/a 3"]),
    ("kv_store", "bl-prefix-other", During, &["PUT /v1/kv/zz/1 2"]),
    ("kv_store", "bl-prefix-put", During, &["PUT /v1/kv/bl/new 3"]),
    ("kv_store", "bl-keys-value", During, &["PUT /v1/kv/bl/new 4"]),
    ("kv_store", "bl-prefix-delete", During, &["DELETE /v1/kv/bl/new"]),
    ("kv_store", "bl-missing-prefix-other", During, &["PUT /v1/kv/zz/1 3"]),
    ("kv_store", "bl-missing-prefix-create", During, &["PUT /v1/kv/nx/1 5"]),
    ("kv_store", "bl-beyond", During, &["PUT /v1/kv/bl/a 6"]),
    ("kv_store", "bl-raw", Before, &["index bl/a 67"]),
    ("kv_store", "cas-ok", Before, &["PUT /v1/kv/c/a 1", "index c/a 68"]),
    ("kv_store", "cas-old", Before, &["index c/a 69"]),
    ("kv_store", "del-recurse-string", Before, &["PUT /v1/kv/d/x/1 x", "PUT /v1/kv/d/xy x"]),
    ("kv_store", "put-512k+1", Before, &["DELETE /v1/kv/big"]),
    (
        "kv_store",
        "cli-prune-1",
        Before,
        &[
            "PUT /v1/kv/cli/prune/.lock?flags=16210313421097356768 x",
            r#"PUT /v1/kv/cli/prune/.lock?flags=16210313421097356768 {"Limit":2,"Holders":{"85361630-1627-1c98-9f3f-7f0374f365ed":true,"bcee2ef7-b164-e469-bf55-436d9c992322":true}}"#,
        ],
    ),
    // Its answer came after the next two.
    ("kv_store", "cli-prune-7", Before, &["ask cli-prune-9"]),
    (
        "session_store",
        "create-ttl-9s",
        Before,
        &[
            r#"PUT /v1/agent/check/register {"Name":"disk","TTL":"1h","Status":"passing"}"#,
            r#"PUT /v1/agent/service/register {"Name":"db","Check":{"CheckID":"db-ttl","TTL":"1h","Status":"passing"}}"#,
        ],
    ),
    ("session_store", "chk-warning", Before, &["PUT /v1/agent/check/warn/db-ttl", "sleep 100"]),
    ("session_store", "chk-critical", During, &["PUT /v1/agent/check/fail/db-ttl"]),
    (
        "session_store",
        "delay-refused",
        Before,
        &["sleep 100", "session 183621f3-dfbf-06b4-915d-b4181a925cda {}"],
    ),
    (
        "session_store",
        "delay-over",
        Before,
        &["until PUT /v1/kv/lk/chk?acquire=183621f3-dfbf-06b4-915d-b4181a925cda you"],
    ),
    (
        "session_store",
        "chk-deregistered",
        Before,
        &[
            "PUT /v1/agent/check/pass/db-ttl",
            r#"session 4a8947f8-e284-ad22-c903-1d2b8382592e {"ServiceChecks":[{"ID":"db-ttl"}]}"#,
            "PUT /v1/agent/service/deregister/db",
            "ended 4a8947f8-e284-ad22-c903-1d2b8382592e",
        ],
    ),
    (
        "session_store",
        "nodechk-deregistered",
        Before,
        &[
            r#"session 7ae36287-f067-5cf6-dcd7-231991f679bb {"NodeChecks":["disk"]}"#,
            "PUT /v1/agent/check/deregister/disk",
            "ended 7ae36287-f067-5cf6-dcd7-231991f679bb",
        ],
    ),
    (
        "session_store",
        "beh-delete-acquire",
        Before,
        &[
            r#"session 9018d3e0-db91-1c7e-2adf-ec8ce3d4db64 {"Behavior":"delete"}"#,
            "session a27a0d08-1374-a048-5729-188dbf701c2a {}",
        ],
    ),
    ("session_store", "rel-acquire", Before, &["session a8882bba-9726-7efc-47c4-fa3098fdaada {}"]),
    ("session_store", "sess-block-other", During, &["PUT /v1/kv/other 5"]),
    ("session_store", "sess-block-create", During, &["PUT /v1/session/create"]),
    (
        "session_store",
        "sess-info",
        Before,
        &[r#"session fee6e940-4c94-fedb-9fe5-56d0725a30e8 {"Name":"blk","TTL":"30s"}"#],
    ),
    (
        "session_store",
        "sess-block-renew",
        During,
        &["PUT /v1/session/renew/fee6e940-4c94-fedb-9fe5-56d0725a30e8"],
    ),
    (
        "session_store",
        "sess-block-destroy",
        During,
        &["PUT /v1/session/destroy/fee6e940-4c94-fedb-9fe5-56d0725a30e8"],
    ),
    ("session_store", "renew-no-ttl", Before, &["session ce685b69-c224-f0d1-0dba-ec05173da7cb {}"]),
    // These would end at any moment of what follows, on a machine that is busy.
    (
        "session_store",
        "create-ttl-24h",
        Before,
        &["PUT /v1/session/destroy/8c1cd99b-f635-104a-552e-09df67ebb894"],
    ),
    (
        "session_store",
        "create-name-number",
        Before,
        &["PUT /v1/session/destroy/e926ef38-a12e-dc66-878c-813323b56a5e"],
    ),
    (
        "session_store",
        "ttl-expiry-1",
        Before,
        &[
            r#"session 00000000-0000-0000-0000-000000000001 {"TTL":"10s"}"#,
            "PUT /v1/kv/ttl/1?acquire=00000000-0000-0000-0000-000000000001 v",
            r#"session 00000000-0000-0000-0000-000000000002 {"TTL":"10s"}"#,
            "PUT /v1/kv/ttl/2?acquire=00000000-0000-0000-0000-000000000002 v",
            r#"session 00000000-0000-0000-0000-000000000003 {"TTL":"10s"}"#,
            "PUT /v1/kv/ttl/3?acquire=00000000-0000-0000-0000-000000000003 v",
            "sleep 1000",
            "PUT /v1/session/renew/00000000-0000-0000-0000-000000000003",
        ],
    ),
    ("session_store", "lima-killed", During, &["kill"]),
    ("session_store", "lima-back", Before, &["start"]),
    (
        "session_store",
        "lima-left",
        Before,
        &[
            r#"session 00000000-0000-0000-0000-000000000004 {"Node":"lima","LockDelay":"1s"}"#,
            "until PUT /v1/kv/nd/a?acquire=00000000-0000-0000-0000-000000000004 a",
            "index nd/a 213",
        ],
    ),
    ("session_store", "lima-left", During, &["leave"]),
    ("session_store", "lima-left-n", Before, &["ended 7fe2be15-b5cb-6317-c80a-38d5dcd0cb8b"]),
    (
        "session_store",
        "delay-before-session",
        Before,
        &[
            r#"session 89d2db85-b84e-3b48-395f-72e357d30264 {"LockDelay":"3s"}"#,
            "PUT /v1/kv/lk/first?acquire=89d2db85-b84e-3b48-395f-72e357d30264 v",
            "PUT /v1/session/destroy/89d2db85-b84e-3b48-395f-72e357d30264",
        ],
    ),
    ("session_store", "delay-before-session-2", Before, &["sleep 3100"]),
    (
        "session_store",
        "acquire-new-key",
        Before,
        &[
            r#"session 4c85bde0-3195-948f-e702-e884d9342453 {"LockDelay":"0s"}"#,
            "session e38dae5e-42cb-55c6-0cbd-0dfdc26ca28c {}",
        ],
    ),
    (
        "session_store",
        "destroy-many",
        Before,
        &[
            "session 00000000-0000-0000-0000-000000000005 {}",
            "PUT /v1/kv/many/a?acquire=00000000-0000-0000-0000-000000000005 v",
            "PUT /v1/kv/many/b?acquire=00000000-0000-0000-0000-000000000005 v",
            "PUT /v1/kv/many/c?acquire=00000000-0000-0000-0000-000000000005 v",
            "PUT /v1/session/destroy/00000000-0000-0000-0000-000000000005",
        ],
    ),
    (
        "txn_store",
        "read-own",
        Before,
        &[
            r#"session d4b0a1b1-0a32-651d-001a-3a4051997dea {"LockDelay":"90s"}"#,
            "PUT /v1/kv/tx/long?acquire=d4b0a1b1-0a32-651d-001a-3a4051997dea v",
        ],
    ),
    (
        "txn_store",
        "get-missing-after-delete",
        Before,
        &["PUT /v1/session/destroy/d4b0a1b1-0a32-651d-001a-3a4051997dea"],
    ),
    (
        "txn_store",
        "lock",
        Before,
        &[
            "session ffc20e91-c785-9232-95c1-e5647f916dca {}",
            "session 308d8cb1-3d58-172c-7d14-8dc613fd2b42 {}",
        ],
    ),
    ("txn_store", "lock-delay-2", Before, &["PUT /v1/session/destroy/ffc20e91-c785-9232-95c1-e5647f916dca"]),
];

/// What happened at this moment of a case.
pub(crate) fn steps(recording: &str, case: &str, when: When) -> Steps {
    let row = UNRECORDED.iter().find(|(file, id, at, _)| (*file, *id, *at) == (recording, case, when));
    row.map_or(&[], |(.., steps)| steps)
}
