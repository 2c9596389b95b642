//! Forbids real clocks, entropy, files, threads and mutable statics in simulated code. Pure files
//! must not use `async` either.
//!
//! The same seed must produce the same run in every process and on every thread.

use super::{Report, caught, each_name};
use crate::area::{self, World};
use crate::source::{Code, Source};
use proc_macro2::TokenTree;
use syn::spanned::Spanned;
use syn::visit::Visit;

const BANNED: &[(&str, &str)] = &[
    ("std::time::Instant", "time comes from the environment: `env.now()`"),
    ("std::time::SystemTime", "time comes from the environment: `env.now()`"),
    ("std::thread", "work is spawned through the environment: `env.spawn()`"),
    ("std::env", "settings come from the plan"),
    ("std::process", "simulated code must not access the machine"),
    ("std::fs", "files come from the environment: `env.disk()`"),
    ("std::net", "the network comes from the environment"),
    ("std::io::stdin", "simulated code must not access the machine"),
    ("rand::random", "randomness comes from the environment: `env.rng()`"),
    ("rand::rngs", "randomness comes from the environment: `env.rng()`"),
    ("getrandom", "randomness comes from the environment: `env.rng()`"),
];

/// Names that are forbidden whatever crate they come from.
const NAMES: &[&str] =
    &["thread_rng", "from_entropy", "from_os_rng", "OsRng", "ThreadRng", "thread_local"];

/// Types that make a static mutable.
const CELLS: &[&str] = &[
    "Cell",
    "LazyCell",
    "LazyLock",
    "Mutex",
    "Once",
    "OnceCell",
    "OnceLock",
    "RefCell",
    "RwLock",
    "SyncUnsafeCell",
    "UnsafeCell",
];

/// Checks a file.
pub fn check(source: &Source, code: &Code, report: Report<'_>) {
    let Some(area) = area::of(&source.path).filter(|area| area.world != World::Outside) else {
        return;
    };
    for path in &code.paths {
        for (_, fix) in BANNED.iter().filter(|(banned, _)| path.reaches(banned)) {
            report(path.line, format!("`{}` in simulated code: {fix}", path.text()));
        }
    }
    each_name(&code.tokens, &mut |name, next| {
        let text = name.to_string();
        let line = name.span().start().line;
        if NAMES.contains(&&*text) {
            report(
                line,
                format!(
                    "`{text}` in simulated code: use the environment, so that a seed reproduces the run"
                ),
            );
        }
        let waits = (text == "async" || text == "await") && area.world == World::Pure;
        if waits && !matches!(next, Some(TokenTree::Punct(punct)) if punct.as_char() == ':') {
            report(line, format!("`{text}` in a pure file: pass the awaited result as an input"));
        }
    });
    Statics(report).visit_file(&code.syntax);
}

struct Statics<'a>(Report<'a>);

impl<'ast> Visit<'ast> for Statics<'_> {
    fn visit_item_static(&mut self, item: &'ast syn::ItemStatic) {
        let mut is_mutable = matches!(item.mutability, syn::StaticMutability::Mut(_));
        let ty = &item.ty;
        each_name(&names_in(ty), &mut |name, _| {
            let name = name.to_string();
            is_mutable |= CELLS.contains(&&*name) || name.starts_with("Atomic");
        });
        if is_mutable {
            let why = format!(
                "the static `{}` is mutable and shared by all runs: move it into the node",
                item.ident
            );
            (self.0)(item.span().start().line, why);
        }
    }
}

/// The names in a type.
fn names_in(ty: &syn::Type) -> proc_macro2::TokenStream {
    struct Names(Vec<TokenTree>);
    impl<'ast> Visit<'ast> for Names {
        fn visit_ident(&mut self, ident: &'ast proc_macro2::Ident) {
            self.0.push(TokenTree::Ident(ident.clone()));
        }
    }
    let mut names = Names(Vec::new());
    names.visit_type(ty);
    names.0.into_iter().collect()
}

#[test]
fn access_to_the_machine_is_reported_in_simulated_code_only() {
    let code = "use std::time::{Duration, Instant};\nuse std::time as clock;\nfn f() {\nclock::SystemTime::now();\n\
                std::thread::spawn(f);\nrand::thread_rng();\nstd::env::var(\"A\");\n}";
    for path in
        ["src/raft/core.rs", "src/raft/node.rs", "labrpc/src/sim/world.rs", "sim/oracle/src/lib.rs"]
    {
        assert_eq!(caught("pure", path, code), [1, 4, 5, 7, 6], "{path}");
    }
    assert_eq!(caught("pure", "sim/src/campaign/pool.rs", code), [0; 0]);
    assert_eq!(caught("pure", "src/raft/core.rs", "use std::time::Duration;"), [0; 0]);
    assert_eq!(
        caught("pure", "labrpc/src/sim/madsim_timer.rs", "use madsim::time::Instant;"),
        [0; 0]
    );
}

#[test]
fn mutable_statics_are_reported_and_constant_tables_are_not() {
    let code = "static A: Mutex<u8> = Mutex::new(0);\nstatic mut B: u8 = 0;\nfn f() { static C: std::sync::Once = X; }\n\
                thread_local! { static D: u8 = 0; }\nstatic E: &[AtomicU64] = &[];\nstatic F: &[&str] = &[\"Mutex\"];";
    assert_eq!(caught("pure", "src/raft/node.rs", code), [4, 1, 2, 3, 5]);
}

#[test]
fn async_code_is_reported_in_pure_files_and_allowed_in_drivers() {
    let code = "async fn f() {\ng().await\n}";
    assert_eq!(caught("pure", "src/raft/core.rs", code), [1, 2]);
    assert_eq!(caught("pure", "src/raft/node.rs", code), [0; 0]);
}
