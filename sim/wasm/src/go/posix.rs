//! Changes of Go's own library, with which a program finds what it would find on Linux.
//!
//! The files in `posix` take the place of some functions. The originals get other names, by
//! anchors, so no copy of a version of Go is kept here. A missing anchor is an error.

use super::linux_api::{LinuxApi, with_reports};
use super::runtime::{Patch, apply_with_common};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const ADDED: &[(&str, &str)] = &[
    ("syscall/shardlab.go", include_str!("../../posix/syscall.go.in")),
    ("syscall/shardlab_calls.go", include_str!("../../posix/calls.go.in")),
    ("syscall/shardlab_metadata.go", include_str!("../../posix/metadata.go.in")),
    ("syscall/shardlab_mmap.go", include_str!("../../posix/mmap.go.in")),
    ("os/signal/shardlab.go", include_str!("../../posix/signal.go.in")),
    ("os/shardlab.go", include_str!("../../posix/os.go.in")),
    ("internal/poll/shardlab.go", include_str!("../../posix/poll.go.in")),
    ("net/shardlab.go", include_str!("../../posix/net.go.in")),
    ("net/shardlab_udp.go", include_str!("../../posix/udp.go.in")),
    ("net/shardlab_unixsock.go", include_str!("../../posix/unixsock.go.in")),
];

const OPTIONS_SUCCEED: Patch =
    ("return syscall.ENOPROTOOPT", "_ = syscall.ENOPROTOOPT; return nil");
const OWN_KEEP_ALIVE: Patch = ("func setKeepAlive", "func wasiSetKeepAlive");

/// A file of `syscall` without patches is listed because `LinuxApi` must see what it declares.
const PATCHES: &[(&str, &[Patch])] = &[
    // Go's own loop that waits for signals would never let the program rest.
    (
        "os/signal/signal_unix.go",
        &[
            ("watchSignalLoop = loop", ""),
            ("func enableSignal(", "func _("),
            ("func ignoreSignal(", "func _("),
            ("func signalIgnored(", "func _("),
        ],
    ),
    ("os/signal/signal.go", &[("\tsignalWaitUntilIdle()", "")]),
    (
        "syscall/syscall_wasip1.go",
        &[
            ("type Signal uint8", "type Signal int"),
            ("type SysProcAttr struct", "type _ struct"),
            ("type Rusage struct", "type _ struct"),
            ("func Getpid(", "func _("),
            ("func Getrlimit(", "func _("),
            ("func Umask(", "func _("),
            ("func Syscall(", "func _("),
            ("func Syscall6(", "func _("),
            ("func RawSyscall(", "func _("),
            ("func RawSyscall6(", "func _("),
            ("func Sysctl(", "func wasiSysctl("),
            (
                "func (e Errno) Error() string {",
                "func (e Errno) Error() string { if s := linuxErrorText(e); s != \"\" { return s }",
            ),
            ("return e == ENOSYS", "return e == ENOSYS || e == ENOTSUP"),
            // Go's number for WASI is that of `RLIMIT_CPU` on Linux.
            ("RLIMIT_NOFILE = iota", "RLIMIT_NOFILE = 7"),
            // Signal 0 only asks whether a process exists.
            ("ProcExit(128 +", "if signum == 0 { return nil }; ProcExit(128 +"),
        ],
    ),
    ("syscall/tables_wasip1.go", &[]),
    (
        "syscall/fs_wasip1.go",
        &[
            ("func Fsync(", "func wasiFsync("),
            ("func Open(", "func wasiOpen("),
            ("func Mkdir(", "func wasiMkdir("),
            ("func Chmod(", "func _("),
            ("func Fchmod(", "func _("),
            // On Linux, the empty path names no file.
            ("\"\" {\n\t\treturn EINVAL", "\"\" {\n\t\treturn ENOENT"),
            ("\"\" {\n\t\treturn -1, EINVAL", "\"\" {\n\t\treturn -1, ENOENT"),
            // The host fills in the start of `Stat_t`, and `completeStatus` the rest.
            ("\tSize     uint64", "\tSize int64"),
            ("\tMode int\n", "\tMode uint32; Atim, Mtim, Ctim Timespec\n"),
            ("\tGid uint32\n", "\tGid uint32; Rdev uint64; Blksize, Blocks int64\n"),
            ("\tsetDefaultMode(st)", "\tsetDefaultMode(st); completeStatus(st)"),
        ],
    ),
    ("syscall/net_fake.go syscall/net_wasip1.go", &[]),
    ("syscall/net_wasip1.go", &[("func SetsockoptInt(", "func _(")]),
    ("net/net_fake.go", &[("func socket(", "func wasiSocket(")]),
    (
        "net/fd_fake.go net/fd_wasip1.go",
        &[
            ("netFD) accept(", "netFD) wasiAccept("),
            ("\"fd_read\"", "\"read\""),
            ("\"fd_write\"", "\"write\""),
        ],
    ),
    ("net/lookup_unix.go", &[(") lookupIP(", ") wasiLookupIP("), (") lookupHost(", ") _(")]),
    (
        "net/interface_stub.go",
        &[("func interfaceTable(", "func _("), ("func interfaceAddrTable(", "func _(")],
    ),
    (
        "net/sockopt_fake.go net/sockopt_stub.go",
        &[
            OPTIONS_SUCCEED,
            OWN_KEEP_ALIVE,
            ("func setLinger(", "func wasiSetLinger("),
            ("func setReadBuffer(", "func wasiSetReadBuffer("),
            ("func setWriteBuffer(", "func wasiSetWriteBuffer("),
        ],
    ),
    ("net/tcpsockopt_stub.go", &[OPTIONS_SUCCEED, OWN_KEEP_ALIVE, ("func setNoDelay(", "func _(")]),
    ("os/file_open_wasip1.go", &[("syscall.EINVAL", "syscall.ENOENT")]),
    (
        "os/stat_wasip1.go",
        &[("\tfs.modTime =", "\tdefer shardlabSetPermissions(fs); fs.modTime =")],
    ),
    ("os/pipe_wasm.go", &[("syscall.ENOSYS", "syscall.ShardlabUnsupported(\"os.Pipe\")")]),
    ("os/executable.go", &[("return executable()", "return shardlabExecutable()")]),
];

