//! The flags of client commands: Go's syntax, with values parsed by clap.
//!
//! In Serf's commands, the first positional argument ends the flags. Arguments are normalized to `--x=v ... -- word ...`,
//! which clap cannot misread; clap then parses the values.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgAction, ArgMatches, Command, Parser};
use tidings_agent_runtime::util::flag_syntax::{self, Argument, SyntaxError, with_plain_dash};
use tidings_agent_runtime::util::go::{self, NoInteger};
use tidings_agent_runtime::util::help_text;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_runtime::util::spelling::did_you_mean;

/// A flag error: Go's text for stderr. It follows the usage.
#[derive(Debug, PartialEq, Eq)]
pub struct FlagError(pub Option<String>);

/// Where flags may appear.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Before the first positional argument.
    First,
    Any,
}

/// The flags that are treated as positional arguments because they follow one. Only the first `count` arguments after
/// that one are examined.
pub fn late(command: Command, words: &[OsString], count: usize) -> Vec<String> {
    let Ok(normal) = normalise(&command, words, Order::First) else { return Vec::new() };
    if words.iter().any(|word| word == "--") {
        // The user marked them as positional.
        return Vec::new();
    }
    let rest = normal.iter().skip_while(|word| *word != "--").skip(2).take(count);
    let is_flag = |word: &String| names_flag(&command, with_plain_dash(word).as_ref().unwrap_or(word));
    rest.map(|word| word.to_string_lossy().into_owned()).filter(is_flag).collect()
}

/// Parses the arguments after a command's name.
pub fn parse<F: Parser>(words: &[OsString], order: Order) -> Result<F, FlagError> {
    F::from_arg_matches(&match_words(F::command(), words, order)?)
        .map_err(|error| FlagError(Some(go_error_text(&error))))
}

/// Not generic, so that it is compiled once for all commands.
fn match_words(command: Command, words: &[OsString], order: Order) -> Result<ArgMatches, FlagError> {
    let normal = normalise(&command, words, order)?;
    let name = OsString::from(command.get_name());
    configure(command)
        .try_get_matches_from(std::iter::once(name).chain(normal))
        .map_err(|error| FlagError(Some(go_error_text(&error))))
}

pub fn usage<F: Parser>() -> String {
    render_usage(F::command())
}

fn render_usage(command: Command) -> String {
    let mut command = configure(command);
    command.build();
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let mut text = help_text::introduction(&command.render_usage().to_string(), &about);
    text += "\nOptions (accepted with one or two dashes):\n\n";
    text.extend(documented(&command).map(|arg| help_text::flag(&arg.to_string(), &description(arg))));
    text
}

/// The flags that the help lists.
pub fn documented(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| arg.get_long().is_some() && !arg.is_hide_set())
}

/// A flag's help, followed by its default value.
pub fn description(arg: &Arg) -> String {
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    match arg.get_default_values() {
        [default] if !arg.is_hide_default_value_set() => format!("{help} [default: {}]", default.display()),
        _ => help,
    }
}

pub fn configure(command: Command) -> Command {
    command.disable_help_flag(true).disable_version_flag(true).args_override_self(true)
}

/// Brings the words into the form `--x=v ... -- word ...`.
fn normalise(command: &Command, words: &[OsString], order: Order) -> Result<Vec<OsString>, FlagError> {
    let error = |text: String| FlagError(Some(text));
    let mut normal = Vec::new();
    let mut words = words.iter();
    let mut rest = Vec::new();
    while let Some(word) = words.next() {
        // Invalid UTF-8 becomes an unknown name, or a value that is rejected below.
        let text = word.to_string_lossy();
        let argument = flag_syntax::read(&text, |name| find(command, name), || words.next().cloned());
        match argument.map_err(|error| syntax_error(command, &text, words.as_slice(), order, &error))? {
            Argument::Flag(name, _) if word.to_str().is_none() => {
                return Err(error(format!("the value of -{name} is not valid UTF-8")));
            }
            Argument::Flag(name, value) => {
                let mut flag = OsString::from(format!("--{name}="));
                flag.push(value.unwrap_or_else(|| "true".into()));
                normal.push(flag);
            }
            Argument::EndOfFlags => break,
            Argument::Positional => {
                let is_flag = |meant: &String| names_flag(command, meant) || is_help_or_version(meant);
                if let Some(meant) = with_plain_dash(&text).filter(is_flag) {
                    return Err(error(typographic_dash_error(&text, &meant)));
                }
                rest.push(word.clone());
                if order == Order::First {
                    break;
                }
            }
        }
    }
    rest.extend(words.cloned());
    normal.push("--".into());
    normal.append(&mut rest);
    Ok(normal)
}

/// Whether a word is one of the command's flags, with or without a value.
fn names_flag(command: &Command, word: &str) -> bool {
    matches!(flag_syntax::read(word, |name| find(command, name), || Some("")), Ok(Argument::Flag(..)))
}

/// Whether a flag with a single dash is one of those that every command accepts.
pub fn is_help_or_version(flag: &str) -> bool {
    matches!(flag, "-h" | "-help" | "-v" | "-version")
}

