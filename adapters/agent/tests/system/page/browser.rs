//! Chromium, driven over WebDriver.

use std::io::BufReader;
use std::net::SocketAddr;
use std::sync::{Condvar, Mutex};
use std::thread::available_parallelism;

use serde_json::{Value, json};

use crate::support::wait::poll;
use crate::support::{Command, Http as _, Process, Response, own_port};

/// The limit is also one browser per core. More would starve the tests that run beside them.
const BROWSERS_MAX: usize = 4;

static OPEN: Mutex<usize> = Mutex::new(0);
static CLOSED: Condvar = Condvar::new();

/// Permission to run one browser.
struct Permit;

impl Permit {
    fn acquire() -> Permit {
        let limit = available_parallelism().map_or(1, |cores| BROWSERS_MAX.min(cores.get()));
        *CLOSED.wait_while(OPEN.lock().unwrap(), |open| *open >= limit).unwrap() += 1;
        Permit
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        *OPEN.lock().unwrap() -= 1;
        CLOSED.notify_one();
    }
}

pub(super) struct Browser {
    _driver: Process,
    addr: SocketAddr,
    session: String,
    _permit: Permit,
}

/// Sends a request to the driver. It keeps the connection open after its response.
fn command(driver: SocketAddr, method: &str, path: &str, body: &Value) -> Value {
    let stream = driver.request(method, path).header("Connection", "keep-alive").body(body).open();
    // The driver enforces its own timeouts, which are longer than the kit's.
    stream.set_read_timeout(None).unwrap();
    Response::read(&mut BufReader::new(stream)).json()["value"].take()
}

impl Browser {
    pub(super) fn open() -> Browser {
        let permit = Permit::acquire();
        // With `--port=0`, the driver picks a port that is free on `::1` and exits if it is in use on 127.0.0.1.
        let addr = own_port([127, 0, 0, 1]);
        let driver = Command::new("chromedriver").arg(format!("--port={}", addr.port())).spawn();
        driver.wait_for("started successfully", 1);
        let mut args = vec![
            "--headless",
            "--disable-gpu",
            "--disable-background-networking",
            "--no-first-run",
            "--disable-dev-shm-usage",
            "--window-size=1280,900",
        ];
        if nix::unistd::Uid::effective().is_root() {
            // It does not start otherwise.
            args.push("--no-sandbox");
        }
        let capabilities = json!({ "capabilities": { "alwaysMatch": {
            "goog:chromeOptions": { "args": args },
            "goog:loggingPrefs": { "browser": "SEVERE" },
            "timeouts": { "script": 120_000 },
        } } });
        let answer = command(addr, "POST", "/session", &capabilities);
        let session = answer["sessionId"].as_str().unwrap_or_else(|| panic!("{answer}")).to_owned();
        Browser { _driver: driver, addr, session, _permit: permit }
    }

    pub(super) fn send(&self, what: &str, body: &Value) -> Value {
        let result = command(self.addr, "POST", &format!("/session/{}/{what}", self.session), body);
        assert!(result.get("error").is_none(), "{what} {body}: {result}");
        result
    }

    pub(super) fn load(&self, url: &str) {
        self.send("url", &json!({ "url": url }));
    }

    /// Follows a link within the page, and waits until the page has reacted.
    pub(super) fn go(&self, route: &str) {
        let script = "const changed = new Promise((done) => addEventListener('hashchange', () => done(), { once: true }));
                      const before = location.hash;
                      location.hash = arguments[0];
                      return location.hash === before || changed";
        self.run(script, &[route]);
    }

    /// Runs a function's body in the page, and awaits its result.
    pub(super) fn run(&self, script: &str, args: &[&str]) -> Value {
        self.send("execute/sync", &json!({ "script": script, "args": args }))
    }

    /// The text of each element that a selector matches, with plain spaces.
    pub(super) fn texts(&self, selector: &str) -> Vec<String> {
        let script = r"return [...document.querySelectorAll(arguments[0])].map((it) => it.textContent.replace(/\s+/g, ' ').trim())";
        serde_json::from_value(self.run(script, &[selector])).unwrap()
    }

    #[track_caller]
    pub(super) fn wait_until(&self, selector: &str, expected: &str, holds: impl Fn(&[String]) -> bool) {
        poll(|| match self.texts(selector) {
            texts if holds(&texts) => Ok(()),
            texts => Err(format!("{selector} is {texts:?}, not {expected}")),
        });
    }

    /// Waits until one of the elements contains a text.
    #[track_caller]
    pub(super) fn wait_for(&self, selector: &str, text: &str) {
        self.wait_until(selector, text, |texts| texts.iter().any(|it| it.contains(text)));
    }

    /// Waits until the elements are exactly these.
    #[track_caller]
    pub(super) fn wait_for_all(&self, selector: &str, expected: &[&str]) {
        self.wait_until(selector, &format!("{expected:?}"), |texts| texts == expected);
    }

    /// Replaces the value of a field.
    #[track_caller]
    pub(super) fn write(&self, field: &str, value: &str) {
        self.wait_for(field, "");
        let script = "const it = document.querySelector(arguments[0]); it.value = arguments[1];
                      ['input', 'change'].forEach((name) => it.dispatchEvent(new Event(name, { bubbles: true })))";
        self.run(script, &[field, value]);
    }

    /// Presses the first button whose text begins so. Dialogues are confirmed.
    #[track_caller]
    pub(super) fn press(&self, text: &str) {
        self.wait_until("button", text, |texts| texts.iter().any(|it| it.starts_with(text)));
        let script = "window.confirm = () => true; window.prompt = () => 'new disk';
                      [...document.querySelectorAll('button')].find((it) => it.textContent.startsWith(arguments[0])).click()";
        self.run(script, &[text]);
    }

    /// Presses keys of the keyboard.
    pub(super) fn type_keys(&self, keys: &str) {
        let press = |key: char| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        let actions: Vec<Value> = keys.chars().flat_map(press).collect();
        self.send(
            "actions",
            &json!({ "actions": [{ "type": "key", "id": "keyboard", "actions": actions }] }),
        );
    }

    pub(super) fn set_width(&self, width: u32) {
        let params = json!({ "width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false });
        self.send(
            "goog/cdp/execute",
            &json!({ "cmd": "Emulation.setDeviceMetricsOverride", "params": params }),
        );
    }

    /// Exceptions and violations of the content security policy, since the last call.
    pub(super) fn errors(&self) -> Vec<Value> {
        let log = self.send("se/log", &json!({ "type": "browser" }));
        log.as_array().unwrap().iter().filter(|line| line["source"] != "network").cloned().collect()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // `send` would panic on an error response, and a second panic aborts all tests.
            let post =
                |what, body| command(self.addr, "POST", &format!("/session/{}/{what}", self.session), &body);
            let text =
                post("execute/sync", json!({ "script": "return document.body.textContent", "args": [] }));
            eprintln!("---- the page ----\n{:.3000}", text.as_str().unwrap_or_default());
            eprintln!("{}", post("se/log", json!({ "type": "browser" })));
        }
        command(self.addr, "DELETE", &format!("/session/{}", self.session), &json!({}));
    }
}
