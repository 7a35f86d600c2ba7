//! Completions for bash, 4 or newer.

use std::fmt::Write as _;

use super::super::runner::Command;
use super::{Values, groups, offered, takes_files, takes_names};

const HEAD: &str = r#"# Bash completions for tidings, generated from its flag definitions. Install this file as
# /usr/share/bash-completion/completions/tidings, or source it.

# Flags of a command; those that take a value end in "=".
_tidings_flags() {
    case $1 in
"#;

const VALUES: &str = r#"    esac
}

# Values of a command's flag: words, "<file>", "<dir>", "<name>", "<any>" or, for a switch, nothing.
_tidings_values() {
    case $1:$2 in
"#;

const SECOND: &str = r#"    esac
}

# Subcommands of a command such as "kv", if it has any.
_tidings_second() {
    case $1 in
"#;

const TAIL: &str = r#"    esac
}

# Adds the members, services or keys that the agent knows. They come from the network, so they are quoted, and never
# passed to compgen, which would expand them.
_tidings_names() {
    local line=${COMP_LINE:0:COMP_POINT} words typed name
    # Unlike COMP_WORDS, this leaves -flag=host:port in one piece. The dot makes an empty last word count.
    read -a words <<<"$line."
    typed=${words[-1]%.}
    unset 'words[-1]'
    # Bash replaces only what follows the last equals sign or colon.
    local value=${typed/#-*=/}
    local head=${value%"${value##*[:=]}"}
    while IFS= read -r name; do
        [[ $name == */ ]] && compopt -o nospace 2>/dev/null
        printf -v name %q "${name#"$head"}"
        COMPREPLY+=("$name")
    done < <("${words[0]}" __complete "${words[@]:1}" "$typed" 2>/dev/null)
}

_tidings_fill() {
    case $1 in
    '<file>') mapfile -t COMPREPLY < <(compgen -f -- "$2"); compopt -o filenames 2>/dev/null ;;
    '<dir>') mapfile -t COMPREPLY < <(compgen -d -- "$2"); compopt -o filenames 2>/dev/null ;;
    '<name>') _tidings_names ;;
    '<any>') ;;
    *) mapfile -t COMPREPLY < <(compgen -W "$1" -- "$2") ;;
    esac
}

