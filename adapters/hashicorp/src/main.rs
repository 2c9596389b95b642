//! The command line of the laboratory, for hashicorp/raft.

mod events;
mod frames;
mod network;
mod server;
mod settings;
mod state;
mod storage;
mod system;
mod wire;

use sim_go::library::GoLibrary;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const LIBRARY: GoLibrary = GoLibrary {
    name: "hashicorp/raft",
    guest: "hashicorp",
    debian_package: "golang-github-hashicorp-raft-dev",
    default_version: "1.1.2",
    paths: &[([1, 1, 2], "github.com/hashicorp/raft")],
    tags: &[("prevote", "RequestPreVoteRequest")],
    sources: &[
        ("application.go", include_str!("../node/application.go")),
        ("frames.go", include_str!("../node/frames.go")),
        ("main.go", include_str!("../node/main.go")),
        ("noprevote.go", include_str!("../node/noprevote.go")),
        ("prevote.go", include_str!("../node/prevote.go")),
        ("serve.go", include_str!("../node/serve.go")),
        ("store.go", include_str!("../node/store.go")),
        ("transport.go", include_str!("../node/transport.go")),
        ("watch.go", include_str!("../node/watch.go")),
    ],
};

fn main() -> std::process::ExitCode {
    LIBRARY.main(|node| {
        sim_library::suites(system::Hashicorp { has_pre_vote: node.has("prevote"), node }).into()
    })
}
