//! Builds a program whose libraries know nothing of WASI.
//!
//! The user's packages, and any other that does not compile, get the files that they have for
//! Linux. This needs no knowledge of any library, except for `golang.org/x/sys/unix`.

use super::toolchain::Toolchain;
use super::{GoBuild, posix, succeeded};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

const UNIX: &str = "golang.org/x/sys/unix";
const UNIX_ADDITIONS: &str = include_str!("../../posix/unix.go.in");
/// The build sees a changed module of the cache here, beside the `go.mod` or the `go.work`.
const MOVED_MODULES: &str = "_modules";

/// What `go list` says of a package.
#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
struct GoPackage {
    import_path: String,
    dir: PathBuf,
    standard: bool,
    go_files: Vec<String>,
    cgo_files: Vec<String>,
    imports: Vec<String>,
    module: GoModule,
    error: Option<GoError>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
struct GoModule {
    path: String,
    dir: PathBuf,
    go_mod: PathBuf,
    main: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GoError {
    err: String,
}

type GoPackages = BTreeMap<String, GoPackage>;

impl GoBuild {
    /// Extends the overlay, so that the program builds and runs much as it would on Linux.
    ///
    /// # Errors
    /// What to install, the errors of the compiler, or why the program cannot run on WASI.
    #[doc(hidden)]
    pub fn as_on_linux(mut self) -> Result<GoBuild, String> {
        let (native, toolchain) = (self.copy(), self.patchable_toolchain()?);
        match posix::patched(&toolchain.goroot) {
            Ok(files) => self.overlay.extend(files.into_iter().map(|it| (it.0, Some(it.1)))),
            Err(why) => {
                self.run()?;
                userio::errln!("warning: with this Go, programs get no sockets or signals: {why}");
                return Ok(self);
            }
        }
        let linux = native.linux_packages(&toolchain.tags_with("purego,noasm"), "0")?;
        let own = self.packages(&[], &[])?.into_iter().filter(|(name, it)| {
            it.module.main && linux.get(name).is_some_and(|other| needs_linux(it, other))
        });
        let own = BTreeSet::from_iter(own.map(|it| it.0));
        let mut faithful = own.clone();
        loop {
            let mut attempt = self.copy();
            match attempt.port_all(faithful.clone(), &linux, &toolchain)? {
                Some(failed) if faithful.is_empty() => {
                    return native
                        .obstacle(&failed)?
                        .map_or_else(|| attempt.run().map(|_| attempt), Err);
                }
                Some(failed) if faithful.remove(&failed.import_path) => {}
                // Any of them may have imported the package that fails.
                Some(_) => faithful.clear(),
                None => {
                    for name in own.difference(&faithful) {
                        userio::errln!(
                            "warning: `{name}` may run without its files for Linux, which need \
                             more than WASI has"
                        );
                    }
                    return Ok(attempt);
                }
            }
        }
    }

    /// Ports these packages, and then those that fail. Returns a package that fails even so.
    fn port_all(
        &mut self,
        mut next: BTreeSet<String>,
        linux: &GoPackages,
        toolchain: &Toolchain,
    ) -> Result<Option<GoPackage>, String> {
        let mut ported = BTreeSet::new();
        loop {
            next.iter().try_for_each(|name| self.port(&linux[name], toolchain))?;
            ported.append(&mut next);
            let wasi = self.packages(&["-export"], &[])?;
            let failed = Vec::from_iter(wasi.values().filter(|it| it.error.is_some()));
            next = next_ports(&failed, &wasi, linux, &ported);
            if next.is_empty() {
                return Ok(wasi.into_values().find(|it| it.error.is_some()));
            }
        }
    }

    fn packages(&self, flags: &[&str], variables: &[(&str, &str)]) -> Result<GoPackages, String> {
        let (mut go, scratch) = self.with_overlay("list")?;
        go.args([
            "-e",
            "-deps",
            "-json=ImportPath,Dir,Standard,GoFiles,CgoFiles,Imports,Module,Error",
        ]);
        let listed = self.output(go.args(flags).args(&self.package).envs(variables.to_vec()))?;
        if listed.stdout.is_empty() {
            return Err(self.failure(&String::from_utf8_lossy(&listed.stderr), scratch.path()));
        }
        let all = serde_json::Deserializer::from_slice(&listed.stdout).into_iter::<GoPackage>();
        let all = all.map(|it| it.map(|it| (it.import_path.clone(), it)));
        all.collect::<Result<_, _>>().map_err(|why| self.refusal(why))
    }

