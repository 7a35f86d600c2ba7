//! Docker checks: script checks that run inside a container, through the Docker Engine API.

use std::collections::BTreeMap;
use std::time::Duration;

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tidings_agent_runtime::util::output::OutputTail;
use tidings_core::registry::check::{CheckSpec, Probe};
use tidings_core::registry::service::Text;
use tidings_net::http::{Client, HttpError, Reply};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::outcome::Outcome;
use super::script::{exited, timed_out};

const DEFAULT_HOST: &str = "unix:///var/run/docker.sock";
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// A program's output can end before Docker has its exit code.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// If a check's next probe is this late, the check has been removed.
const FORGET_AFTER: Duration = Duration::from_secs(600);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("{1} ({0})")]
    Rejected(StatusCode, String),
    #[error(
        "the previous run has not ended, and Docker cannot stop it. Kill its process, or restart the container"
    )]
    StillRunning,
    #[error("invalid response: {0}")]
    Invalid(#[from] serde_json::Error),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Created {
    id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct State {
    running: bool,
    exit_code: Option<i32>,
}

/// The execs that may have outlived their probes, by check ID. Docker cannot kill an exec, so a check waits for its
/// previous one instead of filling the container with hung processes.
#[derive(Default)]
pub(super) struct Execs(Mutex<BTreeMap<Text, Unfinished>>);

struct Unfinished {
    /// The exec's path in the API.
    path: String,
    probe: Probe,
    last_probed: Instant,
}

impl Unfinished {
    fn is_abandoned(&self) -> bool {
        matches!(self.probe, Probe::Run { interval, .. } if self.last_probed.elapsed().saturating_sub(interval) > FORGET_AFTER)
    }
}

impl Execs {
    async fn probe(
        &self,
        client: &Client,
        spec: &CheckSpec,
        container: &str,
        args: &[String],
        timeout: Duration,
    ) -> Outcome {
        let previous = self.0.lock().await.remove(&spec.id);
        let mut unfinished = previous.filter(|it| it.probe == spec.probe).map(|it| it.path);
        let running = run(client, container, args, timeout, spec.output_max, &mut unfinished);
        let outcome = match tokio::time::timeout(timeout, running).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(error)) => Outcome::critical(format!("exec failed for container {container}: {error}")),
            Err(_) => timed_out(timeout),
        };
        if let Some(path) = unfinished {
            let mut all = self.0.lock().await;
            all.retain(|_, it| !it.is_abandoned());
            all.insert(
                spec.id.clone(),
                Unfinished { path, probe: spec.probe.clone(), last_probed: Instant::now() },
            );
        }
        outcome
    }
}

