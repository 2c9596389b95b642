//! Reads text as editors and shells save it, within limits.
//!
//! The input is UTF-8, or UTF-16 with a byte order mark, with LF or CRLF. The output is UTF-8 with
//! LF and without marks. Errors do not name the file.

use encoding_rs::{Decoder, DecoderResult, UTF_8};
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::path::Path;

const CHUNK_BYTES: usize = 64 << 10;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// A byte that occurs in no valid UTF-8.
const INVALID: u8 = 0xff;

/// How much a reader accepts. `docs/reference/input-files.md` states the limits of each reader.
#[derive(Clone, Copy, Debug)]
pub struct TextLimits {
    /// Bytes of one line in UTF-8, without its end.
    pub line: u64,
    /// Bytes of the input as it is stored.
    pub file: u64,
}

impl TextLimits {
    /// For configuration, tokens, certificates and the like.
    pub const SMALL: TextLimits = TextLimits::mib(4, 4);

    /// Limits in MiB.
    pub const fn mib(line: u64, file: u64) -> TextLimits {
        TextLimits { line: line << 20, file: file << 20 }
    }
}

/// Reads a whole file.
///
/// # Errors
/// If the file cannot be read, exceeds a limit, or is not text.
pub fn read(path: impl AsRef<Path>, limits: TextLimits) -> io::Result<String> {
    open(path, limits)?.into_string()
}

/// Like [`read`], for a format that ignores comments in any encoding.
///
/// # Errors
/// If the file cannot be read, or exceeds a limit.
pub fn read_lossy(path: impl AsRef<Path>, limits: TextLimits) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&bytes_of(open(path, limits)?, u64::MAX)?).into_owned())
}

/// Opens a file, a pipe or a device, to read it piece by piece.
///
/// # Errors
/// If the file cannot be opened, or if its size exceeds the limit.
pub fn open(path: impl AsRef<Path>, limits: TextLimits) -> io::Result<TextReader<File>> {
    Ok(TextReader::new(open_within(path.as_ref(), limits.file)?, limits))
}

/// Reads a file that need not be text, and changes nothing in it.
///
/// # Errors
/// If the file cannot be read, or has more than `limit` bytes.
pub fn read_bytes(path: impl AsRef<Path>, limit: u64) -> io::Result<Vec<u8>> {
    bytes_of(open_within(path.as_ref(), limit)?, limit)
}

/// Like [`read_bytes`], for any source.
///
/// # Errors
/// If the source fails, or has more than `limit` bytes.
pub fn bytes_of(source: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    check_size(bytes.len() as u64, limit).map(|()| bytes)
}

/// Decodes a file that is already in memory.
///
/// # Errors
/// If the bytes are not text.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    TextReader::new(bytes, TextLimits { line: u64::MAX, file: u64::MAX }).into_string()
}

fn open_within(path: &Path, limit: u64) -> io::Result<File> {
    let file = File::open(path)?;
    check_size(file.metadata()?.len(), limit).map(|()| file)
}

fn check_size(bytes: u64, limit: u64) -> io::Result<()> {
    if bytes > limit { Err(exceeded("the file is larger", limit)) } else { Ok(()) }
}

