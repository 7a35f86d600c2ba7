//! The command reference in Markdown.

use std::fmt::Write as _;

use super::super::help::grouped;
use super::super::runner::Command;
use super::man::{ENVIRONMENT, page_name, synopsis_and_description};

const INTRODUCTION: &str = "\
# Command reference

<!-- Generated from the help texts in src/cli. Do not edit. -->

This page lists every `tidings` command and its flags. `tidings help COMMAND` prints the same text.

Flags can be written with one or two dashes. Pass a value after an equals sign or as the next argument. Boolean flags accept a
value only after an equals sign (`-x=false`). Put flags before other arguments, because some commands stop reading flags at the
first positional argument.

Unless a command says otherwise, its exit status is 0 on success, 1 after an error, and 2 if the requested item was not found or
a condition was not met. An unknown command exits with 127.
";

pub(super) fn reference() -> String {
    let mut page = format!("{INTRODUCTION}\n| Topic | Commands |\n|---|---|\n");
    for (heading, commands) in grouped() {
        let link = |command: &&Command| format!("[`{}`](#{})", command.name, page_name(command));
        let _ =
            writeln!(page, "| {heading} | {} |", commands.iter().map(link).collect::<Vec<_>>().join(", "));
    }
    page += "\n## Environment variables\n\n| Variable | Description |\n|---|---|\n";
    for (names, text) in ENVIRONMENT {
        let _ = writeln!(page, "| `{}` | {} |", names.replace(", ", "`, `"), escaped(text));
    }
    for (heading, commands) in grouped() {
        let _ = write!(page, "\n## {heading}\n");
        page.extend(commands.into_iter().map(section));
    }
    page
}

fn section(command: &Command) -> String {
    let (synopsis, description) = synopsis_and_description(command);
    let mut text =
        format!("\n### tidings {}\n\n```text\n{synopsis}\n```\n\n{}\n", command.name, escaped(&description));
    let flags = (command.flags)();
    if !flags.is_empty() {
        text += "\n| Flag | Description |\n|---|---|\n";
    }
    for flag in flags {
        let value = flag.value.map(|value| format!("={value}")).unwrap_or_default();
        let row =
            [format!("`-{}{value}`", flag.name), escaped(&flag.help)].map(|cell| cell.replace('|', "\\|"));
        let _ = writeln!(text, "| {} |", row.join(" | "));
    }
    text
}

/// Escapes what Markdown would interpret, except within code spans.
fn escaped(text: &str) -> String {
    let (mut result, mut is_code) = (String::new(), false);
    for c in text.chars() {
        is_code ^= c == '`';
        if !is_code && "\\*<$".contains(c) {
            result.push('\\');
        }
        result.push(c);
    }
    result
}

#[test]
fn markup_is_escaped_outside_code_spans() {
    assert_eq!(escaped("*.json, $A or `$B *`, <x>"), r"\*.json, \$A or `$B *`, \<x>");
}
