//! Finds the user's lines in the backtrace of a node's thread.

use crate::os::Request;
use labrpc::NodeId;
use labrpc::inspection::{self, Blockage, PANICS, Thread};
use std::backtrace::Backtrace;
use std::path::Path;
use std::time::Duration;

/// Without debug information, frames have only names, and those of these packages are not the
/// user's.
const LIBRARIES: [&str; 12] = [
    "alloc",
    "core",
    "futures_util",
    "mio",
    "rustix",
    "sim_tokio",
    "socket2",
    "std",
    "tokio",
    "tracing_core",
    "tracing_subscriber",
    "__rustc",
];

/// Whether a file belongs to a dependency of the user.
pub(crate) fn is_foreign(file: &str) -> bool {
    let own =
        [Path::new(file!()).parent(), Some(concat!(env!("CARGO_MANIFEST_DIR"), "/src").as_ref())];
    ["/rustc/", "/rustlib/", "/registry/src/", "/git/checkouts/"].iter().any(|it| file.contains(it))
        || file.starts_with("library/")
        || own.into_iter().flatten().any(|it| Path::new(file).starts_with(it))
}

struct Frame<'a> {
    function: &'a str,
    /// `FILE:LINE:COLUMN`.
    place: Option<&'a str>,
}

impl Frame<'_> {
    /// A backtrace shortens the paths below the working directory.
    fn file(&self) -> Option<String> {
        Some(std::path::absolute(self.place?).ok()?.to_string_lossy().into())
    }

    fn is_users(&self) -> bool {
        match self.file() {
            Some(file) => file.contains(".rs:") && !is_foreign(&file),
            None => self.package().is_some_and(|it| !LIBRARIES.contains(&it)),
        }
    }

    /// The method of a primitive type, such as `<bool>::then`, names no package.
    fn package(&self) -> Option<&str> {
        let (first, _) = self.function.trim_start_matches(['<', '&']).split_once("::")?;
        first.chars().all(|it| it == '_' || it.is_alphanumeric()).then_some(first)
    }

    /// The frames from here on belong to the host.
    fn is_switch(&self) -> bool {
        self.function.contains("corosensei")
            || self.place.is_some_and(|it| it.contains("corosensei"))
    }

    /// The path of the function as in source code, without type arguments and closures. With only
    /// line tables, a name has no path.
    fn name(&self) -> String {
        let mut plain = String::new();
        let mut depth = 0;
        // A method begins with its type in angle brackets.
        for letter in self.function.trim_start_matches('<').replace("->", "").chars() {
            match letter {
                '<' | '{' => depth += 1,
                '>' | '}' => depth = 0.max(depth - 1),
                _ if depth == 0 => plain.push(letter),
                _ => {}
            }
        }
        Vec::from_iter(plain.split("::").filter(|it| !it.is_empty())).join("::")
    }
}

/// The standard library offers the frames only as text.
fn frames(text: &str) -> Vec<Frame<'_>> {
    let mut frames: Vec<Frame<'_>> = Vec::new();
    for line in text.lines().map(str::trim) {
        match (line.strip_prefix("at "), frames.last_mut()) {
            (Some(place), Some(frame)) => frame.place = Some(place.trim_start_matches("./")),
            _ => {
                let function = line.split_once(": ").map_or(line, |it| it.1);
                frames.push(Frame { function, place: None });
            }
        }
    }
    frames.truncate(frames.iter().position(Frame::is_switch).unwrap_or(frames.len()));
    frames
}

/// Says where the user's code was.
pub(crate) fn last_call_of_user(stack: &Backtrace) -> Option<String> {
    last_call(&stack.to_string())
}

fn last_call(text: &str) -> Option<String> {
    let frames = frames(text);
    // A thread of a library has no line of the user.
    let is_library = |it: &Frame<'_>| it.file().is_some_and(|it| it.contains("/registry/src/"));
    let calls = || frames.windows(2);
    let call =
        calls().find(|it| it[1].is_users()).or_else(|| calls().find(|it| is_library(&it[1])));
    let [callee, caller] = call? else { return None };
    let place =
        caller.place.map_or_else(|| format!("in `{}`", caller.name()), |it| format!("at {it}"));
    // A signal has interrupted the caller.
    let is_call = callee.package().is_some() || callee.place.is_some_and(|it| it.contains(".rs:"));
    Some(if is_call {
        format!("`{}` was called {place}", callee.name())
    } else {
        format!("it was {place}")
    })
}

