//! Completes the package `syscall` with all that it exports on Linux, so that any program compiles.
//!
//! The declarations come from the user's own Go. Its sources are formatted by `gofmt`, so they can
//! be read line by line.

use super::names::identifier;
use std::collections::BTreeSet;
use std::path::Path;

const ERRORS: &str = "zerrors_linux_amd64.go";
const NUMBERS: &str = "zsysnum_linux_amd64.go";
const TYPES: &str = "ztypes_linux_amd64.go";
/// Each function in this file only makes one system call, so it works with our `Syscall`.
const WRAPPERS: &str = "zsyscall_linux_amd64.go";
/// The functions in these files depend on Linux in other ways, so they fail when they are called.
const OTHERS: [&str; 9] = [
    "exec_linux.go",
    "exec_unix.go",
    "lsf_linux.go",
    "netlink_linux.go",
    "sockcmsg_linux.go",
    "sockcmsg_unix.go",
    "syscall_linux.go",
    "syscall_linux_amd64.go",
    "syscall_unix.go",
];
/// These generated functions work, and a portable replacement could hide a bug in their use.
const FILE_OPERATIONS: [&str; 3] = ["Mkdirat", "Renameat", "SyncFileRange"];

/// What WASI and our own files lack.
pub(super) struct LinuxApi {
    /// A file of the package.
    pub(super) source: String,
    /// The names of its functions, most of which fail. File operations are left out.
    pub(super) functions: BTreeSet<String>,
}

impl LinuxApi {
    /// `present` is the source that the package in this directory has without the result.
    pub(super) fn read(directory: &Path, present: &str) -> std::io::Result<LinuxApi> {
        let read = |name: &str| std::fs::read_to_string(directory.join(name));
        let errors = read(ERRORS)?;
        let numbers = read(NUMBERS)?;
        let files = [TYPES, WRAPPERS].into_iter().chain(OTHERS);
        let files = files.map(|name| Ok((name, read(name)?)));
        let files = files.collect::<std::io::Result<Vec<_>>>()?;
        let mut source = "package syscall\n\nimport \"unsafe\"\n\n".to_owned();
        let all = [&errors, &numbers].into_iter().chain(files.iter().map(|(_, text)| text));
        source += &constants(&String::from_iter(all.map(String::as_str)), present);
        source += &error_texts(&errors)?;
        source += &call_names(&numbers);
        let known = BTreeSet::from_iter(declarations(present).into_iter().map(name_of));
        let mut functions = BTreeSet::new();
        for (file, text) in files {
            for declaration in declarations(&text) {
                let name = name_of(declaration);
                let is_wanted = file == TYPES || name.split('.').all(is_exported);
                if !is_wanted || known.contains(name.split('.').next().unwrap_or_default()) {
                    continue;
                }
                let is_function = declaration.starts_with(&format!("func {name}("));
                match is_function && file != WRAPPERS {
                    true => source += &failing_function(&name, declaration),
                    false => source += declaration,
                }
                if is_function && !FILE_OPERATIONS.contains(&&*name) {
                    functions.insert(name);
                }
            }
        }
        Ok(LinuxApi { source, functions })
    }
}

fn is_exported(name: &str) -> bool {
    name.starts_with(char::is_uppercase)
}

/// The types, functions and methods of a file, each with its last line break.
fn declarations(source: &str) -> Vec<&str> {
    let starts = source.match_indices('\n').map(|(at, _)| &source[at + 1..]);
    let starts = starts.filter(|it| it.starts_with("type ") || it.starts_with("func "));
    Vec::from_iter(starts.filter_map(|rest| {
        let end = match rest.lines().next()?.chars().last()? {
            '{' => "\n}\n",
            '(' => "\n)\n",
            _ => "\n",
        };
        Some(&rest[..rest.find(end)? + end.len()])
    }))
}

/// A method has the name `Type.Method`, and a group of types has an empty name.
fn name_of(declaration: &str) -> String {
    let words = Vec::from_iter(declaration.splitn(5, ' '));
    match words[..] {
        ["func", receiver, of, method, ..] if receiver.starts_with('(') => {
            format!("{}.{}", identifier(of.trim_start_matches('*')), identifier(method))
        }
        _ => identifier(words[1]).into(),
    }
}

