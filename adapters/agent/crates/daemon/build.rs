//! Finds the commit that is built, and passes it on as `TIDINGS_COMMIT`: that of the variable of this name, of a packaged
//! crate, or of the git repository. Without any it is empty.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// Digits of a commit that are shown.
const DIGITS: usize = 12;
/// The sources of this crate and those below it. A change rebuilds this crate anyway.
const SOURCES: [&str; 16] = [
    "build.rs",
    "src",
    "../access/src",
    "../api/src",
    "../catalog/src",
    "../config/src",
    "../dns/src",
    "../member/src",
    "../runtime/src",
    "../store/src",
    "../web/src",
    "../../../client/src",
    "../../../net/src",
    "../../../replica/src",
    "../../../tokio/src",
    "../../../../core/src",
];
const COMMAND_SOURCES: [&str; 2] = ["../command/src", "../../src"];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=TIDINGS_COMMIT");
    let commit = given().or_else(packaged).or_else(checked_out).unwrap_or_default();
    println!("cargo::rustc-env=TIDINGS_COMMIT={commit}");
}

fn given() -> Option<String> {
    let commit = env::var("TIDINGS_COMMIT").ok()?.trim().to_owned();
    let is_word = commit.len() <= 64 && commit.bytes().all(|byte| byte.is_ascii_graphic());
    assert!(
        is_word,
        "TIDINGS_COMMIT is {commit:?}: it must be at most 64 printable ASCII characters, without spaces"
    );
    (!commit.is_empty()).then_some(commit)
}

/// The commit that `cargo package` has recorded.
fn packaged() -> Option<String> {
    let info: String = fs::read_to_string(".cargo_vcs_info.json").ok()?.split_whitespace().collect();
    named(info.split_once(r#""sha1":""#)?.1, info.contains(r#""dirty":true"#))
}

fn checked_out() -> Option<String> {
    // An unpacked archive may lie in the repository of another project.
    git(&["ls-files", "--error-unmatch", "Cargo.toml"])?;
    SOURCES.into_iter().for_each(watch);
    // In a debug build, neither a commit nor an edit of the commands rebuilds this crate, so the name can be out of date.
    if env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        COMMAND_SOURCES.into_iter().for_each(watch);
        let branch = git(&["symbolic-ref", "HEAD"]);
        let files = ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref());
        files.filter_map(|file| git(&["rev-parse", "--git-path", file])).for_each(|path| watch(&path));
    }
    let changes = git(&[&["status", "--porcelain", "--"], &SOURCES[..], &COMMAND_SOURCES[..]].concat())?;
    named(&git(&["rev-parse", "HEAD"])?, !changes.is_empty())
}

fn named(hash: &str, is_dirty: bool) -> Option<String> {
    Some(format!("{}{}", hash.get(..DIGITS)?, if is_dirty { "-dirty" } else { "" }))
}

fn watch(path: &str) {
    // A missing file would count as changed in every build.
    if Path::new(path).exists() {
        println!("cargo::rerun-if-changed={path}");
    }
}

/// The output of a command of git; `None`: it has failed, or git is missing.
fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("--no-optional-locks").args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
