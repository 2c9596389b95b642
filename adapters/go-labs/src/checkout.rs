//! Finds the Raft in a checkout of any year, and says how to build it with our packages.

use crate::build::CheckoutBuild;
use crate::files::{go_files, read};
use crate::imports;
use serde::{Deserialize, Serialize};
use sim::internal::LockPlace;
use sim_wasm::internal::{PROBE_PACKAGE, ProbeSetup};
use sim_wasm::{GUEST_PACKAGE, GoBuild};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

macro_rules! carried {
    ($($name:literal)+) => { &[$(($name, include_str!(concat!("../go/", $name)))),+] };
}

const OUR_FILES: &[(&str, &str)] = carried! {
    "labgob/labgob.go" "labrpc/labrpc.go" "tester1/annotation.go" "tester1/persister.go"
    "shardlab/codec/decoder.go" "shardlab/codec/encoder.go" "shardlab/codec/plain.go"
    "shardlab/link/link.go" "shardlab/server/main.go" "shardlab/server/watch.go" "tester1/random.go"
    "shardlab/server/disk.go" "shardlab/server/senders.go"
};
const PERSISTER: &str = include_str!("../go/tester1/persister.go");
const PROBES: &str = "shardlab/guest/probe";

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
    /// False until 2020, when Raft has no snapshots of its own.
    pub has_part_d: bool,
    /// Whether the module is instrumented, and the places at which plans delay its goroutines.
    pub has_probes: bool,
    pub locks: Vec<LockPlace>,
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
    pub fn read(directory: &Path) -> Result<(GoCheckout, CheckoutBuild), String> {
        let (root, (package, of_tester)) = find_raft(directory)?;
        let (mut overlay, mut handlers) = (BTreeMap::new(), BTreeMap::new());
        let (mut tester, mut own) = (String::new(), String::new());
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
                own += &source;
            }
        }
        let replaced = ["labgob", "labrpc", "tester1"].map(|it| go_files(&root, it));
        overlay.extend(replaced.into_iter().flatten().map(|name| (name, None)));
        let replaced = overlay.keys().map(|name| root.join(name).display().to_string()).collect();
        let module = imports::module_name(&root, &own)?;
        overlay.extend(our_files(&module, package, &tester).map(|(it, text)| (it, Some(text))));
        let untouched = overlay.keys().cloned().collect();
        let probes = ProbeSetup {
            directory: PROBES.into(),
            import_path: format!("{module}/{PROBES}"),
            untouched,
        };
        imports::qualify(&root, &module, package, &mut overlay)?;
        let tests = find_tests(&root.join(package))?;
        let checkout = GoCheckout {
            prefix: root.join("").display().to_string(),
            asks_to_install: tester.contains(".CondInstallSnapshot("),
            is_of_2021: tester.contains(".CondInstallSnapshot(") && !tester.contains("ingestSnap"),
            has_part_d: tester.contains(".Snapshot(")
                || tests.is_empty()
                || tests.iter().any(|it| it.contains("snapshot")),
            has_probes: false,
            locks: Vec::new(),
            handlers,
            replaced,
            tests,
            bugs: read_bugs(&root.join(BUGS_FILE))?,
            module: module.clone(),
        };
        // The user's flags could let Go update `go.mod`, or ask for the race detector.
        let settings = [("GOFLAGS", "-race=false"), ("GOWORK", "off"), ("GO111MODULE", "on")];
        let environment = settings.map(|(name, value)| (name, value.into())).into();
        let package = Some("./shardlab/server".into());
        let go = GoBuild { directory: root, package, overlay, environment };
        Ok((checkout, CheckoutBuild { go, probes, module }))
    }

    /// Turns one place that Go prints into a path that leads to the file.
    pub(crate) fn path_of(&self, place: &str) -> String {
        let inside = place.strip_prefix(&self.module).and_then(|it| it.strip_prefix('/'));
        inside.map_or(place.into(), |it| format!("{}{it}", self.prefix))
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

type Layout = (&'static str, &'static [&'static str]);

/// The directory with the packages. The user may name the checkout, its `src`, or that of Raft.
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

/// The files that the compiler sees in place of the course's, by their paths from the root.
fn our_files(
    module: &str,
    package: &str,
    tester: &str,
) -> impl Iterator<Item = (PathBuf, String)> + use<> {
    let mut files = Vec::from_iter(OUR_FILES.iter().map(|(it, text)| (it.into(), (*text).into())));
    let probes =
        PROBE_PACKAGE.iter().map(|(it, text)| (Path::new(PROBES).join(it), (*text).into()));
    files.extend(probes);
    files.push(("shardlab/guest/guest.go".into(), GUEST_PACKAGE.into()));
    files.push((Path::new(package).join("shardlab.go"), stand_ins(tester)));
    // Until 2024, the persister is a part of the package of Raft.
    let has_own_persister = tester.contains("type Persister ");
    if has_own_persister {
        let source = PERSISTER.replace("\npackage tester", "\npackage raft");
        files.push((Path::new(package).join("persister.go"), source));
    }
    for (name, source) in &mut files {
        let source: &mut String = source;
        if has_own_persister && name == Path::new("shardlab/server/main.go") {
            *source = source.replace("tester \"6.5840/tester1\"", "tester \"6.5840/raft1\"");
        }
        *source = (source.replace("\"shardlab/", "\"6.5840/shardlab/"))
            .replace("/raft1\"", &format!("/{package}\""))
            .replace("\"6.5840/", &format!("\"{module}/"));
    }
    files.into_iter()
}

/// What a Raft may use of the tester's other files in its own package.
fn stand_ins(tester: &str) -> String {
    let all = [
        ("func makeSeed(", "var makeSeed = tester.Seed"),
        ("func randstring(", "var randstring = tester.Randstring"),
        ("SnapShotInterval =", "const SnapShotInterval = 10"),
    ];
    let head = "package raft\nimport tester \"6.5840/tester1\"\nvar _ tester.Persister";
    let needed = all.into_iter().filter(|(original, _)| tester.contains(original));
    needed.fold(head.into(), |source, (_, declaration)| source + "\n" + declaration)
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
