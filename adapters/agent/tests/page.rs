//! The web page in a real browser, driven over WebDriver. A browser is much to install: `.ci/long page` runs this.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::MetadataExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::Process;
use crate::support::web::request;
use serde_json::{Value, json};

/// A browser with one page.
struct Browser {
    _driver: Process,
    addr: SocketAddr,
    session: String,
}

/// Sends a request to the driver, which keeps connections open.
fn command(driver: SocketAddr, method: &str, path: &str, body: &Value) -> Value {
    let mut stream = TcpStream::connect(driver).unwrap();
    let body = body.to_string();
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: {driver}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .unwrap();
    let mut stream = BufReader::new(stream);
    let (mut line, mut length) = (String::new(), 0);
    while line != "\r\n" {
        line.clear();
        assert_ne!(stream.read_line(&mut line).unwrap(), 0, "the driver has ended");
        if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().unwrap();
        }
    }
    let mut answer = vec![0; length];
    stream.read_exact(&mut answer).unwrap();
    serde_json::from_slice::<Value>(&answer).unwrap()["value"].take()
}

impl Browser {
    fn open() -> Browser {
        const STARTED: &str = "started successfully on port ";
        let driver = Process::spawn(Command::new("chromedriver").arg("--port=0"));
        driver.wait_for(STARTED, 1);
        let port = loop {
            let printed = driver.printed();
            if let Some((port, _)) = printed.split_once(STARTED).unwrap().1.split_once('.') {
                break port.parse().unwrap();
            }
        };
        let addr = SocketAddr::from(([127, 0, 0, 1], port));
        let mut args =
            vec!["--headless", "--disable-gpu", "--disable-background-networking", "--no-first-run"];
        if std::fs::metadata("/proc/self").unwrap().uid() == 0 {
            // It does not start otherwise.
            args.push("--no-sandbox");
        }
        let capabilities =
            json!({ "capabilities": { "alwaysMatch": { "goog:chromeOptions": { "args": args } } } });
        let answer = command(addr, "POST", "/session", &capabilities);
        let session = answer["sessionId"].as_str().unwrap_or_else(|| panic!("{answer}")).to_owned();
        Browser { _driver: driver, addr, session }
    }

    fn send(&self, what: &str, body: &Value) -> Value {
        command(self.addr, "POST", &format!("/session/{}/{what}", self.session), body)
    }

    fn go(&self, url: &str) {
        // A change behind the # alone reloads nothing.
        for url in ["about:blank", url] {
            self.send("url", &json!({ "url": url }));
        }
    }

    /// Runs a function's body in the page.
    fn run(&self, script: &str, args: &[&str]) -> Value {
        self.send("execute/sync", &json!({ "script": script, "args": args }))
    }

    fn text(&self) -> String {
        self.run("return document.body.innerText", &[]).as_str().unwrap_or_default().to_owned()
    }

    fn wait_for(&self, text: &str) {
        let start = Instant::now();
        while !self.text().contains(text) {
            assert!(start.elapsed() < Duration::from_secs(30), "no {text:?} in:\n{}", self.text());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn write(&self, field: &str, value: &str) {
        let script = "const it = document.querySelector(arguments[0]); it.value = arguments[1]; \
                      it.dispatchEvent(new Event('input', { bubbles: true }))";
        self.run(script, &[field, value]);
    }

    fn press(&self, button: &str) {
        let script = "window.confirm = () => true; \
                      [...document.querySelectorAll('button')].find((it) => it.textContent === arguments[0]).click()";
        let result = self.run(script, &[button]);
        assert!(result.is_null(), "{button}: {result}");
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        command(self.addr, "DELETE", &format!("/session/{}", self.session), &json!({}));
    }
}

#[test]
#[ignore = "it needs a browser: `.ci/long page` brings one"]
fn keys_are_shown_edited_and_never_overwritten_unseen() {
    if !crate::support::is_here("chromedriver", "--version", "chromium-driver") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let agent = Process::alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-data-dir=data", "-store", "-ui"]);
    let addr: SocketAddr = agent.shown("HTTP addr");
    let put = |path: &str, value: &str| request(addr, "PUT", &format!("/v1/kv/{path}"), value).text();
    let entry = |path: &str| request(addr, "GET", &format!("/v1/kv/{path}"), "").json()[0].clone();
    put("app/a%20b?flags=18446744073709551615", "one\r\ntwo\r\n");
    put("app/%3Cimg%20src=x%3E", "<script>document.title = 'run'</script>");

    let browser = Browser::open();
    browser.go(&format!("http://{addr}/ui/#/kv/app/"));
    browser.wait_for("a b");
    assert!(browser.text().contains("<img src=x>"), "{}", browser.text());
    assert_eq!(browser.run("return document.images.length", &[]), json!(0));

    // Lines end as before, and no digit of the flags is lost.
    browser.go(&format!("http://{addr}/ui/#/kv/app/a%20b/edit"));
    browser.wait_for("10 bytes");
    browser.write("textarea", "one\nthree\n");
    browser.press("Save");
    browser.wait_for("Saved");
    let saved = entry("app/a%20b");
    assert_eq!(
        (saved["Value"].as_str(), saved["Flags"].as_u64()),
        (Some("b25lDQp0aHJlZQ0K"), Some(u64::MAX))
    );

    // A concurrent write stays until the reader has seen it.
    browser.write("textarea", "mine");
    put("app/a%20b", "theirs");
    browser.press("Save");
    browser.wait_for("Another client has written this key");
    browser.wait_for("theirs");
    assert_eq!(entry("app/a%20b")["Value"], "dGhlaXJz");
    browser.press("Keep mine");
    browser.press("Save");
    browser.wait_for("Saved");
    assert_eq!(entry("app/a%20b")["Value"], "bWluZQ==");

    browser.press("Delete");
    browser.wait_for("1 name here");
    assert_eq!(request(addr, "GET", "/v1/kv/app/a%20b", "").status, 404);
}

#[test]
#[ignore = "it needs a browser: `.ci/long page` brings one"]
fn sessions_are_shown_with_what_they_hold_and_can_be_ended() {
    if !crate::support::is_here("chromedriver", "--version", "chromium-driver") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let agent = Process::alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-data-dir=data", "-store", "-ui"]);
    let addr: SocketAddr = agent.shown("HTTP addr");
    let made = request(addr, "PUT", "/v1/session/create", r#"{"Name":"<b>leader</b>"}"#).json();
    let session = made["ID"].as_str().unwrap();
    assert_eq!(request(addr, "PUT", &format!("/v1/kv/job?acquire={session}"), "").json(), json!(true));

    let browser = Browser::open();
    browser.go(&format!("http://{addr}/ui/#/sessions"));
    browser.wait_for("<b>leader</b>");
    browser.wait_for("job");
    browser.press("End");
    browser.wait_for("0 sessions");
    assert!(request(addr, "GET", "/v1/kv/job", "").json()[0].get("Session").is_none());
}
