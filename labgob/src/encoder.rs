//! Appends the parts of a value in order: the counterpart of [`crate::decoder`].

use crate::scalar::{Mistake, Scalar};
use serde::ser::{self, Serialize, Serializer};

pub struct Encoder<'b>(pub &'b mut Vec<u8>);

impl Encoder<'_> {
    #[inline]
    fn after(self, scalar: impl Scalar) -> Self {
        scalar.write(self.0);
        self
    }

    fn blob(self, bytes: &[u8]) {
        self.after(bytes.len() as u64).0.extend_from_slice(bytes);
    }
}

/// Each line is a method of the serializer that cannot fail: its signature, and its result.
macro_rules! methods {
    ($self:ident; $($name:ident($($parameters:tt)*) -> $type:ty = $result:expr;)+) => {$(
        #[inline]
        fn $name($self, $($parameters)*) -> Result<$type, Mistake> {
            Ok($result)
        }
    )+};
}

impl Serializer for Encoder<'_> {
    type Ok = ();
    type Error = Mistake;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    methods! { self;
        serialize_bool(value: bool) -> () = value.write(self.0);
        serialize_char(value: char) -> () = value.write(self.0);
        serialize_u8(value: u8) -> () = self.0.push(value);
        serialize_u16(value: u16) -> () = value.write(self.0);
        serialize_u32(value: u32) -> () = value.write(self.0);
        serialize_u64(value: u64) -> () = value.write(self.0);
        serialize_u128(value: u128) -> () = value.write(self.0);
        serialize_i8(value: i8) -> () = value.write(self.0);
        serialize_i16(value: i16) -> () = value.write(self.0);
        serialize_i32(value: i32) -> () = value.write(self.0);
        serialize_i64(value: i64) -> () = value.write(self.0);
        serialize_i128(value: i128) -> () = value.write(self.0);
        serialize_f32(value: f32) -> () = value.write(self.0);
        serialize_f64(value: f64) -> () = value.write(self.0);
        serialize_str(text: &str) -> () = self.blob(text.as_bytes());
        serialize_bytes(bytes: &[u8]) -> () = self.blob(bytes);
        serialize_none() -> () = false.write(self.0);
        serialize_unit() -> () = ();
        serialize_unit_struct(_: &str) -> () = ();
        serialize_unit_variant(_: &str, nth: u32, _: &str) -> () = nth.write(self.0);
        serialize_tuple(_: usize) -> Self = self;
        serialize_tuple_struct(_: &str, _: usize) -> Self = self;
        serialize_tuple_variant(_: &str, nth: u32, _: &str, _: usize) -> Self = self.after(nth);
        serialize_struct(_: &str, _: usize) -> Self = self;
        serialize_struct_variant(_: &str, nth: u32, _: &str, _: usize) -> Self = self.after(nth);
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Mistake> {
        value.serialize(self.after(true))
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &str,
        value: &T,
    ) -> Result<(), Mistake> {
        value.serialize(self)
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        nth: u32,
        _: &str,
        value: &T,
    ) -> Result<(), Mistake> {
        value.serialize(self.after(nth))
    }

    #[inline]
    fn serialize_seq(self, count: Option<usize>) -> Result<Self, Mistake> {
        match count {
            Some(count) => Ok(self.after(count as u64)),
            None => Err(Mistake::new(&"the length of a sequence or a map is unknown")),
        }
    }

    #[inline]
    fn serialize_map(self, count: Option<usize>) -> Result<Self, Mistake> {
        self.serialize_seq(count)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// The parts of every compound value follow each other, without a separator or an end.
macro_rules! compounds {
    ($($trait:ident: $($name:ident($($field:ty)?)),+;)+) => {$(
        impl ser::$trait for Encoder<'_> {
            type Ok = ();
            type Error = Mistake;

            $(#[inline]
            fn $name<T: Serialize + ?Sized>(&mut self, $(_: $field,)? value: &T) -> Result<(), Mistake> {
                value.serialize(Encoder(self.0))
            })+

            fn end(self) -> Result<(), Mistake> {
                Ok(())
            }
        }
    )+};
}

compounds! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(&str);
    SerializeStructVariant: serialize_field(&str);
}
