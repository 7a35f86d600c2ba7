use std::{collections::BTreeMap, time::Duration};
use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestError, RequestId, Token};
use tidings_core::{Member, Status, View};

/// Counts page hits. Of the `size` members that run it, one owns each page and stores its count.
///
/// Counts are never copied, so a member that leaves or is removed takes its counts with it. When a
/// replacement moves a page, the new owner counts only the hits that it has received itself.
#[derive(Debug, Default)]
pub struct Hits {
    pub size: usize,
    pub calls: BTreeMap<Token, CallId>,
}

impl Hits {
    /// Returns `None` while this member is still joining, or a replacement is only half done.
    fn owner<'a>(&self, view: &'a View, page: &[u8]) -> Option<&'a str> {
        let is_counter = |member: &Member| member.tags().get("app") == Some("hits");
        let known = view.iter().filter(|it| it.status() != Status::Left && is_counter(it)).count();
        view.owner(page, is_counter).filter(|_| known == self.size).map(Member::name)
    }
}

impl Actor for Hits {
    type Call = String; // a page was hit
    type CallReply = Option<u64>; // its hits so far; `None`: unknown, this one may have been counted

    fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, page: String) {
        let Some(owner) = self.owner(cx.members(), page.as_bytes()) else { return cx.reply(call, None) };
        self.calls.insert(cx.request(owner, page, Duration::from_secs(2)), call);
    }

    fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, _from: &str, page: &Bytes) {
        if self.owner(cx.members(), page) != Some(cx.name()) {
            return cx.reject(id, "this member does not own the page");
        }
        let hits = 1 + cx.storage().get(&page[..]).and_then(number).unwrap_or(0);
        match cx.persist(page, hits.to_string()) {
            Ok(()) => cx.respond(id, hits.to_string()), // sent once the count is on disk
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
