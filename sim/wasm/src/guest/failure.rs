//! The limits of a guest, and how its end becomes a finding.

use sim_model::checks::{CheckInfo, ViolationFacts};
use std::fmt;
use wasmtime::{Error, ResourceLimiter, Trap, WasmBacktrace};

const MAX_TABLE_ENTRIES: usize = 1 << 20;
const SHOWN_FRAMES: usize = 12;

/// A guest has used up its fuel.
pub const ENDLESS_LOOP: &CheckInfo = &CheckInfo::external(
    "endless-loop",
    "A program waits for a message, a timer or its disk within 2 billion instructions, or 256 for \
     each byte of a large memory",
    "docs/reference/wasi.md",
    "Look for a loop in the functions above that never ends, or that waits for another goroutine \
     without blocking. Goroutines switch only where they block, so such a loop needs a \
     `time.Sleep`, a channel or a `sync.Cond`.",
);

/// A guest has asked for too much memory.
pub const MEMORY_LIMIT: &CheckInfo = &CheckInfo::external(
    "memory-limit",
    "A program needs at most 256 MiB of memory (a Go server: 1 GiB), and its messages have a \
     limited size",
    "docs/reference/wasi.md",
    "Look for a list that only grows, a recursion without an end, or goroutines that never return.",
);

/// The checks that a system with guests must list as its own.
pub const GUEST_CHECKS: [&CheckInfo; 2] = [ENDLESS_LOOP, MEMORY_LIMIT];

/// Why a guest has ended. A server has no reason to.
#[derive(Debug)]
pub struct GuestFailure {
    /// `panic`, one of [`GUEST_CHECKS`], or a check of the adapter.
    pub check: &'static CheckInfo,
    /// What happened. The lines after the first are a stack.
    pub detail: String,
}

/// Why the host stops a guest.
#[derive(Debug)]
pub enum GuestStop {
    Exit(u32),
    /// With the limit in MiB.
    Memory(usize),
    /// A file has outgrown the MiB that the guest holds of its mapping.
    LongMapping(String, u32),
    /// With the limit in MiB.
    LongMessage(usize),
    Refused(GuestFailure),
    /// With its name.
    Failpoint(String),
}

impl fmt::Display for GuestStop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl std::error::Error for GuestStop {}

/// What a guest has logged last.
pub enum LastWords {
    /// The report of a panic.
    Panic(Vec<String>),
    Line(String),
}

/// The bytes of memory that a guest may have.
pub struct GrowthLimits(pub usize);

impl ResourceLimiter for GrowthLimits {
    fn memory_growing(&mut self, _: usize, bytes: usize, _: Option<usize>) -> Result<bool, Error> {
        if bytes <= self.0 { Ok(true) } else { Err(GuestStop::Memory(self.0 >> 20).into()) }
    }

    fn table_growing(&mut self, _: usize, len: usize, _: Option<usize>) -> Result<bool, Error> {
        if len <= MAX_TABLE_ENTRIES {
            Ok(true)
        } else {
            Err(GuestStop::Memory(self.0 >> 20).into())
        }
    }

    fn memories(&self) -> usize {
        1
    }

    fn tables(&self) -> usize {
        4
    }
}

