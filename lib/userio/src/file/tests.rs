//! What becomes of links, modes, pipes and drafts.

use super::*;
use std::os::unix::fs::{PermissionsExt, symlink};

struct ScratchDirectory(PathBuf);

impl ScratchDirectory {
    fn new(test: &str) -> ScratchDirectory {
        let path = std::env::temp_dir().join(format!("userio-{test}-{}", std::process::id()));
        fs::create_dir_all(&path).unwrap();
        ScratchDirectory(path)
    }

    fn count(&self) -> usize {
        fs::read_dir(&self.0).unwrap().count()
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        _ = fs::remove_dir_all(&self.0);
    }
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o777
}

#[test]
fn links_are_followed_even_to_a_file_that_does_not_exist_and_the_mode_stays() {
    let dir = ScratchDirectory::new("links");
    let [first, second, file, cycle] =
        ["first", "second", "file", "cycle"].map(|it| dir.0.join(it));
    symlink("second", &first).and_then(|()| symlink(&file, &second)).unwrap();
    write_file_as(WriteRule::Precious, &first, b"old").unwrap();
    assert_eq!(mode(&file), 0o600);
    fs::set_permissions(&file, fs::Permissions::from_mode(0o664)).unwrap();
    for rule in [WriteRule::Precious, WriteRule::Ordinary] {
        write_file_as(rule, &first, b"new").unwrap();
        assert_eq!((fs::read(&file).unwrap(), mode(&file)), (b"new".into(), 0o664));
    }
    assert!(first.is_symlink() && second.is_symlink());
    write_file_as(WriteRule::Fresh(0o600), &first, b"key").unwrap();
    assert_eq!((fs::read(&file).unwrap(), mode(&first)), (b"new".into(), 0o600));
    symlink("cycle", &cycle).unwrap();
    assert_eq!(write_file(&cycle, "").unwrap_err().raw_os_error(), Some(libc::ELOOP));
    assert_eq!(dir.count(), 4);
}

#[test]
fn drafts_of_one_file_do_not_mix_and_only_an_abandoned_one_is_removed() {
    let dir = ScratchDirectory::new("drafts");
    let file = dir.0.join("file");
    fs::write(dir.0.join(".file.0123456789abcdef.draft"), "of a killed process").unwrap();
    fs::write(dir.0.join(".file.mine.draft"), "of the user").unwrap();
    let [first, second, dropped] = ["the first", "second", "third"].map(|text| {
        let mut draft = FileDraft::begin(WriteRule::Ordinary, &file).unwrap();
        draft.file().write_all(text.as_bytes()).unwrap();
        draft
    });
    assert_eq!(dir.count(), 4);
    second.finish().unwrap();
    assert_eq!(fs::read(&file).unwrap(), b"second");
    first.finish().unwrap();
    drop(dropped);
    assert_eq!((fs::read(&file).unwrap(), dir.count()), (b"the first".into(), 2));
}

#[test]
fn a_refused_write_leaves_nothing_and_the_longest_name_works() {
    let dir = ScratchDirectory::new("refused");
    let file = dir.0.join("é".repeat(127));
    write_file_as(WriteRule::OnlyNew, &file, b"first").unwrap();
    let again = write_file_as(WriteRule::OnlyNew, &file, b"second");
    assert_eq!(again.unwrap_err().kind(), ErrorKind::AlreadyExists);
    for directory in [dir.0.clone(), dir.0.join("new/")] {
        assert_eq!(write_file(directory, "").unwrap_err().kind(), ErrorKind::IsADirectory);
    }
    assert_eq!((fs::read(&file).unwrap(), dir.count()), (b"first".into(), 1));
}

#[test]
fn a_descriptor_is_written_and_its_file_is_not_replaced() {
    use std::os::fd::AsRawFd;
    let dir = ScratchDirectory::new("descriptor");
    let mut log = File::create(dir.0.join("log")).unwrap();
    log.write_all(b"before, ").unwrap();
    write_file(format!("/dev/fd/{}", log.as_raw_fd()), "after").unwrap();
    assert_eq!(fs::read(dir.0.join("log")).unwrap(), b"before, after");
}
