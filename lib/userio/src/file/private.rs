//! Keeps other users of the machine out of files that already exist.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const GROUP_AND_OTHERS: u32 = 0o077;
const OTHERS: u32 = 0o007;

/// Leaves a file, or a directory with everything in it, to its owner alone. It follows `path` if
/// that is a link, but no link below it.
///
/// # Errors
/// If the mode of `path` itself cannot change. That mode protects whatever is below.
pub fn make_private(path: &Path) -> io::Result<()> {
    withdraw(path, GROUP_AND_OTHERS)?;
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|it| !it.is_symlink()) {
            _ = make_private(&entry.path());
        }
    }
    Ok(())
}

/// Limits a regular file to its owner and its group, through which a service may read it. Returns
/// whether everyone had access before.
///
/// # Errors
/// If the mode cannot change.
pub fn hide_from_others(file: &Path) -> io::Result<bool> {
    if file.is_file() { withdraw(file, OTHERS) } else { Ok(false) }
}

fn withdraw(path: &Path, rights: u32) -> io::Result<bool> {
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & rights != 0 {
        fs::set_permissions(path, Permissions::from_mode(mode & !rights))?;
    }
    Ok(mode & rights != 0)
}

#[test]
fn a_tree_becomes_private_but_not_what_its_links_point_to() {
    let base = tempfile::tempdir().unwrap();
    let [tree, file, outside] = ["tree", "tree/file", "outside"].map(|it| base.path().join(it));
    fs::create_dir(&tree).unwrap();
    fs::write(&file, "").unwrap();
    fs::write(&outside, "").unwrap();
    std::os::unix::fs::symlink(&outside, tree.join("link")).unwrap();
    for (path, mode) in [(&tree, 0o755), (&file, 0o664), (&outside, 0o644)] {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    make_private(&tree).unwrap();
    assert_eq!([mode(&tree), mode(&file), mode(&outside)], [0o700, 0o600, 0o644]);
    assert!(hide_from_others(&outside).unwrap() && !hide_from_others(&outside).unwrap());
    assert_eq!(mode(&outside), 0o640);
}
