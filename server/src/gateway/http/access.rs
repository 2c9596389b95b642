//! Who may do what.
//!
//! | the port | a request needs |
//! |---|---|
//! | has TLS | a certificate of the cluster |
//! | is on a loopback address, in a store without a secret or TLS | the node's own user and a `Host` that names this machine, or the token |
//! | is any other | the token |
//!
//! The control of nodes always needs the token.
//!
//! A browser on this machine can reach a loopback address, and sends requests for every page that
//! it shows. Therefore a node refuses a request that changes data if its page comes from another
//! site. An attacker can also give the name of a site the address of this machine ("DNS
//! rebinding"). The node recognizes such a request by the name in `Host`.

use super::problem::Problem;
use super::request::has_effect;
use crate::files::ConfigError;
use crate::node::exposure::PortCredential;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, StatusCode, Version, header};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use subtle::ConstantTimeEq;
use userio::text::{self, TextLimits};

/// Minimum length of a token, in bytes.
const MIN_TOKEN: usize = 16;
/// Paths that need no token, because they reveal no data: the page of the dashboard, on which the
/// user enters the token, and what load balancers and programs read first.
const OPEN: [&str; 6] = [
    "/",
    "/healthz",
    "/readyz",
    "/openapi.json",
    "/grpc.health.v1.Health/Check",
    "/grpc.health.v1.Health/Watch",
];
/// The files of the dashboard.
const OPEN_PREFIX: &str = "/dashboard/";

/// A port for clients, as the configuration describes it.
#[derive(Clone, Copy)]
pub(crate) struct ClientPort {
    pub protocol: &'static str,
    pub address: SocketAddr,
    /// Whether a certificate admits a client.
    pub has_tls: bool,
    /// Whether the store has a secret or TLS. Then no port may let a client in without credentials.
    pub is_protected: bool,
    /// The settings that give the port its credentials.
    pub remedy: &'static str,
}

impl ClientPort {
    pub fn credential(self) -> PortCredential {
        if self.has_tls {
            PortCredential::Certificate
        } else if self.is_protected || !self.address.ip().is_loopback() {
            PortCredential::Token
        } else {
            PortCredential::Owner
        }
    }

    /// The error if the port demands a token that no client could send.
    pub fn lacks_credentials(self) -> ConfigError {
        let ClientPort { protocol, address, remedy, .. } = self;
        let problem = if address.ip().is_loopback() {
            format!("{protocol} on {address} would bypass the store's secret or TLS: {remedy}")
        } else {
            format!("other machines could use {protocol} on {address} without a token: {remedy}")
        };
        ConfigError { location: "the cluster configuration".into(), problem }
    }
}

/// Marks a request on a loopback address that does not come from the node's own user.
#[derive(Clone, Copy)]
pub(crate) struct FromOtherUser;

/// Decides whether a node serves a request.
#[derive(Clone)]
pub struct Access {
    token: Option<Vec<u8>>,
    demands: PortCredential,
}

impl Access {
    /// Reads the token.
    ///
    /// # Errors
    /// [`ConfigError`] if the token is unusable, or if the port needs one and there is none.
    pub(crate) fn new(port: ClientPort, token_file: Option<&Path>) -> Result<Access, ConfigError> {
        match (token_file.map(read_token).transpose()?, port.credential()) {
            (None, PortCredential::Token) => Err(port.lacks_credentials()),
            (token, demands) => Ok(Access { token, demands }),
        }
    }

    /// For a port on a loopback address, in a store without a secret, TLS or a token.
    pub(crate) fn for_owner() -> Access {
        Access { token: None, demands: PortCredential::Owner }
    }

    /// The rules for the other users of this machine. `None` if they have no way in.
    pub(crate) fn for_other_users(&self) -> Option<Access> {
        match self.demands {
            PortCredential::Owner => {
                Some(Access { token: Some(self.token.clone()?), demands: PortCredential::Token })
            }
            _ => Some(self.clone()),
        }
    }

    pub(crate) fn credential(&self) -> PortCredential {
        self.demands
    }

    pub(crate) fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// Returns whether a request has the token, which also unlocks the controls of the dashboard.
    pub fn is_admin(&self, headers: &HeaderMap) -> bool {
        bearer(headers).is_some_and(|given| self.is_token(given))
    }

    /// Returns whether a Redis client with this password, or without one, may use the store. If
    /// there is no token, every password is correct, as in Redis.
    pub(crate) fn admits(&self, password: Option<&[u8]>) -> bool {
        match password {
            Some(password) => self.token.is_none() || self.is_token(password),
            None => self.demands != PortCredential::Token,
        }
    }

    fn is_token(&self, given: &[u8]) -> bool {
        // In constant time, so that the duration does not reveal how many bytes are correct.
        self.token.as_deref().is_some_and(|token| bool::from(token.ct_eq(given)))
    }

    /// Returns why a request is refused, before its body is read.
    pub(crate) fn check(&self, request: &Request) -> Result<(), Problem> {
        let (headers, path) = (request.headers(), request.uri().path());
        let (host, is_admin) = (host(request)?, self.is_admin(headers));
        let is_open = OPEN.contains(&path) || path.starts_with(OPEN_PREFIX);
        if self.demands == PortCredential::Token && !is_admin && !is_open {
            let detail = "this node needs a token: send `Authorization: Bearer TOKEN`";
            return Err(Problem::refused(StatusCode::UNAUTHORIZED, detail));
        }
        let is_for_owner = self.demands == PortCredential::Owner && !is_admin;
        if is_for_owner && !is_open && request.extensions().get::<FromOtherUser>().is_some() {
            let detail = "without a token, this node serves only the user who runs it";
            return Err(Problem::refused(StatusCode::UNAUTHORIZED, detail));
        }
        if is_for_owner && !host.is_none_or(names_this_machine) {
            let detail = "without a token, the URL must name localhost or 127.0.0.1";
            return Err(Problem::refused(StatusCode::FORBIDDEN, detail));
        }
        if has_effect(request) && is_foreign(headers, host) {
            let detail = "a page from another site must not change data here";
            return Err(Problem::refused(StatusCode::FORBIDDEN, detail));
        }
        Ok(())
    }
}

