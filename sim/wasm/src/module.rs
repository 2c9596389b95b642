//! Compiles a module to machine code, once for all runs and processes.

use crate::cache::{self, CacheEntry};
use crate::go::GoBuild;
use crate::guest::{
    self, GuestEnd, GuestFailure, GuestHost, GuestMachine, GuestProbes, GuestSetup,
};
use crate::jumps;
use bytes::Bytes;
use labrpc::Env;
use sha2::{Digest, Sha256};
use std::hash::{Hash, Hasher};
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wasmtime::{Config, Engine, InstancePre, Module, OptLevel};

const MAX_MODULE_BYTES: u64 = 128 << 20;
/// The native stack of a guest, and as much again for the host's functions and the checks.
const STACK_BYTES: usize = 4 << 20;

/// A program that is ready to run. A clone refers to the same code.
#[derive(Clone)]
pub struct GuestModule {
    linked: InstancePre<GuestHost>,
    hash: String,
    _entry: Option<Arc<CacheEntry>>,
}

impl GuestModule {
    /// Reads a module from a file, or builds the Go program in a directory or a `.go` file.
    ///
    /// # Errors
    /// A message for the user.
    pub fn open(path: &Path) -> Result<GuestModule, String> {
        let place = path.display();
        let module = match GoBuild::of(path) {
            Some(go) => go.as_on_linux()?.run()?,
            None => userio::text::read_bytes(path, MAX_MODULE_BYTES)
                .map_err(|why| format!("cannot read `{place}`: {why}"))?,
        };
        GuestModule::compile(&module).map_err(|why| format!("cannot run `{place}`: {why}"))
    }

    /// Compiles a module, unless the cache has it.
    ///
    /// # Errors
    /// Why the bytes are no program for WASI, or why the cache cannot be written.
    pub fn compile(module: &[u8]) -> Result<GuestModule, String> {
        if !module.starts_with(b"\0asm\x01\0\0\0") {
            return Err("it is not a module of WebAssembly; build it for `wasip1`".into());
        }
        let hash =
            String::from_iter(Sha256::digest(module)[..8].iter().map(|it| format!("{it:02x}")));
        let engine = engine()?;
        let entry = cache::entry(cached_file(&engine, &hash)?, || {
            let is_large = module.len() > 16 << 20;
            if std::io::stderr().is_terminal() || is_large {
                let time = if is_large { "a minute or two" } else { "some seconds" };
                userio::errln!("Compiling the module {hash}. That takes {time}, once.");
            }
            let direct = jumps::with_direct_jumps(module);
            let direct = direct.as_deref().unwrap_or(module);
            let exported = guest::with_inspection_exports(direct);
            engine.precompile_module(exported.as_deref().unwrap_or(direct)).map_err(|why| {
                // An error must have the offsets of the user's file.
                let why = Module::validate(&engine, module).err().unwrap_or(why);
                format!("the module is invalid: {}", why.root_cause()).replace('\n', " ")
            })
        })?;
        Ok(GuestModule { linked: load(&engine, &entry.path)?, hash, _entry: Some(entry.into()) })
    }

    /// In a worker: the module with this [hash](Self::hash), which the parent holds.
    ///
    /// # Errors
    /// If the cache has lost the module.
    pub fn of_parent(hash: &str) -> Result<GuestModule, String> {
        let engine = engine()?;
        let linked = load(&engine, &cached_file(&engine, hash)?)?;
        Ok(GuestModule { linked, hash: hash.into(), _entry: None })
    }

    /// The first 16 digits of the module's SHA-256.
    pub fn hash(&self) -> &str {
        &self.hash
    }

    /// Executes the program until it fails. Call this in a task of the node, so that a crash drops
    /// the instance. Nothing that the guest does after a crash is a failure.
    ///
    /// `receive` gets each message of the guest while the guest writes it. An error ends the guest.
    pub async fn run(
        &self,
        env: Env,
        setup: GuestSetup,
        receive: impl FnMut(Bytes) -> Result<(), GuestFailure> + Send + 'static,
    ) -> GuestFailure {
        guest::run(&self.linked, env, (setup, None, None), Box::new(receive)).await.failure
    }

    /// Like [`run`](Self::run), and follows the probes of the module.
    pub async fn run_with_probes(
        &self,
        env: Env,
        (setup, probes): (GuestSetup, GuestProbes),
        receive: impl FnMut(Bytes) -> Result<(), GuestFailure> + Send + 'static,
    ) -> GuestFailure {
        guest::run(&self.linked, env, (setup, Some(probes), None), Box::new(receive)).await.failure
    }

    /// Like [`run_with_probes`](Self::run_with_probes), for a guest with sockets.
    pub async fn run_on_machine(
        &self,
        env: Env,
        (setup, probes, machine): (GuestSetup, Option<GuestProbes>, GuestMachine),
        receive: impl FnMut(Bytes) -> Result<(), GuestFailure> + Send + 'static,
    ) -> GuestEnd {
        guest::run(&self.linked, env, (setup, probes, Some(machine)), Box::new(receive)).await
    }
}

fn engine() -> Result<Engine, String> {
    let mut config = Config::new();
    config.max_wasm_stack(STACK_BYTES).async_stack_size(2 * STACK_BYTES);
    // With these settings, a guest computes the same on every processor.
    config.consume_fuel(true).cranelift_nan_canonicalization(true).relaxed_simd_deterministic(true);
    // The compiler of the guest has optimized it, and a student waits for this one after each edit.
    config.cranelift_opt_level(OptLevel::None).generate_address_map(false);
    // `explain` forks the process, which a Mach port does not survive.
    config.native_unwind_info(false).macos_use_mach_ports(false);
    Engine::new(&config).map_err(|why| format!("cannot run WebAssembly on this machine: {why}"))
}

fn cached_file(engine: &Engine, hash: &str) -> Result<PathBuf, String> {
    let mut hasher = xxhash_rust::xxh3::Xxh3::new();
    (engine.precompile_compatibility_hash(), jumps::REVISION).hash(&mut hasher);
    cache::path_of("modules", &format!("{hash}-{:016x}", hasher.finish()))
}

#[allow(unsafe_code)]
fn load(engine: &Engine, file: &Path) -> Result<InstancePre<GuestHost>, String> {
    // SAFETY: `precompile_module` has produced the file, this process or its parent has verified
    // the checksum, and the cache never writes to a file that has its final name.
    let module = unsafe { Module::deserialize_file(engine, file) };
    guest::link(&module.map_err(|why| {
        let advice = "if its mount forbids execution, set `XDG_CACHE_HOME` to another directory";
        format!("cannot load `{}`: {why:#} ({advice})", file.display())
    })?)
}
