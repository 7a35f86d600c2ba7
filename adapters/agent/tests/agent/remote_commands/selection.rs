//! Which agent a command connects to, and with which token.

use serde_json::json;

use super::{Agent, Shell, TOKEN, with_acls};

#[test]
fn flags_override_variables_and_rpc_variables_override_http_variables() {
    let (alpha, beta) =
        (Agent::with_certificate(&json!({}), &[]), Agent::with_certificate(&json!({}), &["-node=beta"]));
    let shell = Shell::new(&[("SERF_RPC_ADDR", &alpha.rpc()), ("TIDINGS_HTTP_ADDR", &beta.http)]);
    assert!(shell.run("members").unwrap().starts_with("alpha"));
    assert!(shell.run("nodes").unwrap().starts_with("beta"));
    assert!(shell.run(&format!("members -http-addr={}", beta.http)).unwrap().starts_with("beta"));
    let both = format!("members -http-addr={} -rpc-addr={}", beta.http, alpha.rpc());
    assert!(shell.run(&both).unwrap_err().contains("cannot be combined"));
}

#[test]
fn a_token_works_over_rpc() {
    let agent = Agent::with_certificate(&with_acls(), &[]);
    let mut shell = Shell::new(&[("TIDINGS_RPC_ADDR", &agent.rpc())]);
    shell.run("members").unwrap_err();
    shell.run(&format!("members -token={TOKEN}")).unwrap();
    shell.variables.push(("TIDINGS_HTTP_TOKEN", TOKEN.to_owned()));
    shell.run("members").unwrap();
}

#[test]
fn a_warning_names_the_token_variable_that_overrides_a_token_file() {
    let agent = Agent::with_certificate(&with_acls(), &[]);
    let shell = Shell::new(&[
        ("CONSUL_HTTP_ADDR", &agent.http),
        ("CONSUL_HTTP_TOKEN", &TOKEN),
        ("CONSUL_HTTP_TOKEN_FILE", &"other.token"),
    ]);
    shell.write("other.token", "an-unknown-token");
    let stderr = |line: &str| {
        let output = shell.command(line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let warning =
        "Warning: both CONSUL_HTTP_TOKEN and CONSUL_HTTP_TOKEN_FILE are set; using CONSUL_HTTP_TOKEN.";
    for line in ["token self", "members", &format!("members -rpc-addr={}", agent.rpc())] {
        assert_eq!(stderr(line).matches(warning).count(), 1, "{line}");
    }
    assert_eq!(stderr(&format!("members -token={TOKEN}")), "");
}

#[test]
fn services_come_from_discoverd_unless_an_agent_is_given() {
    let (alpha, beta) =
        (Agent::with_certificate(&json!({}), &[]), Agent::with_certificate(&json!({}), &["-node=beta"]));
    for (agent, name) in [(&alpha, "web"), (&beta, "db")] {
        Shell::new(&[])
            .run(&format!("register -http-addr={} -name={name} -port=80 -tag=v1", agent.http))
            .unwrap();
    }
    for value in [alpha.http.to_string(), format!("tidings://{}", alpha.http)] {
        for variable in ["DISCOVERD", "TIDINGS_DISCOVERY"] {
            let mut shell = Shell::new(&[(variable, &value)]);
            assert_eq!(shell.run("services").unwrap(), "web  v1\n");
            assert!(shell.run("service -tag=v1 -wait=10s web").unwrap().contains(":80  passing"));
            assert!(shell.run("service -tag=v2 web").unwrap_err().contains("matches the filters"));
            assert!(shell.run("service db").unwrap_err().contains("not found"));
            assert_eq!(shell.run(&format!("services -http-addr={}", beta.http)).unwrap(), "db  v1\n");
            shell.variables.push(("CONSUL_HTTP_ADDR", beta.http.to_string()));
            assert_eq!(shell.run("services").unwrap(), "db  v1\n");
        }
    }
}