/// The error for a pasted `word` that was meant to be the flag `meant`.
pub fn typographic_dash_error(word: &str, meant: &str) -> String {
    // Unlike other flags, this one needs both dashes.
    let meant = if meant == "-version" { "--version" } else { meant };
    format!("{word:?} begins with a typographic dash; retype it with a plain hyphen: {meant}")
}

/// The flag with this name, and whether it is a switch.
fn find<'a>(command: &'a Command, name: &str) -> Option<(&'a str, bool)> {
    let arg = command.get_arguments().find(|arg| arg.get_long() == Some(name))?;
    Some((arg.get_long()?, arg.get_num_args().is_some_and(|values| values.min_values() == 0)))
}

fn unknown_flag(command: &Command, name: &str) -> String {
    let advice = match name {
        "json" if find(command, "format").is_some() => "; did you mean -format=json?".to_owned(),
        "ca-path" if find(command, "http-ca-file").is_some() => "; did you mean -http-ca-file?".to_owned(),
        _ => did_you_mean(name, "-", command.get_arguments().filter_map(Arg::get_long)),
    };
    format!("flag provided but not defined: -{name}{advice}")
}

/// Describes the error in `word`. If that is an unknown flag, the unknown flags in `rest` are listed too.
fn syntax_error(
    command: &Command,
    word: &str,
    rest: &[OsString],
    order: Order,
    error: &SyntaxError<'_>,
) -> FlagError {
    FlagError(Some(match error {
        SyntaxError::Help => return FlagError(None),
        SyntaxError::Malformed => format!("bad flag syntax: {word}"),
        SyntaxError::Unknown(_) => {
            let words = std::iter::once(word).chain(rest.iter().filter_map(|word| word.to_str()));
            let is_switch = |name: &str| Some(find(command, name)?.1);
            let unknown = flag_syntax::unknown_flags(words, is_switch, order == Order::First);
            Vec::from_iter(unknown.into_iter().map(|(_, name)| unknown_flag(command, name))).join("\n")
        }
        SyntaxError::MissingValue(name) => format!("flag needs an argument: -{name}"),
    }))
}

/// Translates clap's error into Go's text. Only values can be invalid at this point.
fn go_error_text(error: &clap::Error) -> String {
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    let flag = context(ContextKind::InvalidArg);
    let flag = flag.trim_start_matches('-').split([' ', '[', '=']).next().unwrap_or_default();
    let value = Quoted(context(ContextKind::InvalidValue));
    match std::error::Error::source(error).map(ToString::to_string) {
        Some(reason) if reason == NO_BOOLEAN => {
            format!("invalid boolean value {value} for -{flag}: parse error")
        }
        Some(reason) => format!("invalid value {value} for flag -{flag}: {reason}"),
        None => error.to_string().trim_end().to_owned(),
    }
}

/// Adds the attribute `#[arg(switch = DEFAULT)]`, which clap's derive turns into a method call.
pub trait Switch {
    /// Makes this a boolean flag in Go's grammar: `-x` or `-x=BOOL`.
    fn switch(self, default: bool) -> Self;
}

impl Switch for Arg {
    fn switch(self, default: bool) -> Arg {
        let flag = self.value_name("BOOL").action(ArgAction::Set).num_args(0..=1).require_equals(true);
        flag.value_parser(boolean).default_value(if default { "true" } else { "false" })
    }
}

/// The reason [`boolean`] gives.
const NO_BOOLEAN: &str = "no boolean";

fn boolean(text: &str) -> Result<bool, &'static str> {
    go::parse_bool(text).ok_or(NO_BOOLEAN)
}

/// Reads a number, with the reasons that Go's flags give.
pub fn integer(text: &str) -> Result<i64, &'static str> {
    go::parse_int(text).map_err(|error| match error {
        NoInteger::Syntax => "parse error",
        NoInteger::Range => "value out of range",
    })
}

/// Reads the number of a port; 0 stands for none.
pub fn port(text: &str) -> Result<u16, &'static str> {
    u16::try_from(integer(text)?).map_err(|_| "the port must be a number from 1 to 65535")
}

/// How a client command parses flags and reports errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlagStyle {
    /// Flags come first, and errors go to stdout.
    Serf,
    /// Flags may appear anywhere, and errors go to stderr.
    Own,
    /// Like `Own`, but flags come first: the remaining arguments are a value or another program's.
    Verbatim,
    /// Like `Verbatim`, but the first positional argument is a name, so a flag right after it is probably a mistake.
    NameThenVerbatim,
}

#[cfg(test)]
mod tests {

    use super::*;

    /// A command of every kind of flag.
    #[derive(Debug, Parser)]
    #[command(name = "try", about = "Tries flags", override_usage = "try [options]")]
    struct Try {
        /// A switch.
        #[arg(long, switch = false)]
        dry_run: bool,
        /// A number.
        #[arg(long, default_value = "0", value_parser = integer, allow_hyphen_values = true)]
        count: i64,
        /// Texts.
        #[arg(long)]
        tag: Vec<String>,
        /// Words.
        #[arg(hide = true)]
        words: Vec<OsString>,
    }

