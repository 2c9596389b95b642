//! The transactions of Elle: lists of micro-operations, such as `[[:append 3 1] [:r 4 [2 5]]]`.

use crate::parse::bytes;
use serde_json::Value as Json;
use std::collections::BTreeMap;

/// What the transactions work on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TxnWorkload {
    /// Each key is a list. No value is appended to it twice.
    ListAppend,
    /// Each key is a register.
    RwRegister,
}

/// A step of a transaction. [`ValueLabels`] has the texts of its numbers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MicroOp {
    /// Appends a value to a list, or replaces the value of a register.
    Write(u64, u64),
    /// Reads the elements of a list, or the one value of a register. The result counts only if the
    /// transaction is reported as committed.
    Read(u64, Vec<u64>),
}

impl MicroOp {
    /// The key.
    pub fn key(&self) -> u64 {
        let (MicroOp::Write(key, _) | MicroOp::Read(key, _)) = self;
        *key
    }
}

/// Numbers for keys and values of any type. A natural number stands for itself.
#[derive(Default, Debug)]
pub struct ValueLabels {
    texts: Vec<String>,
    numbers: BTreeMap<String, u64>,
    bytes: usize,
}

impl ValueLabels {
    /// The value of a register that has none.
    pub const NIL: u64 = 1 << 63;

    /// The text for which a number stands.
    pub fn text(&self, number: u64) -> String {
        let label = number.checked_sub(Self::NIL).and_then(|nth| self.texts.get(nth as usize));
        label.cloned().unwrap_or_else(|| number.to_string())
    }

    pub(super) fn of_text(&mut self, text: &[u8]) -> u64 {
        let text = str::from_utf8(text).map_or_else(|_| crate::quoted(text), String::from);
        match text.parse::<u64>() {
            Ok(number) if number < Self::NIL && number.to_string() == text => number,
            _ => *self.numbers.entry(text).or_insert_with_key(|text| {
                self.bytes += 160 + 2 * text.len();
                self.texts.push(text.clone());
                Self::NIL + self.texts.len() as u64 - 1
            }),
        }
    }

    fn of(&mut self, value: &Json) -> u64 {
        match value.as_u64() {
            Some(number) if number < Self::NIL => number,
            _ if value.is_null() => Self::NIL,
            _ => self.of_text(&bytes(value)),
        }
    }
}

/// The transactions of a history.
#[derive(Debug)]
#[non_exhaustive]
pub struct MicroTxns {
    /// What they work on.
    pub workload: TxnWorkload,
    /// The steps of each operation of the history.
    pub steps: Vec<Vec<MicroOp>>,
    /// The texts of keys and values.
    pub labels: ValueLabels,
    /// The registers that have a value before the history.
    pub initial: BTreeMap<u64, u64>,
    /// Whether the file says when the transactions began.
    pub has_invocations: bool,
}

/// If an entry has micro-operations: their workload, and whether the entry proves it.
pub fn workload_of(entry: &Json) -> Option<(TxnWorkload, bool)> {
    let steps = entry["value"].as_array().filter(|_| entry.get("key").is_none())?;
    let has = |names: &[&str]| {
        let is_whole = |step: &Json| step.get(if is_read(&step[0]) { 1 } else { 2 }).is_some();
        steps.iter().any(|step| is_whole(step) && names.contains(&name(&step[0])))
    };
    if has(&["append"]) {
        return Some((TxnWorkload::ListAppend, true));
    }
    let writes = has(&["w", "write"]);
    if !writes && has(&["r", "read"]) && steps.iter().any(|step| step[2].is_array()) {
        return Some((TxnWorkload::ListAppend, false));
    }
    let is_txn = has(&["r", "read"]) || (entry["f"] == "txn" && entry["value"][0].is_array());
    (writes || is_txn).then_some((TxnWorkload::RwRegister, writes))
}

/// An invocation may leave out the result of such a step.
fn is_read(f: &Json) -> bool {
    matches!(name(f), "r" | "read")
}

/// Some converters to JSON keep the colon of a keyword.
fn name(f: &Json) -> &str {
    f.as_str().unwrap_or_default().trim_start_matches(':')
}

impl MicroTxns {
    pub(super) fn new(workload: TxnWorkload, has_invocations: bool) -> MicroTxns {
        let labels = ValueLabels { texts: vec!["nil".into()], ..ValueLabels::default() };
        MicroTxns { workload, steps: Vec::new(), labels, initial: BTreeMap::new(), has_invocations }
    }

    /// Adds the next transaction. Returns the memory of its new labels.
    pub(super) fn invoke(&mut self, value: &Json) -> Result<usize, String> {
        let steps = self.parse(value, false)?;
        self.steps.push(steps);
        Ok(std::mem::take(&mut self.labels.bytes))
    }

    /// Adds what a committed transaction has read. Returns the memory that this takes.
    pub(super) fn commit(&mut self, txn: usize, value: &Json) -> Result<usize, String> {
        let (steps, mut elements) = (self.parse(value, true)?, 0);
        let fits = |pair: (&MicroOp, &MicroOp)| match pair {
            (MicroOp::Read(key, list), MicroOp::Read(invoked, _)) => {
                elements += list.len();
                key == invoked
            }
            (step, invoked) => step == invoked,
        };
        if steps.len() != self.steps[txn].len() || !steps.iter().zip(&self.steps[txn]).all(fits) {
            return Err("the steps of the transaction differ from those of its `invoke`".into());
        }
        self.steps[txn] = steps;
        // A checker makes a copy.
        Ok(20 * elements + std::mem::take(&mut self.labels.bytes))
    }

    fn parse(&mut self, value: &Json, has_results: bool) -> Result<Vec<MicroOp>, String> {
        let (labels, has_lists) = (&mut self.labels, self.workload == TxnWorkload::ListAppend);
        let step = |(step, nth): (&Json, usize)| {
            let (f, key, value) = match step.as_array().map(Vec::as_slice) {
                Some([f, key, value]) => (f, key, value),
                Some([f, key]) if is_read(f) && !has_results => (f, key, &Json::Null),
                Some([f, _]) if is_read(f) => {
                    return Err(format!("step {nth} is a committed read, but has no result"));
                }
                _ => return Err(format!("step {nth} of the transaction must be [f, key, value]")),
            };
            let key = labels.of(key);
            let list = match (name(f), has_lists, value) {
                ("append", true, _) | ("w" | "write", false, _) => {
                    return Ok(MicroOp::Write(key, labels.of(value)));
                }
                ("r" | "read", ..) if !has_results => &[],
                ("r" | "read", false, _) => std::slice::from_ref(value),
                ("r" | "read", true, Json::Null) => &[],
                ("r" | "read", true, Json::Array(list)) => list,
                ("r" | "read", ..) => return Err(format!("step {nth} must read a list or null")),
                (f, true, _) => {
                    return Err(format!("step {nth} is `{f}`; lists have r and append"));
                }
                (f, ..) => return Err(format!("step {nth} is `{f}`; registers have r and w")),
            };
            Ok(MicroOp::Read(key, list.iter().map(|value| labels.of(value)).collect()))
        };
        let steps = value.as_array().ok_or("`value` must be a list of steps [f, key, value]")?;
        steps.iter().zip(1..).map(step).collect()
    }
}
