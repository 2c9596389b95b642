//! Reads the line of source at which a run of this process has failed.
//!
//! Events from files may name any path, so they never come here.

use std::path::{Path, PathBuf};
use timeline::Excerpt;
use timeline::Timeline;
use userio::text::{TextLimits, read_lossy};

/// The line, with its text if the file is still the one that was compiled.
pub fn excerpt_of(timeline: &Timeline) -> Option<Excerpt> {
    let mut excerpt = Excerpt::of(timeline)?;
    let file = find(Path::new(&excerpt.file));
    if let Some(content) = file.and_then(|file| read_lossy(file, TextLimits::mib(8, 1)).ok()) {
        excerpt.fill(&content);
    }
    Some(excerpt)
}

fn find(file: &Path) -> Option<PathBuf> {
    // Each command compiles the Go code that it runs.
    if file.extension()? == "go" {
        return file.is_file().then(|| file.into());
    }
    let program = std::env::current_exe().ok()?;
    let modified = |path: &Path| path.metadata().and_then(|it| it.modified()).ok();
    let found = workspaces(&program).into_iter().map(|it| it.join(file)).find(|it| it.is_file())?;
    (modified(&found)? <= modified(&program)?).then_some(found)
}

/// Where the workspace of this program may be. The compiler names files from there.
fn workspaces(program: &Path) -> Vec<PathBuf> {
    let (this, package) = (Path::new(file!()), Path::new(env!("CARGO_MANIFEST_DIR")));
    // The path of this file is relative only if its package is in the same workspace.
    let depth = this.iter().position(|name| name == "src").filter(|_| this.is_relative());
    if let Some(root) = depth.and_then(|depth| package.ancestors().nth(depth)) {
        return vec![root.into()];
    }
    let of_cargo = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
    let places = program.ancestors().chain(of_cargo.iter().flat_map(|it| it.ancestors()));
    places.filter(|it| it.join("Cargo.lock").exists()).map(Path::to_owned).collect()
}
