//! Registers a student's types with gob when a program starts.
//!
//! Until 2025, the course's tester runs all servers and clerks in one process. A type that one of
//! them has registered is then known to the others, and after a restart. Here each has its own.

use crate::labs::compact;

/// The file with a function `init` that repeats each registration of an empty literal, such as
/// `labgob.Register(Op{})`. Each line keeps its number. `None` if the file has no such call.
pub(crate) fn at_start(file: &str) -> Option<String> {
    let code = without_comments(file);
    let is_local = |name: &str| {
        let mut indented = code.lines().filter(|line| line.starts_with([' ', '\t']));
        indented.any(|line| line.split_whitespace().take(2).eq(["type", name]))
    };
    let call = |line: &str| {
        let call = compact(line);
        let value = call.strip_prefix("lab").unwrap_or(&call).strip_prefix("gob.Register(")?;
        let of = value.strip_suffix("{})")?.replace("[]", " ").replace("map[", " ");
        let is_name = |name: &str| name.chars().all(|it| it.is_alphanumeric() || "_.".contains(it));
        let mut names = of.split([' ', ']', '&', '*']).filter(|name| !name.is_empty());
        names.all(|name| is_name(name) && !is_local(name)).then(|| call.clone())
    };
    let calls = Vec::from_iter(code.lines().filter_map(call));
    (!calls.is_empty()).then(|| format!("{file}\nfunc init() {{ {} }}\n", calls.join("; ")))
}

fn without_comments(file: &str) -> String {
    let lines = file.lines().map(|line| line.split("//").next().unwrap_or_default());
    let code = Vec::from_iter(lines).join("\n");
    let mut parts = code.split("/*");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |code, part| code + part.split_once("*/").map_or("", |(_, rest)| rest))
}

#[test]
fn only_calls_that_compile_outside_their_function_are_repeated() {
    let file = "func Start(op any) {\r\n\tlabgob.Register( Op{} ) // a\r\n\tgob.Register(&rpc.Get{})\n\
        \tlabgob.Register(map[int][]string{})\n\tlabgob.Register(op)\n\tlabgob.Register([n]int{})\n\
        \ttype own struct{}\n\tlabgob.Register(own{})\n\t// labgob.Register(Old{})\n\
        /*\n\tlabgob.Register(Older{})\n*/\n} // end";
    let init = "\nfunc init() { labgob.Register(Op{}); gob.Register(&rpc.Get{}); \
        labgob.Register(map[int][]string{}) }\n";
    assert_eq!(at_start(file), Some(file.to_owned() + init));
    assert_eq!(at_start("func Start(op any) {\n\tlabgob.Register(op)\n}"), None);
}
