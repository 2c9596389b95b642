//! What becomes of links, modes, pipes and temporary files.

use super::*;
use std::os::unix::fs::{FileTypeExt, PermissionsExt, symlink};
use tempfile::{TempDir, tempdir};

fn count(dir: &TempDir) -> usize {
    fs::read_dir(dir).unwrap().count()
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o777
}

#[test]
fn links_are_followed_even_to_a_file_that_does_not_exist_and_the_mode_stays() {
    let dir = tempdir().unwrap();
    let [first, second, file, cycle] =
        ["first", "second", "file", "cycle"].map(|it| dir.path().join(it));
    symlink("second", &first).and_then(|()| symlink(&file, &second)).unwrap();
    write_file_as(WriteRule::Private, &first, b"old").unwrap();
    assert_eq!(mode(&file), 0o600);
    fs::set_permissions(&file, fs::Permissions::from_mode(0o664)).unwrap();
    for (rule, expected) in [(WriteRule::Ordinary, 0o664), (WriteRule::Private, 0o600)] {
        write_file_as(rule, &first, b"new").unwrap();
        assert_eq!((fs::read(&file).unwrap(), mode(&file)), (b"new".into(), expected));
    }
    assert!(first.is_symlink() && second.is_symlink());
    write_file_as(WriteRule::Fresh(0o600), &first, b"key").unwrap();
    assert_eq!((fs::read(&file).unwrap(), mode(&first)), (b"new".into(), 0o600));
    symlink("cycle", &cycle).unwrap();
    assert_eq!(write_file(&cycle, "").unwrap_err().raw_os_error(), Some(libc::ELOOP));
    assert_eq!(count(&dir), 4);
}

#[test]
fn drafts_of_one_file_do_not_mix_and_only_an_abandoned_one_is_removed() {
    let dir = tempdir().unwrap();
    let file = dir.path().join("file");
    fs::write(dir.path().join(".file.0123456789abcdef.draft"), "of a killed process").unwrap();
    fs::write(dir.path().join(".file.mine.draft"), "of the user").unwrap();
    let [first, second, dropped] = ["the first", "second", "third"].map(|text| {
        let mut draft = FileDraft::begin(WriteRule::Ordinary, &file).unwrap();
        draft.file().write_all(text.as_bytes()).unwrap();
        draft
    });
    assert_eq!(count(&dir), 4);
    second.finish().unwrap();
    assert_eq!(fs::read(&file).unwrap(), b"second");
    first.finish().unwrap();
    drop(dropped);
    assert_eq!((fs::read(&file).unwrap(), count(&dir)), (b"the first".into(), 2));
}

#[test]
fn a_refused_write_leaves_nothing_and_the_longest_name_works() {
    let dir = tempdir().unwrap();
    let file = dir.path().join("😀".repeat(63) + "end");
    write_file_as(WriteRule::OnlyNew, &file, b"first").unwrap();
    let again = write_file_as(WriteRule::OnlyNew, &file, b"second");
    assert_eq!(again.unwrap_err().kind(), ErrorKind::AlreadyExists);
    for directory in [dir.path().into(), dir.path().join("new/")] {
        assert_eq!(write_file(directory, "").unwrap_err().kind(), ErrorKind::IsADirectory);
    }
    assert_eq!((fs::read(&file).unwrap(), count(&dir)), (b"first".into(), 1));
}

#[test]
fn a_descriptor_is_written_and_its_file_is_not_replaced() {
    use std::os::fd::AsRawFd;
    let dir = tempdir().unwrap();
    let mut log = File::create(dir.path().join("log")).unwrap();
    log.write_all(b"before, ").unwrap();
    write_file(format!("/dev/fd/{}", log.as_raw_fd()), "after").unwrap();
    assert_eq!(fs::read(dir.path().join("log")).unwrap(), b"before, after");
}

#[test]
fn private_content_is_private_from_the_first_byte() {
    let dir = tempdir().unwrap();
    let new = dir.path().join("new");
    let old = dir.path().join("old");
    write_file_as(WriteRule::Fresh(0o600), &old, b"secret").unwrap();
    for (rule, path) in [
        (WriteRule::Private, new.as_path()),
        (WriteRule::Fresh(0o600), &new),
        (WriteRule::Ordinary, &old),
        (WriteRule::Ordinary, Path::new("/dev/null")),
    ] {
        let draft = FileDraft::begin(rule, path).unwrap();
        assert_eq!(mode(draft.path()), 0o600, "{rule:?} {path:?}");
    }
}

#[test]
fn a_pipe_behind_a_link_gets_the_content_and_both_stay() {
    let dir = tempdir().unwrap();
    let pipe = dir.path().join("pipe");
    let link = dir.path().join("link");
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    symlink("pipe", &link).unwrap();
    let reader = std::thread::spawn({
        let pipe = pipe.clone();
        || fs::read(pipe).unwrap()
    });
    let mut draft = FileDraft::begin(WriteRule::Private, &link).unwrap();
    draft.file().write_all(b"content").unwrap();
    draft.finish().unwrap();
    assert!(link.is_symlink() && fs::metadata(&pipe).unwrap().file_type().is_fifo());
    assert_eq!(reader.join().unwrap(), b"content");
}
