//! Finds the function that handles a message, so that a recording can name its file and line.

/// The place of a function in a file of the labs: `handler!("raft/election.rs", on_request_vote)`.
macro_rules! handler {
    ($file:literal, $function:ident) => {
        $crate::handlers::locate(
            $file,
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/", $file)),
            stringify!($function),
        )
    };
}
pub(crate) use handler;

/// Returns `None` if the text of the file does not define the function.
pub(crate) fn locate(file: &str, text: &str, function: &str) -> Option<String> {
    let start = format!("fn {function}(");
    let line = text.lines().position(|line| line.contains(&start))? + 1;
    Some(format!("src/{file}:{line}"))
}