/// `None` if the user's code has no part in the stack.
fn thread(
    node: NodeId,
    frames: &[Frame<'_>],
    blockage: Blockage,
    activity: &str,
) -> Option<Thread> {
    let call = |frame: &Frame<'_>| {
        let name = frame.name();
        let start = name.rmatch_indices("::").nth(1).map_or(0, |it| it.0 + 2);
        let function = if name.is_empty() { "a closure" } else { &name[start..] }.into();
        let place = frame.place.and_then(|it| Some(it.rsplit_once(':')?.0.into()));
        inspection::Frame { function, place }
    };
    let stack = Vec::from_iter(frames.iter().filter(|it| it.is_users()).map(call));
    (!stack.is_empty()).then(|| Thread {
        node,
        noun: "thread",
        number: None,
        blockage,
        activity: activity.into(),
        stack,
        origin: None,
        idle: None,
        wanted_lock: None,
        holder: None,
        held_lock: None,
    })
}

/// The thread that has ended its process.
pub(crate) fn panicking(node: NodeId, stack: &Backtrace) -> Option<Thread> {
    thread(node, &frames(&stack.to_string()), Blockage::Running, PANICS)
}

/// What a thread waits for, as far as its request tells.
#[derive(Clone, Copy)]
pub(crate) enum Awaited {
    Thread,
    Call(libc::c_long),
    Nothing,
}

impl Awaited {
    pub(crate) fn of(request: Option<&Request>) -> Awaited {
        match request {
            Some(Request::Call(call)) if call.number != libc::SYS_futex => {
                Awaited::Call(call.number)
            }
            Some(Request::Call(_) | Request::Join(_)) => Awaited::Thread,
            _ => Awaited::Nothing,
        }
    }

    pub(crate) fn thread(self, node: NodeId, stack: &Backtrace, idle: Duration) -> Option<Thread> {
        let text = stack.to_string();
        let frames = frames(&text);
        let mut library = frames.iter().take_while(|it| !it.is_users()).map(Frame::name);
        let is_lock = |name: String| {
            ["_contended", "_slow", "mutex_lock"].iter().any(|it| name.ends_with(it))
        };
        let (blockage, activity) = match self {
            Awaited::Thread if library.any(is_lock) => (Blockage::Lock, "waits for a lock".into()),
            Awaited::Thread => (Blockage::Thread, "waits for another thread".into()),
            Awaited::Call(number) => (
                Blockage::Outside,
                format!("waits in `{}`", syscalls::Sysno::new(number as usize)?),
            ),
            Awaited::Nothing => (Blockage::Running, "runs".into()),
        };
        Some(Thread { idle: Some(idle), ..thread(node, &frames, blockage, &activity)? })
    }
}

#[test]
fn the_first_line_of_the_user_is_found_with_any_kind_of_names() {
    let own = env!("CARGO_MANIFEST_DIR");
    let call = |callee: &str, file: &str| {
        last_call(&format!(
            "0: open64\n at {own}/src/os/library.rs:1:2\n1: {callee}\n at /rustc/1/fs.rs:3:4\n\
             2: {{async_fn#0}}\n at {file}:5:6\n3: switch\n at /corosensei-0.3/src/x.rs:7:8\n\
             4: poll\n at /shardlab/labrpc/src/sim/tasks.rs:9:1\n"
        ))
    };
    assert_eq!(
        call("std::fs::write", "/a.rs").unwrap(),
        "`std::fs::write` was called at /a.rs:5:6"
    );
    assert_eq!(call("write<&str>", "/a.rs").unwrap(), "`write` was called at /a.rs:5:6");
    let method = call("<a::B<u8>>::c::<fn() -> u8>::{closure#0}", "/a.rs");
    assert_eq!(method.unwrap(), "`a::B::c` was called at /a.rs:5:6");
    let of_library = call("write", "/.cargo/registry/src/a.rs");
    assert_eq!(of_library.unwrap(), "`write` was called at /.cargo/registry/src/a.rs:5:6");
}

#[test]
fn without_debug_information_primitive_types_and_type_arguments_do_not_mislead() {
    let text = "0: tokio::poll\n1: <bool>::then::<sim_tokio::os::Fiber>\n\
                2: std::thread::spawn::<service::main::{closure#0}>\n3: service::main\n";
    assert_eq!(last_call(text).unwrap(), "`std::thread::spawn` was called in `service::main`");
}
