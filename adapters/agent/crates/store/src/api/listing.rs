//! Encodes entries as a JSON list. A long list is encoded while the client reads it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::StatusCode;
use tidings_agent_access::Caller;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_web::chunks::Chunks;
use tidings_agent_web::response::{Body, JSON, Response, WRITABLE};
use tidings_client::consul::KvEntry;
use tidings_core::store::{Entry, RESERVED};

use super::authorize::Visible;
use super::call::Call;
use super::slow_readers::Reader;
use crate::reads::{Entries, is_large, take_bytes};

pub(super) enum Form {
    Entries,
    /// Binary keys are also given in base64.
    Page,
    /// The results of a transaction.
    Results,
    /// The keys, each cut after the first separator that follows the prefix.
    Names {
        prefix_len: usize,
        separator: String,
    },
}

pub(super) struct Listing {
    form: Form,
    caller: Caller,
    visible: Visible,
    /// Set once anything is listed. For [`Form::Names`], it is the last name.
    last: Option<Bytes>,
    out: Vec<u8>,
    end: Bytes,
}

impl Listing {
    pub(super) fn new(caller: &Caller, visible: Visible, form: Form) -> Listing {
        Listing { form, caller: caller.clone(), visible, last: None, out: b"[".to_vec(), end: "]".into() }
    }

    /// Makes it fill the first empty list in this JSON.
    pub(super) fn inside(self, json: Bytes) -> Listing {
        let at = json.windows(2).position(|pair| pair == b"[]").expect("it has an empty list");
        Listing { out: json[..=at].to_vec(), end: json.slice(at + 1..), ..self }
    }

    fn add(&mut self, entry: &Entry) {
        if !is_shown(entry) || !self.visible.includes(&self.caller, entry) {
            return;
        }
        let mut name = Bytes::new();
        if let Form::Names { prefix_len, separator } = &self.form {
            let cut = cut(&entry.key, *prefix_len, separator.as_bytes());
            if self.last.as_deref() == Some(cut) {
                return;
            }
            name = entry.key.slice_ref(cut);
        }
        let out = &mut self.out;
        out.extend(self.last.is_some().then_some(b','));
        match self.form {
            Form::Names { .. } => serde_json::to_writer(out, &String::from_utf8_lossy(&name)),
            Form::Page if str::from_utf8(&entry.key).is_err() => serde_json::to_writer(
                out,
                &KvEntry { key_base64: Some(STANDARD.encode(&entry.key)), ..entry_json(entry) },
            ),
            Form::Entries | Form::Page => serde_json::to_writer(out, &entry_json(entry)),
            Form::Results => serde_json::to_writer(out, &result_json(entry)),
        }
        .expect(WRITABLE);
        self.last = Some(name);
    }

    fn finish(mut self) -> Vec<u8> {
        self.out.extend_from_slice(&self.end);
        self.out
    }

    /// All parts must come from one state of the store. A short result has a complete body, however much was skipped.
    pub(super) async fn respond(mut self, call: &Call<'_>, parts: Vec<Entries>) -> Response {
        if !is_large(parts.iter().flat_map(Entries::iter)) {
            parts.iter().flat_map(Entries::iter).for_each(|entry| self.add(entry));
            return Response::written(self.finish().into());
        }
        let mut reader = Reader::new(call);
        let chunks = Chunks::spawn(async move |sink| {
            let snapshot = parts.iter().find_map(Entries::snapshot);
            for part in &parts {
                let mut rest = part.iter().peekable();
                while rest.peek().is_some() {
                    bulk::step(|| take_bytes(&mut rest, bulk::BYTES).for_each(|entry| self.add(entry))).await;
                    reader.send(&sink, snapshot, std::mem::take(&mut self.out)).await?;
                }
            }
            bulk::discard(parts);
            sink.send(self.finish().into()).await
        });
        Response::new(StatusCode::OK, Body::Chunked(JSON, Box::new(chunks))).buffered(bulk::BYTES).await
    }
}

fn cut<'a>(key: &'a [u8], prefix_len: usize, separator: &[u8]) -> &'a [u8] {
    if separator.is_empty() {
        return key;
    }
    let found = key[prefix_len..].windows(separator.len()).position(|part| part == separator);
    found.map_or(key, |at| &key[..prefix_len + at + separator.len()])
}

pub(super) fn result_json(entry: &Entry) -> serde_json::Value {
    serde_json::json!({ "KV": entry_json(entry) })
}

/// An entry as the API shows it.
fn entry_json(entry: &Entry) -> KvEntry {
    KvEntry {
        lock_index: entry.lock_index,
        key: String::from_utf8_lossy(&entry.key).into_owned(),
        key_base64: None,
        flags: entry.flags,
        value: (!entry.value.is_empty()).then(|| STANDARD.encode(&entry.value)),
        session: entry.session.map(|session| session.to_string()),
        create_index: entry.create_index,
        modify_index: entry.modify_index,
    }
}

/// Whether an entry is a client's, and not one in which agents keep their own data.
pub(super) fn is_shown(entry: &Entry) -> bool {
    !entry.key.starts_with(RESERVED)
}
