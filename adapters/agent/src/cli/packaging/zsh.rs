//! Completions for zsh.

use std::fmt::Write as _;

use super::super::flag_help::FlagHelp;
use super::super::runner::Command;
use super::{Values, groups, offered, takes_files, takes_names};

const HEAD: &str = r#"#compdef tidings
# Zsh completions for tidings, generated from its flag definitions. Install this file in a directory on $fpath.

# The members, services or keys that the agent knows. No space is added after a key prefix that ends in "/".
_tidings_names() {
    local -a names=(${(f)"$($before[1] __complete "${(@)before[2,-1]}" "${(Q)IPREFIX}${(Q)PREFIX}" 2>/dev/null)"})
    local result=1
    compadd -S '' -- ${(M)names:#*/} && result=0
    compadd -- ${names:#*/} && result=0
    return result
}

_tidings() {
    local -a before=("${(@Q)words[1,CURRENT-1]}")
    local curcontext=$curcontext context state state_descr line
    typeset -A opt_args
    _arguments -C '1:command:->command' '*::argument:->words'
    case $state in
    command)
        _tidings_commands
        ;;
    words)
        local name=$words[1]
        case $name in
"#;

const COMMANDS: &str = r#"        help)
            _tidings_commands
            ;;
        esac
        ;;
    esac
}

_tidings_commands() {
    local -a commands=(
        'help:Shows help for a command'
"#;

const SECOND: &str = r#"            )
            if ((CURRENT == 2)); then
                _describe -t commands command second
                return
            fi
            name+=" $words[2]"
            shift words
            ((CURRENT--))
            ;;
"#;

/// The name may have grown by a word.
const NEXT_CASE: &str = r#"        esac
        case $name in
"#;

const TAIL: &str = r#"    )
    _describe -t commands command commands
}

_tidings "$@"
"#;

pub(super) fn script(commands: &[Command]) -> String {
    let mut text = String::from(HEAD);
    let groups = groups(commands);
    for (group, commands) in &groups {
        let _ = writeln!(text, "        '{group}')\n            local -a second=(");
        for (word, synopsis) in commands {
            let _ = writeln!(text, "                '{word}:{}'", quoted(synopsis));
        }
        text.push_str(SECOND);
        text.push_str(NEXT_CASE);
    }
    for command in commands {
        let _ = writeln!(text, "        '{}')\n            _arguments \\", command.name);
        for flag in offered(command) {
            let _ = writeln!(text, "                '{}' \\", argument(command, &flag));
        }
        let words = match command.name {
            _ if takes_files(command) => "*:file:_files",
            name if takes_names(name, None) => "*:name:_tidings_names",
            _ => "*: :",
        };
        let _ = writeln!(text, "                '-help[Show help for this command]' \\");
        let _ = writeln!(text, "                '{words}'\n            ;;");
    }
    text.push_str(COMMANDS);
    for command in commands.iter().filter(|command| !command.name.contains(' ')) {
        let _ = writeln!(text, "        '{}:{}'", command.name, quoted(command.synopsis));
    }
    for (group, commands) in groups.iter().filter(|(group, _)| !group.contains(' ')) {
        let second: Vec<&str> = commands.keys().copied().collect();
        let _ = writeln!(text, "        '{group}:{}'", quoted(&second.join(", ")));
    }
    text + TAIL
}

/// A flag as `_arguments` takes it: its value follows an equals sign or in the next word.
fn argument(command: &Command, flag: &FlagHelp) -> String {
    // A flag that lists values may come several times; with others the last one counts.
    let star = if flag.help.contains("repeatable") { "*" } else { "" };
    let help = quoted(&flag.help).replace('[', "\\[").replace(']', "\\]");
    let value = flag.value.as_deref().unwrap_or_default().to_ascii_lowercase();
    let value = value.replace(':', "\\:");
    let name = &flag.name;
    match Values::of(command, flag) {
        Values::Switch => format!("{star}-{name}[{help}]"),
        Values::Words(words) => format!("{star}-{name}=[{help}]:{value}:({})", words.join(" ")),
        Values::File => format!("{star}-{name}=[{help}]:{value}:_files"),
        Values::Directory => format!("{star}-{name}=[{help}]:{value}:_files -/"),
        Values::Names => format!("{star}-{name}=[{help}]:{value}:_tidings_names"),
        Values::Any => format!("{star}-{name}=[{help}]:{value}: "),
    }
}

/// Text between single quotes, in which a colon separates.
fn quoted(text: &str) -> String {
    text.replace('\'', r"'\''").replace(':', "\\:")
}
