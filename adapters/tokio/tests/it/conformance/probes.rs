//! The probes. A probe must not depend on timing, on a name server or on the type of the host's
//! file system.

#![allow(clippy::nonsensical_open_options, reason = "a probe checks that they are refused")]

use super::socket_probes::{pair, rest_of};
use crate::conformance::ProbeResults;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::{self, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};
use tokio::{fs, net};

pub(crate) async fn probe(root: &str) -> io::Result<ProbeResults> {
    let root = Path::new(root);
    let mut out = ProbeResults::default();
    fs::create_dir_all(root.join("dir/inner")).await?;
    fs::write(root.join("file"), "hello").await?;
    paths(root, &mut out).await;
    directories(root, &mut out).await?;
    contents(root, &mut out).await?;
    access_modes(root, &mut out).await?;
    addresses(&mut out).await?;
    closes(&mut out).await?;
    resets(&mut out).await?;
    super::socket_probes::probe(root, &mut out).await?;
    super::storage_probes::probe(root, &mut out).await?;
    Ok(out)
}

async fn write_and_flush(file: &mut fs::File, text: &str) -> io::Result<()> {
    file.write_all(text.as_bytes()).await?;
    file.flush().await
}

async fn paths(root: &Path, out: &mut ProbeResults) {
    out.add("read-missing", fs::read(root.join("missing")).await);
    out.add("empty-path", fs::metadata("").await.map(drop));
    out.add("path-through-file", fs::try_exists(root.join("file/below")).await);
    out.add("path-through-missing", fs::try_exists(root.join("missing/../file")).await);
    out.add("dots", fs::read(root.join("dir/./../file")).await);
    out.add("trailing-slash", fs::read(root.join("file/")).await);
    out.add("long-name", fs::write(root.join("n".repeat(256)), "").await);
    out.add("nul-in-name", fs::write(root.join("a\0b"), "").await);
    out.add("non-utf8-name", fs::try_exists(root.join(OsStr::from_bytes(b"\xff"))).await);
    out.add("create-without-parent", fs::write(root.join("missing/new"), "").await);
    out.add("remove-missing", fs::remove_file(root.join("missing")).await);
    out.add("rename-missing", fs::rename(root.join("missing"), root.join("new")).await);
    out.add("rename-to-itself", fs::rename(root.join("file"), root.join("file")).await);
}

async fn directories(root: &Path, out: &mut ProbeResults) -> io::Result<()> {
    let dir = root.join("dir");
    let file = root.join("file");
    let mut entries = fs::read_dir(root).await?;
    let mut names = BTreeSet::new();
    while let Some(entry) = entries.next_entry().await? {
        names.insert((entry.file_name(), fs::metadata(entry.path()).await?.is_dir()));
    }
    out.add("list", Ok(names));
    out.add("list-file", fs::read_dir(&file).await.map(drop));
    out.add("mkdir-again", fs::create_dir_all(&dir).await);
    out.add("mkdir-over-file", fs::create_dir_all(&file).await);
    out.add("mkdir-below-file", fs::create_dir_all(file.join("below")).await);
    out.add("read-directory", fs::read(&dir).await);
    out.add("write-directory", fs::write(&dir, "").await);
    out.add("unlink-directory", fs::remove_file(&dir).await);
    out.add("sync-directory", fs::File::open(&dir).await?.sync_all().await);
    out.add("rename-over-directory", fs::rename(&file, dir.join("inner")).await);
    out.add("rename-directory", fs::rename(&dir, root.join("moved")).await);
    Ok(())
}

async fn contents(root: &Path, out: &mut ProbeResults) -> io::Result<()> {
    let old = root.join("old");
    let new = root.join("new");
    fs::write(&new, b"\xff").await?;
    out.add("non-utf8-content", fs::read_to_string(&new).await);
    fs::write(&old, "a longer text").await?;
    fs::write(&old, "hello").await?;
    out.add("create-truncates", fs::read_to_string(&old).await);
    let mut log = fs::OpenOptions::new().append(true).open(&old).await?;
    fs::rename(&old, &new).await?;
    write_and_flush(&mut log, " world").await?;
    log.sync_data().await?;
    out.add("append-after-rename", fs::read_to_string(&new).await);

    let mut file = fs::OpenOptions::new().read(true).write(true).open(&new).await?;
    file.set_len(13).await?;
    out.add("seek-past-end", file.seek(SeekFrom::End(1)).await);
    write_and_flush(&mut file, "!").await?;
    file.seek(SeekFrom::Current(-12)).await?;
    out.add("read-hole", rest_of(&mut file).await);
    out.add("size", log.metadata().await.map(|it| it.len()));
    out.add("seek-before-start", file.seek(SeekFrom::End(-100)).await);
    out.add("huge-file", log.set_len((1 << 30) + 1).await);
    fs::remove_file(&new).await?;
    out.add("exists-after-remove", fs::try_exists(&new).await);
    out.add("removed-open-file", write_and_flush(&mut log, "more").await);
    Ok(())
}

