//! Properties of the parsers of Redis and memcached alone. The input is what a client sends, and
//! its first byte says where the network splits it.
//!
//! * The commands do not depend on where the input is split.
//! * The received bytes limit the memory use, and claimed sizes do not increase it.
//!
//! No command is executed, so these properties take much less time than those of a connection.

use super::gauge::peak_memory_of;
use bytes::BytesMut;
use protocols::memcached::{CommandReader, Work};
use protocols::redis::{ErrorLine, ParsedRequest, RequestParser, RequestWords};
use std::fmt::Debug;

/// Checks the parser of Redis for one input. Its first byte also says whether the client has
/// authenticated.
pub fn redis_holds(data: &[u8]) {
    let is_anonymous = data.first().is_some_and(|byte| byte % 2 == 1);
    holds(data, |pieces| redis_requests(pieces, is_anonymous));
}

/// Checks the parser of memcached for one input.
pub fn memcached_holds(data: &[u8]) {
    holds(data, memcached_commands);
}

fn holds<T: PartialEq + Debug>(data: &[u8], parse: impl Fn(&[&[u8]]) -> Vec<T>) {
    let Some((split, stream)) = data.split_first() else { return };
    let (whole, cost) = peak_memory_of(|| parse(&[stream]));
    // One byte can be a command. A list that grows has room for three times its items for a moment.
    let bound = (3 * size_of::<T>() + 32) * stream.len() + (1 << 10);
    assert!(cost <= bound, "a stream of {} bytes used {cost} bytes of memory", stream.len());
    let (first, second) = stream.split_at(stream.len() * usize::from(*split) / 256);
    assert_eq!(parse(&[first, second]), whole, "split after {} bytes", first.len());
}

/// Returns `None` for a request that is too large.
fn redis_requests(
    pieces: &[&[u8]],
    is_anonymous: bool,
) -> Vec<Result<Option<RequestWords>, ErrorLine>> {
    let (mut parser, mut input, mut found) =
        (RequestParser::default(), BytesMut::new(), Vec::new());
    for piece in pieces {
        input.extend_from_slice(piece);
        while let Some(request) = parser.parse(&mut input, is_anonymous) {
            match request {
                ParsedRequest::Words(request) => {
                    request.with(|words| assert!(!words.is_empty(), "a request has no name"));
                    found.push(Ok(Some(request.clone())));
                }
                ParsedRequest::TooLarge => found.push(Ok(None)),
                ParsedRequest::Malformed(error) => {
                    found.push(Err(error.clone()));
                    return found;
                }
            }
            parser.finish();
        }
    }
    found
}

fn memcached_commands(pieces: &[&[u8]]) -> Vec<Work> {
    let (mut reader, mut input, mut found) =
        (CommandReader::default(), BytesMut::new(), Vec::new());
    for piece in pieces {
        input.extend_from_slice(piece);
        while let Some(work) = reader.next(&mut input, 1_800_000_000_000) {
            let is_last = work.closes_connection();
            found.push(work);
            if is_last {
                return found;
            }
        }
    }
    found
}
