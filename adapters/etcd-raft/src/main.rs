//! The command line of the laboratory, for etcd's Raft library.

mod frames;
mod host;
mod server;
mod settings;
mod system;
mod wire;

use sim_go::library::GoLibrary;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const LIBRARY: GoLibrary = GoLibrary {
    name: "etcd-io/raft",
    guest: "etcd-raft",
    debian_package: "golang-etcd-server-dev",
    default_version: "3.4.23",
    paths: &[
        ([3, 4, 23], "go.etcd.io/etcd/raft"),
        ([3, 5, 0], "go.etcd.io/etcd/raft/v3"),
        ([3, 6, 0], "go.etcd.io/raft/v3"),
    ],
    tags: &[("async", "AsyncStorageWrites"), ("pointers", "[]*pb.Entry")],
    sources: &[
        ("apply.go", include_str!("../node/apply.go")),
        ("async.go", include_str!("../node/async.go")),
        ("calls.go", include_str!("../node/calls.go")),
        ("frames.go", include_str!("../node/frames.go")),
        ("main.go", include_str!("../node/main.go")),
        ("members.go", include_str!("../node/members.go")),
        ("network.go", include_str!("../node/network.go")),
        ("noasync.go", include_str!("../node/noasync.go")),
        ("nopointers.go", include_str!("../node/nopointers.go")),
        ("pointers.go", include_str!("../node/pointers.go")),
        ("ready.go", include_str!("../node/ready.go")),
        ("store.go", include_str!("../node/store.go")),
        ("watch.go", include_str!("../node/watch.go")),
    ],
};

fn main() -> std::process::ExitCode {
    LIBRARY.main(|node| sim_library::suites(system::EtcdRaft(node)).into())
}
