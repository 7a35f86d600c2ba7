//! Connects hosts to their agents.
//!
//! A gateway's process has two nodes, and therefore two simulated hosts, but only one state. So the agents are stored
//! outside the world, and the riders only forward what their nodes report.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use tidings_core::requests::{RequestEvent, RequestId};
use tidings_core::{CommandError, Event, Member, MemberEventKind, Node, Reply, Time, Token};

use crate::net::HostId;
use crate::rider::{Rider, RiderInput, RiderOutput};

/// What an agent learns from one of its nodes.
#[derive(Debug)]
pub(super) enum Notice {
    /// The node had an input: its members or records may have changed.
    Input,
    /// The agent's deadline was reached.
    Timeout,
    Reply(Token, Result<Reply, CommandError>),
    Request(RequestId, RequestEvent),
    /// The node has declared these members failed.
    Failed(Vec<Member>),
}

/// The notices of all hosts, in the order in which they occurred.
pub(super) type Notices = Rc<RefCell<VecDeque<(HostId, Notice)>>>;

#[derive(Debug)]
pub(super) struct Mailbox {
    host: HostId,
    notices: Notices,
    /// The agent's commands. The world collects them at the rider's next input.
    pub(super) outputs: VecDeque<RiderOutput>,
    pub(super) deadline: Option<Time>,
}

impl Mailbox {
    pub(super) const fn new(host: HostId, notices: Notices) -> Mailbox {
        Mailbox { host, notices, outputs: VecDeque::new(), deadline: None }
    }
}

impl Rider for Mailbox {
    fn handle_input(&mut self, _: Time, _: &Node, input: RiderInput<'_>) {
        let notice = match input {
            RiderInput::Timeout => {
                self.deadline = None;
                Notice::Timeout
            }
            RiderInput::Reply { token, result } => Notice::Reply(token, result.clone()),
            RiderInput::Request { id, news } => Notice::Request(id, news.clone()),
            RiderInput::Event(Event::Members(event)) if event.kind == MemberEventKind::Failed => {
                Notice::Failed(event.members.to_vec())
            }
            _ => return,
        };
        self.notices.borrow_mut().push_back((self.host, notice));
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        self.outputs.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.deadline
    }
}
