//! Reads text as editors and shells save it, within limits.
//!
//! The input is UTF-8 or UTF-16, with or without a byte order mark, with LF or CRLF. Each line may
//! begin another encoding, as in joined files. The output is UTF-8 with LF and without marks.
//! Errors do not name the file.

use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read};
use std::path::Path;

const CHUNK_BYTES: usize = 64 << 10;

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

fn not_text(line: usize) -> io::Error {
    let why = format!("line {line} is not text in UTF-8 or UTF-16; save the file as UTF-8");
    io::Error::new(ErrorKind::InvalidData, why)
}

#[derive(Clone, Copy)]
enum Encoding {
    Utf8,
    Utf16(fn([u8; 2]) -> u16),
}

/// Decodes a source in constant memory, however long its lines are.
///
/// As a [`BufRead`], it passes damage on as invalid UTF-8, so that a caller can skip a damaged
/// line. An exceeded limit is an error of the kind [`ErrorKind::FileTooLarge`].
pub struct TextReader<R> {
    source: R,
    limits: TextLimits,
    encoding: Encoding,
    /// Input, of which `raw_used` bytes are decoded.
    raw: Vec<u8>,
    raw_used: usize,
    has_ended: bool,
    /// A piece of one line, of which the caller has taken `piece_used` bytes.
    piece: Vec<u8>,
    piece_used: usize,
    /// Whether the last piece ended in a CR, which waits for the next character.
    holds_return: bool,
    line: usize,
    line_bytes: u64,
    file_bytes: u64,
}

