//! The syntax of Go's flags, which both the agent and the client commands accept.
//!
//! A flag is `-x=v` or `-x v`, with one dash or two. A switch takes a value only with `=`, and `--` ends the flags.

/// One argument, together with the next one if that is its value.
pub enum Argument<Flag, Value> {
    /// The value is `None` for a switch without `=`.
    Flag(Flag, Option<Value>),
    /// A lone `--`.
    EndOfFlags,
    Positional,
}

pub enum SyntaxError<'a> {
    /// The name is empty, or there are more than two dashes.
    Malformed,
    /// `-h` or `-help`, if the command does not define it.
    Help,
    /// No flag has this name.
    Unknown(&'a str),
    /// The flag with this name needs a value, but is the last argument.
    MissingValue(&'a str),
}

/// Reads the argument `word`. `find` looks up a flag by name and tells whether it is a switch. `next` takes the following
/// argument, and is called only if the flag needs it as its value.
pub fn read<'a, Flag, Value: From<&'a str>>(
    word: &'a str,
    find: impl FnOnce(&str) -> Option<(Flag, bool)>,
    next: impl FnOnce() -> Option<Value>,
) -> Result<Argument<Flag, Value>, SyntaxError<'a>> {
    let rest = match word.strip_prefix('-') {
        None | Some("") => return Ok(Argument::Positional),
        Some("-") => return Ok(Argument::EndOfFlags),
        Some(rest) => rest.strip_prefix('-').unwrap_or(rest),
    };
    let (name, value) = rest.split_once('=').map_or((rest, None), |(name, value)| (name, Some(value.into())));
    if name.is_empty() || name.starts_with('-') {
        return Err(SyntaxError::Malformed);
    }
    match find(name) {
        Some((flag, is_switch)) if is_switch || value.is_some() => Ok(Argument::Flag(flag, value)),
        Some((flag, _)) => Ok(Argument::Flag(flag, Some(next().ok_or(SyntaxError::MissingValue(name))?))),
        None if matches!(name, "h" | "help") => Err(SyntaxError::Help),
        None => Err(SyntaxError::Unknown(name)),
    }
}

/// The unknown flags among `words`, each as the whole word and its name, so that one error can list them all.
/// `is_switch` returns `None` for an unknown name. `stops_at_positional` says whether a positional argument ends the flags.
pub fn unknown_flags<'a>(
    words: impl IntoIterator<Item = &'a str>,
    is_switch: impl Fn(&str) -> Option<bool>,
    stops_at_positional: bool,
) -> Vec<(&'a str, &'a str)> {
    let (mut words, mut unknown) = (words.into_iter().peekable(), Vec::new());
    while let Some(word) = words.next() {
        match read(word, |name| Some(((), is_switch(name)?)), || words.next()) {
            Err(SyntaxError::Unknown(name)) => {
                unknown.push((word, name));
                // The next word may be the flag's value.
                words.next_if(|next| !word.contains('=') && !next.starts_with('-'));
            }
            Ok(Argument::EndOfFlags) => break,
            Ok(Argument::Positional) if stops_at_positional => break,
            _ => {}
        }
    }
    unknown
}

/// Whether `c` is a hyphen, or a look-alike that word processors, web pages and input methods put in its place.
pub const fn is_dash(c: char) -> bool {
    matches!(
        c,
        '-'
        // Typographic hyphens, the en and em dashes and their longer forms.
        | '\u{ad}' | '\u{2010}'
            ..='\u{2015}' | '\u{2043}' | '\u{2e3a}' | '\u{2e3b}'
        // Minus signs, and the horizontal line of box drawings.
        | '\u{2d7}' | '\u{2212}' | '\u{2796}' | '\u{2500}'
        // Small and full-width forms, and what a Japanese input method types for the hyphen key.
        | '\u{fe58}' | '\u{fe63}' | '\u{ff0d}' | '\u{30fc}' | '\u{ff70}'
    )
}

/// If a word starts with dashes that are not all plain hyphens, returns the flag that was probably meant.
pub fn with_plain_dash(word: &str) -> Option<String> {
    let rest = word.trim_start_matches(is_dash);
    let dashes = &word[..word.len() - rest.len()];
    // An input method that types a full-width dash also types a full-width equals sign.
    (!dashes.is_ascii()).then(|| format!("-{}", rest.replacen('\u{ff1d}', "=", 1)))
}

/// Whether the program was started as `consul`, through a link or a copy, or as `tidings consul`.
pub fn is_named_consul() -> bool {
    is_consul_command()
        || std::env::args_os()
            .next()
            .is_some_and(|program| std::path::Path::new(&program).ends_with("consul"))
}

/// Whether the program was started as `tidings consul`.
pub fn is_consul_command() -> bool {
    std::env::args_os().nth(1).is_some_and(|word| word == "consul")
}

/// Quotes a word for a POSIX shell, if it needs that.
pub fn shell_word(word: impl std::fmt::Display) -> String {
    let word = word.to_string();
    let is_plain = word.chars().all(|c| c.is_ascii_alphanumeric() || "/.,_-:".contains(c));
    if is_plain { word } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
