//! Gives serde the parts of a value, in order. The bytes name no types and no fields.
//!
//! The decoder has the same type at every depth of a value, so each type is compiled once.

use crate::scalar::{Mistake, Scalar};
use serde::de::{self, DeserializeSeed, Deserializer, IntoDeserializer, Visitor};

/// The bytes that are not decoded yet.
pub struct Decoder<'a>(pub &'a [u8]);

impl<'a> Decoder<'a> {
    #[inline]
    fn length(&mut self) -> Result<usize, Mistake> {
        u64::read(&mut self.0)?.try_into().map_err(|error| Mistake::new(&error))
    }

    /// Finds the bytes before anything reserves memory for their claimed length.
    fn blob(&mut self) -> Result<&'a [u8], Mistake> {
        let length = self.length()?;
        self.0.split_off(..length).ok_or_else(|| {
            Mistake::new(&format_args!("the input ends within a value of {length} bytes"))
        })
    }

    fn text(&mut self) -> Result<&'a str, Mistake> {
        str::from_utf8(self.blob()?).map_err(|error| Mistake::new(&error))
    }
}

/// Each line is a method of the deserializer: its name, its further parameters, and its result.
macro_rules! methods {
    ($self:ident, $visitor:ident; $($name:ident($($parameters:tt)*) => $result:expr;)+) => {$(
        #[inline]
        fn $name<V: Visitor<'a>>($self, $($parameters)* $visitor: V) -> Result<V::Value, Mistake> {
            $result
        }
    )+};
}

impl<'a> Deserializer<'a> for &mut Decoder<'a> {
    type Error = Mistake;

    methods! { self, visitor;
        deserialize_bool() => visitor.visit_bool(Scalar::read(&mut self.0)?);
        deserialize_char() => visitor.visit_char(Scalar::read(&mut self.0)?);
        deserialize_u8() => visitor.visit_u8(Scalar::read(&mut self.0)?);
        deserialize_u16() => visitor.visit_u16(Scalar::read(&mut self.0)?);
        deserialize_u32() => visitor.visit_u32(Scalar::read(&mut self.0)?);
        deserialize_u64() => visitor.visit_u64(Scalar::read(&mut self.0)?);
        deserialize_u128() => visitor.visit_u128(Scalar::read(&mut self.0)?);
        deserialize_i8() => visitor.visit_i8(Scalar::read(&mut self.0)?);
        deserialize_i16() => visitor.visit_i16(Scalar::read(&mut self.0)?);
        deserialize_i32() => visitor.visit_i32(Scalar::read(&mut self.0)?);
        deserialize_i64() => visitor.visit_i64(Scalar::read(&mut self.0)?);
        deserialize_i128() => visitor.visit_i128(Scalar::read(&mut self.0)?);
        deserialize_f32() => visitor.visit_f32(Scalar::read(&mut self.0)?);
        deserialize_f64() => visitor.visit_f64(Scalar::read(&mut self.0)?);
        deserialize_str() => visitor.visit_borrowed_str(self.text()?);
        deserialize_string() => visitor.visit_string(self.text()?.into());
        deserialize_bytes() => visitor.visit_borrowed_bytes(self.blob()?);
        deserialize_byte_buf() => visitor.visit_byte_buf(self.blob()?.into());
        deserialize_option() => match bool::read(&mut self.0)? {
            true => visitor.visit_some(self),
            false => visitor.visit_none(),
        };
        deserialize_unit() => visitor.visit_unit();
        deserialize_unit_struct(_: &str,) => visitor.visit_unit();
        deserialize_newtype_struct(_: &str,) => visitor.visit_newtype_struct(self);
        deserialize_seq() => visitor.visit_seq(Parts(self.length()?, self));
        deserialize_map() => visitor.visit_map(Parts(self.length()?, self));
        deserialize_tuple(count: usize,) => visitor.visit_seq(Parts(count, self));
        deserialize_tuple_struct(_: &str, count: usize,) => visitor.visit_seq(Parts(count, self));
        deserialize_struct(_: &str, names: &[&str],) => visitor.visit_seq(Parts(names.len(), self));
        deserialize_enum(_: &str, _: &[&str],) => visitor.visit_enum(self);
    }

    methods! { self, _visitor;
        deserialize_any() => Err(Mistake::new(&"the type needs a format that describes itself"));
    }

    methods! { self, visitor;
        deserialize_identifier() => self.deserialize_any(visitor);
        deserialize_ignored_any() => self.deserialize_any(visitor);
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// The number of elements, fields or pairs that are left.
struct Parts<'d, 'a>(usize, &'d mut Decoder<'a>);

impl<'a> de::SeqAccess<'a> for Parts<'_, 'a> {
    type Error = Mistake;

    #[inline]
    fn next_element_seed<T: DeserializeSeed<'a>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Mistake> {
        let Some(left) = self.0.checked_sub(1) else { return Ok(None) };
        self.0 = left;
        match seed.deserialize(&mut *self.1) {
            Ok(value) => Ok(Some(value)),
            Err(mistake) => Err(mistake),
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.0)
    }
}

impl<'a> de::MapAccess<'a> for Parts<'_, 'a> {
    type Error = Mistake;

    fn next_key_seed<K: DeserializeSeed<'a>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Mistake> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<V: DeserializeSeed<'a>>(&mut self, seed: V) -> Result<V::Value, Mistake> {
        seed.deserialize(&mut *self.1)
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.0)
    }
}

impl<'a> de::EnumAccess<'a> for &mut Decoder<'a> {
    type Error = Mistake;
    type Variant = Self;

    #[inline]
    fn variant_seed<V: DeserializeSeed<'a>>(self, seed: V) -> Result<(V::Value, Self), Mistake> {
        let number = IntoDeserializer::<Mistake>::into_deserializer(u32::read(&mut self.0)?);
        Ok((seed.deserialize(number)?, self))
    }
}

impl<'a> de::VariantAccess<'a> for &mut Decoder<'a> {
    type Error = Mistake;

    fn unit_variant(self) -> Result<(), Mistake> {
        Ok(())
    }

    #[inline]
    fn newtype_variant_seed<T: DeserializeSeed<'a>>(self, seed: T) -> Result<T::Value, Mistake> {
        seed.deserialize(self)
    }

    methods! { self, visitor;
        tuple_variant(count: usize,) => visitor.visit_seq(Parts(count, self));
        struct_variant(names: &[&str],) => visitor.visit_seq(Parts(names.len(), self));
    }
}
