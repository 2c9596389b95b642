//! The user's installation of Go, and the user's settings for it.

use super::{ADVICE, GoBuild, succeeded};
use crate::cache;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(super) type ReplacedTexts = BTreeMap<PathBuf, Option<String>>;

#[derive(Default, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) struct Toolchain {
    pub(super) goroot: PathBuf,
    pub(super) gomodcache: PathBuf,
    pub(super) gomod: PathBuf,
    pub(super) gowork: PathBuf,
    goflags: String,
    /// Empty before Go 1.16.
    goversion: String,
}

impl Toolchain {
    /// Go 1.21 added this target. A development build has no release number, and is accepted.
    fn supports_wasi(&self) -> bool {
        let Some(rest) = self.goversion.strip_prefix("go1.") else {
            return !self.goversion.is_empty();
        };
        let minor = rest.split(|it: char| !it.is_ascii_digit()).next();
        minor.and_then(|it| it.parse::<u32>().ok()).is_none_or(|minor| minor >= 21)
    }

    /// The value of a flag in `GOFLAGS`. The same flag on the command line would replace it.
    pub(super) fn flag(&self, name: &str) -> Option<&str> {
        let (mut rest, mut value) = (self.goflags.trim(), None);
        while !rest.is_empty() {
            let quote = rest.chars().next().filter(|it| matches!(it, '"' | '\''));
            let start = &rest[usize::from(quote.is_some())..];
            let (word, after) = start.split_once(quote.unwrap_or(' ')).unwrap_or((start, ""));
            let pair = word.trim_start_matches('-').split_once('=');
            (rest, value) = (after.trim(), pair.filter(|it| it.0 == name).map(|it| it.1).or(value));
        }
        value
    }

    /// The flag for the user's tags and these.
    pub(super) fn tags_with(&self, tags: &str) -> String {
        format!("-tags={},{tags}", self.flag("tags").unwrap_or_default().replace(' ', ","))
    }

    /// The user's own overlay.
    pub(super) fn replaced_files(
        &self,
        root: &Path,
    ) -> std::io::Result<BTreeMap<PathBuf, PathBuf>> {
        let Some(file) = self.flag("overlay") else { return Ok(BTreeMap::new()) };
        let tables: BTreeMap<String, BTreeMap<PathBuf, PathBuf>> =
            serde_json::from_slice(&std::fs::read(root.join(file))?)?;
        Ok(tables.into_values().flatten().map(|(file, by)| (root.join(file), by)).collect())
    }
}

impl GoBuild {
    pub(super) fn toolchain(&self) -> Result<Toolchain, String> {
        let names = ["GOROOT", "GOMODCACHE", "GOMOD", "GOWORK", "GOFLAGS", "GOVERSION"];
        let mut go = self.go()?;
        // An old Go does not even report its version for a target that it lacks.
        go.env_remove("GOOS").env_remove("GOARCH");
        let settings = self.output(go.args(["env", "-json"]).args(names))?;
        let settings = succeeded(settings).map_err(|why| self.refusal(why.trim()))?;
        let toolchain: Toolchain =
            serde_json::from_slice(&settings).map_err(|why| self.refusal(why))?;
        if !toolchain.supports_wasi() {
            return Err(format!("this `go` cannot build for WASI; {ADVICE}"));
        }
        Ok(toolchain)
    }

    /// The user's overlay and this one, by absolute paths. `None`: the file is absent, or no text.
    pub(super) fn replaced_texts(&self, toolchain: &Toolchain) -> Result<ReplacedTexts, String> {
        let root = self.root()?;
        let own = toolchain.replaced_files(&root).map_err(|why| self.refusal(why))?.into_iter();
        let own = own.map(|(file, by)| (file, std::fs::read_to_string(root.join(by)).ok()));
        let ours = self.overlay.iter().map(|(file, text)| (root.join(file), text.clone()));
        Ok(own.chain(ours).collect())
    }