const WASI_DIRENT: Patch = ("syscall.Dirent{}", "syscall.ShardlabDirent{}");

/// These give `syscall.Dirent` the layout of Linux, together with `dirent.go.in`.
const DIRENT_PATCHES: &[(&str, &[Patch])] = &[
    (
        "syscall/syscall_wasip1.go",
        &[
            ("type Dirent struct", "type ShardlabDirent struct"),
            ("Dirent{}.Namlen", "ShardlabDirent{}.Namlen"),
            ("func direntReclen(", "func _("),
            ("func direntNamlen(", "func _("),
        ],
    ),
    (
        "internal/poll/fd_wasip1.go",
        &[WASI_DIRENT, ("fd.Dircookie = 0", "fd.Dircookie = 0; syscall.Seek(fd.Sysfd, 0, 0)")],
    ),
    ("os/dir_unix.go", &[WASI_DIRENT]),
    ("os/dirent_wasip1.go", &[WASI_DIRENT]),
];

/// Go 1.22 added this file, and began to refuse a Unix socket whose name has no directory.
const SINCE_1_22: &str = "src/net/fd_fake.go";
const SOCKET_NAMES: (&str, &[Patch]) =
    ("net/net_fake.go", &[("if i <= 0 {", "if i <= 0 { return nil;")]);

/// Go's library as a program for Linux needs it.
pub(super) struct PatchedLibrary {
    /// The new content of files in `src`.
    pub(super) files: BTreeMap<PathBuf, String>,
    /// The functions of `syscall` that exist mainly so that programs compile.
    pub(super) added_functions: BTreeSet<String>,
}

/// Patches the library in this root of Go. `syscall.Dirent` can only be that of WASI or of Linux.
///
/// # Errors
/// Which file does not fit.
pub(super) fn patched(root: &Path, keeps_wasi_dirent: bool) -> Result<PatchedLibrary, String> {
    let directory = root.join("src/syscall");
    let dirent_patches = if keeps_wasi_dirent { &[] } else { DIRENT_PATCHES };
    let socket_names = root.join(SINCE_1_22).exists().then_some(SOCKET_NAMES);
    let mut files =
        apply_with_common(root, PATCHES.iter().chain(dirent_patches).copied().chain(socket_names))?;
    for (path, text) in &mut files {
        if path.starts_with(&directory) {
            *text = with_reports(text);
        }
    }
    files.extend(ADDED.iter().map(|&(name, text)| (root.join("src").join(name), text.into())));
    if !keeps_wasi_dirent {
        let source = include_str!("../../posix/dirent.go.in");
        files.insert(directory.join("shardlab_dirent.go"), source.into());
    }
    let present = files.iter().filter(|(path, _)| path.starts_with(&directory));
    let api = LinuxApi::read(&directory, &String::from_iter(present.map(|it| &**it.1)));
    let api = api.map_err(|why| format!("cannot read its `syscall`: {why}"))?;
    files.insert(directory.join("shardlab_generated.go"), api.source);
    Ok(PatchedLibrary { files, added_functions: api.functions })
}

#[test]
fn a_missing_anchor_is_named() {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(root.path().join("src/os/signal")).unwrap();
    std::fs::write(root.path().join("src/os/signal/signal_unix.go"), "package signal").unwrap();
    let why = patched(root.path(), false).err().unwrap();
    assert_eq!(why, "its `os/signal/signal_unix.go` lacks `watchSignalLoop = loop`");
}
