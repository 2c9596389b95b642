//! The values of `shardlab kv`: from the command line, from a file, or from standard input.

use super::CliError;
use bytes::Bytes;
use std::io::stdin;
use userio::text::{bytes_of, read_bytes};

/// Far above what a store accepts, so that the store names its own limit.
const MAX_BYTES: u64 = 64 << 20;

#[derive(clap::Args)]
pub struct ValueArgs {
    /// Value to write. Use `@FILE` to read it from a file, or `-` to read standard input.
    value: String,
    /// Take VALUE literally, even if it is `-` or starts with `@`.
    #[arg(long = "raw")]
    is_raw: bool,
}

/// The values of a write.
#[derive(Default)]
pub struct InputValues {
    pub value: Bytes,
    /// The value that the key must have.
    pub expected: Option<Bytes>,
}

impl ValueArgs {
    /// Reads the value and an expected one. `has_input`: one of them may come from standard input.
    pub fn read(
        &self,
        expected: Option<&str>,
        mut has_input: bool,
    ) -> Result<InputValues, CliError> {
        let value = self.read_one(&self.value, &mut has_input)?;
        let expected = expected.map(|expected| self.read_one(expected, &mut has_input));
        Ok(InputValues { value, expected: expected.transpose()? })
    }

    fn read_one(&self, text: &str, has_input: &mut bool) -> Result<Bytes, CliError> {
        let unreadable = |name: &str, error: std::io::Error| {
            CliError::usage(format!("cannot read {name}: {error}"))
        };
        if self.is_raw {
            return Ok(Bytes::copy_from_slice(text.as_bytes()));
        }
        if let Some(file) = text.strip_prefix('@') {
            let content = read_bytes(userio::path::expand(file), MAX_BYTES);
            let content = content.map_err(|error| unreadable(&format!("`{file}`"), error));
            return content.map(Bytes::from);
        }
        if text != "-" {
            return Ok(Bytes::copy_from_slice(text.as_bytes()));
        }
        if !std::mem::take(has_input) {
            return Err(CliError::usage(
                "standard input is already in use: use @FILE, or --raw for the value `-`",
            ));
        }
        bytes_of(stdin(), MAX_BYTES)
            .map(Bytes::from)
            .map_err(|error| unreadable("standard input", error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(value: &str, is_raw: bool, expected: Option<&str>) -> Result<InputValues, String> {
        let value = ValueArgs { value: value.into(), is_raw };
        value.read(expected, false).map_err(|error| error.message().into())
    }

    #[test]
    fn a_value_is_text_or_the_content_of_a_file() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("value");
        std::fs::write(&path, [0xff_u8, 0]).unwrap();
        let file = format!("@{}", path.display());
        let InputValues { value, expected } = read(&file, false, Some("old")).unwrap();
        assert_eq!((&value[..], expected.as_deref()), (&[0xff, 0][..], Some(&b"old"[..])));
        assert_eq!(read(&file, true, None).unwrap().value, file);
        std::fs::remove_file(&path).unwrap();
        let error = read(&file, false, None).err().unwrap();
        assert!(error.starts_with("cannot read `") && !error.contains('@'), "{error}");
        assert_eq!(read("", false, None).unwrap().value, "");
        assert_eq!(read("-", true, None).unwrap().value, "-");
        assert!(read("-", false, None).err().unwrap().contains("use @FILE"));
    }
}
