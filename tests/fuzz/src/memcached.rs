//! Properties of a memcached connection, for arbitrary bytes and for words of the protocol.
//!
//! * The replies do not depend on how the input is fragmented, unless the store refuses a key.
//! * One call appends a bounded number of bytes, and the connection leaves a bounded input.
//! * The received bytes limit the memory use, and claimed sizes do not increase it.

use super::gauge::peak_memory_of;
use super::null_backend::{NullBackend, add_to_digest};
use super::tape::Tape;
use bytes::BytesMut;
use futures::FutureExt;
use protocols::memcached::{MAX_LINE, MemcachedConnection, MemcachedNode, MemcachedOptions};
use protocols::{Connection, Flow};
use std::sync::{Arc, LazyLock};

/// Separated by `|`. The numbers are at the limits of the protocol.
const WORDS: &str = "get |gets |gat |gats |set |add |replace |append |prepend |cas |delete |incr |\
    decr |touch |flush_all |version|verbosity |stats |reset|quit|noreply|HTTP/|\r\n|\r\n|\n| |a |\
    b |! |? |0 |1 |-1 |a 0 0 1|2592001 |1048576 |1048577 |2147483645 |18446744073709551615 ";
/// The limit of the output of one call, because the store has only small values.
const MAX_OUTPUT: usize = 257 << 10;
/// The memory for the commands of one window, besides their keys and values.
const MAX_WINDOW: usize = 4 << 20;

/// Checks the properties for one input.
pub fn holds(data: &[u8]) {
    let mut tape = Tape::new(data);
    let pieces: Vec<usize> = (0..1 + tape.below(4)).map(|_| 1 + tape.below(200)).collect();
    let stream = stream(&mut tape);
    let (replies, cost) = peak_memory_of(|| serve(&stream, &[stream.len()]));
    // The input, a copy of a line or value, the output with its spare capacity, and a window.
    let bound = 4 * stream.len() + 4 * MAX_OUTPUT + MAX_WINDOW;
    assert!(cost <= bound, "a stream of {} bytes used {cost} bytes of memory", stream.len());
    let in_pieces = serve(&stream, &pieces);
    // If a key of a `get` is not executed, the window decides how many later keys were submitted.
    assert!(in_pieces == replies || stream.contains(&b'?'), "in pieces of {pieces:?}");
}

fn stream(tape: &mut Tape<'_>) -> Vec<u8> {
    static LIST: LazyLock<Vec<&str>> = LazyLock::new(|| WORDS.split('|').collect());
    let mut stream = Vec::new();
    for _ in 0..tape.below(200) {
        // Further words would all be the same, and would only slow the fuzzer down.
        if tape.is_empty() {
            break;
        }
        match LIST.get(tape.below(LIST.len() + 4)) {
            Some(word) => stream.extend(word.as_bytes()),
            None => stream.extend(tape.bytes(20)),
        }
    }
    // Only a few inputs reach the limits of lines and values, because such inputs are slow.
    if tape.bytes(4) == b"long" {
        stream.resize(stream.len() + MAX_LINE + tape.below(1_000), tape.byte());
    }
    stream.extend(tape.all());
    stream
}

/// Serves a stream that arrives in pieces of these sizes, repeated cyclically. Returns a digest of
/// the replies, and whether the connection has ended.
fn serve(stream: &[u8], pieces: &[usize]) -> (u64, bool) {
    let node = MemcachedNode::new(MemcachedOptions { pid: 1, started_unix_millis: 0 });
    let mut connection = MemcachedConnection::new(Arc::new(node));
    let (mut input, mut output, mut digest) = (BytesMut::new(), Vec::new(), 0);
    let (mut rest, mut sizes) = (stream, pieces.iter().cycle());
    while !rest.is_empty() {
        let size = sizes.next().map_or(rest.len(), |size| (*size).clamp(1, rest.len()));
        let (piece, others) = rest.split_at(size);
        input.extend_from_slice(piece);
        rest = others;
        loop {
            let flow =
                connection.serve(&NullBackend::default(), &mut input, &mut output).now_or_never();
            assert!(output.len() <= MAX_OUTPUT, "one call wrote {} bytes", output.len());
            digest = output.drain(..).fold(digest, add_to_digest);
            match flow.expect("the store replies at once") {
                Flow::Continue => {}
                Flow::NeedInput => break,
                Flow::Close => return (digest, true),
            }
        }
        let limit = MAX_LINE.max(kvapi::MAX_VALUE + 2);
        assert!(input.len() < limit, "the connection keeps {} bytes", input.len());
    }
    (digest, false)
}
