//! Pairs the invocations of a file with their completions, and counts the memory that they take.

use super::contents::{HistoryError, HistoryFile};
use super::doubts::FileTraits;
use super::entries::{self, EntryStream, FilePlace};
use super::initial;
use super::micro::MicroTxns;
use super::options::{EventOrder, HistoryOptions};
use super::order::{self, TimedEntry};
use super::shape::{FileShape, pair};
use crate::parse::{self, nanos, process_id, string};
use crate::txn_json::Fields;
use crate::{At, Call, OpId, Operation, Outcome, ProcessId, Reply, version};
use kvapi::{Txn, TxnReply};
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::io::{self, BufRead};

/// The memory for a step of a transaction, an entry of a scan or a fault, without its text.
const PART_BYTES: usize = 160;
/// The memory for an entry of the table of transactions.
const TXN_BYTES: usize = 128;
/// A history with this many operations gets room for all that the limit allows. Unused room takes
/// no memory, but the copies of a growing list do.
const LONG: usize = 4096;

/// Opens a history as UTF-8, each time from its start.
pub type OpenHistory<'s> = dyn Fn() -> io::Result<Box<dyn BufRead + 's>> + 's;

impl HistoryFile {
    /// Reads JSON objects or EDN maps, one after the other or in an array.
    ///
    /// # Errors
    /// If the file is invalid, unreadable or too large.
    pub fn read(
        open: &OpenHistory<'_>,
        options: &HistoryOptions,
    ) -> Result<HistoryFile, HistoryError> {
        let entries = || open().map(|source| EntryStream::new(source, options.memory / 6));
        let shape = FileShape::of(entries()?, options);
        let read = |has_named_faults| {
            HistoryBuilder::new(options, shape, has_named_faults).read(entries()?)
        };
        let error = match read(false) {
            Err(HistoryError::Invalid(error)) => HistoryError::Invalid(error),
            result => return result,
        };
        // Another version of the format may be the reason. Only then is a second pass worthwhile.
        let mut entries = entries()?;
        let mut faults = migrate::history::NamedFaults::default();
        while let Some((place, entry)) = entries.next_entry()? {
            version::check(&entry).map_err(|why| place.error(why))?;
            faults
                .observe(&entry, version::of(&entry), |f| crate::parse::foreign_model(f).is_some());
        }
        if faults.are_present() { read(true) } else { Err(error) }
    }
}

struct HistoryBuilder<'o> {
    options: &'o HistoryOptions,
    shape: FileShape,
    has_named_faults: bool,
    file: HistoryFile,
    traits: FileTraits,
    /// The open operation of each process.
    open: BTreeMap<ProcessId, (OpId, FilePlace)>,
}

impl<'o> HistoryBuilder<'o> {
    pub fn new(options: &'o HistoryOptions, shape: FileShape, has_named_faults: bool) -> Self {
        let txns = shape.workload.map(|workload| MicroTxns::new(workload, shape.has_invocations));
        let mut file = HistoryFile { txns, ..HistoryFile::default() };
        file.history.absent = options.absent.clone();
        let (traits, open) = Default::default();
        HistoryBuilder { options, shape, has_named_faults, file, traits, open }
    }

    pub fn read(mut self, mut entries: EntryStream<'_>) -> Result<HistoryFile, HistoryError> {
        match self.options.order {
            None | Some(EventOrder::Lines) => {
                while let Some((place, entry)) = entries.next_entry()? {
                    self.add(entry, place, place.nth)?;
                }
            }
            Some(order) => self.add_by_time(entries, order)?,
        }
        self.traits.conclude(&mut self.file, self.shape, self.options);
        initial::apply(&mut self.file, self.options)?;
        Ok(self.file)
    }

    fn add_by_time(
        &mut self,
        mut entries: EntryStream<'_>,
        order: EventOrder,
    ) -> Result<(), HistoryError> {
        let (mut timed, mut latest) = (Vec::new(), BTreeMap::new());
        while let Some((place, entry)) = entries.next_entry()? {
            let process = entry.as_object().filter(|_| !self.is_fault(&entry));
            let process = process.map(|it| process_id(it).unwrap_or(ProcessId::Number(0)));
            let time = match order::stamp(&entry["time"]) {
                Some(time) => time,
                None if process.is_none() || entry["type"] == "info" || entry["type"] == "fail" => {
                    latest.get(&process).copied().unwrap_or_default()
                }
                None => return Err(place.error("`--order time` needs a number in `time`")),
            };
            latest.insert(process.clone(), time);
            let text: Box<str> = String::from_utf8_lossy(&entries.text).into();
            self.file.bytes += 3 * size_of::<TimedEntry>() + text.len() * 5 / 4;
            self.check_memory(place)?;
            let is_invocation = entry["type"] == "invoke";
            timed.push(TimedEntry { time, place, process, is_invocation, text, nth: 0 });
        }
        self.traits.tie = order::sort(&mut timed, order);
        self.file.places = vec![0; timed.len()];
        for TimedEntry { place, text, nth, .. } in timed {
            self.file.places[nth as usize] = place.nth;
            if let Some((entry, _)) = entries::parse(&text, 0).map_err(|why| place.error(why))? {
                self.add(entry, place, nth)?;
            }
        }
        Ok(())
    }

