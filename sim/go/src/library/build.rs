//! Builds an adapter's Go program against a release or a checkout of its library.

use crate::library::node::LibraryNode;
use sim_wasm::{GUEST_PACKAGE, GoBuild, GuestModule};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;

/// In a checkout, the program seems to lie in this directory.
const NODE: &str = "shardlabnode";
const DEBIAN_PATH: &str = "/usr/share/gocode";

/// Where a library comes from, and the program that uses it.
pub struct GoLibrary {
    /// For messages.
    pub name: &'static str,
    /// Tells a worker that its parent has built this program.
    pub guest: &'static str,
    /// The package with the source of the library.
    pub debian_package: &'static str,
    /// The release in Debian 12.
    pub default_version: &'static str,
    /// Each import path of the library, after the first supported release that has it. The oldest
    /// comes first, and `sources` import that one.
    pub paths: &'static [([u32; 3], &'static str)],
    /// Build tags, each with a text that only the source of a version with this tag contains.
    pub tags: &'static [(&'static str, &'static str)],
    /// The files of the program. Each may begin with `//go:build TAG` or `//go:build !TAG`.
    pub sources: &'static [(&'static str, &'static str)],
}

impl GoLibrary {
    /// `named` is a version, or else a directory.
    pub(crate) fn build(&self, named: &str, has_probes: bool) -> Result<LibraryNode, String> {
        let numbers = Option::<Vec<u32>>::from_iter(named.split('.').map(|it| it.parse().ok()));
        let version = numbers.and_then(|it| <[u32; 3]>::try_from(it).ok());
        let [major, minor, patch] = self.paths[0].0;
        let version = version.filter(|it| it[0] == major);
        match self.paths.iter().rfind(|(first, _)| Some(*first) <= version) {
            Some((_, path)) => self.of_release(path, named, has_probes),
            None if Path::new(named).is_dir() => self.of_checkout(named.as_ref(), has_probes),
            None => Err(format!(
                "the adapter supports {major}.{minor}.{patch}, later {major}.x and the directory \
                 of a checkout, not `{}`",
                named.escape_debug()
            )),
        }
    }

    /// The program joins the module of the checkout, so its `go.mod` and its `vendor` apply.
    fn of_checkout(&self, directory: &Path, has_probes: bool) -> Result<LibraryNode, String> {
        let manifest = text_of(&directory.join("go.mod"))?;
        let is_declared = |path: &&str| {
            let declares = |line: &str| line.split_whitespace().take(2).eq(["module", path]);
            manifest.replace('"', " ").lines().any(declares)
        };
        let Some(path) = self.paths.iter().map(|it| it.1).find(is_declared) else {
            let (_, newest) = self.paths[self.paths.len() - 1];
            return Err(format!("`{}` lacks the `go.mod` of `{newest}`", directory.display()));
        };
        let tags = self.tags_of(directory)?;
        let overlay = self.files(path, &tags).into_iter().map(|(name, text)| {
            let text = text.replace("shardlab/guest", &format!("{path}/{NODE}/guest"));
            // The module may ask for an older version of the language.
            (Path::new(NODE).join(name), Some(format!("//go:build go1.21\n\n{text}")))
        });
        let go = GoBuild {
            directory: directory.into(),
            package: Some(format!("./{NODE}")),
            overlay: overlay.collect(),
            environment: vec![("GO111MODULE", "on".into())],
        };
        let ours = has_probes.then(|| go.overlay.keys().cloned().collect());
        compile(go, ours, tags)
    }