impl<R: Read> TextReader<R> {
    /// Reads from any source, such as standard input.
    pub fn new(source: R, limits: TextLimits) -> TextReader<R> {
        TextReader {
            source,
            limits,
            encoding: Encoding::Utf8,
            raw: Vec::new(),
            raw_used: 0,
            has_ended: false,
            piece: Vec::new(),
            piece_used: 0,
            holds_return: false,
            line: 1,
            line_bytes: 0,
            file_bytes: 0,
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
                let (number, mut line) = (self.line, String::new());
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
        match self.read_line(text) {
            Err(error) if error.kind() == ErrorKind::InvalidData => Err(not_text(line)),
            read => Ok(read? > 0),
        }
    }

    /// Reads until the next mark or character is whole. Never waits after the end of a line,
    /// because the writer of a pipe may wait for our answer.
    fn look_ahead(&mut self) -> io::Result<()> {
        loop {
            let is_enough = match (&self.raw[self.raw_used..], self.encoding) {
                ([_, _, _, _, ..], _) => true,
                (rest, Encoding::Utf8) => rest.contains(&b'\n') && rest[0] < 0xfe,
                (&[first, second, ..], Encoding::Utf16(unit)) => unit([first, second]) == 0x0a,
                _ => false,
            };
            if is_enough || self.has_ended {
                return Ok(());
            }
            let mut chunk = [0; CHUNK_BYTES];
            let count = self.source.read(&mut chunk)?;
            self.file_bytes += count as u64;
            check_size(self.file_bytes, self.limits.file)?;
            self.raw.drain(..std::mem::take(&mut self.raw_used));
            self.raw.extend_from_slice(&chunk[..count]);
            self.has_ended = count == 0;
        }
    }

    /// Chooses the encoding at the start of a line. Returns whether it skipped a mark.
    fn skip_mark(&mut self) -> bool {
        let (encoding, mark) = match self.raw[self.raw_used..] {
            [0xef, 0xbb, 0xbf, ..] => (Encoding::Utf8, 3),
            [0xff, 0xfe, ..] => (Encoding::Utf16(u16::from_le_bytes), 2),
            [0xfe, 0xff, ..] => (Encoding::Utf16(u16::from_be_bytes), 2),
            // `>>` of Windows PowerShell appends UTF-16 without a mark.
            [1..0x80, 0, 1..0x80, 0, ..] => (Encoding::Utf16(u16::from_le_bytes), 0),
            [0, 1..0x80, 0, 1..0x80, ..] => (Encoding::Utf16(u16::from_be_bytes), 0),
            // JSON or EDN in UTF-8, joined to a file in UTF-16.
            [b'{', b'"' | b':', ..] => (Encoding::Utf8, 0),
            _ => return false,
        };
        self.encoding = encoding;
        self.raw_used += mark;
        mark > 0
    }

    /// Decodes the input at hand, up to the end of the line.
    fn decode_piece(&mut self) {
        let rest = &self.raw[self.raw_used..];
        let Encoding::Utf16(unit) = self.encoding else {
            self.raw_used += { rest }.read_until(b'\n', &mut self.piece).unwrap_or_default();
            return;
        };
        let mut used = 0;
        for decoded in char::decode_utf16(rest.as_chunks().0.iter().copied().map(unit)) {
            let Ok(character) = decoded else { break };
            self.piece.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            used += 2 * character.len_utf16();
            if character == '\n' {
                break;
            }
        }
        if used == 0 && !rest.is_empty() {
            self.piece.push(0xff);
            used = rest.len().min(2);
        }
        self.raw_used += used;
    }

    /// Replaces the piece with the next one, which may be empty.
    fn next_piece(&mut self) -> io::Result<()> {
        self.look_ahead()?;
        if self.line_bytes == 0 && !self.holds_return && self.skip_mark() {
            return Ok(());
        }
        self.piece.clear();
        self.piece_used = 0;
        self.piece.extend(self.holds_return.then_some(b'\r'));
        self.decode_piece();
        let ends_line = self.piece.pop_if(|byte| *byte == b'\n').is_some();
        self.holds_return = self.piece.pop_if(|byte| *byte == b'\r').is_some() && !ends_line;
        self.line_bytes += self.piece.len() as u64;
        if self.line_bytes > self.limits.line {
            return Err(exceeded(&format!("line {} is longer", self.line), self.limits.line));
        }
        if ends_line {
            self.piece.push(b'\n');
            (self.line, self.line_bytes) = (self.line + 1, 0);
        }
        Ok(())
    }
}

impl<R: Read> BufRead for TextReader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.piece_used == self.piece.len()
            && !(self.has_ended && self.raw_used == self.raw.len())
        {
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

    #[test]
    fn any_two_encodings_can_be_joined() {
        let plain = "{\"é\":\"\u{10a}😀\r\u{feff}\"}\n\n日本\n";
        let mut files = Vec::new();
        for text in [plain.to_owned(), plain.replace('\n', "\r\n")] {
            for text in [format!("\u{feff}{text}"), text] {
                files.push(Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)));
                files.push(Vec::from_iter(text.encode_utf16().flat_map(u16::to_be_bytes)));
                files.push(text.into_bytes());
            }
        }
        for first in &files {
            for second in &files {
                let joined = [&first[..], second].concat();
                assert_eq!(decode(&joined).unwrap(), plain.repeat(2));
                let slow = TextReader::new(Trickle(&joined), TextLimits::SMALL);
                assert_eq!(slow.into_string().unwrap(), plain.repeat(2));
            }
        }
    }

    #[test]
    fn blank_lines_are_skipped_but_counted() {
        let lines = TextReader::new(&b"\r\na\r\n \t\nb"[..], TextLimits::SMALL).numbered_lines();
        assert_eq!(Vec::from_iter(lines.flatten()), [(2, "a".into()), (4, "b".into())]);
    }

    #[test]
    fn damage_is_reported_with_its_line() {
        for bytes in [&b"a\n\xe9\n"[..], b"\xff\xfe\n\0\0\xd8a\0", b"\xff\xfe\n\0a"] {
            assert!(decode(bytes).unwrap_err().to_string().starts_with("line 2 is not text"));
        }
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