/// `error` is `None` if the main function has returned.
pub fn explain(
    name: &str,
    error: Option<Error>,
    words: LastWords,
) -> (GuestFailure, ViolationFacts) {
    let error = error.unwrap_or_else(|| GuestStop::Exit(0).into());
    let (stack, trap) = (functions(&error), error.downcast_ref().copied());
    let panic = sim_oracle::runner_check("panic");
    let last_line = match &words {
        LastWords::Line(line) if !line.is_empty() => Some(line.clone()),
        _ => None,
    };
    let log = last_line.as_ref().map_or(String::new(), |it| format!("; its log ends with `{it}`"));
    let mut facts = ViolationFacts::default();
    let (check, what) = match (error.downcast(), trap, words) {
        (Ok(GuestStop::Refused(failure)), ..) => return (failure, facts),
        (Ok(GuestStop::Memory(limit)), ..) => {
            (MEMORY_LIMIT, format!("needs more than {limit} MiB of memory{stack}"))
        }
        (Ok(GuestStop::LongMapping(file, limit)), ..) => {
            (MEMORY_LIMIT, format!("has mapped `/{file}`, which outgrows the {limit} MiB for that"))
        }
        (Ok(GuestStop::LongMessage(limit)), ..) => {
            (MEMORY_LIMIT, format!("wrote over {limit} MiB without ending its message"))
        }
        (Ok(GuestStop::Failpoint(name)), ..) => {
            (panic, format!("is killed at the failpoint {name}"))
        }
        (_, Some(Trap::OutOfFuel), _) => (ENDLESS_LOOP, format!("computes without an end{stack}")),
        (_, Some(Trap::StackOverflow), _) => (MEMORY_LIMIT, format!("overflows its stack{stack}")),
        (.., LastWords::Panic(lines)) => {
            let (text, function) = go_stack(&lines);
            facts.function = function;
            (panic, format!("panicked: {text}"))
        }
        (Ok(GuestStop::Exit(code)), ..) => {
            facts.last_line = last_line;
            (panic, format!("ended with exit code {code}{log}"))
        }
        (Err(error), ..) => {
            facts.last_line = last_line;
            (panic, format!("stopped with {}{log}{stack}", error.root_cause()))
        }
    };
    (GuestFailure { check, detail: format!("{name} {what}") }, facts)
}

/// The innermost functions, each on a new line, without those of Go's runtime.
fn functions(error: &Error) -> String {
    let frames = error.downcast_ref().into_iter().flat_map(WasmBacktrace::frames);
    let is_runtime =
        |name: &str| ["runtime.", "wasm_", "_rt0"].iter().any(|it| name.starts_with(it));
    let mut names = Vec::from_iter(frames.filter_map(|it| it.func_name()));
    names.retain(|name| !is_runtime(name) && !name.contains("guest_probe."));
    names.dedup();
    // Go's linker writes `(*Raft)` as `__Raft_`.
    let line = |name: &&str| format!("\n  in {}", name.replace(".__", ".").replace("_.", "."));
    names.iter().take(SHOWN_FRAMES).map(line).collect()
}

/// Go prints two lines for each call: the function with its arguments, and the place with an
/// offset. This keeps the function and the place, and also returns the name of the innermost
/// function outside the runtime.
fn go_stack(lines: &[String]) -> (String, Option<String>) {
    let mut innermost = None;
    let mut shown: Vec<String> = Vec::new();
    for line in lines.iter().filter(|line| !line.is_empty()) {
        match line.strip_prefix('\t').filter(|it| it.contains(".go:") || it.contains(".s:")) {
            Some(place) => {
                let call = shown.pop().unwrap_or_default();
                let function = call.strip_suffix(')').and_then(|it| it.rsplit_once('('));
                let function = function.map_or(&*call, |it| it.0);
                let place = place.split(" +").next().unwrap_or_default();
                if innermost.is_none() && place.contains(".go:") && !place.starts_with("runtime/") {
                    // Go names a closure `func1`, after the function that contains it.
                    let name = function.trim().rsplit('.').find(|it| !it.starts_with("func"));
                    innermost = name.map(String::from);
                }
                shown.push(format!("  {place}{function}"));
            }
            None if shown.is_empty() => shown.push(line.trim_start_matches("panic: ").into()),
            None => shown.push(format!("  {}", line.trim())),
        }
    }
    (shown.join("\n"), innermost)
}

#[test]
fn a_panic_names_its_innermost_function_outside_the_runtime() {
    let printed = "panic: no\ngoroutine 7:\npanic({0x1})\n\truntime/panic.go:9 +0x1\n\
                   a.(*Log).Cut.func1()\n\ta/log.go:3 +0x2\nmain.main()\n\ta/main.go:5 +0x3";
    let words = LastWords::Panic(printed.lines().map(String::from).collect());
    let (failure, facts) = explain("S1", Some(GuestStop::Exit(2).into()), words);
    assert!(failure.detail.contains("\n  a/log.go:3  a.(*Log).Cut.func1"), "{}", failure.detail);
    assert_eq!(facts.function.as_deref(), Some("Cut"));
}
