//! Files with secrets. A secret is bytes and not text: decoding it would change the keys and seeds
//! that follow from it.

use std::io;
use std::path::Path;

const MAX_BYTES: u64 = 64 << 20;

/// Reads a secret without the white space at its ends, because editors add some.
///
/// # Errors
/// If the file cannot be read, or is too large.
pub fn read(file: &Path) -> io::Result<Vec<u8>> {
    Ok(crate::text::read_bytes(file, MAX_BYTES)?.trim_ascii().to_vec())
}

/// Warns if an editor has made the secret differ from the text that it shows.
pub fn warn_of_mark(file: &Path) {
    let is_marked = |bytes: Vec<u8>| {
        !bytes.is_ascii() && crate::text::decode(&bytes).is_ok_and(|text| text.is_ascii())
    };
    // A pipe can only be read once.
    if file.is_file() && crate::text::read_bytes(file, MAX_BYTES).is_ok_and(is_marked) {
        crate::errln!(
            "warning: the byte order mark and the encoding of `{}` are part of the secret; copy \
             the file, not its text",
            file.display()
        );
    }
}

#[test]
fn a_secret_keeps_its_mark_and_its_inner_line_ends() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "\u{feff}a\r\nb\r\n").unwrap();
    assert_eq!(read(file.path()).unwrap(), "\u{feff}a\r\nb".as_bytes());
}
