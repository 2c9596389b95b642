//! Paths that no shell has expanded: in files, in variables, and after `--option=`.

use std::path::{Path, PathBuf};

/// Replaces a first component `~` with the home directory. `~name` and `./~` stay as they are.
pub fn expand(path: impl AsRef<Path>) -> PathBuf {
    match (path.as_ref().strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.iter().chain(rest).collect(),
        _ => path.as_ref().into(),
    }
}

/// Like [`expand`], for a path in a configuration file in the directory `base`.
///
/// If the path exists as it is written, in a directory named `~`, it stays: a node that keeps its
/// data there must not start with an empty directory.
pub fn resolve(base: &Path, path: impl AsRef<Path>) -> PathBuf {
    let literal = base.join(&path);
    if literal.exists() { literal } else { base.join(expand(path)) }
}

/// The expanded path in an environment variable, unless the variable is unset or empty.
pub fn from_env(name: &str) -> Option<PathBuf> {
    std::env::var_os(name).filter(|value| !value.is_empty()).map(expand)
}

/// Our directory in the user's cache. It may not exist yet.
///
/// # Errors
/// If no variable names a cache.
pub fn cache() -> Result<PathBuf, String> {
    // The XDG Base Directory Specification ignores an empty or relative path.
    let absolute = |name| from_env(name).filter(|it| it.is_absolute());
    let cache = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
    let cache = cache.ok_or("cannot find a cache directory (set `XDG_CACHE_HOME` or `HOME`)")?;
    Ok(cache.join("shardlab"))
}

/// A path as one word of a command that a person pastes into a shell.
pub fn quoted(path: impl AsRef<Path>) -> String {
    let text = path.as_ref().to_string_lossy();
    // The program would read an option.
    let text = if text.starts_with('-') { format!("./{text}").into() } else { text };
    shlex::try_quote(&text).map_or_else(|_| text.to_string(), String::from)
}

/// Gives each `PathBuf` argument of a `clap::Command` and its subcommands a parser that calls
/// [`expand`]. As a macro, it spares the libraries that read files a dependency on clap.
#[macro_export]
macro_rules! expand_paths {
    ($command:expr) => {{
        use ::clap::builder::{PathBufValueParser, TypedValueParser};
        fn expanding(command: ::clap::Command) -> ::clap::Command {
            let path = ::std::any::TypeId::of::<::std::path::PathBuf>();
            command.mut_subcommands(expanding).mut_args(|arg| {
                match arg.get_value_parser().type_id() == path {
                    true => arg.value_parser(PathBufValueParser::new().map($crate::path::expand)),
                    false => arg,
                }
            })
        }
        expanding($command)
    }};
}

#[test]
fn a_tilde_is_the_home_directory_unless_a_configured_path_exists_as_written() {
    let home = std::env::home_dir().unwrap();
    let base = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(base.path().join("~/old")).unwrap();
    assert_eq!(resolve(base.path(), "~/new"), home.join("new"));
    for kept in ["~/old", "./~/new", "~name/new", "new"] {
        assert_eq!(resolve(base.path(), kept), base.path().join(kept));
    }
}
