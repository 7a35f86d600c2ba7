//! Response bodies: complete, in chunks, or streamed line by line like the log.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use chrono::{SecondsFormat, Utc};
use http_body_util::Full;
use hyper::body::{Body, Frame, SizeHint};
use tidings_agent_runtime::log::{Level, Line};
use tokio::sync::mpsc;

use super::admission::UnderWay;
use super::chunks::{Chunks, CutOff};

/// A response body. The request counts as in flight until it is dropped.
pub(super) struct Outgoing {
    payload: Payload,
    _under_way: Option<UnderWay>,
}

impl Outgoing {
    pub(super) const fn new(payload: Payload, under_way: Option<UnderWay>) -> Self {
        Outgoing { payload, _under_way: under_way }
    }
}

#[derive(Debug)]
pub(super) enum Payload {
    Complete(Full<Bytes>),
    /// After an error, the server closes the connection without sending the last chunk.
    Chunked(Box<Chunks>),
    Lines(mpsc::Receiver<Bytes>),
    Log {
        lines: mpsc::Receiver<Line>,
        json: bool,
    },
}

impl Body for Outgoing {
    type Data = Bytes;
    type Error = CutOff;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, CutOff>>> {
        match &mut self.get_mut().payload {
            Payload::Complete(complete) => Pin::new(complete).poll_frame(cx).map_err(|never| match never {}),
            Payload::Chunked(chunks) => chunks.poll_next(cx).map(Result::transpose).map_ok(Frame::data),
            Payload::Lines(lines) => lines.poll_recv(cx).map(|line| line.map(|line| Ok(Frame::data(line)))),
            Payload::Log { lines, json } => {
                let json = *json;
                lines.poll_recv(cx).map(|line| line.map(|line| Ok(Frame::data(render(&line, json).into()))))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.payload {
            Payload::Complete(complete) => complete.is_end_stream(),
            Payload::Chunked(_) | Payload::Lines(_) | Payload::Log { .. } => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.payload {
            Payload::Complete(complete) => complete.size_hint(),
            Payload::Chunked(_) | Payload::Lines(_) | Payload::Log { .. } => SizeHint::default(),
        }
    }
}

/// A line as the API shows it.
fn render(line: &Line, as_json: bool) -> String {
    // The subscription has already rendered the line as JSON.
    if as_json {
        return format!("{}\n", line.text);
    }
    // `YYYY/MM/DD HH:MM:SS [LEVEL] source: text`
    let text = line.text.split_once("] ").map_or(&*line.text, |(_, text)| text);
    let time = Utc::now().to_rfc3339_opts(SecondsFormat::Millis, true);
    let level = format!("[{}]", word(line.level));
    format!("{time} {level:<7} {text}\n")
}

const fn word(level: Level) -> &'static str {
    match level {
        Level::Err => "ERROR",
        other => other.as_str(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_the_format_of_consul() {
        let line = |level| Line { level, text: "2026/11/21 00:26:34 [WARN] serf: a: b".into() };
        let text = render(&line(Level::Warn), false);
        assert!(text.ends_with("Z [WARN]  serf: a: b\n"), "{text}");
        assert!(render(&line(Level::Err), false).contains("Z [ERROR] serf"));
    }
}
