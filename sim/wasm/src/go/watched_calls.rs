//! Changes of Go's own library, with which a main package sees the file operations and the remote
//! calls of the code that it runs.

use super::GoBuild;
use super::runtime::{Patch, apply};

const ADDED: &[(&str, &str)] = &[
    ("os/shardlab_watch.go", include_str!("../../instrument/os.go.in")),
    ("net/rpc/shardlab_watch.go", include_str!("../../instrument/rpc.go.in")),
];

const PATCHES: &[(&str, &[Patch])] = &[
    (
        "os/file.go",
        &[("func OpenFile(", "func unwatchedOpenFile("), ("func Rename(", "func unwatchedRename(")],
    ),
    ("os/file_unix.go", &[("func Remove(", "func unwatchedRemove(")]),
    ("net/rpc/client.go", &[("*Client) Call(", "*Client) unwatchedCall(")]),
];

impl GoBuild {
    /// Adds the variables `os.ShardlabWatch` and `rpc.ShardlabWatch`.
    ///
    /// # Errors
    /// If Go is missing, or this version does not fit the patches.
    pub fn with_watched_calls(mut self) -> Result<GoBuild, String> {
        let root = self.patchable_toolchain()?.goroot;
        let patched = apply(&root, PATCHES.iter().copied());
        let mut files =
            patched.map_err(|why| self.refusal(format!("this Go does not fit: {why}")))?;
        files.extend(ADDED.iter().map(|&(name, text)| (root.join("src").join(name), text.into())));
        self.overlay.extend(files.into_iter().map(|(file, text)| (file, Some(text))));
        Ok(self)
    }
}
