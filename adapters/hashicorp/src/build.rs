//! Builds the Go program in `node` against a release or a checkout of the library.

use sim_wasm::internal::ProgramProbes;
use sim_wasm::{GUEST_PACKAGE, GoBuild};
use std::path::{Path, PathBuf};
use std::process::Command;

const LIBRARY: &str = "github.com/hashicorp/raft";
/// In a checkout, the program seems to lie in this directory.
const NODE: &str = "shardlabnode";
const DEBIAN_PACKAGE: &str = "golang-github-hashicorp-raft-dev";
const SOURCES: [(&str, &str); 8] = [
    ("guest/guest.go", GUEST_PACKAGE),
    ("application.go", include_str!("../node/application.go")),
    ("frames.go", include_str!("../node/frames.go")),
    ("main.go", include_str!("../node/main.go")),
    ("serve.go", include_str!("../node/serve.go")),
    ("store.go", include_str!("../node/store.go")),
    ("transport.go", include_str!("../node/transport.go")),
    ("watch.go", include_str!("../node/watch.go")),
];

pub(crate) struct BuiltNode {
    pub(crate) module: Vec<u8>,
    pub(crate) probes: Option<ProgramProbes>,
    pub(crate) has_pre_vote: bool,
}

/// `library` is a version, or else a directory.
pub(crate) fn build(library: &str, has_probes: bool) -> Result<BuiltNode, String> {
    let numbers = Vec::from_iter(library.split('.').map(|part| part.parse::<u32>().ok()));
    match numbers[..] {
        [Some(1), Some(minor), Some(patch)] if (minor, patch) >= (1, 2) => {
            of_release(library, minor >= 7, has_probes)
        }
        _ if Path::new(library).is_dir() => of_checkout(library.as_ref(), has_probes),
        _ => Err(format!(
            "the adapter supports 1.1.2, later 1.x and the directory of a checkout, not `{}`",
            library.escape_debug()
        )),
    }
}

/// The files of the program. The constraints that select among them are only for Go's own tools.
fn sources(has_pre_vote: bool) -> impl Iterator<Item = (&'static str, &'static str)> {
    let pre_vote = match has_pre_vote {
        true => ("prevote.go", include_str!("../node/prevote.go")),
        false => ("noprevote.go", include_str!("../node/noprevote.go")),
    };
    SOURCES.into_iter().chain([pre_vote]).map(|(name, text)| match text.find('\n') {
        Some(end) if text.starts_with("//go:build") => (name, &text[end..]),
        _ => (name, text),
    })
}

/// The program joins the module of the checkout, so its `go.mod` and its `vendor` apply.
fn of_checkout(directory: &Path, has_probes: bool) -> Result<BuiltNode, String> {
    let read = |file: PathBuf| std::fs::read_to_string(file).unwrap_or_default();
    let is_library = |line: &str| line.split_whitespace().take(2).eq(["module", LIBRARY]);
    if !read(directory.join("go.mod")).lines().any(is_library) {
        return Err(format!("`{}` lacks the `go.mod` of `{LIBRARY}`", directory.display()));
    }
    let files = directory.read_dir().into_iter().flatten().flatten().map(|it| it.path());
    let mut files = files.filter(|it| it.extension().is_some_and(|it| it == "go"));
    let has_pre_vote = files.any(|it| read(it).contains("type RequestPreVoteRequest "));
    let overlay = sources(has_pre_vote).map(|(name, text)| {
        let text = text.replace("shardlab/guest", &format!("{LIBRARY}/{NODE}/guest"));
        // The module may ask for an older version of the language.
        (Path::new(NODE).join(name), Some(format!("//go:build go1.21\n\n{text}")))
    });
    let go = GoBuild {
        directory: directory.into(),
        package: Some(format!("./{NODE}")),
        overlay: overlay.collect(),
        environment: vec![("GO111MODULE", "on".into())],
    };
    finish(go, NODE, has_pre_vote, has_probes)
}

fn of_release(version: &str, has_pre_vote: bool, has_probes: bool) -> Result<BuiltNode, String> {
    let failed = |why: std::io::Error| format!("cannot write a temporary file: {why}");
    let scratch = tempfile::tempdir().map_err(failed)?;
    let directory = scratch.path().canonicalize().map_err(failed)?.join("src/shardlab");
    std::fs::create_dir_all(directory.join("guest")).map_err(failed)?;
    for (name, source) in sources(has_pre_vote) {
        std::fs::write(directory.join(name), source).map_err(failed)?;
    }
    let environment = if debian_version().as_deref() == Some(version) {
        let path = format!("{}:/usr/share/gocode", scratch.path().display());
        vec![("GO111MODULE", "off".into()), ("GOPATH", path.into())]
    } else if has_probes {
        // Go refuses an overlay in its cache of modules.
        return Err(format!(
            "--probes needs a checkout or Debian's package of the library, and that is not {version}"
        ));
    } else {
        std::fs::write(directory.join("go.mod"), "module shardlab\ngo 1.21\n").map_err(failed)?;
        download(&directory, version)?;
        vec![("GO111MODULE", "on".into())]
    };
    finish(GoBuild { directory, environment, ..GoBuild::default() }, "", has_pre_vote, has_probes)
}

/// `node` leads from the directory of the build to our files, which get no probes.
fn finish(
    go: GoBuild,
    node: &str,
    has_pre_vote: bool,
    has_probes: bool,
) -> Result<BuiltNode, String> {
    if !has_probes {
        return Ok(BuiltNode { module: go.run()?, probes: None, has_pre_vote });
    }
    let ours = sources(has_pre_vote).map(|(name, _)| Path::new(node).join(name));
    let (module, probes) = go.run_probed(ours.collect())?;
    Ok(BuiltNode { module, probes: Some(probes), has_pre_vote })
}

/// The release in Debian's package, if that is installed.
fn debian_version() -> Option<String> {
    let query = ["--show", "--showformat=${source:Upstream-Version}", DEBIAN_PACKAGE];
    String::from_utf8(Command::new("dpkg-query").args(query).output().ok()?.stdout).ok()
}

fn download(directory: &Path, version: &str) -> Result<(), String> {
    let mut go = Command::new("go");
    go.args(["get", &format!("{LIBRARY}@v{version}")]);
    match go.current_dir(directory).env("GO111MODULE", "on").output() {
        Ok(output) if !output.status.success() => Err(format!(
            "cannot get hashicorp/raft {version}: {}; check the version and GOPROXY, or use the \
             release in Debian's package `{DEBIAN_PACKAGE}`",
            String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or_default().trim()
        )),
        // Without Go, the build says what to install.
        _ => Ok(()),
    }
}