    /// Go refuses an overlay below its module cache, where it keeps downloaded toolchains. So the
    /// build reaches such a toolchain through a link from now on.
    pub(super) fn patchable_toolchain(&mut self) -> Result<Toolchain, String> {
        let mut toolchain = self.toolchain()?;
        if !toolchain.gomodcache.is_absolute()
            || !toolchain.goroot.starts_with(&toolchain.gomodcache)
        {
            return Ok(toolchain);
        }
        let hash = xxhash_rust::xxh3::xxh3_64(toolchain.goroot.as_os_str().as_encoded_bytes());
        let directory = userio::path::cache()?.join("toolchains");
        let link = directory.join(format!("{hash:016x}"));
        let made = std::fs::create_dir_all(directory)
            .and_then(|()| std::os::unix::fs::symlink(&toolchain.goroot, &link));
        if let (Err(why), false) = (made, link.exists()) {
            return Err(format!("cannot create `{}`: {why}", link.display()));
        }
        let mut path = link.join("bin:").into_os_string();
        path.extend(std::env::var_os("PATH"));
        let root = link.clone().into();
        self.environment.extend([
            ("PATH", path),
            ("GOROOT", root),
            ("GOTOOLCHAIN", "local".into()),
        ]);
        toolchain.goroot = link;
        Ok(toolchain)
    }

    /// Lets the compiler read the second file of each pair in place of the first. In contrast to
    /// those of [`overlay`](Self::overlay), these files need not be text.
    ///
    /// # Errors
    /// If Go is missing, or the cache cannot be written.
    pub fn redirect(
        &mut self,
        pairs: impl Iterator<Item = (PathBuf, PathBuf)>,
    ) -> Result<(), String> {
        let (root, failed) = (self.root()?, |why| self.refusal(why));
        let mut all = self.toolchain()?.replaced_files(&root).map_err(failed)?;
        for (file, by) in pairs {
            all.insert(root.join(file), std::path::absolute(by).map_err(failed)?);
        }
        let text = serde_json::to_vec(&BTreeMap::from([("Replace", all)]))
            .map_err(|why| self.refusal(why))?;
        let name = format!("{:016x}", xxhash_rust::xxh3::xxh3_64(&text));
        let entry = cache::entry(cache::path_of("overlays", &name)?, || Ok(text))?;
        self.add_flags(&[format!("-overlay={}", entry.path.display())])
    }

    /// Adds flags of `go build` to those in `GOFLAGS`.
    ///
    /// # Errors
    /// If Go is missing.
    pub fn add_flags(&mut self, flags: &[String]) -> Result<(), String> {
        let quoted =
            |it: &String| if it.contains('\'') { format!(" \"{it}\"") } else { format!(" '{it}'") };
        let all = self.toolchain()?.goflags + &String::from_iter(flags.iter().map(quoted));
        self.environment.push(("GOFLAGS", all.into()));
        Ok(())
    }
}

#[test]
fn the_last_value_of_a_flag_counts_and_may_have_spaces() {
    let goflags = "-tags=a  '-ldflags=-X a.b=c -s' --tags=b,c -trimpath".into();
    let toolchain = Toolchain { goflags, ..Toolchain::default() };
    assert_eq!((toolchain.flag("ldflags"), toolchain.flag("overlay")), (Some("-X a.b=c -s"), None));
    assert_eq!(toolchain.tags_with("d"), "-tags=b,c,d");
}

#[test]
fn only_releases_before_1_21_lack_wasi() {
    let supports_wasi = |version: &str| {
        Toolchain { goversion: version.into(), ..Toolchain::default() }.supports_wasi()
    };
    for old in ["", "go1.19.8", "go1.20", "go1.20rc3", "go1.18 gccgo (Debian 12.2.0-14) 12.2.0"] {
        assert!(!supports_wasi(old), "{old}");
    }
    for new in ["go1.21rc2", "go1.26.3 X:nodwarf5", "go1.100", "devel go1.27-a1b2c3", "go2"] {
        assert!(supports_wasi(new), "{new}");
    }
}
