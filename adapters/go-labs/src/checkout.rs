//! Finds the Raft in a checkout of any year, and says how to build it with our packages.

use serde::{Deserialize, Serialize};
use sim_wasm::{GUEST_PACKAGE, GoBuild};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use userio::text::{self, TextLimits};

macro_rules! carried {
    ($($name:literal)+) => { &[$(($name, include_str!(concat!("../go/", $name)))),+] };
}

const OUR_FILES: &[(&str, &str)] = carried! {
    "labgob/labgob.go" "labrpc/labrpc.go" "tester1/annotation.go" "tester1/persister.go"
    "shardlab/codec/decoder.go" "shardlab/codec/encoder.go" "shardlab/codec/plain.go"
    "shardlab/link/link.go" "shardlab/server/main.go" "shardlab/server/watch.go" "tester1/random.go"
};

/// The package of Raft since 2025 and before, each with the files of the course's tester in it.
const LAYOUTS: [(&str, &[&str]); 2] =
    [("raft1", &["proxy.go", "server.go", "test.go"]), ("raft", &["config.go", "persister.go"])];

const BUGS_FILE: &str = "shardlab-bugs.txt";

/// What runs need to know about a checkout.
#[derive(Serialize, Deserialize)]
pub struct GoCheckout {
    /// The name in `go.mod`. The paths in a stack begin with it.
    pub module: String,
    /// What replaces this name and its slash, so that such a path leads to the file.
    pub prefix: String,
    /// Until 2022, the service calls `CondInstallSnapshot`.
    pub asks_to_install: bool,
    /// In 2021, the service does not read the persister, and ignores commands that it has already.
    pub is_of_2021: bool,
    /// The methods that can handle a call, each with its file and line.
    pub handlers: BTreeMap<String, String>,
    /// The files of the checkout that the build replaces with ours, as the user finds them.
    pub replaced: Vec<String>,
    /// The tests of Raft in lower case, without `Test` and their part: `basicagree`.
    pub tests: BTreeSet<String>,
    /// The name and the description of each planted bug.
    pub bugs: Vec<(String, String)>,
}

impl GoCheckout {
    pub fn read(directory: &Path) -> Result<(GoCheckout, GoBuild), String> {
        let (root, (package, of_tester)) = find_raft(directory)?;
        let module = module_name(&root.join("go.mod"))?;
        let (mut overlay, mut handlers) = (BTreeMap::new(), BTreeMap::new());
        let mut tester = String::new();
        for name in go_files(&root, package) {
            let source = read(&root.join(&name))?;
            // The tester has a proxy only since 2026.
            let is_own = name.ends_with("proxy.go") && !source.contains("Clnt");
            if !is_own && of_tester.iter().any(|it| name.ends_with(it)) {
                tester += &source;
                overlay.insert(name, None);
            } else {
                let file = root.join(name).display().to_string();
                handlers
                    .extend(find_handlers(&source).map(|(it, at)| (it, format!("{file}:{at}"))));
            }
        }
        let replaced = ["labgob", "labrpc", "tester1"].map(|it| go_files(&root, it));
        overlay.extend(replaced.into_iter().flatten().map(|name| (name, None)));
        let replaced = overlay.keys().map(|name| root.join(name).display().to_string()).collect();
        let (added, declarations) = (format!("{package}/shardlab.go"), stand_ins(&tester));
        let generated = [("shardlab/guest/guest.go", GUEST_PACKAGE), (&added, &declarations)];
        for (name, source) in OUR_FILES.iter().chain(&generated) {
            let source = (source.replace("\"shardlab/", "\"6.5840/shardlab/"))
                .replace("/raft1\"", &format!("/{package}\""))
                .replace("\"6.5840/", &format!("\"{module}/"));
            overlay.insert(name.into(), Some(source));
        }
        let checkout = GoCheckout {
            module,
            prefix: root.join("").display().to_string(),
            asks_to_install: tester.contains(".CondInstallSnapshot("),
            is_of_2021: tester.contains(".CondInstallSnapshot(") && !tester.contains("ingestSnap"),
            handlers,
            replaced,
            tests: find_tests(&root.join(package))?,
            bugs: read_bugs(&root.join(BUGS_FILE))?,
        };
        // The user's flags could let Go update `go.mod`, or ask for the race detector.
        let settings = [("GOFLAGS", "-race=false"), ("GOWORK", "off"), ("GO111MODULE", "on")];
        let environment = settings.map(|(name, value)| (name, value.into())).into();
        let package = Some("./shardlab/server".into());
        Ok((checkout, GoBuild { directory: root, package, overlay, environment }))
    }

