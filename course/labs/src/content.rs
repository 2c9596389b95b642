//! Shows the arguments and results of calls in traces, as in `key:"k" version:2` or `Err(NoKey)`.
//!
//! They need not implement `Debug`, and their encoding has no names. So this is a serializer.

use serde::ser::{self, Serialize};
use std::fmt::{Error, Result, Write};

const SHOWN_ELEMENTS: usize = 3;
const SHOWN_CHARS: usize = 16;

pub(crate) fn of(value: &impl Serialize) -> String {
    let mut text = String::new();
    // After an error of the value's own code, the text is merely incomplete.
    _ = value.serialize(Printer(&mut text));
    text.strip_prefix('{').and_then(|it| it.strip_suffix('}')).unwrap_or(&text).into()
}

struct Printer<'a>(&'a mut String);

/// The parts of a value, between brackets.
struct Parts<'a> {
    text: &'a mut String,
    count: usize,
    shown: usize,
    end: char,
}

impl<'a> Printer<'a> {
    fn open(self, name: &str, [start, end]: [char; 2]) -> std::result::Result<Parts<'a>, Error> {
        write!(self.0, "{name}{start}")?;
        let shown = if start == '[' { SHOWN_ELEMENTS } else { usize::MAX };
        Ok(Parts { text: self.0, count: 0, shown, end })
    }

    fn wrap<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result {
        let mut parts = self.open(name, ['(', ')'])?;
        parts.add("", value)?;
        parts.close()
    }
}

impl Parts<'_> {
    fn add<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result {
        self.count += 1;
        let space = if self.count > 1 { " " } else { "" };
        self.extend(&format!("{space}{name}{}", if name.is_empty() { "" } else { ":" }), value)
    }

    fn extend<T: Serialize + ?Sized>(&mut self, start: &str, value: &T) -> Result {
        if self.count > self.shown {
            return Ok(());
        }
        self.text.push_str(start);
        value.serialize(Printer(self.text))
    }

    fn close(self) -> Result {
        match self.count.saturating_sub(self.shown) {
            0 => write!(self.text, "{}", self.end),
            more => write!(self.text, " +{more}{}", self.end),
        }
    }
}

macro_rules! plain {
    ($($method:ident: $of:ty),+) => {
        $(fn $method(self, value: $of) -> Result {
            write!(self.0, "{value:?}")
        })+
    };
}

type Name = &'static str;
type Opened<'a> = std::result::Result<Parts<'a>, Error>;

impl<'a> ser::Serializer for Printer<'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Parts<'a>;
    type SerializeTuple = Parts<'a>;
    type SerializeTupleStruct = Parts<'a>;
    type SerializeTupleVariant = Parts<'a>;
    type SerializeMap = Parts<'a>;
    type SerializeStruct = Parts<'a>;
    type SerializeStructVariant = Parts<'a>;

    plain! { serialize_bool: bool, serialize_char: char, serialize_f32: f32, serialize_f64: f64 }
    plain! { serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64 }
    plain! { serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64 }
    plain! { serialize_i128: i128, serialize_u128: u128 }

    fn serialize_str(self, text: &str) -> Result {
        match text.char_indices().nth(SHOWN_CHARS) {
            Some((end, _)) => write!(self.0, "{:?}...", &text[..end]),
            None => write!(self.0, "{text:?}"),
        }
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result {
        write!(self.0, "<{} bytes>", bytes.len())
    }

    fn serialize_none(self) -> Result {
        self.0.write_str("None")
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result {
        self.wrap("Some", value)
    }

    fn serialize_unit(self) -> Result {
        self.0.write_str("()")
    }

    fn serialize_unit_struct(self, name: Name) -> Result {
        self.0.write_str(name)
    }

    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Result {
        self.0.write_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Result {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T>(self, _: Name, _: u32, variant: Name, value: &T) -> Result
    where
        T: Serialize + ?Sized,
    {
        self.wrap(variant, value)
    }

    fn serialize_seq(self, _: Option<usize>) -> Opened<'a> {
        self.open("", ['[', ']'])
    }

    fn serialize_tuple(self, _: usize) -> Opened<'a> {
        self.open("", ['(', ')'])
    }

    fn serialize_tuple_struct(self, name: Name, _: usize) -> Opened<'a> {
        self.open(name, ['(', ')'])
    }

    fn serialize_tuple_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Opened<'a> {
        self.open(variant, ['(', ')'])
    }

    fn serialize_map(self, _: Option<usize>) -> Opened<'a> {
        self.open("", ['[', ']'])
    }

    fn serialize_struct(self, _: Name, _: usize) -> Opened<'a> {
        self.open("", ['{', '}'])
    }

    fn serialize_struct_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Opened<'a> {
        self.open(variant, ['{', '}'])
    }
}

macro_rules! parts {
    ($of:ident, $method:ident($($name:ident)?)) => {
        impl ser::$of for Parts<'_> {
            type Ok = ();
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result {
                self.add([$($name,)? ""][0], value)
            }

            fn end(self) -> Result {
                self.close()
            }
        }
    };
}

parts!(SerializeSeq, serialize_element());
parts!(SerializeTuple, serialize_element());
parts!(SerializeTupleStruct, serialize_field());
parts!(SerializeTupleVariant, serialize_field());
parts!(SerializeStruct, serialize_field(name));
parts!(SerializeStructVariant, serialize_field(name));

impl ser::SerializeMap for Parts<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result {
        self.add("", key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result {
        self.extend(":", value)
    }

    fn end(self) -> Result {
        self.close()
    }
}

#[test]
fn a_value_has_its_names_and_only_the_start_of_what_is_long() {
    #[derive(serde::Serialize)]
    struct Args {
        key: &'static str,
        owners: std::collections::BTreeMap<u8, (u8, Option<u8>)>,
        data: bytes::Bytes,
    }
    let owners = (1..=5).map(|shard| (shard, (shard, None))).collect();
    assert_eq!(
        of(&Args { key: "a key that is \"too\" long", owners, data: "abc".into() }),
        r#"key:"a key that is \"t"... owners:[1:(1 None) 2:(2 None) 3:(3 None) +2] data:<3 bytes>"#
    );
    assert_eq!(of(&Err::<(), _>(crate::rsm::WrongLeader)), "Err(WrongLeader)");
}
