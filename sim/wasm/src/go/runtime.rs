//! Changes of Go's own library, with which it tells the package `probe` what orders goroutines.
//!
//! The library has such notes for Go's race detector, which does not support WASI. These patches
//! switch them on only where they give order. They edit the user's files by anchors, so no copy
//! of a version of Go is kept here.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const HOOKS: &str = include_str!("../../instrument/runtime.go.in");
const STREAMS: &str = include_str!("../../instrument/streams.go.in");

/// Replaces each occurrence of an anchor, of which there must be one.
pub(super) type Patch = (&'static str, &'static str);

const NOTES_OF_RUNTIME: &[Patch] = &[("raceenabled", "true")];
const NOTES_OF_LIBRARY: &[Patch] =
    &[("\"internal/race\"", "race \"runtime\""), ("race.", "race.Probe")];

const PATCHES: &[(&str, &[Patch])] = &[
    ("runtime/chan.go", NOTES_OF_RUNTIME),
    ("runtime/select.go", NOTES_OF_RUNTIME),
    ("runtime/time.go", NOTES_OF_RUNTIME),
    ("runtime/runtime2.go", &[("\tsigcode0 ", "\tprobe [ProbeStateBytes / 8]uint64; sigcode0 ")]),
    ("runtime/proc.go", &[("newg.gopc = ", "probeStart(callergp, newg); newg.gopc = ")]),
    ("runtime/proc.go", &[("newg = malg(stackMin)", "newg = malg(probeNewStack)")]),
    // A panic would sleep for other threads, and so hide the event that has led to it.
    ("runtime/proc.go", &[("func freezetheworld() {", "func freezetheworld() {}; func _() {")]),
    (
        "runtime/race0.go",
        &[
            ("throw(\"race\")", ""),
            ("func raceacquire", "func unusedacquire"),
            ("func racerelease", "func unusedrelease"),
        ],
    ),
    ("sync/rwmutex.go", &[("race.Enabled", "true")]),
    ("sync/rwmutex.go", NOTES_OF_LIBRARY),
    (
        "sync/pool.go",
        &[
            (
                "func (p *Pool) Put(x any) {",
                "func (p *Pool) Put(x any) { if !runtime.ProbeGive(x) { return };",
            ),
            (
                "func (p *Pool) Get() any {",
                "func (p *Pool) Get() any { x := p.get(); runtime.ProbeTake(x); return x }; \
                 func (p *Pool) get() any {",
            ),
        ],
    ),
];

/// The patches of every build, which use [`STREAMS`].
const COMMON: &[(&str, &[Patch])] = &[
    // The name of Go's own function depends on the version. With a bound of 1, it returns 0.
    ("runtime/select.go", &[("(uint32(norder + 1))", "(1) + selectChoice(uint32(norder + 1))")]),
    (
        "runtime/os_wasip1.go",
        &[("return int64(time)", "lastReading = int64(time); return lastReading")],
    ),
    (
        "runtime/proc.go",
        &[("mp.waitlock = lock", "gp.waitsince = lastReading; mp.waitlock = lock")],
    ),
    ("runtime/traceback.go", &[("/ 60e9", "/ 1e6"), ("\" minutes\"", "\" ms\"")]),
];
const OWN_STREAM: &[Patch] = &[("runtime_rand runtime.rand", "runtime_rand runtime.programRandom")];
/// Since Go 1.22, which added the last of these files.
const GENERATORS: [(&str, &[Patch]); 2] =
    [("math/rand/rand.go", OWN_STREAM), ("math/rand/v2/rand.go", OWN_STREAM)];

/// Since Go 1.23.
const ITERATORS: &str = "iter/iter.go";
const ATOMICS: &str = "sync/atomic/asm.s";

/// An atomic operation: the start of its name, its signature for the type `T`, its effect on a
/// machine with one thread, and whether it acquires and releases. Locks, `WaitGroup` and `Once`
/// consist of these operations, so they get their order from them.
const OPERATIONS: [[&str; 4]; 7] = [
    ["Load", "(p *T) (old T)", "old = *p", "true, false"],
    ["Store", "(p *T, v T)", "*p = v", "false, true"],
    ["Xchg", "(p *T, v T) (old T)", "old, *p = *p, v", "true, true"],
    ["Xadd", "(p *T, v T) (sum T)", "*p += v; sum = *p", "true, true"],
    ["And", "(p *T, v T) (old T)", "old = *p; *p &= v", "true, true"],
    ["Or", "(p *T, v T) (old T)", "old = *p; *p |= v", "true, true"],
    ["Cas", "(p *T, old, v T) (ok bool)", "if ok = *p == old; ok { *p = v }", "true, ok"],
];

