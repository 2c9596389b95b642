//! How a call travels in HTTP/2: its message, its deadline, its replies and its status.

use crate::gateway::http::request::single;
use crate::gateway::http::{Problem, read_bytes};
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use http_body_util::BodyExt;
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, timeout_at};
use tonic::codec::{BufferSettings, EncodeBody};
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use tonic_prost::ProstEncoder;

const CONTENT_TYPE: &str = "application/grpc";
/// A message follows a flag for compression and four bytes with its length.
const PREFIX: usize = 5;
/// A stream sends its ready messages together, up to about this many bytes.
const CHUNK: usize = 32 << 10;

/// A client's library reports a broken connection as `UNAVAILABLE`. So that code cannot promise
/// that a write was not executed, and `ABORTED` takes its place.
impl From<Problem> for Status {
    fn from(problem: Problem) -> Status {
        let (status, detail, headers) = problem.into_parts();
        let code = match status {
            StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE => Code::InvalidArgument,
            StatusCode::UNAUTHORIZED => Code::Unauthenticated,
            StatusCode::FORBIDDEN => Code::PermissionDenied,
            StatusCode::GONE => Code::OutOfRange,
            StatusCode::PRECONDITION_FAILED => Code::FailedPrecondition,
            StatusCode::TOO_MANY_REQUESTS => Code::ResourceExhausted,
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::REQUEST_TIMEOUT => Code::Aborted,
            StatusCode::UNPROCESSABLE_ENTITY => {
                return Status::already_exists("not executed: another write had this `request_id`");
            }
            _ => Code::Unknown,
        };
        Status::with_metadata(code, detail, MetadataMap::from_headers(headers))
    }
}

/// The reply to a request that is no call. An error of gRPC has the HTTP status 200, which such a
/// client would take for a success.
pub fn refuse_other_content(request: &Request) -> Option<Response> {
    let content = request.headers().get(header::CONTENT_TYPE);
    let is_grpc = content.is_some_and(|it| it == CONTENT_TYPE || it == "application/grpc+proto");
    (!is_grpc || request.method() != Method::POST).then(|| {
        let detail = "this port serves gRPC: send a POST with `content-type: application/grpc`";
        Problem::refused(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail).into_response()
    })
}

/// Refuses the headers that change the meaning of a write over HTTP.
pub fn check_metadata(headers: &HeaderMap) -> Result<(), Problem> {
    headers.keys().try_for_each(|name| {
        let field = match name.as_str() {
            "idempotency-key" => "request_id",
            "if-match" | "if-none-match" => "condition",
            _ => return Ok(()),
        };
        Err(Problem::invalid(format!("not executed: cannot honour `{name}`: set `{field}`")))
    })
}

pub fn deadline(headers: &HeaderMap) -> Result<Option<Instant>, Problem> {
    static TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
    let Some(text) = single(headers, TIMEOUT.clone())? else { return Ok(None) };
    let timeout = parse_timeout(text).ok_or_else(|| {
        Problem::invalid(format!("`grpc-timeout` is `{text}`: use a number and a unit, as in `5S`"))
    })?;
    Ok(Instant::now().checked_add(timeout))
}

fn parse_timeout(text: &str) -> Option<Duration> {
    let (count, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3_600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(count.parse().ok()?)
}

/// The argument of a method.
pub trait CallArgument: Message + Default {
    /// The fields have the numbers from 1 to this one.
    const FIELDS: u32;
}

/// The one message of a call. tonic's decoder would report a bad message as `INTERNAL`, which
/// leaves the outcome open.
pub struct CallBody(Bytes);

impl CallBody {
    pub async fn read(body: Body, time: Duration) -> Result<CallBody, Status> {
        let body = read_bytes(body, time).await?;
        match body.split_first_chunk::<PREFIX>() {
            Some(([0, size @ ..], rest)) if u32::from_be_bytes(*size) as usize == rest.len() => {
                Ok(CallBody(body.slice(PREFIX..)))
            }
            Some(([1, ..], _)) => Err(Status::unimplemented("not executed: turn compression off")),
            _ => Err(Status::invalid_argument("not executed: send exactly one whole message")),
        }
    }

    /// Refuses an unknown field: a later release may define it as a condition.
    pub fn decode<M: CallArgument>(self) -> Result<M, Problem> {
        let invalid = |error| Problem::invalid(format!("not executed: {error}"));
        let mut rest = &self.0[..];
        while !rest.is_empty() {
            let (field, kind) = decode_key(&mut rest).map_err(invalid)?;
            if field > M::FIELDS {
                let detail = format!("not executed: this release does not know field {field}");
                return Err(Problem::invalid(detail));
            }
            skip_field(kind, field, &mut rest, DecodeContext::default()).map_err(invalid)?;
        }
        M::decode(self.0).map_err(invalid)
    }
}

/// A message with its prefix.
pub fn framed(message: &impl Message) -> Vec<u8> {
    let size = message.encoded_len();
    let mut bytes = Vec::with_capacity(PREFIX + size);
    bytes.push(0);
    bytes.extend((size as u32).to_be_bytes());
    message.encode(&mut bytes).expect("a vector grows");
    bytes
}

pub fn response<B>(body: B) -> Response<B> {
    let mut response = Response::new(body);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
    response
}

/// The trailers of a call that has succeeded.
pub fn success() -> HeaderMap {
    HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))])
}

/// Sends the messages of an endless stream until its first error, until the deadline, or until the
/// sender of `stopping` is dropped.
pub fn streaming<M: Message + 'static>(
    messages: BoxStream<'static, Result<M, Status>>,
    deadline: Option<Instant>,
    mut stopping: watch::Receiver<()>,
) -> Response {
    let end = async move {
        match deadline {
            Some(deadline) => _ = timeout_at(deadline, stopping.changed()).await,
            None => _ = stopping.changed().await,
        }
    };
    let reason = async move {
        Err(match deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            true => Status::deadline_exceeded("the deadline has passed"),
            false => Status::unavailable("the node is stopping: continue at another node"),
        })
    };
    let messages = messages.take_until(end).chain(stream::once(reason));
    let encoder = ProstEncoder::new(BufferSettings::new(CHUNK, CHUNK));
    response(Body::new(EncodeBody::new_server(encoder, messages, None, Default::default(), None)))
}

/// Keeps a permit until the last byte of the response is sent. HTTP/2 queues the bytes that a
/// client is not ready for, even after the end of the call.
pub fn holding(permit: OwnedSemaphorePermit, response: Response) -> Response {
    let permit = Arc::new(permit);
    let hold = move |bytes: Bytes| held(permit.clone(), bytes);
    response.map(|body| Body::new(body.map_frame(move |frame| frame.map_data(&hold))))
}

/// Keeps a permit until these bytes are sent.
pub fn held(permit: impl Send + 'static, bytes: impl AsRef<[u8]> + Send + 'static) -> Bytes {
    Bytes::from_owner(UnsentBytes { bytes, _permit: permit })
}

struct UnsentBytes<B, P> {
    bytes: B,
    _permit: P,
}

impl<B: AsRef<[u8]>, P> AsRef<[u8]> for UnsentBytes<B, P> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}
