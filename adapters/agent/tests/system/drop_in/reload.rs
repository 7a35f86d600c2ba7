//! The `drop_in::reload` tests that need other programs, root or long timers.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use crate::support::drop_in::listeners::Site;
use crate::support::drop_in::reload::mutual_tls;
use crate::support::is_here;

#[test]
fn the_log_names_an_unsupported_client_certificate() {
    if !is_here("curl", "--version", "curl") || !is_here("openssl", "version", "openssl") {
        return;
    }
    let site = Site::start(&mutual_tls("client-ca.crt"));
    let run =
        |line: &str| Command::new("sh").args(["-ec", line]).current_dir(site.dir.path()).output().unwrap();
    let made = run(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-521 -nodes -subj /CN=a -keyout a.key -out a.crt",
    );
    assert!(made.status.success(), "{made:?}");
    site.reload(&mutual_tls("a.crt")).unwrap();
    let url = format!("https://{}/v1/agent/self", site.agent.shown::<SocketAddr>("HTTPS addr"));
    for _ in 0..2 {
        assert!(
            !run(&format!("curl --noproxy '*' --cacert server.crt --cert a.crt --key a.key {url}"))
                .status
                .success()
        );
    }
    site.agent.wait_for("has a P-521 key", 2);

    let (version_1, key) = crate::support::doctor::settings::version_1_certificate();
    fs::write(site.dir.path().join("a.pem"), version_1 + &key).unwrap();
    run(&format!("curl --noproxy '*' --cacert server.crt --cert a.pem {url}"));
    site.agent.wait_for("has X.509 version 1", 1);
}
