//! Stops a build of the simulator that lacks `--cfg madsim`, and says how to add the flag.
//!
//! After a `compile_error!` in the library, the compiler would also report each use of madsim.

use std::env;
use std::path::Path;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if env::var_os("CARGO_FEATURE_SIM").is_some() && env::var_os("CARGO_CFG_MADSIM").is_none() {
        println!("cargo::error=the simulator needs `--cfg madsim`; {}", advice());
    }
}

fn advice() -> String {
    let add_to_variable = r#"export RUSTFLAGS="$RUSTFLAGS --cfg madsim""#;
    // Cargo names a file relative to the workspace that it builds, if the file is in it.
    if Path::new(file!()).is_absolute() {
        format!(
            "add `rustflags = [\"--cfg\", \"madsim\"]` under `[target.'cfg(all())']` in the file \
             `.cargo/config.toml` of your project, or if RUSTFLAGS is set, run: {add_to_variable}"
        )
    // Cargo marks its own copy of a Git repository with this file.
    } else if Path::new("../.cargo-ok").exists() {
        "install with the flag: RUSTFLAGS=\"--cfg madsim\" cargo install --locked --git URL \
         shardlab-cli --features net"
            .into()
    } else {
        format!(
            "`.cargo/config.toml` sets the flag, but Cargo ignores this file in other directories \
             and if RUSTFLAGS is set, so run: {add_to_variable}"
        )
    }
}
