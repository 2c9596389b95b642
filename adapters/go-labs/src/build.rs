//! Builds the module of a checkout, and explains the errors that only our build has.

use crate::files::read;
use sim::LockPlace;
use sim_wasm::GoBuild;
use sim_wasm::{ProbeSetup, ProbedModule};
use std::path::{Path, PathBuf};

pub(crate) struct CheckoutBuild {
    pub(crate) go: GoBuild,
    pub(crate) probes: ProbeSetup,
    /// The files that only `go test` compiles.
    pub(crate) tests: Vec<PathBuf>,
    /// Its name.
    pub(crate) module: String,
    /// Whether the program uses `net/rpc` and files, as lab 1 does.
    pub(crate) needs_sockets: bool,
}

impl CheckoutBuild {
    /// Returns the module and its locks. Without probes it has none, and a note says why.
    pub(crate) fn run(self) -> Result<(Vec<u8>, Option<Vec<LockPlace>>), String> {
        let ProbedModule { module, locks } = self.with_fewest_libraries()?;
        if let Err(why) = &locks {
            userio::errln!(
                "note: these runs neither find data races nor delay goroutines, because the code \
                 cannot be instrumented: {why}"
            );
        }
        Ok((module, locks.ok()))
    }

    /// Go would download the libraries of the course's tests, although few Rafts need any. So the
    /// first attempt hides them.
    fn with_fewest_libraries(mut self) -> Result<ProbedModule, String> {
        let root = self.go.directory.canonicalize().unwrap_or_default();
        let file = root.ancestors().map(|it| it.join("go.mod")).find(|it| it.exists());
        // Go compiles code without a module in this version of the language.
        let manifest = file.as_deref().map_or(Ok("go 1.21".into()), read)?;
        let is_version = |line: &&str| line.split_whitespace().next() == Some("go");
        let version = manifest.lines().find(is_version).unwrap_or_default();
        let basic = format!("module {}\n{version}\n", self.module);
        self.go.overlay.insert("go.mod".into(), Some(basic));
        self.for_any_system().or_else(|why| {
            if !["module", "go.mod", "is not in "].iter().any(|lack| why.contains(lack)) {
                return Err(self.with_hidden_name(why));
            }
            if file.is_none() {
                // The path of a library begins with a host.
                let mut paths = why.split("package ").skip(1).filter_map(|it| it.split_once('/'));
                if !paths.any(|(host, _)| {
                    host.contains('.') && !host.contains(' ') && !self.module.starts_with(host)
                }) {
                    return Err(why);
                }
                let (place, module) = (self.go.directory.display(), &self.module);
                return Err(format!(
                    "{why}; a library needs a `go.mod`: in `{place}`, run `go mod init {module}` \
                     and `go get` with the path of the library"
                ));
            }
            self.go.overlay.remove(Path::new("go.mod"));
            self.for_any_system().map_err(|why| self.with_hidden_name(why))
        })
    }

    /// Few checkouts need the calls and files of Linux, which cost a second build of Go's library.
    fn for_any_system(&self) -> Result<ProbedModule, String> {
        if self.needs_sockets {
            let go = self.go.clone().with_watched_calls()?.with_sockets()?;
            return go.run_with_probes(&self.probes);
        }
        let needs_linux = ["undefined: syscall.", "build constraints exclude", "@v", "vendor/"];
        self.go.run_with_probes(&self.probes).or_else(|why| {
            if !needs_linux.iter().any(|it| why.contains(it)) || why.contains("vendor/modules.txt")
            {
                return Err(why);
            }
            self.go.clone().as_on_linux()?.run_with_probes(&self.probes)
        })
    }

    /// Explains an error of the compiler that the student's own `go build` does not have.
    fn with_hidden_name(&self, why: String) -> String {
        let after = |words: &str| {
            let rest = why.split(words).nth(1)?;
            let name =
                rest.split(|it: char| it.is_whitespace() || it == ')' || it == ',').next()?;
            name.rsplit('.').next()
        };
        let Some(name) = after("no field or method ").or_else(|| after("undefined: ")) else {
            return why;
        };
        let hidden = self
            .probes
            .untouched
            .iter()
            .chain(&self.tests)
            .map(|file| self.go.directory.join(file));
        for (file, source) in hidden.filter_map(|file| Some((file.clone(), read(&file).ok()?))) {
            let file = file.display();
            if source.lines().any(|line| declares(line, name)) || is_in_group(&source, name) {
                return format!("{why}; move `{name}` out of `{file}`, which is the tester's");
            }
            let is_field = |line: &str| line.split_whitespace().next() == Some(name);
            if why.contains("no field or method") && source.lines().any(is_field) {
                return format!(
                    "{why}; shardlab replaces `{file}`, so keep `{name}` in a struct of your own, \
                     and read a persister with `ReadRaftState` and `ReadSnapshot`"
                );
            }
        }
        why
    }
}

fn declares(line: &str, name: &str) -> bool {
    let method = line.strip_prefix("func (").and_then(|it| it.split_once(") ")).map(|it| it.1);
    let other = ["const ", "func ", "type ", "var "].iter().find_map(|it| line.strip_prefix(it));
    method.or(other).is_some_and(|rest| rest.split([' ', '(']).next() == Some(name))
}

fn is_in_group(source: &str, name: &str) -> bool {
    let groups = ["\nconst (", "\nvar ("].into_iter().flat_map(|it| source.split(it).skip(1));
    let mut members = groups.flat_map(|it| it.lines().take_while(|it| !it.starts_with(')')));
    members.any(|line| line.split_whitespace().next() == Some(name))
}

#[test]
fn a_group_of_declarations_ends_with_its_parenthesis() {
    let source = "package p\nconst (\n\tsize = 3\n)\nfunc f() {\n\tleader = 1\n}";
    assert!(is_in_group(source, "size") && !is_in_group(source, "leader"));
}

#[test]
fn a_declaration_may_be_a_method() {
    for line in ["func size() int {", "func (p *Persister) size() int {", "var size = 3"] {
        assert!(declares(line, "size") && !declares(line, "p"), "{line}");
    }
}
