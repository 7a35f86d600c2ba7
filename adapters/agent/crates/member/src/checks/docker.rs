//! Docker checks: script checks that run inside a container, through the Docker Engine API.

use std::time::Duration;

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tidings_agent_runtime::util::output::OutputTail;
use tidings_net::http::{Client, HttpError, Reply};

use super::outcome::Outcome;
use super::script::{exited, timed_out};

const DEFAULT_HOST: &str = "unix:///var/run/docker.sock";
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// A program's output can end before Docker has its exit code.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("{1} ({0})")]
    Rejected(StatusCode, String),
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

pub(super) async fn probe(container: &str, args: &[String], timeout: Duration, output_max: usize) -> Outcome {
    let host = std::env::var("DOCKER_HOST").ok().filter(|it| !it.is_empty());
    let host = host.as_deref().unwrap_or(DEFAULT_HOST);
    let Some(addr) = host.strip_prefix("tcp://").or(host.starts_with("unix://").then_some(host)) else {
        return Outcome::critical("DOCKER_HOST must start with unix:// or tcp://");
    };
    let client = Client::new(addr, None, RESPONSE_BYTES_MAX)
        .with_header(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    match tokio::time::timeout(timeout, run(&client, container, args, timeout, output_max)).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(error)) => Outcome::critical(format!("exec failed for container {container}: {error}")),
        Err(_) => timed_out(timeout),
    }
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

async fn run(
    client: &Client,
    container: &str,
    args: &[String],
    timeout: Duration,
    output_max: usize,
) -> Result<Outcome, Error> {
    let path = format!("/containers/{}/exec", utf8_percent_encode(container, NON_ALPHANUMERIC));
    let exec = json!({"AttachStdout": true, "AttachStderr": true, "Cmd": args}).to_string();
    let Created { id } = decode(&client.send(Method::POST, &path, exec, timeout).await?)?;
    let path = format!("/exec/{}", utf8_percent_encode(&id, NON_ALPHANUMERIC));

    // In this request, `Tty` only asks for the output without framing.
    let mut stream =
        client.stream(Method::POST, &format!("{path}/start"), r#"{"Tty":true}"#, timeout).await?;
    let mut output = OutputTail::new(output_max);
    while let Some(chunk) = stream.chunk().await? {
        output.push(&chunk);
    }
    if !stream.status().is_success() {
        return Err(Error::Rejected(stream.status(), String::from_utf8_lossy(&output.bytes).into_owned()));
    }
    loop {
        let state: State = decode(&client.send(Method::GET, &format!("{path}/json"), "", timeout).await?)?;
        if !state.running {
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
            let outcome = run(&client, "a/b", &["true".to_owned()], Duration::from_secs(30), 100).await;
            assert_eq!(outcome.ok(), expected.map(|health| Outcome::new(health, "output")), "{code}");
            daemon.abort();
        }
    }
}
