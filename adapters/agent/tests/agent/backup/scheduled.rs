//! Scheduled backups of the kinds of store that the agent's simulation does not cover.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::helpers::set_key;
use crate::drop_in::site::Site;
use crate::support::wait::until;
use crate::support::{Agent, needs, own_ip};

/// Settings with which an agent keeps one fresh backup in `backups`.
pub(super) const SCHEDULE: &str = "backup_dir = \"backups\"\nbackup_interval = \"1s\"\nbackup_keep = 1\n";

/// Waits until the scheduled backups in this working directory have these numbers of keys, oldest first.
pub(super) fn await_scheduled(dir: &Path, expected: &[usize]) {
    let count_keys = |path: &PathBuf| {
        assert_eq!(fs::metadata(path).ok()?.permissions().mode() & 0o777, 0o600);
        Some(tidings_agent_store::backup::archive::read(&fs::read(path).ok()?).ok()?.0.key_count())
    };
    until("the backups are there", || {
        let mut paths = Vec::from_iter(
            fs::read_dir(dir.join("backups")).into_iter().flatten().map(|it| it.unwrap().path()),
        );
        paths.sort();
        paths.iter().map(count_keys).eq(expected.iter().copied().map(Some))
    });
}

#[test]
fn a_store_in_memory_starts_a_new_series_with_each_run() {
    let mut agent =
        Agent::named("alpha").dns().file("a.hcl", SCHEDULE).flags("-dev -config-file=a.hcl").build();
    for runs in 1..=2 {
        agent.start();
        set_key(&agent, "a", "1");
        agent.wait_for("Saved a backup", 3);
        await_scheduled(agent.dir(), &vec![1; runs]);
    }
}

#[test]
fn a_server_in_consul_mode_needs_no_token() {
    needs!(MANY_IPS);
    let (site, ip, token) = (Site::new(), own_ip(), "5a1d0000-1111-4222-8333-444455556666");
    site.write("overlay.hcl", SCHEDULE);
    site.write(
        "a.hcl",
        &format!(r#"acl {{ enabled = true default_policy = "deny" tokens {{ master = "{token}" }} }}"#),
    );
    let _agent = site.start(ip, "-server -bootstrap -config-file=a.hcl -consul-overlay=overlay.hcl");
    let put = site.shell(&format!("consul kv put -http-addr={ip} -token={token} a 1"));
    until("the key is written", || put.run().is_success());
    await_scheduled(site.dir(), &[1]);
}