fn exceeded(what: &str, limit: u64) -> io::Error {
    let mut units = [(30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter();
    let (shift, unit) = units.find(|unit| limit.trailing_zeros() >= unit.0).unwrap_or((0, "bytes"));
    let why = format!("{what} than the limit of {} {unit}", limit >> shift);
    io::Error::new(ErrorKind::FileTooLarge, why)
}

/// The error for a line that is not text.
pub fn not_text(line: usize) -> io::Error {
    let why = format!(
        "line {line} is not text in UTF-8, or in UTF-16 with a byte order mark; save the file as \
         UTF-8"
    );
    io::Error::new(ErrorKind::InvalidData, why)
}

/// A source as UTF-8, with [`INVALID`] for each malformed sequence. The readers of `encoding_rs_io`
/// would turn malformed UTF-16 into valid text.
struct Utf8Source<R> {
    source: BufReader<R>,
    decoder: Decoder,
    bytes: u64,
    limit: u64,
    has_ended: bool,
}

impl<R: Read> Read for Utf8Source<R> {
    /// Returns only whole characters, so `buffer` must have at least five bytes.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let space = buffer.len() - 1;
        let mut written = 0;
        while written == 0 && !self.has_ended {
            let input = self.source.fill_buf()?;
            let is_last = input.is_empty();
            let output = &mut buffer[..space];
            let (result, read, decoded) =
                self.decoder.decode_to_utf8_without_replacement(input, output, is_last);
            self.source.consume(read);
            self.bytes += read as u64;
            check_size(self.bytes, self.limit)?;
            self.has_ended = is_last && result == DecoderResult::InputEmpty;
            written = decoded;
            if let DecoderResult::Malformed(..) = result {
                buffer[written] = INVALID;
                written += 1;
            }
        }
        Ok(written)
    }
}

/// Decodes a source in constant memory, however long its lines are. It never waits after the end of
/// a line, because the writer of a pipe may wait for our answer.
///
/// As a [`BufRead`], it passes malformed input on as invalid UTF-8, so that a caller can skip a
/// corrupt line. An exceeded limit is an error of the kind [`ErrorKind::FileTooLarge`].
pub struct TextReader<R> {
    source: BufReader<Utf8Source<R>>,
    /// A piece of one line, of which the caller has taken `piece_used` bytes.
    piece: Vec<u8>,
    piece_used: usize,
    /// Whether the last piece ended in a CR, which waits for the next character.
    holds_return: bool,
    line: usize,
    line_bytes: u64,
    line_limit: u64,
}

impl<R: Read> TextReader<R> {
    /// Reads from any source, such as standard input.
    pub fn new(source: R, limits: TextLimits) -> TextReader<R> {
        let source = Utf8Source {
            source: BufReader::with_capacity(CHUNK_BYTES, source),
            // This decoder switches to UTF-16 if the input begins with its mark.
            decoder: UTF_8.new_decoder(),
            bytes: 0,
            limit: limits.file,
            has_ended: false,
        };
        TextReader {
            source: BufReader::with_capacity(CHUNK_BYTES, source),
            piece: Vec::new(),
            piece_used: 0,
            holds_return: false,
            line: 1,
            line_bytes: 0,
            line_limit: limits.line,
        }
    }

    /// Reads all text.
    ///
    /// # Errors
    /// If the source fails, exceeds a limit, or is not text.
    pub fn into_string(mut self) -> io::Result<String> {
        let mut text = String::new();
        while self.append_line(&mut text)? {}
        Ok(text)
    }

    /// The lines that are not blank, without their ends, and their numbers from 1. An error is the
    /// last item.
    pub fn numbered_lines(mut self) -> impl Iterator<Item = io::Result<(usize, String)>> {
        let mut has_failed = false;
        std::iter::from_fn(move || {
            while !has_failed {
                let number = self.line;
                let mut line = String::new();
                match self.append_line(&mut line) {
                    Ok(false) => break,
                    Ok(true) if line.trim().is_empty() => {}
                    Ok(true) => {
                        line.truncate(line.trim_end_matches('\n').len());
                        return Some(Ok((number, line)));
                    }
                    Err(error) => {
                        has_failed = true;
                        return Some(Err(error));
                    }
                }
            }
            None
        })
    }

    /// Returns whether there was a line.
    fn append_line(&mut self, text: &mut String) -> io::Result<bool> {
        let line = self.line;
        let start = text.len();
        match self.read_line(text) {
            Err(error) if error.kind() == ErrorKind::InvalidData => Err(not_text(line)),
            // UTF-16 without a mark is often valid UTF-8, with a NUL beside each character.
            Ok(_) if text[start..].contains('\0') => Err(not_text(line)),
            read => Ok(read? > 0),
        }
    }

    /// Replaces the piece with the next one, which may be empty.
    fn next_piece(&mut self) -> io::Result<()> {
        self.piece.clear();
        self.piece_used = 0;
        self.piece.extend(self.holds_return.then_some(b'\r'));
        let used = self.source.buffer().read_until(b'\n', &mut self.piece)?;
        self.source.consume(used);
        // Concatenated files each bring their mark.
        while self.line_bytes == 0 && self.piece.starts_with(BYTE_ORDER_MARK) {
            self.piece.drain(..BYTE_ORDER_MARK.len());
        }
        let ends_line = self.piece.pop_if(|byte| *byte == b'\n').is_some();
        self.holds_return = self.piece.pop_if(|byte| *byte == b'\r').is_some() && !ends_line;
        self.line_bytes += self.piece.len() as u64;
        if self.line_bytes > self.line_limit {
            return Err(exceeded(&format!("line {} is longer", self.line), self.line_limit));
        }
        if ends_line {
            self.piece.push(b'\n');
            self.line += 1;
            self.line_bytes = 0;
        }
        Ok(())
    }
}

impl<R: Read> BufRead for TextReader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.piece_used == self.piece.len() && !self.source.fill_buf()?.is_empty() {
            self.next_piece()?;
        }
        Ok(&self.piece[self.piece_used..])
    }

    fn consume(&mut self, bytes: usize) {
        self.piece_used += bytes;
    }
}