    fn linux_packages(&self, flag: &str, cgo: &str) -> Result<GoPackages, String> {
        self.packages(&[flag], &[("GOOS", "linux"), ("GOARCH", "amd64"), ("CGO_ENABLED", cgo)])
    }

    /// Why a package cannot run on WASI. `None`: it does not build for Linux either.
    fn obstacle(&self, failed: &GoPackage) -> Result<Option<String>, String> {
        let (name, with_cgo) = (&failed.import_path, self.linux_packages("-e", "1")?);
        let way_out = "leave it out with a build tag, or replace it with a library in portable Go";
        let is_sound = |it: &GoPackage| it.error.is_none();
        // The rest of the program would take long to compile.
        let mut alone = self.copy();
        alone.package = Some(name.clone()).filter(|it| it.contains('/')).or(alone.package);
        if alone.linux_packages("-export", "0")?.get(name).is_some_and(is_sound) {
            let errors = failed.error.iter().flat_map(|it| it.err.lines());
            let error =
                errors.filter_map(|line| line.split_once(": ")).next().unwrap_or_default().1;
            let why = format!("`{name}` builds for Linux, but not for WASI ({error}); {way_out}");
            return Ok(Some(self.refusal(why)));
        }
        let near = [name].into_iter().chain(&failed.imports).filter_map(|it| with_cgo.get(it));
        let mut need_cgo = near.filter(|it| !it.standard && !it.cgo_files.is_empty());
        let why =
            |it: &GoPackage| format!("`{}` needs cgo, which WASI lacks; {way_out}", it.import_path);
        Ok(need_cgo.next().map(|it| self.refusal(why(it))))
    }

    fn port(&mut self, package: &GoPackage, toolchain: &Toolchain) -> Result<(), String> {
        let failed = |why| format!("cannot read `{}`: {why}", package.dir.display());
        let cache = Some(&toolchain.gomodcache).filter(|it| it.is_absolute());
        let directory = match package.dir.strip_prefix(&package.module.dir) {
            Ok(below) if cache.is_some_and(|it| package.dir.starts_with(it)) => {
                self.move_module(&package.module, toolchain)?.join(below)
            }
            _ => package.dir.clone(),
        };
        let is_unix = package.import_path.ends_with(UNIX);
        for entry in package.dir.read_dir().map_err(failed)? {
            let name = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
            if name.ends_with(".go") {
                self.overlay.insert(directory.join(&name), None);
            }
            if package.go_files.contains(&name) {
                let text = std::fs::read_to_string(package.dir.join(&name)).map_err(failed)?;
                let text = without_constraints(&if is_unix { portable_unix(&text) } else { text });
                // The end of a name can be a constraint too.
                let file = directory.join(
                    name.replace("_linux.go", "_linux_.go").replace("_amd64.go", "_amd64_.go"),
                );
                self.overlay.insert(file, Some(format!("{text}\n")));
            }
        }
        if is_unix {
            self.overlay.insert(directory.join("shardlab.go"), Some(UNIX_ADDITIONS.into()));
        }
        Ok(())
    }

