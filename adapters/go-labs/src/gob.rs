//! Shows a value in Go's encoding gob by the names of its fields. Knows nothing about Raft.
//!
//! The documentation of `encoding/gob` has the format. A stream defines its own types, and leaves
//! out fields that are zero.

use std::collections::BTreeMap;

/// The ids of the built-in types.
const BOOL: i64 = 1;
const INT: i64 = 2;
const UINT: i64 = 3;
const FLOAT: i64 = 4;
const BYTES: i64 = 5;
const STRING: i64 = 6;
const INTERFACE: i64 = 8;

const SHOWN_ELEMENTS: u64 = 2;
const SHOWN_CHARS: usize = 16;
const MAX_DEPTH: u32 = 32;

#[derive(Clone)]
enum GobType {
    List(i64),
    Map(i64, i64),
    Struct(Vec<(String, i64)>),
    /// The type encodes itself.
    Opaque,
}

struct GobReader<'a> {
    rest: &'a [u8],
    types: BTreeMap<i64, GobType>,
}

/// The first value of a stream. `None` if the stream is malformed.
pub fn describe(stream: &[u8]) -> Option<String> {
    let mut reader = GobReader { rest: stream, types: BTreeMap::new() };
    let id = reader.unsigned().and_then(|_length| reader.type_of_value())?;
    let text = reader.whole_value(id, 0)?;
    Some(text.strip_prefix('{').and_then(|it| it.strip_suffix('}')).unwrap_or(&text).into())
}

impl<'a> GobReader<'a> {
    fn unsigned(&mut self) -> Option<u64> {
        let first = *self.rest.split_off_first()?;
        if first < 128 {
            return Some(first.into());
        }
        let digits = self.rest.split_off(..usize::from(first.wrapping_neg()))?;
        Some(digits.iter().fold(0, |value, digit| value << 8 | u64::from(*digit)))
    }

    fn signed(&mut self) -> Option<i64> {
        self.unsigned().map(|bits| if bits & 1 == 1 { !(bits >> 1) } else { bits >> 1 } as i64)
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let len = self.unsigned()? as usize;
        self.rest.split_off(..len)
    }

    /// Reads a struct. `read` gets the number of each field that is present, from 0.
    fn fields(&mut self, mut read: impl FnMut(&mut Self, usize) -> Option<()>) -> Option<()> {
        let mut next = 0usize;
        while let step @ 1.. = self.unsigned()? {
            next = next.checked_add(step as usize)?;
            read(self, next - 1)?;
        }
        Some(())
    }

    /// Reads the definitions before a value. The length of the next part follows each.
    fn type_of_value(&mut self) -> Option<i64> {
        loop {
            match self.signed()? {
                id @ 0.. => return Some(id),
                id => self.fields(|reader, form| reader.define(id.checked_neg()?, form))?,
            }
            self.unsigned()?;
        }
    }

    /// The forms from 0 are array, slice, struct and map.
    fn define(&mut self, id: i64, form: usize) -> Option<()> {
        let (mut inner, mut fields) = ([0; 3], Vec::new());
        self.fields(|reader, nth| {
            match (form, nth) {
                (_, 0) => _ = reader.name_and_id()?,
                (2, _) => {
                    fields = (0..reader.unsigned()?)
                        .map(|_| reader.name_and_id())
                        .collect::<Option<_>>()?;
                }
                _ => *inner.get_mut(nth)? = reader.signed()?,
            }
            Some(())
        })?;
        let defined = match form {
            0 | 1 => GobType::List(inner[1]),
            2 => GobType::Struct(fields),
            3 => GobType::Map(inner[1], inner[2]),
            _ => GobType::Opaque,
        };
        self.types.insert(id, defined);
        Some(())
    }

    fn name_and_id(&mut self) -> Option<(String, i64)> {
        let (mut name, mut id) = (String::new(), 0);
        self.fields(|reader, nth| match nth {
            0 => reader.bytes().map(|it| name = String::from_utf8_lossy(it).into()),
            _ => reader.signed().map(|it| id = it),
        })?;
        Some((name, id))
    }

    /// A value that is no part of another. Unless it is a struct, a zero precedes it.
    fn whole_value(&mut self, id: i64, depth: u32) -> Option<String> {
        if !matches!(self.types.get(&id), Some(GobType::Struct(_))) {
            self.unsigned()?;
        }
        self.value(id, depth)
    }

