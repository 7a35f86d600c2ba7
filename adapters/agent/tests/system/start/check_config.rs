//! The `start::check_config` tests that need other programs, root or long timers.

use super::host;
use crate::support::start::host::assert_has;

#[test]
fn addresses_are_checked_against_the_host() {
    let script = r#"
tidings agent -check-config; echo "alone: $?"
tidings agent -check-config -bind=127.0.0.1:x | sed 's/^/typo: /'
tidings agent -check-config -retry-join=127.0.0.2; echo "waits: $?"
tidings agent -check-config -bind=127.0.0.1 -datacenter=x -wan-bind=127.0.0.1 -wan-join=gateway.invalid
"#;
    let Some(output) = host::run(script) else { return };
    let unknown = "Warning: cannot resolve 'gateway.invalid' in wan_join yet";
    assert_has(&output, &["Cannot start: this host has no", "alone: 1", "will wait", "waits: 0", unknown]);
    assert_has(&output, &["typo: ==> Found 1 problem"]);
}

#[test]
fn root_checks_the_permissions_of_the_service_user() {
    let script = r#"
mkdir etc && mount --bind etc /etc && mkdir /etc/tidings
printf 'root:x:0:0::/:/bin/sh\ntidings:x:900:900::/:/bin/sh\nother:x:901:901::/:/bin/sh\n' > /etc/passwd
printf 'tidings:x:900:\nkeys:x:902:tidings\n' > /etc/group
echo 'keyring_file = "keyring"' > /etc/tidings/a.hcl
echo "[\"$(tidings keygen)\"]" > keyring; chmod 600 keyring
check() { echo "[$1]"; tidings agent -check-config -bind=127.0.0.1 -config-dir=/etc/tidings -data-dir=data; echo "status $?"; }
check 'no data directory'
mkdir data; chown 901 data; check 'another owner'
chown 900 data; check keyring
chgrp 902 keyring; chmod 660 keyring; check 'supplementary group'
touch data/lock; chmod 600 data/lock /etc/tidings/a.hcl; check 'left by root'
"#;
    let Some(output) = host::run(script) else { return };
    let case = |name: &str| output.split(&format!("[{name}]\n")).nth(1).unwrap().split("\n[").next().unwrap();
    let warning =
        |user: &str| format!("Warning: if the agent runs as user '{user}': stat keyring: permission");
    assert_has(case("no data directory"), &[&warning("tidings"), "status 0"]);
    assert_has(case("another owner"), &[&warning("other"), "status 0"]);
    assert_has(case("keyring"), &["==> As user 'tidings', which runs the agent: stat keyring", "status 1"]);
    assert_eq!(
        case("supplementary group"),
        "==> The configuration is valid\nNot checked: whether the ports will be free, and whether the addresses to join respond\nstatus 0"
    );
    assert_has(
        case("left by root"),
        &["open data/lock: permission denied", "a.hcl: permission denied", "status 1"],
    );
}