/// Reads the token from its file. Ignores whitespace before and after the token.
fn read_token(path: &Path) -> Result<Vec<u8>, ConfigError> {
    let invalid = |problem| ConfigError { location: path.display().to_string(), problem };
    let text = text::read(path, TextLimits::SMALL)
        .map_err(|error| invalid(format!("cannot read the token: {error}")))?;
    let token = text.as_bytes().trim_ascii();
    if token.len() < MIN_TOKEN || !token.iter().all(u8::is_ascii_graphic) {
        return Err(invalid(format!(
            "the token must have at least {MIN_TOKEN} printable ASCII characters without spaces"
        )));
    }
    Ok(token.to_vec())
}

fn bearer(headers: &HeaderMap) -> Option<&[u8]> {
    let value = headers.get(header::AUTHORIZATION)?.as_bytes();
    let (scheme, token) = value.split_at_checked("Bearer ".len())?;
    scheme.eq_ignore_ascii_case(b"Bearer ").then(|| token.trim_ascii())
}

/// Returns the host and port that a request names.
fn host(request: &Request) -> Result<Option<&str>, Problem> {
    let mut hosts = request.headers().get_all(header::HOST).iter();
    match (request.uri().authority(), hosts.next(), hosts.next()) {
        (_, _, Some(_)) => Err(Problem::invalid("`Host` is repeated")),
        // An absolute URL takes precedence (RFC 9112, 3.2.2).
        (Some(authority), _, _) => Ok(Some(authority.as_str())),
        (None, Some(host), _) => {
            host.to_str().map(Some).map_err(|_| Problem::invalid("`Host` is not a name"))
        }
        (None, None, _) if request.version() == Version::HTTP_11 => {
            Err(Problem::invalid("`Host` is missing"))
        }
        _ => Ok(None),
    }
}

/// Returns whether a host, with or without a port, is a loopback address or `localhost`.
fn names_this_machine(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let address = name.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    name.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

/// Returns whether a browser sends the request for a page from another site, or before the user has
/// decided to send it.
fn is_foreign(headers: &HeaderMap, host: Option<&str>) -> bool {
    // A lookup by text would parse the name for each request.
    static PURPOSE: HeaderName = HeaderName::from_static("sec-purpose");
    static SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
    let text =
        |name: &HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let is_prefetch = text(&PURPOSE).is_some_and(|purpose| purpose.starts_with("prefetch"));
    is_prefetch
        || match (text(&SITE), text(&header::ORIGIN)) {
            (Some(site), _) => !["same-origin", "none"].contains(&site),
            // An older browser. Its `Origin` can also be `null`.
            (None, Some(origin)) => origin.split_once("://").map(|(_, origin)| origin) != host,
            (None, None) => false,
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beyond_loopback_a_node_needs_a_token_or_certificates() {
        let temporary = tempfile::tempdir().unwrap();
        let file = temporary.path().join("token");
        let new = |listen: &str, token: Option<&str>, tls| {
            std::fs::write(&file, token.unwrap_or_default()).unwrap();
            let token_file = token.map(|_| file.clone());
            let port = ClientPort {
                protocol: "HTTP",
                address: listen.parse().unwrap(),
                has_tls: tls,
                is_protected: false,
                remedy: "set `token_file` or `tls`",
            };
            Access::new(port, token_file.as_deref()).map_err(|error| error.to_string())
        };
        let token = Some(" 0123456789abcdef\n");
        for (listen, token, tls) in [
            ("127.0.0.1:1", None, false),
            ("[::1]:1", None, false),
            ("10.0.0.1:1", token, false),
            ("0.0.0.0:1", None, true),
        ] {
            assert!(new(listen, token, tls).is_ok(), "{listen}");
        }
        for (listen, token, expected) in [
            ("0.0.0.0:1", None, "without a token: set `token_file` or `tls`"),
            ("[::]:1", None, "without a token: set `token_file` or `tls`"),
            ("127.0.0.1:1", Some("too short"), "at least 16 printable"),
            ("127.0.0.1:1", Some("0123456789 abcdef"), "without spaces"),
        ] {
            let Err(error) = new(listen, token, false) else { panic!("{listen} is open") };
            assert!(error.contains(expected) && !error.contains('\n'), "{error}");
        }
        let access = new("127.0.0.1:1", token, false).unwrap();
        let is_admin = |value: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::AUTHORIZATION, value.parse().unwrap());
            access.is_admin(&headers)
        };
        assert!(is_admin("Bearer 0123456789abcdef") && is_admin("bearer  0123456789abcdef"));
        for wrong in ["0123456789abcdef", "Bearer 0123456789abcdeg", "Bearer 0123456789abcdef0"] {
            assert!(!is_admin(wrong), "{wrong}");
        }
    }

    #[test]
    fn only_loopback_names_mean_this_machine() {
        for name in ["localhost", "LOCALHOST:80", "127.0.0.1:8001", "127.1.2.3", "[::1]:1"] {
            assert!(names_this_machine(name), "{name}");
        }
        for name in ["", "localhost.example", "evil.example:8001", "10.0.0.1", "127.0.0.1.a"] {
            assert!(!names_this_machine(name), "{name}");
        }
    }
}