    fn is_fault(&self, entry: &Json) -> bool {
        entry["process"] == "nemesis"
            || (self.has_named_faults && migrate::history::is_fault(entry))
    }

    fn check_memory(&self, place: FilePlace) -> Result<(), HistoryError> {
        let fits = self.file.bytes <= self.options.memory;
        if fits { Ok(()) } else { Err(HistoryError::TooLarge(place.to_string())) }
    }

    fn add(&mut self, entry: Json, place: FilePlace, nth: u64) -> Result<(), HistoryError> {
        self.add_event(entry, place, nth).map_err(|why| place.error(why))?;
        self.check_memory(place)
    }

    fn add_event(&mut self, entry: Json, place: FilePlace, nth: u64) -> Result<(), String> {
        version::check(&entry)?;
        let is_fault = self.is_fault(&entry);
        let Json::Object(mut entry) = entry else { return Err("not an object".into()) };
        let at = At { nth, nanos: nanos(&entry)? };
        let kind = string(&entry, "type")?;
        let (is_invocation, is_reply) = (kind == "invoke", kind == "ok");
        if is_fault {
            let text = |name: &str| match entry.get(name) {
                None | Some(Json::Null) => String::new(),
                Some(value) => value.as_str().map_or_else(|| value.to_string(), Into::into),
            };
            let (what, detail) = (text("f"), text("value"));
            self.charge(1, 2 * (what.len() + detail.len()));
            self.file.history.annotate(at, what, detail);
            return Ok(());
        }
        if !matches!(kind, "invoke" | "ok" | "fail" | "info") {
            return Err(format!("`type` is `{kind}`; it must be invoke, ok, fail or info"));
        }
        // The examples of Elle have no processes, or no invocations.
        let has_txns = self.file.txns.is_some();
        let is_anonymous = has_txns && !entry.contains_key("process");
        let process = if is_anonymous { ProcessId::Number(0) } else { process_id(&entry)? };
        if (is_invocation || is_reply || entry.contains_key("found"))
            && let Some(time) = entry.get("time").and_then(order::stamp)
        {
            self.traits.times.observe(time, is_invocation, place);
        }
        if !has_txns {
            self.find_key(&mut entry, is_invocation || is_reply)?;
            self.traits.observe(&mut entry, is_invocation, self.shape, self.options);
        }
        if is_invocation || (has_txns && !self.shape.has_invocations) {
            self.invoke(process.clone(), &entry, at, place)?;
        }
        if is_invocation { Ok(()) } else { self.complete(&process, &entry, at) }
    }

    /// Moves the key into the field `key`.
    fn find_key(&self, entry: &mut Fields, has_value: bool) -> Result<(), String> {
        if let Some(field) = self.options.key_field.as_ref().filter(|field| *field != "key") {
            let key = entry.get(field).cloned();
            if key.is_none() && entry["type"] == "invoke" {
                return Err(format!("`{field}` is missing"));
            }
            entry.insert("key".into(), key.unwrap_or_default());
        }
        if !has_value {
            return Ok(());
        }
        let tuple = entry.get("value").and_then(pair);
        let is_read = || string(entry, "f").is_ok_and(|f| parse::canonical(f) == "get");
        match (self.shape.has_tuples, tuple) {
            (true, Some(tuple)) => {
                let [key, value] = tuple.clone();
                entry.extend([("key".into(), key), ("value".into(), value)]);
            }
            // A read may name its key only with the result, and a write only with the request.
            (true, None) if is_read() == (entry["type"] == "invoke") => {}
            (true, None) => return Err("`value` must be [key, value], as in the first read".into()),
            (false, Some([_, Json::Null]))
                if self.options.tuples.is_none()
                    && entry["type"] == "invoke"
                    && !entry.contains_key("key")
                    && is_read() =>
            {
                return Err("this read has a tuple [key, value], unlike earlier operations; if \
                            it names no key, add `--tuples no`"
                    .into());
            }
            (false, _) => {}
        }
        Ok(())
    }

