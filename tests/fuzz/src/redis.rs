//! Properties of a Redis connection, for arbitrary bytes and for damaged commands.
//!
//! * The replies do not depend on how the input is fragmented.
//! * One call appends a bounded number of bytes, and the connection leaves a bounded input.
//! * The received bytes and the largest output limit the memory use. Claimed lengths do not
//!   increase it.

use super::gauge::peak_memory_of;
use super::null_backend::{NullBackend, add_to_digest};
use super::tape::Tape;
use bytes::BytesMut;
use futures::FutureExt;
use protocols::redis::{RedisConnection, RedisNode, RedisOptions};
use protocols::{Connection, Flow};
use std::sync::{Arc, LazyLock};

/// Separated by spaces, like [`ARGUMENTS`].
const COMMANDS: &str = "get set mget mset del exists setnx setex psetex getset getdel getex append \
    strlen incr decr incrby decrby expire pexpire expireat pexpireat ttl pttl persist type scan \
    keys dbsize multi exec discard watch unwatch ping echo select hello auth reset quit info \
    readonly client cluster command config";
const ARGUMENTS: &str = "a a b c ! ? {a}b 0 1 2 3 -1 9223372036854775807 -9223372036854775808 ex \
    px exat pxat nx xx get keepttl persist match count type * [^a-c]\\* auth default setname \
    getname setinfo lib-name id slots shards nodes myid keyslot info docs getkeys help";
/// The longest line that the parser accepts.
const MAX_LINE: usize = 64 << 10;
/// The store has only small values, so the largest reply is that of `EXEC` for other commands.
const MAX_OUTPUT: usize = 10 << 20;

/// Checks the properties for one input.
pub fn holds(data: &[u8]) {
    let mut tape = Tape::new(data);
    let options = RedisOptions { redirects: tape.below(2) == 1 };
    let backend = NullBackend { has_passwords: tape.below(4) == 1 };
    let pieces: Vec<usize> = (0..1 + tape.below(4)).map(|_| 1 + tape.below(200)).collect();
    let stream = stream(&mut tape);
    let serve = |pieces: &[usize]| serve(options, backend, &stream, pieces);
    let ((replies, output), cost) = peak_memory_of(|| serve(&[stream.len()]));
    // A key of two bytes in an inline command becomes an operation and a result.
    let bound = 256 * stream.len() + 4 * output + (64 << 10);
    assert!(cost <= bound, "a stream of {} bytes used {cost} bytes of memory", stream.len());
    assert_eq!(serve(&pieces).0, replies, "in pieces of {pieces:?}");
}

fn stream(tape: &mut Tape<'_>) -> Vec<u8> {
    static LISTS: LazyLock<[Vec<&str>; 2]> =
        LazyLock::new(|| [COMMANDS, ARGUMENTS].map(|list| list.split(' ').collect()));
    let [commands, arguments] = &*LISTS;
    let mut stream = Vec::new();
    for _ in 0..tape.below(80) {
        // Further commands would all be the same, and would only slow the fuzzer down.
        if tape.is_empty() {
            break;
        }
        let mut words = vec![Vec::from(commands[tape.below(commands.len())])];
        for _ in 0..tape.below(7) {
            let known = arguments.get(tape.below(arguments.len() + 4));
            words.push(known.map_or_else(|| tape.bytes(20), |word| Vec::from(*word)));
        }
        if tape.below(4) == 0 {
            stream.extend(words.join(&b' '));
            stream.push(b'\n');
            continue;
        }
        stream.extend(format!("*{}\r\n", words.len()).bytes());
        for word in words {
            stream.extend([format!("${}\r\n", word.len()).as_bytes(), &word, b"\r\n"].concat());
        }
    }
    tape.damage(&mut stream, b"*2147483647\r\n$536870912\r\n$1048576\r\n\"\\x41\" '\\''\r\n");
    // Only a few inputs reach the limit of lines, because such inputs are slow.
    if tape.bytes(4) == b"long" {
        stream.resize(stream.len() + MAX_LINE - 500 + tape.below(1_000), tape.byte());
    }
    stream.extend(tape.all());
    stream
}

/// Serves a stream that arrives in pieces of these sizes, repeated cyclically. Returns a digest of
/// the replies with the last flow, and the size of the largest output.
fn serve(
    options: RedisOptions,
    backend: NullBackend,
    mut stream: &[u8],
    pieces: &[usize],
) -> ((u64, Flow), usize) {
    let mut connection = RedisConnection::new(Arc::new(RedisNode::new(options)));
    let (mut input, mut output, mut digest) = (BytesMut::new(), Vec::new(), 0);
    let (mut sizes, mut flow, mut largest) = (pieces.iter().cycle(), Flow::NeedInput, 0);
    while flow == Flow::Continue || (flow == Flow::NeedInput && !stream.is_empty()) {
        if flow == Flow::NeedInput {
            let size = sizes.next().map_or(1, |size| (*size).clamp(1, stream.len()));
            input.extend_from_slice(stream.split_off(..size).expect("the size is clamped"));
        }
        let served = connection.serve(&backend, &mut input, &mut output).now_or_never();
        flow = served.expect("the store replies at once");
        assert!(output.len() <= MAX_OUTPUT, "one call wrote {} bytes", output.len());
        let kept = if flow == Flow::NeedInput { input.len() } else { 0 };
        assert!(kept <= MAX_LINE + 1, "the connection keeps {kept} bytes");
        largest = largest.max(output.len());
        // The errors after an unknown outcome depend on how much input has arrived.
        if connection.is_abandoned() {
            let error = b"-ERR outcome unknown";
            output.truncate(output.windows(error.len()).position(|it| it == error).unwrap_or(0));
        }
        digest = output.drain(..).fold(digest, add_to_digest);
    }
    ((digest, flow), largest)
}
