//! Registers a student's types with gob when a program starts.
//!
//! Until 2025, the course's tester runs all servers and clerks in one process. A type that one of
//! them has registered is then known to the others, and after a restart. Here each has its own.

use crate::go_text::only_code;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The words of a type that need no declaration.
const PREDECLARED: &str = "any bool byte chan float32 float64 int int8 int16 int32 int64 interface \
    map rune string struct uint uint8 uint16 uint32 uint64";

/// Appends a function `init` to each file that registers empty literals, as in
/// `labgob.Register(Op{})`. It repeats the calls that are safe outside their functions.
pub(crate) fn repeat_at_start(files: &mut BTreeMap<PathBuf, String>) {
    let codes = Vec::from_iter(files.values().map(|file| only_code(file)));
    let mut declared = BTreeMap::<Option<PathBuf>, BTreeSet<&str>>::new();
    let package_of = |file: &Path| file.parent().map(Path::to_owned);
    for (file, code) in files.keys().zip(&codes) {
        declared.entry(package_of(file)).or_default().extend(top_level_names(code));
    }
    let all = files.keys().zip(&codes).flat_map(|(file, code)| {
        registrations(code).map(move |(_, of)| (full_name(file, of), of.starts_with('&')))
    });
    let all = BTreeSet::from_iter(all);
    for ((file, text), code) in files.iter_mut().zip(&codes) {
        // Gob panics if it gets a type and a pointer to it, so one of these calls is never made.
        let has_rival = |of: &str| all.contains(&(full_name(file, of), !of.starts_with('&')));
        let is_global = |word: &str| {
            word.contains('.')
                || word.starts_with(|it: char| it.is_ascii_digit())
                || PREDECLARED.split(' ').any(|it| it == word)
                || declared[&package_of(file)].contains(word)
                    && !code.contains(&format!("\ttype {word} "))
        };
        let safe = registrations(code).filter(|(_, of)| words(of).all(is_global) && !has_rival(of));
        let calls = String::from_iter(safe.map(|(by, of)| format!("{by}.Register({of}{{}}); ")));
        if !calls.is_empty() {
            *text += &format!("\nfunc init() {{ {calls}}}\n");
        }
    }
}

/// The name of a type with its package, and without `&`.
fn full_name(file: &Path, of: &str) -> String {
    let package = file.parent().and_then(Path::file_name).unwrap_or_default().display();
    let of = of.trim_start_matches('&');
    if of.contains('.') { of.into() } else { format!("{package}.{of}") }
}

/// The package and the type of each registration of an empty literal.
fn registrations(code: &str) -> impl Iterator<Item = (&str, &str)> {
    code.match_indices("gob.Register(").filter_map(|(at, call)| {
        let package = code[..at + "gob".len()].rsplit(|it| !is_in_word(it)).next()?;
        let (value, _) = code[at + call.len()..].split_once(')')?;
        let of = value.trim().strip_suffix("{}").filter(|it| !it.contains(['(', '\n']))?;
        ["gob", "labgob"].contains(&package).then_some((package, of))
    })
}

/// The types and constants that a file declares outside its functions, if `gofmt` has indented it.
fn top_level_names(code: &str) -> impl Iterator<Item = &str> {
    let mut is_in_group = false;
    code.lines().filter_map(move |line| {
        let Some(rest) = ["type ", "const "].iter().find_map(|it| line.strip_prefix(it)) else {
            is_in_group &= !line.starts_with(')');
            let member = line.strip_prefix('\t').filter(|it| is_in_group && !it.starts_with('\t'));
            return words(member?).next();
        };
        is_in_group = rest.trim() == "(";
        words(rest).next()
    })
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || "_.".contains(letter)
}

/// A name with its package is one word.
fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|it| !is_in_word(it)).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is repeated of this body of a function.
    fn repeated(body: &str) -> String {
        let start = format!("func Start[T any](op any) {{\r\n\t{body}\r\n}} // no newline");
        let types =
            "type Op struct {\n}\ntype (\n\tArgs struct {\n\t\tsnap int\n\t}\n)\nconst N = 3";
        let other = "type T int\nfunc f() { labgob.Register(&Op{}) }";
        let files = [("a/start.go", &*start), ("a/types.go", types), ("b/b.go", other)];
        let mut files = files.map(|(file, text)| (file.into(), text.into())).into();
        repeat_at_start(&mut files);
        files[Path::new("a/start.go")].strip_prefix(&start).unwrap().into()
    }

    #[test]
    fn a_registration_is_found_in_any_formatting() {
        for (body, call) in [
            ("labgob.Register( Op{} );", "labgob.Register(Op{})"),
            ("once.Do(func() { gob.Register(&rpc.Get{}) })", "gob.Register(&rpc.Get{})"),
            ("/* https://a.org */ labgob.Register([N]Args{})", "labgob.Register([N]Args{})"),
            (r#"f("/*\"", '"'); gob.Register([]interface{}{})"#, "gob.Register([]interface{}{})"),
            ("labgob.Register(map[int]chan Op{})", "labgob.Register(map[int]chan Op{})"),
        ] {
            assert_eq!(repeated(body), format!("\nfunc init() {{ {call}; }}\n"));
        }
    }

    #[test]
    fn no_call_is_repeated_that_could_fail_outside_its_function() {
        for body in [
            "labgob.Register(op)",
            "labgob.Register([]T{})",
            "type (\n\t\tsnap struct{}\n\t)\n\tlabgob.Register(snap{})",
            "labgob.Register(&Op{}); if false { labgob.Register(Op{}) }",
            "// labgob.Register(Op{})\n/*\nlabgob.Register(Op{})\n*/ f(`gob.Register(Op{})`)",
            "s.labgob.Register(Op{})",
            "type Op struct{}\n\tlabgob.Register(Op{})",
        ] {
            assert_eq!(repeated(body), "", "{body}");
        }
    }
}