    fn invoke(
        &mut self,
        process: ProcessId,
        entry: &Fields,
        invoked: At,
        place: FilePlace,
    ) -> Result<(), String> {
        if let Some((_, open)) = self.open.get(&process) {
            return Err(format!(
                "process {process} already has an open operation, invoked in {open}{}",
                self.order_hint(entry)
            ));
        }
        let field = |name: &str| entry.get(name).unwrap_or(&Json::Null);
        let (call, text) = match &mut self.file.txns {
            Some(txns) => {
                let empty = Txn { guards: Vec::new(), ops: Vec::new() };
                (Call::Txn(empty), txns.invoke(field("value"))?)
            }
            None => {
                let call = parse::call(entry, self.options.model, self.options.absent.as_ref())?;
                if matches!(call, Call::Txn(_)) {
                    self.file.bytes += TXN_BYTES;
                }
                (call, text_bytes(field("key")) + text_bytes(field("value")))
            }
        };
        let steps = if matches!(call, Call::Txn(_)) { length(field("value")) } else { 0 };
        let each = size_of::<Operation>() + self.options.bytes_per_access;
        self.file.bytes += each;
        self.charge(steps, text + field("process").as_str().map_or(0, str::len));
        let operations = &mut self.file.history.operations;
        if operations.len() == LONG && self.options.memory != usize::MAX {
            _ = operations.try_reserve_exact(self.options.memory.min(1 << 31) / each);
        }
        self.open.insert(process.clone(), (OpId(operations.len()), place));
        operations.push(Operation { process, call, invoked, outcome: Outcome::Unknown });
        Ok(())
    }

    fn complete(&mut self, process: &ProcessId, entry: &Fields, at: At) -> Result<(), String> {
        let (id, _) = self.open.remove(process).ok_or_else(|| {
            let hint = match process {
                ProcessId::Name(_) => "; the process of a fault must be `nemesis`",
                ProcessId::Number(_) => self.order_hint(entry),
            };
            format!("process {process} has no open operation{hint}")
        })?;
        let value = entry.get("found").or(entry.get("value")).unwrap_or(&Json::Null);
        let call = &mut self.file.history.operations[id.0].call;
        if let Call::Get { key } = call
            && self.shape.has_tuples
            && key.is_empty()
        {
            *key = entry.get("key").map(parse::bytes).unwrap_or_default();
        }
        if self.file.txns.is_none() {
            parse::check_completion(self.file.history.operation(id), entry)?;
        }
        let call = &self.file.history.operations[id.0].call;
        let outcome = match (string(entry, "type")?, &mut self.file.txns) {
            ("ok", Some(txns)) => {
                self.file.bytes += txns.commit(id.0, value)?;
                Outcome::Ok { reply: Reply::Txn(TxnReply::Committed(Vec::new())), at }
            }
            ("ok", None) => Outcome::Ok { reply: parse::reply(call, entry)?, at },
            ("fail", None) if entry.contains_key("found") => {
                Outcome::Ok { reply: parse::cas_failed(call, entry)?, at }
            }
            ("fail", _) => Outcome::Fail { at },
            _ => Outcome::Unknown,
        };
        if let (Outcome::Ok { reply, .. }, None) = (&outcome, &self.file.txns) {
            match reply {
                Reply::Written { .. } | Reply::Deleted { .. } => {}
                Reply::Value { .. } | Reply::CasFailed { .. } => self.charge(0, text_bytes(value)),
                Reply::Entries { .. } | Reply::Txn(_) => {
                    self.file.bytes += length(value) * PART_BYTES;
                    self.charge(0, text_bytes(value));
                }
            }
        }
        self.file.history.ret(id, outcome);
        Ok(())
    }

    fn order_hint(&self, entry: &Fields) -> &'static str {
        match self.options.order {
            None if entry.contains_key("time") => "; `--order time` sorts the events",
            None | Some(EventOrder::Lines) => "",
            Some(_) => " (in the order of `time`)",
        }
    }

    fn charge(&mut self, parts: usize, text: usize) {
        let HistoryOptions { bytes_per_access, copies, .. } = self.options;
        self.file.bytes += parts * (PART_BYTES + bytes_per_access) + text * (1 + copies);
    }
}

fn length(list: &Json) -> usize {
    list.as_array().map_or(0, Vec::len)
}

/// The memory for a value as text. An allocator rounds sizes up.
fn text_bytes(value: &Json) -> usize {
    match value {
        Json::Null => 0,
        Json::Bool(_) | Json::Number(_) => 16,
        Json::String(text) => 16 + text.len() * 5 / 4,
        Json::Array(items) => items.iter().map(|item| 5 + text_bytes(item)).sum(),
        Json::Object(map) => map.iter().map(|(name, item)| 8 + name.len() + text_bytes(item)).sum(),
    }
}
