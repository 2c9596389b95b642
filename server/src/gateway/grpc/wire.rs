//! How a call travels in HTTP/2: its message, its deadline, its replies and its status.

use crate::gateway::http::request::single;
use crate::gateway::http::{MAX_BODY, Problem, read_bytes};
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use flate2::Compression;
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;
use futures::stream::{self, BoxStream, StreamExt};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Body as _, Frame};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, timeout_at};
use tonic::codec::{BufferSettings, CompressionEncoding, EncodeBody};
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use tonic_prost::ProstEncoder;

const CONTENT_TYPE: &str = "application/grpc";
const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
const ACCEPTED_ENCODINGS: HeaderName = HeaderName::from_static("grpc-accept-encoding");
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
            StatusCode::TOO_MANY_REQUESTS | StatusCode::INSUFFICIENT_STORAGE => {
                Code::ResourceExhausted
            }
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
    let content = content.and_then(|it| it.to_str().ok()?.split(';').next()).unwrap_or_default();
    let is_named = |name: &&str| content.trim_end().eq_ignore_ascii_case(name);
    let is_grpc = [CONTENT_TYPE, "application/grpc+proto"].iter().any(is_named);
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

/// The compression that a client has chosen for its call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CallEncoding {
    Identity,
    /// Also for the replies.
    Gzip,
    /// The client has not said that it accepts gzip in replies.
    GzipInRequest,
    /// The client may still send its message without compression.
    Unknown,
}

impl CallEncoding {
    pub fn of(headers: &HeaderMap) -> CallEncoding {
        let lists = headers.get_all(ACCEPTED_ENCODINGS).iter().filter_map(|it| it.to_str().ok());
        let mut accepted = lists.flat_map(|list| list.split(',')).map(str::trim);
        match headers.get(ENCODING).map(HeaderValue::as_bytes) {
            None | Some(b"identity") => CallEncoding::Identity,
            Some(b"gzip") if accepted.any(|name| name == "gzip") => CallEncoding::Gzip,
            Some(b"gzip") => CallEncoding::GzipInRequest,
            Some(_) => CallEncoding::Unknown,
        }
    }

    fn decompress(self, message: &[u8]) -> Result<Bytes, Status> {
        let invalid = |why: String| Err(Status::invalid_argument(format!("not executed: {why}")));
        match self {
            CallEncoding::Identity => invalid("a compressed message needs `grpc-encoding`".into()),
            CallEncoding::Unknown => {
                let accepted = [(ACCEPTED_ENCODINGS, HeaderValue::from_static("identity,gzip"))];
                let metadata = MetadataMap::from_headers(HeaderMap::from_iter(accepted));
                let detail = "not executed: compress with gzip, or not at all";
                Err(Status::with_metadata(Code::Unimplemented, detail, metadata))
            }
            CallEncoding::Gzip | CallEncoding::GzipInRequest => {
                let mut plain = Vec::new();
                match MultiGzDecoder::new(message).take(MAX_BODY as u64).read_to_end(&mut plain) {
                    Ok(size) if PREFIX + size <= MAX_BODY => Ok(plain.into()),
                    Ok(_) => invalid(format!("the message exceeds the limit of {MAX_BODY} bytes")),
                    Err(error) => invalid(format!("the message is not valid gzip: {error}")),
                }
            }
        }
    }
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
    pub async fn read(
        body: Body,
        time: Duration,
        encoding: CallEncoding,
    ) -> Result<CallBody, Status> {
        let body = read_bytes(body, time).await?;
        match body.split_first_chunk::<PREFIX>() {
            Some(([flag @ (0 | 1), size @ ..], rest))
                if u32::from_be_bytes(*size) as usize == rest.len() =>
            {
                Ok(CallBody(if *flag == 0 {
                    body.slice(PREFIX..)
                } else {
                    encoding.decompress(rest)?
                }))
            }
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
pub fn framed(message: &impl Message, encoding: CallEncoding) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(PREFIX + message.encoded_len());
    bytes.extend([u8::from(encoding == CallEncoding::Gzip), 0, 0, 0, 0]);
    if encoding == CallEncoding::Gzip {
        let mut gzip = GzEncoder::new(&mut bytes, Compression::fast());
        gzip.write_all(&message.encode_to_vec()).and_then(|()| gzip.finish()).expect("it grows");
    } else {
        message.encode(&mut bytes).expect("a vector grows");
    }
    let size = (bytes.len() - PREFIX) as u32;
    bytes[1..PREFIX].copy_from_slice(&size.to_be_bytes());
    bytes
}

pub fn response<B>(body: B, encoding: CallEncoding) -> Response<B> {
    let mut response = Response::new(body);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
    if encoding == CallEncoding::Gzip {
        response.headers_mut().insert(ENCODING, HeaderValue::from_static("gzip"));
    }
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
    (deadline, encoding): (Option<Instant>, CallEncoding),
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
    let gzip = (encoding == CallEncoding::Gzip).then_some(CompressionEncoding::Gzip);
    let body = EncodeBody::new_server(encoder, messages, gzip, Default::default(), None);
    response(Body::new(body), encoding)
}

/// Ends a response at the deadline, unless it has ended before.
pub fn until(deadline: Option<Instant>, response: Response) -> Response {
    // A refusal has its status in the headers, which must end the stream.
    let Some(deadline) = deadline.filter(|_| !response.body().is_end_stream()) else {
        return response;
    };
    response.map(|body| {
        Body::new(StreamBody::new(stream::unfold(Some(body), move |body| async move {
            let mut body = body?;
            let Ok(frame) = timeout_at(deadline, body.frame()).await else {
                let mut trailers = HeaderMap::new();
                _ = Status::deadline_exceeded("the deadline has passed").add_header(&mut trailers);
                return Some((Ok(Frame::trailers(trailers)), None));
            };
            Some((frame?, Some(body)))
        })))
    })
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
