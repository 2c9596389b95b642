//! Compiles a solution against the libraries of a checkout, or those that the program carries.
//!
//! Cargo builds the libraries once. Then the kit calls `rustc` itself, so no manifest, build script
//! or procedural macro of a solution is ever read. The solution is a crate of its own, which can
//! name only the course's `std`, `shardlab_labs` and `serde`.

use crate::limits::ChildLimits;
use crate::{cache, carried};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::env::consts::DLL_EXTENSION;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};

/// The environment variable that names a checkout, to use instead of the carried sources.
pub const KIT_VARIABLE: &str = "SHARDLAB_KIT";

/// The environment variable with the arguments of `cargo build` that select the profile, packages
/// and features in a checkout. With those of an earlier build, the kit compiles no library again.
pub const BUILD_VARIABLE: &str = "SHARDLAB_KIT_BUILD";

const MAIN: &str = "fn main() -> std::process::ExitCode { tester::main(solution::submission()) }\n";

/// The limits of the compiler: 120 s of CPU, 6 GiB of address space, and files of at most 512 MiB.
/// macOS has no limit on the address space. The limit on CPU is soft, so that its signal differs
/// from a kill.
const LIMITED: &str = "{ ulimit -c 0; ulimit -S -t 120; ulimit -v 6291456; ulimit -f 1048576; } \
                       2>/dev/null; unset PWD OLDPWD; exec \"$@\"";

/// Neither a solution nor a limit of ours causes these signals.
const FROM_OUTSIDE: [Signal; 4] = [Signal::KILL, Signal::TERM, Signal::INT, Signal::HUP];

/// The most that is kept of the compiler's messages, in bytes.
const MAX_MESSAGES: u64 = 64 << 10;

/// Why a solution has no executable.
#[derive(Debug, thiserror::Error)]
pub enum CompileError {
    /// The compiler has found errors. These are its messages, one on each line.
    #[error("the solution does not compile:\n{0}")]
    Rejected(String),
    /// The compiler gave up before it listed the files that it has read. So these messages could
    /// quote any file.
    #[error("the solution cannot be parsed:\n{0}")]
    Unparsed(String),
    /// The compiler has read a file that is not part of the solution.
    #[error("the solution reads a file that is not part of it")]
    ReadsOtherFile,
    /// The compiler has reached one of its limits.
    #[error("the compiler ran out of time or memory")]
    TooExpensive,
    /// The machine or the checkout is at fault, not the solution.
    #[error("cannot run the compiler: {0}")]
    Broken(String),
}

/// The built libraries of a checkout, and the compiler that has built them.
#[derive(Debug)]
pub struct Kit {
    checkout: PathBuf,
    rustc: PathBuf,
    /// The `.rlib` file of each crate.
    libraries: BTreeMap<String, PathBuf>,
    /// Where the libraries and their dependencies are. Cargo gives each its own directory.
    directories: BTreeSet<PathBuf>,
    /// How much the compiler optimizes a solution.
    opt_level: u8,
}

impl Kit {
    /// The checkout that [`KIT_VARIABLE`] names, or else the sources that this program carries,
    /// which it writes to the user's cache directory.
    ///
    /// # Errors
    /// If the variable names no checkout, the cache is not writable, or Cargo fails.
    pub fn sources() -> Result<PathBuf, String> {
        named_checkout().unwrap_or_else(|| carried::kit(prune_lock_file))
    }

    /// Builds the libraries in the target directory of a checkout, with the versions of its lock
    /// file. Uses the network only if Cargo has not downloaded these versions yet.
    ///
    /// # Errors
    /// If the directory is no checkout, or Cargo fails.
    pub fn open(checkout: &Path) -> Result<Kit, String> {
        Kit::open_watched(checkout, &|_| {})
    }

    /// Like [`open`](Self::open), and names each library that Cargo had to compile.
    pub(crate) fn open_watched(checkout: &Path, on_built: &dyn Fn(&str)) -> Result<Kit, String> {
        Kit::build(checkout, std::env::var(BUILD_VARIABLE).ok().as_deref(), 2, on_built)
    }

    /// Like [`open`](Self::open), with a value for [`BUILD_VARIABLE`], and a level of optimization
    /// for solutions.
    pub fn open_with(checkout: &Path, build: Option<&str>, opt_level: u8) -> Result<Kit, String> {
        Kit::build(checkout, build, opt_level, &|_| {})
    }