    fn of_release(
        &self,
        path: &str,
        version: &str,
        has_probes: bool,
    ) -> Result<LibraryNode, String> {
        let failed = |why: std::io::Error| format!("cannot write a temporary file: {why}");
        let scratch = tempfile::tempdir().map_err(failed)?;
        let directory = scratch.path().canonicalize().map_err(failed)?.join("src/shardlab");
        std::fs::create_dir_all(directory.join("guest")).map_err(failed)?;
        let (source, environment) = if self.debian_version().as_deref() == Some(version) {
            let roots = format!("{}:{DEBIAN_PATH}", scratch.path().display());
            let environment = vec![("GO111MODULE", "off".into()), ("GOPATH", roots.into())];
            (Path::new(DEBIAN_PATH).join("src").join(path), environment)
        } else if has_probes {
            // Go refuses an overlay in its cache of modules.
            return Err(format!(
                "--probes needs a checkout or Debian's package of the library, and that is not \
                 {version}"
            ));
        } else {
            let manifest = "module shardlab\ngo 1.21\n";
            std::fs::write(directory.join("go.mod"), manifest).map_err(failed)?;
            (self.download(&directory, path, version)?, vec![("GO111MODULE", "on".into())])
        };
        let tags = self.tags_of(&source)?;
        let files = self.files(path, &tags);
        for (name, text) in &files {
            std::fs::write(directory.join(name), text).map_err(failed)?;
        }
        let ours = has_probes.then(|| files.into_iter().map(|it| it.0).collect());
        compile(GoBuild { directory, environment, ..GoBuild::default() }, ours, tags)
    }

    /// The tags of the version whose package is in this directory.
    fn tags_of(&self, directory: &Path) -> Result<Vec<String>, String> {
        let failed = |why| format!("cannot read `{}`: {why}", directory.display());
        let mut source = String::new();
        for file in directory.read_dir().map_err(failed)? {
            let file = file.map_err(failed)?.path();
            let name = file.to_string_lossy();
            if name.ends_with(".go") && !name.ends_with("_test.go") {
                source += &text_of(&file)?;
            }
        }
        let present = self.tags.iter().filter(|(_, text)| source.contains(text));
        Ok(present.map(|(tag, _)| tag.to_string()).collect())
    }

    /// The program for a version with this import path and these tags. Go gets no `-tags`, because
    /// that would replace the user's own.
    fn files(&self, path: &str, tags: &[String]) -> Vec<(PathBuf, String)> {
        let has = |tag: &str| tag.starts_with("go1.") || tags.iter().any(|it| it == tag);
        let all = [("guest/guest.go", GUEST_PACKAGE)].iter().chain(self.sources);
        Vec::from_iter(all.filter_map(|&(name, mut text)| {
            if let Some(rest) = text.strip_prefix("//go:build ") {
                let tag = rest.lines().next()?;
                let applies = tag.strip_prefix('!').map_or(has(tag), |it| !has(it));
                text = applies.then_some(&rest[tag.len()..])?;
            }
            Some((name.into(), text.replace(self.paths[0].1, path)))
        }))
    }

    /// The release in Debian's package, if that is installed.
    fn debian_version(&self) -> Option<String> {
        let query = ["--show", "--showformat=${source:Upstream-Version}", self.debian_package];
        String::from_utf8(Command::new("dpkg-query").args(query).output().ok()?.stdout).ok()
    }

    /// Adds a release to the module in `directory`, and returns where its package is.
    fn download(&self, directory: &Path, path: &str, version: &str) -> Result<PathBuf, String> {
        let go = |arguments: &[&str]| {
            let mut go = Command::new("go");
            let output =
                go.args(arguments).current_dir(directory).env("GO111MODULE", "on").output();
            let output = output.map_err(|why| {
                format!("cannot run `go`: {why}; install it from https://go.dev/dl")
            })?;
            if output.status.success() {
                return Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned());
            }
            Err(format!(
                "cannot get {} {version}: {}; check the version and GOPROXY, or use the release in \
                 Debian's package `{}`",
                self.name,
                String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or_default().trim(),
                self.debian_package
            ))
        };
        go(&["get", &format!("{path}@v{version}")])?;
        go(&["list", "-find", "-f", "{{.Dir}}", path]).map(PathBuf::from)
    }
}

/// An absent file is empty.
fn text_of(file: &Path) -> Result<String, String> {
    match std::fs::read(file) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into()),
        Err(why) if why.kind() == ErrorKind::NotFound => Ok(String::new()),
        Err(why) => Err(format!("cannot read `{}`: {why}", file.display())),
    }
}

/// With `unprobed`, all other files get probes.
fn compile(
    go: GoBuild,
    unprobed: Option<Vec<PathBuf>>,
    tags: Vec<String>,
) -> Result<LibraryNode, String> {
    let (module, probes) = match unprobed {
        Some(ours) => go.run_probed(ours).map(|(module, probes)| (module, Some(probes)))?,
        None => (go.run()?, None),
    };
    Ok(LibraryNode { module: GuestModule::compile(&module)?, probes, tags })
}
