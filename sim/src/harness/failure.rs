//! Failure reports of tests.

use std::any::Any;
use std::fmt::Write as _;

use tidings_core::Time;

use super::cluster::Cluster;
use super::seeds::replay;
use crate::rider::Rider;
use crate::world::World;

/// The message of a panic.
pub(crate) fn panic_text(panicked: &dyn Any) -> &str {
    let text = panicked.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panicked.downcast_ref::<&str>().copied()).unwrap_or("(no panic message)")
}

impl<R: Rider> Cluster<R> {
    /// A report with everything needed to reproduce a failure.
    pub(crate) fn failure(&self, what: &str, at: Time, members: &[String]) -> String {
        let members = if members.is_empty() { "all".to_owned() } else { members.join(", ") };
        let (script, left_out) = self.script();
        let timeline =
            self.world.timeline.as_ref().map(|timeline| timeline.failure_report()).unwrap_or_default();
        let mut text = format!(
            "{what}\n  seed     {}\n  at       {at} of virtual time\n  members  {members}\n  replay   {}\n\
             each member's view (A alive, s suspect, F failed, l leaving, L left, . unknown):\n{}{timeline}\
             the test as a script, to run with `tidings-sim run FILE --seed {0}`:\n{}",
            self.seed(),
            replay(self.seed()),
            self.picture(),
            script.to_text(),
        );
        for missing in left_out {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "# not captured in this script: {missing}");
        }
        if World::<R>::has_riders() {
            let _ = writeln!(
                text,
                "# to run this script with your riders or actors, call script.start_with({}, |plan| ..)",
                self.seed()
            );
        }
        text
    }

    /// Like [`failure`](Self::failure), using the current time and the members that disagree.
    pub(crate) fn failure_now(&self, what: &str) -> String {
        match self.agreement() {
            Ok(()) => self.failure(&format!("{what}; all hosts agree"), self.now(), &[]),
            Err(wrong) if wrong.at.is_empty() => self.failure(&format!("{what}; {wrong}"), self.now(), &[]),
            Err(wrong) => {
                let members = [wrong.at.clone(), wrong.about.clone()];
                self.failure(&format!("{what}; {wrong}"), self.now(), &members)
            }
        }
    }
}
