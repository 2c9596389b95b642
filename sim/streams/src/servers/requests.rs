//! Words the segments of streams for traces. A reader wants requests and replies, so all other
//! segments are details.

use crate::datagrams::{DATAGRAM, Datagram, DatagramContent};
use crate::segment::{Segment, SegmentContent};
use labrpc::Kind;

/// The start of the description of a segment that is no request or reply.
const OPAQUE: &str = "stream of ";
const OPAQUE_DATAGRAM: &str = " bytes for port ";
const SHOWN_CHARS: usize = 100;

pub fn describe(kind: Kind, body: &[u8]) -> Option<String> {
    if let Some(Datagram { from, to, content }) = Datagram::decode(kind, body) {
        return Some(match content {
            DatagramContent::Data(bytes) => text(&bytes)
                .unwrap_or_else(|| format!("{}{OPAQUE_DATAGRAM}{}", bytes.len(), to.port())),
            DatagramContent::PortUnreachable => format!("port {}", from.port()),
        });
    }
    Some(match Segment::decode(body)?.content {
        SegmentContent::Connect(_, to) => format!("port {}", to.port()),
        SegmentContent::Data(bytes) => {
            readable(&bytes).unwrap_or_else(|| format!("{OPAQUE}{} bytes", bytes.len()))
        }
        SegmentContent::Broken => "the network breaks the connection".into(),
        _ => "TCP".into(),
    })
}

/// The message is the kind of a segment, a comma, and its description.
pub fn is_detail(message: &str) -> bool {
    match message.split_once(", ").unwrap_or_default() {
        ("data", content) => content.starts_with(OPAQUE),
        (DATAGRAM, content) => content.contains(OPAQUE_DATAGRAM),
        (kind, _) => kind != "reset",
    }
}

fn readable(bytes: &[u8]) -> Option<String> {
    http(bytes).or_else(|| http2(bytes)).or_else(|| text(bytes)).or_else(|| rpc_method(bytes))
}

/// The bytes in one line, if they are text.
fn text(bytes: &[u8]) -> Option<String> {
    let line = Vec::from_iter(str::from_utf8(bytes).ok()?.split_whitespace()).join(" ");
    let end = line.char_indices().nth(SHOWN_CHARS).map(|it| it.0);
    let is_text = !line.is_empty() && !line.contains(char::is_control);
    is_text.then(|| end.map_or(line.clone(), |end| format!("{}...", &line[..end])))
}

/// The first line of HTTP/1 without the version, and a body of text.
fn http(bytes: &[u8]) -> Option<String> {
    let line = str::from_utf8(bytes.split(|it| matches!(it, b'\r' | b'\n')).next()?).ok()?;
    let start = ["HTTP/1.1", "HTTP/1.0"]
        .iter()
        .find_map(|it| line.strip_prefix(it).or(line.strip_suffix(it)));
    let start = text(start?.as_bytes())?;
    let body = bytes.windows(4).position(|it| it == b"\r\n\r\n").map(|end| &bytes[end + 4..]);
    Some(body.and_then(text).map_or(start.clone(), |body| format!("{start}: {body}")))
}

/// The frames of HTTP/2 that belong to requests. Their headers are compressed with the help of
/// earlier segments, so the path is unknown.
fn http2(mut bytes: &[u8]) -> Option<String> {
    let mut streams = Vec::new();
    while let Some((&[0, high, low, kind @ 0..=9, _, a, b, c, d], rest)) = bytes.split_first_chunk()
    {
        bytes = rest.get(usize::from(u16::from_be_bytes([high, low]))..)?;
        let stream = u32::from_be_bytes([a, b, c, d]);
        if kind <= 1 && stream % 2 == 1 {
            streams.push((stream / 2 + 1).to_string());
        }
    }
    streams.dedup();
    (bytes.is_empty() && !streams.is_empty()).then(|| format!("HTTP/2 call {}", streams.join(", ")))
}

/// `net/rpc` names `Service.Method` in each request and reply.
fn rpc_method(bytes: &[u8]) -> Option<String> {
    let is_exported = |name: &str| name.len() > 1 && name.starts_with(char::is_uppercase);
    let words = bytes.split(|it| !it.is_ascii_alphanumeric() && *it != b'.');
    let mut words = words.filter_map(|it| str::from_utf8(it).ok());
    let is_method =
        |word: &&str| word.split_once('.').is_some_and(|it| is_exported(it.0) && is_exported(it.1));
    words.find(is_method).and_then(|it| text(it.as_bytes()))
}

#[test]
fn requests_are_named_and_other_bytes_are_details() {
    for (bytes, expected) in [
        (&b"PUT /k1 HTTP/1.1\r\nHost: s1\r\n\r\nv3e"[..], Some("PUT /k1: v3e")),
        (b"HTTP/1.1 200 OK\r\nDate: x\r\n\r\n\x1b[2J", Some("200 OK")),
        (b"*2\r\n$3\r\nGET\r\n", Some("*2 $3 GET")),
        (b"\x0e\xff\x80\x01\x09Store.Put\x01\x02", Some("Store.Put")),
        (b"\0\0\x01\x01\x04\0\0\0\x05\x83\0\0\0\0\x01\0\0\0\x05", Some("HTTP/2 call 3")),
        (b"\0\0\0\x04\x01\0\0\0\0", None),
        (b"\r\n", None),
    ] {
        assert_eq!(readable(bytes).as_deref(), expected);
    }
    let messages = ["data, GET /", "reset, TCP", "data, stream of 9 bytes", "close, TCP"];
    assert_eq!(messages.map(is_detail), [false, false, true, true]);
}
