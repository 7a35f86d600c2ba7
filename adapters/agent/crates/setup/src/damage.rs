//! Names what has happened to a document on its way through shells, editors and secret stores. Nothing here quotes the
//! text, which has secrets.

use std::borrow::Cow;

use tidings_agent_runtime::util::text;

const ENCRYPTED: &str = "it is encrypted. Decrypt it first";
/// How the output of Ansible Vault, GnuPG, age and OpenSSL starts.
const ENCRYPTED_STARTS: [&str; 6] =
    ["$ANSIBLE_VAULT", "-----BEGIN PGP", "age-encryption.org", "-----BEGIN AGE", "Salted__", "U2FsdGVk"];

/// Ansible turns any text that looks like JSON into a dictionary, and then prints that as Python does. No value in a
/// document has a quote, so the JSON is easy to get back. The checksum proves the result.
pub(crate) fn undo_python_notation(text: &str) -> Cow<'_, str> {
    match text.starts_with("{'") {
        true => text.replace('\'', "\"").replace("\": None", "\": null").into(),
        false => text.into(),
    }
}

/// Why a text does not start like a JSON object.
pub(crate) fn of_start(text: &str) -> Option<String> {
    let starts_with = |starts: &[&str]| starts.iter().any(|start| text.starts_with(start));
    let is_base64 =
        text.chars().all(|c| c.is_ascii_alphanumeric() || c.is_whitespace() || "+/=-_".contains(c));
    let cause = if text.is_empty() {
        "it is empty. Check the command or the variable that provides it"
    } else if starts_with(&ENCRYPTED_STARTS) {
        ENCRYPTED
    } else if text.contains(['\0', char::REPLACEMENT_CHARACTER]) {
        "it is binary data. If it is compressed or encrypted, undo that first"
    } else if is_base64 && starts_with(&["ew", "ey", "H4sI"]) {
        "it is encoded in base64. Decode it first, for example with `base64 -d`"
    } else if starts_with(&["#", "//", "/*"]) {
        "it starts with a comment, which JSON does not allow. Remove the comment"
    } else if starts_with(&["\"{", "'{"]) {
        "it is enclosed in quotes. Pass the text itself, for example with `jq -r`"
    } else if let Some(cause) = text::pasted(text) {
        return Some(cause);
    } else if text.contains("\"sha256\"") {
        "it has text before the opening brace. Remove that text"
    } else {
        return None;
    };
    Some(cause.to_owned())
}

/// Why an object has another `kind` than the expected one.
pub(crate) fn of_kind(kind: &str) -> Option<&'static str> {
    Some(match kind {
        "Tidings cluster file" => {
            "it is the cluster file, which has all secrets and belongs on no host. Use a file that ends in .bundle"
        }
        "Tidings bundle" => "it is a bundle",
        "Tidings setup record" => "it is a host's record of its bundle",
        // SOPS encrypts the values of a JSON file.
        _ if kind.starts_with("ENC[") => ENCRYPTED,
        _ => return None,
    })
}

pub(crate) fn of_syntax(text: &str, error: &serde_json::Error) -> Option<String> {
    if !error.is_syntax() {
        return None;
    }
    let breaks_string = text.lines().any(|line| line.matches('"').count() % 2 == 1);
    text::cause(text, error).or_else(|| {
        let cause = "a string has a line break. `echo` in some shells causes that, and so does wrapping long lines. \
                     Copy the file itself, or pass it with `printf '%s'`";
        breaks_string.then(|| cause.to_owned())
    })
}
