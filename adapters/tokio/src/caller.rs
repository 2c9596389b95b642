//! Finds the user's line in a backtrace, for messages about calls that a simulation cannot make.

use std::backtrace::Backtrace;
use std::fmt;
use std::path::Path;

/// Without debug information, frames have only names, and those of these packages are not the
/// user's.
const LIBRARIES: [&str; 11] = [
    "alloc",
    "core",
    "futures_util",
    "mio",
    "send_wrapper",
    "sim_tokio",
    "socket2",
    "std",
    "tokio",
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

    /// The frames from here on belong to the simulator.
    fn is_driver(&self) -> bool {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/src/boot.rs");
        self.name().starts_with("sim_tokio::boot::RuntimeDriver")
            || self.file().is_some_and(|it| it.starts_with(file))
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

/// The innermost call from the user's code into a library.
pub(crate) struct UserCall {
    caller: String,
    callee: String,
}

impl UserCall {
    pub(crate) fn of(stack: &Backtrace) -> Option<UserCall> {
        UserCall::parse(&stack.to_string())
    }

    /// The standard library offers the frames only as text.
    fn parse(text: &str) -> Option<UserCall> {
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
        frames.truncate(frames.iter().position(Frame::is_driver).unwrap_or(frames.len()));
        let [callee, caller] = frames.windows(2).find(|it| it[1].is_users())? else { return None };
        let caller = caller.place.map_or_else(|| format!("`{}`", caller.name()), String::from);
        Some(UserCall { caller, callee: callee.name() })
    }
}

impl fmt::Display for UserCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} calls `{}`", self.caller, self.callee)
    }
}

#[test]
fn the_first_line_of_the_user_is_found_with_any_kind_of_names() {
    let own = env!("CARGO_MANIFEST_DIR");
    let call = |callee: &str, file: &str| {
        let text = format!(
            "0: open64\n at {own}/src/os/escapes.rs:1:2\n1: {callee}\n at /rustc/1/fs.rs:3:4\n\
             2: {{async_fn#0}}\n at {file}:5:6\n3: step\n at {own}/src/boot.rs:7:8\n\
             4: poll\n at /shardlab/labrpc/src/sim/tasks.rs:9:1\n"
        );
        UserCall::parse(&text).map(|it| it.to_string())
    };
    assert_eq!(call("std::fs::write", "/a.rs").unwrap(), "/a.rs:5:6 calls `std::fs::write`");
    assert_eq!(call("write<&str>", "/a.rs").unwrap(), "/a.rs:5:6 calls `write`");
    let method = call("<a::B<u8>>::c::<fn() -> u8>::{closure#0}", "/a.rs");
    assert_eq!(method.unwrap(), "/a.rs:5:6 calls `a::B::c`");
    assert_eq!(call("write", "/.cargo/registry/src/a.rs"), None);
}

#[test]
fn without_debug_information_primitive_types_and_type_arguments_do_not_mislead() {
    let text = "0: tokio::poll\n1: <bool>::then::<sim_tokio::boot::RuntimeDriver>\n\
                2: std::thread::spawn::<service::main::{closure#0}>\n3: service::main\n";
    let call = UserCall::parse(text).unwrap();
    assert_eq!(call.to_string(), "`service::main` calls `std::thread::spawn`");
}