    /// Turns the places that Go prints into paths that lead to the files.
    pub fn with_paths(&self, text: &str) -> String {
        let GoCheckout { module, prefix, .. } = self;
        let replace = |text: String, start: &&str| {
            text.replace(&format!("{start}{module}/"), &format!("{start}{prefix}"))
        };
        ["\n  ", "(", ", at "].iter().fold(text.into(), replace)
    }
}

/// Go would download the libraries of the course's tests, although few Rafts need any. So the first
/// attempt hides them.
pub fn build_module(mut build: GoBuild) -> Result<Vec<u8>, String> {
    let manifest = read(&build.directory.join("go.mod"))?;
    let is_basic = |line: &&str| matches!(line.split_whitespace().next(), Some("module" | "go"));
    let basic = Vec::from_iter(manifest.lines().filter(is_basic)).join("\n");
    build.overlay.insert("go.mod".into(), Some(basic + "\n"));
    build.run().or_else(|why| {
        if !["module", "go.mod", "is not in "].iter().any(|lack| why.contains(lack)) {
            return Err(with_hidden_name(&build, why));
        }
        build.overlay.remove(Path::new("go.mod"));
        build.run()
    })
}

/// Explains an error of the compiler that the student's own `go build` does not have.
fn with_hidden_name(build: &GoBuild, why: String) -> String {
    let Some(name) = why.split("undefined: ").nth(1).and_then(|it| it.split_whitespace().next())
    else {
        return why;
    };
    let declares = |line: &str| {
        let mut words = line.split([' ', '(']);
        matches!(words.next(), Some("const" | "func" | "type" | "var"))
            && words.next() == Some(name)
    };
    let mut hidden = build.overlay.keys().map(|file| build.directory.join(file));
    match hidden.find(|file| read(file).is_ok_and(|source| source.lines().any(declares))) {
        Some(file) => {
            format!("{why}; move `{name}` out of `{}`, which is the tester's", file.display())
        }
        None => why,
    }
}

