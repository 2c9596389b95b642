//! Properties of the message stream decoder, for frames that are valid, damaged, truncated or
//! concatenated.
//!
//! * Encoding the decoded messages gives exactly the start of the stream: the decoder neither
//!   changes nor invents messages.
//! * The result does not depend on how the stream is fragmented.
//! * The received bytes limit the memory use, and claimed lengths do not increase it: see
//!   [`bound`].

use super::gauge::peak_memory_of;
use super::tape::Tape;
use bytes::{Bytes, BytesMut};
use labrpc::net::frame::{FramedMessage, MessageCodec};
use labrpc::{Direction, Kind};
use tokio_util::codec::{Decoder, Encoder};

/// The largest accepted body, in bytes.
const LIMIT: usize = 1 << 20;
const KINDS: [Kind; 3] = [Kind::new("vote"), Kind::new("append"), Kind::new("put")];

/// The memory limit for a stream of this length. The received bytes are in a buffer that grows by
/// doubling and exists twice while it is moved. The constant covers the space reserved for the rest
/// of a message.
pub fn bound(bytes: usize) -> usize {
    4 * bytes + (256 << 10)
}

/// Checks the properties for one input.
pub fn holds(data: &[u8]) {
    let mut tape = Tape::new(data);
    let sent: Vec<FramedMessage> = (0..tape.below(5)).map(|_| message(&mut tape)).collect();
    let whole = encoded(&sent);
    let mut stream = whole.to_vec();
    let pieces: Vec<usize> = (0..1 + tape.below(4)).map(|_| 1 + tape.below(2_000)).collect();
    match tape.below(5) {
        0 => stream.extend(tape.all()),
        // A valid frame with arbitrary content.
        2 => {
            let mut frame = Vec::new();
            labgob::frame::append(&mut frame, &tape.bytes(100));
            stream.extend(frame);
        }
        // The start of a header followed by arbitrary bytes, so that the decoder reads the claimed
        // length.
        1 => stream.extend([&b"SL\x01\x00"[..], &tape.all()].concat()),
        _ => tape.damage(&mut stream, &whole),
    }
    let ((received, end), cost) = peak_memory_of(|| read(&stream, &[stream.len()]));
    assert!(
        cost <= bound(stream.len()),
        "a stream of {} bytes used {cost} bytes of memory",
        stream.len()
    );
    let again = encoded(&received);
    assert!(
        stream.starts_with(&again),
        "the decoded messages differ from the stream: {received:?}"
    );
    assert_eq!(
        end.is_none(),
        again.len() == stream.len(),
        "a stream may end only after a complete message: {end:?}"
    );
    if stream[..] == whole[..] {
        assert_eq!(received, sent);
    }
    assert_eq!(read(&stream, &pieces), (received, end), "in pieces of {pieces:?}");
}

fn message(tape: &mut Tape<'_>) -> FramedMessage {
    let direction = [Direction::OneWay, Direction::Request, Direction::Reply][tape.below(3)];
    let (call, kind) = (tape.number(), KINDS[tape.below(KINDS.len())]);
    let body = match tape.below(4) {
        0 => vec![tape.byte(); tape.below(60_000)],
        _ => tape.bytes(300),
    };
    FramedMessage { direction, call, kind, body: Bytes::from(body) }
}

fn encoded(messages: &[FramedMessage]) -> BytesMut {
    let mut bytes = BytesMut::new();
    for message in messages {
        MessageCodec::new(LIMIT)
            .encode(message.clone(), &mut bytes)
            .expect("bodies are below the limit");
    }
    bytes
}

/// Decodes a stream that arrives in pieces of these sizes, repeated cyclically. Returns the
/// messages, and the error if there was one.
fn read(stream: &[u8], pieces: &[usize]) -> (Vec<FramedMessage>, Option<String>) {
    let (mut codec, mut buffer, mut messages) =
        (MessageCodec::new(LIMIT), BytesMut::new(), Vec::new());
    let (mut rest, mut sizes) = (stream, pieces.iter().cycle());
    while !rest.is_empty() {
        let size = sizes.next().map_or(rest.len(), |size| (*size).clamp(1, rest.len()));
        let (piece, others) = rest.split_at(size);
        buffer.extend_from_slice(piece);
        rest = others;
        loop {
            match codec.decode(&mut buffer) {
                Ok(Some(message)) => messages.push(message),
                Ok(None) => break,
                Err(why) => return (messages, Some(why.to_string())),
            }
        }
    }
    let end = codec.decode_eof(&mut buffer);
    (
        messages,
        end.map(|more| assert!(more.is_none(), "`decode` has returned all messages"))
            .err()
            .map(|why| why.to_string()),
    )
}
