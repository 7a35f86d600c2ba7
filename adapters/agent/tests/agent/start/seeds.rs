//! Seeds from SRV records and from commands, including the cloud recipes in `docs/cloud.md`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::support::web::{put, request};
use crate::support::{Process, own_addr};

const RUNNING: &str = "Log data will now stream";
const JOINED: &str = "Join completed. Synced with 1 initial agents";

/// Runs the program in `dir`, whose files take precedence over the programs on the `PATH`.
fn tidings(dir: &Path, words: &[&str]) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    command.env("PATH", format!("{}:/usr/bin:/bin", dir.display()));
    Process::spawn_with_stderr(command.args(words).current_dir(dir))
}

fn agent(dir: &Path, name: &str, flags: &[&str]) -> Process {
    let rpc = format!("-rpc-addr={}", own_addr());
    let fixed = ["agent", "-bind=127.0.0.1:0", &rpc, "-profile=local", "-retry-interval=1s"];
    tidings(dir, &[&fixed, &[&*format!("-node={name}")][..], flags].concat())
}

/// Starts an agent, and returns it with its gossip address.
fn seed(dir: &Path) -> (Process, String) {
    let addr = own_addr().to_string();
    let process = agent(dir, "seed", &[&format!("-bind={addr}")]);
    process.wait_for(RUNNING, 1);
    (process, addr)
}

#[test]
fn a_command_runs_again_on_each_retry_and_is_never_shown() {
    let dir = tempfile::tempdir().unwrap();
    let joiner = agent(dir.path(), "a", &["-http-addr=127.0.0.1:0", "-retry-join=exec=KEY=S3CRET cat seeds"]);
    joiner.wait_for("Failed to resolve exec=retry_join#1: the command failed (exit status: 1)", 1);
    joiner.wait_for("Error output of exec=retry_join#1: cat: seeds", 1);
    let http = joiner.shown("HTTP addr");
    assert_eq!(request(http, "GET", "/v1/status/ready", "").status, 503);
    fs::write(dir.path().join("seeds"), "").unwrap();
    joiner.wait_for("the command printed no addresses", 1);
    let doctor =
        tidings(dir.path(), &["doctor", &format!("-rpc-addr={}", joiner.shown::<String>("RPC addr"))]);
    let (_, findings) = doctor.end();
    assert!(findings.contains("exec=retry_join#1"), "{findings}");

    let (_seed, addr) = seed(dir.path());
    fs::write(dir.path().join("seeds"), format!("{}\t{addr}\r\n", own_addr())).unwrap();
    joiner.wait_for(JOINED, 1);
    for text in [joiner.printed(), findings, request(http, "GET", "/v1/agent/self", "").text()] {
        assert!(!text.contains("S3CRET"), "{text}");
    }
}

#[test]
fn the_error_of_a_command_in_a_pipeline_is_logged() {
    let dir = tempfile::tempdir().unwrap();
    let (status, printed) = agent(dir.path(), "a", &["-join=exec=cat seeds | sort"]).end();
    assert!(
        status == Some(1) && printed.contains("[WARN] agent: Error output of exec=start_join#1"),
        "{printed}"
    );
}

#[test]
fn a_command_may_take_longer_than_a_dns_lookup() {
    let dir = tempfile::tempdir().unwrap();
    let (_seed, addr) = seed(dir.path());
    // The local profile gives a DNS lookup one second.
    agent(dir.path(), "a", &[&format!("-join=exec=sleep 2; echo {addr}")]).wait_for(JOINED, 1);
}

#[test]
fn a_failing_command_ends_an_agent_that_must_join() {
    let dir = tempfile::tempdir().unwrap();
    for flags in [&["-join=exec=yes"][..], &["-retry-join=exec=yes", "-retry-max=1"]] {
        let (status, printed) = agent(dir.path(), "a", flags).end();
        assert!(status == Some(1) && printed.contains("printed more than 64 KiB"), "{printed}");
    }
}

#[test]
fn gateways_find_each_other_with_a_command() {
    let dir = tempfile::tempdir().unwrap();
    let wan = own_addr();
    let _paris = agent(dir.path(), "p", &["-datacenter=paris", &format!("-wan-bind={wan}")]);
    let flags = [format!("-wan-bind={}", own_addr()), format!("-wan-join=exec=sleep 2; echo {wan}")];
    let tokyo = agent(dir.path(), "t", &["-datacenter=tokyo", &flags[0], &flags[1]]);
    let rpc = format!("-rpc-addr={}", tokyo.shown::<String>("RPC addr"));
    crate::support::until("the gateways have joined", || {
        tidings(dir.path(), &["members", "-wan", &rpc]).end().1.contains("p.paris")
    });
}

#[tokio::test]
async fn clients_cannot_run_commands() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["-http-addr=127.0.0.1:0", "-enable-script-checks", "-join=exec=echo >> runs; cat seeds"];
    let (_seed, addr) = seed(dir.path());
    fs::write(dir.path().join("seeds"), addr).unwrap();
    let joiner = agent(dir.path(), "a", &flags);
    let (http, rpc) = (joiner.shown("HTTP addr"), joiner.shown::<String>("RPC addr"));
    let client = tidings_client::Client::connect(&rpc, None).await.unwrap();
    for address in ["exec=>ran", "exec=start_join#1"] {
        let encoded = address.replace('>', "%3E").replace('#', "%23");
        for error in [
            client.join(vec![address.to_owned()], false).await.unwrap_err().to_string(),
            put(http, &format!("/v1/agent/join/{encoded}"), "").await.text(),
            tidings(dir.path(), &["join", &format!("-rpc-addr={rpc}"), address]).end().1,
        ] {
            assert!(
                error.contains("allowed only in the agent's configuration and flags"),
                "{address}: {error}"
            );
        }
    }
    let (status, printed) = agent(dir.path(), "b", &["-check-config", "-join=exec=>ran"]).end();
    assert_eq!(status, Some(0), "{printed}");
    assert!(!dir.path().join("ran").exists());
    assert_eq!(fs::read_to_string(dir.path().join("runs")).unwrap(), "\n");
}

/// Each recipe is valid HCL, and its shell command reaches the cloud's CLI. Stand-ins print what each CLI would.
#[test]
fn the_cloud_recipes_join_a_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let (_seed, addr) = seed(dir.path());
    let closed = own_addr();
    for (program, separator) in [("aws", "\\t"), ("gcloud", "\\n"), ("az", "\\n")] {
        let path = dir.path().join(program);
        fs::write(&path, format!("#!/bin/sh\nprintf '{closed}{separator}{addr}\\n'\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let blocks = include_str!("../../../docs/cloud.md").split("```hcl\n").skip(1);
    let recipes: Vec<_> = blocks
        .map(|rest| rest.split_once("```").unwrap().0)
        .filter(|block| block.contains("exec="))
        .collect();
    assert_eq!(recipes.len(), 6);
    for (number, recipe) in recipes.into_iter().enumerate() {
        fs::write(dir.path().join("recipe.hcl"), recipe).unwrap();
        agent(dir.path(), &format!("n{number}"), &["-config-file=recipe.hcl"]).wait_for(JOINED, 1);
    }
    fs::write(dir.path().join("a.json"), json!({"retry_join": ["provider=aws tag_key=a"]}).to_string())
        .unwrap();
    agent(dir.path(), "b", &["-config-file=a.json"]).wait_for("docs/cloud.md has recipes", 1);
}
