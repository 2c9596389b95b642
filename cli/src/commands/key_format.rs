//! How commands read and print keys and values. A pipe gets the exact bytes. A terminal gets no
//! control characters, because any client of the store can choose them.

use super::CliError;
use bytes::Bytes;
use server::key_text::{decode, encode, escape, show};
use std::io::{IsTerminal, Write, stderr, stdout};
use std::sync::Once;

#[derive(Clone, Copy)]
pub struct KeyFormat {
    pub json: bool,
    /// Whether keys are percent-encoded, in arguments and in lines of text.
    pub encoded: bool,
    is_terminal: bool,
}

impl KeyFormat {
    pub fn new(json: bool, encoded: bool) -> KeyFormat {
        KeyFormat { json, encoded, is_terminal: stdout().is_terminal() }
    }

    /// The key that an argument names.
    pub fn parse(self, argument: &str) -> Result<Bytes, CliError> {
        if !self.encoded {
            return Ok(Bytes::copy_from_slice(argument.as_bytes()));
        }
        decode(argument).ok_or_else(|| {
            CliError::usage("a key contains an invalid `%`: write it as `%25`, or omit --encoded")
        })
    }

    /// The argument that names a key; `None` if it cannot be typed.
    pub fn argument(self, key: &[u8]) -> Option<String> {
        if self.encoded {
            Some(encode(key))
        } else {
            Some(escape(key, &[])).filter(|it| it.as_bytes() == key)
        }
    }

    /// A value and a line break. A terminal gets only the control characters in `kept`.
    pub fn value_line(self, value: &[u8], kept: &[char]) -> Vec<u8> {
        if self.is_terminal { (escape(value, kept) + "\n").into() } else { [value, b"\n"].concat() }
    }

    /// A line with a key and, after a tab, its value.
    pub fn line(self, key: &[u8], value: Option<&[u8]>) -> Vec<u8> {
        let mut line = self.key(key);
        if let Some(value) = value {
            line.push(b'\t');
            match self.encoded || self.is_terminal {
                true => line.extend(escape(value, &[]).as_bytes()),
                false => line.extend(value),
            }
        }
        line.push(b'\n');
        line
    }

    /// A line for each sibling of a key.
    pub fn lines(self, key: &[u8], values: &[Bytes]) -> Vec<u8> {
        Vec::from_iter(values.iter().map(|value| self.line(key, Some(value)))).concat()
    }

    fn key(self, key: &[u8]) -> Vec<u8> {
        if self.encoded {
            return encode(key).into();
        }
        let shown: Vec<u8> = if self.is_terminal { show(key).into() } else { key.into() };
        if shown != key {
            note("some keys are percent-encoded: pass them to `kv` with --encoded");
        } else if key.iter().any(|byte| b"\t\n\0".contains(byte)) {
            note("a key contains a tab, a line break or a zero byte: use --encoded or --json");
        }
        shown
    }
}

fn note(text: &str) {
    static ONCE: Once = Once::new();
    // Not `eprintln`, which panics if the terminal has been closed.
    ONCE.call_once(|| _ = writeln!(stderr(), "note: {text}"));
}