pub(super) async fn probe(
    execs: &Execs,
    spec: &CheckSpec,
    container: &str,
    args: &[String],
    timeout: Duration,
) -> Outcome {
    let host = std::env::var("DOCKER_HOST").ok().filter(|it| !it.is_empty());
    let host = host.as_deref().unwrap_or(DEFAULT_HOST);
    let Some(addr) = host.strip_prefix("tcp://").or(host.starts_with("unix://").then_some(host)) else {
        return Outcome::critical("DOCKER_HOST must start with unix:// or tcp://");
    };
    let client = Client::new(addr, None, RESPONSE_BYTES_MAX)
        .with_header(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    execs.probe(&client, spec, container, args, timeout).await
}

fn decode<T: DeserializeOwned>(reply: &Reply) -> Result<T, Error> {
    if !reply.status.is_success() {
        return Err(Error::Rejected(
            reply.status,
            String::from_utf8_lossy(reply.body.trim_ascii()).into_owned(),
        ));
    }
    Ok(serde_json::from_slice(&reply.body)?)
}

async fn inspect(client: &Client, path: &str, timeout: Duration) -> Result<State, Error> {
    decode(&client.send(Method::GET, &format!("{path}/json"), "", timeout).await?)
}

/// `unfinished` holds the path of the check's exec for as long as that may be running.
async fn run(
    client: &Client,
    container: &str,
    args: &[String],
    timeout: Duration,
    output_max: usize,
    unfinished: &mut Option<String>,
) -> Result<Outcome, Error> {
    if let Some(path) = unfinished {
        match inspect(client, path, timeout).await {
            Ok(State { running: true, .. }) => return Err(Error::StillRunning),
            // Docker forgets an exec when its container stops.
            Ok(_) | Err(Error::Rejected(StatusCode::NOT_FOUND, _)) => *unfinished = None,
            Err(error) => return Err(error),
        }
    }
    let path = format!("/containers/{}/exec", utf8_percent_encode(container, NON_ALPHANUMERIC));
    let exec = json!({"AttachStdout": true, "AttachStderr": true, "Cmd": args}).to_string();
    let Created { id } = decode(&client.send(Method::POST, &path, exec, timeout).await?)?;
    let path = format!("/exec/{}", utf8_percent_encode(&id, NON_ALPHANUMERIC));
    *unfinished = Some(path.clone());

    // In this request, `Tty` only asks for the output without framing.
    let mut stream =
        client.stream(Method::POST, &format!("{path}/start"), r#"{"Tty":true}"#, timeout).await?;
    let mut output = OutputTail::new(output_max);
    // Docker sometimes resets the connection after the output. The exit code decides anyway.
    while let Ok(Some(chunk)) = stream.chunk().await {
        output.push(&chunk);
    }
    if !stream.status().is_success() {
        return Err(Error::Rejected(stream.status(), String::from_utf8_lossy(&output.bytes).into_owned()));
    }
    loop {
        let state = inspect(client, &path, timeout).await?;
        if !state.running {
            *unfinished = None;
            return Ok(exited(state.exit_code, &output));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use tidings_core::registry::check::Health;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn only_a_program_that_has_exited_with_zero_passes() {
        for (started, code, expected) in [
            (200, "0", Some(Health::Passing)),
            (200, "1", Some(Health::Warning)),
            (200, "126", Some(Health::Critical)),
            (200, "null", Some(Health::Critical)),
            (409, "0", None),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let client = Client::new(listener.local_addr().unwrap().to_string(), None, 1000);
            let daemon = tokio::spawn(async move {
                for (request, status, body) in [
                    ("POST /containers/a%2Fb/exec ", 201, r#"{"Id":"e1"}"#),
                    ("POST /exec/e1/start ", started, "output"),
                    ("GET /exec/e1/json ", 200, r#"{"Running":true,"ExitCode":0}"#),
                    ("GET /exec/e1/json ", 200, &format!(r#"{{"Running":false,"ExitCode":{code}}}"#)),
                ] {
                    let (mut stream, mut line) = (listener.accept().await.unwrap().0, vec![0; request.len()]);
                    stream.read_exact(&mut line).await.unwrap();
                    assert_eq!(line, request.as_bytes());
                    stream.write_all(format!("HTTP/1.1 {status} -\r\n\r\n{body}").as_bytes()).await.unwrap();
                    stream.shutdown().await.unwrap();
                    stream.read_to_end(&mut line).await.unwrap();
                }
            });
            let outcome =
                run(&client, "a/b", &["true".to_owned()], Duration::from_secs(30), 100, &mut None).await;
            assert_eq!(outcome.ok(), expected.map(|health| Outcome::new(health, "output")), "{code}");
            daemon.abort();
        }
    }

    #[tokio::test]
    async fn a_hung_exec_is_not_repeated_and_a_broken_connection_is_no_failure() {
        const CREATED: (&str, &str) = ("POST /containers/", "201 -\r\n\r\n{\"Id\":\"e\"}");
        const RUNNING: (&str, &str) = ("GET /exec/e/json", "200 -\r\n\r\n{\"Running\":true}");
        const EXITED: (&str, &str) = ("GET /exec/e/json", "200 -\r\n\r\n{\"Running\":false,\"ExitCode\":0}");
        const FORGOTTEN: (&str, &str) = ("GET /exec/e/json", "404 -\r\n\r\n");
        const HANGS: (&str, &str) = ("POST /exec/e/start", "200 -\r\n\r\n");
        const BREAKS: (&str, &str) = ("POST /exec/e/start", "200 -\r\ncontent-length: 99\r\n\r\noutput");
        for end in [EXITED, FORGOTTEN] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let client = Client::new(listener.local_addr().unwrap().to_string(), None, 1000);
            tokio::spawn(async move {
                let mut open = Vec::new();
                for step @ (request, response) in
                    [CREATED, HANGS, RUNNING, RUNNING, end, CREATED, BREAKS, EXITED]
                {
                    let (mut stream, mut line) = (listener.accept().await.unwrap().0, vec![0; request.len()]);
                    stream.read_exact(&mut line).await.unwrap();
                    assert_eq!(line, request.as_bytes());
                    stream.write_all(format!("HTTP/1.1 {response}").as_bytes()).await.unwrap();
                    if step != HANGS {
                        stream.shutdown().await.unwrap();
                    }
                    open.push(stream);
                }
                std::future::pending::<()>().await;
            });
            let (execs, spec) = (Execs::default(), CheckSpec { output_max: 100, ..CheckSpec::default() });
            for (secs, status, output) in [
                (2, Health::Critical, "Timed out"),
                (30, Health::Critical, "has not ended"),
                (30, Health::Critical, "has not ended"),
                (30, Health::Passing, "output"),
            ] {
                let outcome = execs.probe(&client, &spec, "c", &[], Duration::from_secs(secs)).await;
                assert!(outcome.status == status && outcome.output.contains(output), "{outcome:?}");
            }
        }
    }
}
