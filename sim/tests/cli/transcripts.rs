//! Five short runs as text, each with the digest of the whole run. If a change alters what nodes or the simulator do, the diff of
//! these files shows how. To regenerate them:
//!
//! ```sh
//! TIDINGS_TRANSCRIPTS=write cargo test --workspace --test cli transcripts
//! ```

use std::fs;
use std::path::Path;

use crate::{file, sim, text};

/// Separates a file's script from the commands and their output.
const RULE: &str = "----\n";

/// Runs the commands in a transcript, which are its lines with `$`, and returns the transcript as it should be.
fn regenerate(name: &str, recorded: &str) -> String {
    let (script, rest) = recorded.split_once(RULE).expect("a transcript has a script and commands");
    let (path, mut result) = (file(&format!("{name}.toml"), script), format!("{script}{RULE}"));
    let path = path.to_str().unwrap();
    for command in rest.lines().filter_map(|line| line.strip_prefix("$ ")) {
        let done = sim(&Vec::from_iter(command.split(' ').chain([path])));
        assert!(done.status.success(), "{name}: {command}: {done:?}");
        result += &format!("$ {command}\n");
        // The rest of what `run` prints depends on the machine or the build.
        result += &match command.starts_with("run") {
            true => format!(
                "digest {}\n",
                serde_json::from_slice::<serde_json::Value>(&done.stdout).unwrap()["digest"]
            ),
            false => text(&done.stdout),
        };
    }
    result
}

#[test]
fn the_recorded_transcripts_are_current() {
    let is_writing = std::env::var_os("TIDINGS_TRANSCRIPTS").is_some_and(|it| it == "write");
    let files = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/transcripts")).unwrap();
    let paths = Vec::from_iter(files.map(|entry| entry.unwrap().path()));
    assert!(paths.len() >= 5);
    for path in paths {
        let (name, recorded) =
            (path.file_name().unwrap().to_str().unwrap(), fs::read_to_string(&path).unwrap());
        let current = regenerate(name, &recorded);
        if is_writing {
            fs::write(&path, current).unwrap();
            continue;
        }
        let line = recorded.lines().zip(current.lines()).take_while(|(a, b)| a == b).count();
        assert!(
            current == recorded,
            "{name} differs from line {}:\n- {}\n+ {}\nIf the change is intended, rerun this test with \
             TIDINGS_TRANSCRIPTS=write, and review the diff.",
            line + 1,
            recorded.lines().nth(line).unwrap_or_default(),
            current.lines().nth(line).unwrap_or_default(),
        );
    }
}