    /// Go refuses an overlay in its cache of modules. So the module seems to lie elsewhere, and a
    /// `replace` leads there. Returns that directory.
    fn move_module(&mut self, module: &GoModule, toolchain: &Toolchain) -> Result<PathBuf, String> {
        let (tool, manifest) = match toolchain.gowork.is_file() {
            true => ("work", &toolchain.gowork),
            false => ("mod", &toolchain.gomod),
        };
        let directory = manifest.with_file_name(MOVED_MODULES).join(&module.path);
        if self.overlay.contains_key(&directory.join("go.mod")) {
            return Ok(directory);
        }
        let failed =
            |why: std::io::Error| format!("cannot copy the module `{}`: {why}", module.path);
        self.redirect(moved_files(&module.dir, &directory).map_err(failed)?.into_iter())?;
        let own = std::fs::read_to_string(&module.go_mod).map_err(failed)?;
        self.overlay.insert(directory.join("go.mod"), Some(own));
        let copy = tempfile::NamedTempFile::new().map_err(failed)?;
        let text = self.overlay.remove(manifest).flatten();
        let text = text.map_or_else(|| std::fs::read_to_string(manifest), Ok).map_err(failed)?;
        std::fs::write(&copy, text).map_err(failed)?;
        let replace = format!("-replace={0}=./{MOVED_MODULES}/{0}", module.path);
        let edited =
            self.output(self.go()?.args([tool, "edit", "-print", &replace]).arg(copy.path()))?;
        let edited = succeeded(edited).map_err(|why| self.refusal(why.trim()))?;
        self.overlay.insert(manifest.clone(), Some(String::from_utf8_lossy(&edited).into()));
        Ok(directory)
    }
}

/// For each file below a directory: its path below another one, and its own.
fn moved_files(from: &Path, to: &Path) -> std::io::Result<Vec<(PathBuf, PathBuf)>> {
    let mut pairs = Vec::new();
    for entry in from.read_dir()? {
        let name = entry?.file_name();
        let (from, to) = (from.join(&name), to.join(&name));
        pairs.extend(if from.is_dir() { moved_files(&from, &to)? } else { vec![(to, from)] });
    }
    Ok(pairs)
}

/// Whether Linux has other files for a package of the user, who has not provided for WASI.
fn needs_linux(wasi: &GoPackage, linux: &GoPackage) -> bool {
    let differing = wasi.go_files.iter().chain(&linux.go_files);
    let differing =
        differing.filter(|it| wasi.go_files.contains(it) != linux.go_files.contains(it));
    let headers = Vec::from_iter(differing.map(|name| {
        let text = std::fs::read_to_string(wasi.dir.join(name)).unwrap_or_default();
        format!(
            "{name} {}",
            text.lines().find(|it| it.starts_with("//go:build")).unwrap_or_default()
        )
    }));
    !headers.is_empty() && !headers.iter().any(|it| it.contains("wasip1") || it.contains("wasm"))
}

/// For each failed package: itself if Linux has other files for it, or else such imports of it.
fn next_ports(
    failed: &[&GoPackage],
    wasi: &GoPackages,
    linux: &GoPackages,
    ported: &BTreeSet<String>,
) -> BTreeSet<String> {
    let can_port = |name: &&String| {
        let Some((old, new)) = wasi.get(*name).zip(linux.get(*name)) else { return false };
        !new.standard
            && new.error.is_none()
            && old.go_files != new.go_files
            && !ported.contains(*name)
    };
    let of = |it: &&GoPackage| {
        let imports = Vec::from_iter(it.imports.iter().filter(can_port).cloned());
        let is_named = |import: &&String| {
            let name = format!(" {}.", import.rsplit('/').next().unwrap_or_default());
            it.error.as_ref().is_some_and(|error| error.err.contains(&name))
        };
        match Vec::from_iter(imports.iter().filter(is_named).cloned()) {
            named if !named.is_empty() => named,
            _ if can_port(&&it.import_path) => vec![it.import_path.clone()],
            _ => imports,
        }
    };
    failed.iter().flat_map(of).collect()
}

/// Each line keeps its number.
fn without_constraints(text: &str) -> String {
    let mut is_header = true;
    let lines = text.trim_start_matches('\u{feff}').lines().map(|line| {
        is_header &= !line.starts_with("package ");
        let comment = line.trim_start().strip_prefix("//").unwrap_or_default().trim_start();
        let is_constraint = comment.starts_with("go:build") || comment.starts_with("+build");
        if is_header && is_constraint { "" } else { line }
    });
    Vec::from_iter(lines).join("\n")
}

/// Gives the errors and signals the numbers of WASI, and makes room for [`UNIX_ADDITIONS`].
fn portable_unix(text: &str) -> String {
    let is_replaced = |name: &str| {
        let name = name.strip_prefix("Raw").unwrap_or(name);
        UNIX_ADDITIONS.contains(&format!("func {name}("))
    };
    let edited = |line: &str| {
        if let Some((name, rest)) = line.strip_prefix("func ").and_then(|it| it.split_once('('))
            && !name.is_empty()
        {
            let name = if is_replaced(name) { "_" } else { name };
            let has_body = rest.contains('{') || rest.is_empty() || rest.ends_with(',');
            let body = if has_body { "" } else { " { panic(ENOSYS) }" };
            return format!("func {name}({rest}{body}");
        }
        match Vec::from_iter(line.split_whitespace())[..] {
            ["//go:linkname" | "//go:noescape", ..] => String::new(),
            // The package `syscall` lacks the newest errors.
            ["EHWPOISON" | "EFSBADCRC" | "EFSCORRUPTED", ..] => line.into(),
            [name, "=", value]
                if value.starts_with("syscall.Errno(0x")
                    || value.starts_with("syscall.Signal(0x") =>
            {
                format!("\t{name} = syscall.{name}")
            }
            _ => line.into(),
        }
    };
    Vec::from_iter(text.lines().map(edited)).join("\n")
}
