//! Completions for fish, 3 or newer.

use std::fmt::Write as _;

use super::super::runner::Command;
use super::{Values, groups, offered, takes_files, takes_names};

const HEAD: &str = r#"# Fish completions for tidings, generated from its flag definitions. Install this file in
# /usr/share/fish/vendor_completions.d.

function __tidings_is
    set -l words (commandline -opc)
    set -l last (math (count $argv) + 1)
    test (count $words) -ge $last; and test "$words[2..$last]" = "$argv"
end

# True if the next word is a subcommand of the given command.
function __tidings_second
    test (count (commandline -opc)) -eq (math (count $argv) + 1); and __tidings_is $argv
end

function __tidings_first
    test (count (commandline -opc)) -eq 1
end

# The members, services or keys that the agent knows.
function __tidings_names
    set -l words (commandline -opc)
    set -l typed (commandline -ct | string unescape)
    command -q $words[1]; and command $words[1] __complete $words[2..-1] "$typed" 2>/dev/null
end

complete -c tidings -f
complete -c tidings -n __tidings_first -a help -d 'Shows help for a command'
complete -c tidings -n '__tidings_second help' -a '(complete -C "tidings ")'
"#;

pub(super) fn script(commands: &[Command]) -> String {
    let mut text = String::from(HEAD);
    for Command { name, synopsis, .. } in commands.iter().filter(|command| !command.name.contains(' ')) {
        let _ = writeln!(text, "complete -c tidings -n __tidings_first -a {name} -d {}", quoted(synopsis));
    }
    for (group, commands) in groups(commands) {
        if !group.contains(' ') {
            let _ = writeln!(text, "complete -c tidings -n __tidings_first -a {group}");
        }
        for (word, synopsis) in commands {
            let synopsis = quoted(synopsis);
            let _ =
                writeln!(text, "complete -c tidings -n '__tidings_second {group}' -a {word} -d {synopsis}");
        }
    }
    for command in commands {
        let condition = format!("complete -c tidings -n '__tidings_is {}'", command.name);
        let _ = writeln!(text, "\n# {}", command.name);
        for flag in offered(command) {
            let values = match Values::of(command, &flag) {
                Values::Switch => String::new(),
                Values::Words(words) => format!(" -x -a '{}'", words.join(" ")),
                Values::File => " -r -F".to_owned(),
                Values::Directory => " -x -a '(__fish_complete_directories)'".to_owned(),
                Values::Names => " -x -a '(__tidings_names)'".to_owned(),
                Values::Any => " -x".to_owned(),
            };
            let _ = writeln!(text, "{condition} -o {}{values} -d {}", flag.name, quoted(&flag.help));
        }
        let _ = writeln!(text, "{condition} -o help -d 'Show help for this command'");
        if takes_files(command) {
            let _ = writeln!(text, "{condition} -F");
        }
        if takes_names(command.name, None) {
            let _ = writeln!(text, "{condition} -a '(__tidings_names)'");
        }
        if command.name == "watch" {
            let _ = writeln!(text, "{condition} -a service");
        }
    }
    text
}

fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"))
}
