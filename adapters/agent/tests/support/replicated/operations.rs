//! Helpers of the `replicated::operations` tests that both programs use.

use std::fs;
use std::process::Command;

use crate::support::replicated::Cluster;
use crate::support::until;

pub(crate) const REPLICAS: [&str; 3] = ["a", "b", "c"];
pub(crate) const COMPARED: &str = "Data: equal on all voters";

impl Cluster {
    /// Starts a single store on `a`, and converts it. That is faster than a bootstrap.
    pub(crate) fn with_one_voter(flag: &str) -> Cluster {
        let mut cluster = Cluster::new(tempfile::tempdir().unwrap(), &[], "");
        cluster.start("a", &["-store"]);
        cluster.status_is(0, "is available on a");
        cluster.copy("a", "single");
        cluster.restart("a", &[flag]);
        cluster.status_is(2, "it has only 1 voter");
        cluster
    }

    pub(crate) fn grow(&mut self, names: &[&str], flag: &str) {
        names.iter().for_each(|name| self.start(name, &[flag]));
        self.healthy();
    }

    /// Replaces one directory with a copy of another.
    pub(crate) fn copy(&self, from: &str, to: &str) {
        let _ = fs::remove_dir_all(self.path().join(to));
        // A temporary file can disappear while it is copied.
        until("it is copied", || {
            let mut copy = Command::new("cp");
            copy.args(["-R", &format!("{from}/."), to]).current_dir(self.path()).status().unwrap().success()
        });
    }

    pub(crate) async fn put_keys(&self, prefix: &str, count: usize) {
        for number in 0..count {
            self.put(&format!("{prefix}/{number}"), "value").await;
        }
    }

    pub(crate) async fn count_keys(&self, prefix: &str) -> usize {
        let response = self.call(&self.client, "GET", &format!("/v1/kv/{prefix}/?keys"), "").await;
        if response.status == 404 { 0 } else { response.json().as_array().unwrap().len() }
    }

    /// Checks the number of keys while `name` leads.
    pub(crate) async fn assert_keys_on(&mut self, name: &str, prefix: &str, count: usize) {
        for _ in 0..10 {
            let leader = self.healthy();
            assert_eq!(self.count_keys(prefix).await, count, "{leader} leads");
            if leader == name {
                return;
            }
            // With the third voter down, the leader can hand over only to `name`.
            let mut names = self.replicas.iter().map(|it| it.0.clone());
            let third = names.find(|it| it != name && *it != leader).unwrap();
            self.agent(&third).stop("TERM");
            self.restart(&leader, &["-store=3"]);
            self.agent(&third).come_back();
        }
        panic!("{name} has never become the leader");
    }

    pub(crate) fn diverged_copies(&self, name: &str) -> usize {
        let dirs = fs::read_dir(self.path().join(name).join("set-aside")).into_iter().flatten().flatten();
        dirs.filter(|dir| dir.file_name().to_string_lossy().ends_with("-diverged")).count()
    }
}
