//! What the compiler tells a student about typical mistakes.

use crate::built::KIT;
use course::kit::CompileError;
use std::fs;
use std::process::Command;

const CLERK: &str = "use shardlab_labs::kv::*;
    pub struct Clerk(Box<dyn KvClerk>);
    #[shardlab_labs::async_methods]
    impl KvClerk for Clerk {
        async fn get(&mut self, key: &str) -> Option<(String, Version)> {
            self.0.get(key).await
        }
        async fn put<'a>(&'a mut self, _: &'a str, _: &str, _: Version) -> Result<(), PutError> {
            Err(PutError::Maybe)
        }
    }
    #[shardlab_labs::async_methods]
    impl Clerk { async fn helper<T>(&self, _: T, key: Option<&str>) -> bool { key.is_some() } }
    pub fn submission() -> shardlab_labs::Submission { shardlab_labs::Submission::EMPTY }";

/// The errors of the grader's compiler.
fn errors(code: &str) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    match KIT.compile(&[("lib.rs".into(), code.into())].into(), dir.path()) {
        Ok(_) => Vec::new(),
        Err(CompileError::Rejected(errors)) => {
            errors.lines().filter(|line| line.contains("lib.rs:")).map(String::from).collect()
        }
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn a_mistake_in_an_async_method_gets_one_error_at_its_line() {
    assert_eq!(errors(CLERK), [""; 0]);
    for (from, to, line, words) in [
        (".await", "", 6, "mismatched types"),
        ("Err(PutError::Maybe)", "PutError::Maybe", 9, "mismatched types"),
        ("self.0.get", "let _ = 1\nself.0.get", 6, "expected `;`"),
        ("async_methods]", "async_methods(?Send)]", 3, "takes no arguments"),
        ("pub struct", "#[shardlab_labs::async_methods] pub struct", 2, "above the `impl` block"),
    ] {
        let errors = errors(&CLERK.replacen(from, to, 1));
        let [error] = &errors[..] else { panic!("{words}: {errors:?}") };
        assert!(error.contains(&format!("lib.rs:{line}:")) && error.contains(words), "{error}");
    }
}

/// The grader's messages are short and have no notes, so this test calls the compiler itself.
#[test]
fn an_import_of_what_std_lacks_says_why_and_what_to_use() {
    let dir = tempfile::tempdir().unwrap();
    for (item, advice) in [
        ("collections::HashMap", "would make runs unrepeatable. Use `BTreeMap`"),
        ("collections::{BTreeMap, HashSet}", "Use `BTreeSet`"),
        ("time::Instant", "Use `env.now()`"),
        ("thread", "Use `env.spawn`"),
    ] {
        let file = dir.path().join("lib.rs");
        fs::write(&file, format!("use std::{item};")).unwrap();
        let mut rustc = Command::new("rustc");
        rustc.arg(file).args(["--edition=2024", "--crate-type=rlib"]).args(KIT.search_path());
        rustc.arg(KIT.library("std", "shardlab_std").unwrap()).arg("--out-dir").arg(dir.path());
        // Like Cargo, because the library has the paths of its sources relative to the workspace.
        rustc.current_dir(KIT.checkout());
        let errors = String::from_utf8(rustc.output().unwrap().stderr).unwrap();
        assert!(errors.contains("error[E0432]") && errors.contains(advice), "{errors}");
    }
}