_tidings() {
    local cur=${COMP_WORDS[COMP_CWORD]} at=$((COMP_CWORD - 1)) flag='' values dashes='' offer
    COMPREPLY=()
    if ((COMP_CWORD == 1)); then
        mapfile -t COMPREPLY < <(compgen -W "$_tidings_commands" -- "$cur")
        return
    fi
    local command=${COMP_WORDS[1]} second next=2
    while second=$(_tidings_second "$command") && [[ -n $second ]]; do
        if ((COMP_CWORD == next)); then
            mapfile -t COMPREPLY < <(compgen -W "$second" -- "$cur")
            return
        fi
        command+=" ${COMP_WORDS[next++]}"
    done
    # Bash treats an equals sign as a separate word.
    if [[ $cur == '=' ]]; then
        flag=${COMP_WORDS[at]} cur=''
    elif [[ ${COMP_WORDS[at]} == '=' ]]; then
        flag=${COMP_WORDS[at - 1]}
    elif [[ ${COMP_WORDS[at]} == -* && ${COMP_WORDS[at - 1]} != '=' ]]; then
        flag=${COMP_WORDS[at]}
    fi
    if [[ $flag == -* ]]; then
        flag=${flag#-}
        values=$(_tidings_values "$command" "${flag#-}")
        if [[ -n $values ]]; then
            _tidings_fill "$values" "$cur"
            return
        fi
    fi
    if [[ $cur == -* ]]; then
        [[ $cur == --* ]] && dashes=-
        offer=$(_tidings_flags "$command")
        mapfile -t COMPREPLY < <(compgen -P "$dashes" -W "$offer" -- "${cur#"$dashes"}")
        [[ ${#COMPREPLY[@]} == 1 && ${COMPREPLY[0]} == *= ]] && compopt -o nospace 2>/dev/null
        return 0
    fi
"#;

pub(super) fn script(commands: &[Command]) -> String {
    let mut text = String::from(HEAD);
    for command in commands {
        let flags = offered(command).into_iter().map(|flag| match flag.value {
            Some(_) => format!("-{}=", flag.name),
            None => format!("-{}", flag.name),
        });
        let flags: Vec<String> = flags.chain(["-help".to_owned()]).collect();
        let _ = writeln!(text, "    '{}') echo '{}' ;;", command.name, flags.join(" "));
    }
    text.push_str(VALUES);
    for command in commands {
        for flag in offered(command) {
            let values = match Values::of(command, &flag) {
                Values::Switch => continue,
                Values::Words(words) => words.join(" "),
                Values::File => "<file>".to_owned(),
                Values::Directory => "<dir>".to_owned(),
                Values::Names => "<name>".to_owned(),
                Values::Any => "<any>".to_owned(),
            };
            let _ = writeln!(text, "    '{}:{}') echo '{values}' ;;", command.name, flag.name);
        }
    }
    text.push_str(SECOND);
    let groups = groups(commands);
    for (group, commands) in &groups {
        let second: Vec<&str> = commands.keys().copied().collect();
        let _ = writeln!(text, "    '{group}') echo '{}' ;;", second.join(" "));
    }
    text.push_str(TAIL);
    let files = commands.iter().filter(|command| takes_files(command));
    let files: Vec<String> = files.map(|command| format!("'{}'", command.name)).collect();
    let _ =
        writeln!(text, "    case $command in\n    {}) _tidings_fill '<file>' \"$cur\" ;;", files.join("|"));
    text.push_str("    watch) _tidings_fill 'service' \"$cur\" ;;&\n");
    let named = commands.iter().filter(|command| takes_names(command.name, None));
    let named: Vec<String> = named.map(|command| format!("'{}'", command.name)).collect();
    let _ = writeln!(text, "    {}) _tidings_names ;;", named.join("|"));
    text.push_str("    help) _tidings_fill \"$_tidings_commands\" \"$cur\" ;;\n    esac\n}\n\n");
    let names = commands.iter().map(|command| command.name).chain(groups.into_keys());
    let mut names: Vec<&str> = names.filter(|name| !name.contains(' ')).chain(["help"]).collect();
    names.sort_unstable();
    let _ = writeln!(text, "_tidings_commands='{}'", names.join(" "));
    text + "complete -F _tidings tidings\n"
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::super::folder;

    /// What bash would offer for words, the last of which is being typed. No agent is queried.
    fn offers(words: &[&str]) -> Vec<String> {
        let script = r#"source "$1"; shift; _tidings_names() { :; }; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _tidings; printf '%s\n' "${COMPREPLY[@]}""#;
        let file = folder().join("completions/tidings.bash");
        let run = Command::new("bash").args(["-c", script, "bash"]).arg(file).args(words).output();
        let run = run.expect("bash is installed");
        assert!(run.stderr.is_empty(), "{}", String::from_utf8_lossy(&run.stderr));
        let text = String::from_utf8(run.stdout).expect("text");
        text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
    }

    #[test]
    fn bash_offers_commands_flags_with_one_dash_and_their_values() {
        let cases: &[(&[&str], &[&str])] = &[
            (&["tidings", "mem"], &["members"]),
            (&["tidings", "help", "mem"], &["members"]),
            (&["tidings", "ro"], &["routers"]),
            (&["tidings", "members", "-d"], &["-detailed"]),
            (&["tidings", "members", "--f"], &["--format="]),
            (&["tidings", "members", "-rpc"], &["-rpc-addr=", "-rpc-auth="]),
            (&["tidings", "members", "-format", "="], &["text", "json"]),
            (&["tidings", "members", "-format", "=", "j"], &["json"]),
            (&["tidings", "members", "-format", "te"], &["text"]),
            (&["tidings", "members", "-detailed", "-na"], &["-name="]),
            (&["tidings", "members", "-format", "=", "json", "-de"], &["-detailed"]),
            (&["tidings", "members", "-name", "-de"], &[]),
            (&["tidings", "agent", "-profile", "=", ""], &["lan", "wan", "local"]),
            (&["tidings", "lock", "-mon"], &[]),
            (&["tidings", "keygen", "-"], &["-help"]),
            (&["tidings", "watch", "s"], &["service"]),
            (&["tidings", "nonsense", "-x"], &[]),
            (&["tidings", "k"], &["keygen", "keys", "kv"]),
            (&["tidings", "kv", "ge"], &["get"]),
            (&["tidings", "session", "-"], &[]),
            (&["tidings", "kv", "get", "-rec"], &["-recurse"]),
            (&["tidings", "session", "create", "-behavior", "=", "d"], &["delete"]),
        ];
        for (words, expected) in cases {
            assert_eq!(offers(words), *expected, "{words:?}");
        }
    }
}
