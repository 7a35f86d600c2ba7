//! An agent as the library's code for locks knows it.

#[path = "../../../../../adapters/client/src/discovery/store/agent/elections.rs"]
mod elections;
mod hosts;
#[path = "../../../../../adapters/client/src/discovery/store/agent/semaphore.rs"]
mod semaphore;

use std::cell::{RefCell, RefMut};
use std::collections::HashSet;
use std::rc::Rc;

use http::Method;

pub(crate) use self::elections::Lock;
use self::hosts::Hosts;
pub(crate) use self::hosts::{Answer, Connection, Request};
use crate::discovery::error::Error;

pub(crate) struct Agent {
    hosts: Hosts,
    prefix: String,
    lock: Lock,
    /// The sessions whose turn has come.
    leading: RefCell<HashSet<String>>,
}

impl Agent {
    /// The lock below this prefix, which so many may hold at a time.
    pub(crate) fn new(connection: Rc<Connection>, prefix: &str, holders: usize) -> Agent {
        let lock = Lock { holders, session: "lock".to_owned() };
        Agent { hosts: Hosts(connection), prefix: prefix.to_owned(), lock, leading: RefCell::default() }
    }

    async fn put(&self, path: &str, body: String) -> Result<Answer, Error> {
        self.hosts.request(Method::PUT, path, body).await
    }

    /// All is in one data centre.
    fn there(&self, path: String) -> String {
        path
    }
}

fn locked(set: &RefCell<HashSet<String>>) -> RefMut<'_, HashSet<String>> {
    set.borrow_mut()
}

/// A text as a part of a path. Those that are used here need no escapes.
fn plain(text: &str) -> String {
    text.to_owned()
}

mod records {
    use std::time::Duration;

    /// A time as Go writes it.
    pub(super) fn written(time: Duration) -> String {
        format!("{}ms", time.as_millis())
    }
}
