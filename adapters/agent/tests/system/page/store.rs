//! Keys and locks, with a token, behind a reverse proxy.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};

use serde_json::{Value, json};

use super::browser::Browser;
use super::ui_agent;
use crate::support::{Agent, Http as _, needs};

const PREFIX: &str = "/ops/tidings";
/// The token, which is not ASCII.
const TOKEN: &str = "s3cr€t";

/// Adds the percent-encoded [`TOKEN`] to a path.
fn with_token(path: &str) -> String {
    let separator = if path.contains('?') { '&' } else { '?' };
    format!("{path}{separator}token=s3cr%E2%82%ACt")
}

/// Serves an agent below [`PREFIX`] only, with one request on each connection.
fn proxy(agent: SocketAddr) -> SocketAddr {
    let forward = move |mut client: TcpStream| -> std::io::Result<()> {
        let (mut reader, mut head) = (BufReader::new(client.try_clone()?), String::new());
        while !head.ends_with("\r\n\r\n") && reader.read_line(&mut head)? > 0 {}
        if !head.lines().next().is_some_and(|line| line.contains(&format!(" {PREFIX}/"))) {
            return Ok(());
        }
        let mut server = TcpStream::connect(agent)?;
        server.write_all(head.replacen(PREFIX, "", 1).replace("keep-alive", "close").as_bytes())?;
        let mut writer = server.try_clone()?;
        std::thread::spawn(move || std::io::copy(&mut reader, &mut writer));
        std::io::copy(&mut server, &mut client)?;
        client.shutdown(Shutdown::Both)
    };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            std::thread::spawn(move || forward(client));
        }
    });
    addr
}

#[test]
fn keys_and_locks_are_managed_with_the_token_behind_a_proxy() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let agent = ui_agent("alpha").store().arg(format!("-http-token={TOKEN}")).start();
    agent.put(&with_token("/v1/kv/app/a%20b?flags=18446744073709551615"), "one\r\ntwo\r\n").send();
    browser.load(&format!("http://{}{PREFIX}/ui/#/dc1/kv/app/", proxy(agent.http())));

    nothing_is_shown_without_the_token(&browser);
    folders_follow_the_store(&browser, &agent);
    a_key_is_never_overwritten_unseen(&browser, &agent);
    sessions_show_their_locks_and_can_be_ended(&browser, &agent);
    browser.press("Sign out");
    browser.wait_for_all("main", &[""]);
    assert_eq!(browser.errors(), [Value::Null; 0]);
}

fn nothing_is_shown_without_the_token(browser: &Browser) {
    browser.write("[name=token]", "wrong");
    browser.press("Continue");
    browser.wait_for(".token", "The agent “alpha” rejected that token");
    assert_eq!(browser.texts("main"), [""]);
    browser.write("[name=token]", TOKEN);
    browser.press("Continue");
}

fn folders_follow_the_store(browser: &Browser, agent: &Agent) {
    browser.wait_for_all("tbody a", &["a b"]);
    agent.put(&with_token("/v1/kv/app/%3Cimg%20src=x%3E"), "<script>document.title = 'run'</script>").send();
    browser.wait_for_all("tbody a", &["<img src=x>", "a b"]);
    assert_eq!(browser.run("return document.images.length", &[]), 0);
    browser.write("[name=q]", "IMG");
    browser.wait_for_all("tbody a", &["<img src=x>"]);

    // No path can name this key.
    browser.go("#/kv/create");
    browser.write("[name=key]", "odd/../key");
    browser.write("textarea", "new");
    browser.press("Save");
    browser.wait_for(".heading", "3 bytes");
    assert_eq!(agent.get(&with_token("/v1/kv/odd?keys")).send().json(), json!(["odd/../key"]));

    browser.type_keys("/app/a b");
    browser.wait_for("[role=option]", "keyapp/a b");
    browser.type_keys("\u{e007}");
    browser.wait_for(".heading", "10 bytes");
}

fn a_key_is_never_overwritten_unseen(browser: &Browser, agent: &Agent) {
    const KEY: &str = "/v1/kv/app/a%20b";
    let entry = || agent.get(&with_token(KEY)).send().json()[0].clone();
    // Lines end as before, and no digit of the flags is lost.
    browser.write("textarea", "one\nthree\n");
    browser.press("Save");
    browser.wait_for(".editor", "Saved");
    assert_eq!((&entry()["Value"], &entry()["Flags"]), (&json!("b25lDQp0aHJlZQ0K"), &json!(u64::MAX)));

    browser.write("textarea", "mine");
    agent.put(&with_token(KEY), "theirs").send();
    browser.press("Save");
    browser.wait_for(".conflict", "Another client changed this key. Its current value is:theirs");
    browser.wait_for_all(".editor [aria-disabled]", &[]);
    assert_eq!(entry()["Value"], "dGhlaXJz");
    browser.press("Keep mine");
    browser.press("Save");
    browser.wait_for(".editor", "Saved");
    assert_eq!(entry()["Value"], "bWluZQ==");

    browser.press("Delete");
    browser.wait_for(".heading", "1 entry");
    agent.get(&with_token(KEY)).send().has_status(404);

    for key in ["old/a", "old/b/c", "older"] {
        agent.put(&with_token(&format!("/v1/kv/{key}")), "x").send().ok();
    }
    browser.go("#/kv/old/");
    browser.wait_for(".heading", "2 entries");
    browser.press("Delete folder");
    browser.wait_for("main", "There are no keys here");
    assert_eq!(agent.get(&with_token("/v1/kv/old?keys")).send().json(), serde_json::json!(["older"]));
}

fn sessions_show_their_locks_and_can_be_ended(browser: &Browser, agent: &Agent) {
    browser.go("#/sessions");
    browser.wait_for("main", "There are no active sessions");
    let created = agent.put(&with_token("/v1/session/create"), r#"{"Name":"<b>leader</b>"}"#).send().json();
    browser.wait_for("tbody tr", "no locks<b>leader</b>");
    let session = created["ID"].as_str().unwrap();
    assert_eq!(agent.put(&with_token(&format!("/v1/kv/job?acquire={session}")), "").send().json(), true);
    browser.wait_for("tbody tr", "jobsince ");
    browser.wait_for("tbody tr", &format!("<b>leader</b>{session}alpha"));
    browser.write("[name=q]", "another");
    browser.press("Clear filters");
    browser.press("End");
    browser.wait_for(".heading", "0 locks · 0 sessions");
    assert!(agent.get(&with_token("/v1/kv/job")).send().json()[0].get("Session").is_none());
}
