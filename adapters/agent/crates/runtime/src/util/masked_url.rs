//! Displays URLs without their secrets.

use std::fmt;

const MASK: &str = "***";

/// A URL or an address for logs, errors and listings. It hides the password, a username without a password, the values in
/// the query, and the fragment. It works on text, because a mistyped URL contains the same secrets as a valid one.
#[derive(Clone, Copy)]
pub struct MaskedUrl<'a> {
    text: &'a str,
    shows_path: bool,
}

impl<'a> MaskedUrl<'a> {
    pub const fn new(text: &'a str) -> Self {
        MaskedUrl { text, shows_path: true }
    }

    /// Also hides the path, which is the only credential of many webhooks.
    pub const fn without_path(text: &'a str) -> Self {
        MaskedUrl { text, shows_path: false }
    }

    /// Masks each URL in a shell command or in its output, including the path.
    pub fn all_in(text: &str) -> String {
        let is_delimiter = |c: char| c.is_whitespace() || c == '"' || c == '\'';
        let mask = |piece: &str| {
            let word = piece.trim_end_matches(is_delimiter);
            match word.find("://").or_else(|| word.find(":/").filter(|at| word[*at..].contains(['@', '?']))) {
                Some(at) => {
                    format!("{}{}{}", &word[..at], MaskedUrl::without_path(&word[at..]), &piece[word.len()..])
                }
                None => piece.to_owned(),
            }
        };
        text.split_inclusive(is_delimiter).map(mask).collect()
    }
}

impl fmt::Display for MaskedUrl<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, rest) = split_scheme(self.text);
        f.write_str(scheme)?;
        let (credentials, rest) = split_credentials(rest);
        match credentials.map(|it| it.split_once(':')) {
            Some(Some((user, password))) if !password.is_empty() => write!(f, "{user}:{MASK}@")?,
            Some(_) => write!(f, "{MASK}@")?,
            None => {}
        }
        let (host, rest) = rest.split_at(end_of_host(rest));
        if !self.shows_path && rest.len() > 1 {
            return write!(f, "{host}/{MASK}");
        }
        let (path, rest) = rest.split_at(rest.find(['?', '#']).unwrap_or(rest.len()));
        write!(f, "{host}{path}")?;
        let (query, fragment) = rest.split_at(rest.find('#').unwrap_or(rest.len()));
        for (at, pair) in query.strip_prefix('?').into_iter().flat_map(|query| query.split('&')).enumerate() {
            f.write_str(if at == 0 { "?" } else { "&" })?;
            // A bare token may end in base64 padding.
            match pair.trim_end_matches('=').split_once('=') {
                Some((name, _)) => write!(f, "{name}={MASK}")?,
                None => f.write_str(MASK)?,
            }
        }
        if fragment.is_empty() { Ok(()) } else { write!(f, "#{MASK}") }
    }
}

/// Splits after `SCHEME:` and any number of slashes.
fn split_scheme(text: &str) -> (&str, &str) {
    match text.split_once(':') {
        Some((scheme, rest)) if rest.starts_with(['/', '\\']) && !scheme.contains(['@', '/', '?']) => {
            text.split_at(text.len() - rest.trim_start_matches(['/', '\\']).len())
        }
        _ => ("", text),
    }
}

fn end_of_host(text: &str) -> usize {
    text.find(['/', '\\', '?', '#']).unwrap_or(text.len())
}

fn split_credentials(text: &str) -> (Option<&str>, &str) {
    let authority = &text[..end_of_host(text)];
    // A colon without a port number starts a password, which may contain an unescaped slash.
    let has_password = !authority.starts_with('[')
        && authority.split_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_err());
    let at = authority.rfind('@').or_else(|| text.rfind('@').filter(|_| has_password));
    at.map_or((None, text), |at| (Some(&text[..at]), &text[at + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_masked_in_valid_and_mistyped_urls() {
        for (url, shown) in [
            ("http://u:p@h/?a=b&c&dA==#e", "http://u:***@h/?a=***&***&***#***"),
            ("http:\\\\u:p@h/", "http:\\\\u:***@h/"),
            ("https:/u:p@ss@h", "https:/u:***@h"),
            ("u:p@h/x", "u:***@h/x"),
            ("http://u:p/q?r@h:99999/", "http://u:***@h:99999/"),
            ("https://token@h", "https://***@h"),
            ("https://token:@h", "https://***@h"),
            ("h?next=http://x/secret", "h?next=***"),
            ("http://h:80/a@b", "http://h:80/a@b"),
            ("[::1]:80/grpc.Service", "[::1]:80/grpc.Service"),
        ] {
            assert_eq!(MaskedUrl::new(url).to_string(), shown);
        }
    }

    #[test]
    fn only_the_urls_in_a_command_change() {
        for (command, shown) in [
            ("curl -d @- 'https://h/T0/key?a=b'  >log", "curl -d @- 'https://h/***'  >log"),
            ("URL=htps:/u:p@h run http://h/", "URL=htps:/u:***@h run http://h/"),
            ("PATH=/bin:/usr/bin scp a me@h:/tmp/a", "PATH=/bin:/usr/bin scp a me@h:/tmp/a"),
        ] {
            assert_eq!(MaskedUrl::all_in(command), shown);
        }
    }
}
