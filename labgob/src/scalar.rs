//! Numbers and characters in the format of bincode 1: little endian, of variable length.
//!
//! wincode reads and writes them. Other packages compile only calls, and the reading of one byte.

use std::fmt;
use wincode::config::{Config, Configuration};
use wincode::{SchemaRead, SchemaWrite};

/// An unsigned integer up to this value is one byte.
pub const MAX_IN_ONE_BYTE: u8 = 250;

/// Why a value was not encoded or decoded. It is one pointer, so most results fit into registers.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Mistake(Box<Box<str>>);

impl Mistake {
    #[cold]
    pub fn new(why: &dyn fmt::Display) -> Mistake {
        Mistake(Box::new(why.to_string().into()))
    }
}

impl serde::de::Error for Mistake {
    fn custom<T: fmt::Display>(why: T) -> Mistake {
        Mistake::new(&why)
    }
}

impl serde::ser::Error for Mistake {
    fn custom<T: fmt::Display>(why: T) -> Mistake {
        Mistake::new(&why)
    }
}

pub trait Scalar: Sized {
    /// Removes a value from the start of `bytes`.
    fn read(bytes: &mut &[u8]) -> Result<Self, Mistake>;

    fn write(self, bytes: &mut Vec<u8>);
}

#[inline(never)]
fn read<'a, T, C: Config>(bytes: &mut &'a [u8], _: C) -> Result<T, Mistake>
where
    T: SchemaRead<'a, C, Dst = T>,
{
    T::get(bytes).map_err(|error| Mistake::new(&error))
}

#[inline(never)]
fn write<T: SchemaWrite<C, Src = T>, C: Config>(value: T, bytes: &mut Vec<u8>, _: C) {
    T::write(bytes, &value).expect("a vector has room for a number");
}

const fn format() -> impl Config {
    Configuration::default().with_varint_encoding()
}

/// The two functions convert a value that is its own encoding in one byte, as most values are.
macro_rules! scalars {
    ($($type:ty),+: $from_byte:expr, $to_byte:expr) => {$(
        impl Scalar for $type {
            #[inline]
            fn read(bytes: &mut &[u8]) -> Result<$type, Mistake> {
                let from_byte: fn(u8) -> Option<$type> = $from_byte;
                if let [byte @ ..=MAX_IN_ONE_BYTE, rest @ ..] = *bytes
                    && let Some(value) = from_byte(*byte)
                {
                    *bytes = rest;
                    return Ok(value);
                }
                read(bytes, format())
            }

            fn write(self, bytes: &mut Vec<u8>) {
                let to_byte: fn($type) -> Option<u8> = $to_byte;
                match to_byte(self) {
                    Some(byte @ ..=MAX_IN_ONE_BYTE) if bytes.len() < bytes.capacity() => {
                        bytes.push(byte);
                    }
                    _ => write(self, bytes, format()),
                }
            }
        }
    )+};
}

scalars!(u16, u32, u64, u128: |byte| Some(byte.into()), |value| value.try_into().ok());
scalars!(bool: |byte| (byte < 2).then_some(byte == 1), |value| Some(value.into()));
scalars!(u8: Some, Some);
scalars!(char, i8, i16, i32, i64, i128, f32, f64: |_| None, |_| None);
