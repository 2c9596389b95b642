//! Properties of the stream decoder for arbitrary bytes: it returns messages, waits for more input
//! or fails, and never allocates much more than it received.

use bytes::{Bytes, BytesMut};
use labrpc::net::frame::{FramedMessage, MessageCodec, WireError};
use labrpc::{Direction, Kind};
use proptest::prelude::*;
use testkit::gauge::largest_allocation_of;
use tokio_util::codec::{Decoder, Encoder};

const LIMIT: usize = 1 << 20;
/// An allocation may exceed twice the received bytes by this many bytes. Twice, because buffers
/// grow by doubling.
const SMALL: usize = 200 << 10;

const KINDS: [Kind; 3] = [Kind::new("vote"), Kind::new("append"), Kind::new("put")];

fn messages() -> impl Strategy<Value = Vec<FramedMessage>> {
    let direction =
        prop_oneof![Just(Direction::OneWay), Just(Direction::Request), Just(Direction::Reply)];
    let body = prop_oneof![
        9 => proptest::collection::vec(any::<u8>(), 0..200),
        1 => proptest::collection::vec(any::<u8>(), 10_000..40_000),
    ];
    let message = (direction, any::<u64>(), 0..KINDS.len(), body).prop_map(
        |(direction, call, kind, body)| FramedMessage {
            direction,
            call,
            kind: KINDS[kind],
            body: Bytes::from(body),
        },
    );
    proptest::collection::vec(message, 0..8)
}

fn encoded(messages: &[FramedMessage]) -> BytesMut {
    let mut bytes = BytesMut::new();
    messages
        .iter()
        .for_each(|message| MessageCodec::new(LIMIT).encode(message.clone(), &mut bytes).unwrap());
    bytes
}

/// Decodes a stream that arrives in pieces of these sizes, repeated cyclically. Returns the
/// messages and the result at the end.
fn read(stream: &[u8], pieces: &[usize]) -> (Vec<FramedMessage>, Result<(), WireError>) {
    let (mut codec, mut buffer, mut messages) =
        (MessageCodec::new(LIMIT), BytesMut::new(), Vec::new());
    let (mut rest, mut sizes) = (stream, pieces.iter().cycle());
    while !rest.is_empty() {
        let size = sizes.next().map_or(rest.len(), |size| (*size).clamp(1, rest.len()));
        buffer.extend_from_slice(&rest[..size]);
        rest = &rest[size..];
        loop {
            match codec.decode(&mut buffer) {
                Ok(Some(message)) => messages.push(message),
                Ok(None) => break,
                Err(why) => return (messages, Err(why)),
            }
        }
    }
    (
        messages,
        codec
            .decode_eof(&mut buffer)
            .map(|more| assert!(more.is_none(), "`decode` has returned all messages")),
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(250))]

    #[test]
    fn messages_are_decoded_regardless_of_fragmentation(
        sent in messages(),
        pieces in proptest::collection::vec(1usize..3_000, 1..20),
    ) {
        let (received, end) = read(&encoded(&sent), &pieces);
        prop_assert!(end.is_ok());
        prop_assert_eq!(received, sent);
    }

    #[test]
    fn a_stream_that_ends_within_a_message_ends_with_an_error(
        sent in messages(),
        cut in any::<prop::sample::Index>(),
    ) {
        let stream = encoded(&sent);
        prop_assume!(!stream.is_empty());
        let cut = cut.index(stream.len());
        let (received, end) = read(&stream[..cut], &[4_096]);
        prop_assert_eq!(&received[..], &sent[..received.len()]);
        prop_assert_eq!(end.is_ok(), encoded(&received).len() == cut);
    }

    #[test]
    fn a_damaged_message_is_never_delivered(sent in messages(), at in any::<prop::sample::Index>(), bit in 0u8..8) {
        let mut stream = encoded(&sent);
        prop_assume!(!stream.is_empty());
        let at = at.index(stream.len());
        stream[at] ^= 1 << bit;
        let (received, end) = read(&stream, &[4_096]);
        prop_assert!(end.is_err());
        prop_assert_eq!(&received[..], &sent[..received.len()]);
    }

    #[test]
    fn random_bytes_cause_no_panic_and_no_large_allocation(
        noise in proptest::collection::vec(any::<u8>(), 0..2_000),
        claim in any::<u32>(),
        is_framed in any::<bool>(),
    ) {
        let mut stream = noise;
        if is_framed {
            // The start of a valid header, so that the decoder reads the claimed length.
            let header = [&b"SL\x01\x00"[..], &[1, 2, 3, 4], &(claim % (2 * LIMIT as u32)).to_le_bytes()].concat();
            stream.splice(..0, header);
        }
        let (_, largest) = largest_allocation_of(|| read(&stream, &[100]));
        prop_assert!(largest <= 2 * stream.len() + SMALL, "an allocation of {largest} bytes for {} received bytes", stream.len());
    }
}

#[test]
fn a_claimed_length_above_the_limit_is_rejected_before_an_allocation() {
    let gigabyte = [&b"SL\x01\x00"[..], &[0; 4], &(1u32 << 30).to_le_bytes()].concat();
    let ((_, end), largest) = largest_allocation_of(|| read(&gigabyte, &[12]));
    let said = end.unwrap_err().to_string();
    assert!(said.starts_with("frame of 1073741824 bytes, but at most"), "{said}");
    assert!(largest < SMALL, "an allocation of {largest} bytes");
}

#[test]
fn encoder_and_decoder_have_the_same_limit() {
    let message = |size: usize| FramedMessage {
        direction: Direction::OneWay,
        call: 0,
        kind: KINDS[0],
        body: Bytes::from(vec![7; size]),
    };
    assert_eq!(read(&encoded(&[message(LIMIT)]), &[1 << 16]).0, [message(LIMIT)]);
    let refused = MessageCodec::new(LIMIT).encode(message(LIMIT + 1), &mut BytesMut::new());
    assert!(matches!(refused, Err(WireError::Frame(_))), "{refused:?}");
}

#[test]
fn a_valid_frame_without_a_message_is_an_error() {
    for (payload, wanted) in
        [(&b"short"[..], "is too short for a message"), (&[9; 17], "direction 9")]
    {
        let mut stream = Vec::new();
        labgob::frame::append(&mut stream, payload);
        let said = read(&stream, &[100]).1.unwrap_err().to_string();
        assert!(said.contains(wanted), "{said}");
    }
}
