//! Keeps the result of a build until one of its inputs changes.
//!
//! Go caches compiled packages. But to port, instrument and link a large server still takes a
//! quarter of a minute, which each `replay` would wait for.

use super::GoBuild;
use crate::cache;
use std::collections::BTreeSet;
use std::hash::Hash;
use std::path::PathBuf;
use xxhash_rust::xxh3::Xxh3;

/// Prints the path of each file that a package outside Go's library is built from.
const INPUTS: &str = "{{if not .Standard}}{{$dir := .Dir}}{{with .Module}}{{.GoMod}}\n{{end}}\
    {{range .GoFiles}}{{$dir}}/{{.}}\n{{end}}{{range .SFiles}}{{$dir}}/{{.}}\n{{end}}\
    {{range .InvalidGoFiles}}{{$dir}}/{{.}}\n{{end}}\
    {{range .EmbedFiles}}{{$dir}}/{{.}}\n{{end}}{{end}}";

impl GoBuild {
    /// Calls `build`, unless the cache has its result. `variant` must stand for all that the
    /// function depends on besides this value.
    ///
    /// # Errors
    /// Those of `build`, or why the cache cannot be used.
    pub fn memoized(
        self,
        variant: &str,
        build: impl FnOnce(GoBuild) -> Result<Vec<u8>, String>,
    ) -> Result<Vec<u8>, String> {
        let inputs = self.hash_of_inputs(variant)?;
        let entry = cache::entry(cache::path_of("builds", &format!("{inputs:032x}"))?, || {
            let result = build(self.clone())?;
            let is_unchanged = self.hash_of_inputs(variant)? == inputs;
            is_unchanged
                .then_some(result)
                .ok_or_else(|| self.refusal("a file has changed meanwhile; try again"))
        })?;
        std::fs::read(&entry.path).map_err(|why| self.refusal(why))
    }

    fn hash_of_inputs(&self, variant: &str) -> Result<u128, String> {
        let (toolchain, root, mut hasher) = (self.toolchain()?, self.root()?, Xxh3::new());
        let mut files = BTreeSet::from([toolchain.gowork.clone()]);
        let list = |system: &str, processor: &str, tags: &str| {
            let (mut go, _scratch) = self.with_overlay("list")?;
            go.args(["-e", "-deps", "-f", INPUTS, &toolchain.tags_with(tags)]).args(&self.package);
            self.output(go.env("GOOS", system).env("GOARCH", processor))
        };
        let listings = std::thread::scope(|scope| {
            let for_linux = scope.spawn(|| list("linux", "amd64", "purego,noasm"));
            [list("wasip1", "wasm", ""), for_linux.join().expect("a listing does not panic")]
        });
        for listed in listings {
            files.extend(String::from_utf8_lossy(&listed?.stdout).lines().map(PathBuf::from));
        }
        files.extend(toolchain.flag("overlay").map(PathBuf::from));
        files.extend(toolchain.replaced_files(&root).into_iter().flatten().map(|it| it.1));
        files.iter().for_each(|it| (it, std::fs::read(root.join(it)).ok()).hash(&mut hasher));
        let names = ["GOROOT", "GOVERSION", "GOFLAGS", "GOEXPERIMENT", "GOWASM", "GOFIPS140"];
        self.output(self.go()?.arg("env").args(names))?.stdout.hash(&mut hasher);
        // Another build of shardlab may have other patches.
        let own = std::env::current_exe().and_then(|it| it.metadata()?.modified());
        own.map_err(|why| self.refusal(why))?.hash(&mut hasher);
        (variant, root, &self.package, &self.overlay, &self.environment).hash(&mut hasher);
        Ok(hasher.digest128())
    }
}
