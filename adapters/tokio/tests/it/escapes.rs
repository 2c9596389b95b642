//! Calls that would reach the real machine.

use crate::lab::{assert_has, idle_service, run, verdict};
use sim_tokio::TokioService;
use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};

fn real_path(name: &str) -> PathBuf {
    // A node has an ID of its own, so each test calls this first.
    static ID: std::sync::LazyLock<u32> = std::sync::LazyLock::new(std::process::id);
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}", *ID))
}

#[test]
fn a_node_neither_sees_nor_changes_the_real_disk() {
    std::fs::create_dir_all(real_path("kept")).unwrap();
    std::fs::write(real_path("kept").join("file"), "real").unwrap();
    let said = run(|| async {
        let file = real_path("kept").join("file");
        let before = std::fs::read(&file).map_err(|why| why.kind());
        std::fs::create_dir_all(real_path("kept"))?;
        std::fs::write(&file, "simulated")?;
        std::fs::remove_dir_all(real_path("kept"))?;
        Ok(format!("{before:?} {}", Path::new("Cargo.toml").exists()))
    });
    assert_eq!(said, "Err(NotFound) false");
    assert_eq!(std::fs::read_to_string(real_path("kept").join("file")).unwrap(), "real");
    std::fs::remove_dir_all(real_path("kept")).unwrap();
}

#[test]
fn a_test_can_allow_real_paths_but_not_what_is_beside_them() {
    std::fs::create_dir_all(real_path("allowed")).unwrap();
    let service =
        idle_service().allow_real_path(real_path("allowed")).allow_real_path("Cargo.toml");
    let work = async |(), _, _| {
        assert_has(&std::fs::read_to_string("Cargo.toml")?, "sim-tokio");
        let directory = std::fs::File::open(real_path("allowed"))?;
        assert!(rustix::fs::mkdirat(directory, "../beside", 0o700.into()).is_err());
        Ok(std::fs::write(real_path("allowed").join("file"), "text")?)
    };
    assert_eq!(verdict(&service.operation("Work", work).suite(), "no-faults", 0, |_| {}), "pass");
    std::fs::remove_file(real_path("allowed").join("file")).unwrap();
    std::fs::remove_dir(real_path("allowed")).unwrap();
}

#[test]
fn the_files_of_the_system_can_only_be_read() {
    assert_has(&run(|| async { Ok(std::fs::read_to_string("/etc/passwd")?) }), "root");
    let said = run(|| async { Ok(format!("{:?}", std::fs::remove_dir("/etc/no such directory"))) });
    assert_has(&said, "stays-simulated: S1 changes `/etc/no such directory`");
}

#[test]
fn a_call_that_is_not_simulated_fails_the_run_with_its_name_and_its_caller() {
    let link = run(|| async { Ok(format!("{:?}", std::fs::hard_link("a", "b"))) });
    assert_has(&link, "stays-simulated: S1 makes the system call `linkat`");
    assert_has(&link, "`std::fs::hard_link` was called");
    assert_has(&link, "escapes");
    let raw = run(|| async { Ok(format!("{:?}", rustix::fs::sync())) });
    assert_has(&raw, "the system call `sync`");
    assert_has(&raw, "escapes");
    let process =
        run(|| async { Ok(format!("{:?}", std::process::Command::new("true").status())) });
    assert_has(&process, "S1 starts a process");
    assert_has(&process, "escapes");
}

#[test]
fn a_socket_from_before_the_run_is_refused() {
    let real = std::sync::Arc::new(std::net::UdpSocket::bind("127.0.0.1:0").unwrap());
    let address = real.local_addr().unwrap();
    let send = move |(), _, _| {
        let real = real.clone();
        async move { Ok(real.send_to(b"out", address).map(drop)?) }
    };
    let said = verdict(&idle_service().operation("Send", send).suite(), "no-faults", 0, |_| {});
    assert_has(&said, "uses a socket that was opened before the run");
}

#[test]
fn a_file_that_reaches_another_node_through_a_static_is_refused() {
    static LOG: std::sync::OnceLock<std::fs::File> = std::sync::OnceLock::new();
    let sync =
        async |(), _, _| Ok(LOG.get_or_init(|| std::fs::File::open("/").unwrap()).sync_all()?);
    let said = verdict(&idle_service().operation("Sync", sync).suite(), "no-faults", 0, |_| {});
    assert_has(&said, "that another node or an earlier boot has opened");
}

#[test]
fn the_standard_library_resolves_the_names_of_the_run() {
    let said = run(|| async { Ok(format!("{:?}", Vec::from_iter("s1:80".to_socket_addrs()?))) });
    assert_eq!(said, "[10.0.0.1:80]");
    let said = run(|| async { Ok(format!("{:?}", "s2:80".to_socket_addrs()?)) });
    assert_has(&said, "Name or service not known");
}

#[test]
#[should_panic(expected = "would put all files of the nodes into")]
fn the_working_directory_cannot_be_allowed() {
    _ = idle_service().allow_real_path("tests/..");
}

#[test]
fn only_the_relative_form_of_a_relative_path_is_allowed() {
    let work = async |(), _, _| {
        assert!(std::fs::exists("../tokio/src/lib.rs")? && !std::fs::exists("/src/lib.rs")?);
        std::fs::create_dir_all("../../data")?;
        Ok(std::fs::read_dir("/data").map(drop)?)
    };
    let service = idle_service().allow_real_path("../tokio/src").operation("Work", work);
    assert_eq!(verdict(&service.suite(), "no-faults", 0, |_| {}), "pass");
}

#[test]
fn a_real_file_from_before_the_run_cannot_be_changed() {
    let real = std::sync::Arc::new(std::fs::File::create(real_path("early")).unwrap());
    let grow = move |(), _, _| std::future::ready(real.set_len(1).map_err(Into::into));
    let said = verdict(&idle_service().operation("Grow", grow).suite(), "no-faults", 0, |_| {});
    assert_has(&said, "does more than read");
    assert_eq!(std::fs::read(real_path("early")).unwrap(), b"");
    std::fs::remove_file(real_path("early")).unwrap();
}

#[test]
fn a_crash_releases_the_lock_of_a_real_file() {
    std::fs::write(real_path("locked"), "").unwrap();
    let serve = async |_| {
        let file = std::fs::File::open(real_path("locked"))?;
        file.try_lock()?;
        std::future::pending().await
    };
    let service = TokioService::new("locks", serve, async |_| Ok(()));
    let service =
        service.allow_real_path(real_path("locked")).operation("Idle", async |(), _, _| Ok(()));
    assert_eq!(verdict(&service.suite(), "kills", 0, |_| {}), "pass");
    std::fs::remove_file(real_path("locked")).unwrap();
}