impl<R: Read> Read for TextReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pipe that delivers one byte at a time.
    struct Trickle<'a>(&'a [u8]);

    impl Read for Trickle<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.0.read(&mut buffer[..1])
        }
    }

    /// A pipe whose writer waits for an answer.
    struct Waiting;

    impl Read for Waiting {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            panic!("the reader waits for more than a line");
        }
    }

    /// The forms in which editors and shells save a text.
    fn saved_forms(plain: &str) -> Vec<Vec<u8>> {
        let mut files = Vec::new();
        for text in [plain.to_owned(), plain.replace('\n', "\r\n")] {
            let marked = format!("\u{feff}{text}");
            files.push(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
            files.push(marked.encode_utf16().flat_map(u16::to_be_bytes).collect());
            files.push(marked.into_bytes());
            files.push(text.into_bytes());
        }
        files
    }

    #[test]
    fn each_saved_form_gives_the_same_text_even_if_it_is_concatenated() {
        let plain = "{\"é\":\"\u{10a}😀\r\u{feff}\u{fffd}\"}\n\n日本\n";
        for file in saved_forms(plain) {
            let twice = file.repeat(2);
            assert_eq!(decode(&twice).unwrap(), plain.repeat(2));
            let slow = TextReader::new(Trickle(&twice), TextLimits::SMALL);
            assert_eq!(slow.into_string().unwrap(), plain.repeat(2));
        }
    }

    #[test]
    fn a_line_may_span_many_chunks() {
        let plain = format!("{}\nend", "a日😀".repeat(CHUNK_BYTES));
        assert!(saved_forms(&plain).iter().all(|file| decode(file).unwrap() == plain));
    }

    #[test]
    fn a_line_arrives_before_the_next_one_is_written() {
        for file in saved_forms("\n") {
            let mut line = String::new();
            TextReader::new(file.chain(Waiting), TextLimits::SMALL).read_line(&mut line).unwrap();
            assert_eq!(line, "\n");
        }
    }

    #[test]
    fn blank_lines_are_skipped_but_counted() {
        let lines = TextReader::new(&b"\r\na\r\n \t\nb"[..], TextLimits::SMALL).numbered_lines();
        assert_eq!(Vec::from_iter(lines.flatten()), [(2, "a".into()), (4, "b".into())]);
    }

    #[test]
    fn malformed_input_is_reported_with_its_line() {
        let latin_1 = &b"a\n\xe9\n"[..];
        let marked_latin_1 = b"\xef\xbb\xbfa\n\xe9";
        let lone_surrogate = b"\xff\xfe\n\0\0\xd8a\0";
        let half_a_unit = b"\xff\xfe\n\0a";
        let appended_utf_16 = b"a\nb\0\n\0";
        for bytes in [latin_1, marked_latin_1, lone_surrogate, half_a_unit, appended_utf_16] {
            assert!(decode(bytes).unwrap_err().to_string().starts_with("line 2 is not text"));
        }
    }

    #[test]
    fn the_lines_after_a_corrupt_one_can_be_read() {
        let reader = TextReader::new(&b"a\xe6\x97\nb\n"[..], TextLimits::SMALL);
        assert_eq!(bytes_of(reader, u64::MAX).unwrap(), b"a\xff\nb\n");
    }

    #[test]
    fn limits_are_exact_and_end_an_endless_source() {
        let limits = TextLimits { line: 3, file: 128 << 10 };
        let read = |source: &mut dyn Read| {
            TextReader::new(source, limits).into_string().unwrap_or_else(|why| why.to_string())
        };
        assert_eq!(read(&mut &b"abc\r\nabc"[..]), "abc\nabc");
        assert_eq!(read(&mut &b"abc\nabcd\n"[..]), "line 2 is longer than the limit of 3 bytes");
        assert_eq!(read(&mut io::repeat(0)), "line 1 is longer than the limit of 3 bytes");
        assert_eq!(read(&mut io::repeat(b'\n')), "the file is larger than the limit of 128 KiB");
        assert_eq!(bytes_of(&b"abc"[..], 3).unwrap(), b"abc");
        assert_eq!(bytes_of(io::repeat(0), 3).unwrap_err().kind(), ErrorKind::FileTooLarge);
    }
}
