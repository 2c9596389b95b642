//! Durations in a readable form: `150ms`, `2s 500ms`.
//!
//! People edit plans by hand, so a plan stores a duration as text with units and not as a bare
//! number.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::time::Duration;

/// A duration that serializes as text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Hash)]
pub struct SimDuration(pub Duration);

impl SimDuration {
    /// Zero.
    pub const ZERO: SimDuration = SimDuration(Duration::ZERO);

    /// Returns a duration of `n` microseconds.
    pub const fn micros(n: u64) -> SimDuration {
        SimDuration(Duration::from_micros(n))
    }

    /// Returns a duration of `n` milliseconds.
    pub const fn millis(n: u64) -> SimDuration {
        SimDuration(Duration::from_millis(n))
    }

    /// Returns a duration of `n` seconds.
    pub const fn secs(n: u64) -> SimDuration {
        SimDuration(Duration::from_secs(n))
    }

    /// The duration in whole nanoseconds.
    pub fn nanos(self) -> u64 {
        crate::time::nanos(self.0)
    }
}

impl From<Duration> for SimDuration {
    fn from(duration: Duration) -> SimDuration {
        SimDuration(duration)
    }
}

impl fmt::Display for SimDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&humantime::format_duration(self.0).to_string())
    }
}

impl fmt::Debug for SimDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for SimDuration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for SimDuration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SimDuration, D::Error> {
        deserializer.deserialize_str(DurationText)
    }
}

/// Parses while the deserializer is at the text, so that an error has the place of the text.
struct DurationText;

impl serde::de::Visitor<'_> for DurationText {
    type Value = SimDuration;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<SimDuration, E> {
        // Most operations of a plan have no pause.
        if text == "0s" {
            return Ok(SimDuration::ZERO);
        }
        humantime::parse_duration(text).map(SimDuration).map_err(|error| {
            serde::de::Error::custom(format!(
                "`{text}` is not a duration ({error}); write it like \"150ms\" or \"2s 500ms\""
            ))
        })
    }
}

/// A range of durations, both ends included. Values are drawn uniformly.
#[derive(Clone, Copy, PartialEq, Eq, Default, Hash, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DurationRange {
    /// The shortest duration.
    pub min: SimDuration,
    /// The longest duration.
    pub max: SimDuration,
}

impl DurationRange {
    /// Always zero.
    pub const ZERO: DurationRange =
        DurationRange { min: SimDuration::ZERO, max: SimDuration::ZERO };

    /// The range between two durations.
    pub const fn of(min: SimDuration, max: SimDuration) -> DurationRange {
        DurationRange { min, max }
    }

    /// Returns the range from `min` to `max` milliseconds.
    pub const fn millis(min: u64, max: u64) -> DurationRange {
        DurationRange { min: SimDuration::millis(min), max: SimDuration::millis(max) }
    }

    /// A range that contains only one duration.
    pub const fn exactly(span: SimDuration) -> DurationRange {
        DurationRange { min: span, max: span }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_formatted_as_text_that_parses_back() {
        assert_eq!(SimDuration::millis(2_500).to_string(), "2s 500ms");
        assert_eq!(humantime::parse_duration("2s 500ms").unwrap(), SimDuration::millis(2_500).0);
    }
}
