//! Lets `src/os/library.rs` answer for the clocks and the entropy of the C library.
//!
//! madsim already defines these functions, so a second definition would not link. A linker script
//! can reassign the names. A package cannot pass options to the linker of its users, but it can
//! name a library, and the linker reads a library that is text as a script.

use std::path::PathBuf;
use std::{env, fs, io};

const FUNCTIONS: [&str; 3] = ["clock_gettime", "gettimeofday", "getrandom"];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(simulated_os)");
    let has = |key: &str, value: &str| env::var(key).is_ok_and(|it| it == value);
    if has("CARGO_CFG_TARGET_OS", "linux")
        && has("CARGO_CFG_TARGET_ENV", "gnu")
        && ["x86_64", "aarch64"].iter().any(|it| has("CARGO_CFG_TARGET_ARCH", it))
    {
        let script =
            FUNCTIONS.map(|it| format!("EXTERN(sim_tokio_{it})\n{it} = sim_tokio_{it};\n"));
        let directory = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets it"));
        fs::write(directory.join("libsim_tokio_names.so"), script.concat())?;
        println!("cargo::rustc-link-search=native={}", directory.display());
        println!("cargo::rustc-link-lib=dylib=sim_tokio_names");
        println!("cargo::rustc-cfg=simulated_os");
    }
    Ok(())
}