    fn value(&mut self, id: i64, depth: u32) -> Option<String> {
        let depth = Some(depth + 1).filter(|it| *it < MAX_DEPTH)?;
        Some(match (id, self.types.get(&id).cloned()) {
            (BOOL, _) => (self.unsigned()? == 1).to_string(),
            (INT, _) => self.signed()?.to_string(),
            (UINT, _) => self.unsigned()?.to_string(),
            (FLOAT, _) => f64::from_bits(self.unsigned()?.swap_bytes()).to_string(),
            (BYTES, _) | (_, Some(GobType::Opaque)) => format!("({} bytes)", self.bytes()?.len()),
            (STRING, _) => {
                let text = String::from_utf8_lossy(self.bytes()?);
                let start = String::from_iter(text.chars().take(SHOWN_CHARS));
                format!("{start:?}{}", if start.len() < text.len() { "..." } else { "" })
            }
            (INTERFACE, _) if self.bytes()?.is_empty() => "nil".into(),
            (INTERFACE, _) => {
                let (id, _length) = (self.type_of_value()?, self.unsigned()?);
                self.whole_value(id, depth)?
            }
            (_, Some(GobType::List(element))) => self.elements(|it| it.value(element, depth))?,
            (_, Some(GobType::Map(key, value))) => self.elements(|it| {
                Some(format!("{}:{}", it.value(key, depth)?, it.value(value, depth)?))
            })?,
            (_, Some(GobType::Struct(fields))) => {
                let mut values = Vec::from_iter(fields.iter().map(|(_, id)| self.zero(*id).into()));
                self.fields(|it, nth| {
                    it.value(fields.get(nth)?.1, depth).map(|it| values[nth] = it)
                })?;
                let all = fields.iter().zip(values).map(|((name, _), it)| format!("{name}:{it}"));
                format!("{{{}}}", Vec::from_iter(all).join(" "))
            }
            (_, None) => return None,
        })
    }

    fn elements(&mut self, read: impl Fn(&mut Self) -> Option<String>) -> Option<String> {
        let (count, mut shown) = (self.unsigned()?, Vec::new());
        for nth in 0..count {
            let element = read(self)?;
            shown.extend((nth < SHOWN_ELEMENTS).then_some(element));
        }
        shown.extend((count > SHOWN_ELEMENTS).then(|| format!("+{}", count - SHOWN_ELEMENTS)));
        Some(format!("[{}]", shown.join(" ")))
    }

    fn zero(&self, id: i64) -> &'static str {
        match (id, self.types.get(&id)) {
            (BOOL, _) => "false",
            (INT | UINT | FLOAT, _) => "0",
            (STRING, _) => "\"\"",
            (BYTES, _) | (_, Some(GobType::List(_) | GobType::Map(..))) => "[]",
            _ => "nil",
        }
    }
}

#[test]
fn a_stream_of_go_is_shown_with_its_zeros_and_a_damaged_one_causes_no_panic() {
    let hex = "\
        437f030101044172677301ff8000010501045465726d0104000104446f6e650102000107456e747269657301\
        ff840001045365656e01ff8600010444617461010a0000001bff830201010c5b5d6d61696e2e456e74727901\
        ff840001ff82000028ff8103010105456e74727901ff8200010201045465726d0104000107436f6d6d616e64\
        01100000001cff850401010c6d61705b696e745d626f6f6c01ff86000104010200002bff8001fe0257020301\
        0201076d61696e2e4f70ff87030101024f7001ff8800010101034b6579010c0000001eff880401016b000001\
        040103696e740402000e0000010102010102010200";
    let byte = |nth: usize| u8::from_str_radix(&hex[2 * nth..][..2], 16).unwrap();
    let stream = Vec::from_iter((0..hex.len() / 2).map(byte));
    let shown = "Term:-300 Done:false Entries:[{Term:1 Command:{Key:\"k\"}} {Term:2 Command:7} +1] \
                 Seen:[1:true] Data:(2 bytes)";
    assert_eq!(describe(&stream).unwrap(), shown);
    for at in 0..stream.len() {
        assert_eq!(describe(&stream[..at]), None);
        describe(&[&stream[..at], &[0xf8], &stream[at..]].concat());
    }
}