async fn access_modes(root: &Path, out: &mut ProbeResults) -> io::Result<()> {
    let path = root.join("file");
    let exclusive = fs::OpenOptions::new().write(true).create_new(true).open(&path).await;
    out.add("create-new", exclusive.map(drop));
    // The text of this error depends on the version of Rust.
    let invalid = fs::OpenOptions::new().read(true).truncate(true).open(&path).await;
    out.add("invalid-options", Ok(invalid.err().map(|why| why.kind())));
    let mut writer = fs::OpenOptions::new().append(true).open(&path).await?;
    out.add("read-write-only", writer.read_u8().await);
    let mut reader = fs::File::open(&path).await?;
    out.add("truncate-read-only", reader.set_len(0).await);
    out.add("write-read-only", write_and_flush(&mut reader, "text").await);
    out.add("write-without-flush", fs::File::open(&path).await?.write_u8(1).await);
    Ok(())
}

async fn addresses(out: &mut ProbeResults) -> io::Result<()> {
    for (name, text) in [
        ("lookup-ipv4", "127.0.0.1:80"),
        ("lookup-ipv6", "[::1]:80"),
        ("lookup-without-port", "127.0.0.1"),
        ("lookup-bad-port", "127.0.0.1:65536"),
    ] {
        let found = net::lookup_host(text).await;
        out.add(name, found.map(Vec::from_iter));
    }
    let (near, far) = pair().await?;
    out.add("peer-address", Ok(far.peer_addr()? == near.local_addr()?));
    // The open connection keeps Linux from giving this port to another program.
    let address = far.local_addr()?;
    out.add("refused", net::TcpStream::connect(address).await.map(drop));
    let _listener = net::TcpListener::bind(address).await?;
    out.add("address-in-use", net::TcpListener::bind(address).await.map(drop));
    Ok(())
}

async fn write_until_error(stream: &mut net::TcpStream) -> io::Result<()> {
    loop {
        stream.write_u8(1).await?;
    }
}

async fn closes(out: &mut ProbeResults) -> io::Result<()> {
    let (mut near, mut far) = pair().await?;
    near.write_all(b"request").await?;
    near.shutdown().await?;
    out.add("half-close", rest_of(&mut far).await);
    out.add("write-after-shutdown", near.write_u8(1).await);
    far.write_all(b"reply").await?;
    drop(far);
    out.add("read-after-shutdown", rest_of(&mut near).await);

    let (mut near, far) = pair().await?;
    drop(far);
    out.add("read-after-close", rest_of(&mut near).await);
    out.add("first-write-after-close", near.write_u8(1).await);
    out.add("later-write-after-close", write_until_error(&mut near).await);

    let (near, _far) = pair().await?;
    near.writable().await?;
    let full = std::iter::repeat_with(|| near.try_write(&[0; 1 << 16])).find_map(Result::err);
    out.add("send-buffer-fills", Ok(full.map(|why| why.kind())));
    Ok(())
}

async fn resets(out: &mut ProbeResults) -> io::Result<()> {
    let (mut near, far) = pair().await?;
    far.set_zero_linger()?;
    drop(far);
    out.add("zero-linger", near.read_u8().await);
    out.add("read-after-reset", rest_of(&mut near).await);
    out.add("write-after-reset", near.write_u8(1).await);
    out.add("peer-address-after-reset", near.peer_addr().map(drop));
    out.add("shutdown-after-reset", near.shutdown().await);

    let (mut near, mut far) = pair().await?;
    near.write_all(b"ab").await?;
    far.read_u8().await?;
    drop(far);
    out.add("close-with-unread-data", near.read_u8().await);

    let listener = net::TcpListener::bind("127.0.0.1:0").await?;
    let mut waiting = net::TcpStream::connect(listener.local_addr()?).await?;
    drop(listener);
    out.add("listener-closes", waiting.read_u8().await);
    Ok(())
}
