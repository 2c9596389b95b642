//! The checker of `broadcast` and `g-set`, with the stable latencies of Jepsen's `set-full`.

use crate::wire::excerpt;
use labrpc::Time;
use serde_json::Value;
use std::time::Duration;

/// An element is its position.
#[derive(Default)]
pub struct SetElements(Vec<ElementTimes>);

struct ElementTimes {
    /// The server that was asked to add the element.
    origin: String,
    /// The end of the addition or of the first read with the element, whichever is earlier.
    known: Option<Time>,
    /// The latest start of a read without the element.
    missed: Time,
}

impl SetElements {
    pub fn new_element(&mut self, server: &str) -> usize {
        self.0.push(ElementTimes { origin: server.into(), known: None, missed: Time::ZERO });
        self.0.len() - 1
    }

    pub fn acknowledged(&mut self, element: usize, now: Time) {
        self.0[element].known.get_or_insert(now);
    }

    pub fn read(
        &mut self,
        server: &str,
        [began, ended]: [Time; 2],
        values: &[Value],
        is_final: bool,
    ) -> Result<(), String> {
        let (mut present, mut lacking) = (vec![false; self.0.len()], Vec::new());
        for value in values {
            *value.as_u64().and_then(|it| present.get_mut(it as usize)).ok_or_else(|| {
                let value = excerpt(value.to_string().as_bytes());
                format!("a read at {server} returned `{value}`, which no client has added")
            })? = true;
        }
        for (element, times) in self.0.iter_mut().enumerate() {
            if present[element] {
                times.known.get_or_insert(ended);
            } else {
                times.missed = times.missed.max(began);
                lacking.extend(times.known.filter(|_| is_final).map(|known| (element, known)));
            }
        }
        let Some(&(first, known)) = lacking.first() else { return Ok(()) };
        Err(format!(
            "the final read at {server} lacks {} of the elements; the first is {first}, which was \
             added at {} and confirmed at {known}",
            lacking.len(),
            self.0[first].origin
        ))
    }

    /// For each known element: for how long reads still missed it.
    pub fn stable_latencies(&self) -> Vec<Duration> {
        self.0.iter().filter_map(|it| Some(it.missed.max(it.known?).since(it.known?))).collect()
    }
}
