//! The checker of `unique-ids`.

use crate::wire::excerpt;
use serde_json::Value;
use std::collections::BTreeMap;

/// Each id with the server that has returned it.
#[derive(Default)]
pub struct IssuedIds(BTreeMap<String, String>);

impl IssuedIds {
    /// `id` is JSON as the server has written it.
    pub fn issued(&mut self, server: &str, id: &str) -> Result<(), String> {
        // The order of fields must not count. But a parser rounds long numbers, such as 128 bits.
        let mut key = serde_json::from_str::<Value>(id).map_or(id.into(), |it| it.to_string());
        let mut numbers = Vec::from_iter(id.split(|it: char| !it.is_ascii_digit() && it != '.'));
        numbers.retain(|digits| digits.len() > 15);
        if !id.starts_with('[') {
            numbers.sort_unstable();
        }
        key += &numbers.join(" ");
        let Some(first) = self.0.insert(key, server.into()) else { return Ok(()) };
        let id = excerpt(id.as_bytes());
        Err(format!("{server} returned the id `{id}`, which {first} had returned before"))
    }
}
