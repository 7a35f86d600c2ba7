use std::{collections::BTreeMap, time::Duration};
use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestError, RequestId, Token};

/// Counts hits of pages. Of the `size` members that run it, one owns each page and stores its count.
#[derive(Debug, Default)]
pub struct Hits {
    pub size: usize,
    pub calls: BTreeMap<Token, CallId>,
}

impl Actor for Hits {
    type Call = String; // a page was hit
    type CallReply = Option<u64>; // its hits so far; `None`: unknown, this one may have been counted

    fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, page: String) {
        let members = cx.members().ranked(page.as_bytes());
        let counters: Vec<_> = members.filter(|member| member.tags().get("app") == Some("hits")).collect();
        if counters.len() != self.size {
            return cx.reply(call, None); // a member that has just started knows only itself
        }
        self.calls.insert(cx.request(counters[0].name(), page, Duration::from_secs(2)), call);
    }

    fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, _from: &str, page: &Bytes) {
        let hits = 1 + cx.storage().get(&page[..]).and_then(number).unwrap_or(0);
        match cx.persist(page, hits.to_string()) {
            Ok(()) => cx.respond(id, hits.to_string()), // leaves when the count is on disk
            Err(error) => cx.reject(id, &error.to_string()),
        }
    }

    fn on_response(&mut self, cx: &mut Context<'_, Self>, request: Token, hits: Result<Bytes, RequestError>) {
        if let Some(call) = self.calls.remove(&request) {
            cx.reply(call, hits.ok().as_ref().and_then(number));
        }
    }
}

fn number(text: &Bytes) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}
