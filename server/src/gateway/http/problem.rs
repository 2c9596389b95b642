//! Errors as problem details (RFC 9457).

use crate::client::disks::explain_refusal;
use crate::client::{Client, ClientError, WatchError};
pub use crate::key_text::json_line;
use axum::http::header::{ALLOW, CONNECTION, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Serialize;

/// The result of a handler.
pub type HandlerResult = Result<Response, Problem>;

/// Why a request was not successful. A browser or program gets it as a reply.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{detail}")]
pub struct Problem {
    status: StatusCode,
    /// What became of the operation, as in the metrics.
    pub outcome: &'static str,
    detail: String,
    /// Further headers of the reply.
    headers: Box<HeaderMap>,
}

/// The body of the reply. Without a `type`, the title repeats the meaning of the status.
#[derive(Serialize)]
struct Details<'a> {
    title: &'a str,
    status: u16,
    outcome: &'a str,
    detail: &'a str,
}

impl Problem {
    fn new(status: StatusCode, outcome: &'static str, detail: impl Into<String>) -> Problem {
        Problem { status, outcome, detail: detail.into(), headers: Box::default() }
    }

    pub fn with_headers(self, headers: HeaderMap) -> Problem {
        Problem { headers: Box::new(headers), ..self }
    }

    pub fn into_parts(self) -> (StatusCode, String, HeaderMap) {
        (self.status, self.detail, *self.headers)
    }

    /// The request may have been executed, or may be executed later.
    pub fn unknown(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::GATEWAY_TIMEOUT, "unknown", detail)
    }

    /// The request was not executed and never will be.
    pub fn refused(status: StatusCode, detail: impl Into<String>) -> Problem {
        Problem::new(status, "refused", detail)
    }

    pub fn invalid(detail: impl Into<String>) -> Problem {
        Problem::refused(StatusCode::BAD_REQUEST, detail)
    }

    pub fn wrong_method(allowed: &'static str, detail: &str) -> Problem {
        Problem::refused(StatusCode::METHOD_NOT_ALLOWED, detail)
            .with_headers(HeaderMap::from_iter([(ALLOW, HeaderValue::from_static(allowed))]))
    }

    pub fn not_found(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::NOT_FOUND, "not_found", detail)
    }

    /// The condition of a request did not hold. The key has this version; 0: it is absent.
    pub fn condition_failed(version: u64) -> Problem {
        let detail = match version {
            0 => "not executed: the key does not exist".into(),
            version => format!("not executed: the key has version {version}"),
        };
        Problem::new(StatusCode::PRECONDITION_FAILED, "condition_failed", detail)
    }

    pub fn no_room() -> Problem {
        let detail = format!("not executed: {}", kvapi::NO_ROOM);
        Problem::refused(StatusCode::INSUFFICIENT_STORAGE, detail)
    }

    /// Adds the disks that are full to a refusal for lack of space.
    pub(crate) async fn naming_disks(self, client: &Client, key: &[u8]) -> Problem {
        if self.status != StatusCode::INSUFFICIENT_STORAGE {
            return self;
        }
        Problem { detail: format!("not executed: {}", explain_refusal(client, key).await), ..self }
    }

    pub fn unavailable(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail)
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Problem {
        let (status, outcome) = match &error {
            _ if error.may_have_executed() => return Problem::unknown(error.to_string()),
            ClientError::TooLarge(it) if it.is_lack_of_room() => return Problem::no_room(),
            ClientError::TooLarge(_) => (StatusCode::PAYLOAD_TOO_LARGE, "refused"),
            ClientError::Refused(_) => (StatusCode::CONFLICT, "refused"),
            _ => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
        };
        Problem::new(status, outcome, error.to_string())
    }
}

impl From<WatchError> for Problem {
    fn from(error: WatchError) -> Problem {
        match error {
            WatchError::Compacted { .. } => Problem::refused(StatusCode::GONE, error.to_string()),
            WatchError::ForeignCursor => Problem::invalid(error.to_string()),
            WatchError::Client(error) => error.into(),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let Problem { status, outcome, detail, headers } = self;
        let title = status.canonical_reason().unwrap_or_default();
        let details = Details { title, status: status.as_u16(), outcome, detail: &detail };
        let mut response = (status, *headers, json_line(&details)).into_response();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        match status {
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => {
                headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
            }
            StatusCode::UNAUTHORIZED => {
                headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
            }
            // The rest of the body is still on its way.
            StatusCode::REQUEST_TIMEOUT | StatusCode::PAYLOAD_TOO_LARGE => {
                headers.insert(CONNECTION, HeaderValue::from_static("close"));
            }
            _ => {}
        }
        response
    }
}