/// A function with the same signature, which reports its call and returns `ENOSYS` if it can.
fn failing_function(name: &str, declaration: &str) -> String {
    let (start, rest) = declaration.split_once(')').unwrap_or_default();
    let results = rest.split(['{', '\n']).next().unwrap_or_default().trim_matches([' ', '(', ')']);
    let mut results = Vec::from_iter(results.split_terminator(", ").map(String::from));
    if !results.iter().any(|it| it.contains(' ')) {
        results.iter_mut().for_each(|it| it.insert_str(0, "_ "));
    }
    let mut target = "_";
    if let Some(last) = results.last_mut()
        && let Some((_, of @ ("error" | "Errno"))) = last.split_once(' ')
    {
        *last = format!("err {of}");
        target = "err";
    }
    let results = results.join(", ");
    format!("{start}) ({results}) {{ {target} = {}; return }}\n", report_of(name))
}

fn report_of(function: &str) -> String {
    format!("ShardlabUnsupported(\"syscall.{function}\")")
}

/// Lets the exported functions of a file for WASI report that they fail with `ENOSYS`.
pub(super) fn with_reports(source: &str) -> String {
    let mut function = "";
    String::from_iter(source.split_inclusive('\n').map(|line| {
        function = line.strip_prefix("func ").map_or(function, identifier);
        match line.strip_suffix("ENOSYS\n") {
            Some(start) if line.starts_with("\treturn ") && is_exported(function) => {
                format!("{start}{}\n", report_of(function))
            }
            _ => line.into(),
        }
    }))
}

/// The name and the value of each exported constant.
fn definitions(source: &str) -> impl Iterator<Item = (&str, &str)> {
    let outside_functions = source.lines().filter(|line| !line.starts_with("\t\t"));
    outside_functions.filter_map(|line| {
        let words = line.split_whitespace().take_while(|it| *it != "//");
        match Vec::from_iter(words.filter(|it| *it != "const"))[..] {
            [name, "=", value] if is_exported(name) => Some((name, value)),
            _ => None,
        }
    })
}

fn constants(of_linux: &str, present: &str) -> String {
    let first_words =
        present.lines().flat_map(|it| it.split_whitespace().find(|it| *it != "const"));
    let known = BTreeSet::from_iter(first_words);
    let missing = definitions(of_linux).filter(|(name, _)| !known.contains(name));
    String::from_iter(missing.map(|(name, value)| {
        // WASI has given the numbers of errors and signals other meanings.
        let shift = if value.ends_with(')') { " + 128" } else { "" };
        format!("const {name} = {value}{shift}\n")
    }))
}

/// Generates the table `callNames` from the numbers of the system calls.
fn call_names(numbers: &str) -> String {
    let entries = String::from_iter(definitions(numbers).map(|(name, number)| {
        format!("{number}: \"{}\",\n", name.trim_start_matches("SYS_").to_lowercase())
    }));
    format!("var callNames = [...]string{{\n{entries}}}\n")
}

/// Generates the function `linuxErrorText` from Go's error numbers and texts for Linux.
fn error_texts(source: &str) -> std::io::Result<String> {
    let case = |line: &str| -> Option<String> {
        let (name, number) = line.split_once("= Errno(0x")?;
        let number = u32::from_str_radix(number.strip_suffix(')')?, 16).ok()?;
        let (_, table) = source.split_once("var errors =")?;
        let (_, entry) = table.split_once(&format!("\t{number}:"))?;
        let text = entry.split('"').nth(1)?;
        Some(format!("case e == {}: return \"{text}\"\n", name.trim()))
    };
    let cases = String::from_iter(source.lines().filter_map(case));
    if cases.is_empty() {
        return Err(std::io::Error::other(format!("`{ERRORS}` lacks the texts of errors")));
    }
    Ok(format!("func linuxErrorText(e Errno) string {{\nswitch {{\n{cases}}}\nreturn \"\"\n}}\n"))
}