    fn parse_words(words: &[&str]) -> Result<Try, FlagError> {
        parse(&words.iter().map(OsString::from).collect::<Vec<_>>(), Order::First)
    }

    #[test]
    fn flags_come_with_one_dash_or_two_and_values_with_or_without_an_equals_sign() {
        for words in [&["-tag=a", "-tag", "b"][..], &["--tag=a", "--tag", "b"]] {
            assert_eq!(parse_words(words).unwrap().tag, ["a", "b"]);
        }
        assert_eq!(parse_words(&["-tag=a=b", "-tag="]).unwrap().tag, ["a=b", ""]);
        assert_eq!(parse_words(&["-tag", "-x"]).unwrap().tag, ["-x"]);
        assert_eq!(parse_words(&["-count=-1"]).unwrap().count, -1);
        assert_eq!(parse_words(&["-count", "1", "-count", "2"]).unwrap().count, 2);
    }

    #[test]
    fn a_switch_takes_a_value_only_with_an_equals_sign() {
        assert!(parse_words(&["-dry-run"]).unwrap().dry_run);
        assert!(!parse_words(&["-dry-run=F"]).unwrap().dry_run);
        let parsed = parse_words(&["-dry-run", "false"]).unwrap();
        assert!(parsed.dry_run);
        assert_eq!(parsed.words, ["false"]);
    }

    #[test]
    fn flags_behind_the_first_word_are_words() {
        assert_eq!(parse_words(&["a", "-dry-run"]).unwrap().words, ["a", "-dry-run"]);
        assert_eq!(parse_words(&["--", "-dry-run", "--"]).unwrap().words, ["-dry-run", "--"]);
        assert_eq!(parse_words(&["-", "-dry-run"]).unwrap().words, ["-", "-dry-run"]);
        assert_eq!(parse_words(&[""]).unwrap().words, [""]);
    }

    #[test]
    fn flags_of_other_commands_stand_anywhere() {
        let words = ["a", "-dry-run", "-", "-tag", "b", "c", "--", "-count=1"].map(OsString::from);
        let parsed: Try = parse(&words, Order::Any).unwrap();
        assert_eq!((parsed.dry_run, parsed.tag, parsed.count), (true, vec!["b".to_owned()], 0));
        assert_eq!(parsed.words, ["a", "-", "c", "-count=1"]);
    }

    #[test]
    fn a_flag_that_is_taken_for_a_word_is_found() {
        let late = |words: &[&str]| {
            late(
                <Try as clap::CommandFactory>::command(),
                &words.iter().map(OsString::from).collect::<Vec<_>>(),
                usize::MAX,
            )
        };
        assert_eq!(late(&["-count=1", "a", "-dry-run", "-nope", "--tag=b"]), ["-dry-run", "--tag=b"]);
        assert_eq!(late(&["-tag", "-dry-run", "a"]), [""; 0]);
        assert_eq!(late(&["--", "a", "-dry-run"]), [""; 0]);
    }

    #[test]
    fn a_flag_with_a_typographic_dash_is_no_word() {
        for word in ["\u{2013}count=1", "\u{2014}count=1", "\u{2212}count=1"] {
            let FlagError(text) = parse_words(&[word, "a"]).unwrap_err();
            assert!(text.unwrap().ends_with("retype it with a plain hyphen: -count=1"));
        }
        assert_eq!(parse_words(&["\u{2013}nope"]).unwrap().words, ["\u{2013}nope"]);
        assert_eq!(
            parse_words(&["a", "\u{2013}count=1"]).unwrap().words.len(),
            2,
            "it may be another program's"
        );
    }

    #[test]
    fn errors_have_the_texts_of_go() {
        let cases: [(&[&str], &str); 10] = [
            (&["-cuont=1"], "flag provided but not defined: -cuont; did you mean -count?"),
            (&["-nope"], "flag provided but not defined: -nope"),
            (&["--nope=1"], "flag provided but not defined: -nope"),
            (&["-tag"], "flag needs an argument: -tag"),
            (&["--=x"], "bad flag syntax: --=x"),
            (&["---x"], "bad flag syntax: ---x"),
            (&["-dry-run=maybe"], r#"invalid boolean value "maybe" for -dry-run: parse error"#),
            (&["-count=zz"], r#"invalid value "zz" for flag -count: parse error"#),
            (&["-count="], r#"invalid value "" for flag -count: parse error"#),
            (
                &["-count=99999999999999999999"],
                r#"invalid value "99999999999999999999" for flag -count: value out of range"#,
            ),
        ];
        for (words, expected) in cases {
            assert_eq!(parse_words(words).unwrap_err(), FlagError(Some(expected.to_owned())), "{words:?}");
        }
        assert_eq!(parse_words(&["-h=1"]).unwrap_err(), FlagError(None));
    }

    #[test]
    fn the_usage_names_every_flag() {
        let usage = usage::<Try>();
        assert!(usage.starts_with("Usage: try [options]\n\n  Tries flags\n"), "{usage}");
        for flag in ["--dry-run", "--count", "--tag"] {
            assert!(usage.contains(flag), "{usage}");
        }
    }
}
