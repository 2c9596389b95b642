//! Changes of Go's own library, with which a program finds what it would find on Linux.
//!
//! The files in `posix` take the place of some functions. The originals get other names, by
//! anchors, so no copy of a version of Go is kept here.

use super::runtime::{Patch, apply};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const ADDED: &[(&str, &str)] = &[
    ("syscall/shardlab.go", include_str!("../../posix/syscall.go.in")),
    ("internal/poll/shardlab.go", include_str!("../../posix/poll.go.in")),
    ("net/shardlab.go", include_str!("../../posix/net.go.in")),
    ("net/shardlab_udp.go", include_str!("../../posix/udp.go.in")),
];

const OPTIONS_SUCCEED: Patch =
    ("return syscall.ENOPROTOOPT", "_ = syscall.ENOPROTOOPT; return nil");
const OWN_KEEP_ALIVE: Patch = ("func setKeepAlive", "func wasiSetKeepAlive");

const PATCHES: &[(&str, &[Patch])] = &[
    // No signal arrives, and the loop that waits for one would never let the program rest.
    ("os/signal/signal_unix.go", &[("watchSignalLoop = loop", "")]),
    ("os/signal/signal.go", &[("\tsignalWaitUntilIdle()", "")]),
    (
        "syscall/syscall_wasip1.go",
        &[
            ("type Signal uint8", "type Signal int"),
            ("SysProcAttr struct {", "SysProcAttr struct { Setpgid, Setsid bool; Pdeathsig Signal"),
            ("Rusage struct {", "Rusage struct { Maxrss int64"),
            ("func Getpid(", "func _("),
            ("func Getrlimit(", "func _("),
            ("func Syscall(", "func _("),
            ("func Syscall6(", "func _("),
            ("func Sysctl(", "func wasiSysctl("),
        ],
    ),
    // Plans from release 0.1.3 have these error texts. All others get `linuxErrorText`.
    (
        "syscall/tables_wasip1.go",
        &[
            ("\"Connection ", "\"connection "),
            ("\"Broken ", "\"broken "),
            ("\"Address ", "\"address "),
            ("\"No ", "\"no "),
            ("\"File ", "\"file "),
            ("\"Network ", "\"network "),
        ],
    ),
    ("syscall/fs_wasip1.go", &[("func Fsync(", "func wasiFsync(")]),
    ("syscall/net_wasip1.go", &[("func SetsockoptInt(", "func _(")]),
    ("net/net_fake.go", &[("func socket(", "func wasiSocket(")]),
    ("net/fd_fake.go net/fd_wasip1.go", &[("netFD) accept(", "netFD) wasiAccept(")]),
    ("net/lookup_unix.go", &[(") lookupIP(", ") wasiLookupIP("), (") lookupHost(", ") _(")]),
    (
        "net/interface_stub.go",
        &[("func interfaceTable(", "func _("), ("func interfaceAddrTable(", "func _(")],
    ),
    (
        "net/sockopt_fake.go net/sockopt_stub.go",
        &[OPTIONS_SUCCEED, OWN_KEEP_ALIVE, ("func setLinger(", "func wasiSetLinger(")],
    ),
    ("net/tcpsockopt_stub.go", &[OPTIONS_SUCCEED, OWN_KEEP_ALIVE]),
    ("os/file_open_wasip1.go", &[]),
];

/// These apply to any of the files above that has the anchor, which not every version of Go does.
const OPTIONAL_PATCHES: &[Patch] = &[
    (
        "func (e Errno) Error() string {",
        "func (e Errno) Error() string { if s := linuxErrorText(e); s != \"\" { return s }",
    ),
    ("return e == ENOSYS", "return e == ENOSYS || e == ENOTSUP && ShardlabFollowsLinux"),
    ("(readSyscallName,", "(callName(readSyscallName),"),
    ("(writeSyscallName,", "(callName(writeSyscallName),"),
    ("\"\" {\n\t\treturn EINVAL", "\"\" {\n\t\treturn ShardlabEmptyPath()"),
    ("\"\" {\n\t\treturn -1, EINVAL", "\"\" {\n\t\treturn -1, ShardlabEmptyPath()"),
    ("poll.SysFile{}, syscall.EINVAL", "poll.SysFile{}, syscall.ShardlabEmptyPath()"),
    // Go refuses a Unix socket whose name has no directory.
    (
        "\t\t\tif i <= 0 {",
        "\t\t\tif i <= 0 && syscall.ShardlabFollowsLinux { return nil } else if i <= 0 {",
    ),
    // Go's number for WASI is that of `RLIMIT_CPU` on Linux.
    ("RLIMIT_NOFILE = iota", "RLIMIT_NOFILE = 7"),
    // Signal 0 only asks whether a process exists.
    ("ProcExit(128 +", "if signum == 0 { return nil }; ProcExit(128 +"),
];

/// The new content of files in `src` of this root of Go.
///
/// # Errors
/// Which file does not fit.
pub(super) fn patched(root: &Path) -> Result<BTreeMap<PathBuf, String>, String> {
    let mut files = apply(root, PATCHES.iter().copied())?;
    for text in files.values_mut() {
        for (anchor, replacement) in OPTIONAL_PATCHES {
            *text = text.replace(anchor, replacement);
        }
    }
    files.extend(ADDED.iter().map(|&(name, text)| (root.join("src").join(name), text.into())));
    let directory = root.join("src/syscall");
    let constants = constants_of_linux(&directory);
    let constants = constants.map_err(|why| format!("cannot read its `syscall`: {why}"))?;
    files.insert(directory.join("shardlab_constants.go"), constants);
    Ok(files)
}

/// The constants that the package `syscall` has for Linux, but not for WASI, and its error texts.
fn constants_of_linux(directory: &Path) -> std::io::Result<String> {
    let read = |name: &str| std::fs::read_to_string(directory.join(name));
    let own =
        ["syscall_wasip1.go", "tables_wasip1.go", "fs_wasip1.go", "net_wasip1.go", "net_fake.go"];
    let own = String::from_iter(own.into_iter().flat_map(read)) + ADDED[0].1;
    let first_words = own.lines().flat_map(|it| it.split_whitespace().find(|it| *it != "const"));
    let known = BTreeSet::from_iter(first_words);
    let mut text = "package syscall\n\n".to_owned();
    let errors = read("zerrors_linux_amd64.go")?;
    for line in (errors.clone() + &read("zsysnum_linux_amd64.go")?).lines() {
        if let [name, "=", value] = Vec::from_iter(line.split_whitespace())[..]
            && !known.contains(name)
        {
            // WASI has given the numbers of errors and signals other meanings.
            let shift = if value.ends_with(')') { " + 128" } else { "" };
            text += &format!("const {name} = {value}{shift}\n");
        }
    }
    Ok(text + &error_texts(&errors))
}

/// Generates the function `linuxErrorText` from Go's error numbers and texts for Linux.
fn error_texts(source: &str) -> String {
    let case = |line: &str| -> Option<String> {
        let (name, number) = line.split_once("= Errno(0x")?;
        let number = u32::from_str_radix(number.strip_suffix(')')?, 16).ok()?;
        let (_, table) = source.split_once("var errors =")?;
        let (_, entry) = table.split_once(&format!("\t{number}:"))?;
        let text = entry.split('"').nth(1)?;
        Some(format!("case e == {}: return \"{text}\"\n", name.trim()))
    };
    let cases = String::from_iter(source.lines().filter_map(case));
    format!(
        "func linuxErrorText(e Errno) string {{\n\
         switch {{\ncase !ShardlabFollowsLinux:\n{cases}}}\nreturn \"\"\n}}\n"
    )
}
