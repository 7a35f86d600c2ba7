//! Handlers that clients add, look at and remove while the agent runs.

use super::{alpha_with, file_that, handler};
use crate::support::wait::poll_async;
use crate::support::{Agent, assert_contains};

#[tokio::test]
async fn handlers_are_added_shown_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let (first, second) = (format!("cat >> {}", log.display()), "echo no; exit 3");
    let alpha = alpha_with(["-enable-script-checks", &handler("user:a", &first)]).start_in_process().await;
    let added = alpha.command("handlers add").arg(format!("user:b={first}")).run_async().await;
    assert_eq!(added.succeeds().text(), format!("Handler added: user:b={first}\n"));
    let added = alpha.command("handlers add -timeout=20s").arg(format!("user:b={second}")).run_async().await;
    assert_eq!(added.succeeds().text(), format!("Handler added: user:b={second}\n"));
    for name in ["a", "b"] {
        alpha.control().user_event(name.into(), name.into(), false).await.unwrap();
    }
    file_that(&log, |text| text == "a\nb\n").await;
    let shown = poll_async(async || {
        let printed = alpha.command("handlers").run_async().await.succeeds().text();
        if printed.contains("runs=2") && printed.contains("runs=1") { Ok(printed) } else { Err(printed) }
    })
    .await;
    let lines: Vec<&str> = shown.lines().collect();
    assert!(lines[0].starts_with("user:a,user:b  "), "{shown}");
    assert!(lines[0].contains("  runs=2 failures=0 waiting=0 "), "{shown}");
    assert!(lines[1].contains("  runs=1 failures=1 waiting=0 running=0 dropped=0 last="), "{shown}");
    assert!(lines[1].ends_with(" failure=\"exit status 3\" output=\"no\""), "{shown}");
    let info = alpha.command("info").run_async().await.text();
    assert!(info.contains(&format!("event_handlers:\n\tuser:a = {first}\nhandlers:\n\t")), "{info}");
    assert!(info.contains(&format!("\t{second} timeout=20s = runs=1 failures=1 ")), "{info}");

    let removed = alpha.command("handlers remove").arg(format!("user:a={first}")).run_async().await;
    assert_eq!(removed.succeeds().text(), format!("Handler removed: user:a={first}\n"));
    let remove = alpha.command("handlers remove").arg(second);
    remove.run_async().await.succeeds();
    assert_eq!(remove.run_async().await.fails_with(2).text(), format!("No handler matches \"{second}\"\n"));
    for name in ["a", "b"] {
        alpha.control().user_event(name.into(), "last".into(), false).await.unwrap();
    }
    file_that(&log, |text| text == "a\nb\nlast\n").await;
    assert_eq!(alpha.command("handlers").run_async().await.text().lines().count(), 1);
}

#[tokio::test]
async fn clients_have_no_programs_run_where_that_is_not_allowed() {
    let alpha = Agent::named("alpha").without("-http-addr").start_in_process().await;
    for what in ["user=true", "unix:/run/x"] {
        let output = alpha.command("handlers add").arg(what).run_async().await;
        assert_contains(&output.fails_with(1).text(), &["-enable-script-checks"]);
    }
    alpha.command("handlers add user=http://127.0.0.1:1/").run_async().await.succeeds();
    for (what, expected) in [
        ("users=true", "Event 'users' invoking 'true'"),
        (r#"{"script": "x", "retry": -1}"#, "'retry' is -1, but must be a number from 0 to 100"),
    ] {
        let output = alpha.command("handlers add").arg(what).run_async().await;
        assert_contains(&output.fails_with(1).text(), &[expected]);
    }
}
