//! Reads the configuration files of both stores, and the secrets that they name.

use super::format;
use crate::migrate::keys::{self, RenamedKeys};
use labrpc::net::{Secret, Tls, TlsError, TlsFiles};
use serde::de::DeserializeOwned;
use std::path::Path;

/// Why a configuration cannot be used, in one line.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{location}: {problem}")]
pub struct ConfigError {
    /// Where the problem is: the path of a file, or for example `the command line`.
    pub location: String,
    pub problem: String,
}

pub(crate) fn read_tls(files: &TlsFiles) -> Result<Tls, ConfigError> {
    let invalid = |TlsError { path, what }| ConfigError {
        location: path.display().to_string(),
        problem: what,
    };
    Tls::load(files).map_err(invalid)
}

/// Reads a shared secret. Ignores whitespace before and after the secret.
pub(crate) fn read_secret(path: &Path) -> Result<Secret, ConfigError> {
    let invalid = |problem| ConfigError { location: path.display().to_string(), problem };
    let secret = userio::secret::read(path)
        .map_err(|error| invalid(format!("cannot read the secret: {error}")))?;
    if secret.len() < Secret::MIN_LEN {
        let (length, min) = (secret.len(), Secret::MIN_LEN);
        return Err(invalid(format!(
            "the secret has {length} bytes: use at least {min} random bytes"
        )));
    }
    Ok(Secret::new(&secret))
}

/// Parses a file. The error is one line, which refers to the `page` about its format.
pub(crate) fn parse_toml<T: DeserializeOwned>(
    text: &str,
    page: &str,
    renamed: RenamedKeys,
) -> Result<T, String> {
    format::check_config(text)?;
    deserialize_toml(text, renamed).map_err(|error| {
        let line = error.span().map(|span| text[..span.start].matches('\n').count() + 1);
        // Text from a web page has spaces and quotes that only look like those of TOML.
        let source = line.and_then(|line| text.lines().nth(line - 1)?.split('#').next());
        let is_lookalike = |c: &char| !c.is_ascii() && (c.is_whitespace() || "‘’“”".contains(*c));
        let hint = source.and_then(|it| it.chars().find(is_lookalike)).map_or(String::new(), |c| {
            format!("; replace the character U+{:04X} by a plain space or quote", u32::from(c))
        });
        let line = line.map_or(String::new(), |line| format!("line {line}: "));
        let problem = error.message().trim().replace('\n', ", ");
        format!("{line}{problem}{hint} (see {page})")
    })
}

pub(crate) fn deserialize_toml<T: DeserializeOwned>(
    text: &str,
    renamed: RenamedKeys,
) -> Result<T, toml::de::Error> {
    let mut table = toml::de::DeTable::parse(text)?;
    keys::upgrade(table.get_mut(), renamed);
    T::deserialize(toml::de::Deserializer::from(table))
}
