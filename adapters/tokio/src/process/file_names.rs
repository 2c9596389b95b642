//! A path of Linux has any bytes, but the disk has only names in UTF-8.

/// A byte outside UTF-8 becomes this character plus its value.
const STRAY_BYTES: u32 = 0x10_ff00;

pub(super) fn text_of(path: &[u8]) -> String {
    let stray = |byte: &u8| char::from_u32(STRAY_BYTES + u32::from(*byte));
    let parts = path.utf8_chunks();
    parts.flat_map(|it| it.valid().chars().chain(it.invalid().iter().filter_map(stray))).collect()
}

pub(super) fn bytes_of(name: &str) -> Vec<u8> {
    let bytes = |letter: char| match u32::from(letter).checked_sub(STRAY_BYTES) {
        Some(stray) => vec![stray as u8],
        None => letter.to_string().into_bytes(),
    };
    name.chars().flat_map(bytes).collect()
}