/// The new content of files in `src` of this root of Go.
///
/// # Errors
/// Which file does not fit.
pub(super) fn patched(root: &Path) -> Result<BTreeMap<PathBuf, String>, String> {
    let path = |name: &str| root.join("src").join(name);
    let iterators = path(ITERATORS).exists().then_some((ITERATORS, NOTES_OF_LIBRARY));
    let mut files = apply_with_common(root, PATCHES.iter().copied().chain(iterators))?;
    let (jumps, functions) = atomics(&read(root, ATOMICS)?)?;
    files.insert(path(ATOMICS), jumps);
    files.insert(path("runtime/probe.go"), HOOKS.to_owned() + &functions);
    Ok(files)
}

/// Like [`apply`], and also makes the changes that every build needs.
pub(super) fn apply_with_common(
    root: &Path,
    own: impl Iterator<Item = (&'static str, &'static [Patch])>,
) -> Result<BTreeMap<PathBuf, String>, String> {
    let generators =
        GENERATORS.into_iter().filter(|_| root.join("src").join(GENERATORS[1].0).exists());
    let mut files = apply(root, own.chain(COMMON.iter().copied()).chain(generators))?;
    files.insert(root.join("src/runtime/streams.go"), STREAMS.into());
    Ok(files)
}

fn read(root: &Path, name: &str) -> Result<String, String> {
    let text = std::fs::read_to_string(root.join("src").join(name));
    text.map_err(|why| format!("cannot read `{name}`: {why}"))
}

/// Returns the patched files. Of several names with spaces between them, the first that exists
/// counts: versions of Go differ in them.
pub(super) fn apply(
    root: &Path,
    all: impl Iterator<Item = (&'static str, &'static [Patch])>,
) -> Result<BTreeMap<PathBuf, String>, String> {
    let (path, mut files) = (|name: &str| root.join("src").join(name), BTreeMap::new());
    for (names, patches) in all {
        let name = names.split(' ').find(|it| path(it).exists()).unwrap_or(names);
        let mut text = files.remove(&path(name)).map_or_else(|| read(root, name), Ok)?;
        for (anchor, replacement) in patches {
            if !text.contains(anchor) {
                return Err(format!("its `{name}` lacks `{}`", anchor.trim()));
            }
            text = text.replace(anchor, replacement);
        }
        files.insert(path(name), text);
    }
    Ok(files)
}

/// Leads each jump of the assembly to a function of ours. Returns the assembly and the functions.
fn atomics(assembly: &str) -> Result<(String, String), String> {
    let (mut jumps, mut names) = (String::new(), BTreeSet::new());
    for line in assembly.lines() {
        let target = line.split_once("JMP").and_then(|(_, it)| it.split_once("atomic·"));
        match target.and_then(|(_, it)| it.strip_suffix("(SB)")) {
            Some(name) => {
                jumps += &format!("\tJMP\truntime·probeAtomic{name}(SB)\n");
                names.insert(name);
            }
            None => jumps += &format!("{line}\n"),
        }
    }
    let functions = names.iter().map(|name| atomic(name)).collect::<Option<String>>();
    let functions = functions.filter(|it| !it.is_empty());
    Ok((jumps, functions.ok_or_else(|| format!("its `{ATOMICS}` has unknown operations"))?))
}

/// The function has no check of its stack, because a collection must not begin before its effect.
fn atomic(name: &str) -> Option<String> {
    let [start, signature, effect, order] =
        OPERATIONS.into_iter().find(|[start, ..]| name.starts_with(start))?;
    let of = match &name[start.len()..] {
        "" | "32" => "uint32",
        "64" => "uint64",
        "uintptr" => "uintptr",
        "p" => "unsafe.Pointer",
        _ => return None,
    };
    let signature = signature.replace('T', of);
    Some(format!(
        "\n//go:linkname probeAtomic{name}\n//go:nosplit\n\
         func probeAtomic{name}{signature} {{\n\t{effect}\n\t\
         probeSync(getg(), unsafe.Pointer(p), {order})\n\treturn\n}}\n"
    ))
}

#[test]
fn a_version_of_go_that_does_not_fit_is_named() {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(root.path().join("src/runtime")).unwrap();
    std::fs::write(root.path().join("src/runtime/chan.go"), "package runtime").unwrap();
    assert_eq!(patched(root.path()).unwrap_err(), "its `runtime/chan.go` lacks `raceenabled`");
    assert!(atomics("\tJMP\tinternal∕runtime∕atomic·Xor32(SB)").is_err());
}