type Layout = (&'static str, &'static [&'static str]);

/// The directory with `go.mod`. The user may name the checkout, its `src`, or the package of Raft.
fn find_raft(directory: &Path) -> Result<(PathBuf, Layout), String> {
    let place = directory.display();
    let real = directory.read_dir().and_then(|_| directory.canonicalize());
    let real = real.map_err(|why| format!("cannot read the directory `{place}`: {why}"))?;
    let named = LAYOUTS.into_iter().filter(|(package, _)| real.ends_with(package));
    let inside = [directory.join("src"), directory.into()].into_iter();
    let inside = inside.flat_map(|root| LAYOUTS.map(|layout| (root.clone(), layout)));
    let mut all = inside.chain(named.map(|layout| (directory.join(".."), layout)));
    all.find(|(root, (package, _))| !go_files(root, package).is_empty()).ok_or_else(|| {
        format!(
            "`{place}` has neither `src/raft1` nor `src/raft`; give --go a checkout of the labs"
        )
    })
}

/// The files that Go compiles, by their paths from the root.
fn go_files(root: &Path, package: &str) -> Vec<PathBuf> {
    let entries = root.join(package).read_dir().into_iter().flatten().flatten();
    let mut names = Vec::from_iter(entries.filter_map(|it| it.file_name().into_string().ok()));
    names.retain(|it| {
        it.ends_with(".go") && !it.ends_with("_test.go") && !it.starts_with(['.', '_'])
    });
    names.sort();
    names.iter().map(|name| Path::new(package).join(name)).collect()
}

fn read(file: &Path) -> Result<String, String> {
    text::read_lossy(file, TextLimits::SMALL)
        .map_err(|why| format!("cannot read `{}`: {why}", file.display()))
}

fn module_name(file: &Path) -> Result<String, String> {
    let text = read(file).map_err(|why| why + "; the labs have this file since 2021")?;
    let rest = text.lines().find_map(|line| line.trim().strip_prefix("module"));
    let name = rest.and_then(|rest| rest.split("//").next()?.split_whitespace().next());
    let name = name.ok_or_else(|| format!("`{}` has no line `module`", file.display()))?;
    Ok(name.trim_matches('"').into())
}

/// What a Raft may use of the tester's files in its own package.
fn stand_ins(tester: &str) -> String {
    let all = [
        ("type Persister ", "type Persister = tester.Persister"),
        ("func MakePersister(", "var MakePersister = tester.MakePersister"),
        ("func makeSeed(", "var makeSeed = tester.Seed"),
        ("func randstring(", "var randstring = tester.Randstring"),
        ("SnapShotInterval =", "const SnapShotInterval = 10"),
    ];
    let head = "package raft
import tester \"6.5840/tester1\"
var _ tester.Persister";
    let needed = all.into_iter().filter(|(original, _)| tester.contains(original));
    needed.fold(head.into(), |source, (_, declaration)| {
        source
            + "
" + declaration
    })
}

/// The exported methods with two parameters, of which the second is a pointer, and their lines.
fn find_handlers(source: &str) -> impl Iterator<Item = (String, usize)> {
    source.match_indices("\nfunc (").filter_map(|(at, _)| {
        let (_, method) = source[at..].split_once(')')?;
        let (name, rest) = method.trim_start().split_once('(')?;
        let (parameters, body) = rest.split_once(')')?;
        let (_, reply) = parameters.trim_end().trim_end_matches(',').split_once(',')?;
        let fits =
            reply.contains('*') && !reply.contains(',') && body.trim_start().starts_with('{');
        (fits && name.starts_with(char::is_uppercase))
            .then(|| (name.trim().into(), source[..at].matches('\n').count() + 2))
    })
}

fn find_tests(package: &Path) -> Result<BTreeSet<String>, String> {
    let files = package.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    let mut tests = BTreeSet::new();
    for file in files.filter(|it| it.to_string_lossy().ends_with("_test.go") && it.is_file()) {
        tests.extend(read(&file)?.lines().filter_map(|line| {
            let name = line.strip_prefix("func Test")?.split('(').next()?.trim();
            let name = name.strip_suffix(['A', 'B', 'C', 'D'])?.strip_suffix(['2', '3'])?;
            Some(name.to_lowercase())
        }));
    }
    Ok(tests)
}

fn read_bugs(file: &Path) -> Result<Vec<(String, String)>, String> {
    let text = if file.exists() { read(file)? } else { String::new() };
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
    let parse = |(line, number): (&str, usize)| match line.split_once(':') {
        Some((name, about)) => Ok((name.trim().into(), about.trim().into())),
        None => Err(format!("line {number} of `{}` is not `name: description`", file.display())),
    };
    lines.map(parse).collect()
}

#[test]
fn handlers_are_found_in_any_formatting() {
    let source = "package raft\r\n\r\nfunc (rf *Raft) Vote(a *A, r *R) {\r\n}\n\
        func (rf *Raft) Beat (\n\ta A,\n\tr *R,\n){}\nfunc (rf *Raft) send(a *A, r *R) {}\n\
        func (rf *Raft) Send(a *A, r *R) bool {}\nfunc (rf *Raft) Snapshot(i int, s []byte) {}";
    assert_eq!(Vec::from_iter(find_handlers(source)), [("Vote".into(), 3), ("Beat".into(), 5)]);
}
