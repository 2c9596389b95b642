//! A kit of the libraries that Cargo has built for these tests. Any other selection of packages has
//! other features, and would compile the laboratory again.

use course::kit::Kit;
use std::sync::LazyLock;

/// A solution runs only a few seeds here, which takes less time than to optimize it. The tests of
/// the command `grade` use optimized solutions.
pub static KIT: LazyLock<Kit> =
    LazyLock::new(|| Kit::open_with(&Kit::sources().unwrap(), Some(&this_build()), 0).unwrap());

/// The arguments of `cargo build` that select these tests.
pub fn this_build() -> String {
    let profile = if cfg!(debug_assertions) { "test" } else { "release" };
    let packages = match (cfg!(feature = "net"), cfg!(feature = "wasm")) {
        (true, true) => "--workspace --features net,wasm",
        (true, false) => "--workspace --features net",
        (false, _) => "-p course",
    };
    format!("--profile {profile} {packages} --test it")
}
