//! Generates manual pages, shell completions and the command reference from the commands and their flags.
//!
//! clap's generators do not support single-dash flags that end at the first positional argument. The results are
//! committed; a test compares them, and rewrites them with `TIDINGS_PACKAGING=write`.

mod bash;
mod fish;
mod man;
mod markdown;
mod zsh;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::commands::COMMANDS;
use super::complete::takes_names;
use super::flag_help::FlagHelp;
use super::runner::Command;

/// What a flag's value can be.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Values {
    /// It is a switch and needs none.
    Switch,
    Words(&'static [&'static str]),
    File,
    Directory,
    /// Names that a running agent knows.
    Names,
    /// Free text.
    Any,
}

impl Values {
    fn of(command: &Command, flag: &FlagHelp) -> Values {
        let Some(value) = &flag.value else { return Values::Switch };
        match (flag.name.as_str(), value.to_ascii_lowercase().as_str()) {
            (name, _) if takes_names(command.name, Some(name)) => Values::Names,
            ("profile", _) => Values::Words(&["lan", "wan", "local"]),
            ("protocol", _) => Values::Words(&["2", "3", "4", "5"]),
            (_, "format") => Values::Words(&["text", "json"]),
            (_, "level") => Values::Words(&["trace", "debug", "info", "warn", "err"]),
            (_, "behavior") => Values::Words(&["release", "delete"]),
            (_, "status") => Values::Words(&["passing", "warning", "critical"]),
            (_, "state") => Values::Words(&["any", "passing", "warning", "critical"]),
            (_, "file") => Values::File,
            (_, "dir") => Values::Directory,
            _ => Values::Any,
        }
    }
}

/// The flags of a command worth offering: those that are supported.
fn offered(command: &Command) -> Vec<FlagHelp> {
    (command.flags)().into_iter().filter(|flag| !flag.help.starts_with("(not supported)")).collect()
}

/// Whether the words of a command are files.
fn takes_files(command: &Command) -> bool {
    (command.usage)()
        .lines()
        .next()
        .is_some_and(|usage| usage.ends_with(" FILE") || usage.ends_with("[FILE]"))
}

/// For each start of a longer name, such as `kv` or `tls ca`, the words that can follow, with a synopsis.
fn groups(commands: &[Command]) -> BTreeMap<&'static str, BTreeMap<&'static str, &'static str>> {
    let mut groups = BTreeMap::<_, BTreeMap<_, _>>::new();
    for &Command { name, synopsis, .. } in commands {
        for (at, _) in name.match_indices(' ') {
            groups
                .entry(&name[..at])
                .or_default()
                .extend(name[at + 1..].split(' ').next().zip(Some(synopsis)));
        }
    }
    groups
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging")
}

/// All generated files, by relative path.
fn files() -> BTreeMap<String, String> {
    let mut files = BTreeMap::from([
        ("completions/tidings.bash".to_owned(), bash::script(COMMANDS)),
        ("completions/_tidings".to_owned(), zsh::script(COMMANDS)),
        ("completions/tidings.fish".to_owned(), fish::script(COMMANDS)),
        ("man/tidings.1".to_owned(), man::program()),
        ("../docs/commands.md".to_owned(), markdown::reference()),
    ]);
    for command in COMMANDS {
        files.insert(format!("man/{}.1", man::page_name(command)), man::command(command));
    }
    files
}

#[test]
fn manual_pages_and_completions_are_those_of_the_commands() {
    let files = files();
    if std::env::var("TIDINGS_PACKAGING").is_ok_and(|mode| mode == "write") {
        for (name, text) in &files {
            let path = folder().join(name);
            fs::create_dir_all(path.parent().expect("a folder")).unwrap();
            fs::write(path, text).unwrap();
        }
    }
    let again = "run the tests with TIDINGS_PACKAGING=write and commit what changed";
    for (name, text) in &files {
        let committed = fs::read_to_string(folder().join(name)).unwrap_or_default();
        assert!(committed == *text, "packaging/{name} is outdated: {again}");
    }
    for part in ["man", "completions"] {
        for entry in fs::read_dir(folder().join(part)).unwrap() {
            let name = format!("{part}/{}", entry.unwrap().file_name().display());
            assert!(files.contains_key(&name), "packaging/{name} belongs to no command: remove it");
        }
    }
}

#[test]
fn every_flag_of_every_command_has_a_line_in_its_page() {
    for command in COMMANDS {
        let page = man::command(command);
        for flag in (command.flags)() {
            let shown = format!("\n\\fB\\-{}", man::escaped(&flag.name));
            assert!(page.contains(&shown), "{}: {}", command.name, flag.name);
        }
    }
    let all: usize = COMMANDS.iter().map(|command| (command.flags)().len()).sum();
    assert!(all > 100, "{all}");
}
