//! Selectors: sets of servers, described by their role or state instead of their number.
//!
//! The course's tests react to the run: "disconnect the leader". In a plan, a selector describes
//! the leader and is evaluated when the step runs. Selectors are text, so that plans can be edited
//! by hand:
//!
//! ```text
//! S2   leader   followers   all   members   none   down   up
//! most-divergent   most-up-to-date   behind
//! not(leader)   or(S1, S2)   and(up, not(leader))   any(2, followers)   group(2)   $name
//! ```
//!
//! With several groups, the relative selectors (`leader`, `followers`, `most-divergent`,
//! `most-up-to-date`, `behind`) are evaluated in each group: `leader` matches the leader of every
//! group that has one, and `and(group(2), leader)` matches only the leader of the second group.

use labrpc::NodeId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;

/// The name that every plan can use without binding it: see [`Selector::Bound`].
pub const BUSIEST: &str = "busiest";

/// A set of servers. It is evaluated when a step needs it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selector {
    /// The server with this id.
    Server(NodeId),
    /// The leader of each group: the server that claims to lead the latest term.
    Leader,
    /// All running servers except the leader of their group.
    Followers,
    /// Every server of every group.
    All,
    /// Every server of a group. Groups are numbered from 1.
    Group(u32),
    /// The voters and learners of the latest committed configuration.
    Members,
    /// No server.
    None,
    /// In each group, the server whose durable log has the most entries that conflict with
    /// committed entries or are not committed.
    MostDivergent,
    /// In each group, the running server with the most up-to-date durable log.
    MostUpToDate,
    /// In each group, the running server with the least up-to-date durable log.
    Behind,
    /// All servers that are down.
    Down,
    /// All running servers.
    Up,
    /// All servers that the selector does not match.
    Not(Box<Selector>),
    /// The servers that at least one of the two selectors matches.
    Or(Box<Selector>, Box<Selector>),
    /// The servers that both selectors match.
    And(Box<Selector>, Box<Selector>),
    /// At most this many of the selected servers, picked by the seed.
    Any(u32, Box<Selector>),
    /// The servers that an earlier [`Action::Bind`](super::Action::Bind), or the event of a
    /// trigger, has bound to the name.
    ///
    /// Unless a plan binds it, `$busiest` is the running server of a black box that has lately
    /// exchanged the most messages with other servers. In other systems it is the leader.
    Bound(String),
}

impl Selector {
    /// Selects server number `n`.
    pub fn s(n: u32) -> Selector {
        Selector::Server(NodeId(n))
    }

    /// Selects the servers that this selector does not match. This is a method rather than the `!`
    /// operator, so that selectors read from left to right.
    #[allow(clippy::should_implement_trait)]
    pub fn not(self) -> Selector {
        Selector::Not(Box::new(self))
    }

    /// Selects the servers that at least one of the two selectors matches.
    pub fn or(self, other: Selector) -> Selector {
        Selector::Or(Box::new(self), Box::new(other))
    }

    /// Selects the servers that both selectors match.
    pub fn and(self, other: Selector) -> Selector {
        Selector::And(Box::new(self), Box::new(other))
    }

    /// Selects at most `n` of the servers that this selector matches. The seed determines which
    /// ones.
    pub fn any(self, n: u32) -> Selector {
        Selector::Any(n, Box::new(self))
    }

    /// Selects the servers bound to the name.
    pub fn bound(name: &str) -> Selector {
        Selector::Bound(name.into())
    }

    /// The largest server number that the selector mentions, or 0.
    pub fn max_server_number(&self) -> u32 {
        match self {
            Selector::Server(node) => node.0,
            Selector::Not(inner) | Selector::Any(_, inner) => inner.max_server_number(),
            Selector::Or(one, other) | Selector::And(one, other) => {
                one.max_server_number().max(other.max_server_number())
            }
            _ => 0,
        }
    }

    /// The groups that the selector mentions.
    pub fn groups(&self) -> Vec<u32> {
        match self {
            Selector::Group(group) => vec![*group],
            Selector::Not(inner) | Selector::Any(_, inner) => inner.groups(),
            Selector::Or(one, other) | Selector::And(one, other) => {
                [one.groups(), other.groups()].concat()
            }
            _ => Vec::new(),
        }
    }

    /// The largest count in an `any(...)`, or 0.
    pub fn max_any_count(&self) -> u32 {
        match self {
            Selector::Any(n, inner) => (*n).max(inner.max_any_count()),
            Selector::Not(inner) => inner.max_any_count(),
            Selector::Or(one, other) | Selector::And(one, other) => {
                one.max_any_count().max(other.max_any_count())
            }
            _ => 0,
        }
    }

