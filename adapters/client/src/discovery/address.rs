//! URLs of stores: `scheme://user:password@host:port,host:port/path?key=value`.

use std::collections::BTreeMap;
use std::fmt;

use percent_encoding::percent_decode_str;

use super::error::Error;

/// A URL of a store in its parts, each decoded.
///
/// Secrets appear neither in [`Debug`](fmt::Debug) and [`Display`](fmt::Display) output nor in errors.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Address {
    /// In lower case.
    pub(crate) scheme: String,
    pub(crate) user: String,
    pub(crate) password: String,
    /// As they were given: `host` or `host:port`.
    pub(crate) hosts: Vec<String>,
    /// Without slashes at its ends.
    pub(crate) path: String,
    pub(crate) params: BTreeMap<String, String>,
}

impl Address {
    /// Reads a URL.
    ///
    /// # Errors
    /// [`Error::Invalid`] with what is wrong with it.
    pub(crate) fn parse(url: &str) -> Result<Address, Error> {
        let wrong = |what: &str| Error::Invalid(format!("the store URL {what}"));
        let url = url.trim();
        let Some((scheme, rest)) = url.split_once("://") else {
            return Err(wrong(
                "must begin with tidings://, consul://, etcd://, zookeeper:// or exhibitor://",
            ));
        };
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        // What looks like a host or a parameter may be half of a password.
        if login.is_empty() && path.contains('@') {
            return Err(wrong(
                "has an '@' after a '/': encode '/' in a password as %2F, and '@' in a path as %40",
            ));
        }
        if login.is_empty() && query.contains('@') {
            return Err(wrong(
                "has an '@' after a '?': encode '?' in a password as %3F, and '@' in a parameter as %40",
            ));
        }
        let decode = |what: &str, text: &str| {
            let decoded = percent_decode_str(text).decode_utf8().map(String::from);
            decoded.map_err(|_| wrong(&format!("has a {what} that is not valid UTF-8")))
        };
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let mut params = BTreeMap::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            params.insert(decode("parameter", key)?, decode("parameter", value)?);
        }
        Ok(Address {
            scheme: scheme.to_ascii_lowercase(),
            user: decode("user", user)?,
            password: decode("password", password)?,
            hosts: hosts
                .split(',')
                .map(str::trim)
                .filter(|host| !host.is_empty())
                .map(str::to_owned)
                .collect(),
            path: decode("path", path)?.trim_matches('/').to_owned(),
            params,
        })
    }

    /// Removes a parameter, so that only unknown ones remain at the end.
    pub(crate) fn take(&mut self, key: &str) -> Option<String> {
        self.params.remove(key).filter(|value| !value.is_empty())
    }

    /// Checks that all parameters were [taken](Self::take).
    ///
    /// # Errors
    /// [`Error::Invalid`] with the first unknown parameter, and the known ones.
    pub(crate) fn done(&self, known: &[&str]) -> Result<(), Error> {
        let Some((key, value)) = self.params.first_key_value() else { return Ok(()) };
        let (scheme, known) = (&self.scheme, known.join(", "));
        let key = match value.as_str() {
            // It may be the rest of a token.
            "" => "with no value (if the previous value contains '&', encode it as %26)".to_owned(),
            _ => format!("{key:?}"),
        };
        Err(Error::Invalid(format!(
            "{scheme}:// URL has an unknown parameter {key}; supported parameters: {known}"
        )))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme, self.hosts.join(","))?;
        if self.path.is_empty() { Ok(()) } else { write!(f, "/{}", self.path) }
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    #[test]
    fn a_url_has_its_parts_and_hides_its_secrets() {
        let mut address = Address::parse("ETCD://me:s%40cret@a:1,b/x/y/?token=t%2Fk&dc=").unwrap();
        assert_eq!((&*address.scheme, &*address.user, &*address.password), ("etcd", "me", "s@cret"));
        assert_eq!((address.hosts.join(" "), &*address.path), ("a:1 b".to_owned(), "x/y"));
        assert_eq!(format!("{address} {address:?}"), "etcd://a:1,b/x/y etcd://a:1,b/x/y");
        assert_eq!((address.take("token").as_deref(), address.take("dc")), (Some("t/k"), None));
        assert!(address.done(&[]).is_ok());
        address.params.insert("tokne".into(), "s3cret".into());
        let error = address.done(&["token", "dc"]).unwrap_err().to_string();
        assert_eq!(error, r#"etcd:// URL has an unknown parameter "tokne"; supported parameters: token, dc"#);
        let rest = Address::parse("consul://a?token=s3&cret").unwrap();
        assert!(!rest.done(&["token"]).unwrap_err().to_string().contains("cret"));
    }

    #[test]
    fn what_is_no_url_is_named_without_its_secrets() {
        for (url, expected) in [
            ("", "must begin with"),
            ("127.0.0.1:2379", "must begin with"),
            ("etcd://me:s3/cret@a", "encode '/' in a password as %2F"),
            ("etcd://me:s3cret%ff@a", "a password that is not valid UTF-8"),
            ("etcd://me:s?3cret@a", "encode '?' in a password as %3F"),
        ] {
            let error = Address::parse(url).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("s3"), "{error}");
        }
    }

    quickcheck! {
        fn any_text_is_a_url_or_an_error(text: String) -> bool {
            let _ = (Address::parse(&text), Address::parse(&format!("etcd://{text}")));
            true
        }
    }
}
