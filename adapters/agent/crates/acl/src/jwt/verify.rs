//! Checks a JWT's signature and claims.

use std::collections::BTreeMap;

use jsonwebtoken::{Header, Validation};
use serde::Serialize;
use serde_json::Value;
use thiserror::Error;
use tidings_agent_runtime::env;

use super::config::{Config, Key};
use super::provider;

const BYTES_MAX: usize = 16 << 10;

/// No message quotes the JWT, which is a credential.
#[derive(Debug, Error, PartialEq, Eq)]
pub(crate) enum JwtError {
    #[error("it exceeds the limit of {BYTES_MAX} bytes")]
    TooLarge,
    #[error("it is malformed, or has a critical extension")]
    Malformed,
    #[error("its algorithm is not in JWTSupportedAlgs")]
    Algorithm,
    #[error("no known key verifies its signature")]
    Signature,
    #[error("the keys to verify it cannot be fetched from JWKSURL; see the store host's log")]
    NoKeys,
    #[error("it has none of the claims exp, nbf and iat")]
    Timeless,
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet")]
    Early,
    #[error("its iss claim is not BoundIssuer")]
    Issuer,
    #[error("its aud claim does not match BoundAudiences")]
    Audience,
    #[error("its claim {0:?} has the wrong type")]
    Type(String),
}

/// The mapped claims, as selectors see them.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Claims {
    pub(crate) value: BTreeMap<String, String>,
    pub(crate) list: BTreeMap<String, Vec<String>>,
    /// The claim `sub`, for the log.
    #[serde(skip)]
    pub(crate) subject: String,
}

/// A JWT with an acceptable header. Nothing has been verified.
pub(crate) struct Jwt<'a> {
    text: &'a str,
    header: Header,
    pub(super) config: &'a Config,
}

impl<'a> Jwt<'a> {
    pub(crate) fn parse(text: &'a str, config: &'a Config) -> Result<Self, JwtError> {
        if text.len() > BYTES_MAX {
            return Err(JwtError::TooLarge);
        }
        let text = text.trim();
        let header = jsonwebtoken::decode_header(text)
            .ok()
            .filter(|it| it.crit.is_none())
            .ok_or(JwtError::Malformed)?;
        if config.algorithms.contains(&header.alg) {
            Ok(Jwt { text, header, config })
        } else {
            Err(JwtError::Algorithm)
        }
    }

    pub(crate) fn verify(&self, keys: &[Key]) -> Result<Claims, JwtError> {
        provider::install();
        // Consul's rules for these claims differ from the library's.
        let mut validation = Validation::new(self.header.alg);
        (validation.validate_exp, validation.validate_aud) = (false, false);
        validation.required_spec_claims.clear();
        let wanted = self.header.kid.as_ref().filter(|id| !id.is_empty());
        let mut candidates = keys.iter().filter(|it| it.id.as_ref().zip(wanted).is_none_or(|(a, b)| a == b));
        let verified =
            candidates.find_map(|it| jsonwebtoken::decode::<Value>(self.text, &it.key, &validation).ok());
        check_claims(&verified.ok_or(JwtError::Signature)?.claims, self.config)
    }
}

fn check_times(claims: &Value, config: &Config) -> Result<(), JwtError> {
    let time = |name: &str| {
        let claim = claims.get(name).filter(|it| !it.is_null());
        claim.map(|it| it.as_f64().ok_or_else(|| JwtError::Type(name.to_owned()))).transpose()
    };
    let start = time("iat")?.into_iter().chain(time("nbf")?).reduce(f64::max);
    let end = time("exp")?.or(start.map(|it| it + config.expiration_leeway)).ok_or(JwtError::Timeless)?;
    match env::now().timestamp_millis() as f64 / 1e3 {
        now if now - config.clock_skew > end => Err(JwtError::Expired),
        now if now + config.clock_skew < start.unwrap_or(end - config.not_before_leeway) => {
            Err(JwtError::Early)
        }
        _ => Ok(()),
    }
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

pub(crate) fn check_claims(claims: &Value, config: &Config) -> Result<Claims, JwtError> {
    check_times(claims, config)?;
    if !config.issuer.is_empty() && claims["iss"] != config.issuer {
        return Err(JwtError::Issuer);
    }
    let find = |name: &str| {
        if name.starts_with('/') { claims.pointer(name) } else { claims.get(name) }.filter(|it| !it.is_null())
    };
    // A JWT with an audience is meant for someone else, unless that audience is bound.
    let audiences = find("aud").map_or(&[][..], items);
    let is_bound = audiences.iter().any(|it| config.audiences.iter().any(|bound| it == bound));
    if !(is_bound || audiences.is_empty() && config.audiences.is_empty()) {
        return Err(JwtError::Audience);
    }
    let text = |claim: &String, value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
        _ => Err(JwtError::Type(claim.clone())),
    };
    let mut mapped =
        Claims { subject: claims["sub"].as_str().unwrap_or_default().to_owned(), ..Claims::default() };
    for (claim, name) in &config.values {
        if let Some(value) = find(claim) {
            mapped.value.insert(name.clone(), text(claim, value)?);
        }
    }
    for (claim, name) in &config.lists {
        if let Some(value) = find(claim) {
            mapped.list.insert(
                name.clone(),
                items(value).iter().map(|it| text(claim, it)).collect::<Result<_, _>>()?,
            );
        }
    }
    Ok(mapped)
}