    /// The bound names that the selector uses.
    pub fn names(&self) -> Vec<&str> {
        match self {
            Selector::Bound(name) => vec![name],
            Selector::Not(inner) | Selector::Any(_, inner) => inner.names(),
            Selector::Or(one, other) | Selector::And(one, other) => {
                [one.names(), other.names()].concat()
            }
            _ => Vec::new(),
        }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Selector::Server(node) => write!(f, "{node}"),
            Selector::Leader => f.write_str("leader"),
            Selector::Followers => f.write_str("followers"),
            Selector::All => f.write_str("all"),
            Selector::Group(group) => write!(f, "group({group})"),
            Selector::Members => f.write_str("members"),
            Selector::None => f.write_str("none"),
            Selector::MostDivergent => f.write_str("most-divergent"),
            Selector::MostUpToDate => f.write_str("most-up-to-date"),
            Selector::Behind => f.write_str("behind"),
            Selector::Down => f.write_str("down"),
            Selector::Up => f.write_str("up"),
            Selector::Not(inner) => write!(f, "not({inner})"),
            Selector::Or(one, other) => write!(f, "or({one}, {other})"),
            Selector::And(one, other) => write!(f, "and({one}, {other})"),
            Selector::Any(n, inner) => write!(f, "any({n}, {inner})"),
            Selector::Bound(name) => write!(f, "${name}"),
        }
    }
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Selector, String> {
        parse(text, 0)
    }
}

/// Maximum nesting depth. Selectors are parsed and evaluated recursively, so a limit protects the
/// stack.
const MAX_DEPTH: u32 = 64;

/// Parses a selector that is nested `depth` levels deep.
fn parse(text: &str, depth: u32) -> Result<Selector, String> {
    let text = text.trim();
    let parse = |text: &str| parse(text, depth + 1);
    if depth > MAX_DEPTH {
        return Err(format!("selectors must not be nested more than {MAX_DEPTH} levels deep"));
    }
    let inside = |head: &str| text.strip_prefix(head)?.strip_suffix(')');
    if let Some(inner) = inside("not(") {
        return Ok(parse(inner)?.not());
    }
    if let Some(inner) = inside("any(") {
        let (count, of) = split(inner).ok_or(format!(
            "invalid selector `{text}`; expected a form like `any(2, followers)`"
        ))?;
        let count = count
            .trim()
            .parse()
            .map_err(|_| format!("invalid selector `{text}`: `{count}` is not a number"))?;
        return Ok(parse(of)?.any(count));
    }
    if let Some(inner) = inside("or(") {
        let (left, right) = split(inner)
            .ok_or(format!("invalid selector `{text}`; expected a form like `or(S1, S2)`"))?;
        return Ok(parse(left)?.or(parse(right)?));
    }
    if let Some(inner) = inside("and(") {
        let (left, right) = split(inner).ok_or(format!(
            "invalid selector `{text}`; expected a form like `and(up, not(leader))`"
        ))?;
        return Ok(parse(left)?.and(parse(right)?));
    }
    if let Some(number) = inside("group(") {
        let group = number
            .trim()
            .parse()
            .map_err(|_| format!("invalid selector `{text}`: `{number}` is not a number"))?;
        return Ok(Selector::Group(group));
    }
    if let Some(name) = text.strip_prefix('$') {
        return Ok(Selector::bound(name));
    }
    if let Some(Ok(n)) = text.strip_prefix('S').map(str::parse::<u32>) {
        return Ok(Selector::s(n));
    }
    Ok(match text {
        "leader" => Selector::Leader,
        "followers" => Selector::Followers,
        "all" => Selector::All,
        "members" => Selector::Members,
        "none" => Selector::None,
        "most-divergent" => Selector::MostDivergent,
        "most-up-to-date" => Selector::MostUpToDate,
        "behind" => Selector::Behind,
        "down" => Selector::Down,
        "up" => Selector::Up,
        _ => {
            return Err(format!(
                "unknown selector `{text}`; expected S2, leader, followers, all, members, none, \
                 most-divergent, most-up-to-date, behind, down, up, not(...), or(..., ...), \
                 and(..., ...), any(2, ...), group(2) or $name"
            ));
        }
    })
}

/// Splits at the first comma outside parentheses.
fn split(text: &str) -> Option<(&str, &str)> {
    let mut depth = 0;
    for (at, letter) in text.char_indices() {
        match letter {
            '(' => depth += 1,
            ')' => depth -= 1,
            ',' if depth == 0 => return Some((&text[..at], &text[at + 1..])),
            _ => {}
        }
    }
    None
}

impl Serialize for Selector {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Selector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Selector, D::Error> {
        deserializer.deserialize_str(SelectorText)
    }
}

/// Parses while the deserializer is at the text, so that an error has the place of the text.
struct SelectorText;

impl serde::de::Visitor<'_> for SelectorText {
    type Value = Selector;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Selector, E> {
        text.parse().map_err(E::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_selector_round_trips_through_text() {
        let all = [
            Selector::s(3),
            Selector::Leader,
            Selector::Followers,
            Selector::All,
            Selector::Group(2),
            Selector::Group(2).and(Selector::Leader),
            Selector::Members,
            Selector::None,
            Selector::MostDivergent,
            Selector::MostUpToDate,
            Selector::Behind,
            Selector::Down,
            Selector::Up,
            Selector::Leader.not(),
            Selector::Followers.any(2),
            Selector::bound("old").not().any(1),
            Selector::s(1).or(Selector::Leader.not().and(Selector::Up)).any(2).not(),
        ];
        for selector in all {
            assert_eq!(selector.to_string().parse(), Ok(selector.clone()), "{selector}");
        }
    }

    #[test]
    fn an_invalid_selector_is_rejected_with_a_reason() {
        assert!("leeder".parse::<Selector>().unwrap_err().contains("expected S2, leader"));
        assert!("group(two)".parse::<Selector>().unwrap_err().contains("not a number"));
        assert!("any(two, all)".parse::<Selector>().unwrap_err().contains("not a number"));
    }
}
