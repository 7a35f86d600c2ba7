//! Handlers that clients add, look at and remove while the agent runs.

use std::ffi::OsString;

use tidings::start::Agent;

use super::{file_that, handler};
use crate::support::{Spec, agent};

/// Runs a command against an agent: exit status and what it prints.
async fn tidings(agent: &Agent, words: &[&str]) -> (u8, String) {
    let addr = agent.server().local_addr().to_string();
    let words: Vec<OsString> = words.iter().map(OsString::from).collect();
    let run = move || {
        let env = |name: &str| (name == "TIDINGS_RPC_ADDR").then(|| addr.clone());
        let (mut out, mut errors) = (Vec::new(), Vec::new());
        let status = tidings::cli::run(&words, &env, &mut out, &mut errors);
        out.extend(errors);
        (status, String::from_utf8(out).unwrap())
    };
    tokio::task::spawn_blocking(run).await.unwrap()
}

#[tokio::test]
async fn handlers_are_added_shown_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let (first, second) = (format!("cat >> {}", log.display()), "echo no; exit 3");
    let alpha = agent(&Spec::new("alpha", &["-enable-script-checks", &handler("user:a", &first)])).await;
    let (status, printed) = tidings(&alpha, &["handlers", "add", &format!("user:b={first}")]).await;
    assert_eq!((status, printed), (0, format!("Handler added: user:b={first}\n")));
    let added = tidings(&alpha, &["handlers", "add", "-timeout=20s", &format!("user:b={second}")]).await;
    assert_eq!(added, (0, format!("Handler added: user:b={second}\n")));
    for name in ["a", "b"] {
        alpha.control().user_event(name.into(), name.into(), false).await.unwrap();
    }
    file_that(&log, |text| text == "a\nb\n").await;
    let shown = loop {
        let (status, printed) = tidings(&alpha, &["handlers"]).await;
        assert_eq!(status, 0, "{printed}");
        if printed.contains("runs=2") && printed.contains("runs=1") {
            break printed;
        }
    };
    let lines: Vec<&str> = shown.lines().collect();
    assert!(lines[0].starts_with("user:a,user:b  "), "{shown}");
    assert!(lines[0].contains("  runs=2 failures=0 waiting=0 "), "{shown}");
    assert!(lines[1].contains("  runs=1 failures=1 waiting=0 running=0 dropped=0 last="), "{shown}");
    assert!(lines[1].ends_with(" failure=\"exit status 3\" output=\"no\""), "{shown}");
    let (_, info) = tidings(&alpha, &["info"]).await;
    assert!(info.contains(&format!("event_handlers:\n\tuser:a = {first}\nhandlers:\n\t")), "{info}");
    assert!(info.contains(&format!("\t{second} timeout=20s = runs=1 failures=1 ")), "{info}");

    let removed = tidings(&alpha, &["handlers", "remove", &format!("user:a={first}")]).await;
    assert_eq!(removed, (0, format!("Handler removed: user:a={first}\n")));
    assert_eq!(tidings(&alpha, &["handlers", "remove", second]).await.0, 0);
    let again = tidings(&alpha, &["handlers", "remove", second]).await;
    assert_eq!(again, (2, format!("No handler matches \"{second}\"\n")));
    for name in ["a", "b"] {
        alpha.control().user_event(name.into(), "last".into(), false).await.unwrap();
    }
    file_that(&log, |text| text == "a\nb\nlast\n").await;
    assert_eq!(tidings(&alpha, &["handlers"]).await.1.lines().count(), 1);
}

#[tokio::test]
async fn clients_have_no_programs_run_where_that_is_not_allowed() {
    let alpha = agent(&Spec::new("alpha", &[])).await;
    for what in ["user=true", "unix:/run/x"] {
        let (status, printed) = tidings(&alpha, &["handlers", "add", what]).await;
        assert!(status == 1 && printed.contains("-enable-script-checks"), "{printed}");
    }
    assert_eq!(tidings(&alpha, &["handlers", "add", "user=http://127.0.0.1:1/"]).await.0, 0);
    for (what, expected) in [
        ("users=true", "Event 'users' invoking 'true'"),
        (r#"{"script": "x", "retry": -1}"#, "'retry' is -1, but must be a number from 0 to 100"),
    ] {
        let (status, printed) = tidings(&alpha, &["handlers", "add", what]).await;
        assert!(status == 1 && printed.contains(expected), "{printed}");
    }
}