    fn build(
        checkout: &Path,
        build: Option<&str>,
        opt_level: u8,
        on_built: &dyn Fn(&str),
    ) -> Result<Kit, String> {
        let checkout = require_checkout(checkout)?;
        let selection = if cache::contains(&checkout) {
            // In a shared target directory, Cargo could take the libraries of another version.
            "--release --lib -p tester -p shardlab-std --target-dir target"
        } else {
            // Cargo unifies features over the selected packages. With this selection, it reuses
            // what it has built for this program.
            build.unwrap_or("--release --lib -p course")
        };
        let build = format!("build --locked --message-format=json {selection}");
        let messages = cargo(&checkout, &build, &|line| {
            if line.contains(r#""fresh":false"#)
                && let Some((_, (name, _))) = library_of(line)
            {
                on_built(&name);
            }
        })?;
        let mut built = Vec::from_iter(messages.lines().filter_map(library_of));
        // Cargo builds the dependencies of build scripts and macros again, without optimization.
        built.sort_by_key(|(is_optimized, _)| *is_optimized);
        let libraries = built.into_iter().map(|(_, library)| library).collect();
        let directories = messages.lines().filter_map(directories_of).flatten().collect();
        let sysroot = output_of(&checkout, "rustc", "--print sysroot")?;
        let rustc = Path::new(sysroot.trim()).join("bin/rustc");
        Ok(Kit { checkout, rustc, libraries, directories, opt_level })
    }

    /// The root of the checkout.
    pub fn checkout(&self) -> &Path {
        &self.checkout
    }

    /// Compiles the files of a solution, by name and including `lib.rs`, in the directory `out`.
    /// Returns the executable, which is the command line of a student.
    ///
    /// # Errors
    /// See [`CompileError`].
    pub fn compile(
        &self,
        files: &BTreeMap<String, String>,
        out: &Path,
    ) -> Result<PathBuf, CompileError> {
        self.compile_within(files, out, ChildLimits::default())
    }

    /// Like [`compile`](Self::compile), with further limits for the compiler.
    pub(crate) fn compile_within(
        &self,
        files: &BTreeMap<String, String>,
        out: &Path,
        limits: ChildLimits,
    ) -> Result<PathBuf, CompileError> {
        self.compile_with(files, out, &[self.library("std", "shardlab_std")?], limits)
    }

    /// Like [`compile`](Self::compile), but with the whole standard library. For the tests of the
    /// grader's sandbox, whose attacks would not compile otherwise.
    ///
    /// # Errors
    /// See [`CompileError`].
    pub fn compile_with_whole_std(
        &self,
        files: &BTreeMap<String, String>,
        out: &Path,
    ) -> Result<PathBuf, CompileError> {
        self.compile_with(files, out, &[], ChildLimits::default())
    }

    fn compile_with(
        &self,
        files: &BTreeMap<String, String>,
        out: &Path,
        std: &[OsString],
        limits: ChildLimits,
    ) -> Result<PathBuf, CompileError> {
        let sources = out.join("solution/src");
        fs::create_dir_all(&sources).map_err(broken)?;
        for (name, text) in files {
            fs::write(sources.join(name), text).map_err(broken)?;
        }
        fs::write(out.join("main.rs"), MAIN).map_err(broken)?;

        let facade =
            [self.library("shardlab_labs", "shardlab_labs")?, self.library("serde", "serde")?];
        let solution = "solution/src/lib.rs --crate-name=solution --crate-type=rlib \
                        -Cdebug-assertions=off";
        let read_files = out.join("solution.d");
        let _ = fs::remove_file(&read_files);
        let solution = format!("{solution} -Copt-level={} --emit=link,dep-info", self.opt_level);
        let compiled = self.run_rustc(out, &solution, &[std, &facade].concat(), limits);
        match (fs::read_to_string(read_files), compiled) {
            // A compiler that was stopped may have written half of the list. A whole list counts,
            // because the content of another file could decide whether it was stopped.
            (Ok(list), stopped @ Err(CompileError::TooExpensive | CompileError::Broken(_)))
                if !list.contains('\n') =>
            {
                stopped
            }
            (Ok(list), _) if names_other_file(&list, files) => Err(CompileError::ReadsOtherFile),
            (Err(_), Err(CompileError::Rejected(why))) => Err(CompileError::Unparsed(why)),
            (Err(why), Ok(())) => Err(broken(why)),
            (_, compiled) => compiled,
        }?;
        let main = "main.rs -o labs -Cstrip=symbols --extern=solution=libsolution.rlib";
        match self.run_rustc(out, main, &[self.library("tester", "tester")?], limits) {
            // The solution has compiled, so the linker or the disk is at fault.
            Err(CompileError::Rejected(why)) => Err(CompileError::Broken(why)),
            linked => linked,
        }?;
        out.join("labs").canonicalize().map_err(broken)
    }

    /// The arguments that let the compiler find the crates on which the libraries depend.
    pub fn search_path(&self) -> impl Iterator<Item = OsString> {
        let prefix = OsStr::new("-Ldependency=");
        self.directories.iter().map(move |dir| [prefix, dir.as_os_str()].join(OsStr::new("")))
    }

    /// The argument that gives a solution the crate `name` under the name `alias`.
    ///
    /// # Errors
    /// If Cargo has not built that crate.
    pub fn library(&self, alias: &str, name: &str) -> Result<OsString, CompileError> {
        let mut argument = OsString::from(format!("--extern={alias}="));
        argument.push(self.file_of(name)?);
        Ok(argument)
    }

    fn file_of(&self, name: &str) -> Result<&PathBuf, CompileError> {
        self.libraries.get(name).ok_or_else(|| broken(format!("cargo has not built `{name}`")))
    }

    fn run_rustc(
        &self,
        out: &Path,
        args: &str,
        crates: &[OsString],
        limits: ChildLimits,
    ) -> Result<(), CompileError> {
        let log = out.join("rustc.log");
        // All source files have relative names, and short messages quote no library. So the
        // messages, and the locations of panics, are the same on each machine.
        let mut command = Command::new("/bin/sh");
        command
            .args(["-c", LIMITED, "sh"])
            .arg(&self.rustc)
            .args(args.split(' '))
            .args(["--edition=2024", "--cfg=madsim", "-Awarnings", "--error-format=short"])
            .args(self.search_path())
            .args(crates)
            .current_dir(out)
            .env_clear()
            // Only the linker needs the search path, and `env!` must not find it.
            .envs(
                std::env::var_os("PATH")
                    .filter(|_| args.starts_with("main.rs"))
                    .map(|path| ("PATH", path)),
            )
            .stdin(Stdio::null())
            .stdout(Stdio::null());
        let mut run = || limits.wait(command.stderr(File::create(&log)?).spawn()?);
        let status = match run().map_err(broken)? {
            // Another process may have needed the memory only for a moment.
            Some(status) if was_killed(status) => run().map_err(broken)?,
            status => status,
        };
        let status = status.ok_or(CompileError::TooExpensive)?;
        if was_killed(status) {
            return Err(broken(
                "it was killed twice, probably for lack of memory (state the machine's `--memory`, \
                 or give it more)",
            ));
        }
        let mut messages = Vec::new();
        let log = File::open(&log).map_err(broken)?;
        log.take(MAX_MESSAGES).read_to_end(&mut messages).map_err(broken)?;
        let messages = String::from_utf8_lossy(&messages).trim_end().to_owned();
        match status.code() {
            Some(0) => Ok(()),
            // The shell has not found the compiler.
            Some(126 | 127) => Err(CompileError::Broken(messages)),
            Some(1) => Err(CompileError::Rejected(messages)),
            _ => Err(CompileError::TooExpensive),
        }
    }
}

fn was_killed(status: ExitStatus) -> bool {
    FROM_OUTSIDE.iter().any(|signal| status.signal() == Some(signal.as_raw()))
}

/// Whether the compiler's list of dependencies, in the format of `make`, names a file besides
/// these.
fn names_other_file(list: &str, files: &BTreeMap<String, String>) -> bool {
    let is_own =
        |file: &str| file.strip_prefix("solution/src/").is_some_and(|it| files.contains_key(it));
    let read = list.lines().next().and_then(|line| line.strip_prefix("solution.d: "));
    !read.is_some_and(|read| read.split(' ').all(is_own))
}

fn broken(why: impl ToString) -> CompileError {
    CompileError::Broken(why.to_string())
}

/// The library that a line of Cargo's output announces: whether it is optimized, its name and file.
fn library_of(line: &str) -> Option<(bool, (String, PathBuf))> {
    let message: Value = serde_json::from_str(line).ok()?;
    let is_optimized = message["profile"]["opt_level"] != "0";
    let mut files = message["filenames"].as_array()?.iter().filter_map(Value::as_str);
    let file = files.find(|file| file.ends_with(".rlib"))?;
    Some((is_optimized, (message["target"]["name"].as_str()?.to_owned(), file.into())))
}

/// The directories of the files of a library or a macro, from a message of Cargo.
fn directories_of(line: &str) -> Option<Vec<PathBuf>> {
    let message: Value = serde_json::from_str(line).ok()?;
    let files = message["filenames"].as_array()?.iter().filter_map(Value::as_str).map(Path::new);
    let is_library =
        |file: &&Path| file.extension().is_some_and(|it| it == "rlib" || it == DLL_EXTENSION);
    files.filter(is_library).map(|file| file.parent().map(Path::to_owned)).collect()
}

/// The checkout that [`KIT_VARIABLE`] names, if the variable is set and not empty.
pub(crate) fn named_checkout() -> Option<Result<PathBuf, String>> {
    userio::path::from_env(KIT_VARIABLE).map(|dir| require_checkout(&dir))
}

pub(crate) fn require_checkout(dir: &Path) -> Result<PathBuf, String> {
    let found = dir.canonicalize().ok().filter(|dir| dir.join("course/tester").is_dir());
    found.ok_or_else(|| {
        format!(
            "`{}` is not a checkout of shardlab (without `--kit` and `{KIT_VARIABLE}`, the program \
             uses its own sources)",
            dir.display()
        )
    })
}

/// Removes the packages that a workspace does not need. Cargo keeps the versions of the others.
pub(crate) fn prune_lock_file(dir: &Path) -> Result<(), String> {
    cargo(dir, "update --workspace", &|_| {}).map(drop)
}

/// The standard output of Cargo, which may use the network only if it fails without.
fn cargo(dir: &Path, args: &str, on_line: &dyn Fn(&str)) -> Result<String, String> {
    let run = |args| watched_output_of(dir, "cargo", args, on_line);
    let offline = format!("{args} --offline");
    run(offline.as_str()).or_else(|_| run(args))
}

/// The standard output of a program that runs in the checkout.
pub(crate) fn output_of(checkout: &Path, program: &str, args: &str) -> Result<String, String> {
    watched_output_of(checkout, program, args, &|_| {})
}

fn watched_output_of(
    checkout: &Path,
    program: &str,
    args: &str,
    on_line: &dyn Fn(&str),
) -> Result<String, String> {
    let mut command = Command::new(program);
    // The user's flags for other projects would override the one that the simulator needs.
    for flags in ["RUSTFLAGS", "CARGO_ENCODED_RUSTFLAGS"] {
        if !std::env::var(flags).is_ok_and(|flags| flags.contains("madsim")) {
            command.env_remove(flags);
        }
    }
    // Cargo sets these for a program that it runs. Build scripts that watch them would run again.
    let is_of_package = |name: &str| {
        ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"].iter().any(|start| name.starts_with(start))
    };
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(is_of_package) {
            command.env_remove(name);
        }
    }
    command.args(args.split(' ')).current_dir(checkout).env("CARGO_TERM_COLOR", "never");
    let what = if program == "git" { "it" } else { "Rust from https://rustup.rs" };
    let output = watch(&mut command, on_line)
        .map_err(|why| format!("cannot run `{program}`: {why} (install {what})"))?;
    if !output.status.success() {
        let dir = checkout.display();
        let messages = String::from_utf8_lossy(&output.stderr);
        let why = messages
            .lines()
            .find(|line| line.starts_with("error") || line.starts_with("fatal"))
            .unwrap_or("no message");
        return Err(format!("`{program} {args}` fails in `{dir}`: {why}"));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Like [`Command::output`], and passes on each line of the standard output as it comes.
fn watch(command: &mut Command, on_line: &dyn Fn(&str)) -> io::Result<Output> {
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(child.stdout.take().expect("it is a pipe"));
    let rest = std::thread::spawn(|| child.wait_with_output());
    let mut stdout = Vec::new();
    while let length @ 1.. = lines.read_until(b'\n', &mut stdout)? {
        on_line(&String::from_utf8_lossy(&stdout[stdout.len() - length..]));
    }
    Ok(Output { stdout, ..rest.join().expect("waiting does not panic")? })
}
