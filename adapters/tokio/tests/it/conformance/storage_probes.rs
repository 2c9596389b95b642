//! The probes of whole directories, and of the synchronous files that storage code uses.

use crate::conformance::ProbeResults;
use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use tokio::{fs, task};

pub(super) async fn probe(root: &Path, out: &mut ProbeResults) -> io::Result<()> {
    let root = root.join("storage");
    directories(&root, out).await?;
    let mut own = std::mem::take(out);
    *out = task::spawn_blocking(move || synchronous(&root, &mut own).map(|()| own)).await??;
    Ok(())
}

async fn directories(root: &Path, out: &mut ProbeResults) -> io::Result<()> {
    let [a, b, file] = ["a", "b", "a/inner/file"].map(|it| root.join(it));
    out.add("mkdir-without-parent", fs::create_dir(&a).await);
    fs::DirBuilder::new().recursive(true).create(a.join("inner")).await?;
    out.add("mkdir-existing", fs::create_dir(&a).await);
    out.add("mkdir-with-slash", fs::create_dir(root.join("b/")).await);
    fs::write(&file, "text").await?;
    out.add("copy", fs::copy(&file, a.join("copy")).await);
    out.add("read-link", fs::read_link(&file).await);
    out.add("modification-time", fs::metadata(&file).await?.modified().map(drop));
    out.add("canonical", Ok(fs::canonicalize(a.join("inner/..")).await?.ends_with("storage/a")));
    out.add("rmdir-full", fs::remove_dir(&a).await);
    out.add("rmdir-file", fs::remove_dir(&file).await);
    out.add("rename-into-itself", fs::rename(&a, a.join("inner/a")).await);
    out.add("rename-over-full", fs::rename(&b, &a).await);
    out.add("rename-over-file", fs::rename(&b, &file).await);
    let open = fs::File::open(&file).await?;
    out.add("rename-over-empty", fs::rename(&a, &b).await);
    out.add("open-file-follows", open.metadata().await.map(|it| it.len()));
    let mut entries = fs::read_dir(&b).await?;
    let mut kinds = BTreeSet::new();
    while let Some(entry) = entries.next_entry().await? {
        kinds.insert((entry.file_name(), entry.file_type().await?.is_dir()));
    }
    out.add("entry-kinds", Ok(kinds));
    out.add("remove-tree", fs::remove_dir_all(&b).await);
    out.add("remove-tree-again", fs::remove_dir_all(&b).await);
    Ok(())
}

fn synchronous(root: &Path, out: &mut ProbeResults) -> io::Result<()> {
    let path = root.join("log");
    let mut log = std::fs::File::create_new(&path)?;
    writeln!(&log, "one")?;
    writeln!(log.try_clone()?, "two")?;
    log.write_all_at(b"T", 4)?;
    log.sync_data()?;
    out.add("shared-position", log.stream_position());
    log.rewind()?;
    out.add("lines", BufReader::new(&log).lines().collect::<io::Result<Vec<_>>>());
    out.add("read-past-end", log.read_exact_at(&mut [0; 2], 7));

    let other = std::fs::File::open(&path)?;
    log.lock()?;
    out.add("lock-taken", other.try_lock_shared().map_err(io::Error::from));
    log.unlock()?;
    out.add("lock-released", other.try_lock().map_err(io::Error::from));

    std::fs::write(root.join("new"), "compacted")?;
    std::fs::rename(root.join("new"), &path)?;
    let mut old = String::new();
    out.add("read-replaced-file", (&other).read_to_string(&mut old).map(|_| old));
    out.add("sync-replaced-file", log.sync_all());
    out.add("exists", std::fs::exists(root.join("new")));
    out.add("mapping", through_mapping(&root.join("mapped")));
    let mut entries = std::fs::read_dir(root)?.flatten();
    out.add(
        "entry-size",
        entries.find(|it| it.path() == path).unwrap().metadata().map(|it| it.len()),
    );
    Ok(())
}

/// What a shared mapping shows of a write, and what the file then shows of a store.
fn through_mapping(path: &Path) -> io::Result<(u8, String)> {
    let file = std::fs::File::create_new(path)?;
    file.write_all_at(b"abc", 0)?;
    let access = libc::PROT_READ | libc::PROT_WRITE;
    // SAFETY: all accesses are within the mapping, before it is removed.
    unsafe {
        let start =
            libc::mmap(std::ptr::null_mut(), 3, access, libc::MAP_SHARED, file.as_raw_fd(), 0);
        file.write_all_at(b"A", 0)?;
        libc::madvise(start, 3, libc::MADV_DONTNEED);
        let seen = start.cast::<u8>().read_volatile();
        start.cast::<u8>().add(1).write_volatile(b'B');
        libc::munmap(start, 3);
        Ok((seen, std::fs::read_to_string(path)?))
    }
}
